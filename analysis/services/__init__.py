"""Services: the class of each operation, the reasons for it, and the compiler to a Program.

`prover.py` asks z3 about two calls, in this translation:

- A table is a predicate on the key, and a function for each other column.  The state after a call
  is a formula over the state before.  A scratch is unfolded into its rules.  If the solver gives
  up, it gets the question again in the form of `by_key.py`, claim by claim, and with few premises
  first: see `relevance.py`.  In that form, an aggregate keeps its value if its matches are proved
  not to change.
- For `min_`, `max_`, `argmin` and `argmax`, some match has the value, and no match beats it.
  `totals.py` has the laws of `count` and `sum_`.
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
