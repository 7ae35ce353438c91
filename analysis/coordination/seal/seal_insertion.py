"""Insertion of seals: an answer waits until everybody who adds to it has finished.

A reducer counts the words that mappers send.  The count is right only when no more words can come.
So every mapper says when it has sent its last word, and how many there were.  The reducer's total
waits for this; all other rules go on as before.

`stream_producers.py` finds out which channels and inputs an answer depends on, and who can end
them.  `seal_granularity.py` decides in which parts they end, such as job by job.
`seal_rewriting.py` inserts the modules of `programs/protocols/sealing.py`.  `seal_description.py`
describes the result.  `blocked_reads.py` says which rules get no seal, `other_readers.py` what goes
on beside one, and `undeclared_ends.py` what a plan asks.

The end comes from outside: a client sends a row of the input `seal.end`, or of one that the program
declares by `assume("ends", ...)`.  Source: Alvaro et al., "Blazes: Coordination Analysis for
Distributed Programs" (ICDE 2014).
"""

from collections.abc import Iterable, Iterator, Sequence, Set

from bloomish import ir
from bloomish.analysis.check_result import Point, Report
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.facts.shared_analyses import analysis_of
from bloomish.analysis.coordination.plan.coordination_plan import InsertionRefusal, InsertionResult
from bloomish.analysis.coordination.seal.blocked_reads import wait_of
from bloomish.analysis.coordination.seal.other_readers import collections_beside
from bloomish.analysis.coordination.seal.seal_description import seal_insertions
from bloomish.analysis.coordination.seal.seal_granularity import (
    choose_partition_columns,
    ending_columns,
)
from bloomish.analysis.coordination.seal.seal_rewriting import SealRewriter
from bloomish.analysis.coordination.seal.stream_producers import (
    NeedsEarlierSeal,
    SealTooFine,
    StreamAnalysis,
    Unsealable,
    WaitingRule,
)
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
    inference: Inference, point: Point, coarse: Set[str] = frozenset(), keeps_ends: bool = False
) -> Unsealable | None:
    """Return what keeps a single point from being sealed."""
    try:
        _analyse_streams(inference, [point], coarse, keeps_ends)
    except Unsealable as why:
        return why
    return None


def _analyse_streams(
    inference: Inference,
    points: Sequence[Point],
    coarse: Set[str],
    keeps_ends: bool = False,
    whole: Sequence[tuple[str, str]] = (),
    requested: Sequence[tuple[str, str]] = (),
) -> tuple[StreamAnalysis, list[WaitingRule]]:
    """Return the streams that these points depend on, divided into parts, and their questions.

    Raise Unsealable if one of them cannot be sealed.
    """
    survey = StreamAnalysis(inference)
    questions = []
    for point in points:
        rule = point.role, point.rule
        question = survey.waiting_rule_for(point, rule in whole, rule in requested)
        questions.append(question)
        for node in question.streams:
            survey.analyse_stream(node)
    choose_partition_columns(survey, questions, coarse, keeps_ends)
    return survey, questions


def _parts(
    inference: Inference, points: Sequence[Point], coarse: Set[str], keeps_ends: bool = False
) -> dict[str, set[str]]:
    """Return the columns by which clients would end each stream.  It is empty if none can end."""
    try:
        survey, _ = _analyse_streams(inference, points, coarse, keeps_ends)
    except Unsealable:
        return {}
    return {
        id: {column.name for end in stream.ends for column in ending_columns(stream, end)}
        for id, stream in survey.streams.items()
    }


