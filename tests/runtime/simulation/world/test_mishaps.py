"""What a simulated node does when its tick fails, and when several faults meet."""
# fmt: off

from pathlib import Path

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    channel,
    here,
    input,
    invariant,
    now,
    output,
    periodic,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.analysis.coordinate import coordinate
from bloomish.runtime.evaluate.reference.tick_series import SERIES_TICKS
from bloomish.runtime.node.recovery.view_rules import ViewRules
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target, load_cluster
from bloomish.runtime.simulation.world.simulated_node import EPOCH
from bloomish.runtime.simulation.world.trace_recorder import TraceRecorder
from bloomish.runtime.simulation.world.world import TICK_DELAY, World
from bloomish.runtime.trace.trace import EventRecord, TickRecord
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

key, n, node = variables("key n node")


class Divider(Program):
    """A 0 makes this tick fail if it is given, and the next one if it is armed."""

    give = input(n=int)
    arm = input(n=int)
    tell = input(node=Address, n=int)
    told = channel(to=Address, n=int)
    armed = table(n=int)
    shares = table(n=int, time=float)
    shown = output(n=int)
    negative = invariant(n=int)

    shares(10 // n, now()) <= give(n)
    shares(10 // n, 0.0) <= armed(n)
    armed(n) <+ arm(n)
    told(node, n) <~ tell(node, n)
    shown(n) <= told(_, n)
    negative(n) <= told(_, n) & (n < 0)


dividers = Cluster(d=Divider * 2)


def world(target: str, faults: str = "", until: float = 0.1) -> World:
    """Return a world that has run for some seconds.  `target` is a name in this file, or a path."""
    cluster = load_cluster(target if "." in target else f"{__file__}:{target}")
    made = World(cluster, planned=parse_schedule(faults, cluster.nodes), recorder=TraceRecorder())
    made.run(round(until * SECOND))
    return made


def events(made: World) -> list[tuple[str, str]]:
    assert made.recorder is not None
    return [(one.what, one.node) for one in made.recorder.records if isinstance(one, EventRecord)]


def ticks(made: World, node: str) -> list[TickRecord]:
    assert made.recorder is not None
    records = made.recorder.records
    return [one for one in records if isinstance(one, TickRecord) and one.node == node]


# ----------------------------------------------------------------- failed ticks


def test_a_tick_is_taken_without_the_rows_that_make_it_fail() -> None:
    made = world("dividers", "skew d-0 +5")
    for second in (1, 2):
        made.insert("d-0", "give", [(0,), (second,)])
        made.insert("d-0", "tell", [("d-1", second)])
        made.run(second * SECOND)
    assert {share: round(time - EPOCH) for share, time in made.rows("d-0", "shares")} == {
        10: 5, 5: 6,
    }
    assert made.outputs("d-1", "shown") == [(1,), (2,)] and made.outputs("d-0", "shown") == []
    assert made.rejected_rows == 2 and not made.violations
    made.insert("d-0", "give", [(0,)])
    made.run(3 * SECOND)
    rejected = made.nodes["d-0"].rejected_rows.rows
    assert [(one.collection, one.row) for one in rejected] == [("give", (0,))] * 3
    assert all("by zero" in one.reason for one in rejected)


def test_a_node_stops_if_its_tick_fails_without_any_row_and_no_view_can_be_suspended() -> None:
    made = world("dividers")
    made.nodes["d-0"].core.recovery.suspended.rules = ViewRules()
    made.insert("d-0", "arm", [(0,)])
    made.run(SECOND)
    (stop,) = made.violations
    assert (stop.property, stop.node, stop.row) == (("node stopped", ""), "d-0", None)
    assert 0 < stop.time - SECOND // 10 < 2 * TICK_DELAY
    assert "by zero" in stop.text and str(stop).endswith(f" s: {made.nodes['d-0'].stopped}")
    made.insert("d-0", "give", [(1,)])
    made.insert("d-1", "tell", [("d-0", 1)])
    made.run(2 * SECOND)
    assert events(made) == [("violated", "d-0"), ("lost", "d-1")]
    assert not made.rows("d-0", "shares") and not made.outputs("d-0", "shown")


class Commands(Program):
    put = channel(to=Address, key=int, n=int)


class Store(Commands):
    shares = table(key=Key(int), n=int)

    shares(key, 10 // n) <+- Commands.put(_, key, n)


class User(Commands):
    stores = roster("store")
    say = input(key=int, n=int)

    Commands.put(node, key, n) <~ say(key, n) & stores(node)


@pytest.mark.slow
def test_all_replicas_skip_a_command_that_fails() -> None:
    deployed = coordinate(Cluster(store=Store * 2, user=User), log="contract").deployed
    made = World(cluster_of_target(Target(TargetSpec("stores"), (), deployed)))
    made.insert("user-0", "say", [(1, 0), (2, 5)])
    made.run(SECOND)
    assert [made.rows(f"store-{number}", "shares") for number in (0, 1)] == [[(2, 2)]] * 2
    assert not made.violations


def test_a_violation_says_where_and_when() -> None:
    made = world("dividers")
    made.insert("d-1", "told", [("d-1", -3), ("d-1", -4), ("d-1", 4)])
    made.run(ticks=1)
    assert sorted(map(str, made.violations)) == [
        f"invariant violated: negative({number}) of d-1 at {made.now / SECOND:.6f} s"
        for number in (-3, -4)
    ]
    assert events(made) == [("violated", "d-1")] * 2


# ------------------------------------------------------------ faults that meet


def test_what_comes_while_a_node_is_down_is_lost() -> None:
    made = world("dividers", "restart d-0 0.05-0.5")
    made.insert("d-0", "give", [(1,)])
    made.insert("d-1", "give", [(2,)])
    made.insert("d-1", "tell", [("d-0", 1), ("nobody", 1), ("stranger", 1)])
    made.run(SECOND // 5)
    assert len(made.fingerprint()) == 1
    made.run(SECOND)
    assert (made.messages, made.lost, made.outputs("d-0", "shown")) == (1, 1, [])
    assert [share for share, _time in made.all_rows()["shares"]] == [5]


def test_rows_for_nobody_do_not_stop_those_for_others() -> None:
    made = world("dividers")
    made.insert("d-0", "tell", [("a", 1), ("d-1", 2), ("z", 3)])
    made.run(SECOND)
    assert made.outputs("d-1", "shown") == [(2,)]


@pytest.mark.parametrize(
    ("partition", "arrives"),
    [("0-0.2", False), ("0.1-0.2", False), ("0-0.1", True), ("0.100001-0.2", True)],
)
def test_a_partition_stops_what_is_sent_from_its_start_until_before_its_end(
    partition: str, arrives: bool
) -> None:
    """The node ticks the moment that it restarts, and its message takes a second."""
    faults = "drop r-0>r-1#1; restart r-0 0.05-0.1; delay r-0>r-1#2 +1"
    made = world("ringers", f"{faults}; partition r-1|r-0 {partition}", until=2)
    assert (("r-0",) in made.rows("r-1", "heard")) == arrives


class Ringer(Program):
    """Rings once when it starts, and never again."""

    peers = roster("r")
    ring = channel(to=Address, by=Address)
    first = table(n=int)
    heard = table(by=Address)

    first <= [(1,)]
    first(n) <- first(n)
    ring(node, here) <~ first(_) & peers(node)
    heard(node) <= ring(_, node)


ringers = Cluster(r=Ringer * 2)


@pytest.mark.parametrize(
    ("faults", "happened"),
    [
        ("restart d-0 0.2-0.6; crash d-0 0.3; pause d-0 0.4-0.5", ["crashed", "restarted"]),
        ("restart d-0 0.2-0.4; losedisk d-0 0.3-0.5", ["crashed", "restarted"]),
        ("crash d-0 0.2; restart d-0 0.3-0.4", ["crashed"]),
        ("crash d-0 1.2; pause d-0 1.1-9; partition d-0|d-1 1.1-1.3", []),
        ("partition d-0|d-1 0.2-1", ["partition", "heal"]),
        ("partition d-0|d-1 1-1.5", ["partition", "heal"]),
    ],
)
def test_no_fault_hits_a_node_that_is_down_or_a_world_that_has_healed(
    faults: str, happened: list[str]
) -> None:
    made = world("dividers", faults, until=1)
    made.heal()
    made.run(2 * SECOND)
    assert [what for what, _node in events(made)] == happened


def test_rows_wait_for_a_paused_node_once_and_not_beyond_a_crash() -> None:
    made = world("dividers", "pause d-0 0.05-0.2; pause d-0 0.3-0.4; pause d-0 0.5-9;"
                             "restart d-0 0.7-0.8; pause d-0 0.85-0.9")
    for number, until in ((1, 0.6), (2, 1)):
        made.insert("d-0", "give", [(number,)])
        made.insert("d-1", "tell", [("d-0", number)])
        made.run(round(until * SECOND))
    assert [one.inserts for one in ticks(made, "d-0") if one.inserts] == [{"give": [(1,)]}]
    assert made.outputs("d-0", "shown") == [(1,)]


PATIENT = f"{Path(__file__).parents[1]}/planted.py:patient"


@pytest.mark.parametrize(
    ("fault", "repeated"),
    [
        ("pause client-0 0.15-0.35", [0.1, 0.4, 0.6, 1.0]),
        ("restart client-0 0.25-0.35", [0.1, 0.2, 0.45, 0.55, 0.75]),
        ("restart client-0 0.25-0.45", [0.1, 0.2, 0.55, 0.65, 0.85]),
    ],
)
def test_a_node_repeats_only_while_it_runs(fault: str, repeated: list[float]) -> None:
    made = world(PATIENT, f"crash server-0 0.001; {fault}", until=0.01)
    made.insert("client-0", "want", [(7,)])
    made.run(SECOND)
    again = [one.time for one in ticks(made, "client-0") if any(s.resend for s in one.sends)]
    assert again == repeated


class Beating(Program):
    beat = periodic(0.1)
    beats = table(n=int, durable=True)

    beats(n) <= beat(n)


def test_the_timers_and_ticks_of_a_node_end_with_it() -> None:
    """It crashes between a beat and the tick for it, and is back before either is due again."""
    made = world("Beating", "restart beating-0 0.200001-0.200002", until=0.35)
    assert [(round(one.time, 2), one.tick) for one in ticks(made, "beating-0")] == [
        (0, 1), (0.1, 2), (0.2, 1), (0.3, 2),
    ]
    assert made.rows("beating-0", "beats") == [(1,)]


def test_a_dedalus_node_misses_the_steps_at_which_it_is_paused_or_down(tmp_path: Path) -> None:
    program = tmp_path / "steps.ded"
    program.write_text(
        'p("a")@1; p("b")@1; p("c")@1; q("a", "c")@1; q(X, Y)@next :- q(X, Y);'
        "r(Y)@async :- q(_, Y); then(X) :- q(X, _), p(X)@1;"
    )
    made = world(str(program), "pause a 1.5-3.5; restart b 1.2-1.7; restart c 2.5-3.5", until=5)
    assert [[one.time for one in ticks(made, node)] for node in "abc"] == [
        [1, 4, 5], [1, 2.7, 3.7, 4.7], [1, 2, 4.5],
    ]
    assert made.messages == 3  # Dedalus sends in every tick
    assert made.remembered.keys() == {1} and len(made.remembered[1]["p"]) == 3


# ----------------------------------------------------------------------- series


class Counting(Program):
    """Counts down, one number per tick."""

    start = input(n=int)
    left = scratch(n=int)

    left(n) <= start(n)
    left(n - 1) <+ left(n) & (n > 0)


class CountingOnDisk(Counting):
    seen = table(n=int, durable=True)

    seen(n) <= Counting.left(n)


@pytest.mark.parametrize(
    ("program", "together"), [("Counting", 1), ("CountingOnDisk", SERIES_TICKS)]
)
def test_only_ticks_that_share_a_commit_follow_each_other_at_once(
    program: str, together: int
) -> None:
    made = world(program)
    made.insert(f"{program.lower()}-0", "start", [(SERIES_TICKS + 50,)])
    made.run(ticks=1)
    begun = made.now
    assert made.ticks == 1 + together
    made.run(ticks=1)
    assert made.now == begun + TICK_DELAY
    made.run(SECOND)
    assert made.ticks == 1 + SERIES_TICKS + 51
