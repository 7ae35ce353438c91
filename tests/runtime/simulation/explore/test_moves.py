"""Programs that end differently if the explorer forgets a move, or what comes after it."""
# fmt: off

import random
from itertools import combinations
from pathlib import Path

import networkx as nx
import pytest

from bloomish import (
    Address,
    Key,
    Program,
    SetUnion,
    _,
    assume,
    channel,
    eventually,
    here,
    input,
    invariant,
    notin,
    output,
    periodic,
    protocol,
    roster,
    scratch,
    table,
    tick_number,
    variables,
)
from bloomish.runtime.simulation.explore.assumption_checks import (
    drop_duplicate_keys,
    is_covered_by_verdicts,
    keeps_assumptions,
)
from bloomish.runtime.simulation.explore.counterexamples import schedule_of
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import (
    _terminal_components,
    compare_endings,
    compare_replicas,
    count_faults_before,
    group_by_decided_log,
    outcomes,
)
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.convergence_check import (
    converged_collections,
    with_converged,
)
from bloomish.runtime.simulation.world.simulated_cluster import (
    load_cluster,
)
from bloomish.runtime.simulation.world.workload import Insert
from tests.runtime.simulation.small import ends_of, explored, nodes

MICRO = Path(__file__).parents[1] / "micro.py"
PLANTED = Path(__file__).parents[1] / "planted.py"
node, x = variables("node x")


class Stamped(Program):
    put = input(x=int)
    seen = table(x=int, at=int)

    seen(x, tick_number()) <= put(x)


def test_a_message_may_arrive_in_any_tick_that_the_program_can_number() -> None:
    """There may be two ticks without a reason before it."""
    ends = outcomes(explored(nodes(Stamped, "a"), ("a", "put", 7), idle=2))
    assert {end.rows("a", "seen") for end in ends} == {((7, tick),) for tick in (2, 3, 4)}


def test_an_action_is_one_message_and_only_the_ticks_that_it_needs() -> None:
    rows = [("a", "put", 7), ("a", "put", 8)]
    space = explored(nodes(Stamped, "a"), *rows, step="action", states=1, samples=1)
    seen = [space.nodes[0].held_rows(state.locals[0], "seen") for state in space.states[:3]]
    assert seen == [(), ((7, 2),), ((8, 2),)]


def test_messages_to_a_program_that_numbers_its_ticks_are_not_trusted() -> None:
    places = frozenset({("a", "put")})
    full, trusting = (
        explored(nodes(Stamped, "a"), ("a", "put", 7), ("a", "put", 8), trusted=trusted)
        for trusted in (frozenset[tuple[str, str]](), places)
    )
    ends = {end.rows("a", "seen") for end in outcomes(full)}
    assert {end.rows("a", "seen") for end in outcomes(trusting)} == ends and len(ends) > 3


class Telling(Program):
    put = input(x=int)
    told = output(x=int)

    told(x) <= put(x)


def test_what_was_told_before_a_crash_was_told() -> None:
    (end,) = outcomes(explored(nodes(Telling, "a"), ("a", "put", 7), crashes=1))
    assert end.rows("a", "told") == ((7,),)


def test_a_node_goes_on_until_its_last_fact(tmp_path: Path) -> None:
    path = tmp_path / "late.ded"
    path.write_text('late("a", 1)@4; kept(N, X) :- late(N, X); kept(N, X)@next :- kept(N, X);')
    (end,) = outcomes(explored(load_cluster(str(path), ("a",))))
    assert end.rows("a", "kept") == (("a", 1),)


def test_rows_on_which_a_rule_fails_are_no_key_conflict() -> None:
    cluster = load_cluster(f"{PLANTED}:divider")
    ends = outcomes(explored(cluster, ("divider-0", "number", 3), ("divider-0", "number", 7)))
    assert {end.rows("divider-0", "failing number") for end in ends} == {((3,),), ((7,),)}


class Relaying(Program):
    """The first row stays. One of them takes a way with a pause."""

    others = roster("node")
    put = input(x=int)
    give = input(x=int)
    waits = table(x=int)
    passed = channel(to=Address, x=int)
    first = table(one=Key(int), x=int)

    waits(x) <+ give(x)
    passed(node, x) <~ waits(x) & others(node) & (node != here)
    first(0, x) <+ put(x) & notin(first(0, _))
    first(0, x) <+ passed(_, x) & notin(first(0, _))


