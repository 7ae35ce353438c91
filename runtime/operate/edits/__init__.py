"""The client's side of `bloomish load` and `bloomish exec`: see `programs/serving/core/edits.py`.

| file | what it does |
|---|---|
| `edit_sender.py` | sends an edit to the log of a service, in parts if it is large |
| `bulk_load.py` | reads files, and loads their rows step by step |
| `refusal_blame.py` | finds the lines of a file for which an edit was refused |
| `edit_draft.py` | the rows that `exec` is about to change |
| `sql_statements.py`, `rule_statements.py` | turn SQL, and rules, into such rows |
"""
