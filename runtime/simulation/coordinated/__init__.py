"""Judges a run of a coordinated program by its original.

Coordination may exclude orders of arrival.  It must invent nothing, and lose nothing that the
original keeps.  It must keep the guarantees, and what its plan and its verdicts say must be true.

- `judge/`: does the run keep the guarantees?  The judge knows no plan, but only its guesses.
- `original_program.py`: the original program, and how each role differs from its coordinated form.
- `shadow_node.py`: beside each node, the original node takes the same rows, tick by tick.
- `seal_checks.py`: is a sealed result that of the original with all rows at once?
- `batch_oracle.py`, `window_checks.py`, `time_ordered_run.py`: the same for windows and rounds,
  which have no shadows.
- `replica_equality.py`: are replicas equal where a verdict says so?
- `liveness_checks.py`: does a node wait without need?  Does the run become quiescent?
- `shadowed_simulation.py`: the simulated world that does all this; `load_with_original.py` makes
  its cluster.

Only `load_with_original.py` imports from the code that inserts coordination.  All others read its
result as data.
"""
