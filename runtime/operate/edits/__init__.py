"""The client's side of `bloomish load` and `bloomish exec`: see `programs/serving/core/edits.py`.

| file | what it does |
|---|---|
| `editor.py` | sends an edit to the log of a service, in parts if it is large |
| `loading.py` | reads files, and loads their rows step by step |
| `blame.py` | finds the lines of a file for which an edit was refused |
| `draft.py` | the rows that `exec` is about to change |
| `statements.py`, `rules.py` | turn SQL, and rules, into such rows |
"""
