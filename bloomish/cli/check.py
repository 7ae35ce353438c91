"""`bloomish check`: reports which outputs of a program need coordination."""

import warnings
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any

import click

from bloomish.analysis.function_fingerprints import fingerprint_functions
from bloomish.analysis.logic.solver import solver_version
from bloomish.analysis.result_cache import cached_json
from bloomish.analysis.services.plan_lock_file import lock_file_path
from bloomish.analysis.target_loading import Checkable, load_for_analysis
from bloomish.cli.check_options import CheckOptions
from bloomish.cli.options import TARGET, IntegerType, coordination_options
from bloomish.cli.printing import print_notice, print_warning
from bloomish.cli.progress import showing_progress
from bloomish.cli.timeout_options import NODE_TIMEOUT
from bloomish.ir.diagnostics import ProgramWarning, errors_among, ignore_comments, severity
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import to_json
from bloomish.ir.limits import tick_values
from bloomish.ir.service_structure import is_uncompiled_service
from bloomish.targets.program_loading import Target, load
from bloomish.targets.roles_and_nodes import unfilled_roster_warnings
from bloomish.targets.target_spec import TargetSpec

FORMATS = ("text", "json", "sarif")
LARGE = 15
"""A report is cached only from this many rules on.  Reports on small programs would crowd out the
others."""


