"""Insertion of seals: an answer waits until everybody who adds to it has finished.

A reducer counts the words that mappers send.  The count is right only when no more words can come.
So every mapper says when it has sent its last word, and how many there were.  The reducer's total
waits for this; all other rules go on as before.

`stream_producers.py` finds out which channels and inputs an answer depends on, and who can end
them.  `seal_granularity.py` decides in which parts they end, such as job by job.
`seal_rewriting.py` inserts the modules of `programs/protocols/sealing.py`.  `seal_description.py`
describes the result.

The end comes from outside: a client sends a row of the input `seal.end`, or of one that the program
declares by `assume("ends", ...)`.  Source: Alvaro et al., "Blazes: Coordination Analysis for
Distributed Programs" (ICDE 2014).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence, Set

from bloomish import ir
from bloomish.analysis.check_result import Point, Report
from bloomish.analysis.coordination.plan import InsertionRefusal, InsertionResult
from bloomish.analysis.coordination.seal.seal_description import seal_insertions
from bloomish.analysis.coordination.seal.seal_granularity import choose_partition_columns
from bloomish.analysis.coordination.seal.seal_rewriting import SealRewriter
from bloomish.analysis.coordination.seal.stream_producers import (
    NeedsEarlierSeal,
    SealTooFine,
    StreamAnalysis,
    Unsealable,
    WaitingRule,
)
from bloomish.analysis.coordination.shared_analyses import analysis_of
from bloomish.analysis.coordination.steps import plan_step
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import Inference, infer_modes
from bloomish.notation.cluster import CompiledCluster


def why_not_sealable(inference: Inference, report: Report, point: Point) -> str:
    """Return why a point cannot be sealed, or "" if it can be, now or after another point."""
    why = _sealing_obstacle(inference, point)
    if isinstance(why, NeedsEarlierSeal):
        others = (other for other in report.points if other.id != point.id)
        return (
            "" if any(_sealing_obstacle(inference, other) is None for other in others) else str(why)
        )
    return "" if why is None else str(why)


def too_fine_columns(inference: Inference, point: Point) -> frozenset[str]:
    """Return the columns of an earlier seal that make its parts too small for this point."""
    why = _sealing_obstacle(inference, point)
    return why.columns if isinstance(why, SealTooFine) else frozenset()


def _sealing_obstacle(
    inference: Inference, point: Point, coarse: Set[str] = frozenset()
) -> Unsealable | None:
    """Return what keeps a single point from being sealed."""
    try:
        _analyse_streams(inference, [point], coarse)
    except Unsealable as why:
        return why
    return None


def _analyse_streams(
    inference: Inference, points: Sequence[Point], coarse: Set[str]
) -> tuple[StreamAnalysis, list[WaitingRule]]:
    """Return the streams that these points depend on, divided into parts, and their questions.

    Raise Unsealable if one of them cannot be sealed.
    """
    survey = StreamAnalysis(inference)
    questions = []
    for point in points:
        question = survey.waiting_rule_for(point)
        questions.append(question)
        for node in question.streams:
            survey.analyse_stream(node)
    choose_partition_columns(survey.system, survey.contracts, survey.streams, questions, coarse)
    return survey, questions


def insert_seals(
    before: CompiledCluster,
    inference: Inference,
    report: Report,
    points: Sequence[Point],
    coarse: Set[str] = frozenset(),
) -> InsertionResult:
    """Insert seals for as many of these points as possible.

    Never divide a stream by a column named in `coarse`.  A point that depends on another point
    waits until that point is sealed.  The waiting point is refused only if no other point can be
    sealed now.
    """
    ready: list[Point] = []
    refusals: list[InsertionRefusal] = []
    later: list[InsertionRefusal] = []
    for point in points:
        why = _sealing_obstacle(inference, point, coarse)
        if why is None:
            ready.append(point)
        else:
            (later if isinstance(why, NeedsEarlierSeal) else refusals).append(
                _refusal(point, str(why))
            )
    if not ready:
        return InsertionResult(before, (), (*refusals, *later))
    survey, questions = _analyse_streams(inference, ready, coarse)
    splice = SealRewriter(before, survey, questions)
    rules = tuple((point.role, point.rule, point.kind) for point in ready)
    deployed = _seal.noted(before, splice.insert(), rules=rules, coarse=tuple(sorted(coarse)))
    refusals += _refusals_after_sealing(deployed, questions)
    return InsertionResult(deployed, tuple(seal_insertions(splice, questions)), tuple(refusals))


@plan_step("seals")
def _seal(
    deployed: CompiledCluster,
    system: AnalysisGraph,
    *,
    rules: tuple[tuple[str, str, str], ...],
    coarse: tuple[str, ...] = (),
) -> CompiledCluster:
    """Seal the streams of some rules, each given as its role, its name and its kind of point."""
    points = [
        Point("", kind, role, rule, "", ir.Span(), "", "", (), "", (), ())
        for role, rule, kind in rules
    ]
    survey, questions = _analyse_streams(infer_modes(system), points, {*coarse})
    return SealRewriter(deployed, survey, questions).insert()


def _refusal(point: Point, why: str) -> InsertionRefusal:
    return InsertionRefusal(point.id, point.rule, point.span, why)


def _refusals_after_sealing(
    deployed: CompiledCluster, questions: Iterable[WaitingRule]
) -> Iterator[InsertionRefusal]:
    """Yield a refusal for each question that depends on the schedule even with its seal."""
    conclusions = analysis_of(deployed.deployment).inference.conclusions
    flagged = {
        (conclusion.unit.role, conclusion.unit.rule.name): conclusion.findings
        for conclusion in conclusions
        if conclusion.findings
    }
    for question in questions:
        findings = flagged.get((question.unit.role, question.unit.rule.name))
        if findings:
            yield _refusal(question.point, f"it is flagged even if sealed: {findings[0].why}")
