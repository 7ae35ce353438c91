"""Opens the connections of a client: to one node, or to any replica of a cluster."""

import asyncio
import random
from collections.abc import Collection, Iterable
from itertools import count, takewhile
from pathlib import Path

from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import GROUPS
from bloomish.runtime.client.connection import HandshakeLost, NodeConnection, Receiver
from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.client.parallel_dialing import best_connection
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.native_tls import load_tls_contexts
from bloomish.runtime.network.node_directory import (
    Directory,
    UnknownNode,
    parse_host_port,
    role_name,
)
from bloomish.runtime.network.reachability import connect_unless_peer_returns
from bloomish.runtime.network.tls import Credentials, CredentialsMissing

MISTAKES = (ValueError, UnknownNode, CredentialsMissing)
"""The errors that a later attempt to connect would only repeat."""
ONE_OF_MANY = 2.0
"""Seconds that a replica may take to answer, if there are others to try."""
OPERATOR = {"operator": True, "checksums": True}
"""The options in the HELLO of operators and replicas.

They ask for checksums, and to be admitted even if the node has reached its limit of clients.
"""


class Dialer:
    """Opens a client's connections, also after a loss.  It takes the arguments of `connect`.

    A `brief` connection does not learn the collections of the node, so it costs much less.
    """

    def __init__(
        self,
        address: str,
        cluster: Directory | str | Path | None,
        tls: Credentials | str | Path | None,
        timeout: float,
        brief: bool = False,
    ) -> None:
        self.hello_options = {"brief": brief}
        """What each connection asks for in its HELLO."""
        self._address = address
        self._cluster = cluster
        self._tls = tls
        self.timeout = timeout
        self.hopeless = False
        """Whether the last attempt has failed with an error that a retry would only repeat."""
        self.has_groups = False
        """Whether the address stands for all groups of a partitioned service."""
        self._last: NodeConnection | None = None
        self._file: ClusterFile | None = None
        """The cluster file, as it was when it could last be read."""

    @property
    def has_cluster(self) -> bool:
        """Whether this dialer knows the other nodes of the cluster."""
        return self._cluster is not None

    def for_role(self, role: str) -> Dialer:
        """Return a dialer for the replicas of a role in the same cluster."""
        other = Dialer(role, self._cluster, self._tls, self.timeout)
        other._file = self._file
        return other

    async def __call__(self, receiver: Receiver) -> NodeConnection:
        """Return a connection that a node has welcomed, or raise NodeUnavailable."""
        try:
            directory = self._directory()
            names = self._nodes_for_address(directory)
        except MISTAKES as fault:
            self.hopeless = True
            raise _connect_error(self._address, fault) from fault
        if directory is None or names == [self._address]:
            return await self._open_connection(directory, self._address, receiver, self.timeout)
        self._last = await self._connect_to_any_replica(directory, names, receiver)
        if self.has_groups and GROUPS not in self._last.welcome.result()["collections"]:
            self._last.close()  # the role names look like groups, but are none
            self.hopeless = True
            raise NodeUnavailable(_several_roles_message(sorted({*map(role_name, names)})))
        self._last.has_others = len(names) > 1
        return self._last

    def _directory(self) -> Directory | None:
        if self._cluster is None or isinstance(self._cluster, Directory):
            return self._cluster
        try:
            self._file = ClusterFile.read(self._cluster)
        except BloomishError, OSError:
            if self._file is None:  # else somebody is rewriting it, and the next attempt reads it
                raise
        self._tls = self._tls or self._file.tls
        return self._file.directory

    def _nodes_for_address(self, directory: Directory | None) -> list[str]:
        """Return the nodes that the address names: a node, a role, or a partitioned service.

        For a replicated node or role, return the members of its groups.
        """
        if directory is not None and self._address in directory.groups:
            return directory.process_names(self._address)
        if directory is None or directory.knows(self._address):
            return [self._address]
        roles = declared_roles(directory.nodes)
        if not self._address and len(roles) > 1:
            raise UnknownNode(_several_roles_message(roles))
        wanted = roles.get(self._address or min(roles, default=""), [])
        self.has_groups = len(wanted) > 1
        wanted = wanted or [self._address, f"{self._address}0"]  # a service may have one group
        named = [name for name in directory.nodes if role_name(name) in wanted]
        members = [name for name in directory.nodes if role_name(role_name(name)) in wanted]
        return named or members or [self._address]

    async def _connect_to_any_replica(
        self, directory: Directory, names: list[str], receiver: Receiver
    ) -> NodeConnection:
        """Connect to a replica that is ready, or else to one that answers.

        The replica of the last connection is preferred, because it knows the session.  If the
        client has given up that connection, any other replica that is ready is preferred.
        """
        last = self._last.node if self._last else ""
        has_given_up = self._last is not None and self._last.given_up
        random.shuffle(names)
        names.sort(key=lambda name: (name == last) == has_given_up)
        seconds = min(self.timeout, ONE_OF_MANY) if names[1:] else self.timeout
        faults = set[str]()
        hopeless = set[str]()

        async def try_node(name: str) -> NodeConnection | None:
            try:
                return await self._open_connection(directory, name, receiver, seconds)
            except NodeUnavailable as fault:
                faults.add(str(fault))
                if self.hopeless:
                    hopeless.add(name)
                return None

        preferred, avoided = ("", last) if has_given_up else (last, "")
        connection = await best_connection(names, try_node, preferred, avoided)
        if connection is None:
            self.hopeless = len(hopeless) == len(names)
            raise NodeUnavailable(", and ".join(sorted(faults)))
        return connection

    async def _open_connection(
        self, directory: Directory | None, address: str, receiver: Receiver, seconds: float
    ) -> NodeConnection:
        connection: NodeConnection | None = None
        cluster, name = (directory.cluster, address) if directory is not None else ("", "")
        options: dict[str, object] = {**self.hello_options, "timeout": self.timeout}
        if directory is not None and directory.secret:
            options["secret"] = directory.secret
        if address != self._address and "-" in role_name(address):  # it may be a member of a group
            options["hosted"] = True
        try:
            host, port = parse_host_port(address) if directory is None else directory.find(address)
            credentials = self._tls
            if credentials is not None and not isinstance(credentials, Credentials):
                credentials = Credentials.from_folder(credentials, "client")
            tls = (
                None
                if credentials is None
                else load_tls_contexts(credentials).client_context(native=False)
            )
            async with asyncio.timeout(seconds):
                connecting = asyncio.get_running_loop().create_connection(
                    lambda: NodeConnection(cluster, name, tls is not None, receiver, options),
                    host,
                    port,
                    ssl=tls,
                )
                _, connection = await connect_unless_peer_returns(connecting, host, port)
                assert connection is not None
                await connection.welcome
                return connection
        except asyncio.CancelledError:  # this says nothing about the next attempt
            if connection is not None:
                connection.abort()
            raise
        except BaseException as fault:
            self.hopeless = isinstance(fault, MISTAKES)
            if connection is not None:
                self.hopeless = connection.refused
                connection.abort()
            raise _connect_error(address, fault) from fault


