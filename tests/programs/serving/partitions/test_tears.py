"""Groups are cut off, unlocked and restored under load.  Exactly the torn commits are listed."""

from collections import Counter

import pytest

from bloomish import Ok
from bloomish.programs.serving.partitions import cuts, joint_tears, older_disks, stuck, tears
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.world.simulated_disk import SimulatedDisk
from tests.programs.serving.partitions.test_dead_groups import (
    ALL,
    OLD,
    leave,
    listed,
    settled,
    stocked,
    unlock,
)

ROLES = ("s0", "s1", "s2")
LOG = "serving.order.log."
READ = joint_tears.TABLES


class Load:
    """Transfers whose amounts are distinct powers of two, so that each stock shows its commits."""

    def __init__(self, seed, size):
        self.run = run = stocked(size, seed=seed, rates=parse_rates("loss=0.02,duplicate=0.05"))
        self.calls = []
        run.finish(*(run.call("receive", depot, 4**28 - 100) for depot in ALL))

    def go(self, count):
        run = self.run
        for _ in range(count):
            depots = run.chance.sample(ALL, run.chance.choice([2, 2, 3]))
            amount = 4 ** len(self.calls)
            name = "send" if len(depots) == 2 else "spread"
            self.calls.append((depots, run.call(name, *depots, amount)))
            run.go(run.chance.choice([0, 0.01, 0.01, 0.1]))

    def cut_off_amid_a_commit(self, role):
        run = self.run
        for _ in range(run.chance.randrange(300)):
            run.world.run(ticks=1)
        run.cut_off(role)

    def groups_with_each_call(self):
        """Return, for each call, its groups and those of them that have its writes."""
        changes = settled(self.run)
        left = {depot: changes[depot] + 100 - 4**28 for depot in ALL}
        found = []
        for place, (depots, _) in enumerate(self.calls):
            having = set()
            for depot, factor in zip(depots, (1 - len(depots), 1, 1), strict=False):
                if left[depot] % 4 ** (place + 1):
                    left[depot] -= factor * 4**place
                    having.add(f"s{depot[0]}")
            found.append(({f"s{depot[0]}" for depot in depots}, having))
        assert not any(left.values()), "a call has counted twice"
        assert sum(bool(having) for _, having in found) >= 5
        return found


def on_seeds(*in_ci):
    marks = [() if seed in in_ci else pytest.mark.campaign for seed in range(40)]
    cases = [pytest.param(seed, marks=mark) for seed, mark in enumerate(marks)]
    return lambda test: pytest.mark.slow(pytest.mark.parametrize("seed", cases)(test))


@on_seeds(4, 30, 35)
def test_only_an_unlock_tears_a_commit_and_each_tear_is_listed(seed):
    load = Load(seed, 3 if seed % 3 == 0 else 1)
    run = load.run
    dead = run.chance.choice(ROLES)
    load.go(10)
    load.cut_off_amid_a_commit(dead)
    load.go(10)
    run.go(OLD + 1)
    for role in ROLES * (seed % 4 > 0):
        unlock(run, role)
    load.go(5)
    run.cut_off()
    run.go(2)
    leave(run)
    lacking = set()
    for (_, call), (groups, having) in zip(load.calls, load.groups_with_each_call(), strict=True):
        lacking |= {(call.attempts.id, role) for role in groups - having if having}
        assert not isinstance(call.outcome, Ok) or min(groups) in having
    assert {(one.attempt.id, one.role, one.state) for one in listed(run)} == {
        (*pair, stuck.TORN) for pair in lacking
    }
    assert seed % 4 or not lacking
    assert not forgotten(run)
    for one in listed(run):
        run.world.insert(f"{one.role}-0", stuck.DISMISSAL_REQUEST, [tuple(one.attempt)])
    run.go(2)
    assert not listed(run) and not forgotten(run)


def forgotten(run):
    """Return the commits that `status` would blame on an older disk, as ids with their groups."""
    groups = {
        role: tables_of(run, role)
        | {older_disks.OPERATIONS: run.world.rows(f"{role}-0", older_disks.OPERATIONS)}
        | {older_disks.ANSWERS: [row for row in answers if row[1] == older_disks.DISMISSAL]}
        for role in ROLES
        for answers in [run.world.rows(f"{role}-0", older_disks.ANSWERS)]
    }
    return {(one.attempt.id, one.role) for one in older_disks.forgotten_commits(ROLES, groups)}


def tables_of(run, role):
    return {name: run.world.rows(f"{role}-0", name) for name in READ}


def saved_tables(run, role):
    node = run.world.nodes[f"{role}-0"]
    node._commit_and_acknowledge(is_due=True)
    return {name: [*rows] for name, rows in node._disk.stored_rows(node.member.program).items()}


def restart_with(run, role, rows):
    node = run.world.nodes[f"{role}-0"]
    node._disk = SimulatedDisk()
    node._disk.write([pack_changes({name: ([], [*rows[name]]) for name in rows})])
    node._disk.sync()
    run.world._restart(node, disk_lost=False)


def restore(run, saved, can_end_commits=False):
    """Start the stopped groups with their saved tables, beside all other groups."""
    peers = [role for role in ROLES if role not in saved]
    running = {}
    for other in run.chance.sample(peers, len(peers)):
        run.go(0.02)
        running[other] = tables_of(run, other)
    read = {role: {name: tables.get(name, []) for name in READ} for role, tables in saved.items()}
    tear = joint_tears.JointTear(ROLES, read, can_end_commits, running)
    assert not tear.forgetful_groups
    for other in peers:
        outcomes = tear.releases(other, tables_of(run, other))
        rows = [(*attempt, outcome) for attempt, outcome in outcomes.items()]
        run.world.insert(f"{other}-0", stuck.RELEASE_REQUEST, rows)
        run.go(0.02)
    assert {one.role for one in tear.torn} <= saved.keys()
    for role, tables in saved.items():
        rows = tables | tear.new_tables(role, [one for one in tear.torn if one.role == role])
        # As in any restore, the log forgets the entries that it has not applied.
        rows |= {f"{LOG}log": [], f"{LOG}vote": [row for row in rows[f"{LOG}vote"] if not row[0]]}
        restart_with(run, role, rows)


