"""Which messages are trusted, given the modes of the collections that they reach."""
# fmt: off

from pathlib import Path

import pytest

from bloomish import Key, Max, Program, _, input, notin, output, table, variables
from bloomish.runtime.simulation.explore.verdict_based_pruning import trusted_collections
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from tests.runtime.simulation.small import nodes, roles

x = variables("x")


class Base(Program):
    put = input(x=int)
    other = input(x=int)
    kept = table(x=int)
    more = table(x=int)

    kept(x) <= put(x)


class WithKey(Base):
    last = table(one=Key(int), x=int)
    last(0, x) <= Base.put(x)


class LatticeTable(Base):
    most = table(one=Key(int), x=Max(int))
    most(0, x) <= Base.put(x)


class LatticeEvent(Base):
    most = output(one=Key(int), x=Max(int))
    most(0, x) <= Base.put(x)


class CircleWithKey(WithKey):
    Base.kept(x) <= WithKey.last(_, x)
    WithKey.last(0, x) <= Base.kept(x)


class NoticesTicks(Base):
    Base.more(x) <= Base.kept(x) & notin(Base.put(x))


class NegatesATable(Base):
    fixed = table(x=int)
    Base.more(x) <= Base.kept(x) & notin(fixed(x))


class NegatesInAnEvent(Base):
    Base.more(x) <= Base.other(x) & notin(Base.put(x))


def trusted(cluster: SimulatedCluster, alone: bool = True) -> set[str]:
    """Return what is trusted if the analyzer calls every collection monotone."""
    modes = {
        one.name: "Grow" if one.kind == "table" else "Event"
        for one in cluster.members[0].program.collections
    }
    return {name for _node, name in trusted_collections(cluster, modes, alone)}


@pytest.mark.parametrize(
    ("program", "names"),
    [
        (Base, {"put", "other"}),
        (WithKey, {"other"}),
        (CircleWithKey, {"other"}),
        (LatticeTable, {"put", "other"}),
        (LatticeEvent, {"other"}),
        (NoticesTicks, set()),
        (NegatesATable, {"put", "other"}),
        (NegatesInAnEvent, {"put", "other"}),
    ],
)
def test_a_monotone_mode_is_not_enough(program: type[Program], names: set[str]) -> None:
    assert trusted(nodes(program, "a")) == names


def test_the_modes_of_a_single_program_do_not_name_a_role() -> None:
    assert trusted(roles(one=Base)) == trusted(nodes(Base, "a"), alone=False) == {"put", "other"}
    assert not trusted(roles(one=Base), alone=False)


def test_nothing_is_trusted_in_dedalus(tmp_path: Path) -> None:
    (tmp_path / "sent.ded").write_text('p("a")@1; q("b")@async :- p(_);')
    assert not trusted(load_cluster(str(tmp_path / "sent.ded")))
