"""Views follow their tables: larger inputs than in random programs, compared with simple loops."""

import math
import random
from collections.abc import Iterable

import networkx
import pytest

from bloomish import (
    Key,
    Min,
    Program,
    SetUnion,
    _,
    count,
    function,
    input,
    max_,
    min_,
    notin,
    scratch,
    size,
    sum_,
    table,
    variables,
)
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator

pytestmark = pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")

a, b, c, d, n, x, y, z = variables("a b c d n x y z")
Edge = tuple[int, int]


class Graph(Program):
    put = input(x=int, y=int)
    drop = input(x=int, y=int)
    edge = table(x=int, y=int)

    edge(x, y) <= put(x, y)
    edge(x, y) <- drop(x, y)  # fmt: skip


class Closure(Graph):
    """One recursive relation, joined with a table."""

    path = scratch(x=int, y=int)

    path(x, y) <= Graph.edge(x, y)
    path(x, z) <= path(x, y) & Graph.edge(y, z)


class Doubling(Graph):
    """One recursive relation, joined with itself."""

    path = scratch(x=int, y=int)

    path(x, y) <= Graph.edge(x, y)
    path(x, z) <= path(x, y) & path(y, z)


class Alternating(Graph):
    """Two relations that depend on each other."""

    odd = scratch(x=int, y=int)
    even = scratch(x=int, y=int)

    odd(x, y) <= Graph.edge(x, y)
    odd(x, z) <= even(x, y) & Graph.edge(y, z)
    even(x, z) <= odd(x, y) & Graph.edge(y, z)


class Stuck(Graph):
    """A negation over a recursion."""

    path = scratch(x=int, y=int)
    apart = scratch(x=int, y=int)

    path(x, y) <= Graph.edge(x, y)
    path(x, z) <= path(x, y) & Graph.edge(y, z)
    apart(x, y) <= Graph.edge(x, _) & Graph.edge(_, y) & notin(path(x, y))


class Distances(Graph):
    """A recursive lattice."""

    distance = scratch(x=Key(int), d=Min(int))

    distance(0, 0) <= Graph.edge(_, _)
    distance(y, d + 1) <= distance(x, d) & Graph.edge(x, y)


class Degrees(Graph):
    """Aggregates that are updated from changes, and joins below them."""

    degree = scratch(x=int, n=int)
    weight = scratch(x=int, total=int, greatest=int)

    degree(x, count()) <= Graph.edge(x, _)
    weight(x, sum_(z), max_(z)) <= Graph.edge(x, y) & Graph.edge(y, z)


class Followers(Graph):
    """A lattice that gathers elements, and a threshold on it."""

    before = scratch(x=Key(int), by=SetUnion(int))
    popular = scratch(x=int)

    before(y, {x}) <= Graph.edge(x, y)
    popular(x) <= before(x, a) & (size(a) > 2)


def evaluator(program: type[Program]) -> Evaluator:
    made = compile(program)
    node = make_evaluator(made.program, made.externals, which="engine")
    node.tick()
    return node


def expected(program: type[Program], edges: set[Edge]) -> dict[str, set[tuple[object, ...]]]:
    graph = networkx.DiGraph(sorted(edges))
    paths = {
        (one, other)
        for one in graph
        for other in graph
        if any(
            other == after or networkx.has_path(graph, after, other)
            for after in graph.successors(one)
        )
    }
    if program in (Closure, Doubling):
        return {"path": set(paths)}
    if program is Alternating:
        odd, even = set(edges), set()
        while True:
            more = {(p, r) for p, q in odd for r in graph.successors(q)} - even
            less = {(p, r) for p, q in even | more for r in graph.successors(q)} - odd
            if not more and not less:
                return {"odd": set(odd), "even": set(even)}
            even |= more
            odd |= less
    if program is Stuck:
        heads, tails = {p for p, _ in edges}, {q for _, q in edges}
        return {"apart": {(p, q) for p in heads for q in tails} - paths}
    if program is Distances:
        if not edges:
            return {"distance": set()}
        graph.add_node(0)
        return {"distance": set(networkx.single_source_shortest_path_length(graph, 0).items())}
    if program is Degrees:
        degrees = {(p, graph.out_degree(p)) for p in graph if graph.out_degree(p)}
        weights = set()
        for p in graph:
            ends = [r for q in graph.successors(p) for r in graph.successors(q)]
            if ends:
                weights.add((p, sum(ends), max(ends)))
        return {"degree": degrees, "weight": weights}
    sets = {q: frozenset(graph.predecessors(q)) for q in graph if graph.in_degree(q)}
    return {"before": set(sets.items()), "popular": {(q,) for q, s in sets.items() if len(s) > 2}}


