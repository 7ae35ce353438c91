"""Only schedules that keep a program's promises can refute its verdicts, and all of these can."""
# fmt: off

from __future__ import annotations

import pytest

from bloomish import (
    Any,
    Key,
    Program,
    _,
    assume,
    converged,
    input,
    notin,
    protocol,
    scratch,
    table,
    variables,
)
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.outcomes import outcomes
from bloomish.runtime.simulation.explore.promises import can_keep_promises, keeps_assumptions
from bloomish.runtime.simulation.explore.space import ExplorationLimits
from bloomish.runtime.simulation.explore.witness import find_witness
from bloomish.runtime.simulation.world.workload import Insert
from tests.sim.small import nodes

k, v, w = variables("k v w")


class Rows(Program):
    put = input(k=int, v=int, w=int)
    other = input(k=int, v=int, w=int)
    rows = table(k=int, v=int, w=int)
    view = scratch(k=int, v=int)

    rows(k, v, w) <= put(k, v, w)
    view(k, v) <= rows(k, v, _)


class ViewConverges(Rows):
    converged(Rows.view)


class AboutAView(Rows):
    assume("fd", Rows.view, key="k", value="v")


class Protocol(Rows):
    protocol(by="the clients")


class Sealed(Rows):
    protocol(by="a seal", sealed={Rows.rows: Rows.view})


class TwoColumns(Rows):
    assume("fd", Rows.put, key="k", value="v")
    assume("fd", Rows.put, key="k", value="w")
    assume("ends", Rows.other, key="k")


@pytest.mark.parametrize(
    ("program", "can"),
    [(ViewConverges, True), (TwoColumns, True), (Protocol, True), (AboutAView, False),
     (Sealed, False)],
)
def test_which_promises_made_up_rows_can_keep(program: type[Program], can: bool) -> None:
    assert can_keep_promises(nodes(program, "a")) == can


@pytest.mark.parametrize(
    ("second", "holds"),
    [(("put", (2, 2, 4)), True), (("put", (1, 2, 4)), False), (("other", (1, 5, 6)), True)],
)
def test_each_assumption_speaks_about_its_own_columns(
    second: tuple[str, tuple[int, ...]], holds: bool
) -> None:
    inserts = [Insert(0, "a", name, (row,)) for name, row in (("put", (1, 2, 3)), second)]
    space = explore(nodes(TwoColumns, "a"), inserts, ExplorationLimits())
    assert [keeps_assumptions(space, end) for end in outcomes(space)] == [holds]


class First(Program):
    put = input(v=Any)
    first = table(k=Key(int), v=Any)

    first(0, v) <+ put(v) & notin(first(0, _))


def test_a_witness_tells_values_apart_that_are_equal_in_python() -> None:
    rows = [Insert(0, "a", "put", ((value,),)) for value in (1, True)]
    witness = find_witness(nodes(First, "a"), ["first"], inserts=rows).witness
    assert witness is not None
    (difference,) = witness.differences
    assert {repr(difference.first), repr(difference.second)} == {"((0, 1),)", "((0, True),)"}
