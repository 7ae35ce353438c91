"""The small protocols that bloomish puts into users' programs. Stores hold their rules.

So a change here is an upgrade of every cluster that runs them, as in `log/`, `serving/` and
`state/`. The files directly in `programs/` are examples, and no protocol may depend on them.

| file | what it does | who embeds it |
|---|---|---|
| `failure_detector.py` | suspects silent nodes, and names a leader | every replicated log |
| `sharding.py` | maps a key to a shard | sharded logs and partitioned services |
| `draws.py` | computes `random()` alike at all replicas | rules behind a log |
| `sealing.py` | finds out when a stream is complete | `coordinate` |
| `streams.py` | closes windows and rounds, and detects quiescence | `coordinate` |
| `transactions.py` | changes several nodes or none | `coordinate` |
| `row_locks.py` | lets transactions that touch different rows run at once | `coordinate` |
| `retries.py` | holds back the retries for a node or a log that does not answer | `coordinate` |
| `keeper.py` | keeps the disk of a node in a log | `replicated` nodes |

Stores name these modules without `protocols`, as in `bloomish.programs.sharding:shard_of`: see
`bloomish/ir/stored_names.py`.

A program that embeds a seal of `sealing.py` itself must keep to these rules, or `check` flags it:

- Give each row to the seal at the node that makes the row, and in the same tick.  If the row is
  first sent to another node, the announcement of the end can overtake it.
- End a seal group only by an input that is declared with `assume("ends", ...)`, or when another
  seal is complete.
- Fill the seal's `producers` from the roster of each role that sends rows.  If the list of
  producers could grow, a seal group that was complete could become incomplete again.
"""
