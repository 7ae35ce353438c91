"""What an operator does to a cluster: start, export, feed, edit, back up and restore it.

- `cluster/`: starts, supervises and stops the processes of nodes.
- `export/`: writes files for systemd and Kubernetes.
- `bootstrap.py`: bootstraps or restores a cluster whose replicas wait with empty disks.
- `membership_changes.py`: adds, replaces and removes the members of a log.
- `lost_calls.py`: finds the free calls that a replica has answered, and that its log lacks.
- `upgrade_preview.py`: says what an upgrade would do.
- `migrated_task_keys.py`: finds the tasks whose keys a migration can change.
- `file_input.py`: inserts the rows of a file into an input, for `--feed`.
- `file_input_watermarks.py`: derives watermarks from the times in those rows.
- `file_input_outliers.py`: keeps a row with an implausible time from moving a watermark.
- `pipes/`: sources and sinks.
- `edits/`: `bloomish load` and `bloomish exec`.
- `backup.py`: backs up the replicas of a log.
- `cluster_backup.py`: backs up and restores all nodes of a program together.
- `group_rebuild.py`: rebuilds the group of a replicated node from the store of one member.
- `stuck_commits.py`: reads the stuck commits of a running group, and ends them.
- `group_restore.py`: restores one group of a partitioned service, beside the running groups.
- `continuous/`: continuous backups, and restores to a point in time.
- `cluster_choices.py`: finds the choices of a plan in running nodes, a backup or an export.
- `backup_files.py`: reads and writes the file of a backup.
- `backup_rotation.py`: puts a new backup in place, and keeps a file that it does not supersede.
- `backup_restore.py`: writes the stores of a new cluster from a backup.
- `restored_state.py`: computes the tables with which each restored replica starts.
- `repartitioning.py`: splits the tables of a service among another number of groups.
- `shared_tables.py`: says what other groups lose if group 0 is restored from an earlier state.
- `import_checks.py`: keeps an import from giving a replica the disk of another one.
- `overwrite_guard.py`: overwrites a user's file only if it is an earlier output.
"""
