"""Two groups are of two histories if each lacks commits that it seems to have."""

import pytest

from bloomish.programs.serving.partitions import cuts, forks, older_disks, stuck, tears
from bloomish.programs.serving.partitions.joint_tears import TABLES, JointTear

ROLES = ("s0", "s1")


def state(role, commits, debts=None, decider="s1"):
    """Return the tables of a group.  `commits` has the time of each commit, by its debt."""
    partner, debts = 1 - ROLES.index(role), debts or len(commits)
    return dict.fromkeys(TABLES, ()) | {
        cuts.INCURRED: [(partner, debts)],
        cuts.LOWS: [(ROLES[partner], debts)],
        tears.JOURNAL: [
            (debt, time, partner, role == decider, debt, (f"at {time}", "", 0.0), ("a", (), ROLES))
            for debt, time in commits.items()
        ],
    }


def history(role, *times):
    return state(role, dict(enumerate(times)))


@pytest.mark.parametrize("discarded", ROLES)
def test_the_group_with_the_earlier_commits_is_the_discarded_one(discarded):
    (other,) = {*ROLES} - {discarded}
    times = {discarded: (1, 2, 3, 9), other: (1, 4, 5, 9)}
    running = {role: history(role, *times[role]) for role in ROLES}
    assert forks.discarded_groups(running) == {discarded: {other}}


def test_a_group_that_is_only_behind_is_not_discarded():
    assert not forks.discarded_groups({"s0": history("s0", 1), "s1": history("s1", 1, 2, 3)})


def test_keys_that_were_unlocked_in_both_groups_show_no_discarded_one():
    running = {role: state(role, {0: time}, decider=role) for time, role in enumerate(ROLES)}
    assert not forks.discarded_groups(running)


@pytest.mark.parametrize("later", [(4,), (4, 5), (4, 5, 6)], ids=["fewer", "equal", "more"])
def test_a_restore_lists_both_histories_and_leaves_no_fork(later):
    saved, running = {"s1": history("s1", 1, 2, 3)}, {"s0": history("s0", 1, *later)}
    tear = JointTear(ROLES, saved, False, running)
    torn = [(commit.role, commit.time) for commit in tear.torn]
    assert torn == [("s0", 2), ("s0", 3), *(("s1", time) for time in later)]
    running = {
        "s0": state("s0", dict(enumerate((1, *later))), debts=9),
        "s1": saved["s1"] | tear.new_tables("s1", ()),
    }
    assert not forks.discarded_groups(running)


def test_two_restores_that_each_tear_a_commit_leave_no_fork():
    # An earlier restore of s1 has torn the commit at 2.  The state of s0 lacks that at 3.
    saved, running = {"s0": history("s0", 1, 2)}, {"s1": state("s1", {0: 1, 2: 3}, debts=3)}
    tear = JointTear(ROLES, saved, False, running)
    assert [(commit.role, commit.time) for commit in tear.torn] == [("s0", 3)]
    assert not forks.discarded_groups({"s0": saved["s0"] | tear.new_tables("s0", ())} | running)


def recalling(tables, young=0, kind="operation"):
    """Add that the dismissals of the entries from the number `young` on would be remembered."""
    span, operations = [("arguments", young, 9)], [("a", kind, False)]
    return tables | {older_disks.SPAN: span, older_disks.OPERATIONS: operations}


GAP, WHOLE = state("s0", {0: 1, 2: 3}, debts=3), history("s1", 1, 2, 3)
DOUBT = ("at 2", "", 0.0, "s0", ("a", (), ROLES), 2, True)
LOCK = {cuts.LOCKS: [("k", "new")], stuck.HOLDERS: [("new", "", 0.0, ("a", (), ROLES), 4, False)]}
VISIT = (1, 3, 3, ("visit", "", "s0", 4, (("new", "a", (), True, False), "", 0.0, (), ())))


@pytest.mark.parametrize(
    ("first", "second", "is_torn"),
    [
        (GAP, recalling(WHOLE), True),
        (GAP | {stuck.DOUBTS: [DOUBT]}, recalling(WHOLE), False),
        (GAP | {older_disks.ANSWERS: [("at 2", older_disks.DISMISSAL)]}, recalling(WHOLE), False),
        (GAP | {tears.HORIZON: [(1, False, 2)]}, recalling(WHOLE), False),
        (state("s0", {2: 3}, 3) | {tears.HORIZON: [(1, True, 2)]}, recalling(WHOLE), False),
        (GAP, recalling(WHOLE, young=2), False),
        (GAP, recalling(WHOLE, kind="timer"), False),
        (GAP | LOCK, recalling(WHOLE, young=2, kind="timer"), True),
        (GAP | LOCK | {cuts.DEBTS: [VISIT]}, recalling(WHOLE, young=2), False),
        (GAP | LOCK, recalling(WHOLE, young=2) | {cuts.QUEUE: [("k", 1, "new")]}, False),
    ],
)
def test_a_commit_in_only_one_journal_is_torn_unless_it_may_have_been_listed(
    first, second, is_torn
):
    tear = JointTear(ROLES, {"s0": first}, False, {"s1": second})
    assert [(one.role, one.time) for one in tear.torn] == [("s0", 2)] * is_torn


def test_a_commit_that_a_running_group_lacks_is_listed_only_once():
    saved = recalling(WHOLE)
    tear = JointTear(ROLES, {"s1": saved}, False, {"s0": GAP})
    assert [(one.role, one.time) for one in tear.torn] == [("s0", 2)]
    restored = saved | tear.new_tables("s1", ())
    assert not older_disks.forgotten_commits(ROLES, {"s0": GAP, "s1": restored})
