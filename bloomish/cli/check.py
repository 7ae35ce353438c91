"""`bloomish check`: reports which outputs of a program need coordination."""

from __future__ import annotations

from pathlib import Path

import click

from bloomish.analysis import checking
from bloomish.analysis.checking import Checkable
from bloomish.analysis.logic.solver import solver_version
from bloomish.analysis.remembered import remembered_data
from bloomish.analysis.report import json, sarif, text
from bloomish.cli.options import TARGET, Number, coordinated
from bloomish.cli.progress import showing_progress
from bloomish.ir.errors import BloomishError, where
from bloomish.runtime.simulation.explain.targets import parts_of
from bloomish.runtime.simulation.explore.checking import check as checked
from bloomish.targets.load import load
from bloomish.targets.spec import TargetSpec

FORMATS = {"text": text.render, "json": json.render, "sarif": sarif.render}
LARGE = 15
"""A report is cached only from this many rules on.  Reports on small programs would crowd out the
others."""


@click.command()
@TARGET
@click.argument("more", nargs=-1, metavar="[MORE.sql]...")
@click.option(
    "--replicas",
    type=Number(1),
    default=1,
    help="Assume that N nodes run every role, and say how far they may disagree.",
)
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
    help="SQL dialect, such as postgres. By default duckdb, and others for what it cannot read.",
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
    type=Number(1),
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
@click.option(
    "--accept",
    multiple=True,
    metavar="FINDING",
    help="With --against, let one finding pass, such as clients:pay.",
)
@coordinated
def check(
    target: TargetSpec,
    more: tuple[str, ...],
    replicas: int,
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
) -> int:
    """Say which outputs are right without coordination, and why the others are not.

    \b
    Examples:
        bloomish check programs/quorum.py
        bloomish check programs/cart.py:disorderly --explain
        bloomish check views.sql --dialect postgres
        bloomish check models/
        bloomish check programs/kvs.py --page kvs.html
        bloomish check programs/cart.py:destructive --coordinate
        bloomish check hotel.py --against monday.backup

    A collection that needs coordination has a race, which two runs show, or it lacks a proof.

    For a service, say which operations are free and which are ordered, with a counterexample for
    each ordered one.

    With --coordinate, check the program after its coordination has been inserted.

    SQL may come in several files, in a folder, or from standard input (`-`). The report says which
    views never take a row back, and which ones depend on chance or on when they run.

    Exit status: 0 if nothing needs coordination, 1 if something does. With --against, it is 1 if
    the upgrade would be refused or called off, break old clients, change the key of a task that is
    due, or leave rows that violate a new invariant. The report also says whether a rollback stays
    possible.
    """
    if against is not None:
        if witness or page is not None or dialect or more:
            raise click.UsageError("--against cannot be combined with --witness, --page or SQL.")
        from bloomish.cli.against import check_against

        return check_against(target, against, form, accept)
    if accept:
        raise click.UsageError("--accept is for an upgrade\n  help: add `--against OLD`")
    if target.coordinate and (witness or page is not None or dialect):
        raise click.UsageError(
            "--coordinate cannot be combined with --witness, --page or --dialect."
        )
    if (witness or page is not None) and not parts_of(target.text):
        from bloomish.cli.witness import check_with_page, check_with_witness

        if page is not None and not witness and form == "text":
            return check_with_page(target.text, replicas, explain, page)
        return check_with_witness(target.text, replicas, explain, form, states, page)
    if form in FORMATS and not target.coordinate:
        from bloomish.analysis.sql.files import is_sql

        if is_sql(target.text):
            return _check_sql((target.text, *more), explain, form, dialect)
    if dialect or more:
        raise BloomishError("--dialect and several targets are for SQL")
    loaded = load(target.text)
    if not any(one.program.collections for one in loaded.programs):
        raise BloomishError(
            f"{target.text}: the program is empty, so nothing was checked\n"
            "  help: declare its tables and rules in the body of its class"
        )
    parts = parts_of(loaded)
    if parts is not None and page is not None:
        raise BloomishError("--page draws schedules, and a service has none; use --format html")
    if parts is not None and form in FORMATS:
        from bloomish.cli.services import print_report

        return print_report(parts, form, replicas, explain, explore, thorough)
    if target.coordinate and parts is None:
        return _print_report(_coordinated(loaded, target, replicas), 1, explain, form, explore)
    return _print_report(loaded, replicas, explain, form, explore)


def _print_report(
    program: Checkable, replicas: int, explain: bool, form: str, explore: bool
) -> int:
    with showing_progress():
        printed, status = report_on(program, replicas, explain, form, explore)
    click.echo(printed, nl=False)
    return status


def report_on(
    program: Checkable, replicas: int, explain: bool, form: str, explore: bool
) -> tuple[str, int]:
    """Return what `check` prints, and its exit status.  Both are remembered for large programs."""

    def find_out() -> tuple[str, int]:
        if form in FORMATS:
            report = checked(program, replicas, explain or form == "sarif", explore)
            return FORMATS[form](report), report.status
        from bloomish.cli.picture import picture

        drawing, report = picture(program, form, replicas, explore)
        return drawing, report.status

    source = checking.loaded(program)
    programs = [one for one, _ in source.programs]
    has_python = any(one.functions or one.lattices or one.service for one in programs)
    if has_python or form not in FORMATS or sum(len(one.rules) for one in programs) < LARGE:
        return find_out()
    options = (replicas, explain, form, explore, Path.cwd(), solver_version())
    printed, status = remembered_data(repr((source.data, source.warnings, options)), find_out)
    return printed, status


def _coordinated(program: Checkable, target: TargetSpec, replicas: int) -> Checkable:
    """Insert coordination, and print why it could not be inserted for some rules."""
    from bloomish.analysis.coordinate import coordinate

    coordinated = coordinate(program, target.mechanism, nodes=replicas, shards=target.shards)
    for refusal in coordinated.plan.refusals:
        place = f"{where(refusal.span)}: " if where(refusal.span) else ""
        click.echo(f"bloomish: {place}{refusal.rule}: nothing inserted: {refusal.why}", err=True)
    return coordinated.deployed.deployment


def _check_sql(targets: tuple[str, ...], explain: bool, form: str, dialect: str) -> int:
    """Print verdicts on views and statements instead of on rules."""
    from bloomish.analysis.sql.files import texts
    from bloomish.analysis.sql.text import sql_text
    from bloomish.analysis.sql.tools import sql_json, sql_sarif
    from bloomish.analysis.sql.verdicts import check_sql_texts

    report = check_sql_texts(texts(targets), dialect)
    render = {"json": sql_json, "sarif": sql_sarif}.get(form)
    click.echo(render(report) if render else sql_text(report, explain), nl=False)
    return report.status
