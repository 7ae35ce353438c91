"""Fixes as data, so that each one can be tried on the program before it is shown to the user.

- `edit_application.py` applies declarations and rules that are new, or replace those of the same
  name.
- `declaration_edits.py` makes edits that declare a collection differently.
- `monotone_rewrites.py` makes edits that let a rule only add.
- `assumption_fixes.py` makes edits that state what the user knows about the data.
- `candidate_edits.py` proposes edits for a point of order.
- `fix_verification.py` keeps those that settle it.
"""
