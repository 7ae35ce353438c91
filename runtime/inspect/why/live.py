"""The state of a running node or of a stopped store, whose rows are fetched when needed."""

from __future__ import annotations

import time
from collections.abc import Callable, Coroutine, Mapping
from typing import Any

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.query.source import Source
from bloomish.runtime.inspect.why.matching import Rules
from bloomish.runtime.inspect.why.patterns import Budget, Fetched
from bloomish.runtime.inspect.why.state import State


def state_of(source: Source, run: Callable[[Coroutine[Any, Any, list[Row]]], list[Row]]) -> State:
    """Return the state of a source.  `run` runs a coroutine in the event loop of the source."""

    def select(name: str, where: Mapping[int, object], limit: int) -> list[Row]:
        columns = source.collection(name).columns
        named = {columns[place].name: value for place, value in where.items()}
        return run(source.select(name, named, limit))

    rules = Rules(source.program, source.externals, source.rosters)
    budget = Budget()
    held = Fetched(select, set(filter(source.holds, source.collections)), budget)
    return State(rules, held, budget, source.node, time.time())
