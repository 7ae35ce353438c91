"""Distinguishes the programs that come with bloomish from the programs of its users."""

from functools import cache
from pathlib import Path

from bloomish import ir

PROGRAMS = Path(__file__).resolve().parent.parent / "programs"
PROTOCOLS = PROGRAMS / "protocols"


@cache
def is_library_file(file: str) -> bool:
    """Return whether a source file is one of `bloomish.programs`, which the tests verify."""
    return bool(file) and Path(file).resolve().is_relative_to(PROGRAMS)


def is_in_shared_state(file: str) -> bool:
    return is_library_file(file) and Path(file).parent.name == "state"


@cache
def is_tested_with_protocol(rules: str, protocol: str) -> bool:
    """Return whether the rules in the file `rules` are tested with the shipped file `protocol`.

    An example counts as tested only with itself, because some examples have races on purpose.
    So does each of the small protocols, which are independent of each other.
    """
    if not is_library_file(rules):
        return False
    return rules == protocol or Path(rules).resolve().parent not in (PROGRAMS, PROTOCOLS)


def is_shipped(span: ir.Span, program: ir.Program) -> bool:
    """Return whether a part of a program belongs to a protocol of bloomish that it embeds."""
    return bool(span.protocols) and span.file != program.span.file and _is_shipped_file(span.file)


def _is_shipped_file(file: str) -> bool:
    is_template = "/analysis/coordination/" in file
    return is_template or (is_library_file(file) and "/programs/book/" not in file)


def is_protocol_internal(collection: ir.Collection, program: ir.Program) -> bool:
    """Return whether a collection was inserted, or is inside a protocol that a program embeds."""
    if collection.inserted_by:
        return True
    is_embedded = "." in collection.name or collection.kind not in ("input", "output")
    return is_embedded and is_shipped(collection.span, program)
