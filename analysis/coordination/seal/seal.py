"""Insertion of seals: an answer waits until everybody who adds to it has finished.

A reducer counts the words that mappers send.  The count is right only when no more words can come.
So every mapper says when it has sent its last word, and how many there were.  The reducer's total
waits for this; all other rules go on as before.

`streams.py` finds out which channels and inputs an answer depends on, and who can end them.
`partitions.py` decides in which parts they end, such as job by job.  `splice.py` inserts the
modules of `programs/protocols/sealing.py`.  `plan.py` describes the result.

The end comes from outside: a client sends a row of the input `seal.end`, or of one that the program
declares by `assume("ends", ...)`.  Source: Alvaro et al., "Blazes: Coordination Analysis for
Distributed Programs" (ICDE 2014).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence, Set

from bloomish.analysis.analysis_graph import AnalysisGraph
from bloomish.analysis.coordination.plan import Inserted, Refusal
from bloomish.analysis.coordination.seal.partitions import partition
from bloomish.analysis.coordination.seal.plan import insertions
from bloomish.analysis.coordination.seal.splice import Splice
from bloomish.analysis.coordination.seal.streams import (
    NotYet,
    Survey,
    TooFine,
    Unsealable,
    WaitingRule,
)
from bloomish.analysis.mode_inference import Inference, infer_modes
from bloomish.analysis.result import Point, Report
from bloomish.notation.cluster import CompiledCluster


def sealable(inference: Inference, report: Report, point: Point) -> str:
    """Return why a point cannot be sealed, or "" if it can be, now or after another point."""
    why = _hindrance(inference, point)
    if isinstance(why, NotYet):
        others = (other for other in report.points if other.id != point.id)
        return "" if any(_hindrance(inference, other) is None for other in others) else str(why)
    return "" if why is None else str(why)


def too_fine(inference: Inference, point: Point) -> frozenset[str]:
    """Return the columns of an earlier seal that make its parts too small for this point."""
    why = _hindrance(inference, point)
    return why.columns if isinstance(why, TooFine) else frozenset()


def _hindrance(
    inference: Inference, point: Point, coarse: Set[str] = frozenset()
) -> Unsealable | None:
    """Return what keeps a single point from being sealed."""
    try:
        _survey(inference, [point], coarse)
    except Unsealable as why:
        return why
    return None


def _survey(
    inference: Inference, points: Sequence[Point], coarse: Set[str]
) -> tuple[Survey, list[WaitingRule]]:
    """Return the streams that these points depend on, divided into parts, and their questions.

    Raise Unsealable if one of them cannot be sealed.
    """
    survey = Survey(inference)
    questions = []
    for point in points:
        question = survey.question(point)
        questions.append(question)
        for node in question.streams:
            survey.stream(node)
    partition(survey.system, survey.contracts, survey.streams, questions, coarse)
    return survey, questions


def insert_seals(
    before: CompiledCluster,
    inference: Inference,
    report: Report,
    points: Sequence[Point],
    coarse: Set[str] = frozenset(),
) -> Inserted:
    """Insert seals for as many of these points as possible.

    Never divide a stream by a column named in `coarse`.  A point that depends on another point
    waits until that point is sealed.  The waiting point is refused only if no other point can be
    sealed now.
    """
    ready: list[Point] = []
    refusals: list[Refusal] = []
    later: list[Refusal] = []
    for point in points:
        why = _hindrance(inference, point, coarse)
        if why is None:
            ready.append(point)
        else:
            (later if isinstance(why, NotYet) else refusals).append(_refusal(point, str(why)))
    if not ready:
        return Inserted(before, (), (*refusals, *later))
    survey, questions = _survey(inference, ready, coarse)
    splice = Splice(before, survey, questions)
    deployed = splice.insert()
    refusals += _still_flagged(deployed, questions)
    return Inserted(deployed, tuple(insertions(splice, questions)), tuple(refusals))


def _refusal(point: Point, why: str) -> Refusal:
    return Refusal(point.id, point.rule, point.span, why)


def _still_flagged(
    deployed: CompiledCluster, questions: Iterable[WaitingRule]
) -> Iterator[Refusal]:
    """Yield a refusal for each question that depends on the schedule even with its seal."""
    conclusions = infer_modes(AnalysisGraph(deployed.deployment)).conclusions
    flagged = {
        (conclusion.unit.role, conclusion.unit.rule.name): conclusion.findings
        for conclusion in conclusions
        if conclusion.findings
    }
    for question in questions:
        findings = flagged.get((question.unit.role, question.unit.rule.name))
        if findings:
            yield _refusal(question.point, f"it is flagged even if sealed: {findings[0].why}")
