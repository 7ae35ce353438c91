"""Controls the network between the processes of a cluster, with a proxy for each pair of nodes.

    async with ProxyNetwork(nodes) as network, launch(target, routes=network.seen) as cluster:
        network.cut(fault)
        network.heal(fault)

Each node gets a directory in which the addresses of the other nodes are addresses of proxies.  Each
pair of nodes has a proxy of its own, so the network knows whose bytes it holds back.

A cut does not close connections, because a real network failure does not either.  Bytes wait in the
kernel, no node learns that a connection has ended, and new connections get no answer.  When the cut
heals, everything goes on where it was, and old messages arrive.

A lasting cut in one direction holds back only the connections that its sender opens.  Otherwise no
connection in the other direction would last either, because it needs acknowledgements.
"""

import asyncio
from collections.abc import Sequence
from types import TracebackType

from bloomish.runtime.network.node_directory import Directory, HostPort
from bloomish.runtime.simulation.world.fault_schedule import LinkFault

HOST = "127.0.0.1"


class ProxyNetwork:
    """The proxies between all nodes, and the current cuts."""

    def __init__(self, nodes: Sequence[str]) -> None:
        self._nodes = nodes
        self.directory = Directory()
        """The real addresses of the nodes."""
        self.cuts: list[LinkFault] = []
        self._proxies: dict[tuple[str, str], HostPort] = {}
        self._servers: list[asyncio.Server] = []
        self._connections: set[_ProxiedConnection] = set()

    async def _open_proxy(self, sender: str, receiver: str) -> None:
        server = await asyncio.get_running_loop().create_server(
            lambda: _ProxiedConnection(self, sender, receiver).near, HOST, 0
        )
        self._servers.append(server)
        name = server.sockets[0].getsockname()
        self._proxies[sender, receiver] = (str(name[0]), int(name[1]))

    def directory_for(self, node: str, directory: Directory) -> Directory:
        """Return the directory for one node: its own real address, and proxies for the others."""
        self.directory = directory
        places = {
            other: self._proxies.get((node, other), place)
            for other, place in directory.nodes.items()
        }
        return Directory(directory.cluster, places)

    def is_link_up(self, sender: str, receiver: str) -> bool:
        """Return whether no cut leads from the sender to the receiver now."""
        return not any(fault.blocks_direction(sender, receiver) for fault in self.cuts)

    def cut(self, fault: LinkFault) -> None:
        """Begin a cut."""
        self.cuts.append(fault)
        self._update_connections()

    def heal(self, fault: LinkFault) -> None:
        """End a cut; others may still separate the same nodes."""
        self.cuts.remove(fault)
        self._update_connections()

    def _update_connections(self) -> None:
        for connection in tuple(self._connections):
            connection.update_sides()

    def add_connection(self, connection: _ProxiedConnection) -> None:
        """Add a connection that a node has opened."""
        self._connections.add(connection)

    def remove_connection(self, connection: _ProxiedConnection) -> None:
        """Remove a connection whose two sides are closed."""
        self._connections.discard(connection)

    async def close(self) -> None:
        """Close all proxies and their connections."""
        for server in self._servers:
            server.close()
        for connection in tuple(self._connections):
            connection.abort()

    async def __aenter__(self) -> ProxyNetwork:
        for sender in self._nodes:
            for receiver in self._nodes:
                if sender != receiver:
                    await self._open_proxy(sender, receiver)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self.close()


class _ProxySide(asyncio.Protocol):
    """One side of a proxied connection: it receives what `source` writes for `target`."""

    transport: asyncio.Transport

    def __init__(self, connection: _ProxiedConnection, source: str, target: str) -> None:
        self.connection = connection
        self.source = source
        self.target = target
        self.made = False
        self.gone = False
        self.writable = True

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        self.made = True
        transport.pause_reading()
        self.connection.update_sides()

    def data_received(self, data: bytes) -> None:
        other = self.connection.other_side(self).transport
        if not other.is_closing():  # otherwise the data is lost, as with a dead process
            other.write(data)

    def pause_writing(self) -> None:
        self.writable = False
        self.connection.update_sides()

    def resume_writing(self) -> None:
        self.writable = True
        self.connection.update_sides()

    def connection_lost(self, exc: Exception | None) -> None:
        self.gone = True
        self.connection.update_sides()

    def apply_backpressure(self, other: _ProxySide) -> None:
        """Read from this side only while its data can reach the `other` side.

        If this side is closed, close the other side as soon as no cut separates them.
        """
        passes = self.connection.passes_bytes_of(self)
        if self.made and not self.gone:
            reading = passes and other.made and not other.gone and other.writable
            if reading != self.transport.is_reading():
                (self.transport.resume_reading if reading else self.transport.pause_reading)()
        if self.gone and passes and other.made and not other.gone:
            other.transport.close()


class _ProxiedConnection:
    """A connection through a proxy: `near` is the side of the node that opened it."""

    def __init__(self, network: ProxyNetwork, sender: str, receiver: str) -> None:
        self.network = network
        self.near = _ProxySide(self, sender, receiver)
        self.far = _ProxySide(self, receiver, sender)
        self._connecting: asyncio.Task[None] | None = None
        network.add_connection(self)

    def other_side(self, side: _ProxySide) -> _ProxySide:
        return self.far if side is self.near else self.near

    def passes_bytes_of(self, side: _ProxySide) -> bool:
        """Return whether no cut holds back what this side receives."""
        return not any(
            fault.blocks_direction(judged.source, judged.target)
            for fault in self.network.cuts
            for judged in [self.near if fault.is_lasting else side]
        )

    def update_sides(self) -> None:
        """Update both sides after a change of the connection.

        For example, a cut begins or ends, a side closes, or a buffer fills or drains.
        """
        if (
            self._connecting is None
            and self.near.made
            and not self.near.gone
            and self._is_open_both_ways()
        ):
            self._connecting = asyncio.get_running_loop().create_task(self._connect())
        self.near.apply_backpressure(self.far)
        self.far.apply_backpressure(self.near)
        over = self.far.gone or not (self.far.made or self._is_connecting())
        if self.near.gone and over:
            self.network.remove_connection(self)

    def _is_open_both_ways(self) -> bool:
        """Return whether both directions are open, which a new connection needs."""
        return self.passes_bytes_of(self.near) and self.passes_bytes_of(self.far)

    def _is_connecting(self) -> bool:
        return self._connecting is not None and not self._connecting.done()

    async def _connect(self) -> None:
        try:
            host, port = self.network.directory.find(self.near.target)
            await asyncio.get_running_loop().create_connection(lambda: self.far, host, port)
        except OSError:
            # The node does not listen, so the caller's connection ends too.
            self.near.transport.abort()
        else:
            if self.near.gone:
                self.far.transport.abort()

    def abort(self) -> None:
        """Close both sides at once."""
        if self._connecting is not None:
            self._connecting.cancel()
        for side in (self.near, self.far):
            if side.made:
                side.transport.abort()
