"""The change logs of a program: `assume("changes", customer, key="id")`."""

from bloomish import ir

OPERATION = ir.Column("op", ir.Plain("str"))
"""The column that says what has happened to a row, in Debezium's letters."""
DELETE = "d"
"""The letter for a delete."""
SEQUENCE = ir.Column("sequence", ir.Plain("int"))
"""The column that orders the changes of one time."""


def declared_change_logs(program: ir.Program) -> dict[str, tuple[str, ...]]:
    """Return the key columns of each input that is a change log."""
    return {
        assumption.collection: assumption.key
        for assumption in program.assumptions
        if assumption.kind == "changes"
    }
