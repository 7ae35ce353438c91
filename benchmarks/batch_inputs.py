"""The inputs of the three workloads that `batches` adds to those of `datalog_inputs`."""

from collections import Counter, defaultdict
from itertools import accumulate, pairwise
from pathlib import Path
from random import Random

from benchmarks.datalog_inputs import write

Facts = dict[str, set[tuple[int, ...]]]
"""The rows of each input file."""

LOCALS = 25
STATEMENTS = {"address": 4, "copy": 9, "load": 2, "store": 1}
"""How many variables a function has, and how many statements of each kind."""
LASTING = 4
"""How many references live in the whole function."""


def skewed(random: Random, size: int, exponent: float, count: int) -> list[int]:
    """Return `count` numbers below `size`, whose frequencies follow Zipf's law."""
    by_popularity = random.sample(range(size), size)
    weights = [*accumulate(rank**-exponent for rank in range(1, size + 1))]
    return random.choices(by_popularity, cum_weights=weights, k=count)


def pointers(functions: int) -> Facts:
    """Return the statements of a program.  Each function calls one other, mostly a popular one."""
    random, facts = Random(11), defaultdict[str, set[tuple[int, ...]]](set)
    callees = skewed(random, functions, 0.9, functions)
    # Every fourth function returns its parameter, and so mixes the pointers of all its callers.
    passing = {callee for callee, _ in Counter(callees).most_common()[::4]}
    for caller, callee in enumerate(callees):
        own = range(caller * LOCALS, (caller + 1) * LOCALS)
        for kind, count in STATEMENTS.items():
            facts[kind].update(tuple(random.choices(own, k=2)) for _ in range(count))
        # The first variable of a function is its parameter, and the second is its result.
        parameter, result = callee * LOCALS, callee * LOCALS + 1
        facts["copy"] |= {(parameter, random.choice(own)), (random.choice(own), result)}
        if caller in passing:
            facts["copy"].add((own[1], own[0]))
    return facts


def loans(points: int) -> Facts:
    """Return one function with so many statements.  Each makes a reference, mostly a brief one."""
    random, facts = Random(12), defaultdict[str, set[tuple[int, ...]]](set)
    lasting = range(points, points + LASTING)
    facts["step"].update(pairwise(range(points)))
    facts["outlives"].update((longer, shorter, 0) for longer, shorter in pairwise(lasting))
    for point in range(points):
        if point % 7 == 0 and (target := point + random.randrange(2, 13)) < points:
            facts["step"].add((point, target))
        lifetime = min(int(4 * random.paretovariate(1.2)), 600, points - point)
        facts["live"].update((point, point + age) for age in range(lifetime))
        facts["live"].update((reference, point) for reference in lasting)
        sources = (max(0, point - back) for back in random.choices((1, 2, 3), k=2))
        facts["outlives"].update((source, point, point) for source in sources)
        if point % 3 == 0:
            end = point + random.randrange(5, 61)
            facts["borrow"].add((point, point, point))
            # So many points that no branch jumps over all of them.
            facts["kill"].update((point, end + later) for later in range(13))
            facts["invalidate"].add((point, point + random.randrange(1, 41)))
    return facts


def links(count: int) -> Facts:
    """Return a graph with so many links, in which a few nodes have many of them."""
    ends = iter(skewed(Random(13), count // 6, 0.85, 4 * count))
    found: set[tuple[int, ...]] = set()
    while len(found) < count:
        source, target = next(ends), next(ends)
        if source != target:
            found.add((source, target))
    return {"link": found}


def make(folder: Path, divisor: int) -> None:
    """Write the input files, at their full size over `divisor`."""
    for facts in (pointers(6000 // divisor), loans(5000 // divisor), links(300_000 // divisor)):
        for name, rows in facts.items():
            write(folder / f"{name}.tsv", sorted(rows))
