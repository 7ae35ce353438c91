"""Notices a lost disk and a changed number of nodes, where no log notices them.

- `needs.py` reads from the rules which disks and which rosters a cluster relies on.
- `rosters.py` keeps those rosters beside a store, and refuses a start with other ones.
- `greetings.py` lets nodes compare their disks and rosters before they exchange rows.
"""
