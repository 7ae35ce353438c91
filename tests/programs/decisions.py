"""What `coordinate` decides for every program, without any wording.

python -m tests.programs.decisions            writes the golden files anew
python -m tests.programs.decisions PATTERN    only for the programs whose names match

`decisions.txt` has the mechanisms of each plan.  `digests.txt` has the digest of the rules that
result, also for the programs of `tests/ordinary`.  Stores and plan files hold these rules.
A change that only moves code or rewords texts leaves both files as they are.
"""

import importlib
import pkgutil
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import bloomish.programs
import tests.programs
from bloomish import Claims, Cluster, Program, coordinate
from bloomish.analysis.check_pipeline import load_for_analysis
from bloomish.analysis.coordinate import Coordinated
from bloomish.analysis.coordination.plan.saved_plan import deployment_digest
from bloomish.ir.service_structure import is_uncompiled_service

GOLDEN = Path(__file__).parent.parent / "golden" / "coordinate" / "decisions.txt"
DIGESTS = GOLDEN.with_name("digests.txt")
ORDINARY = sorted(
    f"tests.ordinary.{path.parent.name}.{path.stem}:cluster"
    for path in (Path(__file__).parent.parent / "ordinary").glob("*/[a-z]*.py")
)

TOO_SLOW = (
    "tests.programs.worlds.ordering",
    "bloomish.programs.serving",
    "bloomish.programs.log.proof",
)
"""This module and these packages are left out. They contain a whole log, which is slow."""


def modules() -> Iterator[str]:
    """Yield the name of every module that may hold programs."""
    for package in (bloomish.programs, tests.programs):
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            is_test = module.name.rpartition(".")[2].startswith("test_")
            slow = f"{module.name}.".startswith(tuple(f"{name}." for name in TOO_SLOW))
            if not module.ispkg and not is_test and not slow:
                yield module.name


def targets() -> dict[str, type[Program] | Cluster]:
    """Return all clusters, and all programs, by their names in the golden file."""
    found: dict[str, type[Program] | Cluster] = {}
    for module in modules():
        for name, value in sorted(vars(importlib.import_module(module)).items()):
            own = isinstance(value, type) and value.__module__ == module
            own = own and not issubclass(value, Claims)
            if isinstance(value, Cluster) or (own and issubclass(value, Program)):
                found[f"{module.removeprefix('bloomish.')}:{name}"] = value
    return found


def target(name: str) -> type[Program] | Cluster:
    """Return the cluster or program with this name in the golden file."""
    module, _, attribute = name.partition(":")
    package = "bloomish." if module.startswith("programs.") else ""
    return getattr(importlib.import_module(package + module), attribute)


def decisions(made: Coordinated) -> list[str]:
    """Return one line for each decision about a program."""
    open_rules = {point.rule for point in made.after.unguarded}
    assert {refusal.rule for refusal in made.plan.refusals} == open_rules
    lines = [f"  status {made.before.status} -> {made.after.status}"]
    for one in made.plan.insertions:
        rules = ", ".join(sorted(one.rules))
        at = f"{', '.join(one.entries)} by ({', '.join(one.gate)})"
        lines.append(f"  {one.mechanism} at {one.role}: {rules}; entries {at}")
    return lines + sorted(f"  refused: {refusal.rule}" for refusal in made.plan.refusals)


def golden(file: Path = GOLDEN) -> dict[str, list[str]]:
    """Return the decisions in the golden file, by program."""
    found: dict[str, list[str]] = {}
    for line in file.read_text().splitlines():
        if line.startswith(" "):
            found[next(reversed(found))].append(line)
        else:
            found[line] = []
    return found


def digest(made: Coordinated) -> str:
    """Return the digest of the coordinated rules, as a plan file has it."""
    return deployment_digest(made.deployed.deployment)


def golden_digests() -> dict[str, str]:
    """Return the digests in the golden file, by program."""
    return dict(line.split() for line in DIGESTS.read_text().splitlines())


def _write(pattern: str = "") -> None:
    """Plan the programs that are new or match a pattern, and write both files."""
    names = [
        name
        for name, value in targets().items()
        if not any(
            is_uncompiled_service(program) for program, _ in load_for_analysis(value).programs
        )  # it has classes
    ]
    lines, digests = golden(), golden_digests()
    for name in (*names, *ORDINARY):
        if name not in digests or re.search(pattern, name):
            made = coordinate(target(name))
            lines[name], digests[name] = decisions(made), digest(made)
    GOLDEN.write_text("".join(f"{line}\n" for name in names for line in (name, *lines[name])))
    DIGESTS.write_text("".join(f"{name} {digests[name]}\n" for name in (*names, *ORDINARY)))


if __name__ == "__main__":
    _write(*sys.argv[1:])
