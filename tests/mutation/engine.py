"""Mutants of the engine, made by cargo-mutants.

The tests in Python judge them, because these compare the engine with the reference evaluator.
"""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.mutation.copies import COPY, fresh_copy
from tests.mutation.files import judge, succeeds
from tests.mutation.forks import Forks
from tests.mutation.survivors import Mutant, Wanted

CRATE = "runtime/engine"
MODULE = "bloomish/_engine.abi3.so"
CORE = ("engine", "tick", "stage", "exec", "atoms", "maintain", "aggregate", "lattice")
"""The files that decide what a tick derives.  Any other file is tried if it is named."""
TARGET = COPY.with_name("mutation-engine")
"""Where cargo keeps what it has built, also for the next run."""
WITHOUT_ENGINE = "not [reference and not permuting and not quiet and not generator"
"""Leaves out tests that only concern the reference evaluator."""


def run(
    place: str, tests: Sequence[str], sample: slice, wanted: Wanted
) -> tuple[list[Mutant], int]:
    """Try the mutants of a file, or of `CORE`.  Return the survivors, and how many were tried."""
    tree = fresh_copy()
    _name_results(tree / CRATE / "src")
    # If the process that forks could load an engine, its forks would never see a mutant.
    (tree / MODULE).write_bytes(b"")
    judges = Forks(tree, [*tests, "-k", WITHOUT_ENGINE])
    if judges.succeed():
        raise SystemExit("the tests pass with a broken engine\nhelp: name tests that use it")
    chosen = [(one, text) for one, text in _mutants(tree, place, sample) if wanted(one)]
    return judge(tree, chosen, _build, judges.succeed)


def _name_results(source: Path) -> None:
    """Call results `Result`, so that cargo-mutants knows what else a function may return."""
    for path in source.rglob("*.rs"):
        path.write_text(path.read_text().replace("-> Run<", "-> crate::named::Result<"))
    with (source / "lib.rs").open("a") as crate:
        crate.write("mod named { pub type Result<T> = crate::execution::exec::Run<T>; }\n")


def _mutants(tree: Path, place: str, sample: slice) -> Iterator[tuple[Mutant, str]]:
    """Yield mutants, each with the text of its file."""
    names = CORE if place == CRATE else [Path(place).stem]
    part = [f"--file=src/**/{name}.rs" for name in names]
    listing = ["cargo", "mutants", "--list", "--json", "--diff", *part]
    listed = subprocess.run(listing, cwd=tree / CRATE, stdout=subprocess.PIPE, check=True)
    for one in json.loads(listed.stdout)[sample]:
        file = f"{CRATE}/{one['file']}"
        start, end = one["span"]["start"], one["span"]["end"]
        lines = (tree / file).read_text().splitlines(keepends=True)
        first, last = lines[start["line"] - 1], lines[end["line"] - 1]
        changed = first[: start["column"] - 1] + one["replacement"] + last[end["column"] - 1 :]
        text = "".join([*lines[: start["line"] - 1], changed, *lines[end["line"] :]])
        diff = one["diff"].replace(" /* ~ changed by cargo-mutants ~ */", "")
        yield Mutant.of_diff(file, start["line"], diff), text


def _build(tree: Path) -> bool:
    """Build the engine with little optimisation, and put it into the tree."""
    cargo = ["cargo", "build", "--features", "extension-module", "--target-dir", str(TARGET)]
    quick = ["--config", "profile.dev.debug=false", "--config", "profile.dev.opt-level=1"]
    if not succeeds([*cargo, *quick, "--manifest-path", f"{CRATE}/Cargo.toml"], tree):
        return False
    module = tree / MODULE
    module.unlink(missing_ok=True)
    os.link(TARGET / "debug" / "lib_engine.so", module)
    return True
