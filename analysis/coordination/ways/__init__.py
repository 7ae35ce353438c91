"""Follows one symbolic input row through a cluster: which nodes does it reach, and what does it do?

- `terms.py`: the values of that row, and the addresses that rules compute from them.
- `matching.py`: what one rule makes of the row.
- `visits.py`: what the row does at one node.
- `ways.py`: all visits of all inputs.

Only the form of the rules counts, so this needs no solver.  The result chooses a plan.  The prover
then judges that plan, and trusts nothing in this folder.
"""
