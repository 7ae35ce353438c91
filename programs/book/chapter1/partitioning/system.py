"""A store that is spread over four nodes: each key belongs to one of them.

Source: Takada, "Distributed systems for fun and profit" (2013), chapter 1.
"""

from zlib import crc32

from bloomish import (
    Address, Cluster, Program, _, channel, function, ghost, here, index, input, invariant, output,
    roster, scratch, size, table, use, variables,
)
from bloomish.programs.book.lib.diary import Diary

asker, key, part, place, value = variables("asker key part place value")


@function
def owner(key: str, parts: int) -> int:
    """Return the part that a key belongs to."""
    return crc32(key.encode()) % parts


class Messages(Program):
    store = channel(to=Address, key=str, value=str)
    ask = channel(to=Address, asker=Address, key=str)
    answer = channel(to=Address, key=str, value=str)


class Part(Messages):
    held = table(key=str, value=str)

    held(key, value) <= Messages.store(_, key, value)
    Messages.answer(asker, key, value) <~ Messages.ask(_, asker, key) & held(key, value)

    # The claim: a node holds only its own keys, and is asked only for its own keys.
    parts = roster("part")
    places = scratch(place=int, part=Address)
    met = scratch(key=str)
    misplaced = invariant(key=str)
    ghost(places, met, misplaced)

    places(index(part), part) <= parts(part)
    met(key) <= held(key, _)
    met(key) <= Messages.ask(_, _, key)
    misplaced(key) <= met(key) & places(place, here) & (place != owner(key, size(parts)))


class Client(Messages):
    """Finds the node of a key without asking anybody."""

    parts = roster("part")
    put = input(key=str, value=str)
    get = input(key=str)
    places = scratch(place=int, part=Address)
    got = output(key=str, value=str)

    places(index(part), part) <= parts(part)
    Messages.store(part, key, value) <~ put(key, value) & places(owner(key, size(parts)), part)
    Messages.ask(part, here, key) <~ get(key) & places(owner(key, size(parts)), part)
    got(key, value) <= Messages.answer(_, key, value)

    # A client gets only what somebody has put.
    diary = use(Diary, reader="client")
    pre = table(key=str, value=str)
    post = scratch(key=str, value=str)
    ghost(pre, post)

    diary.note(key, value, 0) <= put(key, value)
    pre <= got
    post(key, value) <= diary.entries(_, _, key, value, _)


cluster = Cluster(part=Part * 4, client=Client * 2).as_written()
