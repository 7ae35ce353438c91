"""Finds what a group has forgotten with an older disk, after its debts have hidden the gap.

Such a group gives the numbers of its debts a second time. The others drop these debts, and the
next debt that they send makes the counts agree again. Two traces are left: a commit that only one
journal has, and perhaps a lock that no debt will end.

An `unlock` also leaves a commit in only one journal. But then a group lists that commit, or
remembers its dismissal. A restore that lists a commit moves a horizon beyond it.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import permutations

from bloomish.programs.serving.partitions import cuts, forks, stuck, tears
from bloomish.programs.serving.partitions.cuts import Tables
from bloomish.programs.serving.partitions.records import (
    ARGUMENTS, DISMISSED, FINISH, RELEASE, RUN, VISIT,
)
from bloomish.programs.serving.partitions.stuck import StuckCommit
from bloomish.programs.serving.records import REFUSED, Call, Command, Result

ANSWERS, OPERATIONS, SPAN = "serving.answers", "serving.operations", "serving.journal_span"
TABLES = (cuts.DEBTS, stuck.DOUBTS, OPERATIONS, SPAN)
"""What `forgotten_commits` reads beside `forks.TABLES` and the dismissals among the `ANSWERS`."""
RESULT, DISMISSAL = 1, tuple(Result(REFUSED, DISMISSED, ()))
"""The column of `ANSWERS` that shows a dismissal, and its value."""


def forgotten_commits(
    roles: Sequence[str], groups: Mapping[str, Tables], suspects: Collection[str] = ()
) -> list[StuckCommit]:
    """Return the hidden commits of which no operator has been told, the oldest first.

    A commit is left out if its dismissal would not be remembered, unless one of its groups is among
    the `suspects`.
    """
    told = {row[0] for tables in groups.values() for row in tables.get(ANSWERS, ())}
    listed = {row[:3] for tables in groups.values() for row in tables.get(stuck.DOUBTS, ())}
    found = {
        (commit.role, commit.attempt): commit
        for lacking, having in permutations(groups.items(), 2)
        for commit, is_certain in _unexplained_commits(roles, lacking, having)
        if commit.attempt.id not in told and commit.attempt not in listed
        if is_certain or lacking[0] in suspects or having[0] in suspects
    }
    return sorted(found.values(), key=lambda one: (one.time, one.attempt, one.role))


def _unexplained_commits(
    roles: Sequence[str], lacking: forks.Group, having: forks.Group
) -> Iterator[tuple[StuckCommit, bool]]:
    """Yield each hidden commit, and whether a dismissal of it would still be remembered."""
    (role, own), (other, theirs) = lacking, having
    if not (own.get(tears.JOURNAL) or own.get(tears.HORIZON)):
        return  # the store has no journal, so a missing entry shows nothing
    settled = tears.horizons(theirs, roles.index(role))
    # The journal keeps arguments for as long as answers are remembered.
    young = next((first for stage, first, _ in theirs.get(SPAN, ()) if stage == ARGUMENTS), None)
    # The dismissal of a timer or a task is not remembered.
    calls = {name for name, kind, _ in theirs.get(OPERATIONS, ()) if kind == "operation"}
    # A group that began without a journal lacks its start. A new one has the horizon 1.
    began_late = tears.horizons(own, roles.index(other)).get(True, 0) > 1
    # No paid debt is sent again, so it is as good as counted.
    unpaid = (row[1] for row in theirs.get(cuts.DEBTS, ()) if row[0] == roles.index(role))
    paid = min(unpaid, default=cuts.incurred_count(theirs, roles.index(role)))
    counted = {**own, cuts.LOWS: [(other, max(paid, cuts.logged_debts(own, other).low))]}
    for place, commits in forks.hidden_commits(roles, (role, counted), having).items():
        for commit, is_own_decision, number, debt in commits:
            if debt >= settled.get(not is_own_decision, 0):
                is_young = young is not None and number >= young and not (began_late and not place)
                yield commit, is_young and (is_own_decision or commit.summary.operation in calls)


def endless_locks(
    roles: Sequence[str], saved: Mapping[str, Tables], running: Mapping[str, Tables]
) -> list[StuckCommit]:
    """Return the commits that hold locks, although no queue and no debt on its way has them.

    The looks at two running groups are of different moments, and may both miss a commit.
    """
    groups = {**saved, **running}
    moving = {id_ for tables in groups.values() for *_, id_ in tables[cuts.QUEUE]}
    for role, tables in groups.items():
        logged = {
            roles.index(other): cuts.logged_debts(theirs, role) for other, theirs in groups.items()
        }
        for group, number, _, fields in tables[cuts.DEBTS]:
            command = Command(*fields)
            has_arrived = group in logged and logged[group].has(number)
            if command.kind in (VISIT, RUN, FINISH, RELEASE) and not has_arrived:
                moving.add(Call(*command.body[0]).id)
    return [
        commit
        for role, tables in groups.items()
        for commit, _ in stuck.lock_holders(role, tables)
        for unsaved in [{*commit.summary.groups} - saved.keys()]
        if commit.attempt.id not in moving and len(unsaved) <= 1 and unsaved <= running.keys()
    ]
