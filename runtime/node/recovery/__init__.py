"""Lets a node go on when a rule fails.

A failed tick changes nothing, so the node can try it again with other rows.  A *probe* is such a
try whose effects are discarded.  All failures take the same steps:

1. The node probes the tick without the arrived rows.  While that fails, it asks the *remedies*.
2. If none helps, it finds the commands of a log that fail.  It skips each that has no remedy.
3. It takes the tick with the arrived rows.  While that fails, it asks the remedies.  If none helps,
   it finds the rows that fail, and rejects them.
4. It keeps what it has left out, with the reason, and reports it.

A tick that folds a queue in the order of time is first taken again without the fold.
If the tick fails without any row or command, and no remedy helps, the node stops.

The mechanism:

- `failed_tick.py`: takes the tick again, and rejects rows.  Start here.
- `remedies.py`: what a `Remedy` is, and steps 1 and 2.
- `bisection.py`: finds the rows, the commands or the groups that fail.
- `failures.py`: what a failure says about its cause.
- `dropped_rows.py`: counts each row that a node drops, and keeps it with its reason.
- `saved_rows.py`: keeps such rows on disk, at a node that has no tables for them.
- `log_messages.py`, `status_keys.py`: report to the log and the trace, and in the status.
- `node_recovery.py`: puts all this together for one node, with the remedies in their order.

A remedy is some input rows for rules that the node has added to its program.  No plan and no store
has these rules.  Each kind has one file that adds them, and one that chooses the rows:

| files | steps | the remedy |
|---|---|---|
| `queue_rules.py`, `queue_remedy.py` | 1, 3 | takes fewer rows from a queue in the order of time |
| `window_rules.py`, `window_remedy.py` | 1, 3 | closes fewer windows, or skips failing groups |
| `view_rules.py`, `view_remedy.py` | 1, 3 | suspends a view and its readers, until it works again |
| `change_rules.py`, `change_remedy.py` | 2 | keeps a change only from the rules that fail on it |

`rule_builder.py` helps to write such rules.  `endless_recursion.py` suspends a rule that fails in
no tick, but would fill the memory.

To drop rows for a new reason, add a kind to `dropped_rows.py`, and its words to
`runtime/node/status/dropped_rows_text.py`.
"""
