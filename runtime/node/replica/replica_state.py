"""All that a core keeps about the logs of its node, and the work that their rules ask for."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.node.replica.backup_log_buffer import LogTail
from bloomish.runtime.node.replica.divergence_checksums import Checksums, Sums
from bloomish.runtime.node.replica.divergence_repair import RepairResult, Repairs, agreeing_majority
from bloomish.runtime.node.replica.erasure_tracking import ErasureTracker
from bloomish.runtime.node.replica.log_retention import LogRetention
from bloomish.runtime.node.replica.log_state import LogStateReader
from bloomish.runtime.node.replica.migration_dry_run import MigrationDryRun
from bloomish.runtime.node.replica.snapshot_sender import Snapshots

LOOK_EVERY = 0.5
"""Seconds between two checks of the logs: who the members are, and whether commands get through."""


class ServedRequests(NamedTuple):
    """What has come of the work that the rules ask for.  `StepResult` explains the fields."""

    again: bool
    may_have_skipped: bool
    called_off: Sequence[str]
    repaired: RepairResult | None


class ReplicaState:
    """The members, snapshots, checksums and repairs of one node.  A node may have no log."""

    def __init__(
        self,
        program: ir.Program,
        evaluator: Evaluator,
        stream: str,
        *,
        has_disk: bool,
        trial: MigrationDryRun | None,
    ) -> None:
        self.logs = LogStateReader(program, evaluator)
        self.checksums = Checksums(program, evaluator, has_disk)
        self.erasures = ErasureTracker(program, evaluator)
        self.tail = LogTail(program)
        self._absences = LogRetention(program, evaluator)
        self._repairs = Repairs(program, evaluator)
        self.snapshots = Snapshots(evaluator, stream)
        self.signals = self.snapshots.signals + self.checksums.signals + self._repairs.signals
        """The collections with which the rules ask the runtime for something."""
        self.is_serving = trial is not None
        """Whether `serve_requests` must follow the next tick, even if no signal has a row."""
        self.members: frozenset[str] = frozenset()
        """The members of the node's logs, as of the last check."""
        self.follows = False
        """Whether the node had logs and led none of them, when that was last checked."""
        self._program = program
        self._evaluator = evaluator
        self._has_disk = has_disk
        self._trial = trial
        self._looked = 0.0

    def record_commit(self, packed: Mapping[str, bytes]) -> None:
        """Take note of changes that go to the disk."""
        self.checksums.record_commit(packed)
        self._absences.record_commit(packed)
        self.erasures.record_commit(packed)
        self.tail.record_commit(packed)
        if not packed.keys().isdisjoint(self.logs.configurations):
            # Check the members at once, because after a restart nothing would say who has left.
            self._looked = -LOOK_EVERY

    def compare_checksums(self, others: Mapping[str, Mapping[str, Sums]]) -> bool:
        """Compare with the checksums of other members.  Return whether a repair needs a tick."""
        self.checksums.compare(others, self.members)
        return self.checksums.is_outvoted and self._repairs.begin_repair(
            agreeing_majority(self.checksums.sums, others, len(self.members))
        )

    def serve_requests(self, now: float, is_asked: bool) -> ServedRequests:
        """Do what the rules ask for: snapshots, checksums, trials of migrations, and repairs.

        `is_asked` says whether one of the `signals` has a row.
        """
        self.is_serving = is_asked or self._trial is not None
        again = self.snapshots.do_requested_work() | self.checksums.checksum_if_paused(now)
        if may_have_skipped := self.snapshots.has_stopped_receiving():
            self.tail.clear()
        called_off: Sequence[str] = ()
        if self._trial is not None:
            again |= self._trial.run_if_requested()
            called_off = self._trial.take_abort_reasons()
        if repaired := self._repairs.advance_repair(self.checksums):
            self.checksums = Checksums(self._program, self._evaluator, self._has_disk)
            # Start before the log reaches a pause that is planned already.
            self.checksums.start_if_due(now)
        return ServedRequests(again, may_have_skipped, called_off, repaired)

    def seconds_until_log_check(self, now: float) -> float:
        """Return the seconds until a tick must check the logs again."""
        return LOOK_EVERY - abs(now - self._looked)

    def check_logs(self, now: float) -> None:
        """Read who the members are, and whether commands get through."""
        self._looked = now
        self.logs.undecided_seconds(now)
        if self._has_disk and self.logs.prefixes:
            self._absences.update_awaited_members(now, self.checksums.tables)
        self.follows = self.logs.is_follower_only()
        self.members = self.logs.members()
