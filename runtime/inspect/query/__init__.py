"""Asks a running node or a stopped store for rows.

A node only selects rows.  Everything else is computed in the process that asks.

| file | what it does |
|---|---|
| `source.py` | `Source`: the rows of any collection, by the names that the user wrote |
| `stored.py` | a stopped store as a `Source` |
| `views.py` | computes views that are not held, from as few rows as possible |
| `pending.py` | applies the free calls of a service that are not in its log yet |
| `questions.py` | what `bloomish query` asks: a collection, a rule body, or SQL |
| `rule_text.py` | reads a rule body, and never runs it as Python |
| `sql.py`, `decimals.py` | answer a SELECT with SQLite |
| `typed.py`, `functions.py` | keep the types of columns through comparisons, casts and functions |
"""
