"""One group is cut off in the simulator: which keys stay locked, and how their locks end."""

import json
from dataclasses import replace

import pytest

from bloomish import Ok, Refused, ir
from bloomish.ir.expression_rewriting import transform_head_arg, transform_literal
from bloomish.programs.serving.partitions import journals, locks, probes, stuck, tears
from bloomish.programs.serving.records import MAY_BE_TORN, UNKNOWN
from bloomish.runtime.node.replica.erasure_tracking import ErasureTracker
from bloomish.runtime.node.status.service_status import service_status
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from tests.programs.serving.partitions.depots import Depots
from tests.programs.serving.partitions.simulated import Run
from tests.services.mistakes import changed

pytestmark = pytest.mark.slow
ALL = A, A2, B, B2, C, C2 = "0/a", "0/b", "1/a", "1/b", "2/a", "2/b"
OLD = 6.0
"""After this many seconds, a lock is old."""
HOUR = 3600 * SECOND
BUSY = ("locks", "lock_holder", "old_lock", "queue", "parked", "open_probe", "debts")
replicas = pytest.mark.parametrize("size", [1, 3])


def stocked(size=1, **options):
    run = Run(Depots, size, **options)
    run.finish(*(run.call("receive", depot, 100) for depot in ALL))
    run.go(1.2)
    return run


def leave(run):
    """Let all clients give up."""
    run.open.clear()


def listed(run, replica=0):
    return [
        commit
        for role in ("s0", "s1", "s2")
        for node in [f"{role}-{replica}"]
        for commit in stuck.stuck_commits(role, {t: run.world.rows(node, t) for t in stuck.TABLES})
    ]


def states(run):
    return [(commit.role, commit.state) for commit in listed(run)]


def locked(run):
    return [key for key, _ in run.rows("serving.locks")]


def unlock(run, role):
    rows = [(*one.attempt, UNKNOWN) for one in listed(run) if one[:2] == (stuck.LOCKED, role)]
    run.world.insert(f"{role}-0", stuck.RELEASE_REQUEST, rows)
    run.go(0.2)


def dismiss(run):
    for commit in listed(run):
        run.world.insert(f"{commit.role}-0", stuck.DISMISSAL_REQUEST, [tuple(commit.attempt)])
    run.go(0.2)


def settled(run):
    """End the outage, and return each stock that has changed."""

    def is_busy():
        tables = ((node, f"serving.{name}") for node in run.nodes for name in BUSY)
        return any(run.world.rows(*table) for table in tables)

    run.cut_off()
    run.go(0.5)
    run.go(20, lambda: not is_busy() and not run.open)
    assert not is_busy() and not run.open
    return {depot: n - 100 for depot, n in run.rows("stock") if n != 100}


@replicas
def test_a_call_to_a_group_that_is_down_locks_nothing(size):
    run = stocked(size)
    run.ask("order", B, C)
    run.ask("send", A, C, 1)
    run.go(0.5)
    run.cut_off("s2")
    run.ask("order", B2, C, at="s1-0")
    calls = [
        run.call(*call, at=f"s0-{size - 1}")
        for call in (("send", A, C, 1), ("spread", B, A, C, 1), ("buy", C, 1), ("total", {B, C}))
    ]
    run.go(4, lambda: locked(run) or all(one.attempts.problem for one in calls[::2]))
    assert [one.attempts.problem for one in calls[::2]] == [probes.ABSENT] * 2
    assert not any(one.attempts.unanswered for one in calls[::2])
    assert not locked(run) and not run.rows("serving.debts")
    run.ask("send", A, B, 5, at="s0-0")
    assert settled(run) == {A: -6, B: 3, C: 6}


def test_a_group_without_a_majority_is_down_and_one_without_a_replica_is_not():
    run = stocked(3, faults="crash s1-0 2.0;crash s2-1 2.0;crash s2-2 2.0")
    run.go(4.5 - run.world.now / SECOND)
    call = run.call("send", A, C, 1, at="s0-0")
    run.ask("send", A, B, 1, at="s0-1")
    run.go(1.8, lambda: locked(run) or call.attempts.problem)
    assert call.attempts.problem == probes.ABSENT and not locked(run)


@replicas
@pytest.mark.parametrize(
    ("call", "keys"),
    [(("buy", C, 5), [()]), (("inspect", B, A, C), [A, B]), (("total", {A, B, C}), [A, B])],
    ids=["group 0 decides", "the anchor decides", "a query"],
)
def test_a_commit_ends_by_itself_where_that_is_safe(call, keys, size):
    run = stocked(size)
    run.submit(*call, at="s0-0")
    leave(run)
    # The probe has come back, so only the commit finds the group absent.
    run.cut_off("s2")
    run.go(4)
    assert locked(run) == keys
    run.go(OLD - 4)
    assert not locked(run) and not listed(run)
    assert settled(run) == {} and not run.rows("bought") and not listed(run)


