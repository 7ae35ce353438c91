"""Makes what `check` prints for a program, a cluster or a service."""

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import Report
from bloomish.analysis.report import full_report, json_report, sarif, service_report, text_report
from bloomish.analysis.report.next_step_hints import CommandHints
from bloomish.analysis.report.shared_table_lines import is_worth_planning
from bloomish.analysis.services.report_data import Explained
from bloomish.analysis.target_loading import Checkable, load_for_analysis
from bloomish.cli.check_options import CheckOptions
from bloomish.cli.printing import json_text
from bloomish.ir.diagnostics import errors_among
from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.explain.service_role_split import TargetParts, split_target
from bloomish.targets.program_loading import Target


def render_check_report(program: Checkable, asked: CheckOptions) -> tuple[str, int]:
    """Return the text of a report, and the exit status."""
    if asked.form in ("html", "dot"):
        from bloomish.cli.program_diagrams import render_diagram

        drawing, report = render_diagram(program, asked.form, asked.replicas, asked.explore)
        return drawing, exit_status(report, asked.strict)
    if (parts := split_target(program)) is None:
        report = _check_programs(program, asked)
        if asked.runs_planned and isinstance(program, Target):
            report = replace(report, planned=_planned_sharing(program, report))
        services = []
    else:
        services = _explain_services(parts, asked)
        report = _check_programs(parts.others, asked) if parts.others else parts.empty_report
    status = exit_status(service_report.with_verdicts(report, services), asked.strict)
    return _format_report(report, services, asked), status


def exit_status(report: Report, strict: bool) -> int:
    """Return 2 for an error, and 1 if coordination is needed or a strict check has a warning."""
    if errors_among(report.warnings):
        return 2
    return 1 if strict and report.warnings else report.status


def _check_programs(program: Checkable, asked: CheckOptions) -> Report:
    """Return the report on roles that are no services, with the fixes that will be printed."""
    # Imported late: these take long, and the check of a service needs neither.
    from bloomish.analysis.component_fixes import with_tried_fixes
    from bloomish.runtime.simulation.explore.check_with_counterexamples import quick_check

    explain = asked.explain or asked.form == "sarif"
    report, _ = quick_check(program, asked.replicas, explain, asked.explore, remembers=True)
    if asked.wants_full_report:
        return with_tried_fixes(report, load_for_analysis(program).data, remembers=True)
    if asked.why:
        ids = {
            cause.point.id for cause in full_report.select_causes(report, asked.why) if cause.point
        }
        return with_tried_fixes(report, load_for_analysis(program).data, ids, remembers=True)
    return report


def _planned_sharing(target: Target, report: Report) -> ir.Deployment | None:
    """Return a cluster with its plan, if it may share tables.  A plan takes as long as a check."""
    from bloomish.analysis.coordination.channels.lasting_tables import with_lasting_tables
    from bloomish.analysis.load_with_coordination import load_target

    if target.cluster is None:
        return None
    lasting = with_lasting_tables(target.cluster).deployment
    if not is_worth_planning(lasting, report.needs_coordination):
        return None
    try:
        planned = load_target(replace(target.spec, coordinate=True), plain=target).cluster
    except BloomishError:  # so it does not run with a plan, and `coordinate` says why
        return None
    return planned.deployment if planned else None


def _explain_services(parts: TargetParts, asked: CheckOptions) -> list[Explained]:
    services = []
    invents = bool(asked.why) or asked.wants_full_report
    for explainer in parts.service_explainers(asked.thorough, invents):
        found = explainer.explain_classes()
        if asked.wants_full_report:
            found = explainer.full_report()
        elif asked.why and (chosen := service_report.select_operations(found, asked.why)):
            found = explainer.full_report({explanation.operation.name for explanation in chosen})
        services.append(found)
    return services


def _format_report(report: Report, services: list[Explained], asked: CheckOptions) -> str:
    full_report = service_report.with_verdicts(report, services)
    if asked.form == "text":
        commands = CommandHints(asked.target, asked.replicas, asked.coordination)
        why = asked.why or (text_report.EVERYTHING if asked.wants_full_report else "")
        return (
            text_report.render_why(full_report, why, commands)
            if why
            else text_report.render(full_report, commands)
        )
    if not services:
        return json_report.render(report) if asked.form == "json" else sarif.render(report)
    if asked.form == "json":
        data = json_report.as_data(full_report) | {
            "services": [*map(service_report.as_data, services)]
        }
    else:
        data = sarif.as_data(
            replace(report, costs=full_report.costs, warnings=full_report.warnings)
        )
        service_report.add_to_sarif(data, services)
    return json_text(data)
