"""Do simulated nodes keep what `pre` and `post` promise?

`post(X)` must hold at the end of a run wherever `pre(X)` does.  A Python program derives both at
each node.  In a Dedalus program they may compare the rows of several nodes, which no single node
can do.  So they are derived here, from the rows of all nodes together.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.ldfi.compiled_program import compile_program, derived_collection
from bloomish.runtime.simulation.ldfi.execution import run_all_ticks
from bloomish.runtime.simulation.ldfi.fault_model import Crash, FaultBounds
from bloomish.runtime.simulation.world.property_collections import POST, PRE
from bloomish.runtime.simulation.world.world import RowsOfAll, World

RowsOfNodes = dict[tuple[str, Row], None]
"""Rows with their nodes; the node is "" if the row belongs to all."""


class PromisedRows(NamedTuple):
    """The rows of `pre` and `post` at the end of a run."""

    pre: RowsOfNodes
    post: RowsOfNodes

    @property
    def was_exercised(self) -> bool:
        """Do they have a row in common?  If not, the run has tested no promise."""
        return not self.pre.keys().isdisjoint(self.post)

    @property
    def violating_rows(self) -> list[tuple[str, Row]]:
        """The rows of `pre` that are missing in `post`."""
        return [row for row in self.pre if row not in self.post]


def promised_rows(world: World) -> PromisedRows:
    """Return the rows of `pre` and of `post` at the end of a run."""
    if world.cluster.database is not None:
        return _derive_from_global_state(world, world.cluster.database)
    pre, post = (
        dict.fromkeys(
            (member.node, row)
            for member, collection in world.cluster.collections(*_KINDS)
            if collection.name == name and _is_running(world, member.node)
            for row in world.rows(member.node, name)
        )
        for name in (PRE, POST)
    )
    return PromisedRows(pre, post)


_KINDS = ("table", "scratch", "output")


def _is_running(world: World, node: str) -> bool:
    return world.nodes[node].up and not world.nodes[node].stopped


def _derive_from_global_state(world: World, program: ir.Program) -> PromisedRows:
    """Derive `pre` and `post` from the nodes' rows at the end, and at ticks that rules name."""
    if not {PRE, POST} <= {collection.name for collection in program.collections}:
        return PromisedRows({}, {})
    end = max(world.remembered, default=0) + 1
    views = _view_names(program)
    facts = [
        view_facts
        for at, rows in {**world.remembered, end: world.all_rows()}.items()
        for view_facts in _as_facts(rows, at, views)
    ]
    rules = tuple(rule for rule in program.rules if rule.head in views)
    code = compile_program(replace(program, rules=rules, facts=tuple(facts)))
    crashed = frozenset(
        Crash(node.name, 1) for node in world.nodes.values() if not node.up or node.incarnation > 1
    )
    bounds = FaultBounds(world.cluster.nodes, end, 0, len(crashed))
    run = run_all_ticks(code, bounds, crashed)
    pre, post = (dict.fromkeys(("", row) for row in run.rows(name, end)) for name in (PRE, POST))
    return PromisedRows(pre, post)


def _view_names(program: ir.Program) -> frozenset[str]:
    """Return the collections that are derived from other collections in the same tick."""
    retained = {
        name
        for rule in program.rules
        if rule.op != "<="
        for name in (rule.head, derived_collection(rule))
    }
    retained |= {facts.collection for facts in program.facts}
    return frozenset(rule.head for rule in program.rules) - retained


def _as_facts(rows: RowsOfAll, at: int, views: frozenset[str]) -> Iterator[ir.Facts]:
    for name, held in rows.items():
        if held and name not in views:
            yield ir.Facts(name, tuple(held), at)