def test_a_client_repeats_a_commit_that_has_ended_by_itself_and_it_counts_once():
    run = stocked()
    calls = [run.call("buy", C, n, at="s0-0") for n in (1, 2)]
    calls.append(run.submit("buy", C, 4, at="s0-0"))
    run.cut_off("s2")
    run.go(OLD)
    assert not locked(run), "a call from the queue has taken the lock"
    run.ask("buy", B, 50, at="s0-0")
    assert settled(run) == {B: 50}
    assert [one.outcome.reason for one in calls] == ["enough"] * 3


def test_a_late_attempt_leaves_the_lock_of_the_next_one_alone():
    run = stocked()
    call = run.submit("inspect", A, B, C, at="s0-0")
    run.cut_off("s2")
    run.go(OLD)
    assert settled(run) == {B: 1, C: 1} and isinstance(call.outcome, Ok) and not listed(run)


@pytest.mark.campaign
def test_the_last_group_decides_until_group_0_knows_that_it_is_able():
    """So it is while the last group runs release 0.9.0."""
    run = stocked(change=changed("able_group", lambda rule: None, "round_command"))
    run.ask("buy", C, 50)
    assert run.finish(run.call("buy", C, 1))[0].reason == "enough"
    run.submit("buy", C, 1, at="s0-0")
    run.cut_off("s2")
    run.go(OLD)
    assert states(run) == [("s0", stuck.LOCKED)]


@replicas
def test_an_old_lock_does_not_spread(size):
    run = stocked(size)
    first = run.submit("send", B, C, 1, at="s1-0")
    run.cut_off("s2")
    run.go(0.2)
    behind = [run.call("send", A, B, 2, at="s0-0"), run.call("send", B2, B, 4, at="s1-0")]
    run.go(1)
    assert locked(run) == [A, B]
    run.go(OLD - 1.2, lambda: run.rows("serving.old_lock") and not run.rows("serving.queue"))
    leave(run)
    run.go(1)
    behind += [run.call("send", A, B, 8, at="s0-0"), run.call("receive", B, 16, at="s1-0")]
    run.ask("send", A, B2, 32, at="s0-0")
    run.go(0.3)
    assert [one.attempts.problem for one in behind[2:]] == [locks.STUCK] * 2
    leave(run)
    run.go(0.2)
    assert locked(run) == [B] and states(run) == [("s1", stuck.LOCKED)]
    assert listed(run)[0].keys == (B,) and first.outcome is None
    assert settled(run) == {A: -32, B: -1, B2: 32, C: 1} and not listed(run)


@replicas
def test_a_commit_that_succeeds_after_an_unlock_is_listed_until_it_is_dismissed(size):
    run = stocked(size)
    call = run.submit("send", A, C, 60, at="s0-0", key="once")
    leave(run)
    run.cut_off("s2")
    run.go(OLD)
    unlock(run, "s0")
    assert states(run) == [("s0", stuck.UNLOCKED)]
    assert run.replies[call.request][1][0] == UNKNOWN
    run.ask("send", A, A2, 70, at="s0-0")
    assert settled(run) == {A: -70, A2: 70, C: 60}

    again = run.call("send", A, C, 60, key="once")
    run.go(0.5)
    assert again.outcome is None and again.attempts.unanswered
    assert again.attempts.problem == probes.DOUBTFUL
    leave(run)
    for replica in range(size):
        (torn,) = listed(run, replica)
        assert torn[:2] == (stuck.TORN, "s0")
        assert torn.summary == ("send", (A, C, 60), ("s0", "s2"))
    assert settled(run) == {A: -70, A2: 70, C: 60}
    dismiss(run)
    assert not any(listed(run, replica) for replica in range(size))

    for at in (f"s0-{size - 1}", "s2-0"):
        again = run.call("send", A, C, 60, key="once", at=at)
        assert settled(run) == {A: -70, A2: 70, C: 60}
        assert isinstance(again.outcome, Refused) and again.outcome.reason == locks.DISMISSED


