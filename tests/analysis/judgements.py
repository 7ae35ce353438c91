"""What the analyzer says about many small programs, without any wording.

python -m tests.analysis.judgements      writes the golden file anew

The programs are near misses of every inference rule, and mutants of the micro-programs. A line has
the modes of the collections, the points of order, and the inference rules that took part.
"""

import random
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from bloomish.analysis.check_result import Report
from bloomish.analysis.report.text_report import render
from bloomish.ir.errors import ProgramError
from bloomish.notation.elaborate import Compiled
from bloomish.notation.printer import program_text
from tests.analysis.inferred import inferred
from tests.analysis.mutants import mutant
from tests.analysis.nearmiss.campaign import GENERATORS
from tests.analysis.nearmiss.shape import compiled

GOLDEN = Path(__file__).parent.parent / "golden" / "check" / "small_programs.txt"
PROGRAMS = 16
"""Programs per group."""
MUTANTS = tuple(f"mutants from {seed}" for seed in range(0, 20 * PROGRAMS, PROGRAMS))
GROUPS = (*GENERATORS, *MUTANTS)


def reports(group: str) -> Iterator[tuple[str, Report]]:
    """Yield the programs of a group, and what the analyzer says about each."""
    if group in MUTANTS:
        first = int(group.rpartition(" ")[2])
        for program in map(mutant, range(first, first + PROGRAMS)):
            yield program_text(program), inferred(program)
    else:
        yield from _near_misses(group)


def _near_misses(rule: str) -> Iterator[tuple[str, Report]]:
    found: dict[str, Report] = {}
    chance = random.Random(rule)
    while len(found) < PROGRAMS:
        text = chance.choice(GENERATORS[rule]).text(chance)
        try:
            made = compiled(text)
        except ProgramError, TypeError:  # not all fillings fit together
            continue
        data = made.program if isinstance(made, Compiled) else made.deployment
        found[text] = inferred(data)
    yield from found.items()


def judgement(report: Report) -> str:
    """Return what a report says, as one line."""
    modes = " ".join(f"{name}={mode}" for name, mode in report.modes.items())
    points = "".join(
        f"; {one.kind} at {one.rule} by ({', '.join(one.gate)}) from {one.source or '-'}"
        f" through {' '.join(hop.collection for hop in one.entry) or '-'} ({one.inference})"
        for one in report.points
    )
    steps = dict.fromkeys(step.rule for one in report.derivations for step in one.steps)
    return f"{modes}{points}; {' '.join(steps)}"


def is_worded(report: Report) -> bool:
    """Return whether each point of order and each step has a text, and no word is missing."""
    steps = [step for one in report.derivations for step in one.steps]
    told = [*(point.why for point in report.points), *(step.text for step in steps)]
    labels = [*(point.inference for point in report.points), *(step.rule for step in steps)]
    return all(told) and "None" not in " ".join(map(str, [*told, *labels, render(report)]))


@cache
def golden() -> dict[str, list[str]]:
    """Return the lines of the golden file, by group."""
    found: dict[str, list[str]] = {}
    for line in GOLDEN.read_text().splitlines():
        group, _, said = line.partition(": ")
        found.setdefault(group, []).append(said)
    return found


if __name__ == "__main__":
    GOLDEN.parent.mkdir(exist_ok=True)
    GOLDEN.write_text(
        "".join(f"{group}: {judgement(one)}\n" for group in GROUPS for _, one in reports(group))
    )
