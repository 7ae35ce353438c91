"""Insert seals, so that a rule waits until it has seen every row of a group.

- `mechanism.py`: the price and the text of a seal.
- `seal_selection.py`: which points get a seal.
- `seal_insertion.py`, `seal_rewriting.py`: insert it, with the rules of `templates/seal.py`.
- `stream_producers.py`: the streams that an answer depends on, and who feeds them.
- `seal_granularity.py`: whether a stream ends in parts, or only as a whole.
- `blocked_reads.py`, `arrival_order_queries.py`: the rules that a seal cannot serve.
- `held_events.py`: lets an event that has waited fire once.
- `other_readers.py`: what goes on beside a seal.
- `seal_description.py`, `undeclared_ends.py`, `end_warnings.py`, `watermark_advice.py`:
  what the plan says about it.

A saved plan analyses its seals again.  So to change what a seal inserts, give its step a new fact
whose default keeps the old rules.
"""
