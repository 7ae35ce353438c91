"""`bloomish client`: a Python class for the clients of a program."""

from __future__ import annotations

import click

from bloomish import ir
from bloomish.cli.options import TARGET
from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.methods import methods
from bloomish.targets.load import load
from bloomish.targets.roles import roles


@click.command()
@TARGET
@click.option("--role", help="The role to which the clients connect, if there are several.")
@click.option("--blocking", is_flag=True, help="Write methods for programs without an event loop.")
def client(target: str, role: str | None, blocking: bool) -> int:
    """Print a Python class with the inputs and outputs of a program as methods.

    For a service, the methods are its operations and queries.

    \b
    Example:
        bloomish client seats.py > seats_client.py
    """
    found = {one.name: one.program for one in roles(load(target)).roles}
    with_inputs = [name for name, one in found.items() if _has_inputs(one)]
    names = [role] if role is not None else with_inputs
    if len(names) != 1 or names[0] not in found:
        known = ", ".join(with_inputs or found)
        raise BloomishError(
            f"{target} has several roles, and clients connect to one\n"
            f"  help: add `--role NAME`, where NAME is one of: {known}"
        )
    click.echo(methods(found[names[0]], target, blocking), nl=False)
    return 0


def _has_inputs(program: ir.Program) -> bool:
    return any(one.kind == "input" for one in program.collections)
