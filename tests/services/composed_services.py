"""Composes random services from a grammar with types: any literal may stand beside any other.

python -m tests.services.composed_services 17            prints the service of a seed
python -m tests.services.composed_services 17 groups     a partitioned service
python -m tests.services.composed_services 17 columns    a service with Json and a unique column

Each name ends with the seed, so that one replica can run several services.  A rule that does not
load is left out.  Two of three partitioned services have a `Layout`.
"""

import random
import re
import sys
from dataclasses import dataclass, field
from functools import lru_cache

from bloomish import ProgramError
from tests.services import grammar
from tests.services.grammar import CONSTANTS, NARROWER, ORDERED
from tests.services.random_services import loaded, machine_of

HOLE = re.compile(r"<(\w[^<>$]*)>|\$([^$]+)\$")
DECLARATION = re.compile(r"(?!refers|taken)\w+ = |partition\(")
NAMED_KEYS = ['"0/a"', '"1/b"', '"2/d"', '"1/a"', '"A"']
"""The texts of a service whose keys name their groups.  The last one names none."""


@dataclass
class Layout:
    """What a partitioned service may use beyond a first column with a checksum."""

    anywhere: bool = False
    prefix: bool = False
    copies: bool = False

    @classmethod
    def of(cls, seed):
        chance = random.Random(f"layout/{seed}")
        return cls(*(seed % 3 != 1 and chance.random() < share for share in (0.7, 0.4, 0.7)))


@dataclass
class Relation:
    """A collection.  If it is `split`, its first column is the key of the partition.

    The text has that column at `place`.  With `has_id`, the second column alone is the `Key`.
    """

    name: str
    kind: str
    types: list[str]
    keys: int = 0
    split: bool = False
    place: int = 0
    has_id: bool = False

    @property
    def columns(self):
        return ["k" if self.split and not n else f"c{n}" for n in range(len(self.types))]

    def declared(self, wrap=lambda place, type_: type_):
        keys = range(self.has_id, self.keys)
        typed = (f"Key({t})" if n in keys else wrap(n, t) for n, t in enumerate(self.types))
        return self.listed([*map("{}={}".format, self.columns, typed)])

    def listed(self, args):
        """Return the text of a row, or of its key."""
        if self.has_id and len(args) == self.keys < len(self.types):
            return args[1]
        return ", ".join([*args[1 : self.place + 1], *args[:1], *args[self.place + 1 :]])


@dataclass
class Body:
    """The literals of a rule so far, and the types of their variables."""

    literals: list[str] = field(default_factory=list)
    variables: dict[str, str] = field(default_factory=dict)
    keys: list[str] = field(default_factory=list)
    """With groups, the values under which the rule may read and write split tables."""
    call: Relation | None = None

    def new(self, type_):
        self.variables[name := f"x{len(self.variables)}"] = type_
        return name

    def of(self, *types):
        return [name for name, type_ in self.variables.items() if type_ in types]


