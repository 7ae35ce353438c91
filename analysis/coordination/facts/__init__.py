"""What the rules of a deployment do with a row.  Nothing here changes a program.

- `message_paths/`: follows one symbolic input row through the cluster.
- `effects.py`: what one row does at its node, with the views unfolded.
- `effect_properties.py`: whether an effect is monotone or idempotent.
- `effect_conditions.py`: whether each row has one of some effects.
- `commutation.py`: whether the order of two rows matters.
- `message_keys.py`: in which values the rows of one message agree.
- `message_effects.py`: what a message changes at a node, and whether the node may refuse it.
- `same_tick_joins.py`, `single_message_ticks.py`: the rules that a log would keep from ever firing.
- `channel_rules.py`, `queue_rules.py`: the closed lists of what a channel or a queue may drop.
- `log_placement.py`: where a log would go, as a minimum cut.
- `prepare_dry_run.py`: the rules with which a node tries a part of a transaction.
- `replica_output_analysis.py`: which rows replicas send, and which of them must arrive once.
- `message_cost_estimates.py`: how many rows one operation sends on a channel, for its price.
- `shared_analyses.py`: runs the prover only once on each deployment.

To add a fact, write a function of the rules or of their `Effects`.  Where the function cannot tell,
let it give the answer that keeps a mechanism.
"""