def test_a_later_group_refuses_a_dismissed_commit_that_the_first_group_has_forgotten():
    run = stocked(change=changed("new_answer", lambda rule: None, "own_ending"))
    run.submit("spread", A, B, C, 1, at="s0-0", key="once")
    run.cut_off("s2")
    run.go(OLD)
    unlock(run, "s1")
    assert settled(run) == {A: -2, C: 1} and states(run) == [("s1", stuck.TORN)]
    again = run.call("spread", A, B, C, 1, key="once")
    run.go(0.5)
    assert again.attempts.problem == MAY_BE_TORN and again.attempts.unanswered
    leave(run)
    dismiss(run)
    again = run.call("spread", A, B, C, 1, key="once")
    assert settled(run) == {A: -2, C: 1} and not listed(run)
    assert isinstance(again.outcome, Refused) and again.outcome.reason == locks.DISMISSED


def test_a_commit_that_fails_after_an_unlock_leaves_the_list_by_itself():
    run = stocked()
    call = run.submit("send", A, C, 200, at="s0-0")
    run.cut_off("s2")
    run.go(OLD)
    unlock(run, "s0")
    assert settled(run) == {} and not listed(run) and call.outcome.reason == "short"


def test_a_commit_that_tears_after_it_was_dismissed_is_listed_again():
    run = stocked()
    call = run.submit("spread", A, B, C, 1, at="s0-0")
    run.cut_off("s2")
    run.go(OLD)
    unlock(run, "s1")
    assert states(run) == [("s0", stuck.LOCKED), ("s1", stuck.UNLOCKED)]
    dismiss(run)
    assert states(run) == [("s0", stuck.LOCKED)]
    assert settled(run) == {A: -2, C: 1} and isinstance(call.outcome, Ok)
    assert [(*one[:2], one.summary.arguments) for one in listed(run)] == [(stuck.TORN, "s1", None)]


@pytest.mark.campaign
def test_a_lock_of_an_earlier_release_ends_although_it_has_no_holder():
    run = stocked(change=changed("lock_holder", lambda rule: None, "passing_commit"))
    run.ask("send", A, C, 1)
    run.ask("buy", C, 2)
    assert settled(run) == {A: -1, C: 3} and not listed(run)


def arguments(run):
    return [summary[1] for *_, summary in run.world.rows("s0-0", tears.JOURNAL)]


def test_the_journal_keeps_no_secret_and_delays_no_erasure():
    run = stocked()
    node = run.world.nodes["s0-0"]
    ((code,),) = run.ask("invite", A, C, "personal")
    run.ask("invite", A, C, "long" * 300)
    run.ask("total", {A, C})
    run.submit("invite", A, C, "private", at="s0-0")
    leave(run)
    run.cut_off("s2")
    run.go(OLD)
    status = json.dumps(service_status(node.evaluator))
    assert "0/a" in status and "private" not in status
    unlock(run, "s0")
    settled(run)
    assert arguments(run) == [(A, C, "personal"), None]
    assert code not in repr([run.rows(table) for table in (tears.JOURNAL, *stuck.TABLES)])

    def after(hours):
        for other in run.world.nodes.values():
            other.clock_offset += hours * HOUR
        run.go(1)

    tracker = ErasureTracker(node.member.program, node.evaluator)
    tracker.assume_all_removed()
    tracker.has_new_erasable_bytes()
    assert "journal_span arguments" in tracker.pending_removals_text()
    after(23)
    assert arguments(run) == [(A, C, "personal"), None]
    after(1)
    assert arguments(run) == [None, None]
    assert tracker.has_new_erasable_bytes() and tracker.pending_removals_text() == "[]"
    after(47)
    assert len(arguments(run)) == 2
    after(1)
    assert not run.rows(tears.JOURNAL) and states(run) == [("s0", stuck.TORN)]
    tracker.record_commit({stuck.DOUBTS: b"a removal"})
    assert tracker.has_new_erasable_bytes()


def with_a_short_journal(rule):
    def shorter(value):
        return ir.Const(3) if value == ir.Const(journals.KEPT_ENTRIES) else None

    head = tuple(transform_head_arg(arg, shorter) for arg in rule.args)
    return replace(rule, args=head, body=tuple(transform_literal(x, shorter) for x in rule.body))


def test_a_full_journal_forgets_its_oldest_entries_and_knows_which():
    run = stocked(change=changed("expired_entry", with_a_short_journal, "ranked_entry"))
    for n in range(1, 6):
        run.ask("send", A, C, n)
    assert arguments(run) == [(A, C, n) for n in (3, 4, 5)]
    assert (2, False, 2) in run.world.rows("s0-0", tears.HORIZON)
    assert (0, True, 2) in run.world.rows("s2-0", tears.HORIZON)
