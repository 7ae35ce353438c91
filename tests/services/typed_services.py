"""Writes random services that combine the features of the language with all column types.

python -m tests.services.typed_services 17            prints the service of a seed
python -m tests.services.typed_services 17 groups     a partitioned service

A service has one type of key and one type of value.  Its parameters have these types, or wider or
narrower ones.  The generator knows little about types: it leaves out each rule that does not load.
"""

import builtins
import linecache
import random
import re
import sys
import warnings
from functools import cache

from bloomish import ProgramError, compile
from tests.services import typed_lattices

HEAD = """\
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Literal, NamedTuple
from uuid import UUID

from bloomish import *

j, k, ks, m, n, r, t, v, vs, w, x, y = variables("j k ks m n r t v vs w x y")


class Colour(Enum):
    RED = "a"
    BLUE = "b"


class Point(NamedTuple):
    left: int
    name: str


class Both(NamedTuple):
    key: {key}
    value: {value}


@function
def same(value: {value}) -> {value}:
    return value


class Typed(Service):
"""

# A type: one of its constants, and the types that a parameter for such a column may also have.
TYPES = {
    "int": ("1", ["int | None", "Literal[0, 1]"]),
    "str": ('"a"', ["str | None", "Colour", "Address"]),
    "bool": ("True", ["bool | None"]),
    "bytes": ('b"a"', []),
    "Address": ('"a"', ["str"]),
    "UUID": ("UUID(int=1)", ["UUID | None"]),
    "date": ("date(2030, 1, 31)", ["date | None"]),
    "Colour": ("Colour.RED", ["str", 'Literal["a"]', "Colour | None"]),
    "Point": ('Point(1, "a")', ["tuple[int, str]"]),
    "float": ("1.0", ["int"]),
    "Decimal": ('Decimal("1")', ["int"]),
    "datetime": ("datetime(2030, 1, 31, tzinfo=UTC)", []),
    "timedelta": ("timedelta(days=1)", []),
    "int | None": ("1", ["int"]),
    "list[str]": ('("a",)', ["tuple[str, str]"]),
    "Any": ("1", ["int", "float", "str", "list[int]"]),
}
SPLITTING = ["int", "str", "bytes", "UUID", "date", "Colour", "Point"]

