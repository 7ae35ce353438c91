"""Reads SQL into the IR, with sqlglot.

`read_sql` is imported only when somebody asks for it, because importing sqlglot takes long.

From a text to statements:

- `reader.py`, `embedded_views.py`: read a SQL text as a program, or as views inside a program.
- `script_statements.py`, `parsing.py`: split a text into statements, and parse each.
- `dump_preprocessing.py`, `dialect_extensions.py`: remove what clients and databases add to SQL.
- `literal_and_comment_scanning.py`, `token_tree.py`: tell code from literals, and read a statement
  as nested words.
- `table_definitions.py`: the tables and keys that statements declare.
- `clause_positions.py`: where a clause is in the text.
- `size_limits.py`: how large SQL may be.
- `dbt/`: renders templates and the models of dbt.

From statements to rules:

- `query_model.py`, `rule_builder.py`: queries as data, and the collections and rules that they
  become.
- `create_table.py`: CREATE TABLE.
- `queries.py`: WITH, SELECT and set operations.
- `from_clause.py`, `conditions.py`, `group_by.py`: FROM, WHERE and GROUP BY.
- `expressions.py`, `scalar_evaluation.py`: translate expressions, and compute them as SQL does.
- `windows_and_limits.py`: window functions and LIMIT, which no rule translates exactly.
- `clause_effects.py`: how a clause affects the result, for the reports.
- `rule_simplification.py`: shortens the generated rules.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from bloomish.readers.sql.reader import read_sql

__all__ = ["read_sql"]


def __getattr__(name: str) -> Any:
    if name == "read_sql":
        from bloomish.readers.sql.reader import read_sql

        return read_sql
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
