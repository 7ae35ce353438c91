"""Tells the product which of the mutants in its text is switched on."""

from __future__ import annotations

import os

VARIABLE = "BLOOMISH_MUTANT"
"""Hands the number of the mutant to the processes that a test starts."""

reached: set[int] = set()
_chosen = int(os.environ.get(VARIABLE, "-1"))


def choose(number: int) -> None:
    """Switch a mutant on."""
    global _chosen
    _chosen = number
    os.environ[VARIABLE] = str(number)


def is_on(number: int) -> bool:
    """Return whether this mutant shall run, and note that its statement was reached."""
    reached.add(number)
    return number == _chosen
