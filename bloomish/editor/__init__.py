"""The language server behind `bloomish lsp`.

| file | what it does |
|---|---|
| `server.py` | speaks with the editor; it never runs the user's code |
| `trusted_folders.py` | decides which files may run |
| `trusted_imports.py` | keeps the imports of such a file out of other folders |
| `check_subprocess.py` | starts a process for each saved file, and ends it |
| `file_check.py` | runs in that process: loads the file, checks it, and plans it |
| `diagnostics_and_hovers.py` | what that process sends back |
| `answers.py` | turns an answer to a plan's question into edits of the file |
| `completion.py` | finds the columns for the call at the cursor, in text that need not be valid |
"""
