"""What `check` and `coordinate` print for a target that has services."""

from __future__ import annotations

import json

import click

from bloomish.analysis.report import service as reports
from bloomish.analysis.report.json import as_data as json_data
from bloomish.analysis.report.sarif import as_data as sarif_data
from bloomish.analysis.report.text import render
from bloomish.analysis.services.lock_file import save
from bloomish.analysis.services.plan import proved_plan
from bloomish.runtime.simulation.explain.targets import Parts
from bloomish.runtime.simulation.explore.checking import check


def print_report(parts: Parts, form: str, replicas: int, explain: bool, explore: bool) -> int:
    """Print the classes of the services, and the verdicts on the other roles."""
    services = parts.explained()
    report = parts.empty
    if parts.others is not None:
        report = check(parts.others, replicas, explain or form == "sarif", explore)
    if form == "text":
        texts = [*map(reports.text, services), *([render(report)] if parts.others else ())]
        click.echo("\n".join(texts), nl=False)
        return report.status
    if form == "json":
        data = json_data(reports.with_verdicts(report, services))
        data["services"] = [*map(reports.as_data, services)]
    else:
        data = sarif_data(report)
        reports.add_to_sarif(data, services)
    click.echo(json.dumps(data, indent=2, ensure_ascii=False))
    return report.status


def print_plan(parts: Parts, form: str) -> None:
    """Print the classes of the services."""
    services = parts.explained()
    if form == "json":
        data = {"name": parts.name, "services": [*map(reports.as_data, services)]}
        click.echo(json.dumps(data, indent=2, ensure_ascii=False))
    else:
        click.echo("\n".join(map(reports.text, services)), nl=False)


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
