"""Continuous backups: full copies now and then, and the entries of the log in between.

| file | what it does |
|---|---|
| `backup_folder.py` | keeps the files of a backup and their index, and prunes them |
| `log_entry_parsing.py` | finds the edits and upgrades among the entries |
| `backup_follower.py` | decides, without I/O, what to ask the replicas and when to copy all rows |
| `copy_forks.py` | finds a fork between two full copies, if the backup has no entries |
| `follow_loop.py` | connects the follower to a running cluster |
| `restore_points.py` | chooses the full copy and the entries that lead to a moment |
| `damaged_backups.py` | finds what a folder with missing, short or damaged files can restore |
| `log_replay.py` | applies these entries to the copy, with the rules of the replicas |
"""
