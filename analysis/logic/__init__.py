"""Rules as first-order formulas, and the solver that decides them.

`formulas` has terms and theories, `values` and `expressions` the values of rules, `clauses` their
matches and relations, `failures` what raises, and `solver` the only call of z3.
"""