# In a part of a rule, K is a key and V a value.  `@` is the call, with all that binds them.
KEYS = {"k": "", "j": "", "x": " & each(x, ks)", "r.key": "", "KEY": ""}
VALUES = {
    "v": "",
    "y": " & each(y, vs)",
    "r.value": "",
    "VALUE": "",
    "same(v)": "",
    "when(k == j, v, VALUE)": "",
    "w": " & rows(j, w)",
}
TABLES = {
    "rows": "table(k=Key({key}), v={value})",
    "pairs": "table(k={key}, v={value})",
    "lines": "table(k=Key({key}), n=Key(int), v={value})",
    "total": "counter(k={key})",
    "marks": "table(k=Key({key}), m=SetUnion({value}))",
    "highest": "table(k=Key({key}), m=Max({value}))",
}
WRITES = [
    "rows(K, V) <+ @",
    "rows(K, V) <+- @",
    "rows(K, V) <- @",
    "rows(K, t) <- @ & rows(K, t)",
    "rows(K, PICK(y)) <+- @ & each(y, vs)",
    "pairs(K, V) <+ @",
    "pairs(K, V) <+ @",
    "pairs(K, V) <- @",
    "lines(K, index(y), y) <+- @ & each(y, vs)",
    "lines(x, index(y, per=x), y) <+- @ & each(x, ks) & each(y, vs)",
    "lines(K, size(vs), V) <+ @",
    "lines(K, n, t) <- @ & lines(K, n, t)",
    "total.add(K, 1) <+ @",
    "total.add(K, -1) <+ @",
    "total.add(k, -1) <+ @; total.add(j, 1) <+ @",
    "total.add(K, count()) <+ @ & each(y, vs)",
    "total.add(K, size(vs) * 3 % 2 - div(size(ks), 2)) <+ @",
    "total(K, n) <- @ & total(K, n)",
    "marks(K, {V}) <+ @",
    "marks(K, {V}) <- @",
    "highest(K, V) <+ @",
    "highest(K, V) <+- @",
]
PARTIAL_WRITES = [
    "rows(K).set(v=V) <+ @",
    "rows(k=K).set(v=PICK(y)) <+ @ & each(y, vs)",
    "lines(K, 0).set(v=V) <+ @",
    "lines(K, 0, V) <+- @",
    "lines(K, 0) <- @",
    "rows(K, V) <+- @",
    "rows(K) <- @",
    "marks(K) <- @",
    "lines(K, n, y) <+- @ & each(y, vs, position=n)",
    "total.add(x, 1) <+ @ & each(x, ks, position=_)",
    "pairs <+ @ & rows(k=K)",
    "rows <+- @ & lines(k=K, n=0)",
]
"""The writes of the kind "columns"."""
CALLERS = [
    "allowed = table(user=str, k={key}).stale(seconds=1)",
    "seen = table(user=Key(str), v={value})",
    "mine = scratch(k={key}); mine(k) <= allowed(caller(), k)",
    "allow = operation(k={key}); allowed(caller(), k) <+ allow(k)",
    "forbid = operation(user=str, k={key}); allowed(x, k) <- forbid(x, k)",
]
"""What the kind "callers" declares.  Its calls have guards, and its answers have pages."""
GUARDS = ["notin(mine(k))", "notin(allowed(caller(), _))", "allowed(x, j) & (x != caller())"]
PERSONAL_WRITES = ["seen(caller(), V) <+- @", "pairs(x, V) <+ @ & mine(x)", "pairs(K, V) <+ @"]
PAGES = [
    ("k={key}, v={value}", ["(x, t) <= @ & pairs(x, t)", "(k, t) <= @ & seen(_, t)"]),
    ("n=int, v={value}", ["(count(), t) <= @ & pairs(_, t)", "(0, t) <= @ & rows(_, t)"]),
    ("n=int, v={value}", ["(count(), t) <= @ & rows(x, t) & or_zero(pairs(x, _))"] * 2),
    ("v={value}, m=SetUnion({key})", ["(t, {x}) <= @ & pairs(x, t)", "(t, {k}) <= @ & rows(_, t)"]),
    (
        "k={key}, v={value}",
        ["(x, t) <= @ & both(x, t) & (t >= v)", "(k, PICK(t)) <= @ & pairs(k, t)"],
    ),
]
TESTS = [
    "rows(K, _)",
    "notin(rows(K, _))",
    "rows(K, V)",
    "notin(pairs(K, V))",
    "notin(pairs(K, _))",
    "known(K)",
    "ranked(K, 1, _)",
    "(size(vs) > 0) & ranked(when(1 // size(vs) > 0, r.key, j), 1, _)",
    "picked(K, V)",
    "total(K, n) & (n < 0)",
    "marks(K, m) & m.contains(V)",
    "either(K == j, size(vs) / 2 > 0.5)",
    "(K == j) & not_(size(vs) > 1)",
]
ANSWERS = [
    ("n=int, v={value}", ["(index(y), y) <= @ & each(y, vs)", "(index(t), t) <= @ & pairs(K, t)"]),
    ("n=int, v={value}", ["(n, t) <= @ & ranked(K, n, t)", "(n, t) <= @ & lines(K, n, t)"]),
    ("n=int, v={value}", ["(count(), PICK(t)) <= @ & pairs(K, t)", "(n, V) <= @ & total(K, n)"]),
    ("k={key}, v={value}", ["(K, t) <= @ & picked(K, t)", "(K, t) <= @ & rows(K, t)"]),
    ("k=Key({key}), v={value}", ["(K, V) <= @", "(K, argmax(t, by=n)) <= @ & lines(K, n, t)"]),
    ("k={key}, m=SetUnion({value})", ["(K, {V}) <= @", "(K, {t}) <= @ & pairs(K, t)"]),
    ("k={key}, m=SetUnion({value})", ["(k, {v}) <= @", "(j, {VALUE}) <= @"]),
    ("m=MapUnion({key}, Max(int))", ["({K: n}) <= @ & total(K, n)", "({K: 1}) <= @"]),
    ("n=float", ["(avg(n)) <= @ & lines(K, n, _)", "(sum_(n)) <= @ & total(K, n)"]),
    ("v={value}, m=Min(int)", ["(argmin(t, by=n), 1) <= @ & lines(K, n, t)", "(V, size(vs)) <= @"]),
    ("m=Bool, k={key}", ["(k == j, K) <= @", "(False, K) <= @"]),
    ("vs=list[{value}]", ["(collect(t)) <= @ & pairs(K, t)", "(vs) <= @"]),
]
SCRATCHES = [
    ("k=Key({key}), v={value}, n=int", "(K, V, 1) <= @"),
    ("k={key}, v={value}, n=int", "(k, y, index(y)) <= @ & each(y, vs)"),
    ("k={key}, v={value}, m=SetUnion(int)", "(K, V, {1}) <= @"),
]
VIEWS = [
    "known = const(k={key}); known <= [(KEY,)]",
    "ranked = scratch(k={key}, n=int, v={value}); ranked(k, index(v, per=k), v) <= pairs(k, v)",
    "picked = scratch(k=Key({key}), v={value}); picked(k, PICK(v)) <= pairs(k, v)",
]
VIOLATIONS = [
    "broken(k) <= total(k, n) & (n < 0)",
    "broken(k) <= total(k, n) & (n < 0)",
    "broken(k) <= pairs(k, _) & notin(rows(k, _))",
    "broken(k) <= rows(k, _) & notin(pairs(k, _))",
    "broken(KEY) <= rows(k, _) & notin(total(k, _))",
    "broken(k) <= ranked(k, 2, _)",
    "broken(k) <= marks(k, m) & (size(m) > 2)",
    "broken(k) <= rows(k, v) & rows(j, v) & (j != k)",
]


