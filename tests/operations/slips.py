"""Runs an operator's command again and again, with a fault at each of its steps."""

import errno
import io
import os
import threading
from contextlib import redirect_stdout, suppress
from copy import copy
from functools import partial
from pathlib import Path

import pytest

from bloomish import BloomishError
from bloomish.cli.main import run
from bloomish.runtime.client.connection import NodeConnection
from bloomish.runtime.store.journal import Journal
from bloomish.runtime.store.store import Store

FULL = OSError(errno.ENOSPC, "No space left on device")


class Killed(SystemExit):
    """Ends a command at once, also inside an event loop."""


FAULTS = pytest.mark.parametrize("fault", [FULL, Killed()], ids=["full", "killed"])


def each_fault(fault, folder, command, every=1):
    """Run a command with a fault at its first step in a folder, then at its second, and so on.

    `command` gets the number of that step.  Yield it after each run, also after the successful one.
    A command that writes many files in the same way may get a fault only at `every` few steps.
    """

    def step(function, first, *more):
        path = Path(f"/proc/self/fd/{first}" if isinstance(first, int) else first)
        if path.resolve().is_relative_to(folder) and next(left, None) is None:
            if function is write:
                write(first, more[0][: len(more[0]) // 2])
            raise copy(fault)
        return function(first, *more)

    sync, rename, write = os.fsync, os.replace, Path.write_bytes
    for steps in range(0, 200, every):
        left, status = iter(range(steps)), None
        with pytest.MonkeyPatch.context() as patch, suppress(Killed):
            patch.setattr(os, "fsync", partial(step, sync))
            patch.setattr(os, "replace", partial(step, rename))
            patch.setattr(Path, "write_bytes", lambda path, content: step(write, path, content))
            status = command(steps)[0]
        yield steps
        if status == 0:
            assert steps > 1
            return
    pytest.fail("the command never succeeds")


def each_kill(command, is_done=lambda: False, fault=Killed, every=1):
    """Run a command that dies just after its first message to a node, then its second, and so on.

    Yield its result after each run: None if it was killed.  Stop when it has succeeded, or when a
    killed run has had the whole effect, so that `is_done()`.
    """
    send, thread = NodeConnection.send, threading.current_thread()

    def step(connection, *message):
        nonlocal sent
        if threading.current_thread() is not thread:  # a node, or a client of the test
            return send(connection, *message)
        sent += 1
        if sent <= last:
            send(connection, *message)
        if sent == last:
            raise fault

    for last in range(1, 1000, every):
        sent, result = 0, None
        with pytest.MonkeyPatch.context() as patch, suppress(Killed):
            patch.setattr(NodeConnection, "send", step)
            result = command()
        yield result
        if sent < last or is_done():
            assert last > 1 and (is_done() or result[0] == 0), result
            return
    pytest.fail("the command never succeeds")


def despite_kills(*words, every=1):
    """Kill a command after each of its messages in turn, until a run succeeds."""
    for _ in each_kill(partial(command, *words), every=every):
        pass


def each_full_disk(site, name, command, is_done=lambda: False):
    """Run a command while a node's disk fills at its first commit, then at its second, and so on.

    Start the node again, and yield the command's result.  Stop when it has succeeded, or when a
    failed run has had the whole effect, so that `is_done()`.
    """
    write, lock = Journal.write, threading.Lock()

    def step(journal, *commit):
        nonlocal left
        with lock:
            if is_running and journal.path.parent == site.folder / name and (left := left - 1) < 0:
                raise copy(FULL)
        write(journal, *commit)

    for commits in range(100):
        left, is_running = commits, True
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(
                Store, "can_lend_to_native_loop", False
            )  # the engine writes past `Journal`
            patch.setattr(Journal, "write", step)
            result = command()
        with lock:
            is_running = False
        if left < 0:
            with suppress(BloomishError):
                site.stop(name)
            site.start(name)
        yield result
        if result[0] == 0 or is_done():
            assert commits or left < 0
            return
    pytest.fail("the command never succeeds")


def command(*words, given=""):
    """Run a command with this standard input.  Return its exit status and its output."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(given.encode())))
        with redirect_stdout(io.StringIO()) as text:
            return run([*map(str, words)]), text.getvalue()


def files(folder):
    return {one: one.read_bytes() for one in folder.rglob("*") if one.is_file()}
