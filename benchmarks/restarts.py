"""A replica with a large table restarts: when is it ready, and how long is its slowest call then?

The peer is the same replica, if it builds each index only when a call reads it.

Half of the processor time for the indexes goes to Linux, which clears the new memory.  Turning huge
pages off does not help.

Measured on two idle cores of an AMD EPYC, with two million rows, four indexes, two of them sorted,
and one total.  The first answer comes 2.3 s after the start of the process, as the median of five.
The slowest call in the next minute takes 0.07 s.  If the replica builds each index at its first
use, these times are 1.3 s and 0.50 s.
"""

import logging
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import count
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

from benchmarks.data import BLOOMISH, TIMEOUT, Site
from benchmarks.programs.forum import AUTHORS, PRIME, SCATTER
from benchmarks.row import Row, beside
from bloomish import connect

log = logging.getLogger(__name__)
NAME, PEER = "replica-0", "indexes at first use"
AT_FIRST_USE = [
    sys.executable,
    "-c",
    "from bloomish.runtime.node import node; node.INDEXED_IN_ADVANCE = 2**60\n"
    "from bloomish.cli.main import main; main()",
]
AT_ONCE = 10_000
LONGEST_CALL = 0.1
DELETES_EVERY = 1_000
"""One round of calls in so many deletes all posts of an author."""


class _ForumSite(Site):
    program = Path(__file__).parent / "programs" / "forum.py"

    def put(self, name: str) -> None:
        with connect(name, cluster=self.file, timeout=TIMEOUT) as node:
            node.ask("fill", [], timeout=60)


def run(quick: bool) -> Iterator[Row]:
    """Yield both figures."""
    rows, turns, seconds = (100_000, 1, 2) if quick else (2_000_000, 5, 60)
    commands = (BLOOMISH, AT_FIRST_USE)
    with TemporaryDirectory() as folder, ExitStack() as stack:
        site = _ForumSite(Path(folder), stack)
        site.start(NAME)
        log.info("%s rows", f"{rows:,}")
        with connect(NAME, cluster=site.file) as node:
            for start in range(0, rows, AT_ONCE):
                node.ask("fill", [*range(start, start + AT_ONCE)], timeout=60)
        _restart(site, BLOOMISH)  # the first restart also has to read the journal
        restarts = [[_restart(site, command) for command in commands] for _ in range(turns)]
        ours, peer = map(median, zip(*restarts, strict=True))
        yield beside(f"restart until ready, {rows:,} rows", "s", ours, PEER, peer, at_most=1.5)
        slowest, numbers = [], count(rows)
        for command in commands:
            _restart(site, command)
            slowest.append(max(_calls(site, numbers, seconds)))
    (ours, call), (peer, _) = slowest
    name = f"the slowest call in the {seconds} s after a restart"
    target = f"<= {LONGEST_CALL}"
    yield Row(name, "s", ours, PEER, peer, ours / peer, target, ours <= LONGEST_CALL, call)


def _restart(site: Site, command: list[str]) -> float:
    """Return the seconds from the start of the process to its first answer."""
    log.info("a restart")
    site.stop(NAME)
    began = time.monotonic()
    site.start(NAME, command=command)
    return time.monotonic() - began


def _calls(site: Site, numbers: Iterator[int], seconds: float) -> Iterator[tuple[float, str]]:
    """Add posts, and find them with each query.  Yield the seconds and the name of each call."""
    log.info("calls for %d s", seconds)
    end = time.monotonic() + seconds
    with connect(NAME, cluster=site.file) as node:
        for turn in count():
            number = next(numbers)
            at, author = number * SCATTER % PRIME, number % AUTHORS
            calls: list[tuple[Any, ...]] = [
                ("fill", [number]),
                ("latest", author),
                ("between", at, at + 10),
                ("titled", f"Post number {number}"),
                ("written", author),
            ]
            if turn % DELETES_EVERY == 0:
                calls.append(("leave", author))
            for name, *arguments in calls:
                began = time.monotonic()
                answer = node.ask(name, *arguments, timeout=60)
                yield time.monotonic() - began, name
                if name not in ("fill", "leave") and not answer.rows:
                    raise RuntimeError(f"{name} does not find the post {number}")
            if time.monotonic() > end:
                return
