"""What a user waits for after an edit, beside release 0.10.0 (`make build/released-0.10.0`).

Each figure is the processor time of whole processes.  The two checkouts take turns, each with
caches of its own.  Both get the same edits to a service of nine tables, and no edit is made twice.

`check` seeks counterexamples again for each operation that calls the edited function, so other
edits can take longer.

Measured on two busy cores of an AMD EPYC, each as the median of three edits:

- `check` takes 0.42 s after an edit of the function that computes a fee.
- A pytest run with one test on three replicas takes 1.4 s after an edit of a rule.
- `run --reload --api --replicas 1` takes 2.2 s after an edit of a rule.
"""

import logging
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import psutil

from benchmarks.row import Row, at_most, beside
from benchmarks.unit_tests import ROOT, Project

log = logging.getLogger(__name__)
RELEASED = ROOT / "build" / "released-0.10.0"
PEER = "bloomish 0.10.0"
SERVICE = ROOT / "benchmarks" / "programs" / "library.py"
TEST = """
import pytest
from bloomish import Refused, simulate
from library import cluster

@simulate(cluster, seeds=1, faults="none")
def test_the_last_copy_is_lent_once(run):
    root, ada, bo = (run.acting_as(user) for user in ("root", "ada", "bo"))
    book = root.ask("replica-0", "add_book", "Emma", 1).rows[0].book
    ada.ask("replica-0", "sign_up", "ada@example.org")
    bo.ask("replica-1", "sign_up", "bo@example.org")
    ada.ask("replica-1", "borrow", book)
    with pytest.raises(Refused, match="all_lent"):
        bo.ask("replica-2", "borrow", book)
"""
FUNCTION = ("min(days, ", "min(days, 1 + ")
"""An edit to the function that computes a late fee."""
RULE = ("timedelta(days=14", "timedelta(days=14 + 1")
"""An edit to the rule that lends a book."""
READY = "the console: "
"""What `bloomish run` prints when a version serves its API."""


def edit(project: Project, old: str, new: str) -> None:
    file = project.folder / SERVICE.name
    assert (text := file.read_text()).count(old) == 1
    file.write_text(text.replace(old, new))


def command_after_edit(
    project: Project, change: tuple[str, str], *words: str
) -> Callable[[], float]:
    """Return a function that makes an edit, and times a command.  The caches are warm by then."""

    def timed() -> float:
        edit(project, *change)
        return project.seconds("-m", *words)

    timed()
    return timed


@contextmanager
def reloading(project: Project, refused: list[float], *more: str) -> Iterator[Callable[[], float]]:
    """Yield a function that makes an edit, and times the reload.

    Meanwhile, it connects to the API ten times a second.  `refused` gets the time of each failure.
    """
    words = [sys.executable, "-m", "bloomish", "run", SERVICE.name, "--reload", "--api", "0", *more]
    output = project.folder / "run.txt"
    with output.open("w") as file:
        process = psutil.Popen(
            words,
            cwd=project.folder,
            env=project.environment,
            stdout=file,
            stderr=subprocess.STDOUT,
        )

    def used() -> float:
        """Return the time of all processes, with that of their children that have ended."""
        return sum(sum(one.cpu_times()[:4]) for one in (process, *process.children(recursive=True)))

    def wait_for_version(number: int, meanwhile: Callable[[], None]) -> None:
        deadline = time.monotonic() + 120
        while output.read_text().count(READY) < number:
            assert time.monotonic() < deadline, output.read_text()
            meanwhile()
            time.sleep(0.1)

    def connect() -> None:
        try:
            socket.create_connection(("127.0.0.1", port)).close()
        except ConnectionRefusedError:
            refused.append(time.monotonic())

    def timed() -> float:
        versions, before = output.read_text().count(READY), used()
        edit(project, *RULE)
        wait_for_version(versions + 1, connect)
        return used() - before

    try:
        wait_for_version(1, lambda: None)
        port = int(output.read_text().partition(f"{READY}http://127.0.0.1:")[2].partition("/")[0])
        yield timed
    finally:
        process.send_signal(signal.SIGINT)
        process.wait()


def in_turns(name: str, sides: Sequence[Callable[[], float]], turns: int, limit: float) -> Row:
    times = [[side() for side in sides] for _ in range(turns)]
    ours, theirs = map(median, zip(*times, strict=True))
    return beside(name, "s", ours, PEER, theirs, at_most=limit)


def run(quick: bool) -> Iterator[Row]:
    """Yield the figures, or none without the checkout of the release."""
    if not RELEASED.exists():
        log.warning("skipped: run `make build/released-0.10.0`")
        return
    turns = 1 if quick else 3
    files = {SERVICE.name: SERVICE.read_text(), "test_library.py": TEST}
    with TemporaryDirectory() as name, ExitStack() as stack:
        ours = Project(ROOT, Path(name, "ours"), files)
        theirs = Project(RELEASED, Path(name, "theirs"), files)
        check = ("bloomish", "check", SERVICE.name)
        sides = [command_after_edit(one, FUNCTION, *check) for one in (ours, theirs)]
        yield in_turns("check, after editing a function", sides, turns, 0.4)
        test = ("pytest", "-q", "-p", "bloomish.analysis.pytest_plugin")  # and no other plugin
        sides = [command_after_edit(one, RULE, *test) for one in (ours, theirs)]
        yield in_turns("the first test, after editing a rule", sides, turns, 0.6)
        refused: list[float] = []
        sides = [
            stack.enter_context(reloading(ours, refused, "--replicas", "1")),
            stack.enter_context(reloading(theirs, [])),
        ]
        yield in_turns("a reload of one replica, beside three", sides, turns, 0.65)
        yield at_most("refused during these reloads", "connections", len(refused), 0)