class Expressions:
    """Writes the expressions of one service, which has a few of all types."""

    def __init__(self, chance, has_groups, layout):
        self.chance, self.has_groups, self.layout = chance, has_groups, layout
        self.key = chance.choice(["int", "str", chance.choice(grammar.SPLITTING)])
        self.constants = CONSTANTS
        if layout.prefix:
            self.key, self.constants = "str", CONSTANTS | {"str": NAMED_KEYS}
        plain = [one for one in CONSTANTS if one not in ("SetUnion(int)", "Json")]
        self.types = [
            self.key,
            "int",
            "int",
            "str",
            chance.choice(plain),
            chance.choice(["str", "Any"]),
        ]
        element = chance.choice([one for one in self.types if one in ORDERED])
        name = chance.choice(list(grammar.LATTICES))
        self.lattice = re.sub(r"\bE\b", element, name)
        values, tests = (
            [re.sub(r"\bE\b", element, one).replace("$L$", f"${self.lattice}$") for one in forms]
            for forms in grammar.LATTICES[name]
        )
        self.forms = grammar.FORMS | {
            self.lattice: [*values * 2, f"${self.lattice}$ | ${self.lattice}$"],
            "test": grammar.FORMS["test"] + tests * 3,
        }
        self.has_callers = self.happens(0.15)

    def happens(self, share):
        return self.chance.random() < share

    def is_lattice(self, type_):
        return type_ in (self.lattice, "SetUnion(int)")

    def variable(self, body, *types):
        """Return a variable, and rather a late one: it holds what the rule has read."""
        names = body.of(*types)
        return self.chance.choices(names, range(1, len(names) + 1))[0]

    def term(self, body, type_, depth=1, widening=False):
        """Return a variable, a constant or a form.  None if the body allows none of this type."""
        types = [type_, *NARROWER.get(type_, ())] if widening else [type_]
        if type_ == "str" and body.call and self.has_callers and self.happens(0.3):
            return "caller()"
        if body.of(*types) and self.happens(0.8):
            return self.variable(body, *types)
        if type_ not in CONSTANTS or (depth > 0 and self.happens(0.5)):
            if form := self.form(body, type_, self.forms.get(type_, []), depth, grammar.OF_ORDERED):
                return f"({form})"
        return self.chance.choice(self.constants.get(type_, [None]))

    def form(self, body, type_, forms, depth=1, of_ordered=()):
        """Return one of the forms whose holes the body can fill, or None."""
        ordered = [one for one in body.variables.values() if one in ORDERED] or ["int"]
        forms = [re.sub(r"\bT\b", self.chance.choice(ordered), one) for one in forms]
        forms += [re.sub(r"\bT\b", type_, one) for one in of_ordered if type_ in ORDERED]
        forms = [one for one in forms if depth > 0 or "<test>" not in one or type_ != "test"]
        for form in self.chance.sample(forms, len(forms)):
            holes = HOLE.findall(form)
            for _ in range(3 if all(body.of(varying) for _, varying in holes if varying) else 0):
                terms = [
                    self.variable(body, varying) if varying else self.term(body, any_, depth - 1)
                    for any_, varying in holes
                ]
                if None not in terms and len({*terms}) == len(terms):
                    return HOLE.sub(lambda _, terms=terms: terms.pop(0), form)
        return None


