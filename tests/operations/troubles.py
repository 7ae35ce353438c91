"""Lets the function of a workload fail at some simulated machines."""

from collections.abc import Callable

CALLS: list[Callable[[str], None]] = []
"""While a machine takes a tick: what it does when the function gets a word."""
SLIPS: dict[str, int] = {}
"""For some words, a wrong result that the function gives once."""


def meet(word: str) -> None:
    for call in CALLS:
        call(word)
