"""The whole command `bloomish check`, beside that of release 0.7.0 (`make build/released`).

Each figure is processor time, with all imports.  The two checkouts take turns, each with a cache of
its own, and check the same files: those that the release has shipped.
"""

import os
import resource
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.row import Row, beside

ROOT = Path(__file__).parent.parent
RELEASED = ROOT / "build" / "released"
PEER = "bloomish 0.7.0"
PROGRAMS = ("bank.py", "register.py", "promotion.py", "book/chapter5/dynamo/system.py")
SERVICE, EDIT = "services/tracker.py", ('"no such issue"', '"unknown issue"')
"""A service, and a change of one rule that conflicts with no other."""
OTHERS = (
    *(f"services/{name}.py" for name in ("bank", "hotel", "shop", "tickets", "tpcc")),
    *(f"{name}.py" for name in ("closure", "kvs", "quorum", "two_phase_commit", "word_count")),
)


def seconds(checkout: Path, file: Path, cache: Path) -> float:
    """Return the processor time of one check."""
    return python_seconds(checkout, ["-m", "bloomish", "check", str(file)], cache)


def python_seconds(
    checkout: Path, words: Sequence[str], cache: Path, statuses: Sequence[int] = (0, 1)
) -> float:
    """Return the processor time of a Python process that imports bloomish from a checkout."""
    env = os.environ | {"PYTHONPATH": str(checkout), "XDG_CACHE_HOME": str(cache)}
    env.pop("PYTHONDONTWRITEBYTECODE", None)
    command = [sys.executable, "-P", *words]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(command, env=env, capture_output=True, text=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    assert done.returncode in statuses, done.stderr
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def in_turns(source: Path, edits: Sequence[tuple[str, str]] = ()) -> list[tuple[float, float]]:
    """Return our time and the release's with an empty cache, and then after each edit."""
    with TemporaryDirectory() as name:
        folder, text, times = Path(name), source.read_text(), []
        for old, new in (("", ""), *edits):
            assert old in text
            (file := folder / source.name).write_text(text := text.replace(old, new, 1))
            ours = seconds(ROOT, file, folder / "ours")
            times.append((ours, seconds(RELEASED, file, folder / "theirs")))
        return times


def compared(programs: Sequence[Path], service: Path, edit: tuple[str, str]) -> Iterator[Row]:
    """Yield the rows for some programs together, and for a service before and after an edit."""
    ours, theirs = map(sum, zip(*(in_turns(one)[0] for one in programs), strict=True))
    yield beside(f"check, {len(programs)} programs with races", "s", ours, PEER, theirs)
    names = (f"check, {service.name}", "the same after an edit", "the same without an edit")
    for name, (ours, theirs) in zip(names, in_turns(service, [edit, ("", "")]), strict=True):
        yield beside(name, "s", ours, PEER, theirs)


def rows() -> Iterator[Row]:
    """Yield the rows, or none without the checkout of the release."""
    if not RELEASED.exists():
        return
    shipped = RELEASED / "programs"
    for name in ("kvs.py", "services/bank.py"):  # so that Python has compiled all modules
        in_turns(shipped / name)
    yield from compared([shipped / name for name in PROGRAMS], shipped / SERVICE, EDIT)
    times = {name: in_turns(shipped / name)[0] for name in OTHERS}
    worst = max(times, key=lambda name: times[name][0] / times[name][1])
    ours, theirs = times[worst]
    title = f"check, the least gain among {len(OTHERS)} others"
    yield beside(title, "s", ours, PEER, theirs, at_most=1.2, note=worst)
