"""Stops the only replica of a group if its disk lacks cross-group commits that a peer has seen.

Such a disk is an older copy, or the group was founded anew.  It would confirm the cross-group
commands of other groups, which then forget them.  It would also give its own ones numbers that are
taken.  Commits would tear in silence, even if the latest disk came back afterwards.

So each handshake between two groups says how many such commands have passed.  A replica that is
behind exchanges no rows with that peer.  After a crash, it may only have to apply its log again.
It stops if it is still behind when a new command has passed its log.

A group of several replicas gets no such check, because its followers are often behind.
"""

from collections.abc import Mapping
from functools import partial
from typing import Any, cast

from bloomish import ir
from bloomish.ir.service_structure import SERVING
from bloomish.programs.serving.partitions import cuts
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.replica.peer_requests import REACH
from bloomish.runtime.node.status.service_status import serving_rows
from bloomish.runtime.store.store import Store

EXCHANGED = "exchanged"
"""The field of a handshake with two numbers: how many cross-group commands the peer's group has
sent to the own one, and how many it has confirmed.  Both are lower bounds."""
COUNTERS = (cuts.INCURRED, cuts.SEEN, cuts.LOWS)


class DebtGuard:
    """Compares the cross-group commands of one replica with what the other groups have seen."""

    def __init__(
        self,
        context: ConnectionContext,
        store: Store | None,
        partition: ir.Partition,
        evaluator: Evaluator,
    ) -> None:
        self._context = context
        self._store = store
        self._evaluator = evaluator
        self._roles = partition.roles
        own = role_name(context.address)
        self._others = {*partition.roles} - {own}
        is_alone = [*map(role_name, context.directory.nodes)].count(own) == 1
        self.is_checked = is_alone and partition.group > 0 and store is not None
        """Group 0 has checks of its own: see `group_0_history.py`."""
        self.has_rows = False
        """Whether the evaluator has the stored rows."""
        self._said: dict[str, tuple[int, int]] = {}
        """The peers that have seen more than this replica had, with their numbers."""

    def _rows(self, name: str) -> list[Any]:
        return serving_rows(self._evaluator, name.removeprefix(f"{SERVING}."))

    def _tables(self, *names: str) -> cuts.Tables:
        if self.has_rows:
            return {name: self._rows(name) for name in names}
        stored = self._store.lazy_rows() if self._store else {}
        return cast(cuts.Tables, {name: [*stored.get(name, ())] for name in names})

    @property
    def witnesses(self) -> list[str]:
        """The nodes that a starting replica should ask."""
        asks = self.is_checked and self._rows(cuts.SPREAD_OPERATIONS)
        nodes = self._context.directory.nodes if asks else ()
        return [node for node in nodes if role_name(node) in self._others]

    def handshake_fields(self, peer: str) -> dict[str, Any]:
        """Return what this node knows about the commands between its group and a peer's group."""
        if (role := role_name(peer)) not in self._others:
            return {}
        tables = self._tables(*COUNTERS, cuts.DEBTS)
        number = self._roles.index(role)
        unpaid = (row[1] for row in tables[cuts.DEBTS] if row[0] == number)
        paid = min(unpaid, default=cuts.incurred_count(tables, number))
        return {EXCHANGED: [cuts.logged_debts(tables, role).end, paid]}

    def _is_behind(self, peer: str) -> bool:
        role, (made, paid) = role_name(peer), self._said[peer]
        tables = self._tables(*COUNTERS)
        incurred = cuts.incurred_count(tables, self._roles.index(role))
        return incurred < made or cuts.logged_debts(tables, role).end < paid

    def on_handshake(self, peer: str, fields: Mapping[str, Any]) -> str:
        """Take note of a handshake.  Return why no rows may flow between the two, or ""."""
        if not (self.is_checked and EXCHANGED in fields and role_name(peer) in self._others):
            return ""
        made, paid = map(int, fields[EXCHANGED])
        self._said[peer] = made, paid
        if self._is_behind(peer):
            return f"{self._context.address} does not have its commits with {role_name(peer)} yet"
        del self._said[peer]
        return ""

    async def peer_with_forgotten_commits(self, transport: Transport) -> str:
        """Return a peer that has seen commits which this replica will never have, or ""."""
        said = dict(self._said)
        if not (said and await _has_caught_up(transport)):
            return ""
        self._said = {peer: self._said[peer] for peer in self._said if self._is_behind(peer)}
        return min((peer for peer in said if self._said.get(peer) == said[peer]), default="")


async def _has_caught_up(transport: Transport) -> bool:
    """Send a command through the log of the own node.  Return whether the node has applied it."""
    # These take long to import, and few nodes need them.
    from bloomish.runtime.client.client import RemoteNode, RequestFailed
    from bloomish.runtime.client.local_connection import local_connection

    node = RemoteNode(partial(local_connection, transport), REACH)
    try:
        await node.open()
        await node.calls.catch_up(REACH)
    except RequestFailed, TimeoutError:
        return False
    finally:
        await node.close()
    return True
