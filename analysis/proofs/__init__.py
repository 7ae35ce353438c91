"""The proofs behind green verdicts.  docs/explanation/proofs.md says why they are sound.

`kernel` checks each step of a proof.  The steps are in `facts`, `keys`, `logs`, `seals`,
`replicas`, `obligations` and `rest`.  They read the normal form (`normal`, `forms`, `sequences`),
the promises (`promises`), the forms of rules (`core`, `casts`) and their formulas (`origins`,
`ticks`).  `prover`, `search`, `proof`, `words` and `refutations` look for proofs, and are not
trusted.
"""