PROGRAMS = (Closure, Doubling, Alternating, Stuck, Distances, Degrees, Followers)


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda program: program.__name__)
@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.slow) for n in (1, 2))])
def test_a_view_follows_insertions_and_deletions(program: type[Program], seed: int) -> None:
    rng = random.Random(seed)
    nodes = 14
    node = evaluator(program)
    edges: set[Edge] = set()

    def check() -> None:
        for name, rows in expected(program, edges).items():
            assert set(node.contents(name)) == rows, name

    for step in range(60):
        count = rng.choice((0, 1, 4)) if step else 40  # many at once take other paths
        put = {(rng.randrange(nodes), rng.randrange(nodes)) for _ in range(count)}
        drop = _some(rng, edges, rng.choice((0, 1, 3)))
        node.insert("put", sorted(put))
        node.insert("drop", sorted(drop))
        node.tick()
        edges |= put
        check()
        edges -= drop  # from the next tick on, in which other edges come


def _some(rng: random.Random, edges: Iterable[Edge], most: int) -> set[Edge]:
    found = sorted(edges)
    return set(rng.sample(found, min(most, len(found))))


def test_a_deletion_visits_few_rows() -> None:
    """In a connected graph, nearly every path passes through every edge somehow."""
    rng = random.Random(5)
    edges = sorted({(rng.randrange(150), rng.randrange(150)) for _ in range(450)})
    node = evaluator(Closure)
    node.insert("put", edges)
    node.tick()
    before = node.contents("path")
    for edge in edges[:40]:
        node.insert("drop", [edge])
        node.tick()
        node.tick()
        node.insert("put", [edge])
        node.tick()
    assert node.contents("path") == before


LOOKED_AT: list[int] = []


@function
def noted(x: int) -> int:
    """Note that the engine has looked at a row."""
    LOOKED_AT.append(x)
    return x


class Totals(Graph):
    total = scratch(x=int, n=int, total=int)

    total(x, count(), sum_(noted(y))) <= Graph.edge(x, y)


class Extremes(Graph):
    extreme = scratch(x=int, least=int, greatest=int)

    extreme(x, min_(y), max_(noted(y))) <= Graph.edge(x, y)


class Allowed(Graph):
    """A node adds such a `notin` to each rule that it may have to suspend."""

    ban = input(x=int)
    pardon = input(x=int)
    banned = table(x=int)
    total = scratch(x=int, total=int)

    banned(x) <= ban(x)
    banned(x) <- pardon(x)  # fmt: skip
    total(x, sum_(noted(y))) <= Graph.edge(x, y) & notin(banned(y))


def test_a_sum_follows_its_rows_and_those_that_deny_them() -> None:
    rng, node = random.Random(3), evaluator(Allowed)
    edges, banned = set[Edge](), set[int]()
    for _step in range(300):
        put = {(rng.randrange(3), rng.randrange(9)) for _ in range(rng.randrange(3))}
        drop = _some(rng, edges, rng.randrange(3))
        ban, pardon = ({rng.randrange(9)} if rng.random() < 0.3 else set() for _ in range(2))
        for name, rows in (
            ("put", put),
            ("drop", drop),
            ("ban", zip(ban)),
            ("pardon", zip(pardon)),
        ):
            node.insert(name, sorted(rows))
        node.tick()
        edges, banned = edges | put, banned | ban
        kept = [(p, q) for p, q in edges if q not in banned]
        totals = {(group, sum(q for p, q in kept if p == group)) for group, _ in kept}
        assert set(node.contents("total")) == totals
        edges, banned = edges - drop, banned - pardon


