"""From the modes that were inferred to verdicts, causes and fixes.

- `judge.py`: gives each collection the best verdict that is proved, and explains the others.
- `verdict_evidence.py`: chooses a verdict from the facts that are proved.
- `protocol_verdicts.py`: the verdict `protocol`.
- `proof_steps.py`, `proof_gaps.py`: a proof as numbered steps, and why a proof is missing.
- `blame.py`: the points of order that affect a collection, and the paths to them.
- `fix_suggestions.py`: the fixes for a point of order, the cheapest first.
- `rejected_rows.py`: the collections that miss a row because of a key conflict elsewhere.
- `message_loss.py`: rows that a durable table needs, but that a crash can lose.
- `retransmission.py`: which rows a rule sends again after a crash.
- `outboxes.py`: whether a table keeps a row until every receiver has it.
- `invariant_confluence.py`: whether an invariant survives the merge of two replicas.
- `blazes.py`, `divergence_labels.py`: labels that say how far replicas may disagree.
"""
