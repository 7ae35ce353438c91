"""Only schedules that keep a program's promises can refute its verdicts, and all of these can."""
# fmt: off

import pytest

from bloomish import (
    Key,
    Program,
    _,
    assume,
    converged,
    input,
    ir,
    protocol,
    scratch,
    table,
    use,
    variables,
)
from bloomish.runtime.simulation.explore.assumption_checks import (
    can_satisfy_assumptions,
    drop_duplicate_keys,
    keeps_assumptions,
)
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import group_by_decided_log, outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.workload import Insert
from tests.runtime.simulation.small import changed, explored, nodes, roles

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
    assert can_satisfy_assumptions(nodes(program, "a")) == can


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


def test_an_assumption_says_nothing_about_another_role() -> None:
    inserts = [Insert(0, "free-0", "put", ((1, value, value),)) for value in (1, 2)]
    space = explore(roles(bound=TwoColumns, free=Rows), inserts, ExplorationLimits())
    assert [keeps_assumptions(space, end) for end in outcomes(space)] == [True]


class Keyed(Program):
    name = input(k=Key(int), v=int)
    size = input(k=Key(int), v=int)


def test_each_input_has_its_own_keys() -> None:
    inserts = [Insert(0, "a", "name", ((1, 2),)), Insert(0, "a", "size", ((1, 3),))]
    assert drop_duplicate_keys(nodes(Keyed, "a"), inserts) == inserts


class Last(Program):
    put = input(v=int)
    last = table(k=Key(int), v=int)

    last(0, v) <+- put(v)


class TwoRegisters(Program):
    log = use(Last)
    put = input(v=int)
    logged = table(k=Key(int), v=int)

    logged(0, v) <+- put(v)


@pytest.mark.parametrize(
    ("scope", "ordered", "decided"),
    [("log", (), {"log.last"}), ("log", ("logged",), {"log.last", "logged"}),
     ("", (), {"log.last", "logged"})],
)
def test_outcomes_may_differ_only_in_what_a_protocol_decides(
    scope: str, ordered: tuple[str, ...], decided: set[str]
) -> None:
    cluster = changed(nodes(TwoRegisters, "a"), guards=(ir.Guard(scope, ("ballots",), ordered),))
    space = explored(cluster, *(("a", name, n) for name in ("put", "log.put") for n in (1, 2)))
    groups = group_by_decided_log(space, outcomes(space)).values()
    differing = {
        name
        for name in ("log.last", "logged")
        for group in groups
        if len({end.rows("a", name) for end in group}) > 1
    }
    assert differing == {"log.last", "logged"} - decided
