"""Time jumps over an idle log, and no result depends on that."""
# fmt: off

from functools import cache

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    Service,
    _,
    assume,
    channel,
    input,
    notin,
    now,
    operation,
    output,
    periodic,
    query,
    random,
    roster,
    scratch,
    table,
    timer,
    variables,
)
from bloomish.notation.elaborate import compiled
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.random.fault_rates import FaultRates, draw_faults, parse_rates
from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME, TICKS
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun, cluster_for_test
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import EPOCH
from bloomish.runtime.simulation.world.timed_rules import (
    PASSED_AUDIT,
    RECENT_AUDIT,
    UPKEEP,
    TimeDependence,
    TimedRules,
)

pytestmark = pytest.mark.slow
due, guest, n, seat, to = variables("due guest n seat to")


class Desk(Program):
    desks = roster("desk")
    book = input(seat=str, guest=str)
    booked = channel(to=Address, seat=str, guest=str, fifo=True)
    seats = table(seat=Key(str), guest=str)
    assume("copies", seats)

    booked(to, seat, guest) <~ book(seat, guest) & desks(to)
    seats(seat, guest) <+ booked(_, seat, guest) & notin(seats(seat, _))


class RingingDesk(Desk):
    wake_at = input(due=float)
    alarms = table(due=float)
    rang = output(due=float)
    assume("varies", alarms)
    alarms <= wake_at
    rang(due) <= alarms(due) & (due <= now())


class ChimingDesk(Desk):
    chime = periodic(7.0)
    chimed = output(n=int)
    chimed(n) <= chime(n)


class Reminders(Service, offline=True):
    waiting = table(due=float)
    notes = table(n=int)
    add = operation(due=float)
    note = operation(n=int)
    ring = timer(due=float)
    left = query().returns(due=float)

    waiting(due) <+ add(due)
    notes(n) <+ note(n)
    ring.due(due) <= waiting(due) & (due <= now())
    waiting(due) <- ring(due)
    left.answer(due) <= waiting(due)


class EveryBeat(JudgedWorld):
    jumps_idle_time = False


@cache
def desks(program=Desk):
    return cluster_for_test(Cluster(desk=program * 3), True, "", 1)


@cache
def reminders():
    return cluster_for_test(Cluster(reminders=Reminders * 3), False, "", 1)


def both_runs(cluster, test, schedule=""):
    """Run a test with and without jumps.  Return its result, and the share of the ticks."""
    faults = parse_schedule(schedule, cluster.nodes)
    jumping, beating = (
        SimulatedRun(kind(cluster, 0, FaultRates(), faults), TICKS)
        for kind in (JudgedWorld, EveryBeat)
    )
    result = test(jumping)
    assert result == test(beating)
    jumping.check()
    return result, jumping.world.ticks / beating.world.ticks


def seats(run):
    return [run.rows(node, "seats") for node in run.nodes]


def book_and_wait(run):
    run.insert("desk-1", "book", ("a1", "ada"))
    run.quiet()
    return seats(run)


def test_a_quiet_run_leaves_out_most_ticks():
    result, share = both_runs(desks(), book_and_wait)
    assert result == [[("a1", "ada")]] * 3
    assert share < 0.1


def test_a_timer_of_the_user_fires_at_its_times():
    def count_chimes(run):
        counts = []
        for seconds in (6.9, 0.2, 13.8, 0.2):
            run.go(seconds)
            counts.append(len(run.outputs("desk-2", "chimed")))
        return counts

    counts, share = both_runs(desks(ChimingDesk), count_chimes)
    assert counts == [0, 1, 2, 3]
    assert share < 0.5


def test_a_rule_that_waits_for_the_agreed_time_is_not_late():
    def wait_for_alarm(run):
        run.go(2)
        run.insert("desk-0", "wake_at", (EPOCH + 5,))
        run.go(2.9)
        early = run.rows("desk-0", "rang")
        run.go(0.3)
        return early, run.rows("desk-0", "rang")

    assert both_runs(desks(RingingDesk), wait_for_alarm)[0] == ([], [(EPOCH + 5,)])


