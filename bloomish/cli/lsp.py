"""`bloomish lsp`: the language server for editors."""

from importlib.util import find_spec
from pathlib import Path

import click

from bloomish.cli.options import IntegerType
from bloomish.editor.trusted_folders import distrust_folder, trust_file, trust_folder
from bloomish.ir.errors import BloomishError


@click.command()
@click.option(
    "--trust",
    "trusted",
    metavar="FOLDER",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Let the server run the files in and below a folder from now on, and exit.",
)
@click.option(
    "--distrust",
    "distrusted",
    metavar="FOLDER",
    type=click.Path(path_type=Path),
    help="Stop trusting a folder and the folders below it, and exit.",
)
@click.option(
    "--timeout",
    type=IntegerType(1),
    default=30,
    show_default=True,
    help="Seconds that a file may take to load. Its check may take ten times as long.",
)
@click.option("--stdio", is_flag=True, hidden=True, expose_value=False)  # some editors add it
def lsp(trusted: Path | None, distrusted: Path | None, timeout: int) -> None:
    """Show errors, warnings and verdicts in an editor, as a language server.

    \b
    Examples:
        bloomish lsp --trust shop
        bloomish lsp

    The editor starts this command, and speaks with it on standard input and output. The server
    checks a file when you open or save it, and completes columns and parameters.

    A check runs the file. So the server checks only saved files that import bloomish, and only in
    folders that you have trusted. It needs the extra `lsp`.
    """
    if distrusted is not None:
        distrust_folder(distrusted)
        click.echo(f"{distrusted.resolve()} is not trusted; the list is in {trust_file()}")
    if trusted is not None:
        trust_folder(trusted)
        click.echo(f"{trusted.resolve()} is trusted; the list is in {trust_file()}")
    if trusted is not None or distrusted is not None:
        return
    if find_spec("pygls") is None:
        raise BloomishError(
            "the language server needs the package pygls",
            fix="in the clone of bloomish, run `pip install '.[lsp]'`",
        )
    from bloomish.editor.server import serve_editor

    serve_editor(timeout)