@click.command()
@TARGET
@click.argument("more", nargs=-1, metavar="[MORE.sql]...")
@click.option(
    "--replicas",
    type=IntegerType(1),
    default=1,
    help="Assume that N nodes run every role, and say how far they may disagree.",
)
@click.option(
    "--why",
    metavar="CAUSE",
    help="Show a cause with all its runs, paths and fixes. Name a point such as P1, a line, a "
    "collection or an operation; `cost` for the rules that may get slow; or `all`.",
)
@click.option("--strict", is_flag=True, help="Exit with 1 if there is a warning.")
@click.option("--explain", is_flag=True, help="Show how the mode of every rule was inferred.")
@click.option(
    "--format",
    "form",
    type=click.Choice(["text", "json", "sarif", "html", "dot"]),
    default="text",
    show_default=True,
    help="Format of the report; html and dot draw the program with its verdicts.",
)
@click.option(
    "--dialect",
    default="",
    metavar="NAME",
    help="SQL dialect, such as postgres. By default duckdb, with other dialects as a fallback.",
)
@click.option(
    "--explore/--no-explore",
    default=True,
    help="Try a few schedules, to show races and to test the other verdicts.",
)
@click.option(
    "--thorough",
    is_flag=True,
    help="For a service, search for counterexamples and fixes without a budget of steps.",
)
@click.option(
    "--witness",
    is_flag=True,
    help="Explore schedules, to back every verdict with examples.",
)
@click.option(
    "--states",
    type=IntegerType(1),
    default=20_000,
    show_default=True,
    help="Maximum number of states that --witness explores for each verdict.",
)
@click.option(
    "--page",
    type=click.Path(path_type=Path),
    help="Draw the two runs of each race, as an HTML page.",
)
@click.option(
    "--against",
    metavar="OLD",
    help="Say what an upgrade to TARGET would do. OLD is a source, a backup or a cluster file.",
)
@NODE_TIMEOUT
@click.option(
    "--accept",
    multiple=True,
    metavar="FINDING",
    help="With --against, let one finding pass, such as clients:pay.",
)
@click.option(
    "--homes",
    is_flag=True,
    help="For a service, propose a partition column, and say among whom each call coordinates.",
)
@click.option("--by", metavar="COLUMN", help="With --homes, judge this column.")
@coordination_options
def check(
    target: TargetSpec,
    more: tuple[str, ...],
    replicas: int,
    why: str | None,
    strict: bool,
    explain: bool,
    form: str,
    dialect: str,
    explore: bool,
    thorough: bool,
    witness: bool,
    states: int,
    page: Path | None,
    against: str | None,
    accept: tuple[str, ...],
    homes: bool,
    by: str | None,
) -> int:
    """Say which outputs are right without coordination, and why the others are not.

    \b
    Examples:
        bloomish check programs/quorum.py
        bloomish check hotel.py --strict
        bloomish check hotel.py --homes
        bloomish check programs/kvs.py --why P1
        bloomish check programs/cart.py:disorderly --explain
        bloomish check views.sql --dialect postgres
        bloomish check models/
        bloomish check programs/kvs.py --page kvs.html
        bloomish check programs/cart.py:destructive --coordinate
        bloomish check hotel.py --against monday.backup

    A collection that needs coordination has a race, which runs show, or it lacks a proof. The
    report fits one screen, and has the worst cause first. --why also tries fixes, which takes
    longer.

    A warning names a probable mistake, and an error names one that gives a wrong result or a leak.
    Each shows its fix, and the comment that says that the statement is meant as it is.

    A note on cost names a rule that may read many more rows than it derives. It does not change the
    exit status.

    For a service, say which operations are free and which are ordered, with a counterexample for
    each ordered one.

    With --coordinate, check the program after its coordination has been inserted.

    SQL may come in several files, in a folder, or from standard input (`-`). The report says which
    views never take a row back, and which ones depend on chance or on when they run.

    Exit status: 0 if nothing needs coordination, 1 if something does, and 2 for an error. With
    --strict, a warning gives 1. With --against, it is 1 if the upgrade would be refused or called
    off, break old clients, change the key of a task that is due, add a gap to the plan, or leave
    rows that violate a new invariant. The report also says whether a rollback stays possible.
    """
    if why is not None and (form != "text" or witness or page or against is not None or not why):
        raise click.UsageError(
            "--why needs a name. It cannot go with --format, --witness, --page or --against."
        )
    if homes or by is not None:
        if (
            why
            or against
            or witness
            or page
            or more
            or target.coordinate
            or form not in FORMATS[:2]
        ):
            raise click.UsageError("--homes goes only with --by and --format json.")
        from bloomish.cli.partition_proposal_output import print_partition_proposal

        return print_partition_proposal(_load_without_warnings(target.text), by, form)
    if against is not None:
        if witness or page is not None or dialect or more:
            raise click.UsageError("--against cannot be combined with --witness, --page or SQL.")
        if strict:
            raise click.UsageError("--against judges an upgrade; run `check --strict` separately.")
        from bloomish.cli.upgrade_check import print_upgrade_check

        return print_upgrade_check(target, against, form, accept)
    if accept:
        raise click.UsageError("--accept is for an upgrade\n  help: add `--against OLD`")
    if target.coordinate and (witness or page is not None or dialect):
        raise click.UsageError(
            "--coordinate cannot be combined with --witness, --page or --dialect."
        )
    asked = CheckOptions(
        target.text, form, replicas, explain, explore, thorough, why or "", (), strict
    )
    if (witness or page is not None) and not _has_a_service(
        program := _load_without_warnings(target.text)
    ):
        from bloomish.cli.counterexample_output import check_with_page, check_with_witness

        if page is not None and not witness and form == "text":
            return check_with_page(program, asked, page)
        if form == "json":
            _print_warnings(program)
        return check_with_witness(program, asked, states, page)
    if form in FORMATS and not target.coordinate:
        from bloomish.analysis.sql.input_files import is_sql

        if is_sql(target.text):
            if strict:
                raise click.UsageError("--strict is for rules; a report on SQL has no warnings.")
            return _check_sql((target.text, *more), explain or bool(why), form, dialect)
    if dialect or more:
        raise BloomishError("--dialect and several targets are for SQL")
    program = _load_without_warnings(target.text)
    if not any(compiled.program.collections for compiled in program.programs):
        raise BloomishError(
            f"{target.text}: the program is empty, so nothing was checked",
            fix="declare its tables and rules in the body of its class",
        )
    if _has_a_service(program) and page is not None:
        raise BloomishError("--page draws schedules, and a service has none; use --format html")
    if replicas == 1:
        program = replace(program, warnings=(*program.warnings, *unfilled_roster_warnings(program)))
    checked: Checkable = program
    is_coordinated = target.coordinate and not _has_a_service(program)
    if is_coordinated or form not in FORMATS or why not in (None, "all"):
        _print_warnings(program)
    if is_coordinated:
        checked = _coordinate_and_report(program, target, replicas)
        asked = asked._replace(replicas=1, coordination=tuple(target.options))
    elif replicas == 1 and program.with_default_mode(target).coordinate:
        asked = asked._replace(runs_planned=not _has_a_service(program))
    with showing_progress():
        printed, status = report_and_status(checked, asked)
    click.echo(printed, nl=False)
    of_classes = [*chain(*program.diagnostics.values())]
    return 2 if errors_among(of_classes) else max(status, int(strict and bool(of_classes)))


