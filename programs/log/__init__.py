"""The replicated log: it puts commands into one order for all replicas.

- `interface.py`: what a runtime may know of the log. Nothing else here is read by its name.
- `port.py`: what the rules of a program may know of the log.
- `functions.py`: the Python functions that the rules call.
- `paxos.py`: decides the slots, and applies them.
- `membership.py`: which nodes are the replicas.
- `witnesses.py`: whether the disk of a replica is an older copy.
- `snapshots.py`: brings the state of one replica to another.
- `repairs.py`: replaces the state of a replica whose rows are wrong.
- `stalls.py`: what becomes of a command that some replicas cannot finish.
- `versions.py`: which program the replicas run.
- `rounds.py`: which commands share a tick.
- `packing.py`: how commands, votes and snapshots fit into messages.
- `ordering.py`: senders, their sessions, and the delivery of each command once.
- `contract.py`: the promise of `ordering.py` without faults, for exploration.
- `restoring.py`: the tables with which a restored log begins.
- `status.py`: what a log of your own tells the runtime.

A few collections have another name on disk and in messages than in the rules, because stores and
replicas of earlier releases use it. `named` gives that name.
"""
