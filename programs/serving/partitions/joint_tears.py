"""Lets the saved states of any groups go on together, and beside the groups that still run.

`tears.py` finds what each group lacks, and fits a saved group to the running ones. Between two
saved groups, nothing that is undecided can succeed any more, and all of it is given up. If no
group runs, a decided commit still ends in each group that holds its locks.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import permutations
from typing import Any

from bloomish import Address
from bloomish.programs.serving.partitions import cuts, forks, older_disks, stuck, tears
from bloomish.programs.serving.partitions.cuts import Tables
from bloomish.programs.serving.partitions.records import FINISH, CommitAttempt
from bloomish.programs.serving.partitions.stuck import StuckCommit
from bloomish.programs.serving.records import TIME, Command

TABLES = (*cuts.DEBT_TABLES, *tears.TABLES, tears.JOURNAL, older_disks.SPAN)
"""What a `JointTear` reads, beside the operations and the dismissals of `older_disks.py`."""


class JointTear:
    """The `TABLES` of each group. A group that is neither `saved` nor `running` has lost all rows.

    `can_end_commits` says that the new groups run the version that has made the locks. The
    `abandoned` groups have been restored since they were saved.
    """

    def __init__(
        self,
        roles: Sequence[str],
        saved: Mapping[str, Tables],
        can_end_commits: bool,
        running: Mapping[str, Tables] | None = None,
        abandoned: Collection[str] = (),
    ) -> None:
        self._roles = roles
        self.saved_roles = [*saved]
        self._running = running = dict(running or {})
        self._saved = {
            role: saved.get(role) or dict.fromkeys(TABLES, ())
            for role in roles
            if role not in running
        }
        self._endings = {
            pair: dict(self._awaited_endings(*pair)) if can_end_commits and not running else {}
            for pair in permutations(self._saved, 2)
        }
        """For each debtor and creditor: the endings that still take effect, by their numbers."""
        self.forks = forks.forks_between(roles, saved, running)
        """The hidden commits of each pair of groups that are of two histories."""
        self.endless_locks = older_disks.endless_locks(roles, saved, running)
        """The commits whose locks would never end."""
        suspects = {role for commit in self.endless_locks for role in commit.summary.groups}
        self.forgotten = [
            commit
            for commit in older_disks.forgotten_commits(roles, {**saved, **running}, suspects)
            if not saved.keys().isdisjoint(commit.summary.groups)
        ]
        """The commits with a saved group that an older disk lacks, although the debts agree."""
        self._beside_running = {
            role: tears.Tear(roles, role, tables, running, role in abandoned)
            for role, tables in self._saved.items()
        }
        found = {
            role: tears.Tear(roles, role, tables, self._others(role) | running, False)
            for role, tables in self._saved.items()
        }
        # A running group lacks a commit if it has been started with older disks.
        found |= {
            role: tears.Tear(roles, role, tables, self._saved, False)
            for role, tables in running.items()
        }
        self.forgetful_groups = [
            (other, role) for role, tear in found.items() for other in tear.forgetful_groups
        ]
        """Each group whose journal does not reach back to the state of another, with that one."""
        lacking = [commit for tear in found.values() for commit in tear.torn]
        lacking += (commit for commits in self.forks.values() for commit in commits)
        lacking += self.forgotten
        ending = {(role, attempt) for role in roles for attempt in self._ending_attempts(role)}
        torn = {
            (commit.role, commit.attempt): commit
            for commit in (*self._beyond_a_lost_decision(lacking), *lacking)
            if (commit.role, commit.attempt) not in ending
        }
        self.torn = sorted(torn.values(), key=lambda one: (one.time, one.attempt, one.role))
        """Each commit that some group has, once for each group that lacks it."""

    def _others(self, role: str) -> dict[str, Tables]:
        return {other: tables for other, tables in self._saved.items() if other != role}

    def _awaited_endings(self, debtor: str, creditor: str) -> Iterator[tuple[int, Command]]:
        """Yield the unpaid endings of a group for which another one still holds the locks."""
        holders = {row[:3] for row in self._saved[creditor][stuck.HOLDERS]}
        logged = cuts.logged_debts(self._saved[creditor], debtor)
        for group, number, _, fields in self._saved[debtor][cuts.DEBTS]:
            command = Command(*fields)
            is_owed = self._roles[group] == creditor and not logged.has(number)
            if is_owed and command.kind == FINISH and tears.attempt_of(command) in holders:
                yield number, command

    def _ending_attempts(self, role: str) -> set[CommitAttempt]:
        if role in self._running:
            parts = self._beside_running.values()
            return {attempt for part in parts for attempt in part.ending_attempts(role)}
        endings = (self._endings[other, role].values() for other in self._others(role))
        return {tears.attempt_of(command) for commands in endings for command in commands}

    def _beyond_a_lost_decision(self, lacking: Sequence[StuckCommit]) -> Iterator[StuckCommit]:
        """Yield the further saved groups that lack a commit which its deciding group lacks."""
        entries = [
            (role, sent, CommitAttempt(*attempt))
            for role, tables in (self._saved | self._running).items()
            for _, _, _, sent, _, attempt, _ in tables[tears.JOURNAL]
        ]
        decided = {attempt for _, sent, attempt in entries if sent}
        having = {(role, attempt) for role, _, attempt in entries}
        for commit in lacking:
            for other in () if commit.attempt in decided else commit.other_groups:
                if other in self._saved and (other, commit.attempt) not in having:
                    yield commit._replace(role=other)

    def _debt_span(self, debtor: str, creditor: str) -> range:
        """Return the numbers of the debts that may stay open. All lower ones count as logged."""
        incurred = cuts.incurred_count(self._saved[debtor], self._roles.index(creditor))
        end = max(incurred, cuts.logged_debts(self._saved[creditor], debtor).end)
        return range(min(self._endings[debtor, creditor], default=end), end)

    def new_tables(self, role: str, listed: Sequence[StuckCommit]) -> Tables:
        """Return the tables of a group that change. It will report the `listed` commits."""
        saved = self._saved[role]
        fitted = self._beside_running[role].new_tables()
        numbers: dict[int, int] = dict(fitted[cuts.INCURRED])
        lows: dict[str, int] = dict(fitted[cuts.LOWS])
        debts: list[tuple[Any, ...]] = [*fitted[cuts.DEBTS]]
        nothing = Command(TIME, "", Address(role), 0.0, ())
        for other, tables in self._others(role).items():
            group, span = self._roles.index(other), self._debt_span(role, other)
            numbers[group] = span.stop
            lows[other] = self._debt_span(other, role).start
            logged, endings = cuts.logged_debts(tables, role), self._endings[role, other]
            debts += (
                (group, number, span.start, tuple(endings.get(number, nothing)))
                for number in span
                if not logged.has(number)
            )
        ids = {attempt.id for attempt in self._ending_attempts(role)}
        doubts = (*stuck.doubtful_commits(fitted), *listed)
        # The commits that the group lacks are listed now, and must not look like a fork later.
        horizons = {(group, sent): debt for group, sent, debt in saved[tears.HORIZON]}
        for other in {other for one in self.torn if one.role == role for other in one.other_groups}:
            group = self._roles.index(other)
            horizons |= {(group, True): numbers[group], (group, False): lows[other]}
        # Nor may those that a running group lacks, whose horizon cannot move.
        lacked = {(one.role, one.attempt) for one in self.torn if one.role in self._running}
        for _, _, group, sent, debt, attempt, _ in saved[tears.JOURNAL]:
            if (self._roles[group], tuple(attempt)) in lacked:
                horizons[group, sent] = max(horizons.get((group, sent), 0), debt + 1)
        return {
            tears.HORIZON: [(*key, debt) for key, debt in horizons.items()],
            cuts.INCURRED: [*numbers.items()],
            cuts.LOWS: [*lows.items()],
            cuts.SEEN: [row for row in fitted[cuts.SEEN] if row[1] >= lows.get(row[0], 0)],
            cuts.DEBTS: debts,
            cuts.LOCKS: [row for row in saved[cuts.LOCKS] if row[1] in ids],
            stuck.HOLDERS: [row for row in saved[stuck.HOLDERS] if row[0] in ids],
            stuck.DOUBTS: [*{commit.attempt: commit.doubt_row for commit in doubts}.values()],
            **{name: [] for name in (stuck.OLD_LOCKS, cuts.QUEUE, tears.PARKED)},
        }

    def releases(self, role: str, later: Tables) -> dict[CommitAttempt, str]:
        """Return the outcomes with which a running group ends its locks: see `Tear.releases`."""
        ending = self._ending_attempts(role)
        return {
            attempt: outcome
            for part in self._beside_running.values()
            for attempt, outcome in part.releases(role, later).items()
            if attempt not in ending
        }