def test_what_another_node_passes_on_after_a_pause_may_come_first() -> None:
    ends = outcomes(explored(nodes(Relaying, "a", "b"), ("a", "put", 1), ("b", "give", 2)))
    assert {end.rows("a", "first") for end in ends} == {((0, 1),), ((0, 2),)}


class Juggling(Program):
    """The ball is in the hand or on its way."""

    beat = periodic(1.0)
    hand = table(x=int)
    thrown = channel(to=Address, x=int)

    hand <= [(1,)]
    thrown(here, x) <~ beat(_) & hand(x)
    hand(x) <- beat(_) & hand(x)
    hand(x) <= thrown(_, x)


def test_nothing_is_on_its_way_when_outcomes_are_compared() -> None:
    space = explored(nodes(Juggling, "a"), duplicates=1)
    found = compare_endings(space)
    (end,) = found.outcomes
    assert end.rows("a", "hand") == ((1,),) and not found.never_quiescent
    assert count_faults_before(space, end.state) == 0  # the circle need not be left by a duplicate
    assert ends_of(explored(nodes(Juggling, "a"), losses=1), "a", "hand") == {(), (1,)}


class Fetching(Program):
    """A row counts if the node was ready for it."""

    others = roster("node")
    give = input(x=int)
    get_ready = input(x=int)
    sent = channel(to=Address, x=int)
    ready = table(x=int)
    got = table(x=int)
    noted = scratch(x=int)
    again = scratch(x=int)
    odd = table(x=int)

    sent(node, x) <~ give(x) & others(node) & (node != here)
    ready(x) <= get_ready(x)
    got(x) <= sent(_, x) & ready(x)
    noted(x) <+ sent(_, x)
    again(x) <+ noted(x)
    odd(x) <= again(x) & (x < 0)


def test_an_outcome_is_shown_with_as_few_faults_as_possible() -> None:
    """The shortest way to miss a row is to lose it."""
    rows = [("a", "give", 1), ("b", "get_ready", 1)]
    space = explored(nodes(Fetching, "a", "b"), *rows, losses=1)
    ends = outcomes(space)
    assert {end.rows("b", "got") for end in ends} == {(), ((1,),)}
    assert {count_faults_before(space, end.state) for end in ends} == {0}


class Sealing(Program):
    """Whether a question is answered depends on which row comes first."""

    put = input(x=int)
    ask = input(x=int)
    rows = table(x=int)
    complete = table(x=int)
    answered = table(x=int)
    protocol(by="nothing", sealed={rows: complete})

    rows(x) <= put(x)
    complete(x) <= ask(x)
    answered(x) <= ask(x) & rows(x)


def test_a_seal_decides_nothing_that_would_excuse_different_outcomes() -> None:
    space = explored(nodes(Sealing, "a"), ("a", "put", 1), ("a", "ask", 1))
    found = outcomes(space)
    assert len(found) == 2 and len(group_by_decided_log(space, found)) == 1


def test_replicas_may_differ_in_what_changes_for_ever() -> None:
    cluster = with_converged(load_cluster(f"{MICRO}:Circle", ("a", "b")), ["coin"])
    space = explored(cluster, ("a", "start", 1))
    compared = compare_replicas(space, compare_endings(space), converged_collections(cluster))
    assert not compared.apart and not compared.tested


class Passing(Program):
    """Passes on what it is given, and counts on disk how often it has started."""

    others = roster("node")
    give = input(x=int)
    passed = channel(to=Address, x=int)
    got = table(x=int, durable=True)
    fresh = table(x=int)
    starts = table(one=Key(int), x=int, durable=True)

    passed(node, x) <~ give(x) & others(node) & (node != here)
    got(x) <= passed(_, x)
    fresh <= [(0,)]
    starts <= [(0, 0)]
    fresh(x) <- fresh(x)
    starts(0, x + 1) <+- starts(0, x) & fresh(_)


@pytest.mark.parametrize("most", [0, 1, 2])
def test_a_schedule_has_any_number_of_faults_up_to_the_limit(most: int) -> None:
    given = [("a", "give", number) for number in (1, 2, 3)]
    losing = explored(nodes(Passing, "a", "b"), *given, losses=most)
    kept = {some for lost in range(most + 1) for some in combinations((1, 2, 3), 3 - lost)}
    assert ends_of(losing, "b", "got") == kept
    crashing = explored(nodes(Passing, "a"), crashes=most)
    assert ends_of(crashing, "a", "starts") == {(1 + crashes,) for crashes in range(most + 1)}
    counter = load_cluster(f"{MICRO}:Counter", ("a",))
    message = Insert(0, "a", "message", (("a", 1),))
    repeating = explore(counter, [message], ExplorationLimits(duplicates=most, losses=1))
    assert ends_of(repeating, "a", "total") == {(1 + again,) for again in range(most + 1)}
    for space in (losing, crashing, repeating):
        assert {count_faults_before(space, end.state) for end in outcomes(space)} == {
            *range(most + 1)
        }


