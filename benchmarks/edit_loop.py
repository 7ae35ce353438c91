"""The start of a local cluster, and a cold plan, beside release 0.11.0.

Each figure is the processor time of whole processes.  The two releases take turns, each with caches
of its own.
"""

import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from shutil import rmtree
from statistics import median
from tempfile import TemporaryDirectory

import psutil

from benchmarks.earlier_release import environment_of
from benchmarks.row import Row, beside
from benchmarks.unit_tests import ROOT, Project

EARLIER = "0.11.0"
PROGRAMS = ROOT / "benchmarks" / "programs"
CLUSTER, PLANNED = "gateways.py", "file_system.py"


def run(quick: bool) -> Iterator[Row]:
    """Yield both figures."""
    files = {name: (PROGRAMS / name).read_text() for name in (CLUSTER, PLANNED)}
    files["puts.csv"] = "request,key,value\nfirst,k,v\n"
    with TemporaryDirectory() as name:
        sides = (("ours", ROOT), ("theirs", Path(environment_of(EARLIER)["PYTHONPATH"])))
        projects = [Project(checkout, Path(name, side), files) for side, checkout in sides]

        def in_turns(title: str, timed: Callable[[Project], float], turns: int, most: float) -> Row:
            times = [[*map(timed, projects)] for _ in range(1 if quick else turns)]
            ours, theirs = map(median, zip(*times, strict=True))
            return beside(title, "s", ours, f"bloomish {EARLIER}", theirs, at_most=most)

        for project in projects:  # this fills the caches of Python and of bloomish
            project.seconds("-m", "bloomish", "coordinate", CLUSTER, "--plan")
            until_first_answer(project)
        yield in_turns("ten nodes, until the first answer", until_first_answer, 5, 0.55)
        yield in_turns("a cold plan of the file system", cold_plan, 3, 0.4)


def until_first_answer(project: Project) -> float:
    """Start a new cluster, and return the time of all its processes when it answers."""
    rmtree(project.folder / "data", ignore_errors=True)
    words = "--coordinate --data data --feed gateway-0:put=puts.csv --watch gateway-0:done"
    with psutil.Popen(
        [sys.executable, "-m", "bloomish", "run", CLUSTER, *words.split()],
        cwd=project.folder,
        env=project.environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
    ) as process:
        try:
            assert b"first" in process.stdout.readline()
            # The last two times are those of the children that have ended.
            return float(sum(sum(one.cpu_times()[:4]) for one in (process, *process.children())))
        finally:
            process.send_signal(signal.SIGINT)


def cold_plan(project: Project) -> float:
    """Return the time of a plan and its rehearsal, with an empty cache."""
    rmtree(project.folder / "cache")
    return project.seconds("-m", "bloomish", "coordinate", PLANNED, "--plan")
