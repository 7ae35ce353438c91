"""Notices a lost disk and a changed number of nodes, where no log notices them.

- `disk_and_roster_requirements.py` reads from the rules which disks and which rosters a cluster
  relies on.
- `stored_rosters.py` keeps those rosters beside a store, and refuses a start with other ones.
- `data_folder.py` notices a node that is started with the folder of another one.
- `disk_handshake.py` lets nodes compare their disks and rosters before they exchange rows.
- `plan_handshake.py` lets the nodes of a coordinated program compare their plans.
- `group_generations.py` shuts out the old disks of a group of a partitioned service.
- `founding_version.py` refuses a new group whose migrations differ from those of group 0.
- `group_0_history.py` stops a group 0 that has forgotten what the other groups have seen.
- `forgotten_commits.py` stops the only replica of another group if it lacks cross-group commits.
"""
