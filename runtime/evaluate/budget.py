"""How much the ordered calls of a service may derive in one round of the log.

The limit of a tick must not make a call fail, because replicas reach that limit at different
points.  This smaller budget counts only what depends on the log alone: the distinct rows of the
calls.  So it is exceeded at all replicas or at none, with either evaluator.  The log then skips the
call that is to blame.

The budget is a fact of the program, so replicas of one version agree on it.  Services that an
earlier release has compiled have none.
"""

from __future__ import annotations

from typing import NamedTuple

from bloomish import ir
from bloomish.ir.service import BUDGET, METERED, SERVING


class Budget(NamedTuple):
    """The `metered` collections may hold `values` values, plus the number of values in `tables`.

    A row counts as at least two values.  Each match of an aggregate counts as three.
    """

    values: int
    metered: frozenset[str]
    tables: tuple[str, ...]

    @property
    def message(self) -> str:
        """The error message for a call that exceeds the budget."""
        return (
            f"the call derives too much: the limit is {self.values:,} values, and as many as the "
            "tables have\n  help: split it into smaller calls, or look for a join without a shared "
            "variable"
        )


def budget_of(program: ir.Program) -> Budget | None:
    """Return the budget of a compiled service, or None for any other program."""
    given = next((one.rows[0][0] for one in program.facts if one.collection == BUDGET), None)
    if not isinstance(given, int):
        return None
    metered = (one.name for one in program.collections if one.name.startswith(METERED))
    tables = (
        one.name
        for one in program.collections
        if one.kind == "table" and one.durable and not one.name.startswith(f"{SERVING}.")
    )
    return Budget(given, frozenset(metered), tuple(tables))
