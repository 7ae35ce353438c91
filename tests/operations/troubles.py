"""Lets the function of a workload fail at some simulated machines."""

from __future__ import annotations

from collections.abc import Callable

CALLS: list[Callable[[str], None]] = []
"""While a machine takes a tick: what it does when the function gets a word."""


def meet(word: str) -> None:
    for call in CALLS:
        call(word)
