"""False alarms: how often the analyzer flags a program although no schedule changes its outcome.

A program counts as confluent if all explored schedules of several sets of arrivals end in one
outcome, and no race of it was replayed. Other arrivals might still show a difference, so the
measured share of false alarms is an upper bound.
"""

import random
from collections.abc import Iterator
from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.check_pipeline import analyse
from bloomish.analysis.check_result import Report
from bloomish.analysis.convergence.quiescence import QuiescenceAnalysis
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.ir.python_references import Externals
from bloomish.runtime.simulation.explore.check_with_counterexamples import add_races
from tests.analysis.mutants import NODES, arrivals, mutant
from tests.analysis.schedules import NODE, Judge, Run, disturbed, partitions, run

CEILING = 0.05
"""The share may fall below this and must not rise above."""
ROLES = ("node", "agent", "voter", "boss", "replica")
ROSTERS: dict[str, tuple[str, ...]] = dict.fromkeys(ROLES, NODES)
SAMPLE = 400
"""How many programs the benchmark and the test look at: the same ones, so that shares compare."""
SETS, SCHEDULES = 12, 5
MORE_SETS = 60
"""How many sets of arrivals a flagged program gets until it counts as confluent."""


@dataclass(frozen=True)
class Alarms:
    """The number of confluent programs, and the seeds of those that were flagged."""

    confluent: int
    wrong: tuple[int, ...]
    ceiling: float = CEILING

    @property
    def flagged(self) -> int:
        return len(self.wrong)

    @property
    def share(self) -> float:
        return self.flagged / self.confluent if self.confluent else 0.0


def false_alarms(programs: int, first: int = 0) -> Alarms:
    """Count the false alarms among the mutants of some seeds."""
    confluent, wrong = 0, []
    for seed in range(first, first + programs):
        program = mutant(seed)
        inference, report = analyse(program)
        sets = MORE_SETS if report.needs_coordination else SETS
        if not report.verdicts or not is_confluent(program, inference, report, seed, sets):
            continue
        if any(one.counterexample for one in add_races(report, program).verdicts):
            continue
        confluent += 1
        if report.needs_coordination:
            wrong.append(seed)
    return Alarms(confluent, tuple(wrong))


def is_confluent(
    program: ir.Program, inference: Inference, report: Report, seed: int, sets: int = SETS
) -> bool:
    """Return whether all explored schedules end in one outcome.

    Programs that fail or never come to rest do not count as confluent.
    """
    judge = Judge(inference, program, Externals())
    rng = random.Random(seed)
    something = False
    passing = _passing(inference, report)
    for _ in range(sets):
        rows = arrivals(program, inference.system.external_collections, rng)
        rows = [_with_constants(program, name, row, rng) for name, row in rows]
        outcomes = []
        for done in _runs(program, rows, rng):
            if done.failed or not done.quiet:
                return False
            outcomes.append(_outcome(judge, done, report, passing))
            something |= any(outcomes[-1].values())
        if any(outcome != outcomes[0] for outcome in outcomes):
            return False
    return something


def _runs(program: ir.Program, rows: list[tuple[str, tuple[object, ...]]], rng: random.Random) \
        -> Iterator[Run]:  # fmt: skip
    schedules = list(partitions(rows))
    rng.shuffle(schedules)
    for schedule in schedules[:SCHEDULES]:
        yield run(program, Externals(), schedule, rng, ROSTERS)
        yield run(program, Externals(), disturbed(schedule, rng), rng, ROSTERS)


def _with_constants(
    program: ir.Program, name: str, row: tuple[object, ...], rng: random.Random
) -> tuple[str, tuple[object, ...]]:
    """Put constants of the program into a row, so that it meets them; keys stay as they are."""
    columns = next(c.columns for c in program.collections if c.name == name)
    if any(column.key for column in columns[1:]) or program.assumptions:
        return name, row
    constants = sorted(
        {value for facts in program.facts for given in facts.rows for value in given}, key=repr
    )
    made = []
    for value, column in zip(row, columns, strict=True):
        alike = [one for one in constants if type(one) is type(value)]
        wanted = alike and column.type != ir.Plain("Address") and rng.random() < 0.5
        made.append(rng.choice(alike) if wanted else value)
    return name, tuple(made)


def _passing(inference: Inference, report: Report) -> frozenset[str]:
    """Return the collections whose rows are handed over, and do not stay."""
    system = inference.system
    rest = QuiescenceAnalysis(system)
    return frozenset(
        verdict.collection
        for verdict in report.verdicts
        if (verdict.kind == "output" and not system.is_live(verdict.collection))
        or (verdict.kind == "scratch" and rest.is_externally_triggered(verdict.collection))
    )


def _outcome(judge: Judge, done: Run, report: Report, passing: frozenset[str]) -> dict[str, object]:
    """Return for each verdict the rows handed out, or the final content."""
    found: dict[str, object] = {}
    for verdict in report.verdicts:
        name = verdict.collection
        if verdict.kind == "channel":
            found[name] = judge.merged(name, done.sent.get(name, set()))
        elif name in passing:
            ever = (row for contents in done.contents for row in contents[NODE, name])
            found[name] = judge.merged(name, ever)
        else:
            found[name] = done.contents[-1][NODE, name]
    return found
