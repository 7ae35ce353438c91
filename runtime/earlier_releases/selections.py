"""Asks a node of release 0.7.0 for more rows, if it does not know a test of a selection."""

from __future__ import annotations

from collections.abc import Sequence

from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.errors import NodeUnavailable, QueryTooBig, RequestFailed
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.row_selection import AMONG, Selection


async def fetch_selections(node: RemoteNode, selections: Sequence[Selection]) -> list[list[Row]]:
    """Return the rows of some selections, also from a node of 0.7.0, which knows no `in`."""
    try:
        return await node.selected(selections)
    except NodeUnavailable, QueryTooBig:
        raise
    except RequestFailed:
        if not any(test.op == AMONG for selection in selections for test in selection.tests):
            raise
    wider = [
        Selection(name, tuple(comparison for comparison in tests if comparison.op != AMONG))
        for name, tests, _ in selections
    ]
    return [
        selection.apply(rows)
        for selection, rows in zip(selections, await node.selected(wider), strict=True)
    ]