def _load_without_warnings(target: str) -> Target:
    """Load a target without Python's warnings about it, because the report has these.

    If it does not load, there is no report.  They are printed then, since one may name the cause.
    """
    held: list[str] = []
    show = warnings.showwarning

    def hold(message: Warning | str, category: type[Warning], *rest: Any) -> None:
        if issubclass(category, ProgramWarning):
            held.append(f"{Path(rest[0]).name}:{rest[1]}: {message}")
        else:
            show(message, category, *rest)

    with warnings.catch_warnings():
        warnings.simplefilter("always", ProgramWarning)
        warnings.showwarning = hold  # type: ignore[assignment]
        try:
            return load(target)
        except Exception:
            for text in held:
                print_warning(text)
            raise


def _print_warnings(target: Target) -> None:
    """Print the warnings about the classes of a target, for a report that leaves them out."""
    for warning in load_for_analysis(target).all_diagnostics:
        print_notice(f"{severity(warning)}: {warning}\n{warning.how_to_ignore}")


def _has_a_service(target: Target) -> bool:
    return any(is_uncompiled_service(compiled.program) for compiled in target.programs)


def report_and_status(program: Checkable, asked: CheckOptions) -> tuple[str, int]:
    """Return what `check` prints, and its exit status.

    Both are cached, unless the program is small, or calls Python that is not self-contained.
    """

    def find_out() -> tuple[str, int]:
        from bloomish.cli.check_output import (
            render_check_report,  # late: a cached report needs no analysis
        )

        return render_check_report(program, asked)

    source = load_for_analysis(program)
    programs = [compiled_program for compiled_program, _ in source.programs]
    is_large = sum(len(compiled_program.rules) for compiled_program in programs) >= LARGE
    if (
        asked.form not in FORMATS
        or not is_large
        or not (python := fingerprint_functions(source.programs))
    ):
        return find_out()
    files = (
        lock_file_path(compiled_program)
        for compiled_program in programs
        if is_uncompiled_service(compiled_program)
    )
    locks = [file.read_bytes() for file in files if file and file.is_file()]
    known_warnings = (*source.warnings, *source.all_diagnostics)
    comments = [*map(ignore_comments, programs)]
    setting = (Path.cwd(), solver_version(), tick_values(), known_warnings, comments, locks)
    question = repr((asked, python, setting, to_json(source.data)))
    printed, status = cached_json(question, find_out)
    return printed, status


def _coordinate_and_report(program: Target, target: TargetSpec, replicas: int) -> Checkable:
    """Insert coordination, and print why it could not be inserted for some rules."""
    from bloomish.analysis.load_with_coordination import coordinate_and_share

    with showing_progress(None):
        coordinated = coordinate_and_share(program, target, replicas)
    locations = coordinated.plan.rule_locations
    for refusal in coordinated.plan.refusals:
        place = refusal.place(locations)
        click.echo(f"bloomish: {place}: nothing inserted: {refusal.reason(locations)}", err=True)
    return coordinated.deployed.deployment


def _check_sql(targets: tuple[str, ...], explain: bool, form: str, dialect: str) -> int:
    """Print verdicts on views and statements instead of on rules."""
    from bloomish.analysis.sql.input_files import read_sql_files
    from bloomish.analysis.sql.json_and_sarif import sql_json, sql_sarif
    from bloomish.analysis.sql.text_report import render_sql_report
    from bloomish.analysis.sql.verdicts import check_sql_texts

    report = check_sql_texts(read_sql_files(targets), dialect)
    render = {"json": sql_json, "sarif": sql_sarif}.get(form)
    click.echo(render(report) if render else render_sql_report(report, explain), nl=False)
    return report.status
