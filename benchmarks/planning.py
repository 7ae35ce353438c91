"""The time to plan a program, beside release 0.9.0 (`make build/released-0.9.0`).

The figures are processor time.  Beside a release, each is that of a whole process, and the two
sides take turns.

Measured on two cores of a Xeon at 2.0 GHz, each as the median of three processes.  The program has
15 rules, and gets a log and two queues.

- `coordinate --plan` takes 7.5 s with a warm cache of the solver.
- A node's first start takes 11.2 s with an empty cache, and 3.3 s with a saved plan.
- The plans of the 65 programs in `tests/ordinary` take 29 s in one process, and their rehearsals
  8.9 s.
"""

import logging
import shutil
from collections.abc import Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from time import process_time

from benchmarks.embedded import free_port
from benchmarks.row import Row, beside
from benchmarks.whole_checks import ROOT, python_seconds

log = logging.getLogger(__name__)
RELEASED = ROOT / "build" / "released-0.9.0"
PROGRAM = ROOT / "benchmarks" / "programs" / "rollout.py"
NODES = ("console-0", "canary-0", "agent-0", "agent-1", *(f"controller-{n}" for n in range(3)))
START = """
import sys, bloomish
with bloomish.join(sys.argv[1], name="controller-0", data=sys.argv[2]):
    pass
"""


def run(quick: bool) -> Iterator[Row]:
    """Yield the time of a plan, of a node's first start, and of rehearsals."""
    turns = 1 if quick else 3
    with TemporaryDirectory() as name:
        if RELEASED.exists():
            yield _plans(Path(name), turns)
        else:
            log.warning("skipped: run `make build/released-0.9.0`")
        yield _first_starts(Path(name), turns)
    yield _rehearsals(quick)


def _rehearsals(quick: bool) -> Row:
    """Plan and rehearse the ordinary programs of the tests, in this process."""
    from bloomish.analysis.check_pipeline import as_deployment
    from bloomish.analysis.coordinate import coordinate
    from bloomish.runtime.simulation.rehearsal.rehearse import rehearse

    planning = rehearsing = 0.0
    for file in sorted(ROOT.glob("tests/ordinary/*/[a-z]*.py"))[: 1 if quick else None]:
        original, began = as_deployment(file), process_time()
        made = coordinate(file)
        planned = process_time()
        rehearse(original, made.deployed, made.plan.unwritten_lines)
        planning += planned - began
        rehearsing += process_time() - planned
    return beside(
        "rehearsals of tests/ordinary", "s", rehearsing, "their plans", planning, at_most=0.5
    )


def _plans(folder: Path, turns: int) -> Row:
    words = ["-m", "bloomish", "coordinate", str(PROGRAM), "--plan"]
    sides = {ROOT: folder / "ours", RELEASED: folder / "theirs"}
    # The first turn fills the cache of the solver.
    _, *times = (
        [python_seconds(checkout, words, cache) for checkout, cache in sides.items()]
        for _ in range(1 + turns)
    )
    ours, theirs = map(median, zip(*times, strict=True))
    return beside("the plan of rollout.py", "s", ours, "bloomish 0.9.0", theirs, at_most=0.45)


def _first_starts(folder: Path, turns: int) -> Row:
    files = [_cluster_file(folder / side) for side in ("saved", "planning")]
    saving = ["-m", "bloomish", "coordinate", str(files[0].with_name(PROGRAM.name)), "--save-plan"]
    python_seconds(ROOT, saving, folder / "ours")

    def start(file: Path) -> float:
        with TemporaryDirectory() as empty:
            words = ["-c", START, str(file), f"{empty}/data"]
            return python_seconds(ROOT, words, Path(empty, "cache"), statuses=(0,))

    saved, planning = map(median, zip(*(map(start, files) for _ in range(turns)), strict=True))
    title = "a first start with a saved plan"
    return beside(title, "s", saved, "one that plans", planning, at_most=0.4)


def _cluster_file(folder: Path) -> Path:
    folder.mkdir()
    shutil.copy(PROGRAM, folder)
    nodes = "".join(f'{name} = "127.0.0.1:{free_port()}"\n' for name in NODES)
    file = folder / "cluster.toml"
    file.write_text(f'program = "{PROGRAM.name}"\ncoordinate = true\n[nodes]\n{nodes}')
    return file
