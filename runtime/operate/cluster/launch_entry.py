"""`bloomish.launch`, which starts a `RunningCluster`.

    async with launch("programs/kvs.py") as cluster:
        async with cluster.connect("client-0") as node:
            ...

The supervisor is imported at the first use, so that `from bloomish import *` stays quick.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING

from bloomish.ir.errors import BloomishError
from bloomish.notation.cluster import Cluster
from bloomish.notation.program import ProgramMeta

if TYPE_CHECKING:
    from bloomish.runtime.operate.cluster.cluster import Restart, Routes, RunningCluster
    from bloomish.runtime.operate.cluster.launcher import Launcher
    from bloomish.targets.roles_and_nodes import Roles

log = logging.getLogger("bloomish.cluster")


class launch:
    """Run a target's nodes as processes of this machine: `async with launch(target) as cluster`.

    `target` is a TARGET, or the roles of a target that is already loaded. A program runs
    coordinated, unless `coordinate` is False. `mechanism` and `shards` are as `--with` and
    `--shards` of `bloomish run`.

    - `evaluator`: "auto", "engine" or "reference".
    - `data`: folder for durable tables. Without it they are in a temporary folder, until the end
      of the block. On Ray, they are then in memory.
    - `in_memory`: use no folder, so a node that dies loses its rows.
    - `trace`: file to write the trace to.
    - `cluster_file`: where to write a cluster file for `connect`. It is there while the nodes run.
      Without `tls`, the nodes admit only clients that have the secret in that file.
    - `tls`: folder of certificates.
    - `restart`: whether a node that dies is started again.
    - `report`: takes each message for the user; by default a warning is logged.
    - `check`: warn of outputs that need coordination, if the program runs as written.
    - `limits`: values that replace those of `network.context.Limits`.
    - `log_rows`: show rows in the output of the nodes. They may hold secrets.
    - `routes`: changes the addresses under which nodes reach each other, to put a proxy in between.
    """

    def __init__(
        self,
        target: str | Path | Roles,
        *,
        coordinate: bool | None = None,
        mechanism: str = "",
        shards: int = 1,
        evaluator: str = "auto",
        seed: int = 0,
        data: str | Path | None = None,
        in_memory: bool = False,
        trace: str | Path | None = None,
        cluster_file: str | Path | None = None,
        tls: str | Path | None = None,
        restart: Restart = "never",
        limits: Mapping[str, float] | None = None,
        report: Callable[[str], None] = log.warning,
        check: bool = True,
        launcher: Launcher | None = None,
        routes: Routes = lambda node, directory: directory,
        log_rows: bool = False,
    ) -> None:
        from bloomish.runtime.operate.cluster.cluster import (
            LaunchSettings,
            RunningCluster,
            roles_to_launch,
        )
        from bloomish.runtime.operate.cluster.launcher import LocalProcesses
        from bloomish.targets.roles_and_nodes import Roles
        from bloomish.targets.target_spec import TargetSpec

        if isinstance(target, (Cluster, ProgramMeta)):
            raise BloomishError(
                "launch() needs the name of a program, because each node is a process that "
                "imports it",
                fix='write `launch("path/to/file.py:Name")`. In a notebook, '
                "save the program with `%%writefile`; `check`, `coordinate` and `simulate` also "
                "take it from a cell",
            )
        if in_memory and data is not None:
            raise BloomishError("launch() has both `data` and `in_memory`", fix="remove one")
        if not isinstance(target, Roles):
            target = roles_to_launch(TargetSpec(str(target), coordinate, mechanism, shards), data)
        settings = LaunchSettings(
            evaluator,
            seed,
            _absolute_path(data),
            _absolute_path(trace),
            _absolute_path(cluster_file),
            _absolute_path(tls),
            restart,
            limits or {},
            report,
            check,
            launcher or LocalProcesses(),
            routes,
            log_rows,
            in_memory,
        )
        self._cluster = RunningCluster(target, settings)

    async def __aenter__(self) -> RunningCluster:
        await self._cluster.start()
        return self._cluster

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self._cluster.stop()


def _absolute_path(path: str | Path | None) -> Path | None:
    return None if path is None else Path(path).absolute()
