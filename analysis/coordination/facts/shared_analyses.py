"""Analyses that the attempts at one plan share.

Trials and the plan itself often arrive at the same deployment.
"""

from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cached_property

from bloomish import ir
from bloomish.analysis.check_result import Report
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import infer_modes
from bloomish.analysis.verdicts.verdict_assignment import VerdictJudge
from bloomish.analysis.verdicts.verdict_selection import VerdictEvidence

MOST_ANALYSES = 12
"""A plan keeps this many analyses, those that were made last."""


class Analysis:
    """The inference on a deployment.  Its verdicts are proved only if they are read."""

    def __init__(self, deployment: ir.Deployment) -> None:
        self.deployment = deployment
        self.inference = infer_modes(AnalysisGraph(deployment))

    @cached_property
    def judge(self) -> VerdictJudge:
        system = self.inference.system
        return VerdictJudge(self.inference, VerdictEvidence(system, system.sizes))

    @cached_property
    def report(self) -> Report:
        """The report, without the labels of replicas.  No decision depends on these.

        Nor does one depend on the tables of an inserted Multi-Paxos.  The planner relies on what
        the log promises, and the tests check Multi-Paxos with its wiring.
        """
        return self.judge.report_without_labels(judges_paxos=False)


_SHARED: ContextVar[deque[Analysis] | None] = ContextVar("analyses", default=None)


@contextmanager
def sharing_analyses() -> Iterator[None]:
    """Within the `with` block, let `analysis_of` reuse its results, and those of outer blocks."""
    before = _SHARED.set(deque(_SHARED.get() or (), maxlen=MOST_ANALYSES))
    try:
        yield
    finally:
        _SHARED.reset(before)


def analysis_of(deployment: ir.Deployment) -> Analysis:
    """Return the analysis of a deployment."""
    shared = _SHARED.get()
    if shared is None:
        return Analysis(deployment)
    for known in shared:
        if known.deployment == deployment and _spans(known.deployment) == _spans(deployment):
            return known
    shared.append(Analysis(deployment))
    return shared[-1]


def _spans(deployment: ir.Deployment) -> list[tuple[ir.Span, tuple[str, ...]]]:
    """Return where each part is written.  Equality ignores that, but promises depend on it."""
    return [
        (part.span, part.span.protocols)
        for role in deployment.roles
        for parts in (role.program.collections, role.program.rules, role.program.guards)
        for part in parts
    ]
