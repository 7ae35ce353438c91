"""Where the stores of `bloomish restore` go: into folders, or to replicas that wait for them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import click

from bloomish.cli.progress import ProgressLine
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.beginning import require_waiting, send_stores

PATIENCE = 600.0
"""Seconds that replicas may take to start, and to load their stores."""


@contextmanager
def destination(
    file: ClusterFile, names: Sequence[str], data: str | None, send: bool
) -> Iterator[tuple[dict[str, Path], Callable[[str], None]]]:
    """Yield the stores' paths, and a function to call afterwards with the new identity."""
    if send == (data is not None):
        raise click.UsageError("Give either --data or --send.")

    def show(identity: str) -> None:
        for name, path in stores.items():
            click.echo(f"{name}: {path.parent}")

    def deliver(identity: str) -> None:
        with ProgressLine() as line:
            asyncio.run(send_stores(file, stores, identity, PATIENCE, line))

    if data is not None:
        stores = {name: Path(data.replace("{node}", name), f"{name}.sqlite") for name in names}
        yield stores, show
        return
    with ProgressLine() as line:
        asyncio.run(require_waiting(file, names, PATIENCE, line))
    with TemporaryDirectory() as folder:
        stores = {name: Path(folder, f"{name}.sqlite") for name in names}
        yield stores, deliver
