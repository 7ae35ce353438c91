"""Workers that count the words of a text, and do the work of those that have died.

Source: Dean, Ghemawat, "MapReduce: Simplified Data Processing on Large Clusters" (OSDI 2004).
"""

from bloomish import (
    Address, Cluster, Key, MapUnion, Max, Program, _, channel, count, each, function, ghost, here,
    index, input, invariant, notin, output, roster, scratch, sum_, table, use, variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector

n, node, number, place, text, times, word, words = variables(
    "n node number place text times word words"
)

Words = MapUnion(str, Max(int))
"""How often each word occurs."""


@function
def tally(text: str) -> Words:
    """Count how often each word occurs in a line."""
    words = text.lower().split()
    return {word: words.count(word) for word in words}


class Messages(Program):
    task = channel(to=Address, number=int, text=str)
    counted = channel(to=Address, worker=Address, number=int, words=Words)
    report = channel(to=Address, word=str, times=int)
    ghost(report)


class Master(Messages):
    """Shares the lines among the workers that seem to be alive."""

    workers = roster("worker")
    detector = use(FailureDetector)
    line = input(number=Key(int), text=str)
    lines = table(number=Key(int), text=str, durable=True)
    alive = scratch(place=int, worker=Address)
    many = scratch(n=int)

    detector.watched(node) <= workers(node)
    lines <= line
    alive(index(node), node) <= workers(node) & notin(detector.suspect(node))
    many(count()) <= alive(_, _)
    Messages.task(node, number, text) <~ (
        lines(number, text) & alive(place, node) & many(n) & (place == number % n)
    )

    # The claim: the totals reach those of a single machine, and never exceed them.
    reported = table(word=Key(str), times=Max(int))
    pre = scratch(word=str, times=int)
    post = scratch(word=str, times=int)
    counted_twice = invariant(word=str)
    ghost(reported, pre, post, counted_twice)

    reported(word, times) <= Messages.report(_, word, times)
    pre(word, sum_(times)) <= lines(_, text) & each(word, times, tally(text))
    post(word, times) <= reported(word, times)
    counted_twice(word) <= reported(word, times) & pre(word, n) & (times > n)


class Worker(Messages):
    masters = roster("master")
    reducers = roster("reducer")
    detector = use(FailureDetector)

    detector.told(node) <= masters(node)
    Messages.counted(node, here, number, tally(text)) <~ (
        Messages.task(_, number, text) & reducers(node)
    )


class Reducer(Messages):
    """Adds up what the workers have counted, each line once."""

    masters = roster("master")
    parts = table(number=Key(int), words=Words)
    total = output(word=str, times=int)

    parts(number, words) <= Messages.counted(_, _, number, words)
    total(word, sum_(times)) <= parts(_, words) & each(word, times, words)
    Messages.report(node, word, times) <~ total(word, times) & masters(node)


cluster = Cluster(master=Master, worker=Worker * 2, reducer=Reducer).as_written()
