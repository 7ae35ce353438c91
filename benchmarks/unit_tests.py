"""Loading a service, and its unit tests, beside release 0.8.0 (`make build/released-0.8.0`).

Each figure is processor time.  The two checkouts take turns, each with caches of its own.  Both get
the hotel that the release has shipped, which has about 100 lines, with `from bloomish import *`.

Measured on two cores of a Xeon at 2.0 GHz: a process that loads the service takes 0.45 s, as the
median of nine.  In a pytest run, each test after the first takes 0.049 s, as the mean of ten.  Such
a test makes four calls, with one replica, one seed and no faults.
"""

import logging
import os
import re
import resource
import subprocess
import sys
from collections.abc import Iterator, Mapping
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
    """A folder with some files, for one checkout of bloomish."""

    def __init__(self, checkout: Path, folder: Path, files: Mapping[str, str]) -> None:
        self.folder = folder
        self.environment = os.environ | {
            "PYTHONPATH": str(checkout),
            "PYTHONPYCACHEPREFIX": str(folder / "bytecode"),
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            "XDG_CACHE_HOME": str(folder / "cache"),
        }
        self.environment.pop("PYTHONDONTWRITEBYTECODE", None)
        folder.mkdir()
        for name, text in files.items():
            (folder / name).write_text(text)

    def seconds(self, *arguments: str) -> float:
        """Run Python in the folder, and return its processor time."""
        command = [sys.executable, *arguments]
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        done = subprocess.run(
            command, cwd=self.folder, env=self.environment, capture_output=True, text=True
        )
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        assert done.returncode == 0, done.stdout + done.stderr
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def hotel_files() -> dict[str, str]:
    """Return the service and its tests."""
    shipped = (RELEASED / "programs" / "services" / "hotel.py").read_text()
    source, imports = re.subn(
        r"from bloomish import \(.*?\)", "from bloomish import *", shipped, flags=re.S
    )
    assert imports == 1
    tests = (TEST.format(room=room) for room in range(1 + FURTHER_TESTS))
    return {"hotel.py": source, "test_hotel.py": HEAD + "".join(tests)}


def seconds_per_further_test(project: Project) -> float:
    """Return the mean processor time of the tests after the first one, in one pytest run."""
    project.seconds("-m", "pytest", "-q", "test_hotel.py")
    times = project.folder / "times"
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
        sides = (("ours", ROOT), ("theirs", RELEASED))
        projects = [Project(checkout, Path(name, side), hotel_files()) for side, checkout in sides]
        for project in projects:  # so that Python has compiled all modules
            project.seconds("hotel.py")
        loads = [[project.seconds("hotel.py") for project in projects] for _ in range(3 * turns)]
        ours, theirs = map(median, zip(*loads, strict=True))
        yield beside("load a service, with the star", "s", ours, PEER, theirs, at_most=0.33)
        tests = [[*map(seconds_per_further_test, projects)] for _ in range(turns)]
        ours, theirs = map(median, zip(*tests, strict=True))
        yield beside("each further test, one replica", "s", ours, PEER, theirs, at_most=0.1)
