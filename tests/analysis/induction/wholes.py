"""Random programs with `Any`, opaque records and sets, maps, contracts, staged rows and disks."""

import random
import re

HEAD = """
from typing import NamedTuple
from bloomish import *

a, b, c, e, k, m, n, p, q, s, v, w, z = variables("a b c e k m n p q s v w z")

class Tag(NamedTuple):
    rank: int
    owner: Address

class Box(NamedTuple):
    size: int
    content: Any

Marks = MapUnion(int, Lex(Max(Tag), Min(int)))

@function
def top(marks: Marks) -> int:
    return max(dict(marks))

class Node(Program):
    nodes = roster("node")
    put = input(n=int, w=Address, a=Any)
    told = channel(to=Address, n=int, marks=Marks)
    shown = output(n=Key(int), s=SetUnion(Address))
    held = output(condition=int, n=int, a=Any)
    holds = scratch(condition=int, n=int, a=Any)
    later = scratch(n=int, a=Any)
    ignored = scratch(n=int)
    listed = scratch(a=Any)
    heap = scratch(n=int, a=Any)
    bag = table(a=Any)
    best = table(p=Max(Tag), durable=True)
    boxed = table(n=Key(int), c=Max(Box))
    marks = table(n=Key(int), marks=Marks)
    group = table(n=Key(int), s=SetUnion(Address))
    height = table(n=Max(int), durable=True)
    protocol(by="a test", regained=(height,))
    height <= [(0,)]
    held <= holds
    best(Tag(n, w)) <= put(n, w, _) & (n > 1)
    ignored(n) <= put(n, _, _)
    listed(collect((w, ""))) <= nodes(w)
    holds(-1, size(s), b) <= listed(b) & each(e, b) & group(_, s) & s.contains(field(e, 0, Address))
    holds(-2, size(b), b) <= listed(b)
    heap(n, collect((w, a))) <= put(n, w, a)
    holds(-4, index(n), a) <= put(n, _, a)
    holds(-3, n, e) <= heap(n, b) & each(e, b)
"""
CLAIMS = """
    later = across(Node.later, staged=True)
    synced = across(Node.height, synced=True)
    lost = across(Node.best, lost=True)
    arbitrary(Node.ignored)
    tops = calls(top)
    wrong = contract(n=int)
    has_top = scratch(marks=Any, n=int)
    has_top(v, n) <= tops(v, n) & each(n, _, v)
    wrong(n) <= tops(v, n) & notin(has_top(v, n))
    wrong(n) <= tops(v, n) & each(m, _, v) & (field((m,), 0, int) > n)
    noted = table(condition=int, n=int)
    never = invariant(n=int)
    never(n) <= height(_, n) & (n != n)
"""
OBSERVED = "put told shown held bag best boxed marks group height".split()
OPAQUE = ["Tag", "Box", "SetUnion(Address)"]
SOURCES = [
    "put(n, w, a)",
    "put(m, _, b)",
    "bag(a)",
    "bag(b)",
    "later(n, a)",
    "ignored(m)",
    "listed(b)",
    "best(p) & (n == field(p, 0, int))",
    "boxed(m, c) & (a == field(c, 1, Any))",
    "boxed(_, c) & each(b, field(c, 1, Any))",
    "marks(n, v)",
    "told(_, n, v)",
    "marks(_, v) & each(m, e, v) & (w == field(e.version(), 1, Address))",
    "told(_, _, v) & each(n, e, v) & (m == e.value().value())",
    "group(n, s) & each(w, s)",
    "group(m, s) & (size(s) > 1)",
    "group(_, s) & put(n, w, _) & s.contains(w)",
    "listed(b) & each(e, b) & (w == field(e, 0, Address))",
    "boxed(m, c) & (size(field(c, 1, Any)) > 0) & put(n, w, _) & (a == field((w, n), 1, Any))",
]
TESTS = [
    "(a == b)",
    "(a == n)",
    "(a == 1)",
    "(a < b)",
    "(a >= n)",
    '(a != "x")',
    "(a == True)",
    "(a != ())",
    '(a == (n, "x"))',
    '(b != (w, ""))',
    "(z == (a,)) & (z == (b,))",
    "(z == (a, n)) & (z < (b, m))",
    "(z == Tag(n, w)) & best(q) & (z <= q)",
    "bag(n)",
    "bag(n + 1)",
    "notin(bag(1))",
    "notin(bag((n, w)))",
    "notin(later(m, b))",
    "put(a, _, _)",
    "boxed(_, k) & each(n, field(k, 1, Any))",
    "boxed(_, k) & each(1, field(k, 1, Any))",
    "boxed(_, k) & (size(field(k, 1, Any)) == n)",
    "marks(_, q) & either(n < 9, top(q) > 0)",
    "marks(1, q) & (top(q) >= n)",
]
HISTORIES = [
    "told(_, _, v) & each(m, _, v) & (n == field((m,), 0, int))",
    "told(_, _, v) & each(_, e, v) & (n == field(e, 1, int))",
    "told(_, _, v) & each(_, e, v) & (n == field(e, 0, Tag).rank)",
    "told(_, n, v) & each(1, _, v)",
    "shown(_, _, s) & (n == size(s))",
    "shown(w, n, s) & each(w, s)",
    "lost(_, p) & best(_, q) & (q > p) & (n == p.rank)",
    "synced(w, n) & notin(height(w, n))",
    "later(w, n, a) & notin(bag(w, a))",
]
"""What tables of the claims remember."""
ANYS = ["a", "b", "n", "(n, a)", "Tag(n, w)", '"x"', "()", "n + 1", "n > m"]
HEADS = [
    "bag(ANY) <+",
    "bag(ANY) <-",
    "later(n, ANY) <+",
    "best(Tag(m, w)) <+",
    "boxed(n, Box(m, (ANY,))) <+",
    "marks(n, {m: (Tag(n, w), m)}) <+",
    "marks(0, v) <+",
    "marks(n, v) <+-",
    "told(w, 0, {n: (Tag(m, w), n)}) <~",
    "told(here, 0, v) <~",
    "group(n, {w}) <+",
    "group(0, s) <+",
    "shown(0, s) <=",
    "height(n + m) <+",
]
DEFAULTS = {
    "n": "(n == 1)",
    "m": "(m == 0)",
    "w": "(w == here)",
    "a": "bag(a)",
    "b": "put(_, _, b)",
    "v": "marks(_, v)",
    "s": "group(_, s)",
}
NODES = ("node-0", "node-1", "node-2")
STEPS = ["tick"] * 12 + ["crash", "wipe"] * 2 + ["start"]
VALUES = (1, 1.0, True, 0, None, "x", (), (1, "x"), (1.0, "x"), ("node-0", ""), (1, "node-0"))


