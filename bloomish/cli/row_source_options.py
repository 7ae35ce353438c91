"""The options that name a running node or a stopped store, for commands that read rows."""

import functools
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

import click

from bloomish.cli.timeout_options import NODE_TIMEOUT
from bloomish.ir.errors import BloomishError
from bloomish.ir.python_references import Externals
from bloomish.runtime.client.client import connect
from bloomish.runtime.client.dialer import declared_roles
from bloomish.runtime.inspect.query.row_source import RowSource, target_externals
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.cluster.command_client import as_client
from bloomish.targets.program_loading import Target, load
from bloomish.targets.roles_and_nodes import target_roles

CLUSTER = click.option("--cluster", "cluster_file", metavar="FILE", help="The cluster file.")
NODE = click.option(
    "--node",
    default="",
    metavar="NAME",
    help="A node or a role of the cluster, or HOST:PORT. By default any node that is ready.",
)
_STORE = click.option(
    "--store",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="The file of a stopped node, in the folder of `--data`.",
)
PROGRAM = click.option(
    "--program",
    metavar="TARGET",
    help="Where the program's Python functions are. By default the cluster file says it.",
)


@dataclass(frozen=True)
class ReadTarget:
    """The command line options that name the node or the store to read."""

    cluster_file: str | None = None
    node: str = ""
    store: Path | None = None
    program: str | None = None

    @property
    def names_node_or_store(self) -> bool:
        """Whether some option names a node or a store."""
        return bool(self.cluster_file or self.node or self.store)

    @cached_property
    def _parsed_cluster_file(self) -> ClusterFile | None:
        return ClusterFile.read(self.cluster_file) if self.cluster_file else None

    @cached_property
    def _target(self) -> Target | None:
        text = self.program or (
            self._parsed_cluster_file.spec.text if self._parsed_cluster_file else ""
        )
        return load(text) if text else None

    def connect(self) -> connect:
        """Return the connection to the node, which is not open yet."""
        file = self._parsed_cluster_file
        if file is None and ":" not in self.node:
            raise BloomishError(
                "no running node is named", fix="add `--cluster FILE`, or `--node HOST:PORT`"
            )
        if file is None or ":" in self.node:
            return as_client(self.node, tls=file.tls if file else None, wait=False)
        names = list(declared_roles(file.nodes))
        if not self.node and len(names) > 1:
            raise BloomishError(
                f"this cluster has several roles: {', '.join(names)}",
                fix=f"name a role or a node, as in `--node {names[0]}`",
            )
        return as_client(self.node, cluster=file.directory, tls=file.tls, wait=False)

    @asynccontextmanager
    async def open(self, any_group: bool = False) -> AsyncIterator[RowSource]:
        """Connect to the node, or read the store.

        For a partitioned service, `--node` must name a group, unless `any_group` is set.
        """
        if self.store is None:
            if not self.names_node_or_store:
                raise BloomishError(
                    "no node and no store is named",
                    fix="add `--cluster FILE`, `--node HOST:PORT` or `--store FILE`",
                )
            roles = declared_roles(
                self._parsed_cluster_file.nodes if self._parsed_cluster_file else ()
            )
            groups = roles.get(self.node or min(roles, default=""), [])
            if len(groups) > 1 and not any_group and (self.node or len(roles) == 1):
                raise BloomishError(
                    f"each of these roles has other rows: {', '.join(groups)}",
                    fix=f"name one, as in `--node {groups[0]}`; `bloomish call` finds the "
                    "group of a query itself",
                )
            async with self.connect() as node:
                yield await RowSource.of_node(node, lambda: self._externals(node.program))
            return
        if self.node:
            raise BloomishError("a store belongs to one node", fix="leave out `--node`")
        from bloomish.runtime.inspect.query.stopped_store import (
            open_stopped_store,  # a running node does not need it
        )

        source: RowSource = open_stopped_store(
            self.store, lambda: self._externals(source.program.name), self._rosters
        )
        yield self._with_source_positions(source)

    def _externals(self, name: str) -> Externals:
        return target_externals(self._target, name) if self._target else Externals()

    def _rosters(self, node: str) -> Mapping[str, Sequence[str]]:
        if self._parsed_cluster_file is None or self._target is None:
            return {}
        return target_roles(self._target, tuple(self._parsed_cluster_file.nodes)).rosters

    def _with_source_positions(self, source: RowSource) -> RowSource:
        """Return a store whose rules have source positions.

        A rule that is no longer in the program's file gets none.
        """
        programs = self._target.programs if self._target else ()
        now = {rule: rule for compiled in programs for rule in compiled.program.rules}
        rules = tuple(now.get(rule, rule) for rule in source.program.rules)
        return replace(source, program=replace(source.program, rules=rules))


def read_target_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--timeout`, and the options that name a node or a store, which become `place`."""

    @functools.wraps(command)
    def with_place(
        cluster_file: str | None, node: str, store: Path | None, program: str | None, **options: Any
    ) -> Any:
        return command(place=ReadTarget(cluster_file, node, store, program), **options)

    return CLUSTER(NODE(NODE_TIMEOUT(_STORE(PROGRAM(with_place)))))