@pytest.mark.parametrize("program", [Totals, Extremes, Allowed], ids=lambda one: one.__name__)
def test_an_aggregate_looks_only_at_what_changed(program: type[Program]) -> None:
    node = evaluator(program)

    def change(put: Iterable[Edge], drop: Iterable[Edge] = ()) -> list[int]:
        """Insert edges, and delete others in the next tick.  Return what was looked at."""
        LOOKED_AT.clear()
        node.insert("put", sorted(put))
        node.insert("drop", sorted(drop))
        node.tick()
        return sorted(LOOKED_AT)

    many = range(10, 100)
    assert change({(1, y) for y in many}) == [*many]
    assert change({(1, 50), (1, 5)}, {(1, 60)}) == [5]
    assert change({(1, 200), (2, 7)}, {(2, 7)}) == [7, 60, 200]
    assert change({(2, 9)}) == [7, 9]
    assert change({(1, 300), (1, 1)}) == [1, 300]


class Looking(Graph):
    """Views of each kind that note which rows they look at."""

    far = scratch(x=int, y=int)
    ends = scratch(x=int)
    path = scratch(x=int, y=int)
    before = scratch(x=Key(int), by=SetUnion(int))

    far(x, y) <= Graph.edge(x, y) & (noted(y) > x)
    ends(y) <= Graph.edge(_, y) & (noted(y) >= 0) & notin(Graph.edge(y, _))
    path(x, y) <= Graph.edge(x, y)
    path(x, z) <= path(x, y) & Graph.edge(y, z) & (noted(z) >= 0)
    before(y, {x}) <= Graph.edge(x, y) & (noted(y) >= 0)


class Nearest(Graph):
    """A recursive lattice.  A deletion rebuilds it, but an insertion does not."""

    distance = scratch(x=Key(int), d=Min(int))

    distance(0, 0) <= Graph.edge(0, _)
    distance(y, d + 1) <= distance(x, d) & Graph.edge(x, y) & (noted(y) >= 0)


def test_a_recursive_lattice_grows_from_what_is_new() -> None:
    node = evaluator(Nearest)
    LOOKED_AT.clear()
    for x in range(20):
        node.insert("put", [(x, x + 1)])
        node.tick()
    assert LOOKED_AT == [*range(1, 21)]


def test_views_look_only_at_what_a_change_may_concern() -> None:
    node = evaluator(Looking)
    node.insert("put", [(x, x + 1) for x in range(20)])
    node.tick()
    near = {100, 101, 102, 103}
    for put, drop in ([(100, 101), (101, 102)], []), ([(102, 103)], [(100, 101)]), ([], []):
        LOOKED_AT.clear()
        node.insert("put", put)
        node.insert("drop", drop)
        node.tick()
        assert LOOKED_AT and near.issuperset(LOOKED_AT)


class Far(Graph):
    far = scratch(x=int, y=int)

    far(x, y) <= Graph.edge(x, y) & (noted(y) > x)


def test_a_view_does_not_look_back_once_its_table_is_replaced() -> None:
    node = evaluator(Far)
    old = [(x, x + 1) for x in range(20)]
    node.insert("put", old)
    node.tick()
    node.insert("drop", old)
    node.tick()
    LOOKED_AT.clear()
    node.insert("put", [(100, 101)])
    node.tick()
    assert LOOKED_AT == [101] and node.contents("far") == [(100, 101)]


class Unless(Graph):
    busy = input(x=int)
    free = scratch(x=int, y=int)

    free(x, y) <= Graph.edge(x, y) & notin(busy(x)) & (noted(y) > x)


