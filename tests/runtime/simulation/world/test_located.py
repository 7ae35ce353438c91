"""Which nodes a Dedalus program has, and what each of them derives."""

from pathlib import Path

import pytest

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.world import World
from tests.runtime.simulation.small import explored


def loaded(folder: Path, text: str, nodes: str = "") -> SimulatedCluster:
    (folder / "located.ded").write_text(text)
    return load_cluster(str(folder / "located.ded"), tuple(nodes))


@pytest.mark.parametrize(
    ("text", "nodes"),
    [
        ('p("a", "word")@1; limit(3)@1; q(X, W) :- p(X, W), W != "other";', "a"),
        ('p("a", "b", "word")@1; q(Y, W)@async :- p(_, Y, W);', "ab"),
        ('p("a")@1; q("b", "word")@async :- p(_);', "ab"),
        ('p("a", "word")@1; q(X) :- p(X, _), p(_, _);', "a"),
        ('p("a", "word")@1; q(X) :- p(X, _); pre(W) :- p(_, W); post(W) :- pre(W);', "a"),
    ],
)
def test_nodes_are_the_texts_that_can_be_a_location(text: str, nodes: str, tmp_path: Path) -> None:
    assert loaded(tmp_path, text).nodes == tuple(nodes)


def test_a_name_that_the_program_never_mentions_is_mistyped(tmp_path: Path) -> None:
    text = 'p("a")@1; q("b")@async :- p(_);'
    assert loaded(tmp_path, text, "ba").nodes == ("b", "a")
    with pytest.raises(BloomishError, match="never mentions c\n"):
        loaded(tmp_path, text, "abc")
    assert loaded(tmp_path, "q(X) :- p(X);", "c").nodes == ("c",)  # it has no facts yet


@pytest.mark.parametrize(
    ("rules", "at_a", "at_b"),
    [
        ("found(N) :- notin got(N);", [], [("b",)]),
        ("lacks(N) :- notin got(N); found(N) :- lacks(N);", [], [("b",)]),
        ("found(N) :- peer(_, N);", [("b",)], [("a",)]),
        ('found("x") :- peer("b", _);', [], [("x",)]),
        ("found(N) :- limit(N);", [], []),
        ('go("c")@1; found(N) :- go("c"), got(N);', [], []),
        ("found(N) :- far(N); far(N) :- got(N); far(M) :- peer(N, M);", [("a",)], []),
        ("on()@1; found(N) :- on(), got(N);", [("a",)], []),
        ("on() :- got(N); found(N) :- peer(N, _), on();", [("a",)], []),
        ("on()@1; far(M) :- on(), peer(_, M); found(N) :- far(N);", [], []),
        ("far(M)@next :- peer(N, M); found(N) :- far(N);", [], []),
        ("near(N) :- N != M, peer(N, M); found(N) :- near(N);", [("a",)], [("b",)]),
        ("found(N, M) :- clock(N, M, 2, _), N != M;", [("a", "b")], [("b", "a")]),
    ],
)
def test_a_rule_runs_where_its_first_predicate_is(
    rules: str, at_a: list[object], at_b: list[object], tmp_path: Path
) -> None:
    facts = 'peer("a", "b")@T; peer("b", "a")@T; got("a")@T; limit(3)@T;'
    text = facts.replace("@T", "@1") + facts.replace("@T", "@2") + rules.replace("@1", "@2")
    world = World(loaded(tmp_path, text, "ab"))
    world.run(2 * SECOND)
    assert [world.rows(node, "found") for node in "ab"] == [at_a, at_b]


def test_a_node_takes_what_arrives_at_its_next_step(tmp_path: Path) -> None:
    text = 'p("a")@1; q("b")@async :- p(_); q(X)@next :- q(X);'
    world = World(loaded(tmp_path, text))
    world.run(2 * SECOND - 1)
    assert world.ticks == 2 and not world.rows("b", "q")
    world.run(3 * SECOND - 1)
    assert world.ticks == 4 and world.rows("b", "q") == [("b",)]


def test_a_node_that_has_stopped_takes_no_more_steps(tmp_path: Path) -> None:
    world = World(loaded(tmp_path, 'p("a", 0)@1; q(X, 1 / N) :- p(X, N);'))
    world.run(3 * SECOND)
    assert [one.kind for one in world.violations] == ["node stopped"]


def test_rows_that_a_rule_keeps_belong_to_the_outcome(tmp_path: Path) -> None:
    text = 'p("a")@1; limit(3)@1; p(X)@next :- p(X); q("b")@async :- p(_); r(X) :- p(X), q(X);'
    (end,) = outcomes(explored(loaded(tmp_path, text)))
    assert end.rows("a", "p") == (("a",),)
