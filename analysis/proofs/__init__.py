"""The proofs behind green verdicts.  docs/explanation/proofs.md says why they are sound.

`normal` reads the program, `core` has the proofs that need no solver, `ticks` and `obligations` the
questions about one node, and `rest` those about several nodes.  `prover` puts them together to
facts, and `words` to verdicts.  `search` says what to try, and is not trusted.
"""
