"""What the author means.  Each answer is inferred, or is an `assume` line, or the plan asks for it.

- `declared_intent.py`: what the lines say about copies, transactions and channels.
- `repeated_channels.py`: the channels that are plain or lossy.
- `uncoordinated_timers.py`: tables that each node decides by its own timer.
- `replicated_tables.py`: which tables are copies, and which arrivals must share a log.
- `channel_guarantees.py`: what the channels into and out of a log must guarantee.
- `fan_out.py`: the messages that a node sends because of one row.
- `transaction_detection.py`: which messages must take effect together.
- `votes.py`: which effects of a part decide its vote.
"""
