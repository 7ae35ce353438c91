"""Commits across groups in the simulator: atomic, once, in one order, and never stuck."""

import pytest

from bloomish import Ok, Refused, partition
from bloomish.programs.services.accounts import Accounts
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from tests.programs.serving.partitions.simulated import Run, keys_in

(A, A2), (B, B2), (C,) = keys_in(0, 3, 2), keys_in(1, 3, 2), keys_in(2, 3)
ALL = (A, A2, B, B2, C)
AT_REST = [f"serving.{name}" for name in ("locks", "lock_holder", "queue", "parked", "debts")]


class Bank(Accounts):
    partition(by="account", groups=3)


def opened(run):
    run.finish(*(run.call("open_account", name) for name in ALL))
    run.finish(*(run.call("deposit", name, 100) for name in ALL))
    return run


def stalled(*amounts, faults=""):
    """Return a run at the time 1.0, and transfers whose last group is cut off after their probe."""
    run = opened(Run(Bank, 3, faults))
    run.go(1.0 - run.world.now / SECOND)
    calls = [run.call("transfer", A, C, amount, at="s0-0") for amount in amounts[:-1]]
    calls.append(run.submit("transfer", A, C, amounts[-1], at="s0-0"))
    run.cut_off("s2")
    run.go(0.1)
    return run, *calls


@pytest.mark.slow
def test_a_transfer_takes_effect_in_both_groups_or_in_neither():
    run = opened(Run(Bank, 3))
    for node in ("s0-0", "s1-1", "s2-2"):
        run.ask("transfer", C, A, 30, at=node)
    with pytest.raises(Refused, match=rf"overdrawn: \('{C}',\)"):
        run.ask("transfer", C, B, 11)
    with pytest.raises(Refused, match="no such account"):
        run.ask("transfer", "nobody", C, 1)
    run.ask("transfer", A, A2, 5)
    run.ask("transfer", B, B, 5)
    balances = [run.ask("statement", name) for name in ALL]
    assert balances == [[(185,)], [(105,)], [(100,)], [(100,)], [(10,)]]
    assert run.ask("total", {A, B, C}) == [(295,)]
    assert run.ask("total", set()) == []
    assert [name for name, _ in run.world.rows("s1-0", "balance")] == sorted((B, B2))
    run.go(0.5)
    assert not any(map(run.rows, AT_REST))


@pytest.mark.slow
def test_copies_of_a_call_take_effect_once_and_get_one_answer():
    run = opened(Run(Bank, 3))
    copies = run.finish(*(run.call("transfer", A, C, 60, at=node, key="k") for node in run.nodes))
    assert [type(one) for one in copies] == [Ok] * 9
    refused = run.finish(run.call("transfer", A, C, 60, key="other"))
    run.ask("deposit", A, 100)
    refused += run.finish(run.call("transfer", A, C, 60, key="other"))
    assert [one.reason for one in refused] == ["overdrawn"] * 2
    assert run.ask("statement", C) == [(160,)]


@pytest.mark.slow
def test_calls_and_queries_wait_for_a_lock_while_the_log_goes_on():
    run, first = stalled(100)
    waiting = [run.call("statement", A, at="s0-0"), run.call("transfer", A, A2, 1, at="s0-0")]
    assert run.ask("statement", A2, at="s0-0") == [(100,)]
    run.ask("transfer", B, B2, 1, at="s0-0")
    assert [one.outcome for one in (first, *waiting)] == [None] * 3
    run.cut_off()
    _, seen, second = run.finish(first, *waiting)
    assert (seen.rows, second.reason) == ([(0,)], "overdrawn")


@pytest.mark.slow
def test_a_snapshot_carries_locks_queues_and_debts_to_the_next_leader():
    run, *calls = stalled(1, 2, 4, faults="restart s0-1 0.9-2.5;crash s0-0 3.6;pause s0-2 3.6-3.7")
    run.go(2.4)
    for name in AT_REST:
        assert run.world.rows("s0-1", name) == run.world.rows("s0-0", name) != []
    run.go(1.0)
    run.cut_off()
    assert [type(one) for one in run.finish(*calls)] == [Ok] * 3
    assert run.ask("total", {C}, at="s0-1") == [(107,)]