@pytest.mark.parametrize(
    "fault", ["crash desk-0 10", "pause desk-0 10-30", "partition desk-0|desk-1,desk-2 10-30"]
)
def test_a_fault_far_ahead_makes_the_others_elect_a_leader_at_once(fault):
    def book_without_the_leader(run):
        run.go(13)
        run.insert("desk-1", "book", ("a1", "ada"))
        run.go(0.05)
        return run.rows("desk-2", "seats")

    result, share = both_runs(desks(), book_without_the_leader, fault)
    assert result == [("a1", "ada")]
    assert share < 0.5


def test_a_replica_that_returns_to_an_idle_log_catches_up():
    def miss_a_booking(run):
        run.go(4)
        run.insert("desk-1", "book", ("a1", "ada"))
        run.go(12)
        return seats(run)

    assert both_runs(desks(), miss_a_booking, "restart desk-2 3-12")[0] == [[("a1", "ada")]] * 3


def test_idle_replicas_compare_their_checksums():
    def summed_positions(run):
        book_and_wait(run)
        checksums = [node.core.replica.checksums for node in run.world.nodes.values()]
        return [([*one.sums], one.wanted(run.nodes)) for one in checksums]

    result, _share = both_runs(desks(), summed_positions)
    assert all(positions and not unasked for positions, unasked in result)


def test_a_long_idle_time_takes_no_tick():
    run = SimulatedRun(JudgedWorld(desks()), TICKS)
    run.go(2)
    before = run.world.ticks
    run.go(100)
    assert run.world.ticks == before
    assert book_and_wait(run) == [[("a1", "ada")]] * 3


def test_a_run_without_an_end_in_time_goes_on_beating():
    world = JudgedWorld(desks())
    world.run(3 * SECOND)
    before = world.ticks
    world.run(ticks=40)
    assert world.ticks == before + 40
    assert world.now < 4 * SECOND


@pytest.mark.parametrize("seed", range(4))
def test_the_schedule_of_a_run_repeats_it(seed):
    rates = parse_rates("default")
    first = JudgedWorld(desks(), seed, rates, draw_faults(rates, desks().nodes, FAULTY_TIME, seed))
    book_and_wait(SimulatedRun(first, TICKS))
    again = JudgedWorld(desks(), seed, FaultRates(), first.schedule())
    book_and_wait(SimulatedRun(again, TICKS))
    assert again.trace_hash() == first.trace_hash()


def test_an_idle_service_beats_seldom_and_then_answers_at_once():
    def note_twice(run):
        run.ask("reminders-1", "note", 1)
        run.go(30)
        run.call("reminders-2", "note", 2)
        run.go(0.05)
        return [run.rows(node, "notes") for node in run.nodes]

    result, share = both_runs(reminders(), note_twice)
    assert result == [[(1,), (2,)]] * 3
    assert share < 0.25


def test_the_timer_of_a_service_is_not_late():
    def wait_for_reminder(run):
        run.ask("reminders-1", "add", EPOCH + 6)
        run.go(15)
        log = run.world.services[0].replicas.history.log
        rounds = (entry for entries in log.values() for entry in entries)
        times = [round(entry.call.time - EPOCH) for entry in rounds]
        return times, run.rows("reminders-0", "waiting")

    assert both_runs(reminders(), wait_for_reminder)[0] == ([0, 6], [])


class Timed(Program):
    beat = periodic(1.0)
    leases = table(due=float)
    clock = scratch(due=float)
    ended = output(due=float)
    tenth = table(n=int)
    counted = table(n=int)
    dice = table(n=int)
    lucky = table(n=int)

    clock(now()) <= beat(_)
    ended(due) <= clock(n) & leases(due) & (due < n)
    tenth(n) <+ beat(n) & counted(_) & (n % 10 == 0)
    lucky(n) <+ dice(n) & (random() < 0.001)


@pytest.mark.parametrize(
    ("with_rows", "matters"),
    [
        ("beat clock", False),
        ("leases counted", False),
        ("beat leases", True),
        ("beat counted", True),
        ("dice", True),
    ],
)
def test_the_time_matters_if_a_rule_with_an_effect_could_match_later(with_rows, matters):
    found = TimedRules(compiled(Timed).program).dependence(with_rows.split().count)
    assert found == (TimeDependence.ANYTHING if matters else TimeDependence.NOTHING)


def test_the_upkeep_of_a_service_names_collections_of_its_protocol():
    names = {collection.name for collection in reminders().members[0].program.collections}
    assert names >= {*UPKEEP, RECENT_AUDIT, PASSED_AUDIT}