def body(chance: random.Random, head: str, tests: int) -> str:
    sources, chosen = chance.sample(SOURCES, 1), chance.sample(TESTS, tests)
    bound = set(re.findall(r"\w+", " ".join(sources)))
    used = set(re.findall(r"\w+", " ".join([head, *chosen])))
    given = [text for name, text in DEFAULTS.items() if name in used - bound]
    return f"    {head} {' & '.join([*sources, *given, *chosen])}"


def program(chance: random.Random, exact: bool) -> str:
    """Return the text of a cluster whose claims observe everything.  It may be ill-formed."""
    heads = [one.replace("ANY", chance.choice(ANYS)) for one in chance.sample(HEADS, 3)]
    lines = [HEAD, *(body(chance, head, chance.choice([0, 0, 1])) for head in heads)]
    lines += [body(chance, f"holds({at}, n, a) <=", 1) for at in range(6)]
    lines += ["class All(Claims):", f"    opaque({', '.join(chance.sample(OPAQUE, 2))})"]
    lines += [f"    {name} = across(Node.{name})" for name in OBSERVED]
    noting = (f"    noted({at}, n) <+ {one}" for at, one in enumerate(chance.sample(HISTORIES, 2)))
    return "\n".join([*lines, CLAIMS, *noting, "cluster = Cluster(node=Node * 3).claiming(All)"])


def state(chance: random.Random) -> tuple[dict, dict]:
    """Return what the claims observe, and what arrives at the first node."""
    at, some = NODES[0], chance.sample(VALUES, 3) + chance.sample(VALUES[:3], 2)

    def number() -> int:
        return chance.randrange(3)

    def tag() -> tuple:
        return number(), chance.choice(NODES[:2])

    def marks() -> tuple:
        keys = sorted(chance.sample(range(3), chance.randrange(1, 3)))
        return tuple((key, (tag(), number())) for key in keys)

    def anys() -> list:
        return list({repr(one): one for one in chance.sample(some, 2)}.values())

    rows = {
        "put": [],
        "noted": [],
        "shown": [(at, 1, frozenset(chance.sample(NODES, 1 + number())))],
        "held": [],
        "told": sorted({(at, 0, marks()) for _ in range(2)}),
        "later": [(at, number(), chance.choice(some))],
        "bag": [(at, chance.choice([1.0, *some]))],
        "best": [(at, tag())],
        "lost": [(NODES[1], tag())],
        "boxed": [(at, 1, (number(), tuple(anys())))],
        "marks": [(at, 0, chance.choice([(), marks()])), (at, 1, marks())],
        "group": [(at, n, frozenset(chance.sample(NODES, number()))) for n in range(2)],
        "height": [(at, 2)],
        "synced": [(at, 1)],
    }
    put = [(n, chance.choice(NODES[:2]), one) for n, one in enumerate(anys(), chance.randrange(2))]
    return rows, {"told": rows["told"], "put": put}