def insert_seals(
    before: CompiledCluster,
    inference: Inference,
    points: Sequence[Point],
    coarse: Set[str] = frozenset(),
    reads: Sequence[Point] = (),
    is_forced: bool = False,
) -> InsertionResult:
    """Insert seals for as many of these points as possible.

    Never divide a stream by a column named in `coarse`.  A point that depends on another point
    waits until that point is sealed.  The waiting point is refused only if no other point can be
    sealed now.  `reads` are the points that get an order instead.  If the seals are forced, all
    input is one batch.
    """
    ready: list[Point] = []
    refusals: list[InsertionRefusal] = []
    later: list[InsertionRefusal] = []
    for point in points:
        why = _sealing_obstacle(inference, point, coarse, keeps_ends=True)
        if why is None:
            ready.append(point)
        else:
            (later if isinstance(why, NeedsEarlierSeal) else refusals).append(
                _refusal(point, str(why))
            )
    if not ready:
        return InsertionResult(before, (), (*refusals, *later))
    keeps_ends = _would_drop_an_end(inference, ready, coarse)
    whole = () if is_forced else _whole_rules(inference, ready)
    requested = () if is_forced else _requested_totals(inference, ready)
    try:
        survey, questions = _analyse_streams(
            inference, ready, coarse, keeps_ends or bool(whole), whole, requested
        )
        keeps_ends |= bool(whole)
    except Unsealable:  # an earlier seal has smaller parts than the further streams can have
        whole = requested = ()
        survey, questions = _analyse_streams(inference, ready, coarse, keeps_ends)
    units = (unit for read in reads for unit in survey.system.units_of_rule(read.role, read.rule))
    beside = collections_beside(survey, questions, units)
    splice = SealRewriter(before, survey, questions, beside)
    deployed = _seal.noted(
        before,
        splice.insert(),
        rules=tuple((point.role, point.rule, point.kind) for point in ready),
        coarse=tuple(sorted(coarse)),
        beside=beside,
        keeps_ends=keeps_ends,
        whole=whole,
        requested=requested,
    )
    refusals += _refusals_after_sealing(deployed, questions)
    return InsertionResult(deployed, tuple(seal_insertions(splice, questions)), tuple(refusals))


@plan_step("seals")
def _seal(
    deployed: CompiledCluster,
    system: AnalysisGraph,
    *,
    rules: tuple[tuple[str, str, str], ...],
    coarse: tuple[str, ...] = (),
    beside: tuple[str, ...] = (),
    keeps_ends: bool = False,
    whole: tuple[tuple[str, str], ...] = (),
    requested: tuple[tuple[str, str], ...] = (),
) -> CompiledCluster:
    """Seal the streams of some rules, each given as its role, its name and its kind of point."""
    survey, questions = _analyse_streams(
        infer_modes(system), _points(rules), {*coarse}, keeps_ends, whole, requested
    )
    return SealRewriter(deployed, survey, questions, beside).insert()


def _points(rules: Iterable[tuple[str, str, str]]) -> list[Point]:
    return [
        Point("", kind, role, rule, "", ir.Span(), "", "", (), "", (), ())
        for role, rule, kind in rules
    ]


def _whole_rules(inference: Inference, points: Sequence[Point]) -> tuple[tuple[str, str], ...]:
    """Return the rules with a held event that also wait for the tables which they only join.

    They do so only if a line says that these streams end.  Otherwise the plan asks.
    """
    return tuple(
        (point.role, point.rule)
        for point in points
        if (wait := wait_of(inference, point)) and wait.joins_later_rows
        if not wait.whole.undeclared_inputs
    )


def _requested_totals(inference: Inference, points: Sequence[Point]) -> tuple[tuple[str, str], ...]:
    """Return the rules that make a total for each request.  A request may follow the end."""
    return tuple(
        (point.role, point.rule)
        for point in points
        if (wait := wait_of(inference, point)) and wait.has_grouping_request
        if wait.is_read or wait.has_declared_inputs
    )


def _would_drop_an_end(inference: Inference, points: Sequence[Point], coarse: Set[str]) -> bool:
    """Return whether the parts follow a declared end only with `keeps_ends`."""
    kept = _parts(inference, points, coarse, keeps_ends=True)
    return bool(kept) and kept != _parts(inference, points, coarse)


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
