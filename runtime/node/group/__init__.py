"""Runs a `replicated` node as a group of processes.

`programs/protocols/keeper.py` has the protocol.

Each *member* is an ordinary replica of a log, and runs the *keeper*.  The primary also runs the
*hosted* node, in the same event loop and behind the same port.

| file | what it does |
|---|---|
| `keeper.py` | makes the keeper's program for a role, and reads the role's program from it |
| `cells.py` | turns rows into the keeper's cells, and back |
| `disk.py` | the store of the hosted node, whose commits are commands; no I/O |
| `commits.py` | holds back all that the hosted node says, until the group has confirmed its reign |
| `member.py` | claims a reign, and starts and stops the hosted node |
| `bundles.py` | lets a busy primary wake its followers less often |
| `seeds.py` | lets a group begin with the store of a single node |
| `single.py` | makes such a store from that of a member, for backups and tools |
"""
