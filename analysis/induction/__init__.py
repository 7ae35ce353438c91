"""Proves that the invariants of a cluster are inductive, for any number of nodes.

A state is the tables of all nodes, and all rows that were ever sent, inserted or shown.  A step is
the start, one tick of one node, or a crash.  The invariants are inductive if they hold at the
start, and if each step keeps them.  The method is that of Ivy (Padon et al., PLDI 2016).

From the bottom up:

- `sort_inference.py`: which columns hold the same kind of value, and how each is translated.
- `step_axioms.py`: the symbols and axioms of one step, and those that a question needs.
- `quantifiers.py`: quantified formulas, their triggers and their expansion.
- `value_translation.py`, `opaque_values.py`, `cardinalities.py`, `expression_translation.py`:
  translate values.
- `function_inlining.py`, `function_contracts.py`: translate the user's functions.
- `symbolic_relations.py`, `rule_translation.py`, `tick_translation.py`: translate one program in
  one tick.
- `cluster_model.py`, `transition_relation.py`: translate the cluster and its claims.
- `counterexamples.py`: looks for a small state in which a step breaks an invariant.
- `partial_counterexamples.py`, `partial_model_rows.py`: show a part of such a state, if none is
  small.
- `prover.py`: asks the questions.
- `lemma_proofs.py`: asks them if the claims name their premises.
- `proof_result.py`, `report.py`, `html_report.py`: give the answers.

Every axiom must be true of every real step.  A construct without a translation becomes a symbol
without axioms, which may stand for any rows.  So a gap loses proofs, and never makes a wrong one.

This package only proves claims.  `runtime/simulation/claims` evaluates and replays them.

These constructs have a translation:

- Rules: `<=`, `<+`, `<-`, `<+-`, `<~`, `notin`, facts and keys.  Not translated: recursion, `at`,
  and `<+` into a scratch without `staged=True`.
- Values: ints, texts, addresses, bools, enums, tuples and records; the order of floats and bytes;
  equality of all others; `field`, `as_record`, `each` and `size` of an `Any`.  Not translated:
  `None`, `<` on `Any`, `==` between an `Any` and a number or another `Any`, an `Any` as the
  argument for a number or a tuple, a number in `each` over an `Any`, and methods of texts and of
  sets of `Any`.
- Arithmetic: `+` and `-` on ints; `*`, `/`, `//` and `%` by a constant; a quotient of `/` plus or
  minus one small constant; `when`.  Not translated: all other arithmetic, such as
  `start + wait / 2`, which may round.
- Lattices: `Max`, `Min`, `Bool`, `Lex` of these, `SetUnion`, and a `MapUnion` of `Max`, `Min` or
  `Lex`.  Not translated: other lattices; in an input, any lattice but an opaque set; in a message
  or an output, several lattices, or a set that is not opaque.
- Aggregates: `count`, `min_`, `max_`, `argmin` and `argmax`; `choose` as any of its values; `index`
  as any number; `collect` into an `Any` as a value that has only collected items, and that is the
  same at all nodes if it collects a roster.  Not translated: `sum_`, `avg`, and that `collect`
  leaves out no item.
- Sizes: `size` of a roster, or of a `SetUnion` column.  No other size is translated.
- Functions: a single `return` of such an expression, and those with `calls(...)`.  Not translated:
  other functions; `==` on tuples that hold an `Any`; `now()`, `random()` and `tick_number()`.
"""
