"""What an operator asks of a restore."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from pathlib import Path

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.programs.serving.partitions.stuck import StuckCommit
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.backup import ReplicaGroup
from bloomish.runtime.operate.continuous.restore_points import RestorePoint

Say = Callable[[str], None]


class RefusedLoss(BloomishError):
    """A restore would tear these `commits`, and the operator has not accepted that."""

    def __init__(self, what: str, fix: str, commits: Sequence[StuckCommit]) -> None:
        super().__init__(what, fix=fix)
        self.commits = commits


@dataclass(frozen=True)
class RestoreOrder:
    """An order to write the stores of some `groups`, from one state of each in the `sources`."""

    sources: Sequence[Path | RestorePoint]
    groups: Sequence[ReplicaGroup]
    running_cluster: ClusterFile | None = None
    """Where the other groups of a partitioned service run.  None if the cluster is a new one."""
    empty_groups: Collection[str] = ()
    """The groups that have no source, and begin without rows."""
    accepts_loss: bool = False
    """Whether a store may lack files, and a new cluster may lack a state of group 0."""
    accepts_torn: bool = False
    """Whether the groups may differ about commits."""
    rewinds_copies: bool = False
    """Whether group 0 may be older than the copied tables of the others."""
    new_salt: bool = False
    dry_run: bool = False
    """Whether to stop before the first change, at a node or in a data folder."""
    warn: Say = lambda text: None
    progress: Say = lambda text: None

    @property
    def files(self) -> list[Path]:
        """The file with which each source begins."""
        return [
            one if isinstance(one, Path) else one.folder.require_file(one.copy)
            for one in self.sources
        ]

    @property
    def roles(self) -> list[str]:
        """The roles of the groups that get new stores."""
        return [group.role for group in self.groups]

    @property
    def partition(self) -> ir.Partition:
        """The partition of the new program, which must have one."""
        service = self.groups[0].version.program.service
        assert service is not None and service.partition is not None
        return service.partition