def test_a_pause_lets_commits_end_and_turns_new_calls_away():
    run, first = stalled(7)
    world = run.world
    world.insert("s0-1", "serving.pause", [("stop", "backup", 60.0)])
    run.go(0.3)
    late = run.call("deposit", A2, 1, at="s0-0")
    run.cut_off()
    assert [type(one) for one in run.finish(first)] == [Ok]
    run.go(0.2)
    assert dict(world.rows("s0-1", "balance")) == {A: 93, A2: 100}
    assert run.ask("statement", A2, at="s0-0") == [(100,)]
    assert late.attempts.problem == "a backup is being made"
    world.insert("s0-1", "serving.pause", [("go", "backup", 0.0)])
    assert [type(one) for one in run.finish(late)] == [Ok]


@pytest.mark.slow
def test_a_pause_turns_waiting_commits_away_without_a_visit_to_their_next_group():
    run, *calls = stalled(*[1] * 8)
    world = run.world
    assert len(world.rows("s0-0", "serving.parked")) == 7
    for group in range(3):
        world.insert(f"s{group}-1", "serving.pause", [("stop", "backup", 60.0)])
    run.go(0.3)
    debts = dict(world.rows("s0-0", "serving.debt_numbers"))
    run.cut_off()
    run.go(1.5)
    assert not any(map(run.rows, AT_REST))
    assert dict(world.rows("s0-0", "serving.debt_numbers")) == debts
    for group in range(3):
        world.insert(f"s{group}-1", "serving.pause", [("go", "backup", 0.0)])
    assert [type(one) for one in run.finish(*calls)] == [Ok] * 8
    assert run.ask("statement", C) == [(108,)]


@pytest.mark.campaign
def test_a_full_queue_turns_new_calls_away():
    run, first = stalled(7)
    calls = [run.call("deposit", A, 1, at="s0-0") for _ in range(1005)]
    run.go(1.0)
    assert len(run.rows("serving.parked")) == 1000
    assert sum("1,000 calls wait" in one.attempts.problem for one in calls) == 5
    run.cut_off()
    run.finish(first, *calls)
    assert run.ask("statement", A) == [(1098,)]


def crashes(seed):
    """Restart one replica of each group at a time, the leader first."""
    return ";".join(
        f"restart s{group}-{turn} {begin}-{begin + 1.2:.2f}"
        for group in range(3)
        for turn in range(2)
        for begin in [round(2.0 + 1.5 * turn + 0.07 * ((seed + 1) * (group + 1) % 4), 2)]
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.campaign) for seed in range(1, 40))]
)
def test_the_total_never_changes_while_a_replica_of_each_group_dies(seed):
    rates = parse_rates("loss=0.03,duplicate=0.05")
    run = opened(Run(Bank, 3, crashes(seed), seed, rates))
    transfers, totals = [], []
    while run.world.now < 5 * SECOND or len(transfers) < 8:  # crashes may delay the opening
        source, target = run.chance.sample(ALL, 2)
        amount = run.chance.randint(1, 70)
        transfers.append((source, target, amount, run.call("transfer", source, target, amount)))
        totals += [run.call("total", set(ALL))] if len(transfers) % 4 == 0 else []
        run.go(0.12)
    run.finish(*totals, *(call for *_, call in transfers), seconds=60)
    assert {one.outcome.rows[0].balance for one in totals} == {500}
    expected = dict.fromkeys(ALL, 100)
    for source, target, amount, call in transfers:
        if not isinstance(call.outcome, Refused):
            assert isinstance(call.outcome, Ok)
            expected[source] -= amount
            expected[target] += amount
    run.world.heal()
    run.go(3)  # a replica that is behind has no locks either
    run.go(10, lambda: not any(run.rows(name, n) for name in AT_REST for n in range(3)))
    for replica in range(3):
        assert not any(run.rows(name, replica) for name in AT_REST)
        assert dict(run.rows("balance", replica)) == expected
