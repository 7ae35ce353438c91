"""Rules as first-order formulas, and the solver that decides them.

`formulas` has terms and theories, `values` and `expressions` the values of rules, `clauses` their
matches and relations, and `solver` calls z3, which `watch` can stop.  Only services and plans use
`integers`, `failures` and `models`.
"""