class Writer(Expressions):
    """Writes the declarations and rules of one service."""

    def __init__(self, seed, kind, layout):
        has_groups = kind == "groups"
        super().__init__(random.Random(f"composed/{seed}/{has_groups}"), has_groups, layout)
        self.referring = None
        """A split table and its column that refer to the copied table."""
        self.seed, self.lines, self.relations, self.missed = seed, [], [], []
        if kind == "columns":
            self.types[-1:] = ["Json", "Json"]
            for type_, forms in grammar.WITH_JSON.items():
                self.forms[type_] = self.forms.get(type_, []) + forms
        groups = 3 if self.key == "int" else 2  # of two groups, one would get all small ints
        groups = 3 if layout.prefix else groups
        options = ", anywhere=True" * layout.anywhere + ', place="prefix"' * layout.prefix
        self.lines += [f'partition(by="k", groups={groups}{options})'] * has_groups
        self.lines += ["time_limit(seconds=60)"] * self.happens(0.1)
        self.tables = [self.table(number) for number in range(self.chance.choice((2, 3, 3)))]
        self.options()
        if layout.copies:
            self.copied_table()
        if kind == "columns":
            self.unique_column()
        if self.happens(0.5):
            const = self.declare(self.relation("const", 0, self.chance.choice((1, 1, 2))))
            self.lines.append(self.facts(const, 1))
        for number in range(self.chance.choice((1, 2, 2, 3))):
            self.scratch(number, Body)
        if self.happens(0.7 if has_groups else 0.4):
            self.invariant()
        for number, kind in enumerate(("operation", "operation", "query", "query")):
            self.call(number, kind)

    # ------------------------------------------------------------------ declarations

    def relation(self, kind, number, width):
        types = [self.chance.choice(self.types) for _ in range(width)]
        types[0] = self.key if self.happens(0.85) else types[0]
        split = self.has_groups and types[0] == self.key and self.happens(0.95)
        return Relation(f"{kind}{number}_{self.seed}", kind, types, split=split)

    def declare(self, relation, text=""):
        self.relations.append(relation)
        self.lines.append(f"{relation.name} = {text or f'{relation.kind}({relation.declared()})'}")
        return relation

    def table(self, number):
        table = self.relation("table", number, self.chance.choice((1, 2, 2, 2, 3, 3)))
        width, shape = len(table.types), self.chance.choice("sssskkkcl")
        may_move = self.layout.anywhere and table.split
        if may_move and self.happens(0.35):
            table.types.insert(1, "str")
            table.keys, table.has_id = 2, True
            table.place = self.chance.randint(1, width)
            return self.declare(table)
        if shape == "k" and width > 1:
            table.keys = self.chance.randrange(1, width)
        if may_move:
            table.place = self.chance.randrange(table.keys or width)
        if shape == "c":
            columns, table.kind = table.declared(), "counter"
            table.keys, table.types = width, [*table.types, "int"]
            return self.declare(table, f"counter({columns})")
        if shape == "l":
            table.keys, table.types = width, [*table.types, self.lattice]

        def wrap(place, type_):
            if table.keys and type_ == "int" and self.happens(0.2):
                return "Default(int, 1)"
            return f'Renamed({type_}, "old{place}")' if self.happens(0.05) else type_

        options = ", survives_restart=True" * (len(table.types) % 2)
        stale = f".stale(seconds=1{options})" * (not self.has_groups and self.happens(0.06))
        return self.declare(table, f"table({table.declared(wrap)}){stale}")

    def options(self):
        if self.happens(0.2):
            self.lines.append(f"change_feed({', '.join(one.name for one in self.tables)})")
        child, parent = self.chance.sample(self.tables, 2)
        if self.happens(0.3) and parent.keys == 1 and child.types[0] == parent.types[0]:
            self.lines.append(
                f'refers_{self.seed} = reference({child.name}, "{child.columns[0]}", '
                f"to={parent.name}, cascade={self.happens(0.7)})"
            )

    def copied_table(self):
        """Add a copied table, and perhaps a reference to it from any column of a split table."""
        children = [one for one in self.tables if one.split]
        child = self.chance.choice(children or self.tables)
        places = (n for n, type_ in enumerate(child.types) if type_ in grammar.SPLITTING)
        place = self.chance.choice([*places] or [None])
        has_reference = place is not None and self.happens(0.5)
        first = child.types[place] if has_reference else self.chance.choice(self.types[:4])
        last = self.chance.choice([*self.types, self.lattice])
        parent = Relation(f"copied_{self.seed}", "table", [first, last])
        parent.keys = int(has_reference or self.is_lattice(last) or self.happens(0.6))
        self.tables.append(self.declare(parent, f"table({parent.declared()}).copied(seconds=600)"))
        if has_reference:
            self.referring = child, place
            self.lines.append(
                f'refers_to_copy_{self.seed} = reference({child.name}, "{child.columns[place]}", '
                f"to={parent.name})"
            )

    def unique_column(self):
        table = self.chance.choice(self.tables)
        column, *others = self.chance.sample(table.columns, len(table.columns))
        within = others[: self.chance.randrange(2)]
        ignore_case = table.types[table.columns.index(column)] == "str" and self.happens(0.6)
        options = f"within={within}, ignore_case={ignore_case}"
        self.lines.append(f'taken_{self.seed} = unique({table.name}, "{column}", {options})')

    def facts(self, relation, share):
        """Return a line with rows for a share of the first column's values."""
        firsts = [one for one in self.constants[relation.types[0]] if self.happens(share)]
        rows = {}
        for first in firsts * self.chance.choice(
            (1, 2, 3) if relation.kind == "const" else (1, 3, 6)
        ):
            row = [first, *(self.term(Body(), type_) or "False" for type_ in relation.types[1:])]
            if self.may_begin_with(relation, row):
                rows[*row[relation.has_id : relation.keys or None]] = f"({relation.listed(row)},)"
        return f"{relation.name} <= [{', '.join(rows.values())}]" * bool(rows)

    def may_begin_with(self, relation, row):
        """Return whether a first row has a group and a parent.  One constant gets no parent."""
        if self.layout.prefix and relation.split and row[0] == NAMED_KEYS[-1]:
            return False
        if self.referring:
            for table, place in (self.referring, (self.tables[-1], 0)):
                if relation is table:
                    return row[place] in self.constants[table.types[place]][1:]
        return True

    def first_rows(self):
        full = self.missed + self.tables[-1:] * bool(self.referring)
        shares = (1 if one in full else self.chance.choice((0, 0.6, 1, 1)) for one in self.tables)
        return [*map(self.facts, self.tables, shares)]

    # ------------------------------------------------------------------ bodies

    def argument(self, body, relation, place, binds):
        """Return what an atom has in one column."""
        type_, chance = relation.types[place], self.chance
        if relation.split and not place:
            if not body.keys:
                body.keys.append(body.new(type_) if binds else "_")
            return chance.choice(body.keys)
        draw, known = chance.random(), body.of(type_)
        if not self.is_lattice(type_):
            if known and draw < 0.25 + (0.3 if binds else 0.6) * (not place):
                return chance.choice(known)
            if draw > 0.92:
                return self.term(body, type_)
        return body.new(type_) if binds and self.happens(0.85) else "_"

    def atom(self, body, binds=True, relation=None, names_all=False):
        if relation is None:  # the latest one is likely, so that rules build on each other
            likely = self.relations[-1:] if binds or self.happens(0.5) else self.tables
            relation = self.chance.choice(likely if self.happens(0.4) else self.relations)
        if not binds and not body.call and relation in self.tables:
            self.missed.append(relation)
        args = [self.argument(body, relation, n, binds) for n in range(len(relation.types))]
        if names_all:
            pairs = zip(args, relation.types, strict=True)
            args = [body.new(type_) if arg == "_" else arg for arg, type_ in pairs]
        text = f"{relation.name}({relation.listed(args)})"
        return text if binds else f"notin({text})"

    def literal(self, body):
        kind = self.chance.choice(["atom", "notin", "test"] * 3 + ["let", "each"])
        if kind == "test" and (test := self.term(body, "test")):
            return test
        if kind == "let" and (type_ := self.chance.choice(self.types)) in ORDERED:
            if value := self.form(body, type_, self.forms.get(type_, [])):
                return f"({body.new(type_)} == {value})"
        if kind == "each" and (sources := body.of("list[int]", "SetUnion(int)")):
            source, item = self.chance.choice(sources), body.new("int")
            if body.variables[source] == "list[int]" and self.happens(0.3):
                return f"each({item}, {source}, position={body.new('int')})"
            return f"each({item}, {source})"
        return self.atom(body, binds=kind != "notin")

    def grown(self, body, fewest, most):
        """Add literals to a body.  The first one is an atom."""
        for number in range(self.chance.randint(fewest, most)):
            body.literals.append(self.literal(body) if number else self.atom(body))
        return body

    def of_call(self, call):
        body = Body(call=call)
        body.literals.append(f"{call.name}({', '.join(map(body.new, call.types))})")
        body.keys = [*body.of(self.key) * 4, self.chance.choice(self.constants[self.key])]
        if call.kind == "operation" and self.happens(0.12):
            part = "secret" if len(call.types) % 2 else "id"
            body.literals.append(f"{call.name}.{part}({body.new('str')})")
        if self.layout.copies and self.happens(0.3):
            body.literals.append(self.atom(body, self.happens(0.7), self.tables[-1]))
        return body

    # ------------------------------------------------------------------ rules

    def head(self, body, relation, aggregates=0.0, may_fail=False, width=None):
        """Return the arguments of a head.  Its last one may be an aggregate."""
        types = relation.types[:width]
        args = [self.term(body, type_, widening=True) or "False" for type_ in types]
        if relation.split and body.keys and body.keys[0] != "_":
            args[0] = self.chance.choice(body.keys)
        last, is_free = types[-1], len(types) > relation.split
        if is_free and self.happens(aggregates):
            found = self.form(body, last, grammar.AGGREGATES.get(last, []), 1, grammar.PICKING)
            args[-1] = found or args[-1]
        elif is_free and may_fail and last == "int" and self.happens(0.08):
            args[-1] = self.form(body, last, grammar.FAILING) or args[-1]
        return args

    def rule(self, head, operator, body):
        literals = body.literals
        if len(literals) > 1 and re.search(r"count\(\)\)$", head) and self.happens(0.4):
            literals = [*literals[:-1], f"or_zero({literals[-1]})"]
        elif self.happens(0.3):
            kept = int(operator != "<=")  # the mark of a write stands on a literal
            literals = literals[:kept] + self.chance.sample(literals[kept:], len(literals) - kept)
        self.lines.append(f"{head} {operator} {' & '.join(literals)}")

    def derive(self, name, relation, body, **options):
        head = f"{name}({', '.join(self.head(body, relation, **options))})"
        sieve = self.sieve(head, body)
        self.rule(head, "<=", body)
        self.lines[-1] += "".join(f" & {one}" for one in sieve)

    def sieve(self, head, body):
        """Return at most one literal that tests a value of a head against a scratch."""
        chance, shown = random.Random(head), re.findall(r"\bx\d+\b", head)[:1]
        tests = [
            (one, place, name)
            for one in self.relations
            for place, type_ in enumerate(one.types)
            for name in shown
            if one.kind == "scratch" and not one.split and body.variables[name] == type_
        ]
        if not tests or len(body.literals) > 2 or chance.random() < 0.5:
            return []
        scratch, place, name = chance.choice(tests)
        args = (name if at == place else "_" for at in range(len(scratch.types)))
        return [chance.choice(("{}", "notin({})")).format(f"{scratch.name}({', '.join(args)})")]

    def scratch(self, number, start):
        """Add a scratch whose bodies begin with `start()`.  Most have the types of their body."""
        body = self.grown(start(), 1, 3)
        scratch = self.relation("scratch", number, self.chance.choice((1, 2, 2, 3)))
        if self.has_groups and body.keys and self.happens(0.8):
            scratch.types[0], scratch.split = self.key, True
        plain = [one for one in body.variables.values() if not self.is_lattice(one)]
        for place in range(scratch.split, len(scratch.types)):
            if plain and self.happens(0.8):
                scratch.types[place] = self.chance.choice(plain)
        is_total = self.happens(0.3)
        scratch.keys = (len(scratch.types) - 1) * self.happens(0.5 if is_total else 0.05)
        self.lines.append(f"{scratch.name} = scratch({scratch.declared()})")
        self.derive(scratch.name, scratch, body, aggregates=is_total, may_fail=True)
        if not scratch.keys and self.happens(0.25):
            self.derive(scratch.name, scratch, self.grown(start(), 1, 2))
        if not (scratch.keys or is_total or body.call) and self.happens(0.12):
            self.recursion(scratch)
        self.relations.append(scratch)

    def recursion(self, scratch):
        body = Body()
        body.literals += (self.atom(body, relation=scratch), self.atom(body))
        args = [self.chance.choice(body.of(one) or self.constants[one]) for one in scratch.types]
        args[: scratch.split] = body.keys[: scratch.split]
        self.rule(f"{scratch.name}({', '.join(args)})", "<=", body)

    def invariant(self):
        invariant = self.relation("invariant", 0, 1)
        invariant.split = False
        self.lines.append(f"{invariant.name} = invariant({invariant.declared()})")
        for _ in range(self.chance.choice((1, 1, 2))):
            body = self.grown(Body(), 1, 1)
            for _ in range(self.chance.choice((0, 0, 1, 1, 2))):
                is_missing = self.happens(0.5)
                body.literals.append(self.atom(body, False) if is_missing else self.literal(body))
            constant = self.chance.choice(self.constants[invariant.types[0]])
            args = [constant] if self.happens(0.4) else self.head(body, invariant)
            self.rule(f"{invariant.name}({args[0]})", "<=", body)

    def write(self, call):
        table, chance = self.chance.choice(self.tables + self.missed * 2), self.chance
        if self.happens(0.4 if table in self.missed else 0.08):  # it drops the rows that it finds
            body = self.of_call(call)
            body.literals.append(found := self.atom(body, relation=table, names_all=True))
            return self.rule(found, "<-", body)
        body = self.grown(self.of_call(call), 0, chance.choice((0, 1, 3)))
        args, size = self.head(body, table, 0.15, may_fail=True), table.keys or len(table.types)
        kind = chance.choice(("<+", "<+", "<+-" if table.keys else "<+", "<-", "set"))
        if kind == "<-":
            args = self.head(body, table, width=size if self.happens(0.7) else None)
        if table.has_id:
            self.identify(body, table, args, is_new=kind == "<+")
        if kind != "<-" and table.kind == "counter":
            return self.rule(f"{table.name}.add({table.listed(args)})", "<+", body)
        if kind == "set" and table.keys and not self.is_lattice(table.types[-1]):
            cell = f"{table.columns[-1]}={args[-1]}"
            return self.rule(f"{table.name}({table.listed(args[:size])}).set({cell})", "<+", body)
        return self.rule(f"{table.name}({table.listed(args)})", kind.replace("set", "<+"), body)

    def identify(self, body, table, args, is_new):
        """Let a head have the id of its call, or mostly that of a stored row with the same key."""
        if is_new:
            args[1] = body.new("str")
            body.literals.append(f"{body.call.name}.id({args[1]})")
        elif self.happens(0.9):
            args[1] = body.new("str") if self.happens(0.6) else args[1]
            row = [*args[:2], *"_" * (len(table.types) - 2)]
            body.literals.append(f"{table.name}({table.listed(row)})")

    def mint(self, call, table):
        """Add a rule that stores a row under the id of a call.  Without one, `table` is refused."""
        body = self.of_call(call)
        args = self.head(body, table)
        self.identify(body, table, args, is_new=True)
        self.rule(f"{table.name}({table.listed(args)})", "<+", body)

    def call(self, number, kind):
        chance, shared = self.chance, list(self.relations)
        call = self.relation(kind, number, chance.choice((1, 2, 2, 3)))
        call.types = [self.key, *(self.narrowed(one) for one in call.types[1:])]
        call.types += [chance.choice(("list[int]", "SetUnion(int)"))] * self.happens(0.3)
        options = chance.choice(("", "", ", late=True", ", ordered=True")) * (kind == "operation")
        declared, place = f"{call.name} = {kind}({call.declared()}{options})", len(self.lines)
        self.lines.append(declared)
        if self.happens(0.25):
            self.scratch(10 + number, lambda: self.of_call(call))
        for reason in ("no", "never")[: chance.choice((0, 0, 0, 0, 1, 1, 2))]:
            body = self.grown(self.of_call(call), 0, 2)
            body.literals.append(self.literal(body))
            status = {"no": ", status=403", "never": ", status=404"}[reason] * (number % 2)
            self.rule(f'{call.name}.refuse("{reason}"{status})', "<=", body)
        for _ in range(chance.choice((1, 2, 2, 3)) * (kind == "operation")):
            self.write(call)
        for table in self.tables:
            if table.has_id and not number:
                self.mint(call, table)
        if kind == "query" or self.happens(0.4):
            self.lines[place] = declared + self.answers(call)
        self.relations = shared

    def narrowed(self, type_):
        """Return the type of a parameter that a head may put into such a column."""
        if type_ == "Any" and self.happens(0.4):
            return "SetUnion(int)"
        return self.chance.choice(NARROWER.get(type_, [type_])) if self.happens(0.2) else type_

    def answers(self, call):
        """Add the `answer` rules of a call, and return the end of its declaration."""
        count, most = self.chance.choice(((1, 3), (1, 2), (2, 2), (2, 1)))
        bodies = [self.grown(self.of_call(call), 1, most) for _ in range(count)]
        found = [*bodies[0].variables.values()][len(call.types) :] or self.types
        width, untyped = self.chance.choice((1, 2, 2)), 0.5 if count > 1 else 0.1
        types = [
            "Any" if self.happens(untyped) else self.chance.choice(found) for _ in range(width)
        ]
        types.sort(key=self.is_lattice)
        answer = Relation("", "answer", types)
        has_pages = self.happens(0.5) and not self.is_lattice(types[0])
        for body in bodies:
            if self.happens(0.8):  # an answer should show what the rule has read
                body.variables = dict([*body.variables.items()][len(call.types) :])
            self.derive(
                f"{call.name}.answer", answer, body, aggregates=0.25, may_fail=not has_pages
            )
        by = f"{self.chance.choice(('', '-'))}c0"
        has_second = len(types) > 1 and not self.is_lattice(types[1]) and len(call.types) != 1
        order = (by, "-" * (len(bodies) % 2) + "c1") if has_second else by
        pages = f".first({self.chance.choice((1, 2))}, by={order!r})" * has_pages
        return f".returns({answer.declared()}){pages}"


