"""The Python functions of the log's rules, and the types that they take.

They are in a file of their own, so that a node that loads its program from the cache need not build
the rules again.
"""

from typing import Any, NamedTuple

from bloomish import Address, Lex, MapUnion, Max, SetUnion, function
from bloomish.programs.log.interface import DATED

SESSIONS = 16
"""How many sessions of one node the replicas remember."""


class Ballot(NamedTuple):
    """One attempt of a replica to lead an epoch."""

    epoch: int
    attempt: int
    leader: Address


class Batch(NamedTuple):
    """What a slot holds: `content` has `size` rounds. If `size` is 0, it may be a `Change`."""

    size: int
    content: Any


NEVER = (0, 0, "")
"""The placeholder ballot in a vote that stands for "has not voted"."""
Vote = Lex(Max(Ballot), Max(Batch))
Votes = MapUnion(int, Vote)


@function
def step(replicas: Any, wish: Any) -> Any:
    """Return the replicas after one step towards a wish.

    If a node has another disk than it should have, it leaves first. The last replica stays.
    """
    joins, node, disk = wish
    others = tuple(one for one in replicas if one[0] != node)
    if joins and (node, disk) in replicas:
        return replicas
    if joins and len(others) == len(replicas):
        return (*replicas, (node, disk))
    return others or replicas


@function
def majority(replicas: Any) -> int:
    """Return how many replicas are a majority."""
    return len(replicas) // 2 + 1


@function
def above(ballot: tuple[int, int, Address], node: Address) -> tuple[int, int, Address]:
    """Return the smallest ballot of a node with a later attempt."""
    return (ballot[0], ballot[1] + 1, node)


@function
def gaps(
    votes: Votes, first: int
) -> SetUnion(int):
    """Return the empty slots, from the first one on, that lie below a voted slot."""
    voted: dict[int, Any] = dict(votes)
    return frozenset(slot for slot in range(first, max(voted)) if slot not in voted)


@function
def after(votes: Votes, first: int) -> int:
    """Return the first slot above all voted ones."""
    known: dict[int, Any] = dict(votes)
    return max(first, max(known) + 1)


@function
def node_of(session: Address) -> Address:
    """Return the node of a session."""
    return session.partition("#")[0]  # type: ignore[return-value]


@function
def oldest_kept(sessions: Any) -> list[str]:
    """Return the least session that stays, given those of a node in order; none if all stay."""
    dated = [session for session in sessions if DATED in session]
    return [dated[-SESSIONS]] if len(dated) >= SESSIONS else []
