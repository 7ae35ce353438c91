"""Bugs planted in the protocols: programs whose text differs in one or two places.

A subclass can only add rules, so it cannot contain a wrong one. A bug is therefore a change of the
program's text. The campaign that the correct program passes must find it.
"""

import sys
import warnings
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path

from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from tests.programs.campaigns import Campaign

HERE = Path(__file__).parent
PROGRAMS = HERE.parents[2] / "programs"
WORLDS = HERE.parent / "worlds"
WORLD = "world"


@dataclass(frozen=True)
class Bug:
    """A bug: its name, the program, and the changes as pairs of correct and wrong text."""

    name: str
    program: str
    changes: Sequence[tuple[str, str]]
    breaks: str
    """The property that breaks."""
    seed: int = 0
    """The first seed, counted from 0, that shows the bug. The search begins there."""

    def copy_of(self, module: str) -> str:
        """Return the name of the copy of a module in which the bug has an effect."""
        return f"{module.replace('.', '_')}_with_{self.name.replace(' ', '_')}"


def found(campaign: Campaign, bug: Bug) -> int | None:
    """Return the first of 1,000 seeds that shows the bug.

    The seed that is known to show it comes first, so a search is needed only after a change.
    """
    for seed in (bug.seed, *range(1_000)):
        if bug.breaks in campaign.broken(seed):
            if seed != bug.seed:
                warnings.warn(f"{bug.name}: write down seed={seed}, to save a search", stacklevel=2)
            return seed
    return None


def telling_seeds(*bugs: Bug) -> list[int]:
    """Return the seeds that show these bugs.

    The correct program plays them, too. So its own tests notice if somebody makes the same mistake.
    """
    return sorted({bug.seed for bug in bugs})


def texts_with(bug: Bug) -> tuple[dict[str, str], set[str]]:
    """Return the texts of all programs, and the names of those that the bug has changed."""
    texts = {path.stem: path.read_text() for path in PROGRAMS.glob("*.py")}
    for folder in ("log", "protocols"):
        texts |= {f"{folder}.{p.stem}": p.read_text() for p in PROGRAMS.glob(f"{folder}/*.py")}
    changed = {bug.program}
    for right, wrong in bug.changes:
        module = bug.program if right in texts[bug.program] else "log.functions"
        assert right in texts[module], f"{bug.program}.py no longer has {right!r}"
        texts[module] = texts[module].replace(right, wrong)
        changed.add(module)
    return texts, changed


def planted(bug: Bug, world: str, folder: Path) -> SimulatedCluster:
    """Return the world (a module, or `module:cluster`) over the program with the bug."""
    texts, changed = texts_with(bug)
    name, _, cluster = world.partition(":")
    texts[WORLD] = (WORLDS / f"{name}.py").read_text()
    while more := {name for name in texts.keys() - changed if _imports(texts[name], changed)}:
        changed |= more  # what imports a changed program has to import the copy
    assert WORLD in changed
    for copied in changed:
        text = texts[copied]
        for program in changed:
            text = text.replace(_import(program), f"from {bug.copy_of(program)} import")
        (folder / f"{bug.copy_of(copied)}.py").write_text(text)
    sys.path.insert(0, str(folder))
    try:
        path = folder / f"{bug.copy_of(WORLD)}.py"
        return load_cluster(str(path) + (f":{cluster}" if cluster else ""))
    finally:
        sys.path.remove(str(folder))


def _import(program: str) -> str:
    return f"from bloomish.programs.{program} import"


def _imports(text: str, programs: Collection[str]) -> bool:
    return any(_import(program) in text for program in programs)
