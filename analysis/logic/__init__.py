"""Rules as first-order formulas, and the solver that decides them.

`formulas` has terms and theories, `values` and `expressions` the values of rules, `clauses` their
matches and relations, and `solver` calls z3, which `watch` can stop.  Only services and plans use
`integers`, `failures` and `models`.

Each plain value is a real number, because every countable order fits into the rationals.  On ints,
`+`, `-` and a product with a positive constant are exact.  Other products and quotients with such a
constant keep the order.  So do `+` and `-` on floats, Decimals and times, and the monotone methods
of lattices.  Other arithmetic, functions and most other methods are unknown functions.

A maximum is no less than the value of any match, and equals the value of some match.  A count rises
strictly with its set, and is at most `n` if the set lies within `n` constants or a range of `n`
ints.  A sum does not fall if nothing negative is added.  The counts of two disjoint sets add up,
and so do their sums of ints.  A rank is the count of the lesser values.  A rule that deletes all
but the greatest rows reads a maximum, which exists because tables are finite.

`tests/analysis/logic` tests this encoding on generated programs and services.  The formula of each
tick must allow what the reference evaluator computes, and the formula of each call must allow what
one machine does.
"""
