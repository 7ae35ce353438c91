"""Tries mutants that are whole files: write the file, build, and run the tests."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from tests.mutation.copies import environment
from tests.mutation.survivors import Mutant

Build = Callable[[Path], bool]
"""Builds a tree, and returns whether that was possible."""


def succeeds(command: Sequence[str], tree: Path) -> bool:
    """Run a command in a tree, and return whether it ends well."""
    done = subprocess.run(command, cwd=tree, env=environment(tree), capture_output=True)
    return done.returncode == 0


def judge(
    tree: Path,
    mutants: Iterable[tuple[Mutant, str]],
    build: Build,
    tests_succeed: Callable[[], bool],
) -> tuple[list[Mutant], int]:
    """Return the mutants that survive, and how many could be built and tried."""
    if not build(tree) or not tests_succeed():
        raise SystemExit("the tests fail without a mutant\nhelp: repair that first")
    survivors: list[Mutant] = []
    tried = 0
    for number, (mutant, text) in enumerate(mutants):
        file = tree / mutant.file
        right = file.read_text()
        file.write_text(text)
        # Python and cargo look at this time to see whether a file has changed.
        os.utime(file, (file.stat().st_mtime + number + 1,) * 2)
        if build(tree):
            tried += 1
            survivors += [mutant] if tests_succeed() else []
        file.write_text(right)
        print(f"\r{tried} tried, {len(survivors)} survived", end="", flush=True)
    return survivors, tried