def declared_roles(nodes: Iterable[str]) -> dict[str, list[str]]:
    """Map each role that a cluster declares to the role names in the addresses of its nodes.

    The groups of a partitioned service `bank` are the roles `bank0`, `bank1`, and so on.
    """
    named = {role_name(node) for node in nodes}
    found: dict[str, list[str]] = {}
    left = set(named)
    for role in sorted(named):
        stem = role.removesuffix("0")
        if (
            role in left
            and f"{stem}1" in left
            and stem != role
            and stem not in named
            and stem[-1:] != "-"
        ):
            found[stem] = [
                *takewhile(left.__contains__, (f"{stem}{attempt}" for attempt in count()))
            ]
            left -= {*found[stem]}
    return dict(sorted((found | {role: [role] for role in left}).items()))


def group_of_node(nodes: Iterable[str], name: str) -> list[str]:
    """Return the nodes of the partition group that has the node `name`, or else all `nodes`."""
    nodes = list(nodes)
    role = role_name(name)
    services = (groups for groups in declared_roles([*nodes, name]).values() if len(groups) > 1)
    if any(role in groups for groups in services):
        return [node for node in nodes if role_name(node) == role]
    return nodes


def _several_roles_message(roles: Collection[str]) -> str:
    return (
        f"this cluster has several roles: {', '.join(roles)}\n"
        f"  help: name one, as in `connect({min(roles)!r}, cluster=...)`"
    )


def _connect_error(address: str, fault: BaseException) -> BaseException:
    """Return the error that the caller sees when connecting has failed."""
    if isinstance(fault, TimeoutError):
        return NodeUnavailable(f"{address} does not answer")
    if isinstance(fault, (UnknownNode, CredentialsMissing)):
        return NodeUnavailable(str(fault))
    if isinstance(fault, OSError):
        error = HandshakeLost if isinstance(fault, ConnectionResetError) else NodeUnavailable
        return error(f"cannot reach {address}: {fault}")
    if isinstance(fault, ValueError):
        return NodeUnavailable(str(fault), fix="pass host:port, or a node's name and cluster=FILE")
    return fault
