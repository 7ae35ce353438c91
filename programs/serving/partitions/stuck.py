"""Finds the commits that need an operator, in the tables of `releases.py`."""

from typing import Any, NamedTuple

from bloomish.programs.serving.partitions.cuts import LOCKS, Tables
from bloomish.programs.serving.partitions.records import CommitAttempt, Summary

HOLDERS, OLD_LOCKS = "serving.lock_holder", "serving.old_lock"
DOUBTS = "serving.doubtful_commit"
TABLES = (LOCKS, HOLDERS, OLD_LOCKS, DOUBTS)
RELEASE_REQUEST, DISMISSAL_REQUEST = "serving.release_request", "serving.dismissal_request"
LOCKED, UNLOCKED, TORN = STATES = "locked", "unlocked", "torn"


class StuckCommit(NamedTuple):
    """A commit whose writes the group `role` lacks. `time` is a time of that group's log."""

    state: str
    role: str
    attempt: CommitAttempt
    summary: Summary
    time: float
    keys: tuple[Any, ...] = ()
    """The keys that it has locked."""

    @property
    def other_groups(self) -> list[str]:
        """The roles of its other groups, if they are known."""
        return [role for role in self.summary.groups if role != self.role]

    @property
    def is_rewound_change(self) -> bool:
        """Whether it stands for a write to a copied table that a restore has taken back."""
        return self.summary.operation.startswith(("put ", "delete "))

    @property
    def doubt_row(self) -> tuple[Any, ...]:
        """Its row in `DOUBTS`."""
        return (*self.attempt, self.role, tuple(self.summary), self.time, self.state == TORN)


def lock_holders(role: str, tables: Tables) -> list[tuple[StuckCommit, bool]]:
    """Return each commit that holds locks, and whether the group may end them by itself."""
    keys: dict[str, list[Any]] = {}
    for key, id_ in tables.get(LOCKS, ()):
        keys.setdefault(id_, []).append(key)
    return [
        (StuckCommit(LOCKED, role, attempt, Summary(*summary), time, (*keys[id_],)), may_end)
        for id_, sender, clock, summary, time, may_end in tables.get(HOLDERS, ())
        for attempt in [CommitAttempt(id_, sender, clock)]
    ]


def doubtful_commits(tables: Tables) -> list[StuckCommit]:
    """Return the commits that are torn, or that may turn out to be."""
    return [
        StuckCommit(TORN if torn else UNLOCKED, role, attempt, Summary(*summary), time)
        for id_, sender, clock, role, summary, time, torn in tables.get(DOUBTS, ())
        for attempt in [CommitAttempt(id_, sender, clock)]
    ]


def stuck_commits(role: str, tables: Tables) -> list[StuckCommit]:
    """Return the old locks that do not end by themselves, and the doubts; the oldest first."""
    old = {id_ for (id_,) in tables.get(OLD_LOCKS, ())}
    holders = (commit for commit, may_end in lock_holders(role, tables) if not may_end)
    found = [*(commit for commit in holders if commit.attempt.id in old), *doubtful_commits(tables)]
    return sorted(found, key=lambda commit: (commit.time, commit.attempt))