class Together(Program):
    """Notes which rows come with the first tick that has any."""

    put = input(x=int)
    first = table(x=int)

    first(x) <+ put(x) & notin(first(_))


@pytest.mark.parametrize(("rows", "sizes"), [(6, {1, 2, 3, 4, 5, 6}), (7, {1, 2, 7})])
def test_any_rows_may_share_a_tick_unless_the_result_names_the_limit(
    rows: int, sizes: set[int]
) -> None:
    space = explored(nodes(Together, "a"), *(("a", "put", n) for n in range(rows)), states=5)
    assert {len(came[1].taken) for came in space.came_from if came and came[0] == 0} == sizes
    assert len(space.bounded) == 1 + (rows == 7)


class Late(Program):
    """Goes wrong some ticks after its last row."""

    put = input(x=int)
    got = table(x=int)
    batches = table(x=int)
    full = scratch(x=int)
    wrong = invariant(x=int)

    got(x) <= put(x)
    batches(x) <= put(x) & put(x + 1)
    full(0) <+ got(1) & got(2) & got(3) & got(4)
    wrong(x) <= full(x)


def test_beyond_the_limit_some_schedules_are_followed_to_their_end() -> None:
    rows = [("a", "put", number) for number in (1, 2, 3, 4)]
    space = explored(nodes(Late, "a"), *rows, states=1, samples=1)
    assert space.bounded == {"1 states"}
    assert ends_of(space, "a", "batches") == {(), (2, 3)}
    (path,) = space.violations.values()
    assert [len(move.taken) for move in path] == [1, 3, 0]
    stopped = explored(nodes(Late, "a"), *rows, stop_at_violation=True)
    assert stopped.bounded == {"the first violation"}


class Forgetting(Program):
    put = input(x=int)
    drop = input(x=int)
    on_disk = table(x=int, durable=True)
    dropped = table(x=int, durable=True)
    in_memory = table(x=int)

    on_disk(x) <= put(x)
    in_memory(x) <= put(x)
    on_disk(x) <- on_disk(x) & drop(x)
    dropped(x) <= on_disk(x) & drop(x)


def test_a_crash_takes_a_node_back_to_all_that_it_has_written_and_deleted() -> None:
    rows = [("a", "put", 1), ("a", "put", 2), ("a", "drop", 1)]
    ends = outcomes(explored(nodes(Forgetting, "a"), *rows, crashes=1))
    stored = {(end.rows("a", "on_disk"), end.rows("a", "dropped")) for end in ends}
    assert stored == {(((2,),), ((1,),)), (((1,), (2,)), ())}
    assert len({end.rows("a", "in_memory") for end in ends}) == 4


class Showing(Program):
    """Has one collection of each kind that belongs to an outcome, and some that do not."""

    put = input(x=int)
    kept = table(x=int)
    read = scratch(x=int)
    view = scratch(x=int)
    event = scratch(x=int)
    sets = output(one=Key(int), xs=SetUnion(int), final=True)
    nested = output(x=tuple[int, int])
    away = channel(to=Address, x=int)
    wrong = invariant(x=int)
    empty = table(x=int)
    final = output(x=int, final=True)
    set_event = output(xs=SetUnion(int))
    happened = eventually(x=int)

    empty(x) <= put(x) & (x < 0)
    final(x) <= kept(x)
    set_event({x}) <= put(x)
    happened(x) <= put(x)
    kept <= [(0,)]
    kept(x) <= put(x)
    read(x) <= kept(x)
    view(x) <= read(x)
    event(x) <= put(x)
    sets(0, {x}) <= kept(x)
    nested((x, x)) <= put(x)
    away("stranger", x) <~ put(x)
    wrong(x) <= kept(x) & (x == 0)


