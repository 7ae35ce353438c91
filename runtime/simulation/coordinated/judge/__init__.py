"""The judge: does a run keep the guarantees of `docs/reference/guarantees.md`?

The judge reads the original rules, the lines that the plan follows, and the rows that the
rules of each node took.  It does not know what was inserted, or where.  Wherever a run departs from
the guarantees, the judge runs the original rules to see whether that makes a difference.

- `observations.py`: what the judge sees of a run, and what it says.
- `author_intent.py`: these lines, such as which tables are copies.
- `triggered_rules.py`: which rules a row can fire at a role.
- `serial_run.py`: a node of the original takes the same rows one at a time.
- `fetched_rows.py`: has a peer had each row that a node has fetched?
- `input_row_tracking.py`: follows each input row through these steps.  Copies are one node here.
- `exactly_once.py`: was a message repeated or lost?
- `emptied_buffers.py`: has a restart lost a row that waited for a timer?
- `message_order.py`: has a message overtaken another, on one route or on two?
- `later_firings.py`: does that still make a difference after a timer has fired again?
- `copy_equality.py`, `timer_rate_checks.py`: do copies act as one node?
- `atomicity.py`: has a transaction taken effect at all its nodes, or at none?
- `final_outputs.py`: does a final output have the rows of a run that is sorted by time?
- `final_lookups.py`: has a row waited for the tables that it looks up for a final output?
- `run_checks.py`: runs these checks, and says what they cannot judge.

This folder imports nothing from `analysis`, and nothing from the folder above it.
"""
