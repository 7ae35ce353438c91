"""The proofs behind green verdicts.  With `analysis/logic`, this is all that a verdict trusts.

`normal` reads the program, `core` has the proofs that need no solver, `ticks` and `obligations` the
questions about one node, `rest` those about several nodes, and `prover` puts them together.
docs/explanation/proofs.md says why they are sound.
"""
