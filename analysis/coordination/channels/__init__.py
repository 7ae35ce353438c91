"""Give each channel its guarantees, and drop those that it can do without.

A plan begins with everything: each channel delivers once and in its sender's order, and each node
takes one message at a time.  A mechanism is dropped only by a rule of the closed list, by a line of
the author, or by an exception that the plan names.  So a pattern that no rule knows costs speed,
and loses no row.

The mechanisms, each with its insertion:

- `delivery_mechanism.py`, `reliable_delivery.py`: a durable or FIFO channel.
- `rewrite_mechanism.py`, `channel_rewrites.py`: a better type for a channel, which costs nothing.
- `deduplication_mechanism.py`, `message_bundling.py`: what all replicas send counts once.
- `retry_rules.py`, `retry_suppression.py`: keep retries from piling up.

What may be dropped:

- `subtracting_pass.py`: the last steps of a plan, which decide channels and further queues.
- `channel_rules.py`: the closed list for channels.  That for queues is `order/queue_rules.py`.
- `repeated_channels.py`: the channels that are plain or lossy.
- `channel_choices.py`: what each channel gets in a plan.

To let a plan drop a further guarantee, add a function to a closed list, with its reason.  Give it a
name in `plan/ledger.py`, near misses in `tests/analysis/subtraction/near_misses.py`, a condition in
the audit, and a row in `docs/reference/ledger.md`.
"""
