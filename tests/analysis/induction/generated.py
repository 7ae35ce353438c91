"""Random programs with every feature that the prover translates, and some that it does not."""

import random
import re

HEAD = """
from typing import NamedTuple
from bloomish import *

k, m, n, p, s, v, w, z = variables("k m n p s v w z")

class Point(NamedTuple):
    x: int
    label: str

@function
def moved(point: Point, by: int) -> Point:
    return Point(max(point.x - by, 0), point.label)

@function
def opaque(n: int) -> int:
    return sum(range(n)) % 3

class Node(Program):
    nodes = roster("node")
    put = input(k=str, n=int, w=Address)
    note = channel(to=Address, k=str, n=int)
    best = channel(to=Address, k=str, n=Max(int))
    shown = output(k=str, n=int)
    view = scratch(k=str, n=int)
    limit = const(n=int)
    cell = table(k=Key(str), n=int)
    bag = table(w=Address, n=int, durable=True)
    high = table(k=Key(str), n=Max(int))
    low = table(k=Key(str), p=Min((int, Address)), durable=True)
    latest = table(k=Key(str), v=Lex(Min(int), Max(str)))
    group = table(k=Key(str), s=SetUnion(Address))
    point = table(p=Point)
    flag = table(k=Key(str), on=bool)
    limit <= [(1,), (2,)]
    high <= [("a", 0), ("a", 1)]
"""
OBSERVED = "put note best shown cell bag high low latest group point flag".split()
SOURCES = [
    "put(k, n, w)",
    "put(k, m, _)",
    "note(_, k, n)",
    "note(w, _, m)",
    "best(_, k, n)",
    "view(k, m)",
    "limit(m)",
    "nodes(w)",
    "cell(k, n)",
    "cell(_, m)",
    "bag(w, n)",
    "bag(here, m)",
    "high(k, m)",
    "low(k, p) & (n == field(p, 0, int)) & (w == field(p, 1, Address))",
    "latest(_, v) & (n == v.version().value()) & (k == v.value().value())",
    "group(k, s) & each(w, s)",
    "group(k, s) & (size(s) > size(nodes) / 2)",
    "group(k, s) & (size(s) >= size(nodes))",
    "group(k, s) & nodes(w) & s.contains(w)",
    "group(k, s) & s.is_empty()",
    "point(Point(n, k))",
    "flag(k, True)",
]
TESTS = [
    "(n < m)",
    "(n + 1 >= 2 * m)",
    "(n % 2 == 1)",
    "((n - 2) // 2 < 0)",
    "(w != here)",
    '(k > "a")',
    "(z == (n, w)) & (z <= (m, here))",
    'either(n == 0, not_(k == "b"))',
    "notin(cell(k, _))",
    "notin(bag(w, n + 1))",
    "notin(high(k, n))",
    "notin(put(_, n, _))",
    "notin(flag(k, False))",
]
UNTRANSLATED = ["(opaque(n) == 1)", "(n * m > 1)", '(k + k > "b")', "(now() < n)"]
NUMBERS = ["n", "n", "m", "n + 1", "greatest(n, m)", "when(n > m, 0, n)", "2"]
AGGREGATES = ["count()", "count(w)", "max_(n)", "min_(n + 1)", "argmax(n, by=m)", "argmin(n, by=w)"]
HEADS = [
    "view(k, NUMBER) <=",
    "view(k, AGGREGATE) <=",
    "shown(k, NUMBER) <=",
    "note(w, k, NUMBER) <~",
    "note(here, k, AGGREGATE) <~",
    "best(w, k, NUMBER) <~",
    "cell(k, AGGREGATE) <+-",
    "cell(k, NUMBER) <+-",
    "cell(k, NUMBER) <+",
    "cell(k, n) <-",
    "bag(w, NUMBER) <=",
    "bag(w, AGGREGATE) <+",
    "bag(w, NUMBER) <-",
    "high(k, NUMBER) <=",
    "high(k, NUMBER) <+",
    "high(k, NUMBER) <+-",
    "high(k, n) <-",
    "low(k, (NUMBER, w)) <=",
    "latest(k, (NUMBER, k)) <+",
    "group(k, {w}) <=",
    "group(k, {w, here}) <+-",
    "group(k, {w}) <-",
    "point(moved(Point(n, k), m)) <+",
    "flag(k, n > m) <+-",
]
DEFAULTS = {"k": '(k == "a")', "n": "(n == 1)", "m": "(m == 0)", "w": "(w == here)"}
NODES = ("node-0", "node-1", "node-2")


def rule(chance: random.Random, exact: bool) -> str:
    sources = chance.sample(SOURCES, chance.choice([1, 1, 2]))
    numbers = NUMBERS if exact else [*NUMBERS, "opaque(n)"]
    aggregates = AGGREGATES if exact else [*AGGREGATES, "sum_(n)", "choose(n)"]
    head = chance.choice(HEADS).replace("NUMBER", chance.choice(numbers))
    head = head.replace("AGGREGATE", chance.choice(aggregates))
    tests = chance.sample(TESTS if exact else TESTS + UNTRANSLATED * 2, chance.choice([0, 0, 1, 2]))
    bound = set(re.findall(r"\w+", " ".join(sources)))
    given = [text for name, text in DEFAULTS.items() if name not in bound]
    return f"    {head} {' & '.join([*sources, *given, *tests])}"


def program(chance: random.Random, exact: bool) -> str:
    """Return the text of a cluster whose claims observe everything.  It may be ill-formed."""
    lines = [HEAD, *(rule(chance, exact) for _ in range(5)), "class All(Claims):"]
    lines += [f"    {name} = across(Node.{name})" for name in OBSERVED]
    lines += ["    never = invariant(n=int)", "    never(n) <= bag(_, _, n) & (n != n)"]
    return "\n".join([*lines, "cluster = Cluster(node=Node * 3).claiming(All)\n"])


def state(chance: random.Random) -> tuple[dict, dict]:
    """Return what the claims observe, and what arrives at the first node."""

    def number() -> int:
        return chance.randrange(3)

    def node() -> str:
        return chance.choice(NODES)

    def keyed(value) -> list[tuple]:
        return [(at, k, value()) for at in NODES[:2] for k in "ab" if chance.random() < 0.7]

    def several(row) -> list[tuple]:
        return sorted({row() for _ in range(chance.randrange(1, 4))})

    rows = {
        "put": [],
        "shown": [(NODES[0], "a", number())],
        "note": several(lambda: (chance.choice(NODES[:2]), chance.choice("ab"), number())),
        "best": keyed(number),
        "cell": keyed(number),
        "bag": several(lambda: (NODES[0], node(), number())),
        "high": keyed(number),
        "low": keyed(lambda: (number(), node())),
        "latest": keyed(lambda: (number(), chance.choice("ab"))),
        "group": keyed(lambda: frozenset(chance.sample(NODES, chance.randrange(4)))),
        "point": several(lambda: (NODES[0], (number(), chance.choice("ab")))),
        "flag": keyed(lambda: chance.random() < 0.5),
    }
    arrivals = {
        name: [row for row in rows[name] if row[0] == NODES[0]] for name in ("note", "best")
    }
    return rows, arrivals | {"put": several(lambda: (chance.choice("ab"), number(), node()))}
