"""Collects the statements of several input files and everything that they include.

Molly resolves every `include` relative to the directory of the first input file. Some files were
written for another directory. So this reader then looks next to the including file, and in the
directories above it, and warns about it.
"""

import os
from dataclasses import dataclass, field
from pathlib import Path

from bloomish import ir
from bloomish.readers.dedalus.parser import Include, parse
from bloomish.readers.source_positions import dedalus_refusal as refusal
from bloomish.readers.text_decoding import BadText, read_text

_LEVELS_UP = 3


@dataclass(frozen=True, slots=True)
class SourceWarning:
    """A warning about something that is accepted but probably a mistake."""

    span: ir.Span
    message: str

    def __str__(self) -> str:
        return f"{self.span.file}:{self.span.line}: column {self.span.column}: {self.message}"


@dataclass
class StatementCollector:
    """The rules and facts of some files, and of those that they include.

    A file that is included twice is read once, because clauses form a set.
    """

    directory: Path
    rules: list[ir.Rule] = field(default_factory=list)
    facts: list[ir.Facts] = field(default_factory=list)
    warnings: list[SourceWarning] = field(default_factory=list)
    _seen: set[Path] = field(default_factory=set)

    def read_file(self, path: Path, span: ir.Span) -> None:
        """Read a file. An error points at `span`, the place that names the file."""
        if path.resolve() in self._seen:
            return
        self._seen.add(path.resolve())
        try:
            text = read_text(path)
        except BadText as failure:
            fix = failure.fix or "name a readable file"
            raise refusal(span, f"cannot read {failure.what}", fix) from None
        self.read_text(text, str(path))

    def read_text(self, text: str, filename: str) -> None:
        """Read a text."""
        for statement in parse(text, filename):
            match statement:
                case ir.Rule():
                    self.rules.append(statement)
                case ir.Facts():
                    self.facts.append(statement)
                case Include(path, span):
                    self.read_file(self._resolve_include(path, span), span)

    def _resolve_include(self, path: str, span: ir.Span) -> Path:
        first = self.directory / path
        above = self.directory.resolve().parents
        for directory in (self.directory, Path(span.file).parent, *list(above)[:_LEVELS_UP]):
            found = directory / path
            if os.path.isfile(found):
                if found != first:
                    what = f"{path} is not in {self.directory}, the directory of the first file"
                    self.warnings.append(SourceWarning(span, f"{what}; this reads {found}"))
                return found
        fix = "write the path relative to the directory of the first input file"
        raise refusal(span, f"there is no file {first}", fix)
