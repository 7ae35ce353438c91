"""`bloomish run --reload`: starts each saved version of a program in place of the one before.

Each version runs as a plain `bloomish run` on the same data, so a reload is an ordinary upgrade.
Python cannot forget a module, so even the check of a new version runs in a separate process.
This process holds the socket of the API, so a client that connects during a reload only waits.

At each reload, the nodes get new ports, which `--cluster FILE` writes into that file.  The console
keeps its secret.  Each version reads its `--feed` files anew.
"""

import gc
import json
import os
import signal
import socket
import subprocess
import sys
import sysconfig
import threading
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from textwrap import indent

import click

from bloomish.analysis.result_cache import PACKAGE
from bloomish.ir.errors import BloomishError
from bloomish.runtime.node.reload_environment import FOLDER, LISTENER
from bloomish.runtime.operate.cluster.cluster import require_generated_cluster_file
from bloomish.targets.target_spec import TargetSpec

LOOK = 0.1
"""Seconds between two checks of the files."""
Stamps = dict[str, tuple[int, int] | None]
"""For each file, when it was saved and its size; None if it is missing."""


def run_with_hot_reload(
    target: TargetSpec,
    arguments: Sequence[str],
    data: str | None,
    cluster_file: str | None,
    seconds: float | None,
    listener: socket.socket | None,
) -> int:
    """Run `bloomish run` with these arguments until a signal, anew after each change."""
    with TemporaryDirectory(prefix="bloomish-reload-") as folder:
        afresh = f"stop this command, and delete {data}" if data else "start this command again"
        data = data or f"{folder}/data"
        cluster_file = cluster_file or f"{folder}/cluster.toml"
        require_generated_cluster_file(Path(cluster_file))
        command = ["run", "--data", data, "--cluster", cluster_file, *arguments]
        deadline = time.monotonic() + seconds if seconds is not None else float("inf")
        os.environ[FOLDER] = folder
        try:
            return _Reloader(target, command, data, cluster_file, afresh, deadline, listener).run()
        finally:
            del os.environ[FOLDER]


@dataclass
class _Reloader:
    target: TargetSpec
    command: list[str]
    data: str
    cluster_file: str
    afresh: str
    """How the user gets rid of the data."""
    deadline: float
    listener: socket.socket | None
    stamps: Stamps = field(default_factory=dict)
    child: subprocess.Popen[bytes] | None = None
    status: int = 0
    """The exit status of the last version."""
    ended: threading.Event = field(default_factory=threading.Event)
    signal: int = 0

    def run(self) -> int:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, self._handle_signal)
        try:
            self._try_version()
            if not self.stamps:
                return self.status  # there is no file to wait for
            while not self.ended.wait(LOOK) and time.monotonic() < self.deadline:
                if changed := self._changed_files():
                    _print_notice(f"{', '.join(Path(file).name for file in changed)} changed")
                    self._try_version()
                elif self.child is not None and self.child.poll() is not None:
                    self.status = self.child.returncode
                    self.child = None
                    self._report_run_ended()
        finally:
            self._stop()
        return 128 + self.signal if self.signal else self.status

    def _handle_signal(self, number: int, frame: object) -> None:
        if self.signal and self.child is not None:
            self.child.send_signal(number)  # a second signal makes the child kill its nodes
        self.signal = number
        self.ended.set()

    def _changed_files(self) -> list[str]:
        """Return the files that were saved, once the editor has finished writing them."""
        now = _file_stamps(self.stamps)
        if now == self.stamps or self.ended.wait(LOOK) or now != _file_stamps(now):
            return []
        before, self.stamps = self.stamps, now
        return [name for name, stamp in now.items() if stamp != before[name]]

    def _try_version(self) -> None:
        """Start the saved version, unless it does not load or does not fit the stored data."""
        files, problem, is_refusal = self._check_in_subprocess()
        self.stamps = _file_stamps(files) | self.stamps
        if self.ended.is_set():
            return
        if not problem:
            if self.child is not None:
                _print_notice("the new version starts, and keeps the data")
            self._stop()
            # This file signals that a version is ready.
            require_generated_cluster_file(Path(self.cluster_file))
            Path(self.cluster_file).unlink(missing_ok=True)
            self.child = _spawn_module("bloomish", *self.command, listener=self.listener)
            self.status = 0
            return
        _print_notice(problem.replace(f"{Path.cwd()}{os.sep}", ""))
        if is_refusal:
            _print_notice(
                f"help: change the program as this says. To begin without rows, {self.afresh}"
            )
        if self.child is not None:
            _print_notice("the version before goes on")
        else:
            self.status = 2

    def _check_in_subprocess(self) -> tuple[list[str], str, bool]:
        runs = self.child is not None and Path(self.cluster_file).exists()
        spec = [self.target.text, self.target.coordinate, self.target.mechanism, self.target.shards]
        with TemporaryDirectory() as folder:
            report = Path(folder, "report.json")
            question = [spec, self.data, self.cluster_file * runs, str(report)]
            _spawn_module(__name__, json.dumps(question)).wait()
            if not report.exists():
                return [], "the new version has ended the process that loaded it", False
            files, problem, is_refusal = json.loads(report.read_text())
        return files, problem, is_refusal

    def _stop(self) -> None:
        if self.child is not None:
            self.child.terminate()
            status = self.child.wait()
            self.child = None
            self.status = 0 if abs(status) in (signal.SIGTERM, 128 + signal.SIGTERM) else status

    def _report_run_ended(self) -> None:
        _print_notice("the run has ended; saving a file starts it again")
        if self.status and not Path(self.cluster_file).exists():
            _print_notice(
                f"help: if the nodes refuse their data and you need none of it, {self.afresh}"
            )


