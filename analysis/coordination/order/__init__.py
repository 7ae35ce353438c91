"""Insert a queue or an agreed log, so that a role takes its commands one at a time, in one order.

Whether and where:

- `mechanism.py`: the price and the text of queues and logs.
- `order_selection.py`: which points get a queue or a log.
- `queue_choices.py`: which other arrivals get a queue, by the closed list.
- `refusal_reasons.py`: why a log cannot settle a point of order.

The insertion, with the rules of `templates/log.py`:

- `insertion_draft.py`, `insertion_draft_editing.py`: the orders that the prover has not judged yet.
- `log_insertion.py`, `log_editing.py`: insert a log or a queue at one role.
- `log_kinds.py`: the modules that can order commands.
- `command_submission.py`: turns the rules that send to a role into submissions to its log.
- `forwarded_rows.py`: rows that a replica forwards to the others when it gets a command.
- `downstream_rules.py`: the rules that the commands of a log reach.

What an order takes with it:

- `deduplication_mechanism.py`, `message_bundling.py`: what all replicas send counts once.
- `soft_state.py`: keeps tables that vary out of a log.
- `agreed_time_and_random.py`: `now()` and `random()` with the same values at all replicas.
- `replicated_timers.py`: lets a timer fire once for all replicas.
- `multi_tick_commands.py`: lets a log wait for a command that takes several ticks.
- `sibling_order.py`: lets a queue take a header before the body that is sent with it.

What makes it faster:

- `command_effects.py`: the rules that a command triggers, and the values that it determines.
- `command_footprints.py`, `row_key_expressions.py`: the keys of the rows that a command touches.
- `command_batching.py`: the rules that let commands with different keys share a tick.
- `sharding_analysis.py`, `shard_key.py`: the columns by which a log can be sharded.

To add a kind of log, describe its module in `log_kinds.py`.  Stores depend on the paths of logs and
on the order of their entries, so keep both.
"""
