"""Lets a saved group go on beside running groups, although it lacks some of their commits.

The group gives up all that was under way, and takes no debt that was made before. The commits that
it lacks are listed as torn. Their writes are not replayed, because they were computed from rows
that the group's lost calls had changed.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from bloomish import Address
from bloomish.programs.serving.partitions import cuts, stuck
from bloomish.programs.serving.partitions.cuts import Tables
from bloomish.programs.serving.partitions.records import FINISH, CommitAttempt, Ending, Summary
from bloomish.programs.serving.partitions.stuck import StuckCommit
from bloomish.programs.serving.records import RETRY, TIME, UNKNOWN, Call, Command

JOURNAL, HORIZON, PARKED = "serving.journal_entry", "serving.journal_horizon", "serving.parked"
JOURNAL_TIME, JOURNAL_GROUP = 1, 2
"""The columns of `JOURNAL` that have the log's time, and the other group."""
TABLES = (*stuck.TABLES, cuts.QUEUE, HORIZON)
"""What a `Tear` reads beside `cuts.DEBT_TABLES` and the `JOURNAL` of the running groups."""


class Tear:
    """The saved group `role`, beside all `running` groups, which take no more debts from it.

    `is_abandoned` says that the group has been restored since it was saved. It may then have given
    one number to two different debts.
    """

    def __init__(
        self,
        roles: Sequence[str],
        role: str,
        saved: Tables,
        running: Mapping[str, Tables],
        is_abandoned: bool,
    ) -> None:
        self._roles, self._role, self._me = roles, role, roles.index(role)
        self._saved, self._running = saved, running
        self._is_abandoned = is_abandoned
        self.torn = sorted(
            {commit.attempt: commit for commit in self._lacking_commits()}.values(),
            key=lambda commit: (commit.time, commit.attempt),
        )
        """The commits that another group has, and that the saved one lacks."""
        self.forgetful_groups = [other for other in running if self._has_forgotten(other)]
        """The groups whose journals do not reach back to the saved state."""

    def _lacking_commits(self) -> Iterator[StuckCommit]:
        for other, tables in self._running.items():
            logged = cuts.logged_debts(self._saved, other)
            incurred = cuts.incurred_count(self._saved, self._roles.index(other))
            for _, time, group, sent, debt, attempt, summary in tables[JOURNAL]:
                if group == self._me and not (logged.has(debt) if sent else debt < incurred):
                    yield StuckCommit(
                        stuck.TORN, self._role, CommitAttempt(*attempt), Summary(*summary), time
                    )

    def _has_forgotten(self, other: str) -> bool:
        logged = cuts.logged_debts(self._saved, other)
        incurred = cuts.incurred_count(self._saved, self._roles.index(other))
        return any(
            not all(map(logged.has, range(logged.low, debt))) if sent else incurred < debt
            for group, sent, debt in self._running[other][HORIZON]
            if group == self._me
        )

    def _owed_endings(self, other: str) -> dict[int, Command]:
        """Return the endings that the saved group has made, and that another has not logged."""
        logged = cuts.logged_debts(self._running[other], self._role)
        return {
            number: command
            for group, number, _, fields in self._saved[cuts.DEBTS]
            for command in [Command(*fields)]
            if self._roles[group] == other and command.kind == FINISH and not logged.has(number)
        }

    def ending_attempts(self, other: str) -> set[CommitAttempt]:
        """Return the commits that the saved group has decided, and will still end in another."""
        return {*map(attempt_of, self._owed_endings(other).values())}

    def new_tables(self) -> Tables:
        """Return the tables of the saved group that change."""
        saved = self._saved
        numbers: dict[int, int] = dict(saved[cuts.INCURRED])
        lows: dict[str, int] = dict(saved[cuts.LOWS])
        debts: list[tuple[Any, ...]] = []
        nothing = Command(TIME, "", Address(self._role), 0.0, ())
        for other, tables in self._running.items():
            group, logged = self._roles.index(other), cuts.logged_debts(tables, self._role)
            numbers[group] = max(numbers.get(group, 0), logged.end)
            lows[other] = cuts.incurred_count(tables, self._me)
            endings = self._owed_endings(other)
            debts += (
                (group, number, logged.low, tuple(endings.get(number, nothing)))
                for number in range(logged.low, numbers[group])
                if not logged.has(number)
            )
        doubts = (*stuck.doubtful_commits(saved), *self._undecided_commits(), *self.torn)
        return {
            cuts.INCURRED: [*numbers.items()],
            cuts.LOWS: [*lows.items()],
            cuts.SEEN: [row for row in saved[cuts.SEEN] if row[0] not in self._running],
            cuts.DEBTS: debts,
            stuck.DOUBTS: [*{commit.attempt: commit.doubt_row for commit in doubts}.values()],
            **{name: [] for name in (cuts.LOCKS, stuck.HOLDERS, stuck.OLD_LOCKS)},
            **{name: [] for name in (cuts.QUEUE, PARKED)},
        }

    def _undecided_commits(self) -> Iterator[StuckCommit]:
        """Yield the commits with a lock in the saved group that may yet succeed, or may have."""
        queued = {id_ for tables in self._running.values() for *_, id_ in tables[cuts.QUEUE]}
        for commit, may_end in stuck.lock_holders(self._role, self._saved):
            is_forgotten = not {*commit.other_groups}.isdisjoint(self.forgetful_groups)
            if is_forgotten or (commit.attempt.id in queued and not may_end):
                yield commit._replace(state=stuck.UNLOCKED)

    def releases(self, other: str, later: Tables) -> dict[CommitAttempt, str]:
        """Return the outcome with which another group must end each commit with the saved one.

        Its `later` tables must have been read after those of all running groups. Otherwise a commit
        could lock keys here after the look, and reach the next group before the look at that one.
        """
        owed = self.ending_attempts(other)
        earlier = self._running[other]
        known = {row[:3] for name in (stuck.HOLDERS, stuck.DOUBTS) for row in earlier[name]}
        unlocked = (one for one in stuck.doubtful_commits(later) if one.state == stuck.UNLOCKED)
        commits = (*stuck.lock_holders(other, later), *((commit, False) for commit in unlocked))
        outcomes = {}
        for commit, may_end in commits:
            if self._role in commit.other_groups and commit.attempt not in owed:
                # Only the saved group could decide this commit, and it will not get it any more.
                is_dropped = commit.other_groups == [self._role] and commit.attempt in known
                has_failed = may_end or (is_dropped and not self._is_abandoned)
                outcomes[commit.attempt] = RETRY if has_failed else UNKNOWN
        return outcomes


def horizons(tables: Tables, group: int) -> dict[bool, int]:
    """Return from which debts on a journal has the endings that were sent to a group, or not."""
    return {sent: debt for other, sent, debt in tables.get(HORIZON, ()) if other == group}


def attempt_of(command: Command) -> CommitAttempt:
    """Return the attempt that a command of the kind `FINISH` ends."""
    ending = Ending(*command.body)
    return CommitAttempt(Call(*ending.call).id, ending.sender, ending.clock)
