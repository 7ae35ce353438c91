"""The disk of a simulated node that is `replicated`: a group of storage nodes, with real failovers.

The storage nodes run in a world of their own, whose time passes only during a failover.  Then the
group takes the node's commits, its primary is cut off, and another member claims the next primary
term.  The old primary tries to go on.  The node restarts from the cells of the new primary.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.memoization import once_per_key
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.group.replicated_disk import GroupDisk
from bloomish.runtime.node.group.row_encoding import GONE, decode_cells
from bloomish.runtime.node.group.storage_program import (
    CLAIM,
    COMMIT,
    ROLE,
    STORED,
    VACANCY,
    LogHead,
    storage_program_for,
)
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.step.core import Writes
from bloomish.runtime.simulation.world.fault_schedule import SECOND, LinkFault
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster
from bloomish.runtime.simulation.world.simulated_disk import SimulatedDisk
from bloomish.runtime.simulation.world.virtual_network import VirtualNetwork

FAILOVER = SECOND
"""For how long the other nodes miss a replicated node whose primary has failed."""
STEP = SECOND // 50
"""The storage nodes run in steps of this time."""
STEPS = 3_000
"""The storage nodes get this many steps for each thing that they must do."""


class StorageWorld(Protocol):
    """What a group needs of the simulated world in which its storage nodes run."""

    now: int
    network: VirtualNetwork

    @property
    def nodes(self) -> Mapping[str, Any]:
        """The storage nodes, by name."""

    def run(self, until: int) -> None:
        """Let events happen until a virtual time."""

    def insert(self, node: str, collection: str, rows: Iterable[Row]) -> None:
        """Insert rows, as a client would."""

    def rows(self, node: str, collection: str) -> list[Row]:
        """Return the rows of a collection."""


def survives_a_fault(member: ClusterMember) -> bool:
    """Return whether a node is a group that keeps a majority without one member."""
    return member.group_size >= 3


def _storage_cluster(node: ClusterMember) -> SimulatedCluster:
    storage_node = storage_program_for(Version(node.program, node.externals))
    names = tuple(f"{ROLE}-{number}" for number in range(node.group_size))
    members = tuple(
        ClusterMember(name, storage_node.program, storage_node.externals) for name in names
    )
    return SimulatedCluster(node.node, members, {ROLE: names})


class SimulatedGroup(SimulatedDisk):
    """The group of one node.  `world_of` starts the world of its storage nodes."""

    def __init__(
        self, node: ClusterMember, seed: int, world_of: Callable[[SimulatedCluster], StorageWorld]
    ) -> None:
        super().__init__()
        self._node = node
        self._world_of = world_of
        self._chance = random.Random(f"group/{node.node}/{seed}")
        self._unsent: Writes = []
        """The synced writes that the storage nodes have not got yet."""
        self._primary: tuple[StorageWorld, str, GroupDisk] | None = None
        """The storage nodes, their primary, and its disk."""

    def sync(self) -> None:
        """Make all writes safe."""
        self._unsent += self._written
        super().sync()

    def stored_rows(self, program: ir.Program) -> dict[str, list[Row]]:
        """Let the primary fail.  Return the rows with which the next one starts the node."""
        if self._primary is None:
            key = ("keepers", self._node.group_size)
            world = self._world_of(
                once_per_key(program, key, partial(_storage_cluster, self._node))
            )
            self._primary = self._claim_primary_term(world, [*world.nodes])
        world, old, disk = self._primary
        writes, self._unsent = self._unsent, []
        middle = self._chance.randint(0, len(writes))
        for half in (writes[:middle], writes[middle:]):
            for packed in half:
                disk.apply(packed)
            disk.start_commit()
            _run_until(world, lambda: disk.on_log_applied(_log_head(world, old)))

        others = tuple(name for name in world.nodes if name != old)
        world.network.partitions.append(cut := LinkFault("partition", (old,), others, 0, 1 << 60))
        self._primary = _, new, next_disk = self._claim_primary_term(world, others)
        everything = tuple(
            (key, GONE, b"") for key, piece, _ in world.rows(old, STORED) if not piece
        )
        world.insert(old, COMMIT, [(disk.term, disk.commands + 1, everything, True)])
        world.network.partitions.remove(cut)
        _run_until(world, lambda: _log_head(world, old) == _log_head(world, new))
        empty: dict[str, list[Row]] = {name: [] for name in super().stored_rows(program)}
        return empty | {name: list(rows) for name, rows in (next_disk.rows() or {}).items()}

    def _claim_primary_term(
        self, world: StorageWorld, able: Sequence[str]
    ) -> tuple[StorageWorld, str, GroupDisk]:
        """Let the member claim whom the rules ask for it.  Return the new primary term."""
        _run_until(world, lambda: any(world.rows(name, VACANCY) for name in able))
        name = next(name for name in able if world.rows(name, VACANCY))
        ((term,),) = world.rows(name, VACANCY)
        incarnation = f"{name} {world.now}"
        world.insert(name, CLAIM, [(term, incarnation, 0)])
        _run_until(world, lambda: _log_head(world, name).life == incarnation)
        version = Version(self._node.program, self._node.externals)
        stored = world.rows(name, STORED)
        disk = GroupDisk(
            version,
            decode_cells(stored),
            _log_head(world, name).term,
            lambda row: world.insert(name, COMMIT, [row]),
            Path(name),
        )
        return world, name, disk


def _log_head(world: StorageWorld, name: str) -> LogHead:
    return LogHead.from_storage_node(world.nodes[name].evaluator)


def _run_until(world: StorageWorld, is_done: Callable[[], bool]) -> None:
    for _ in range(STEPS):
        if is_done():
            return
        world.run(world.now + STEP)
    raise BloomishError("a simulated group makes no progress", fix="report this as a bug")
