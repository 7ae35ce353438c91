"""Compiles a service, which is written for one machine, to a Program for its replicas.

The result embeds `programs/serving`, and keeps the names of the service's tables.

| file | what it adds |
|---|---|
| `service.py` | `compile_service`, which calls all others |
| `frame.py` | the inputs, what the protocol must know of the service, and snapshots |
| `calls.py` | the rules that run an operation, on the base or on the view |
| `reading.py`, `views.py`, `states.py` | how these rules read tables and scratches |
| `writes.py`, `invariants.py` | what a call changes, and whether it may |
| `totals.py` | which matches of an aggregate a call changes |
| `narrowing.py` | which tests narrow the rows that an invariant reads |
| `unwrapping.py` | how an aggregate over a scratch that computes gets totals |
| `edits.py` | what an operator changes, and whether that is allowed |
| `feeds.py` | what a round does to the tables that have a feed |
| `untyped.py` | how sets in columns of `Any` survive a message |
| `escrow.py` | which escrow rights a call needs |
| `indexes.py` | which rules read a table in the order of a column |
| `scans.py` | which rules need an ordered index, and get none |
| `pages.py` | where the next page of a query begins |
| `trials.py` | which calls a replica tries before it logs them |
| `batching.py` | which calls share a turn of the log |
| `groups.py` | `compile_groups`, the same for a partitioned service: keys, cargo and commits |
"""