def test_an_event_that_comes_again_changes_nothing() -> None:
    node = evaluator(Unless)
    LOOKED_AT.clear()
    node.insert("put", [(1, 2), (3, 4)])
    for _tick in range(3):
        node.insert("busy", [(1,)])
        node.tick()
    assert LOOKED_AT.count(2) == 0 and node.contents("free") == [(3, 4)]


class Once(Graph):
    """Each path of two parts is a match."""

    path = scratch(x=int, y=int)

    path(x, y) <= Graph.edge(x, y)
    path(x, z) <= path(x, y) & path(y, z) & (noted(x + z) >= 0)


def test_a_recursion_finds_each_match_once() -> None:
    node = evaluator(Once)
    LOOKED_AT.clear()
    for first in (0, 2, 1):
        node.insert("put", [(x, x + 1) for x in range(first, 12, 3)])
        node.tick()
    assert len(LOOKED_AT) == math.comb(13, 3)


class Idle(Graph):
    """Nothing ever matches."""

    never = table(x=int)
    one = scratch(x=int)
    other = scratch(x=int)

    one(x) <= Graph.edge(x, y) & (noted(y) >= 0) & never(x)
    other(y) <= Graph.edge(_, y) & notin(Graph.edge(y, _)) & (noted(y) >= 0) & never(y)


def test_a_rule_that_reads_an_empty_table_looks_at_nothing() -> None:
    node = evaluator(Idle)
    LOOKED_AT.clear()
    for put, drop in ([(1, 2), (2, 3)], [(1, 2)]), ([], [(2, 3)]), ([(1, 2)], []):
        node.insert("put", put)
        node.insert("drop", drop)
        node.tick()
    assert LOOKED_AT == []


class Summaries(Program):
    put = input(x=int, y=int)
    drop = input(x=int, y=int)
    edge = table(x=int, y=int)
    two_steps = scratch(x=int, z=int)
    ends = scratch(y=int)
    spread = scratch(x=Key(int), least=int, most=int)
    far = scratch(x=Key(int), most=int, ways=int)
    far_end = scratch(x=Key(int), most=int)

    edge(x, y) <+ put(x, y)  # fmt: skip
    edge(x, y) <- drop(x, y)  # fmt: skip
    two_steps(x, z) <= edge(x, y) & edge(y, z)
    ends(y) <= edge(_, y) & notin(edge(y, _))
    spread(x, min_(y), max_(y)) <= edge(x, y)
    far(x, max_(z), count()) <= edge(x, y) & edge(y, z)
    far_end(x, max_(y)) <= edge(x, y) & notin(edge(y, _))


def test_views_follow_changes_that_the_engine_takes_in_several_chunks() -> None:
    node, chance, edges = evaluator(Summaries), random.Random(0), set[Edge]()
    for dropped in (0, 2500, 1500):
        gone = set(chance.sample(sorted(edges), dropped))
        new = {(chance.randrange(1500), chance.randrange(2000)) for _ in range(4000 - dropped)}
        node.insert("drop", gone)
        node.insert("put", new - edges)
        node.tick()
        node.tick()
        edges = (edges | new) - gone
        graph = networkx.DiGraph(edges)
        after = {x: [*graph[x]] for x in graph if graph[x]}
        later = {x: [z for y in ys for z in graph[y]] for x, ys in after.items()}
        last = {x: [y for y in ys if not graph[y]] for x, ys in after.items()}
        assert {name: set(node.contents(name)) for name in ("two_steps", "ends", "spread")} == {
            "two_steps": {(x, z) for x, zs in later.items() for z in zs},
            "ends": {(y,) for ys in last.values() for y in ys},
            "spread": {(x, min(ys), max(ys)) for x, ys in after.items()},
        }
        assert set(node.contents("far")) == {(x, max(zs), len(zs)) for x, zs in later.items() if zs}
        assert set(node.contents("far_end")) == {(x, max(ys)) for x, ys in last.items() if ys}
