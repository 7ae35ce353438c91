"""The proofs behind green verdicts.  docs/explanation/proofs.md says why they are sound.

`kernel` checks each step of a proof.  The steps are in `facts`, `obligations` and `rest`.  They
read the normal form (`normal`, `forms`), the forms of rules (`core`) and their formulas (`origins`,
`ticks`).  `prover`, `search`, `proof` and `words` look for proofs, and are not trusted.
"""
