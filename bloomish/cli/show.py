"""`bloomish show`: prints a program."""

import click

from bloomish import ir
from bloomish.cli.options import TARGET
from bloomish.ir.json import to_json
from bloomish.notation.printer import deployment_text, program_text
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles


@click.command()
@TARGET
@click.option(
    "--format",
    "form",
    type=click.Choice(["rules", "json", "plan", "html", "dot"]),
    default="rules",
    show_default=True,
    help="rules: a program file; json: the program as data; plan: how the engine runs it; "
    "html, dot: a picture with verdicts.",
)
@click.option(
    "--rule",
    metavar="RULE",
    help="With --format plan, print only the rules in this line, or with this name or head.",
)
def show(target: str, form: str, rule: str | None) -> None:
    """Print a program as rules, as data, as a plan or as a picture.

    \b
    Examples:
        bloomish show programs/quorum.py
        bloomish show programs/kvs.py:Server --format json
        bloomish show programs/services/tracker.py --format plan --rule search
        bloomish show programs/cart.py:disorderly --format html > cart.html
    """
    if rule is not None and (form != "plan" or not rule):
        raise click.UsageError("--rule needs a line or a name, and `--format plan`.")
    if form in ("html", "dot"):
        from bloomish.cli.program_diagrams import render_diagram

        click.echo(render_diagram(target, form)[0], nl=False)
        return
    loaded = load(target)
    for warning in loaded.warnings:
        click.echo(f"bloomish: {warning}", err=True)
    if form == "plan":
        from bloomish.runtime.evaluate.plan.plan_printer import plans_text

        click.echo(plans_text(target_roles(loaded), rule or ""), nl=False)
        return
    data = loaded.cluster.deployment if loaded.cluster is not None else loaded.programs[0].program
    click.echo(f"{to_json(data, indent=2)}\n" if form == "json" else as_source_text(data), nl=False)


def as_source_text(data: ir.Program | ir.Deployment) -> str:
    """Return a program or a cluster as the text of a file that works in any folder."""
    return program_text(data) if isinstance(data, ir.Program) else deployment_text(data)
