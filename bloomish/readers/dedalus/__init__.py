"""Reads Dedalus programs: `.ded` files in the notation that Molly accepts."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from bloomish import ir
from bloomish.readers.dedalus.includes import SourceWarning, StatementCollector
from bloomish.readers.dedalus.remote_read_warnings import locality_warnings
from bloomish.readers.dedalus.translate import translate
from bloomish.readers.generated_names import program_name

__all__ = ["DedalusProgram", "SourceWarning", "read_dedalus", "read_dedalus_text"]


@dataclass(frozen=True, slots=True)
class DedalusProgram:
    """A program, with warnings about what is accepted but probably a mistake."""

    program: ir.Program
    warnings: tuple[SourceWarning, ...]


def read_dedalus(paths: Sequence[Path]) -> DedalusProgram:
    """Read files as one program. Raise a `ProgramError` with line and column if that fails."""
    sources = StatementCollector(paths[0].parent)
    for path in paths:
        sources.read_file(path, ir.Span(str(path)))
    return _translate_sources(sources, program_name(paths[0].name, "Dedalus"), str(paths[0]))


def read_dedalus_text(
    text: str, name: str = "program", directory: Path | None = None
) -> DedalusProgram:
    """Read a program from a text."""
    sources = StatementCollector(directory or Path())
    sources.read_text(text, f"<{name}>")
    return _translate_sources(sources, name, f"<{name}>")


def _translate_sources(sources: StatementCollector, name: str, file: str) -> DedalusProgram:
    program, warnings = translate(name, sources, ir.Span(file, 1, 1))
    return DedalusProgram(program, (*warnings, *locality_warnings(program)))