def _spawn_module(
    module: str, *arguments: str, listener: socket.socket | None = None
) -> subprocess.Popen[bytes]:
    """Run a module in a child process.  Ctrl-C reaches only the parent, which ends the child."""
    command = [sys.executable, "-m", module, *arguments]
    passed = [listener.fileno()] if listener else []
    environment = os.environ | ({LISTENER: str(passed[0])} if passed else {})
    return subprocess.Popen(
        command, stdin=subprocess.DEVNULL, process_group=0, pass_fds=passed, env=environment
    )


def _print_notice(text: str) -> None:
    click.echo(f"bloomish: {text}", err=True)


def _file_stamps(files: Iterable[str]) -> Stamps:
    def file_stamp(file: str) -> tuple[int, int] | None:
        try:
            status = Path(file).stat()
        except OSError:
            return None
        return status.st_mtime_ns, status.st_size

    return {file: file_stamp(file) for file in files}


# --- the child process that checks a new version


def _why_cannot_start(target: TargetSpec, data: str, cluster_file: str) -> tuple[str, bool]:
    """Return why a version cannot start, and whether the data is the reason."""
    from bloomish.runtime.operate.cluster.cluster import roles_to_launch
    from bloomish.runtime.operate.upgrade_preview import preview_upgrade

    try:
        roles_to_launch(target, data)
    except BloomishError as error:
        return str(error), False
    try:
        found = preview_upgrade(target, cluster_file) if cluster_file else None
    except BloomishError:
        # No preview is possible, because the old nodes do not answer. The new nodes will refuse the
        # data themselves if they must.
        return "", False
    if found is None or not (found.refused or found.functions):
        return "", False
    renamed = (
        f"the tables have values of the old lattice {name}\n"
        "  help: put it back, and give the new one another name until the next reload"
        for name in found.functions
    )
    problems = "\n".join((*found.refused, *renamed))
    return f"this version cannot keep the data:\n{indent(problems, '  ')}", True


def _watched_files(target: TargetSpec, read: Iterable[str]) -> list[str]:
    """Return the user's files among those that were read, with the lock files beside them."""
    installed = [Path(sysconfig.get_path(name)).resolve() for name in ("stdlib", "purelib")]
    installed += (PACKAGE / name for name in ("bloomish", "analysis", "runtime", "programs"))
    paths = (Path(file).resolve() for file in read if file.endswith(".py"))
    own = [path for path in paths if "site-packages" not in path.parts]
    own = [path for path in own if path.is_file() and not any(map(path.is_relative_to, installed))]
    named = (Path(text) for text in (target.text, target.text.rpartition(":")[0]))
    own += (path.resolve() for path in named if path.is_file())
    return sorted({str(file) for path in own for file in (path, path.with_suffix(".plan.json"))})


def _main(question: str) -> None:
    spec, data, cluster_file, report = json.loads(question)
    target = TargetSpec(*spec)
    compiled = set[str]()

    def note_event(event: str, details: tuple[object, ...]) -> None:
        if event == "compile":  # a file with an error becomes no module
            compiled.add(str(details[1]))

    gc.disable()  # this process is short, and makes little garbage
    sys.addaudithook(note_event)
    sys.setrecursionlimit(3_000)  # walking an expression takes several frames per level
    found = _why_cannot_start(target, data, cluster_file)
    imported = (getattr(module, "__file__", None) or "" for module in list(sys.modules.values()))
    Path(report).write_text(json.dumps([_watched_files(target, {*compiled, *imported}), *found]))
    gc.freeze()  # otherwise Python collects garbage at exit


if __name__ == "__main__":
    _main(sys.argv[1])
