"""Composes rules over three tables of ints from a grammar, for the test of their cost.

python -m tests.services.composed_rules 17      prints the program of a seed

A rule is a view or follows an event in a `Program`, or belongs to a query, an operation or an
invariant of a service.  It may read a scratch, which the same grammar composes.  The program states
the rule once for each order of its literals.
"""

import random
import sys
from dataclasses import dataclass, field
from functools import cached_property
from itertools import permutations

from tests.services.random_services import loaded

KINDS = ("view", "event", "query", "view", "operation", "event", "query")
TABLES = {"a": ("k", "g", "v"), "b": ("x", "y"), "c": ("k", "w")}
"""The columns of each table.  `k` is a key."""
OF_INTS = ("count()", "count({})", "sum_({})", "min_({})", "max_({})", "choose({})")
OF_INTS += ("argmin({}, by={})", "argmax({}, by={})", "index({})", "index(0 - {}, per={})")
AGGREGATES = (*OF_INTS, "avg({})", "collect({})")
OF_INVARIANTS = tuple(one for one in AGGREGATES if not one.startswith("choose"))
"""A choice depends on the name of its rule, so no two copies of an invariant agree on it."""
RELATIONS = (
    *("({0} < {1})", "({0} <= {1})", "({0} >= {1})", "({0} == {1})", "({0} == {1} + 1)"),
    *("({1} <= {0}) & ({0} <= {1} + 3)", "({0} >= {1} - 2) & ({0} <= {1} + 2)"),
    *("({1} <= {0}) & ({0} <= {2})", "({0} == {1} * 2)", "({0} // 6 == {1})"),
)
"""The tests that can join two atoms."""
COMPUTED = ("({0} % 5 == {1})", "({0} + {2} == {1})", "({1} <= {0}) & ({2} < {0})")
"""Further such tests.  Every fifth seed joins by these instead."""
TESTS = (
    *RELATIONS,
    *("({0} < 3)", "({0} >= 3)", "({0} == 0)", "({0} != 0)", "({0} != {1})", "({0} % 7 == 3)"),
    "either({0} == 1, {1} == 2)",
)
VALUES = (*["{}"] * 8, "{} // 6", "{} + 1", "{} * 2", "{} % 3", "0")
SELECTIONS = ("a(x0, x1, _)", "a(x0, x1, x2) & (x2 < 3)", "c(x0, x1) & notin(b(x0, x1))")
SELECTIONS += ("b(x0, x1) & c(x0, _)",)
"""The bodies of scratches that an invariant can aggregate as if they were tables."""
FIRST = 3


@dataclass
class Rule:
    """A rule whose head has two or three columns.  An aggregate comes last."""

    head: list[str]
    body: list[str]

    def text(self, name, operator="<=", order=None):
        body = " & ".join(order or self.body)
        return f"{name}({', '.join(self.head)}) {operator} {body}"

    @property
    def ranks(self):
        return self.head[-1].startswith("index")


@dataclass
class Body:
    """The literals of a rule so far, and the variables that they bind."""

    chance: random.Random
    widths: dict[str, int]
    relations: tuple[str, ...]
    literals: list[str] = field(default_factory=list)
    bound: list[str] = field(default_factory=list)

    def new(self):
        self.bound.append(f"x{len(self.bound)}")
        return self.bound[-1]

    def fill(self, form):
        """Put variables into a form: different ones if there are enough, and rather late ones."""
        names = sorted(self.bound, key=lambda one: self.chance.random() - self.bound.index(one) / 6)
        return form.format(*names * 3)

    def atom(self, name="", binds=True, by_test=False):
        """Add an atom, which mostly shares a variable with the others, or else a test."""
        name, known = name or self.chance.choice([*self.widths]), [*self.bound]
        args, joined, tests = [], self.chance.randrange(self.widths[name]), []
        for place in range(self.widths[name]):
            draw = self.chance.random()
            if known and by_test and place == joined:
                args.append(self.new())
                others = self.chance.sample(known * 2, 2)
                tests.append(self.chance.choice(self.relations).format(args[-1], *others))
            elif known and draw < (0.9 if place == joined else 0.12):
                args.append(self.chance.choice(known) + " + 1" * (self.chance.random() < 0.15))
            elif draw > 0.93 and self.bound:
                args.append("0")
            else:
                args.append(self.new() if binds and (draw < 0.8 or not self.bound) else "_")
        self.literals.append(("{}" if binds else "notin({})").format(f"{name}({', '.join(args)})"))
        self.literals += tests

    def grow(self, count):
        """Add literals until there are `count` literals."""
        while len(self.literals) < count:
            kind = self.chance.choice(["atom"] * 4 + ["test"] * 3 + ["notin"] * 2 + ["let"])
            if kind == "test":
                self.literals.append(self.fill(self.chance.choice(TESTS)))
            elif kind == "let":
                value = self.fill(self.chance.choice(VALUES[-5:-1]))
                self.literals.append(f"({self.new()} == {value})")
            else:
                has_room = len(self.literals) < count - 1
                is_tested = kind == "atom" and has_room and self.chance.random() < 0.6
                self.atom(binds=kind == "atom", by_test=is_tested)

    def rule(self, width, aggregates=(), share=0.45):
        """Return a rule with this body, which may have one of the `aggregates`."""
        names = self.fill("{} {} {}").split()
        head = [self.chance.choice(VALUES).format(name) for name in names[:width]]
        if aggregates and self.chance.random() < share:
            head[-1] = self.chance.choice(aggregates).format(names[width - 1], names[0])
        return Rule(head, self.literals)


