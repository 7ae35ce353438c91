"""Loading a service, and its unit tests, beside release 0.8.0 (`make build/released-0.8.0`).

Each figure is processor time.  The two checkouts take turns, each with caches of its own.  Both get
the hotel that the release has shipped, which has about 100 lines, with `from bloomish import *`.
"""

from __future__ import annotations

import logging
import os
import re
import resource
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks.row import Row, beside

log = logging.getLogger(__name__)
ROOT = Path(__file__).parent.parent
RELEASED = ROOT / "build" / "released-0.8.0"
PEER = "bloomish 0.8.0"
FURTHER_TESTS = 10
HEAD = """
import time
from datetime import date
from decimal import Decimal

import pytest
from bloomish import Cluster, Refused, simulate
from hotel import Hotel

@pytest.fixture(autouse=True)
def note_the_processor_time():
    yield
    with open("times", "a") as times:
        print(time.process_time(), file=times)
"""
TEST = """
@simulate(Cluster(hotel=Hotel * 1), seeds=1, faults="none")
def test_room_{room}_is_held_once(run):
    ada = run.acting_as("ada")
    ada.ask("hotel-0", "add_room", {room}, "single", Decimal(80))
    ada.ask("hotel-0", "register", "Ada", "ada@example.org")
    stay = ({room}, date(2030, 1, 1), date(2030, 1, 3), 60)
    assert ada.ask("hotel-0", "hold", *stay).rows[0].total == 160
    with pytest.raises(Refused):
        ada.ask("hotel-0", "hold", *stay)
"""


class Project:
    """A folder with the service and its tests, for one checkout of bloomish."""

    def __init__(self, checkout: Path, folder: Path) -> None:
        self._folder = folder
        self._environment = os.environ | {
            "PYTHONPATH": str(checkout),
            "PYTHONPYCACHEPREFIX": str(folder / "bytecode"),
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            "XDG_CACHE_HOME": str(folder / "cache"),
        }
        self._environment.pop("PYTHONDONTWRITEBYTECODE", None)
        shipped = (RELEASED / "programs" / "services" / "hotel.py").read_text()
        source, imports = re.subn(
            r"from bloomish import \(.*?\)", "from bloomish import *", shipped, flags=re.S
        )
        assert imports == 1
        folder.mkdir()
        (folder / "hotel.py").write_text(source)
        tests = (TEST.format(room=room) for room in range(1 + FURTHER_TESTS))
        (folder / "test_hotel.py").write_text(HEAD + "".join(tests))

    def _run_python(self, *arguments: str) -> None:
        command = [sys.executable, *arguments]
        done = subprocess.run(
            command, cwd=self._folder, env=self._environment, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stdout + done.stderr

    def seconds_to_load(self) -> float:
        """Return the processor time of a Python process that only runs the file of the service."""
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        self._run_python("hotel.py")
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

    def seconds_per_further_test(self) -> float:
        """Return the mean processor time of the tests after the first one, in one pytest run."""
        self._run_python("-m", "pytest", "-q", "test_hotel.py")
        times = self._folder / "times"
        first, *further = map(float, times.read_text().split())
        times.unlink()
        return (further[-1] - first) / len(further)


def run(quick: bool) -> Iterator[Row]:
    """Yield both figures, or none without the checkout of the release."""
    if not RELEASED.exists():
        log.warning("skipped: run `make build/released-0.8.0`")
        return
    turns = 1 if quick else 3
    with TemporaryDirectory() as name:
        projects = [Project(ROOT, Path(name, "ours")), Project(RELEASED, Path(name, "theirs"))]
        for project in projects:  # so that Python has compiled all modules
            project.seconds_to_load()
        loads = [[project.seconds_to_load() for project in projects] for _ in range(3 * turns)]
        ours, theirs = map(median, zip(*loads, strict=True))
        yield beside("load a service, with the star", "s", ours, PEER, theirs, at_most=0.33)
        tests = [[project.seconds_per_further_test() for project in projects] for _ in range(turns)]
        ours, theirs = map(median, zip(*tests, strict=True))
        yield beside("each further test, one replica", "s", ours, PEER, theirs, at_most=0.1)
