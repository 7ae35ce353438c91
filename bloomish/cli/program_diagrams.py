"""Pictures of programs, for `bloomish show`, `bloomish check` and notebooks."""

from bloomish.analysis.check_pipeline import Checkable, analyse
from bloomish.analysis.check_result import Report
from bloomish.analysis.report import dot_diagram, html_diagram
from bloomish.analysis.report.dataflow_diagram import Picture, build_picture
from bloomish.analysis.report.service_report import add_to_picture
from bloomish.runtime.simulation.explain.service_role_split import split_target
from bloomish.runtime.simulation.explore.check_with_counterexamples import drop_refuted_verdicts
from bloomish.targets.program_loading import load

FORMATS = {"html": html_diagram.render, "dot": dot_diagram.render}


def render_diagram(
    target: Checkable, form: str, replicas: int = 1, explore: bool = False
) -> tuple[str, Report]:
    """Return a picture as text, and the report that it shows."""
    target = load(target) if isinstance(target, str) else target
    if (parts := split_target(target)) is None:
        drawn = _build_diagram(target, replicas, explore)
    else:
        empty = Picture(parts.name, (), (), (), parts.empty_report)
        others = _build_diagram(parts.others, replicas, explore) if parts.others else empty
        drawn = add_to_picture(others, parts.service_reports())
    return FORMATS[form](drawn), drawn.report


def _build_diagram(target: Checkable, replicas: int, explore: bool) -> Picture:
    inference, report = analyse(target, replicas, explain=True)
    return build_picture(inference, drop_refuted_verdicts(report, target) if explore else report)
