"""Explores the near misses of each inference rule, and counts what became of them."""

import pkgutil
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from importlib import import_module

from tests.analysis import nearmiss
from tests.analysis.nearmiss.explored import Fate, NearMiss, near_miss
from tests.analysis.nearmiss.shape import Shape

STATES = 300
"""The most states of the whole cluster in one exploration."""


def _generators() -> dict[str, Sequence[Shape]]:
    """Return the shapes of all modules that are named after an inference rule, and of `roles`."""
    names = [name for _, name, _ in pkgutil.iter_modules(nearmiss.__path__)]
    rules = sorted((n for n in names if re.fullmatch(r"[rt]\d+", n)), key=lambda n: int(n[1:]))
    return {n: import_module(f"{nearmiss.__name__}.{n}").SHAPES for n in (*rules, "roles")}


GENERATORS: Mapping[str, Sequence[Shape]] = _generators()


@dataclass
class Tally:
    """How often each fate occurred for one rule, and the programs that somebody should look at.

    `applied` counts the safe programs in which the inference rule took part.
    """

    fates: Counter[Fate] = field(default_factory=Counter)
    applied: int = 0
    notable: list[tuple[int, NearMiss]] = field(default_factory=list)


def explore_rule(rule: str, seeds: Iterable[int], states: int = STATES) -> Tally:
    """Explore the near misses of one rule."""
    tally = Tally()
    for seed in seeds:
        found = near_miss(GENERATORS[rule], seed, states)
        tally.fates[found.fate] += 1
        tally.applied += found.fate is Fate.SAFE and rule.upper() in found.applied
        if found.fate not in (Fate.SAFE, Fate.FLAGGED):
            tally.notable.append((seed, found))
    return tally


def table(tallies: Mapping[str, Tally]) -> str:
    """Return the tallies as text, one line per rule."""
    head = ["rule", "programs", "safe", "(applied)", "flagged", "alarms", "CONTRADICTIONS", "other"]
    rows = [head]
    for rule, tally in tallies.items():
        count = tally.fates
        judged = [count[fate] for fate in (Fate.FLAGGED, Fate.ALARM, Fate.CONTRADICTION)]
        other = count.total() - count[Fate.SAFE] - sum(judged)
        numbers = [count.total(), count[Fate.SAFE], tally.applied, *judged, other]
        rows.append([rule.upper(), *map(str, numbers)])
    totals = [sum(int(row[column]) for row in rows[1:]) for column in range(1, len(head))]
    rows.append(["all", *map(str, totals)])
    return "\n".join("  ".join(cell.rjust(len(name)) for cell, name in zip(row, head, strict=True))
                     for row in rows)  # fmt: skip
