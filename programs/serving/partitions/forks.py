"""Finds the commits about which two groups differ because their states are of two histories.

If the disks of both groups are put back, the groups give the numbers of their debts a second time.
A state of the discarded history then seems to have the commits of the new one. Only the journals
show the fork: after the same common commit, each has commits that the other one lacks.

If only one group lacks commits, there is no fork: see `older_disks.py`.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import combinations, product
from typing import Any, NamedTuple

from bloomish.programs.serving.partitions import cuts, stuck, tears
from bloomish.programs.serving.partitions.cuts import Tables
from bloomish.programs.serving.partitions.records import CommitAttempt, Summary
from bloomish.programs.serving.partitions.stuck import StuckCommit

TABLES = (cuts.INCURRED, cuts.SEEN, cuts.LOWS, tears.JOURNAL, tears.HORIZON)
"""What this module reads of each group."""
Group = tuple[str, Tables]


class Hidden(NamedTuple):
    """A commit that a group lacks, although it has counted a debt with the same number."""

    commit: StuckCommit
    is_own_decision: bool
    """Whether the group that lacks the commit has decided it."""
    number: int
    """The number of its entry in the other group's journal."""
    debt: int


def forks_between(
    roles: Sequence[str], saved: Mapping[str, Tables], running: Mapping[str, Tables]
) -> dict[tuple[str, str], list[StuckCommit]]:
    """Return the hidden commits of each pair of groups that are of two histories.

    The first group of each pair is a saved one.
    """
    forks: dict[tuple[str, str], list[StuckCommit]] = {}
    for one, other in (*combinations(saved.items(), 2), *product(saved.items(), running.items())):
        for fork in _forks(roles, one, other):
            forks.setdefault((one[0], other[0]), []).extend(hidden.commit for hidden in fork)
    return forks


def discarded_groups(running: Mapping[str, Tables]) -> dict[str, set[str]]:
    """Return each group that runs with a discarded history, and the groups that show it.

    `running` has all groups, in their order. Of two histories, the discarded one began first.

    Two groups also lack each other's commits if an operator has unlocked keys in both. But a group
    never lacks its own decision for that reason, so only a fork with such a commit counts.
    """
    discarded = defaultdict[str, set[str]](set)
    for one, other in combinations(running.items(), 2):
        for fork in _forks([*running], one, other):
            if any(hidden.is_own_decision for hidden in fork):
                lacking = min(fork, key=lambda hidden: hidden.commit.time).commit.role
                discarded[other[0] if lacking == one[0] else one[0]].add(lacking)
    return discarded


def _forks(roles: Sequence[str], one: Group, other: Group) -> list[list[Hidden]]:
    """Return the hidden commits of both groups, for each place where both lack some."""
    first = hidden_commits(roles, one, other)
    second = first and hidden_commits(roles, other, one)
    return [first[place] + second[place] for place in first.keys() & second.keys()]


def _entries(roles: Sequence[str], tables: Tables, partner: str) -> list[tuple[Any, ...]]:
    group, journal = roles.index(partner), tables.get(tears.JOURNAL, ())
    entries = (row for row in journal if row[tears.JOURNAL_GROUP] == group)
    return sorted(entries, key=lambda row: row[0])


def hidden_commits(
    roles: Sequence[str], lacking: Group, having: Group
) -> dict[int, list[Hidden]]:
    """Return the hidden commits of one group, by the number of common commits before them."""
    (role, own), (other, theirs) = lacking, having
    group = roles.index(other)
    known = {tuple(attempt) for *_, attempt, _ in _entries(roles, own, other)}
    logged, incurred = cuts.logged_debts(own, other), cuts.incurred_count(own, group)
    horizons = tears.horizons(own, group)
    common, hidden = 0, defaultdict(list)
    for number, time, _, sent, debt, attempt, summary in _entries(roles, theirs, role):
        if tuple(attempt) in known:
            common += 1
        elif debt >= horizons.get(not sent, 0) and (logged.has(debt) if sent else debt < incurred):
            commit = StuckCommit(stuck.TORN, role, CommitAttempt(*attempt), Summary(*summary), time)
            hidden[common].append(Hidden(commit, not sent, number, debt))
    return hidden
