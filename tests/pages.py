"""Run what a page of documentation shows, so that no page can show what does not work.

A page is run in a folder of its own, block by block, in the order of the page.  Every block is used
exactly as it stands, because readers paste it like that:

- A block with a file name behind its language (```` ```csv votes.csv ````) is saved as that file.
  The paragraph before it must name the file.
- ```` ```python ```` whose first line is `# name.py` is saved as that file; any other Python block
  is run as a script next to the saved files.
- A Python block that begins with `# name.py: add to class Name` changes that file, which is then
  run.  The other places are `add above class Name` and `replace the last line`.  A block may have
  several such comments, each followed by its lines.
- ```` ```python rules ```` is the body of a program class: it is compiled under the names that the
  page's `<!-- prelude ... -->` comment brings.
- ```` ```console ```` has commands after `$ ` and below each what it prints, if the page shows it;
  a line `...` stands for any lines, `...` within a line for any text. `exit=1` after the word
  console says with which status the last command ends.  `root` there marks commands that need
  root; the page has a test of its own for them.
- ```` ```sql ```` and ```` ```ded ```` with a first line `-- name` or `// name` are saved.
- Anything else (```` ```text ````) is there to be looked at.
"""

import ast
import os
import re
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from tests.page_commands import stand_ins

ROOT = Path(__file__).parent.parent
FENCE = re.compile(r"^```(\w*)[ ]?(.*)$")
FILE_NAME = re.compile(r"^(?:#|--|//) (\S+\.\w+)\s*$")
EDIT = re.compile(r"(?m)^# (\S+\.py): (add (?:to|above) class \w+|replace the last line)\n")
SECONDS = 180
WHEEL = os.environ.get("BLOOMISH_PYTHON")
"""A Python that has only a wheel, if `make release` runs the pages."""
PYTHON = Path(WHEEL or sys.executable).absolute()
IMPORTED = "" if WHEEL else str(ROOT)
"""The PYTHONPATH of the commands."""
COMMANDS = str(PYTHON.parent)
"""The folders in which the shell looks for commands first."""


@dataclass(frozen=True)
class Block:
    """One fenced block and the line of the page at which its text starts."""

    page: Path
    line: int
    language: str
    options: str
    text: str
    before: str
    """The paragraph before the block."""

    @property
    def where(self) -> str:
        return f"{self.page.relative_to(ROOT)}:{self.line}"


def blocks(page: Path) -> Iterator[Block]:
    opened: tuple[int, str, str] | None = None
    lines: list[str] = []
    before = ""
    for number, line in enumerate(page.read_text().splitlines(), start=1):
        fence = FENCE.match(line)
        if opened is None and fence:
            before = "\n".join(lines).strip().rpartition("\n\n")[2]
            opened, lines = (number + 1, fence[1], fence[2].strip()), []
        elif opened is not None and line == "```":
            yield Block(page, *opened, "\n".join(lines) + "\n", before)
            opened, lines = None, []
        else:
            lines.append(line)
    assert opened is None, f"{page}: a block that is not closed"


def prelude(page: Path) -> str:
    found = re.search(r"<!-- prelude\n(.*?)-->", page.read_text(), re.DOTALL)
    return found[1] if found else ""


@contextmanager
def forked_commands() -> Iterator[None]:
    """Let the commands of pages begin without imports during a block."""
    with (
        TemporaryDirectory() as folder,
        stand_ins(Path(folder)),
        patch(f"{__name__}.COMMANDS", f"{folder}{os.pathsep}{COMMANDS}"),
    ):
        yield


