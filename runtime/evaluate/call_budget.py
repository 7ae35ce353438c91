"""How much the ordered calls of a service may derive in one round of the log.

The limit of a tick must not make a call fail, because replicas reach that limit at different
points.  This smaller budget counts only what depends on the log alone: the distinct rows of the
calls.  So it is exceeded at all replicas or at none, with either evaluator.  The log then skips the
call that is to blame.

The budget is a fact of the program, so replicas of one version agree on it.  Stored rules may
have none.  A replica must run such rules as they ran when they were stored,
so the program also says which rows are exempt.
"""

from collections.abc import Mapping
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.service_structure import (
    BUDGET,
    FIRST_RANKS,
    METERED,
    SERVING,
    is_aggregate_match_collection,
)
from bloomish.runtime.evaluate.plan.top_k import rank_column, top_k_limits


class CallBudget(NamedTuple):
    """The `metered` collections may hold `values` values, plus the number of values in `tables`.

    A row counts as at least two values.  Each match of an aggregate counts as three, also if a
    scratch holds these matches.
    """

    values: int
    metered: frozenset[str]
    tables: tuple[str, ...]
    cuts: Mapping[str, tuple[int, int]]
    """The rankings of which only the first ranks count: the rank's column, and the cut."""

    @property
    def message(self) -> str:
        """The error message for a call that exceeds the budget."""
        return (
            f"the call derives too much: the limit is {self.values:,} values, and as many as the "
            "tables have\n  help: split it into smaller calls, or look for a join without a shared "
            "variable"
        )


def service_call_budget(program: ir.Program) -> CallBudget | None:
    """Return the budget of a compiled service, or None for any other program."""
    given = next((facts.rows[0][0] for facts in program.facts if facts.collection == BUDGET), None)
    if not isinstance(given, int):
        return None
    collections = {collection.name: collection for collection in program.collections}
    metered = (
        name
        for name in collections
        if name.startswith(METERED) and not is_aggregate_match_collection(name)
    )
    tables = (
        collection.name
        for collection in program.collections
        if collection.kind == "table"
        and collection.durable
        and not collection.name.startswith(f"{SERVING}.")
    )
    rankings = {
        row[0] for facts in program.facts if facts.collection == FIRST_RANKS for row in facts.rows
    }
    known = top_k_limits(program, collections) if rankings else {}
    cuts = {
        rule.head: (place, known[rule.head])
        for rule in program.rules
        if rule.head in rankings and rule.head in known
        if (place := rank_column(rule.args)) is not None
    }
    return CallBudget(given, frozenset(metered), tuple(tables), cuts)
