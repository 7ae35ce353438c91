"""Fixes as data, so that each one can be tried on the program before it is shown to the user.

- `edits.py` applies declarations and rules that are new, or replace those of the same name.
- `declarations.py` makes edits that declare a collection differently.
- `growth.py` makes edits that let a rule only add.
- `promises.py` makes edits that state what the user knows about the data.
- `candidates.py` proposes edits for a point of order.
- `tried.py` keeps those that settle it.
"""
