"""The state of a running node or of a stopped store, whose rows are fetched when needed."""

import time
from collections.abc import Callable, Coroutine, Mapping
from typing import Any

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.query.row_source import RowSource
from bloomish.runtime.inspect.why.backward_matching import SourceRules
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.row_patterns import FetchingSource, WorkBudget


def read_live_state(
    source: RowSource, run: Callable[[Coroutine[Any, Any, list[Row]]], list[Row]]
) -> DerivableState:
    """Return the state of a source.  `run` runs a coroutine in the event loop of the source."""

    def select(name: str, where: Mapping[int, object], limit: int) -> list[Row]:
        columns = source.find_collection(name).columns
        named = {columns[place].name: value for place, value in where.items()}
        return run(source.select(name, named, limit))

    rules = SourceRules(source.program, source.externals, source.rosters)
    budget = WorkBudget()
    held = FetchingSource(select, set(filter(source.is_materialized, source.collections)), budget)
    return DerivableState(rules, held, budget, source.node, time.time())
