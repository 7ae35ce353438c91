"""Asks a running node or a stopped store for rows.

A node only selects rows.  Everything else is computed in the process that asks.

| file | what it does |
|---|---|
| `row_source.py` | `RowSource`: the rows of any collection, by the names that the user wrote |
| `stopped_store.py` | a stopped store as a `RowSource` |
| `view_evaluation.py` | computes views that are not held, from as few rows as possible |
| `pending_writes.py` | applies the free calls of a service that are not in its log yet |
| `prepared_query.py` | what `bloomish query` asks: a collection, a rule body, or SQL |
| `rule_parser.py` | reads a rule body, and never runs it as Python |
| `sql_select.py`, `sqlite_decimals.py` | answer a SELECT with SQLite |
| `sqlite_dialect.py`, `sql_scopes.py` | read a statement, and track which columns are in scope |
| `sqlite_types.py` | how SQLite holds the values of each column type |
| `decimal_rewriting.py` | rewrites a SELECT so that it computes exactly with Decimals |
| `ungrouped_columns.py` | finds the columns that SQLite would take from an arbitrary row |
| `postgresql_idioms.py`, `distinct_on.py` | spell PostgreSQL's SQL for SQLite |
| `type_rewriting.py`, `sqlite_functions.py` | keep the types of columns through all expressions |
"""
