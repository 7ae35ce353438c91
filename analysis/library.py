"""Distinguishes the programs that come with bloomish from the programs of its users."""

from __future__ import annotations

from functools import cache
from pathlib import Path

PROGRAMS = Path(__file__).resolve().parent.parent / "programs"


@cache
def in_library(file: str) -> bool:
    """Return whether a source file is one of `bloomish.programs`, which the tests verify."""
    return bool(file) and Path(file).resolve().is_relative_to(PROGRAMS)


@cache
def tested_together(rules: str, protocol: str) -> bool:
    """Return whether the rules in the file `rules` are tested with the shipped file `protocol`.

    A module at the top level of the library counts as tested only with itself, because some of
    these modules have races on purpose.
    """
    return in_library(rules) and (rules == protocol or Path(rules).resolve().parent != PROGRAMS)
