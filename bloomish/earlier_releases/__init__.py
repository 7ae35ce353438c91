"""Reads the stores, exports and plan files of earlier releases.  No other folder knows them.

This code is frozen: it gets repairs, and no features.  `tests/releases` has the data.

For `ir/`:

- `function_paths.py`: where the functions are that old stores name.

For `analysis/`:

- `lock_files.py`: finds the services whose lock file of release 0.5.0 may be wrong.
- `plan_choices.py`: the choices that only old plans have.

For `runtime/store/`:

- `format_2.py`: reads the rows of a store of format 2.
- `format_2_migration.py`: prepares the replacement of such a store.

For `runtime/node/`:

- `format_2_logs.py`: finds the logs of such a store, which does not hold its program.
- `format_2_replies.py`: the program with which a replica of that format begins.
- `token_digests.py`: the digests of functions that release 0.1.0 stored.
- `python_315_digests.py`: those that release 0.11.0 stored on Python 3.15.
- `copied_tables.py`: warns of the tables that releases up to 0.6.0 copied between nodes.
- `window_plans.py`: finds the waits of releases 0.7 and 0.8.
- `unrecorded_plans.py`: runs the rules of a store that has no record of its plan.
- `kept_calls.py`: finds the services that keep their free calls without the word `offline`.
- `seal_plans.py`: runs the stored rules if today's plan has other seals.
- `store_choices.py`: what stores up to release 0.11 have not noted about their plans.
- `export_plans.py`: finds a plan with the tables of an old export or backup.
"""
