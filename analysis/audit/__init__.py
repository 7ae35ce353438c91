"""The audit: a second opinion on a finished plan, which shares no code with the planner.

It lists what the original rules need under `docs/reference/guarantees.md`, and names the mechanism
that meets each need.  A need without a mechanism is *open*.  So is a rule that the audit cannot
follow.

What the audit reads:

- `terms.py`: symbolic values, and the tests that a rule makes on them.
- `effects.py`: what one row can do at the node that it reaches.
- `messages.py`: the messages that one row causes in the whole cluster.
- `mechanisms.py`: what the plan claims, as far as the coordinated program confirms it.
- `writes.py`: whether a write can be repeated, swapped or refused.
- `conditions.py`: whether a row has some effect, whatever its values are.

What it asks:

- `once.py`, `one_at_a_time.py`, `order.py`: guarantees 1 to 3.
- `copies.py`, `deduplication.py`: guarantee 4, for what copies take and for what they send.
- `transactions.py`: guarantee 5.
- `final_outputs.py`: whether a final output waits.
- `needs.py`: the type of an answer.
- `plan_audit.py`: asks all these questions.
"""
