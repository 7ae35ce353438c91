"""What Python's prompt and a notebook show for a result: its text, and its picture below."""

from dataclasses import replace
from html import escape

from bloomish import ir
from bloomish.analysis.check_pipeline import analyse
from bloomish.analysis.check_result import Report, Verdict
from bloomish.analysis.coordinate import Coordinated
from bloomish.analysis.report import html_diagram as page
from bloomish.analysis.report import plan_report, service_report
from bloomish.analysis.report.dataflow_diagram import Picture, build_picture
from bloomish.analysis.report.text_report import render, render_verdict, render_why
from bloomish.cli.program_diagrams import render_diagram
from bloomish.notation.cluster import Cluster

HEIGHT = 480
"""The height of a picture, in pixels."""


def text(result: Report | Verdict | Coordinated) -> str:
    """Return a result as `bloomish check` or `bloomish coordinate --plan` prints it."""
    if isinstance(result, Verdict):
        return render_verdict(result)
    return (render(result) if isinstance(result, Report) else plan_report.render(result)).rstrip(
        "\n"
    )


def why(report: Report, cause: str) -> str:
    """Return what `bloomish check --why` prints."""
    return render_why(report, cause).rstrip("\n")


def html(result: Report | Verdict | Coordinated | Cluster) -> str:
    """Return the text and the picture of a result.  The picture cannot reach the notebook."""
    drawn = ""
    if isinstance(result, Cluster):
        drawn = render_diagram(result, "html")[0]
    elif isinstance(result, Coordinated):
        drawn = _report_diagram(result.after, result.deployed.deployment)
    elif isinstance(result, Report):
        drawn = _report_diagram(result, result.source)
    style = f"width:100%;height:{HEIGHT}px;border:1px solid #ccc"
    frame = f'<iframe sandbox="allow-scripts" style="{style}" srcdoc="{escape(drawn)}"></iframe>'
    return f"<pre>{escape(repr(result))}</pre>{frame if drawn else ''}"


def _report_diagram(report: Report, source: ir.Program | ir.Deployment | None) -> str:
    """Return the picture of a report.  `source` has its roles that are no services."""
    others = service_report.without_services(report)
    drawn = Picture(report.name, (), (), (), others)
    if source is not None:
        inference, explained = analyse(source, report.replicas, explain=True)
        drawn = build_picture(inference, replace(others, derivations=explained.derivations))
    if report.services:
        drawn = service_report.add_to_picture(drawn, report.services)
    return page.render(drawn) if drawn.boxes else ""