class Writer:
    def __init__(self, seed, kind):
        self.chance = chance = random.Random(f"typed service/{seed}")
        self.has_feed = seed % 2 == 1
        self.is_split = kind == "groups"
        self.key = chance.choice(SPLITTING if self.is_split else list(TYPES))
        self.value = chance.choice(list(TYPES))
        self.writes = chance.sample(PARTIAL_WRITES if kind == "columns" else WRITES, 5)
        self.has_callers = kind == "callers"
        self.writes[: 3 * self.has_callers] = PERSONAL_WRITES * self.has_callers
        self.referring = ("lines", "marks", "total") if kind == "columns" and seed % 4 > 1 else ()
        self.facts = [f"{name} <= [(KEY, VALUE)]" for name in ("rows", "pairs")] * (seed % 2)
        self.tables, self.tests, self.answers, self.violations = TABLES, TESTS, ANSWERS, VIOLATIONS
        if kind == "lattices":
            parts = typed_lattices.Parts(chance, seed)
            self.tables, self.writes = (
                TABLES | {"merged": parts.table},
                parts.writes + self.writes[:1],
            )
            self.tests, self.answers = parts.tests, [parts.answers]
            self.violations = [parts.violation, *VIOLATIONS[2:4]]

    def lines(self):
        chance = self.chance
        lines = ['partition(by="k", groups=2)'] * self.is_split
        lines += ["time_limit(seconds=5)"] * (chance.random() < 0.2)
        lines += [f"{name} = {self.typed(text)}" for name, text in self.tables.items()]
        lines += [f"change_feed({', '.join(self.tables)})"] * self.has_feed
        lines += [f'of_{t} = reference({t}, "k", to=rows, cascade=True)' for t in self.referring]
        if self.has_callers:
            both = "both = scratch(k={key}, v={value}); both(k, v) <= pairs(k, v) & rows(k, _)"
            lines += map(self.typed, (*CALLERS, both))
        has_invariant = chance.random() < 0.6
        # With groups, an old violation excuses fewer calls than on one machine.
        lines += [*map(self.typed, VIEWS), *self.facts * (not (self.is_split and has_invariant))]
        if has_invariant:
            lines.append(self.typed("broken = invariant(k={key})"))
            lines += chance.sample(self.violations, chance.choice((1, 2, 3)))
        for name in ("f", "g"):
            lines += self.call(name, "operation")
        lines += self.call("q", "query")
        return [self.constants(part) for line in lines for part in line.split("; ")]

    def typed(self, text):
        return text.format(key=self.key, value=self.value)

    def constants(self, text):
        text = text.replace("PICK", self.chance.choice(("min_", "max_", "choose")))
        return text.replace("KEY", TYPES[self.key][0]).replace("VALUE", TYPES[self.value][0])

    def like(self, type_):
        return self.chance.choice([type_, self.chance.choice([type_, *TYPES[type_][1]])])

    def call(self, name, kind):
        chance = self.chance
        keys = chance.choice(("list[{}]", "tuple[{}, ...]")).format(self.like(self.key))
        keys = keys.replace("tuple[Any, ...]", "list[Any]")  # that tuple would take any value
        columns = (
            f"k={self.like(self.key)}, j={self.key}, v={self.like(self.value)}, "
            f"ks={keys}, vs=list[{self.value}], r=Both"
        )
        rules = [f'$.refuse("no") <= @ & {chance.choice(self.tests)}'] * (chance.random() < 0.4)
        if chance.random() < 0.3:
            columns_, rule = chance.choice(SCRATCHES)
            rules[:0] = [f"$_own = scratch({self.typed(columns_)})", f"$_own{rule}"]
            rules.append(f'$.refuse("own") <= @ & $_own(K, {chance.choice("_V")}, _) & (k != j)')
        if self.has_callers and chance.random() < 0.6:
            rules.append(f'$.refuse("forbidden") <= @ & {chance.choice(GUARDS)}')
        if kind == "operation":
            columns += chance.choice(("", "", ", late=True", ", ordered=True"))
            rules += chance.sample(self.writes, chance.choice((1, 2, 3)))
        declared = f"{name} = {kind}({columns})"
        if kind == "query" or chance.random() < 0.6:
            returned, answers = chance.choice(PAGES if self.has_callers else self.answers)
            declared += f".returns({self.typed(returned)})"
            if "v=" in returned and (chance.random() < 0.3 or self.has_callers):
                declared += f'.first(2, by="{chance.choice(("v", "-v"))}")'
            rules += [f"$.answer{one}" for one in chance.sample(answers, chance.choice((1, 2, 2)))]
        return [declared, *(self.rule(name, text) for text in rules)]

    def rule(self, name, text):
        key, value = (self.chance.choice([*one, *list(one)[:1] * 2]) for one in (KEYS, VALUES))
        if " = " in text:
            return text.replace("$", name)
        words = text.replace("KEY", "").replace("VALUE", "").replace("PICK", "")
        call = f"{name}(k, j, v, ks, vs, r)"
        call += KEYS[key] * ("K" in words) + VALUES[value] * ("V" in words)
        for mark, term in (("K", key), ("V", value)):
            text = re.sub(rf"\b{mark}\b", term, text)
        return text.replace("@", call).replace("$", name)


def loaded(text, name):
    linecache.cache[name] = (len(text), None, text.splitlines(True), name)
    names = {"__name__": "typed_service"}
    with warnings.catch_warnings(action="ignore", category=UserWarning):  # of totals over lists
        exec(builtins.compile(text, name, "exec"), names)
    compile(names["Typed"])
    return names["Typed"]


@cache
def generated(seed, kind=""):
    """Return the text and the class of a service.  `kind` names the features that it stresses."""
    for attempt in range(20):
        writer = Writer(seed + 1_000_003 * attempt, kind)
        head, lines = writer.typed(HEAD), writer.lines()
        if "Span" in "".join(lines):
            head = head.replace("class Typed", typed_lattices.OWN_LATTICE + "class Typed")
        while True:
            text = head + "".join(f"    {line}\n" for line in lines)
            try:
                return text, loaded(text, f"<typed service {seed} {kind}>")
            except ProgramError as error:
                place = error.span.line - head.count("\n") - 1
            if not 0 <= place < len(lines) or " = " in lines[place]:
                break  # a declaration does not load
            del lines[place]
    raise AssertionError(f"no service of the seed {seed} loads")


if __name__ == "__main__":
    print(generated(int(sys.argv[1]), *sys.argv[2:])[0])
