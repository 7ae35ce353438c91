"""Caches all that the planner has found, for the commands that print a plan.

Nodes and simulations need only the rules of a plan, which `result_cache.py` keeps.
"""

from __future__ import annotations

import io
import os
import pickle
import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache, partial
from typing import TYPE_CHECKING, Any

from bloomish import ir
from bloomish.analysis.check_pipeline import load_for_analysis
from bloomish.analysis.check_result import Flag, Hop
from bloomish.analysis.function_fingerprints import fingerprint_functions
from bloomish.analysis.moved_lines import LineMoves, movable_lines, with_ranks
from bloomish.analysis.result_cache import cached_object, program_text, with_externals
from bloomish.notation.cluster import CompiledCluster
from bloomish.targets.program_loading import Target

if TYPE_CHECKING:
    from bloomish.analysis.coordinate import Coordinated

_LOCATION = re.compile(r":\d")

Located = ir.Span | str
"""A part of a result that may name a line."""


def cached_report(plain: Target, options: str, find_out: Callable[[], Coordinated]) -> Coordinated:
    """Return the planner's result for a target, and compute it only once."""
    if (question := _question(plain)) is None:
        return find_out()
    lines = movable_lines(program_text(plain))
    fresh: list[Coordinated] = []

    def pickled() -> tuple[list[Sequence[int]], list[Located], bytes]:
        fresh.append(find_out())
        writer = _Writer(data := io.BytesIO())
        writer.dump(_with_guarded_paths(fresh[0], lambda verdict, flag: ()))
        return [*lines.values()], writer.located, data.getvalue()

    old, located, data = cached_object(f"report {options}\n{question}", pickled)
    if fresh:
        return fresh[0]
    moves = LineMoves(old, lines)
    moved = [
        moves.in_message(one) if isinstance(one, str) else moves.in_span(one) for one in located
    ]
    found: Coordinated = _Reader(data, moved, plain).load()
    if not found.deployed:  # a function is missing
        return find_out()
    planned_again = cache(find_out)

    def path(verdict: int, flag: int) -> tuple[Hop, ...]:
        return planned_again().after.verdicts[verdict].flags[flag].path

    return _with_guarded_paths(found, lambda verdict, flag: partial(path, verdict, flag))


def _with_guarded_paths(found: Coordinated, path: Callable[[int, int], Any]) -> Coordinated:
    """Replace the paths of the flags that inserted protocols guard.

    There are thousands of these, and finding them takes half as long as the plan.  So they are not
    stored.  Whoever reads one makes the planner run again.
    """
    verdicts = []
    for number, verdict in enumerate(found.after.verdicts):
        flags = (
            Flag(flag.point, path(number, place)) if flag.point.guards else flag
            for place, flag in enumerate(verdict.flags)
        )
        verdicts.append(replace(verdict, flags=tuple(flags)))
    return replace(found, after=replace(found.after, verdicts=tuple(verdicts)))


def _question(plain: Target) -> str | None:
    """Return all that the result depends on, or None if that is not known.

    The texts of a result name files relative to the working directory.  A comment may switch a
    warning off.
    """
    has_claims = plain.cluster is not None and plain.cluster.claims is not None
    if has_claims or any(compiled.program.service for compiled in plain.programs):
        return None
    loaded = load_for_analysis(plain)
    if (python := fingerprint_functions(loaded.programs, with_lines=False)) is None:
        return None
    warnings = re.sub(r"\d+", "", repr(loaded.warnings))
    return "\n".join((os.getcwd(), python, warnings, with_ranks(program_text(plain))))


class _Writer(pickle.Pickler):
    """Sets the parts aside that may name a line, and leaves out the functions of a deployment."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file)
        self.located: list[Located] = []
        self._numbers: dict[int, int] = {}

    def persistent_id(self, value: object) -> int | ir.Deployment | None:
        if type(value) is CompiledCluster:
            return value.deployment
        if type(value) is ir.Span or (type(value) is str and _LOCATION.search(value)):
            if id(value) not in self._numbers:
                self._numbers[id(value)] = len(self.located)
                self.located.append(value)
            return self._numbers[id(value)]
        return None


class _Reader(pickle.Unpickler):
    def __init__(self, data: bytes, located: Sequence[Located], plain: Target) -> None:
        super().__init__(io.BytesIO(data))
        self._located = located
        self._plain = plain

    def persistent_load(self, key: int | ir.Deployment) -> object:
        return self._located[key] if isinstance(key, int) else with_externals(key, self._plain)
