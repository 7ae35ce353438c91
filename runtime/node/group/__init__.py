"""Runs a `replicated` node as a group of processes.

`programs/protocols/keeper.py` has the protocol.

Each *member* is an ordinary replica of a log, and runs the *storage node*.  The primary also runs
the *hosted* node, in the same event loop and behind the same port.

| file | what it does |
|---|---|
| `storage_program.py` | makes the storage program for a role, and reads the role's from it |
| `row_encoding.py` | turns rows into the storage node's cells, and back |
| `replicated_disk.py` | the store of the hosted node, whose commits are commands; no I/O |
| `fenced_commits.py` | holds back the hosted node's output until the group confirms its term |
| `member.py` | claims a primary term, and starts and stops the hosted node |
| `frame_batching.py` | lets a busy primary wake its followers less often |
| `initial_store.py` | lets a group begin with the store of a single node |
| `standalone_store.py` | makes such a store from that of a member, for backups and tools |
| `unapplied_commits.py` | adds the commits that a stopped member has only in its log |
| `rebuilt_peers.py` | after a rebuild: lets peers refuse the old members, and report the gaps |
"""
