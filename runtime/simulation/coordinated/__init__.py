"""Judges a run of a coordinated program by its original.

Coordination may exclude orders of arrival.  It must invent nothing, and lose nothing that the
original keeps.  It must keep the guarantees, and what its plan and its verdicts say must be true.

- `judge/`: does the run keep the guarantees?  The judge knows no plan, but only its lines.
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

The judge reports these violations of the guarantees:

- "counted twice": A message was taken more often than it was sent, and changed a table or was shown
  again.
- "lost": A message, a buffered row, a transaction or the firing of a timer never took effect,
  although it would have changed something.  Or a final output lacks a row.
- "invented": A node took a message that nobody sent, or a timer fired too often.
- "not one at a time": A node took several rows at once, and no order of single rows and bundles
  gives the same result.
- "overtaken": Two messages took effect against the order of their causes, and no line "unordered"
  or inference names them.
- "out of order": A message has overtaken an earlier one on a channel with `fifo=True`.
- "copies differ": In the end, two copies hold different rows for one key.
- "torn transaction": One part has taken effect, and another part was refused or never arrived.
- "not final": A row or a timer has led to a final result that later rows would have changed, such
  as a count.

The other checks report these violations of the plan and the verdicts:

- "invented", "lost": A node has a row or an event that the original lacks, or lacks one of the
  original.  Or it rejected a row that the original takes.
- "false plan": Two replicas applied different commands.  Or the agreed time of a command is not
  between its sending and its delivery.
- "false verdict": Replicas differ in the end, although the verdict is not marked "per node", and no
  lossy channel or crash of a sender explains it.  Or a "monotone" output took a row back.
- "needless wait": A node stops working while the other nodes of its role are down, although the
  author has stated "varies" or "apart". Only the command `sim` tries this.
- "no rest": Tables keep changing, or nodes keep ticking, although the original becomes quiescent.

Some checks wait until all faults are over, and the original's tables and outputs no longer change.
A row counts as missing if it has not arrived 20 virtual seconds after the last fault.  A program
with windows or rounds is compared with a batch run of the original, without the late rows.
"""
