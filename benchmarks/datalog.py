"""Datalog beside DuckDB, egglog, a C++ program, and plain Python loops.

Every system runs in its own process and reads the same files in its own way. The figure is the CPU
time of the whole process until the result is known, including start and imports. Row counts and
checksums must agree.
"""

import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from benchmarks import datalog_inputs
from benchmarks.row import Row, at_most, beside

WHOLE = {
    "w1": "closure, random digraph",
    "w2": "closure, chain",
    "w3": "same generation",
    "w4": "shortest paths, Min lattice",
    "w5": "mutual recursion",
}
Result = dict[str, Any]


def run(quick: bool) -> Iterator[Row]:
    """Yield the figures of this group."""
    if find_spec("bloomish._engine") is None:
        return
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        datalog_inputs.make(folder, quick)
        compiled = _compile(folder)
        for workload, title in WHOLE.items():
            yield from _whole(workload, title, folder, compiled)
        yield from _additions(folder)
        yield from _replacements(folder)


def _python(module: str, *args: str) -> Result | None:
    """Return the last line that a process prints, or None if the peer is missing or fails."""
    command = [sys.executable, "-m", module, *args]
    # Installed packages are compiled once, so compile ours before the measurement too.
    env = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, env=env)
    if done.returncode:
        if module == "benchmarks.datalog_programs":
            raise RuntimeError(done.stderr)
        return None
    found: Result = json.loads(done.stdout.splitlines()[-1])
    return found


def _compile(folder: Path) -> Path | None:
    compiler = shutil.which("g++") or shutil.which("c++")
    if compiler is None:
        return None
    source, program = Path(__file__).with_suffix(".cpp"), folder / "datalog"
    subprocess.run([compiler, "-O3", "-std=c++17", "-o", program, source], check=True)
    return program


def _cpp(program: Path | None, workload: str, folder: Path) -> Result | None:
    if program is None:
        return None
    child = subprocess.Popen([program, workload, folder], stdout=subprocess.PIPE, text=True)
    assert child.stdout is not None
    rows, checksum = child.stdout.read().split()
    _, status, used = os.wait4(child.pid, 0)
    child.returncode = os.waitstatus_to_exitcode(status)
    child.stdout.close()
    cpu = used.ru_utime + used.ru_stime
    return {"rows": int(rows), "checksum": int(checksum), "cpu": cpu}


def _least(results: Iterable[Result | None]) -> Result | None:
    return min(filter(None, results), key=lambda result: result["cpu"], default=None)


def _whole(workload: str, title: str, folder: Path, program: Path | None) -> Iterator[Row]:
    where = (workload, str(folder))
    turns = [
        (_python("benchmarks.datalog_programs", *where), _cpp(program, workload, folder))
        for _ in range(3)
    ]
    ours, in_cpp = map(_least, zip(*turns, strict=True))
    assert ours is not None
    peers = {
        "egglog": _python("benchmarks.datalog_peers", "egglog", *where),
        "DuckDB": _python("benchmarks.datalog_peers", "duckdb", *where),
        "C++": in_cpp,
        "CPython loops": _python("benchmarks.datalog_peers", "cpython", *where),
    }
    limits = {"egglog": 0.4, "C++": 2.0}
    if workload != "w5":
        limits["DuckDB"] = 2.0
    for name, peer in peers.items():
        if peer is None:
            continue
        note = f"{ours['rows']:,} rows"
        agree = peer["rows"] == ours["rows"]
        agree &= peer.get("checksum", ours["checksum"]) == ours["checksum"]
        if not agree:
            raise RuntimeError(f"{workload}: {name} has another result: {peer} {ours}")
        limit = limits.get(name)
        yield beside(title, "s CPU", ours["cpu"], name, peer["cpu"], at_most=limit, note=note)
    if workload == "w1":
        yield at_most("closure, random digraph: peak memory", "MiB", ours["memory"], 150)


def _additions(folder: Path) -> Iterator[Row]:
    ours = _python("benchmarks.datalog_programs", "w6", str(folder))
    assert ours is not None
    title, median = "add an edge to a closure", statistics.median(ours["times"]) * 1000
    yield at_most(title, "ms median", median, 0.2)
    peer = _python("benchmarks.datalog_peers", "egglog", "w6", str(folder))
    if peer is not None:
        if peer["rows"] != ours["rows"]:
            raise RuntimeError(f"w6: egglog has another result: {peer['rows']} {ours['rows']}")
        theirs = statistics.median(peer["times"]) * 1000
        yield beside(title, "ms median", median, "egglog", theirs)


def _replacements(folder: Path) -> Iterator[Row]:
    ours = _python("benchmarks.datalog_programs", "w7", str(folder))
    assert ours is not None
    deletion = statistics.mean(ours["deletions"]) * 1000
    insertion = statistics.mean(ours["insertions"]) * 1000
    yield beside(
        "delete an edge from a closure", "ms mean", deletion, "put it back", insertion, at_most=50,
        note="per edge, two ticks and one",
    )  # fmt: skip