def test_what_an_outcome_consists_of() -> None:
    space = explored(nodes(Showing, "a"), ("a", "put", 1))
    (end,) = outcomes(space)
    assert {name: rows for _node, name, rows in end.content} == {
        "kept": ((0,), (1,)),
        "view": ((0,), (1,)),
        "event": ((1,),),
        "final": ((0,), (1,)),
        "set_event": ((frozenset({1}),),),
        "happened": ((1,),),
        "sets": ((0, frozenset({0, 1})),),
        "nested": (((1, 1),),),
        "Showing.away to stranger": (("stranger", 1),),
    }
    assert {str(one): path for one, path in space.violations.items()} == {"wrong(0) at a": []}


class Stopping(Program):
    put = input(x=int)
    told = output(x=int)
    armed = table(x=int)
    shares = table(x=int)
    echo = channel(to=Address, x=int)

    told(x) <= put(x)
    echo(here, x) <~ put(x)
    armed(x) <+ put(x)
    shares(1 // x) <= armed(x)


def test_a_node_that_has_stopped_takes_nothing_and_no_verdict_speaks_about_it() -> None:
    space = explored(nodes(Stopping, "a"), ("a", "put", 0), ("a", "put", 1))
    assert ends_of(space, "a", "told") == {(0,), (0, 1)}
    assert not any(is_covered_by_verdicts(space, end) for end in outcomes(space))


@pytest.mark.parametrize(
    "limits", [{"crashes": 1}, {"states": 1}, {"trusted": frozenset({("a", "echo")})}], ids=str
)
def test_a_node_that_has_stopped_makes_no_move(limits: dict[str, object]) -> None:
    space = explored(nodes(Stopping, "a"), ("a", "put", 0), ("a", "put", 1), **limits)
    stopped = [space.nodes[0].states[state.locals[0]].stopped for state in space.states]
    assert any(stopped) and not any(stopped[before] for before, _ in filter(None, space.came_from))


def test_schedules_end_where_no_move_leads_out_of_a_circle() -> None:
    """The moves between the states of an exploration are replaced by random ones."""
    space = explored(nodes(Together, "a"), *(("a", "put", number) for number in range(3)))
    chance, states = random.Random(0), range(len(space.states))
    for _round in range(100):
        space.edges = [chance.sample(states, chance.choice((1, 1, 2))) for _state in states]
        space.expanded = set(chance.sample(states, len(states) - 1))
        graph = nx.DiGraph(dict(enumerate(space.edges)))
        circles = {frozenset(one) for one in nx.attracting_components(graph)}
        assert {*map(frozenset, _terminal_components(space))} == {
            circle for circle in circles if circle <= space.expanded
        }


class Named(Program):
    name = input(key=int, x=int)
    keyed = input(key=Key(int), x=int)
    names = table(key=int, x=int)

    names(node, x) <= name(node, x)
    names(node, x) <- names(node, x)


class OneName(Named):
    assume("fd", Named.names, key="key", value="x")


class OwnName(Named):
    assume("injective", Named.name, key="key", value="x")


@pytest.mark.parametrize(
    ("rows", "by_function", "one_to_one"),
    [
        (((1, 2), (2, 1)), True, True),
        (((1, 1), (1, 2)), False, False),
        (((1, 1), (2, 1)), True, False),
    ],
)
def test_an_assumption_must_hold_among_all_nodes_and_ticks(
    rows: tuple[tuple[int, int], ...], by_function: bool, one_to_one: bool
) -> None:
    for program, holds in ((OneName, by_function), (OwnName, one_to_one)):
        cluster = nodes(program, "a", "b")
        inserts = [Insert(0, at, "name", (row,)) for at, row in zip("ab", rows, strict=True)]
        space = explore(cluster, inserts, ExplorationLimits())
        assert [keeps_assumptions(space, end) for end in outcomes(space)] == [holds]
        assert drop_duplicate_keys(cluster, inserts) == inserts
        keyed = [Insert(0, one.node, "keyed", one.rows) for one in inserts * 2]
        assert drop_duplicate_keys(cluster, keyed) == (keyed if by_function else keyed[::2])


def test_a_schedule_is_told_move_by_move() -> None:
    space = explored(nodes(Fetching, "a", "b"), ("a", "give", 1), duplicates=1, losses=1, crashes=1)
    paths = map(space.moves_to_state, range(len(space.states)))
    assert {str(tick) for path in paths for tick in schedule_of(space, path).ticks} == {
        'a receives give(1) and sends sent("b", 1) to b',
        'b receives sent("b", 1)',
        'b receives sent("b", 1) (it will arrive again)',
        'sent("b", 1) never reaches b',
        "b ticks without input",
        "a crashes and restarts",
        "b crashes and restarts",
    }