def run_page(page: Path, folder: Path, as_root: bool = False) -> None:
    """Every block of the page, in order; an AssertionError names the block that fails."""
    for number, block in enumerate(blocks(page)):
        named = FILE_NAME.match(block.text.partition("\n")[0])
        if re.fullmatch(r"\S+\.\w+", block.options):
            assert f"`{block.options}`" in block.before, f"{block.where}: say where to save this"
            (folder / block.options).write_text(block.text)
        elif block.language in ("python", "sql", "ded") and named:
            (folder / named[1]).write_text(block.text)
            if block.language == "python":
                execute(block, [str(PYTHON), named[1]], folder)
        elif block.language == "python" and EDIT.match(block.text):
            for name in edit_files(block.text, folder):
                execute(block, [str(PYTHON), name], folder)
        elif block.language == "python":
            script = folder / f"block_{number}.py"
            script.write_text(in_class(block) if block.options == "rules" else block.text)
            execute(block, [str(PYTHON), script.name], folder)
        elif block.language == "console" and (as_root or "root" not in block.options.split()):
            run_console(block, folder)


def edit_files(text: str, folder: Path) -> set[str]:
    """Put each part of a block where its comment says.  Return the names of the changed files."""
    parts = EDIT.split(text)
    names = parts[1::3]
    for name, place, added in zip(names, parts[2::3], parts[3::3], strict=True):
        (folder / name).write_text(_edited((folder / name).read_text(), place, added))
    return set(names)


def _edited(source: str, place: str, added: str) -> str:
    lines = source.splitlines(keepends=True)
    if place == "replace the last line":
        return "".join([*lines[:-1], added])
    classes = {node.name: node for node in ast.parse(source).body if isinstance(node, ast.ClassDef)}
    named = classes[place.split()[-1]]
    position = named.lineno - 1 if place.startswith("add above") else named.end_lineno
    return "".join([*lines[:position], added, *lines[position:]])


def in_class(block: Block) -> str:
    """Return a script that puts the rules into a class and compiles it."""
    body = textwrap.indent(block.text, "    ")
    return f"{prelude(block.page)}\n\nclass Page(Program):\n{body}\n\nPage.ir\n"


def execute(block: Block, command: list[str] | str, folder: Path, status: int = 0) -> str:
    path = f"{COMMANDS}{os.pathsep}{os.environ['PATH']}"
    env = {**os.environ, "PATH": path, "PYTHONPATH": IMPORTED, "COLUMNS": "100", "NO_COLOR": "1"}
    del env["BLOOMISH_WAIT_FOR_FOUNDING"]
    done = subprocess.run(
        command,
        cwd=folder,
        env=env,
        shell=isinstance(command, str),
        executable="/bin/bash" if isinstance(command, str) else None,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=SECONDS,
    )
    ended = f"{block.where}: {command} ended with {done.returncode}\n{done.stdout}{done.stderr}"
    assert done.returncode == status, ended
    return done.stdout or done.stderr  # hints beside a result depend on the load of the machine


def run_console(block: Block, folder: Path) -> None:
    commands = [part for part in re.split(r"^\$ ", block.text, flags=re.MULTILINE) if part.strip()]
    wanted = re.search(r"exit=(\d+)", block.options)
    for position, part in enumerate(commands):
        command, _, shown = part.partition("\n")
        while command.endswith("\\"):
            more, _, shown = shown.partition("\n")
            command += "\n" + more
        if command.startswith(("make ", "git ", "pip ")):
            continue  # set-up, which CI runs itself
        last = position == len(commands) - 1
        output = execute(block, command, folder, int(wanted[1]) if wanted and last else 0)
        if shown.strip():
            assert matches(shown, output), f"{block.where}: {command}\nprinted:\n{output}"


def matches(shown: str, output: str) -> bool:
    """Whether the output is what is shown, `...` standing for anything."""
    pattern = re.escape("\n".join(line.rstrip() for line in shown.strip("\n").splitlines()))
    pattern = re.sub(r"(?:^|(?<=\n))\\\.\\\.\\\.(?:\\\n|$)", r"[\\s\\S]*?", pattern)
    pattern = pattern.replace(re.escape("..."), "[^\n]*?")
    printed = "\n".join(line.rstrip() for line in output.strip("\n").splitlines())
    return re.fullmatch(pattern, printed) is not None
