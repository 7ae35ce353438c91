"""Pictures of programs, for `bloomish show`, `bloomish check` and notebooks."""

from __future__ import annotations

from bloomish.analysis.checking import Checkable, analyse
from bloomish.analysis.report import dot, html
from bloomish.analysis.report.dataflow_diagram import Picture, build_picture
from bloomish.analysis.report.service_report import add_to_picture
from bloomish.analysis.result import Report
from bloomish.runtime.simulation.explain.targets import parts_of
from bloomish.runtime.simulation.explore.checking import without_refuted
from bloomish.targets.load import load

FORMATS = {"html": html.render, "dot": dot.render}


def render_diagram(
    target: Checkable, form: str, replicas: int = 1, explore: bool = False
) -> tuple[str, Report]:
    """Return a picture as text, and the report that it shows."""
    target = load(target) if isinstance(target, str) else target
    if (parts := parts_of(target)) is None:
        drawn = _build_diagram(target, replicas, explore)
    else:
        empty = Picture(parts.name, (), (), (), parts.empty)
        others = _build_diagram(parts.others, replicas, explore) if parts.others else empty
        drawn = add_to_picture(others, parts.explained())
    return FORMATS[form](drawn), drawn.report


def _build_diagram(target: Checkable, replicas: int, explore: bool) -> Picture:
    inference, report = analyse(target, replicas, explain=True)
    return build_picture(inference, without_refuted(report, target) if explore else report)