def _loaded(lines):
    """Return the text and the class of a service, without the lines that do not load."""
    lines = [one for one in lines if one]
    while True:
        names = " ".join(sorted({*re.findall(r"\bx\d+\b", " ".join(lines)), "x0", "x1"}))
        head = f'{grammar.HEAD}{names.replace(" ", ", ")} = variables("{names}")\n\n\n'
        head += "class Composed(Service):\n"
        text = head + "".join(f"    {line}\n" for line in lines)
        try:
            return text, loaded(text, "Composed")
        except ProgramError as error:
            place = error.span.line - head.count("\n") - 1
            if not 0 <= place < len(lines) or DECLARATION.match(lines[place]):
                raise
            del lines[place]


@lru_cache(64)
def generated(seed, kind=""):
    """Return the text and the class of a service.  The kind "groups" is partitioned."""
    layout = Layout.of(seed) if kind == "groups" else Layout()
    for attempt in range(20):
        writer = Writer(seed + 1_000_000 * attempt, kind, layout)
        try:
            text, cls = _loaded(writer.lines + writer.first_rows())
        except ProgramError:
            continue  # a declaration does not load
        machine = machine_of(cls)
        # An old violation sends all calls through the log, and with groups it excuses fewer calls.
        if not machine.violated_invariants(machine.first) or (not kind and writer.happens(0.25)):
            return text, cls
    raise AssertionError(f"no service of the seed {seed} loads")


if __name__ == "__main__":
    print(generated(int(sys.argv[1]), *sys.argv[2:])[0])
