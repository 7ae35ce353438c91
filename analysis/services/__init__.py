"""Services: the class of each operation, the reasons for it, and the compiler to a Program.

Which operations are free:

- `coordination_freedom_prover.py`: the five conditions, and the questions that they ask.
- `read_write_sets.py`: what each operation reads and writes, and the proofs that need no solver.
- `state_encoding.py`, `call_encoding.py`: states and calls as formulas.
- `keyed_table_encoding.py`: a second translation of tables, with variables only for keys.
- `aggregate_axioms.py`: the laws of `count` and `sum_`.
- `key_determinism.py`: whether the key of a rule's head determines its match.
- `premise_selection.py`: the premises that a claim may need.
- `timestamp_independence.py`, `stale_reads.py`: stored times, and tables that calls may read stale.
- `escrow_bounds.py`: the lower bounds of counters.
- `prover_cache.py`, `solver_budget.py`: cache the answers of the solver, and limit optional
  searches.

The plan and its report:

- `operation_classes.py`, `partitioned_plan.py`: the class of each operation.
- `offline_calls.py`: which of the free operations and the queries a replica answers alone.
- `partition_proposal.py`: proposes a partition column, and the edits that keep calls in one group.
- `plan_lock_file.py`: the plan in a file, so that all replicas agree on it.
- `report_data.py`: the report as plain data.
- `counterexamples.py`: a small state and two calls that conflict.
- `conflict_causes.py`: the rules and invariants behind a conflict.
- `operation_fixes.py`: the changes that would make an ordered operation free.
- `task_key_warnings.py`: warns of tasks whose keys would change after a restore.
- `compiler/`: compiles a service to a program for its replicas.

`coordination_freedom_prover.py` asks z3 about two calls, in this translation:

- A table is a predicate on the key, and a function for each other column.  The state after a call
  is a formula over the state before.  A scratch is unfolded into its rules.  If the solver gives
  up, it gets the question again in the form of `keyed_table_encoding.py`, claim by claim, and with
  few premises first: see `premise_selection.py`.  In that form, an aggregate keeps its value if its
  matches are proved not to change.
- For `min_`, `max_`, `argmin` and `argmax`, some match has the value, and no match beats it.
  `aggregate_axioms.py` has the laws of `count` and `sum_`.
- The items of a list have their type, and each position has one item.
- A recursion or an `index` is an unknown relation, which changes only if the tables that it reads
  change.
- Ints are exact.  Other plain types are ordered, and their arithmetic is unknown.
- A `T | None` is None or one T.  No size is negative.
- `Max`, `Min`, `Bool`, sets and maps are exact.  Of other lattices, z3 knows the laws of merging.
- Functions and other methods are unknown, and may raise.  That fails the call, as a divisor of zero
  does.
- The ids of the two calls differ, and neither id is already in a key column that is only ever
  filled from ids.

If four or more operations write one table, the prover first asks whether a call is stable however
that table grows.  That takes one question for each operation, instead of one for each pair.
`python -m tests.services.large 300` times the plan of a service whose operations share one counter.
"""
