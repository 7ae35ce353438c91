"""`bloomish client`: a typed class for the clients of a program."""

import click

from bloomish import ir
from bloomish.cli.options import TARGET
from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.python_codegen import generate_python_client
from bloomish.runtime.client.typescript.codegen import generate_typescript
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles


@click.command()
@TARGET
@click.option("--role", help="The role to which the clients connect, if there are several.")
@click.option("--blocking", is_flag=True, help="Write methods for programs without an event loop.")
@click.option(
    "--language",
    type=click.Choice(["python", "typescript"]),
    default="python",
    show_default=True,
    help="TypeScript is for browsers and Node. It calls a service over HTTP.",
)
def client(target: str, role: str | None, blocking: bool, language: str) -> int:
    """Print a typed class with the inputs and outputs of a program as methods.

    For a service, the methods are its operations and queries.

    \b
    Examples:
        bloomish client seats.py > seats_client.py
        bloomish client shop.py --language typescript > shop.ts
    """
    if blocking and language != "python":
        raise click.UsageError("--blocking is for Python.")
    found = {
        declared_role.name: declared_role.program
        for declared_role in target_roles(load(target)).roles
    }
    with_inputs = [name for name, program in found.items() if _has_inputs(program)]
    names = [role] if role is not None else with_inputs
    if len(names) != 1 or names[0] not in found:
        known = ", ".join(with_inputs or found)
        raise BloomishError(
            f"{target} has several roles, and clients connect to one",
            fix=f"add `--role NAME`, where NAME is one of: {known}",
        )
    program = found[names[0]]
    if language == "python":
        click.echo(generate_python_client(program, target, blocking), nl=False)
    elif program.service is None:
        raise BloomishError(
            f"{program.name} is no service, so it has no HTTP API for a TypeScript client",
            fix="derive the class from `Service`, and declare operations and queries",
        )
    else:
        click.echo(
            generate_typescript(program, f"bloomish client {target} --language typescript"),
            nl=False,
        )
    return 0


def _has_inputs(program: ir.Program) -> bool:
    return any(collection.kind == "input" for collection in program.collections)