class Case:
    """The rules of one seed.  Those that derive the scratch `h` are the `helpers`."""

    def __init__(self, seed, most_orders=None):
        self.chance = chance = random.Random(f"rules/{seed}")
        self.kind = "invariant" if seed % 17 == 0 < seed else KINDS[seed % len(KINDS)]
        self.is_service = self.kind in ("query", "operation", "invariant")
        self.has_calls = self.kind not in ("view", "invariant")
        self._widths = {name: len(columns) for name, columns in TABLES.items()}
        self._relations = COMPUTED if seed % 5 == 0 else RELATIONS
        self.helpers, self.helper_type = [], "p=int, q=int"
        self.helper_asks = self.has_calls and chance.random() < 0.1
        self.has_top = has_top = seed % 11 == 9  # the rule reads the first ranks of `h`
        if has_top:
            self._add_ranking()
        elif self.kind == "invariant" and seed % 3 == 2:
            head = ["x0", chance.choice(("x1", "x1", "x1 * 2", "x1 % 3"))]
            self.helpers.append(Rule(head, chance.choice(SELECTIONS).split(" & ")))
            self._widths |= {"h": 2}
        elif self.helper_asks or chance.random() < 0.35:
            self._add_helpers()
        body = self._body(asks=self.has_calls)
        if has_top:
            first = (
                chance.choice(body.bound) if body.bound and chance.random() < 0.6 else body.new()
            )
            body.literals += (f"h({first}, {(rank := body.new())})", f"({rank} < 3)")
        else:
            body.atom("h" * bool(self.helpers), by_test=chance.random() < 0.3)
        if self.kind == "invariant":  # each write checks each order, so there are only two
            body.grow(chance.choice((1, 1, 2, 2, 3)))
            self.rule, most_orders = body.rule(chance.choice((2, 2, 3)), OF_INVARIANTS, 0.85), 2
        else:
            body.grow(chance.choice((1, 2, 3, 3, 3, 4)))
            self.rule = body.rule(chance.choice((2, 3)), AGGREGATES)
        self.by = chance.choice(((), (), ("c0",), ("-c0",), ("c0", "c1")))
        if self.kind != "query" or ("c1" in self.by and len(self.rule.head) < 3):
            self.by = ()
        orders = dict.fromkeys(permutations(self.rule.body))
        if self.kind == "operation":  # the mark of a write stands on an atom
            orders = [one for one in orders if not one[0].startswith(("(", "either", "notin"))]
        self.orders = chance.sample([*orders], len(orders))[:most_orders]
        self.names = [f"out{number}" for number in range(len(self.orders))]
        """For each order: the collection that it derives, or its operation."""

    def _body(self, asks=False):
        body = Body(self.chance, self._widths, self._relations)
        if asks:
            body.literals.append(f"ask({body.new()}, {body.new()})")
        return body

    def _helper(self, asks):
        body = self._body(asks)
        body.atom(self.chance.choice([*TABLES]))
        body.grow(self.chance.choice((1, 1, 2, 3)) + asks)
        return body

    def _add_ranking(self):
        body = self._helper(self.helper_asks)
        shown, ranked, other = (self.chance.choice(body.bound) for _ in range(3))
        per = self.chance.choice(("", f", per={shown}", f", per={shown}", f", per={other}"))
        self.helpers.append(Rule([shown, f"index(0 - {ranked}{per})"], body.literals))

    def _add_helpers(self):
        shape = self.chance.choice(["plain"] * 5 + ["recursive"] * 3 + ["union", "lattice"])
        aggregates = [one for one in OF_INTS if self.kind != "invariant" or one in OF_INVARIANTS]
        self.helpers.append(self._helper(self.helper_asks).rule(2, aggregates * (shape == "plain")))
        if shape == "union":
            asks = self.helper_asks or (self.kind == "event" and self.chance.random() < 0.5)
            self.helpers.append(self._helper(asks).rule(2))
        if shape == "lattice" and self.kind == "view":
            self.helper_type = "p=Key(int), q=Max(int)"
        self._widths = self._widths | {"h": 2}
        if shape == "recursive":
            # A chain, whose links are `h` or tables.  It computes no value, so it ends.
            links = ["h", *self.chance.choices("hhhbc", k=self.chance.choice((1, 2)))]
            self.chance.shuffle(links)
            body = [f"{name}(x{n}, x{n + 1})" for n, name in enumerate(links)]
            self.helpers.append(Rule(["x0", f"x{len(links)}"], body))

    @property
    def reads_first_ranks(self):
        """Whether the rule reads `h` only where its second column is small."""
        atoms = (one.rstrip(")") for one in self.rule.body if "h(" in one)
        return self.has_top or all(one.endswith(", 0") for one in atoms)

    @property
    def has_event_helper(self):
        return any("ask(" in rule.text("h") for rule in self.helpers)

    def _declarations(self):
        for name, columns in TABLES.items():
            given, row = (
                ", ".join(f"{one}=int" for one in columns),
                ", ".join(("x0", "x1", "x2")[: len(columns)]),
            )
            yield f"{name} = table({given.replace('k=int', 'k=Key(int)')})"
            verbs = {"put": "<+", "drop": "<-"} | ({"swap": "<+-"} if "k" in columns else {})
            for verb, operator in verbs.items():
                yield f"{verb}_{name} = {'operation' if self.is_service else 'input'}({given})"
                yield f"{name}({row}) {operator} {verb}_{name}({row})"
        yield from ["ask = input(one=int, other=int)"] * (self.kind == "event")
        yield from [f"h = scratch({self.helper_type})"] * bool(self.helpers)

    def _statements(self):
        """Yield the lines of the class, each with the order that it belongs to, or "h", or ""."""
        yield from ((line, "") for line in self._declarations())
        is_shared = not (self.is_service and self.helper_asks)
        for number, rule in enumerate(self.helpers if is_shared else ()):
            yield rule.text("h"), "h"
            if len(self.helpers) > 1 and not self.is_service and "h(" not in rule.text(""):
                # A row is a result of its rule, although the other rule may derive it, too.
                yield f"part{number} = scratch(p=int, q=int)", ""
                yield rule.text(f"part{number}"), ""
        last = "Any" if self.rule.head[-1].startswith(("avg", "collect")) else "int"
        types = [*["int"] * (len(self.rule.head) - 1), last]
        columns = ", ".join(f"c{place}={one}" for place, one in enumerate(types))
        for name, order in zip(self.names, self.orders, strict=True):
            if not self.is_service or self.kind == "invariant":
                yield f"{name} = {'invariant' if self.is_service else 'scratch'}({columns})", ""
                yield self.rule.text(name, order=order), name
                continue
            lines = [(rule.text("h"), name) for rule in self.helpers * (not is_shared)]
            if self.kind == "query":
                first = f".first({FIRST}, by={self.by!r})" * bool(self.by)
                yield f"{name} = query(one=int, other=int).returns({columns}){first}", ""
                lines.append((self.rule.text(f"{name}.answer", order=order), name))
            else:
                yield f"{name} = operation(one=int, other=int)", ""
                yield f"of_{name} = table({columns})", ""
                lines.append((self.rule.text(f"of_{name}", "<+", order), name))
            yield from [(f"h_{name} = scratch({self.helper_type})", "")] * (not is_shared)
            own = "h(" if is_shared else f"h_{name}("
            yield from ((one.replace("ask(", f"{name}(").replace("h(", own), o) for one, o in lines)

    @cached_property
    def lines(self):
        names = [f"x{number}" for number in range(16)]
        head = (
            "from typing import Any",
            "from bloomish import *",
            "from bloomish import _",
            f"{', '.join(names)} = variables({' '.join(names)!r})",
            f"class Composed({'Service' if self.is_service else 'Program'}):",
        )
        return [(one, "") for one in head] + [(f"    {one}", o) for one, o in self._statements()]

    @property
    def text(self):
        return "".join(f"{line}\n" for line, _ in self.lines)

    def owner(self, line):
        """Return the order that a line of the text belongs to, or "h", or ""."""
        return self.lines[line - 1][1]

    def cls(self):
        """Return the class.  Each call makes a new one, which shares no plans with the others."""
        return loaded(self.text, "Composed")

    def __str__(self):
        rules = (*(rule.text("h") for rule in self.helpers), self.rule.text("out"))
        first = f", first by {self.by}" * bool(self.by)
        return f"{self.kind}{first}{', Max' * ('Max' in self.helper_type)}: {'; '.join(rules)}"


if __name__ == "__main__":
    print(Case(int(sys.argv[1])).text)
