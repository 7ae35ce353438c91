"""What a node does as a replica of a log, beside the rules of the log.

`replica_state.py` has the parts that a core calls around its ticks.

The log and its members:

- `log_discovery.py`: finds the logs of a program.
- `log_state.py`: reads the state of each log.
- `log_rule_builder.py`: helps to write the rules that a node adds to a log.
- `peer_requests.py`: sends requests to other nodes.
- `log_bootstrap.py`: decides whether a replica bootstraps a log, or joins one that exists.
- `bootstrap_wait.py`: lets a replica with an empty disk wait for a bootstrap or a restore.
- `learners.py`: lets a replica follow a log before it has a vote.
- `member_rosters.py`: lets rosters follow the members of the log.
- `sender_sessions.py`: gives the senders of a node with an empty disk a new session.
- `folder_origin.py`: tells a data folder from its copies.
- `stalled_commands.py`: decides when a replica stalls in a command.
- `admission_control.py`: refuses calls that add rows while a member lacks memory.

Retention and snapshots:

- `log_retention.py`: retains entries for a member that is away for a short time.
- `command_retention.py`: retains commands until every member has applied them.
- `backup_log_buffer.py`: retains the latest entries until a continuous backup has them.
- `log_history.py`: tells apart two logs that have reached one slot with other entries.
- `erasure_tracking.py`: decides when the bytes of deleted rows must be erased.
- `snapshot_sender.py`: sends a snapshot in blocks, without blocking the sender.
- `file_snapshots.py`: the rules for a snapshot that travels as a copy of the store.
- `snapshot_transfer.py`: serves, fetches and installs such a copy.

Divergence:

- `table_digests.py`: keeps the digests of tables up to date.
- `divergence_checksums.py`: takes checksums at one position of the log, and compares them.
- `checksum_exchange.py`: asks the other members for their checksums.
- `divergence_repair.py`: replaces rows that differ from those of a majority.

Upgrades:

- `program_versions.py`: chooses the version of the program that a replica runs.
- `code_digests.py`: digests of the Python functions of a version.
- `global_definitions.py`: finds the statements that define a global variable of a function.
- `version_withdrawal.py`: takes back the offer of a version.
- `version_jumps.py`: keeps a replica that skips to a snapshot from switching back.
- `migration_dry_run.py`: tries the migrations of an offered version.
- `view_rehearsal.py`: computes the views of that version on the stored rows.
- `stored_function_source.py`: stores the source of a version's functions, for edits and rollbacks.
- `stored_modules.py`: imports that source again.
- `untraced_code.py`: when the digest of a function must cover whole modules.
- `project_modules.py`: reads the modules of the user's project.
- `inserted_mechanisms.py`: reads the logs, queues and commits from the rules of a node.
- `node_plan.py`: decides which plan a node runs.
- `plan_record.py`: records the mode, the steps and the source of a plan in the store.
- `stored_plan.py`: keeps the coordination that the store was written with.
- `stored_rules.py`: finds the rules of a node in its store, or in that of a member of its group.
- `recorded_choices.py`: records the choices of a plan in the store, for backups and exports.
- `planned_edits.py`: lets a node take the plan of an edit from a running node.
- `adopted_plan.py`: plans a node with an empty disk with the choices of its peers.
"""
