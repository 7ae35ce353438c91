"""Judges a run of a coordinated program by its original.

Coordination may exclude orders of arrival.  It must invent nothing, and lose nothing that the
original keeps.  What its plan and its verdicts say must be true.  And the result must be what
the author meant: see `analysis/coordination/channel_guarantees.py`.

- `original_program.py`: the original program, and how each role differs from its coordinated form.
- `shadow_node.py`: beside each node, the original node takes the same rows, tick by tick.
- `delivery_ledger.py`: was each message taken as often, and in such an order, as it was sent?
- `sealed_results.py`: is a sealed result that of the original with all rows at once?
- `batch_oracle.py`, `window_checks.py`: the same for windows and rounds, which have no shadows.
- `replica_equality.py`: are replicas equal where a verdict says so?
- `timer_checks.py`: does a timer behind a log fire as often as the original's?
- `intent_checks.py`, `write_taps.py`: was an effect counted twice, or an order overtaken?  Do
  copies differ?
- `liveness_checks.py`: does a node wait without need?  Does the run come to rest?
- `checked_world.py`: the simulated world that does all this; `load.py` makes its cluster.

Only `load.py` imports from the code that inserts coordination.  All others read its result as data.
"""
