"""`bloomish new`: a small project to start from."""

import keyword
import re
import shlex
import sys
from collections.abc import Mapping
from importlib.util import find_spec
from pathlib import Path

import click

from bloomish.cli.options import REPORT_FORMAT
from bloomish.cli.printing import remark, report
from bloomish.ir.errors import BloomishError
from bloomish.output_files import DRAFT, NewFile, make_folder, replace_files

TEMPLATE = Path(__file__).parent / "template"
PROGRAM_TEMPLATE = TEMPLATE / "program"
"""The files in which the project of a program differs from that of a service."""
SUMMARY = TEMPLATE / "AGENTS.md.txt"
"""The summary of services.  The manual has the same text."""


@click.command()
@click.argument("folder", metavar="NAME", type=click.Path(file_okay=False, path_type=Path))
@click.option(
    "--program", is_flag=True, help="Write a program with nodes and channels, instead of a service."
)
@REPORT_FORMAT
def new(folder: Path, program: bool) -> None:
    """Write a small project that runs: a service or a program, with a test.

    \b
    Examples:
        bloomish new shop
        bloomish new registry --program

    NAME is a folder that is new or empty. The project also has a cluster file, a README,
    settings for ruff, black, mypy and pyright, and a summary of the language.
    """
    name = _module_name_for(folder)
    files = _project_files(name, program)
    if folder.exists() and not _is_partly_created_folder(folder, files):
        raise BloomishError(f"{folder} is not empty", fix="choose a new name, or an empty folder")
    make_folder(folder)
    replace_files(NewFile(folder / file, content) for file, content in files.items())
    for file in files:
        report(str(folder / file), file=str(folder / file))
    command = f"coordinate {name}.py --plan --strict" if program else f"check {name}.py"
    remark(f"\nNext: cd {shlex.quote(str(folder))} && bloomish {command}")


def _project_files(name: str, is_program: bool) -> dict[str, bytes]:
    """Return the content of each file of a project."""
    title = name.title().replace("_", "")
    if keyword.iskeyword(title) or title in ("Cluster", "Decimal", "Key", "Service"):
        title += "App"  # avoid keywords, and names that the generated file imports
    sources = sorted(TEMPLATE.glob("*.txt"))
    if is_program:
        sources += sorted(PROGRAM_TEMPLATE.glob("*.txt"))
    files = {}
    for source in sources:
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
    """Return the name of the project's module."""
    name = re.sub(r"[-. ]", "_", folder.resolve().name).lower()
    if not re.fullmatch(r"[a-z][a-z0-9_]{0,39}", name) or keyword.iskeyword(name):
        raise BloomishError(
            f"{folder.resolve().name!r} cannot name a Python module",
            fix="use up to 40 letters, digits and `_`, and begin with a letter",
        )
    found = find_spec(name)
    if name in sys.stdlib_module_names or (found is not None and found.origin is not None):
        raise BloomishError(
            f"`{name}` would hide the Python module of that name", fix=f"call it `my_{name}`"
        )
    return name
