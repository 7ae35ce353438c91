"""`bloomish migrate`: gives a stopped cluster the plan of a new one.

It works on copies, and the new folder appears as a whole.  So a crash leaves only the old stores.

- `migrate.py`: the steps, from the old stores to the new folder.
- `rolling.py`: instead of these, one node takes a plan with the same tables and channels in place.
- `restored_stores.py`: takes these steps for `restore`, if a backup has another mode.
- `store_copies.py`: copies the stores, also that of a replicated node.
- `drain.py`: runs the copies until their logs, queues, commits and channels are empty.
- `held_rows.py`: tells the rows that a mechanism still holds from its bookkeeping.
- `table_conversion.py`: the tables of a drained node under another plan.
- `seal_conversion.py`: the rows of a seal, also for `data import` and `restore`.
- `differing_copies.py`: compares the tables that a new log takes for equal.
"""
