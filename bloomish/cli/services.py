"""What `check` and `coordinate` print for a target that has services."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

import click

from bloomish.analysis.report import service as reports
from bloomish.analysis.report.json import as_data as json_data
from bloomish.analysis.report.sarif import as_data as sarif_data
from bloomish.analysis.report.text import render
from bloomish.analysis.services.explanation import Explained
from bloomish.analysis.services.lock_file import save
from bloomish.analysis.services.plan import proved_plan
from bloomish.cli.printing import print_json
from bloomish.cli.progress import showing_progress
from bloomish.runtime.simulation.explain.targets import Parts
from bloomish.runtime.simulation.explore.checking import check

T = TypeVar("T")


def print_report(
    parts: Parts, form: str, replicas: int, explain: bool, explore: bool, thorough: bool = False
) -> int:
    """Print the classes of the services, and the verdicts on the other roles."""
    services = _print_services(parts, thorough, quietly=form != "text")
    report = parts.empty
    if parts.others is not None:
        report = _with_progress(check, parts.others, replicas, explain or form == "sarif", explore)
    if form == "text":
        click.echo(f"\n{render(report)}" if parts.others else "", nl=False)
        return report.status
    if form == "json":
        data = json_data(reports.with_verdicts(report, services))
        data["services"] = [*map(reports.as_data, services)]
    else:
        data = sarif_data(report)
        reports.add_to_sarif(data, services)
    print_json(data)
    return report.status


def print_plan(parts: Parts, form: str) -> None:
    """Print the classes of the services."""
    services = _print_services(parts, thorough=False, quietly=form == "json")
    if form == "json":
        data = {"name": parts.name, "services": [*map(reports.as_data, services)]}
        print_json(data)


def _print_services(parts: Parts, thorough: bool, quietly: bool) -> list[Explained]:
    """Return a report for each service.  Unless `quietly`, also print it.

    The classes are printed first, before the search for fixes begins.
    """
    services: list[Explained] = []
    for explainer in parts.explainers(thorough):
        classes = _with_progress(explainer.classes)
        if not quietly:
            click.echo("\n" * bool(services) + reports.class_text(classes), nl=False)
        services.append(_with_progress(explainer.whole))
        if not quietly:
            click.echo(reports.detail_text(services[-1]), nl=False)
    return services


def _with_progress(work: Callable[..., T], *arguments: object) -> T:
    with showing_progress():
        return work(*arguments)


def save_plans(parts: Parts, to_errors: bool) -> None:
    """Write the lock file of each service, and print each class that changes."""
    for service in parts.services:
        decisions = proved_plan(service).decisions
        file, before = save(service, decisions)
        for name in dict.fromkeys((*decisions, *before)):
            old, new = (one[name].word if name in one else "none" for one in (before, decisions))
            if old != new:
                click.echo(f"{name}: {old} -> {new}" if before else f"{name}: {new}", err=to_errors)
        click.echo(f"{service.program.name}: the plan is in {file}", err=to_errors)
