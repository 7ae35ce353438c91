"""The functions of Multi-Paxos for ballots without an epoch: see `programs.py`."""

from typing import Any

from bloomish import Address, Lex, MapUnion, Max, SetUnion, function

__all__ = ["above", "after", "gaps"]

Votes = MapUnion(int, Lex(Max((int, Address)), Max((int, Any))))


@function
def above(ballot: tuple[int, Address], node: Address) -> tuple[int, Address]:
    """Return the smallest ballot of a node in a higher round."""
    return (ballot[0] + 1, node)


@function
def gaps(votes: Votes, first: int) -> SetUnion(int):
    """Return the empty slots, from the first one on, that lie below a voted slot."""
    voted: set[int] = set(dict(votes))
    return frozenset(range(first, max(voted))) - voted


@function
def after(votes: Votes, first: int) -> int:
    """Return the first slot above all voted ones."""
    voted: set[int] = set(dict(votes))
    return max(first, max(voted) + 1)
