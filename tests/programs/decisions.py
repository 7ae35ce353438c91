"""What `coordinate` decides for every program, without any wording.

python -m tests.programs.decisions      writes the golden file anew

A change that only moves code or rewords texts leaves the file as it is.
"""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Iterator
from pathlib import Path

import bloomish.programs
import tests.programs
from bloomish import Cluster, Program, coordinate
from bloomish.analysis.checking import loaded
from bloomish.deprecated import MODULES
from bloomish.ir.errors import BloomishError
from bloomish.ir.service import is_source

GOLDEN = Path(__file__).parent.parent / "golden" / "coordinate" / "decisions.txt"


TOO_SLOW = ("tests.programs.worlds.ordering", "bloomish.programs.serving")
"""This module and this package are left out. Their programs contain a whole log, which is slow."""


def modules() -> Iterator[str]:
    """Yield the name of every module that may hold programs."""
    for package in (bloomish.programs, tests.programs):
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            is_test = module.name.rpartition(".")[2].startswith("test_")
            slow = module.name in TOO_SLOW or module.name.rpartition(".")[0] in TOO_SLOW
            if not module.ispkg and not is_test and not slow and module.name not in MODULES:
                yield module.name


def decisions(module: str) -> list[str]:
    """Return one line for each program of a module, and one for each decision about it."""
    lines = []
    for name, value in sorted(vars(importlib.import_module(module)).items()):
        own = isinstance(value, type) and value.__module__ == module
        if not isinstance(value, Cluster) and not (own and issubclass(value, Program)):
            continue
        if any(is_source(program) for program, _ in loaded(value).programs):
            continue  # a service has classes instead
        lines.append(f"{module.removeprefix('bloomish.')}:{name}")
        try:
            made = coordinate(value)
        except BloomishError:
            lines.append("  rejected")
            continue
        open_rules = {point.rule for point in made.after.unguarded}
        assert {refusal.rule for refusal in made.plan.refusals} == open_rules, lines[-1]
        lines.append(f"  status {made.before.status} -> {made.after.status}")
        for one in made.plan.insertions:
            rules = ", ".join(sorted(one.rules))
            at = f"{', '.join(one.entries)} by ({', '.join(one.gate)})"
            lines.append(f"  {one.mechanism} at {one.role}: {rules}; entries {at}")
        lines += sorted(f"  refused: {refusal.rule}" for refusal in made.plan.refusals)
    return lines


def golden() -> dict[str, list[str]]:
    """Return the decisions in the golden file, by module."""
    found: dict[str, list[str]] = {}
    module = ""
    for line in GOLDEN.read_text().splitlines():
        if not line.startswith(" "):
            module = line.partition(":")[0]
        found.setdefault(module, []).append(line)
    return found


if __name__ == "__main__":
    GOLDEN.write_text("".join(f"{line}\n" for module in modules() for line in decisions(module)))
