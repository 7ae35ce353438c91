"""Word count: mappers split lines into words, and reducers add them up.

A mapper counts the words of each line, and sends each word to the reducer that owns it. A reducer
hands out totals, which it cannot take back. But a total is correct only when all lines of a job
have arrived, and no reducer can know that.

Sources: Dean, Ghemawat, "MapReduce: Simplified Data Processing on Large Clusters" (OSDI 2004);
Alvaro, Conway, Hellerstein, Maier, "Blazes: Coordination Analysis for Distributed Programs" (ICDE
2014), for the streaming version.
"""

import zlib

from bloomish import (
    Address, Cluster, Key, MapUnion, Max, Program, _, channel, each, function, here, index, input,
    output, roster, scratch, size, sum_, table, variables,
)

job, mapper, number, place, reducer, text, times, word = variables(
    "job mapper number place reducer text times word"
)


@function
def tally(text: str) -> MapUnion(str, Max(int)):
    """Count how often each word occurs in a line."""
    times: dict[str, int] = {}
    for one in text.lower().split():
        times[one] = times.get(one, 0) + 1
    return times


@function
def number_of(word: str) -> int:
    """Return a number that spreads words evenly. It is the same on every machine."""
    return zlib.crc32(word.encode())


class Count(Program):
    """The messages from mappers to reducers."""

    word = channel(to=Address, mapper=Address, job=str, number=int, word=str, times=int)


class Mapper(Count):
    """Splits its user's lines into words."""

    reducers = roster("reducer")
    line = input(job=str, number=int, text=str)
    ring = scratch(place=Key(int), reducer=Address)

    ring(index(reducer), reducer) <= reducers(reducer)
    Count.word(reducer, here, job, number, word, times) <~ (
        line(job, number, text) & each(word, times, tally(text))
        & ring(place, reducer) & (place == number_of(word) % size(reducers))
    )


class Reducer(Count):
    """Adds up the words that it owns."""

    counted = table(mapper=Address, job=str, number=int, word=str, times=int, durable=True)
    total = output(job=str, word=str, times=int, final=True)

    counted(mapper, job, number, word, times) <= Count.word(_, mapper, job, number, word, times)
    total(job, word, sum_(times)) <= counted(_, job, _, word, times)


# No rule here coordinates. `bloomish check` flags the total, and the plan seals the jobs.
cluster = Cluster(mapper=Mapper * 2, reducer=Reducer * 2)
