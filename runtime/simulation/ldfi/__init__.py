"""Lineage-driven fault injection: which faults break a result, and why?

`fault_search.py` explains the method.  In the order of the work:

- `cluster_to_dedalus.py` turns a Python cluster into one Dedalus program, as `.ded` files are.
- `fault_model.py` defines the faults and their bounds.
- `rule_compiler.py` and `compiled_program.py` compile the rules, and `execution.py` runs them.
  `indexed_tick_rows.py` holds the rows of a tick, and `semi_naive.py` finishes long recursions.
- `symbolic_execution.py` runs them under all faults at once.  Each row gets a formula over the
  faults, which `boolean_circuit.py` builds.  `fault_search.py` solves these formulas.
- `pre_post_conditions.py` judges a run.  `lineage.py` says why a row exists.
  `report.py`, `explanation.py` and `formatting.py` describe the run.  `trace_records.py` writes it
  as a trace.
- `fault_sweep.py` tries all faults, for programs without a lineage that can be followed.
  `sweep_report.py` prints the result.
- `exhaustive_search.py` runs every set of faults, to check the search.
"""
