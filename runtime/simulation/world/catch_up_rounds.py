"""Lets simulated nodes fetch what they have missed: a driver of `node/catch_up/exchange.py`.

Real nodes always compare their shared tables.  Simulated ones begin to do so when a node of their
role joins, or has lost its disk.  Otherwise the rounds would repair gossip that the rules get
wrong.  In a coordinated cluster, they also begin when a restart has emptied a table that no rule
sends again.
"""

from collections.abc import Callable, Iterable, Sequence
from math import ceil, inf
from typing import Any, NamedTuple, Protocol

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.catch_up.exchange import Frames, Timing
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode

TIMING = Timing(period=0.5, patience=0.1)
HOLD = 2.0
"""The waits of the exchange, in seconds.  They are short, because a run is."""


class ComparingWorld(Protocol):
    """The parts of a `World` that the rounds need."""

    now: int
    nodes: dict[str, SimulatedNode]

    def at(self, time: int, event: Callable[..., None], *args: Any) -> None: ...


class WorldActions(NamedTuple):
    """What the rounds let a world do for a node."""

    reachable_nodes: Callable[[SimulatedNode, Iterable[str]], list[SimulatedNode]]
    send_frames: Callable[[SimulatedNode, Frames], None]
    merge_fetched_rows: Callable[[SimulatedNode], None]
    deliver: Callable[[SimulatedNode, str, Sequence[Row]], None]


def _mirrors(node: SimulatedNode) -> frozenset[str]:
    return frozenset(table.mirror for table in node.sharing.tables if table.mirror)


def _forgets_rows(node: SimulatedNode) -> bool:
    """Return whether a restart empties a table whose rows only a fetch brings back."""
    durable = {one.name for one in node.member.program.collections if one.durable}
    tables = node.sharing.tables
    return any(one.is_merged and not one.mirror and one.name not in durable for one in tables)


class CatchUpRounds:
    """The exchanges of all nodes of one world."""

    def __init__(self, world: ComparingWorld, actions: WorldActions, is_coordinated: bool) -> None:
        self._is_coordinated = is_coordinated
        self._actions = actions
        self._world = world
        self._comparing = set[str]()
        self._lost = set[str]()
        """The nodes that have lost their disks, and have not caught up since."""
        self._told = set[str]()
        self._held: dict[str, list[tuple[str, Sequence[Row]]]] = {}
        """The inserts that wait at each node that catches up."""
        self._next: dict[str, int] = {}

    def on_start(self, node: SimulatedNode, has_lost_disk: bool) -> None:
        """Begin the rounds of a node that starts, and those of its role if it lacks rows."""
        if not any(table.is_merged or table.awaited for table in node.sharing.tables):
            return
        if has_lost_disk:
            self._lost.add(node.name)
            self._told.discard(node.name)
        is_empty = has_lost_disk or (self._is_coordinated and _forgets_rows(node))
        for name in node.sharing.peers if is_empty else ():
            if name not in self._comparing:
                self._comparing.add(name)
                self._start(self._world.nodes[name], None)
        if is_empty or node.name in self._comparing:
            self._comparing.add(node.name)
            self._held[node.name] = []
            node.core.catch_up.unechoed = _mirrors(node)
            self._start(node, HOLD)

    def tell_to_fetch(self, node: SimulatedNode, peer: str) -> frozenset[str]:
        """Tell a peer that it may have missed rows.  Return the mirrors that it fetches."""
        if node.name not in self._comparing or peer not in node.sharing.peers:
            return frozenset()
        node.core.catch_up.on_missed(peer)
        self._wake(node, self._world.now)
        return _mirrors(node)

    def on_join(self, node: SimulatedNode) -> None:
        """Note that a node with an empty disk has never had another one."""
        self._lost.discard(node.name)

    def _start(self, node: SimulatedNode, hold: float | None) -> None:
        world = self._world
        exchange = node.core.catch_up
        exchange.is_reachable = lambda name: bool(self._actions.reachable_nodes(node, [name]))
        exchange.has_lost_disk = lambda: self._knows_of_loss(node)
        exchange.start(world.now / SECOND, TIMING, hold)
        self._next.pop(node.name, None)
        self._wake(node, world.now)

    def _knows_of_loss(self, node: SimulatedNode) -> bool:
        """Return whether a peer has told a node of its lost disk, as a real handshake does.

        Nobody tells a replica of a log.  If a peer is gone for good, an operator accepts the loss.
        """
        peers = node.sharing.peers
        if node.name not in self._lost or node.core.replica.logs.prefixes:
            return False
        if self._actions.reachable_nodes(node, peers):
            self._told.add(node.name)
        is_accepted = any(self._world.nodes[peer].never_returns for peer in peers)
        return node.name in self._told and not is_accepted

    def hold(self, node: SimulatedNode, collection: str, rows: Sequence[Row]) -> bool:
        """Keep an insert for later if its node is catching up.  Return whether it is."""
        if is_held := node.name in self._held and collection in node.inputs:
            self._held[node.name].append((collection, rows))
        return is_held

    def holds_timer(self, node: SimulatedNode, timer: str) -> bool:
        """Return whether a timer waits, because its node is catching up."""
        return node.name in self._held and timer in node.sharing.counts_at

    def receive(self, node: SimulatedNode, sender: str, frame: bytes) -> None:
        """Hand a message of the exchange to a node."""
        node.core.catch_up.receive(sender, frame, self._world.now / SECOND)
        self._wake(node, self._world.now)

    def _wake(self, node: SimulatedNode, time: int) -> None:
        if time < self._next.get(node.name, inf):
            self._next[node.name] = time
            self._world.at(time, self.step, node, node.incarnation)

    def step(self, node: SimulatedNode, incarnation: int) -> None:
        """Let a node do all that is due."""
        world = self._world
        if node.incarnation != incarnation or self._next.get(node.name) != world.now:
            return
        del self._next[node.name]
        exchange = node.core.catch_up
        now = world.now / SECOND
        while node.up and not (node.paused or node.stopped) and exchange.next_step() <= now:
            if frames := exchange.advance(now):
                self._actions.send_frames(node, [*node.commit(), *frames])
            if exchange.piece is not None:
                self._actions.merge_fetched_rows(node)
        if not node.up or node.stopped:
            return
        if node.name in self._held and not (node.paused or exchange.waits_for(now)):
            self._actions.send_frames(node, node.commit())
            self._lost.discard(node.name)
            for collection, rows in self._held.pop(node.name):
                self._actions.deliver(node, collection, rows)
        due = now + TIMING.patience if node.paused else exchange.next_step()
        self._wake(node, max(ceil(due * SECOND), world.now + 1))
