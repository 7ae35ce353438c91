"""The rules that are inserted into a user's program, written as programs.

Each class is a template: an ordinary program with placeholders for the user's collections and
columns.  `template_instantiation.py`, beside this folder, fills them in.  `tuple_fields.py` names
the items of commands and parts.
"""
