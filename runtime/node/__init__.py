"""One running member of a cluster.

`startup.py` starts a node, unless `plan_validation.py` or `error_refusal.py` objects.  `node.py`
puts the parts of these folders together:

- `step/`: takes rows in, ticks and commits.
- `clients/`: answers clients: sessions, questions, watches and ranges.
- `pipes/`: what a node does for sources and sinks: positions, watermarks and numbered results.
- `replica/`: what a replica of a log needs: members, snapshots, checksums, repairs and versions.
- `group/`: runs a `replicated` node, whose disk is the log of its group.
- `catch_up/`: fetches the rows of shared tables that the node has missed.
- `recovery/`: goes on after a rule has failed, and counts the rows that this drops.
- `safety_checks/`: notices a lost disk or a changed roster at nodes without a log.
- `status/`: health, metrics, clocks and traffic.
"""
