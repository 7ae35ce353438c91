"""Give each channel and each arrival its guarantees, and drop those that it can do without.

A plan begins with everything: each channel delivers once and in its sender's order, and each node
takes one message at a time.  A mechanism is dropped only by a rule of the closed list, by a line of
the author, or by an exception that the plan names.  So a pattern that no rule knows costs speed,
and loses no row.

- `subtracting_pass.py`: the last steps of a plan, which decide channels and further queues.
- `channel_choices.py`: what each channel gets in a plan.
- `vote_entries.py`: what the ledger says about a vote.
- `retry_rules.py`, `retry_suppression.py`: keep retries from piling up.
- `periodic_commands.py`: keeps inserted timers from filling an outbox while a log has no majority.
- `volatile_commands.py`: the reads and firings that wait in a queue without a write to the disk.

The closed lists are `facts/channel_rules.py` and `facts/queue_rules.py`.  To let a plan drop a
further guarantee, add a function there, with its reason.  Give it a name in `plan/ledger.py`, near
misses in `tests/analysis/subtraction/near_misses.py`, a condition in the audit, and a row in
`docs/reference/ledger.md`.
"""
