"""Keep the rows that a crash or the network would lose, and give channels better types.

- `lasting_tables.py`: makes tables durable, before all other steps.
- `delivery_mechanism.py`, `reliable_delivery.py`: a durable or FIFO channel.
- `rewrite_mechanism.py`, `channel_rewrites.py`: a better type for a channel, which costs nothing.
"""