@on_seeds(6, 8, 9, 20)
@pytest.mark.parametrize("count", [1, 2], ids=["one group", "two groups"])
def test_a_restore_lists_each_commit_that_it_tears_and_leaves_no_lock(seed, count):
    load = Load(seed, 1)
    run = load.run
    lost = run.chance.sample(ROLES, count)
    saved = {}
    for role in lost:
        load.go(8 // count)
        for _ in range(run.chance.randrange(100)):
            run.world.run(ticks=1)
        saved[role] = saved_tables(run, role)
    load.go(12)
    load.cut_off_amid_a_commit(lost[0])
    leave(run)
    for role in lost:
        run.world.nodes[f"{role}-0"].crash()
    run.go(OLD if seed % 3 == 0 else 2)  # a restored group takes no message of its predecessor
    for other in [role for role in ROLES if role not in lost] * (seed % 6 == 0):
        unlock(run, other)

    restore(run, saved)
    run.cut_off()
    run.go(1)
    load.go(5)

    found = load.groups_with_each_call()
    states = Counter((one.attempt.id, one.role, one.state) for one in listed(run))
    for (_, call), (groups, having) in zip(load.calls, found, strict=True):
        id_ = call.attempts.id
        for role in lost:
            assert ((id_, role, stuck.TORN) in states) == bool(having and role in groups - having)
        for other in groups - having if having else ():
            assert states[id_, other, stuck.TORN] + states[id_, other, stuck.UNLOCKED] == 1
    assert [having for _, having in found[-5:]] == [groups for groups, _ in found[-5:]]
    tables = {other: tables_of(run, other) for other in ROLES}
    assert not cuts.why_no_cut(tables)


@on_seeds(2, 3, 26, 37, 38)
def test_a_restore_of_all_groups_from_different_moments_lists_exactly_what_it_tears(seed):
    load = Load(seed, 1)
    run = load.run
    nodes = {role: run.world.nodes[f"{role}-0"] for role in run.chance.sample(ROLES, 3)}
    load.go(8)
    saved = {}
    for role in nodes:
        load.go(run.chance.choice([0, 2, 4]))
        for _ in range(run.chance.randrange(30)):
            run.world.run(ticks=1)
        saved[role] = saved_tables(run, role)
    leave(run)
    for node in nodes.values():
        node.crash()
    run.go(2)  # a restored cluster takes no message of the old one

    restore(run, saved, can_end_commits=seed % 4 < 3)
    run.go(1)
    load.go(5)

    found = load.groups_with_each_call()
    assert {(one.attempt.id, one.role, one.state) for one in listed(run)} == {
        (call.attempts.id, role, stuck.TORN)
        for (_, call), (groups, having) in zip(load.calls, found, strict=True)
        for role in groups - having
        if having
    }
    assert [having for _, having in found[-5:]] == [groups for groups, _ in found[-5:]]
    assert not cuts.why_no_cut({role: tables_of(run, role) for role in ROLES})


@pytest.mark.slow
@pytest.mark.parametrize("later", [1, 2])
@pytest.mark.parametrize("aged", ["s0", "s2"], ids=["first group", "deciding group"])
def test_an_older_disk_that_takes_a_number_again_does_not_hide_its_torn_commit(aged, later):
    run = stocked(1)

    def send(name):
        call = run.call("send", f"0/{name}", f"2/{name}", 1)
        run.go(0.5)
        return call.attempts.id

    run.finish(*(run.call("receive", f"0/{name}", 5) for name in "vwxyz"))
    send("v")
    older = saved_tables(run, aged)
    lost = send("w")
    run.world.nodes[f"{aged}-0"].crash()
    restart_with(run, aged, older)
    run.go(2)
    for name in "xy"[:later]:
        send(name)
    tables = {role: tables_of(run, role) for role in ROLES}
    assert "has forgotten its" not in cuts.why_forgotten(tables, tables)
    assert (lost, aged) in forgotten(run)

    saved = {role: saved_tables(run, role) for role in ROLES}
    leave(run)
    for role in ROLES:
        run.world.nodes[f"{role}-0"].crash()
    run.go(2)
    restore(run, saved, can_end_commits=True)
    run.go(1)
    assert (lost, aged, stuck.TORN) in {
        (one.attempt.id, one.role, one.state) for one in listed(run)
    }
    assert not forgotten(run)
    assert not cuts.why_no_cut({role: tables_of(run, role) for role in ROLES})


def test_a_journal_that_does_not_reach_back_is_noticed():
    def forgetful(sent, debt):
        saved = {cuts.INCURRED: [(0, 2)], cuts.LOWS: [("s0", 3)], cuts.SEEN: [("s0", 3)]}
        running = {"s0": {tears.JOURNAL: [], tears.HORIZON: [(1, sent, debt), (2, sent, 9)]}}
        return tears.Tear(ROLES, "s1", saved, running, False).forgetful_groups

    assert forgetful(True, 4) == forgetful(False, 2) == []
    assert forgetful(True, 5) == forgetful(False, 3) == ["s0"]
