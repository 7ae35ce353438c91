"""Runs the mistakes of docs/reference/errors.md, and compares the messages.

    python -m tests.error_pages     writes the messages into the pages anew

Each heading names a mistake and its code, and each block below is wrong in that way.  The manual
shows the mistakes that need more words than their message.  The pages in
tests/language/more_mistakes have all further mistakes.  The blocks belong to the program above the
first such heading, or else to that of the manual:

- ```` ```python rule ```` continues the class of that program,
- ```` ```python program ```` continues its imports and variables, unless it has its own imports.

The ```` ```text ```` block that follows is the message.  It leaves out the place, the code and
the text of the rule, which the reader has just seen.  Only if a message is not about the last
statement of the block, it starts with the line.
"""

import os
import re
import tempfile
import textwrap
from collections.abc import Iterator
from contextlib import chdir
from dataclasses import dataclass
from pathlib import Path

from bloomish.checks.lattice_laws import law_violations
from bloomish.ir.errors import ProgramError
from bloomish.targets.program_loading import load
from tests.pages import ROOT, Block, blocks

INDEX = ROOT / "docs" / "reference" / "errors.md"
FURTHER = sorted((ROOT / "tests" / "language" / "more_mistakes").glob("*.md"))
HEADING = re.compile(r"^## .* \(([A-Z]{3}\d\d)\)$")


@dataclass(frozen=True)
class Case:
    """A mistake: the code in its heading, the wrong block, and its message if it has one."""

    code: str
    block: Block
    message: str | None
    start: str

    @property
    def file(self) -> str:
        return f"{self.block.page.parent.name}_{self.block.page.stem}_{self.block.line}.py"

    @property
    def before(self) -> str:
        """The program up to the mistake."""
        if self.block.options == "rule":
            return f"{self.start}\n"
        if self.block.text.startswith("from bloomish "):
            return ""
        return self.start.partition("\nclass ")[0].rstrip() + "\n\n\n"

    @property
    def source(self) -> str:
        rule = self.block.options == "rule"
        return self.before + (textwrap.indent(self.block.text, "    ") if rule else self.block.text)


def cases(page: Path) -> Iterator[Case]:
    """Yield the mistakes of a page, in order."""
    lines = page.read_text().splitlines()
    rest = list(blocks(page))
    above_it = (*rest, *blocks(INDEX))
    start = next(one for one in above_it if one.language == "python" and not one.options)
    for position, block in enumerate(rest):
        if block.language == "python" and block.options:
            above = (HEADING.match(line) for line in reversed(lines[: block.line]))
            code = next((heading[1] for heading in above if heading), "")
            after = rest[position + 1] if position + 1 < len(rest) else None
            message = after.text if after is not None and after.language == "text" else None
            yield Case(code, block, message, start.text)


def refusal(case: Case, folder: Path) -> ProgramError:
    """Return the error that the mistake raises when its program is read or checked."""
    (folder / case.file).write_text(case.source)
    with chdir(folder):
        try:
            for compiled in load(case.file).programs:
                for law in law_violations(compiled.program, compiled.externals):
                    raise law.as_program_error()
        except ProgramError as error:
            return error
    raise AssertionError(f"{case.block.where}: nothing is wrong here")


def message_of(case: Case, folder: Path) -> str:
    """Return the message as the page shows it; check the parts that the page leaves out."""
    error = refusal(case, folder)
    with chdir(folder):
        text = str(error)
    wrong = f"{case.block.where}:\n{text}"
    first = case.before.count("\n")
    line = error.span.line
    rule = "".join(f"    {part}\n" if part else "\n" for part in error.span.text.splitlines())
    written = case.source.splitlines()[line - 1 :]
    for part, source in zip(error.span.text.splitlines(), written, strict=False):
        assert part.strip() in source, wrong
    place = f"{case.file}:{line}: {case.code} "
    assert text.startswith(place), wrong
    shown = f"{text}\n".removeprefix(place)
    assert f"\n{rule}" in shown, wrong
    shown = shown.replace(f"\n{rule}", "\n", 1)
    shown = re.sub(rf"{case.file}:(\d+)", lambda match: f"line {int(match[1]) - first}", shown)
    shown = shown.replace(case.file.removesuffix(".py"), "example")
    statements = [
        n for n, part in enumerate(case.block.text.splitlines(), 1) if re.match(r"\w", part)
    ]
    return shown if line - first == statements[-1] else f"line {line - first}: {shown}"


def rewritten(page: Path, folder: Path) -> str:
    """Return a page with the messages that its mistakes give now."""
    lines = page.read_text().splitlines()
    for case in reversed(list(cases(page))):
        end = lines.index("```", case.block.line) + 1
        after = end
        if case.message is not None:
            after = lines.index("```", lines.index("```text", end)) + 1
        lines[end:after] = ["", "```text", *message_of(case, folder).splitlines(), "```"]
    return "\n".join(lines) + "\n"


def main() -> None:
    """Write the messages into the pages anew."""
    with tempfile.TemporaryDirectory() as folder:
        for page in (INDEX, *FURTHER):
            page.write_text(rewritten(page, Path(os.path.realpath(folder))))


if __name__ == "__main__":
    main()
