"""Runs a user's file in a process of its own, which the server can end at any time.

Each worker is forked from a process that has imported bloomish, but no code of the user.  So a
worker starts in milliseconds, and knows nothing of an earlier version of any file.
"""

import asyncio
import multiprocessing
import multiprocessing.forkserver
import os
import signal
import threading
from collections.abc import AsyncGenerator
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path

from bloomish.editor.diagnostics_and_hovers import Findings

PRELOADED = ["bloomish.cli.main", "bloomish.editor.file_check"]
_processes = multiprocessing.get_context("forkserver")


def start_fork_server() -> None:
    """Start the process from which workers are forked."""
    # That process would import modules from its working folder, which may not be trusted.
    os.chdir("/")
    _processes.set_forkserver_preload(PRELOADED)
    multiprocessing.forkserver.ensure_running()


async def check_in_worker(
    path: Path, load_seconds: float, check_seconds: float
) -> AsyncGenerator[Findings]:
    """Yield the findings after loading a file, and then those of each later step.

    Raise TimeoutError if a step takes too long, and EOFError if the worker dies.  Closing the
    generator ends the worker, and the processes that it has started.
    """
    connection, workers_end = _processes.Pipe()
    worker = _processes.Process(target=_work, args=(path, workers_end))
    with connection:
        with workers_end:
            worker.start()
        assert worker.pid is not None
        try:
            await asyncio.wait_for(_readable(connection), load_seconds)
            while findings := connection.recv():
                yield findings
                await asyncio.wait_for(_readable(connection), check_seconds)
        finally:
            worker.kill()  # it may not have its own group yet
            with suppress(ProcessLookupError):
                os.killpg(worker.pid, signal.SIGKILL)


async def _readable(connection: Connection) -> None:
    loop = asyncio.get_running_loop()
    has_data = asyncio.Event()
    loop.add_reader(connection, has_data.set)
    try:
        await has_data.wait()
    finally:
        loop.remove_reader(connection)


def _work(path: Path, connection: Connection) -> None:
    from bloomish.editor.file_check import check_file  # the server itself needs no analysis

    os.setsid()
    os.set_inheritable(connection.fileno(), False)
    threading.Thread(target=_end_with_server, args=(connection,), daemon=True).start()
    for findings in check_file(path):
        connection.send(findings)
    connection.send(None)
    _end_with_server(connection)


def _end_with_server(connection: Connection) -> None:
    """Wait until the server closes the connection or dies.  Then end this group of processes."""
    connection.poll(None)
    os.killpg(0, signal.SIGKILL)
