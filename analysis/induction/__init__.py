"""Proves that the invariants of a cluster are inductive, for any number of nodes.

A state is the tables of all nodes, and all rows that were ever sent, inserted or shown.  A step is
the start, one tick of one node, or a crash.  The invariants are inductive if they hold at the
start, and if each step keeps them.  The method is that of Ivy (Padon et al., PLDI 2016).

From the bottom up:

- `sorts` says which columns hold the same kind of value, and how each column is translated.
- `theory` has the symbols and axioms of one step, and chooses those that a question needs.
- `opaque`, `values`, `sizes`, `functions`, `calls` and `expressions` translate values.
- `relations`, `matches` and `moment` translate the rules of one program in one tick.
- `system` and `steps` translate the cluster and its claims.
- `counterexamples` looks for a small state in which a step breaks an invariant.
- `sketches` and `partial_values` show a part of such a state, if there is no small one.
- `prover` asks the questions, or `lemmas` if the claims name their premises.
- `result`, `report` and `picture` give the answers.

Every axiom must be true of every real step.  A construct without a translation becomes a symbol
without axioms, which may stand for any rows.  So a gap loses proofs, and never makes a wrong one.
"""
