"""What `coordinate` prints for a target that has services."""

import click

from bloomish.analysis.report import service_report as reports
from bloomish.analysis.report.short_report import SCREEN
from bloomish.analysis.services.operation_classes import proved_plan
from bloomish.analysis.services.plan_lock_file import save_lock_file
from bloomish.cli.printing import print_json
from bloomish.cli.progress import showing_progress
from bloomish.runtime.simulation.explain.service_role_split import TargetParts

DETAILS_HINT = "`--details` lists each operation with its counterexample and its fixes"


def print_plan(parts: TargetParts, form: str, details: bool) -> None:
    """Print the classes of the services.  Without `details`, the text of each fits one screen."""
    with showing_progress():
        if details or form == "json":
            services = parts.service_reports()
        else:
            services = [explainer.explain_classes() for explainer in parts.service_explainers()]
    if form == "json":
        print_json({"name": parts.name, "services": [*map(reports.as_data, services)]})
    elif details:
        click.echo("\n".join(map(reports.render_text, services)), nl=False)
    else:
        texts = ("\n".join(reports.short_report_lines(one, SCREEN - 1)) for one in services)
        click.echo("\n".join((*texts, DETAILS_HINT)))


def save_plans(parts: TargetParts, to_errors: bool) -> None:
    """Write the lock file of each service, and print each class that changes."""
    for service in parts.services:
        decisions = proved_plan(service).decisions
        file, before = save_lock_file(service, decisions)
        for name in dict.fromkeys((*decisions, *before)):
            old, new = (plan[name].word if name in plan else "none" for plan in (before, decisions))
            if old != new:
                click.echo(f"{name}: {old} -> {new}" if before else f"{name}: {new}", err=to_errors)
        click.echo(f"{service.program.name}: the plan is in {file}", err=to_errors)
