"""`bloomish new`: a small project to start from."""

from __future__ import annotations

import keyword
import re
import shlex
import sys
from collections.abc import Mapping
from importlib.util import find_spec
from pathlib import Path

import click

from bloomish.ir.errors import BloomishError
from bloomish.output_files import DRAFT, NewFile, make_folder, replace_files

TEMPLATE = Path(__file__).parent / "template"
SUMMARY = TEMPLATE / "AGENTS.md.txt"
"""The language on two pages, for coding assistants."""


@click.command()
@click.argument("folder", metavar="NAME", type=click.Path(file_okay=False, path_type=Path))
def new(folder: Path) -> None:
    """Write a small project that runs: a service, its test and a cluster file.

    \b
    Example:
        bloomish new shop

    NAME is a folder that is new or empty. The project also has a README, settings for ruff,
    black, mypy and pyright, and a summary of the language for coding assistants.
    """
    name = _module_name_for(folder)
    files = _project_files(name)
    if folder.exists() and not _is_partly_created_folder(folder, files):
        raise BloomishError(f"{folder} is not empty", cure="choose a new name, or an empty folder")
    make_folder(folder)
    replace_files(NewFile(folder / file, content) for file, content in files.items())
    for file in files:
        click.echo(folder / file)
    click.echo(f"\nNext: cd {shlex.quote(str(folder))} && bloomish check {name}.py")


def _project_files(name: str) -> dict[str, bytes]:
    """Return the content of each file of a project."""
    title = name.title().replace("_", "")
    if keyword.iskeyword(title) or title in ("Cluster", "Decimal", "Key", "Service"):
        title += "App"  # avoid keywords, and names that the generated file imports
    files = {}
    for source in sorted(TEMPLATE.glob("*.txt")):
        text = source.read_text(encoding="utf-8")
        text = text.replace("{{name}}", name).replace("{{Name}}", title)
        files[source.stem.replace("NAME", name).replace("DOT", ".")] = text.encode()
    return files


def _is_partly_created_folder(folder: Path, files: Mapping[str, bytes]) -> bool:
    """Return whether a folder has only some of these files, as an interrupted command leaves it."""
    there = [path for path in folder.iterdir() if not path.name.startswith(DRAFT)]
    return len(there) < len(files) and all(
        path.name in files and path.is_file() and path.read_bytes() == files[path.name]
        for path in there
    )


def _module_name_for(folder: Path) -> str:
    """Return the name of the service's module and role."""
    name = re.sub(r"[-. ]", "_", folder.resolve().name).lower()
    if not re.fullmatch(r"[a-z][a-z0-9_]{0,39}", name) or keyword.iskeyword(name):
        raise BloomishError(
            f"{folder.resolve().name!r} cannot name a Python module",
            cure="use up to 40 letters, digits and `_`, and begin with a letter",
        )
    found = find_spec(name)
    if name in sys.stdlib_module_names or (found is not None and found.origin is not None):
        raise BloomishError(
            f"`{name}` would hide the Python module of that name", cure=f"call it `my_{name}`"
        )
    return name
