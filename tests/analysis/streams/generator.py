"""Composes programs over streams, and programs in rounds, from small steps in any order.

Each relation has the columns key, time and value.  A step takes some relations of a role, and makes
a new one.  So each step meets each other one.  A *near miss* is a step that no wait can make final.
"""

import random
from dataclasses import dataclass, field, replace

HEAD = """\
from datetime import UTC, datetime, timedelta
from bloomish import *
from bloomish import _
b, j, k, n, t, to, u, v, w, x, y = variables("b j k n t to u v w x y")
START = datetime(2030, 1, 1, tzinfo=UTC)
SPAN = {size: timedelta(seconds=size) for size in range(100)}
@function
def folded(time: int) -> int:
    return time % 7
"""
AGGREGATES = ["count()", "count(v)", "sum_(v)", "max_(v)", "min_(v)", "argmax(v, by=t)"]


@dataclass(frozen=True)
class Relation:
    name: str
    type: str
    """The type of its times."""
    is_event: bool = False
    is_fine: bool = True
    """Whether its times are those of the input, and not the numbers of windows."""


@dataclass
class Role:
    name: str
    size: int
    lines: list[str] = field(default_factory=list)
    relations: list[Relation] = field(default_factory=list)


@dataclass(frozen=True)
class Generated:
    text: str
    features: frozenset[str]


def generated(seed):
    """Return the program of a seed.  One of four is in rounds, or waits for rest."""
    composer = Composer(random.Random(f"streams/{seed}"))
    if seed % 12 == 11:
        composer.rest()
    else:
        composer.rounds() if seed % 4 == 3 else composer.stream()
    if seed % 5 == 2:
        composer.call_tables_unread()
    return composer.program()


class Composer:
    def __init__(self, chance):
        self.chance, self.features = chance, set()
        self.roles, self.channels, self.names = [], [], 0
        self.in_rounds = False

    def program(self):
        lines = [HEAD, "class Wire(Program):", *indented(self.channels or ["pass"])]
        for role in self.roles:
            lines += [f"class {role.name.title()}(Wire):", *indented(role.lines)]
        sizes = ", ".join(f"{one.name}={one.name.title()} * {one.size}" for one in self.roles)
        return Generated("\n".join([*lines, f"cluster = Cluster({sizes})\n"]), {*self.features})

    def call_tables_unread(self):
        """Let windows keep partial results wherever they can."""
        for role in self.roles:
            tables = [line.split()[0] for line in role.lines if " = table(" in line]
            role.lines += (f'assume("unread", {name})' for name in tables)

    def pick(self, *features):
        """Choose a feature, and note it."""
        self.features.add(feature := self.chance.choice(features))
        return feature

    def name(self, stem):
        self.names += 1
        return f"{stem}{self.names}"

    def role(self):
        self.roles.append(Role(self.name("role"), self.chance.choice((1, 2, 2))))
        return self.roles[-1]

    def declare(self, role, kind, like, more="", keys=False, value="int"):
        """Declare a collection whose times are those of a relation."""
        made = replace(like, name=self.name(kind))
        key, time = ("Key(int)", f"Key({like.type})") if keys else ("int", like.type)
        role.lines.append(f"{made.name} = {kind}(key={key}, time={time}, value={value}{more})")
        return made

    # ------------------------------------------------------------------ windows

    def window(self, of):
        """Return a function of `t`, the literals that it needs, and a relation with such times."""
        size = self.chance.choice((5, 10, 20) if of.is_fine else (2, 3))
        coarse = replace(of, is_fine=False)
        if self.in_rounds or self.chance.random() < 0.25:
            return "t", "", of
        if of.type == "datetime":
            span, hops = f"SPAN[{size}]", " & each(b, (0, 1))"
            return {
                "dated number": (f"(t - START) // {span}", "", replace(coarse, type="int")),
                "dated start": (f"t - (t - START) % {span}", "", of),
                "dated end": (f"t - (t - START) % {span} + {span}", "", of),
                "dated hops": (f"(t - START) // {span} - b", hops, replace(coarse, type="int")),
                "seconds": (
                    f"(t.timestamp() - START.timestamp()) // {size}",
                    "",
                    replace(coarse, type="float"),
                ),
            }[self.pick("seconds", "dated number", "dated start", "dated end", "dated hops")]
        if of.type == "float":
            return f"t // {size}", "", coarse
        forms = {
            "tumbling": (f"t // {size}", "", coarse),
            "start": (f"t - t % {size}", "", of),
            "product": (f"t // {size} * {size}", "", of),
            "offset": (f"(t + 3) // {size} - 1", "", coarse),
            "hopping": (f"t // {size} - b", " & each(b, (0, 1, 2))", coarse),
            "hopping ahead": (f"(t // {size} + b) * {size}", " & each(b, (0, 2))", of),
            "listed hops": ("w", f" & each(w, (t // {size} - 1, t // {size}))", coarse),
            "named window": ("w", f" & (w == t // {size})", coarse),
        }
        return forms[self.pick(*forms)]

    # ------------------------------------------------------------------ steps on events

    def source(self, role, type_, column):
        mark = self.name("watermark")
        role.lines += [
            f"{mark} = input({column}={type_})",
            f'assume("ends", {mark}, below="{column}")',
        ]
        for _ in range(self.chance.choice((1, 1, 2))):
            name = self.name("given")
            role.lines.append(f"{name} = input(key=int, {column}={type_}, value=int)")
            role.relations.append(Relation(name, type_, is_event=True))

    def store(self, role, of):
        """Return a relation with the stored rows of another one."""
        window, more, like = self.window(of)
        like, read = replace(like, is_event=False), f"{atom(of)}{more}"
        how = self.pick("table", "table", "next tick", "lattice", "filtered")
        if how == "lattice":
            top = self.declare(role, "table", like, keys=True, value="Max(int)")
            made = self.declare(role, "scratch", like)
            role.lines.append(f"{top.name}(k, {window}, v) <= {read}")
            role.lines.append(f"{made.name}(k, t, v + 0) <= {atom(top)}")
            return made
        made = self.declare(role, "table", like, self.chance.choice(("", ", durable=True")))
        op, test = "<+" if how == "next tick" else "<=", " & (v != 1)" * (how == "filtered")
        role.lines.append(f"{made.name}(k, {window}, v) {op} {read}{test}")
        if like.type == "int" and self.names % 5 == 0:
            self.features.add("constant rows")
            role.lines.append(f"{made.name}_seeds = const(key=int)")
            role.lines.append(f"{made.name}_seeds <= [(1,)]")
            role.lines.append(f"{made.name}(k, 0, 2) <= {made.name}_seeds(k)")
        return made

    def in_order(self, role, of, others):
        """Return the events that a table with one row for each key makes of other events."""
        state, made = self.name("state"), self.declare(role, "scratch", of)
        like = [one for one in others if one.is_event and one.type == of.type and one.is_fine]
        a, known = atom(of), f"{state}(k, x)"
        write = atom(self.chance.choice(like if of.is_fine else [of]))
        role.lines.append(f"{state} = table(key=Key(int), value=int)")
        gap, timer = "SPAN[4]" if of.type == "datetime" else "4", self.name("timer")
        rules = {
            "latest": [f"{state}(k, v) <+- {write}", f"SELF(k, t, x) <= {a} & {known}"],
            "first wins": [
                f"{state}(k, v) <+ {write} & notin({state}(k, _))",
                f"SELF(k, t, v) <= {a} & notin({state}(k, _))",
            ],
            "running total": [
                f"SELF(k, t, v) <= {a} & notin({state}(k, _))",
                f"SELF(k, t, (x + v) % 5) <= {a} & {known}",
                f"{state}(k, v) <+- SELF(k, _, v)",
            ],
            "other key": [f"{state}(v, k) <+- {write}", f"SELF(k, t, x) <= {a} & {known}"],
            "failing row": [
                f"{state}(k, 6 // v) <+- {write}",
                f"SELF(k, t, x) <= {a} & {known}",
            ],
            "timer": [
                f"{timer} = channel(to=Address, key=int, time={of.type})",
                f"{state}(k, v) <+- {a}",
                f"{timer}(here, k, t + {gap}) <~ {a}",
                f"SELF(k, t, x) <= {timer}(_, k, t) & {known}",
                f"{state}(k) <- {timer}(_, k, _)",
            ],
        }
        self.features.add("time order")
        role.lines += (one.replace("SELF", made.name) for one in rules[self.pick(*rules)])
        return made

    def send(self, role, of, to, channel=None):
        """Send a relation to a role, and return what arrives there."""
        window, more, like = ("t", "", of) if channel else self.window(of)
        if channel is None:
            channel = replace(like, name=f"Wire.{self.name('channel')}", is_event=True)
            option = self.chance.choice(("", "", ", durable=True", ", fifo=True"))
            columns = f"to=Address, key=int, time={like.type}, value=int{option}"
            self.channels.append(f"{channel.name[5:]} = channel({columns})")
        role.lines.append(
            f"{channel.name}(to, k, {window}, v) <~ {atom(of)}{more} & {self.route(role, to)}"
        )
        return channel

    def route(self, role, to):
        """Return the atoms that choose the receivers of a row."""
        nodes, places = f"all_{to.name}", f"place_{to.name}"
        if f'{nodes} = roster("{to.name}")' not in role.lines:
            role.lines.append(f'{nodes} = roster("{to.name}")')
            role.lines.append(f"{places} = scratch(place=Key(int), node=Address)")
            role.lines.append(f"{places}(index(to), to) <= {nodes}(to)")
        routes = {
            "to all": f"{nodes}(to)",
            "by key": f"{places}(k % size({nodes}), to)",
            "by value": f"{places}(v % {to.size}, to)",
            "to first": f"{places}(0, to)",
        }
        return routes[self.pick(*routes)]

    # ------------------------------------------------------------------ steps on stored rows

    def view(self, role, of, others):
        """Return a new scratch over one or two stored relations."""
        like = [one for one in others if (one.type, one.is_fine) == (of.type, of.is_fine)]
        a, other = atom(of), self.chance.choice(like or [of]).name
        window, more, windowed = self.window(of)
        step = "SPAN[5]" if of.type == "datetime" else "1"
        total = self.chance.choice(AGGREGATES)
        bodies = {
            "aggregate": [f"(k, {window}, {total}) <= {a}{more}"],
            "total": [f"(0, {window}, {total}) <= {a}{more}"],
            "join": [f"(k, t, (v + x) % 5) <= {a} & {other}(k, t, x)"],
            "counted join": [f"(k, {window}, count()) <= {a} & {other}(_, t, x){more}"],
            "negation": [f"(k, t, v) <= {a} & notin({other}(v, t, _))"],
            "or_zero": [f"(k, t, count()) <= {of.name}(k, t, _) & or_zero({other}(_, t, k))"],
            "union": [f"(k, t, v) <= {a}", f"(v % 3, t, k) <= {other}(k, t, v)"],
            "closure": [f"(k, t, v) <= {a}", f"(k, t, x) <= SELF(k, t, v) & {other}(v, t, x)"],
            "rank": [f"(k, t, index(k, per=t)) <= {of.name}(k, t, _)"],
            "window before": [f"(k, t, v) <= {a} & notin({other}(k, t - {step}, _))"],
            "all earlier": [f"(k, t, sum_(x)) <= {a} & {other}(k, u, x) & (u < t)"],
            "as of": [f"(k, t, argmax(x, by=u)) <= {a} & {other}(_, u, x) & (u <= t)"],
        }
        if (chance := self.chance.random()) < 0.2:
            return self.fails_on_a_part(role, of)
        if chance > 0.96 and not self.in_rounds:
            return self.fails_on_remains(role, of)
        if not self.in_rounds:
            bodies["window after"] = [f"(k, t, v) <= {a} & notin({other}(k, t + {step}, _))"]
        if of.type == "int" and not self.in_rounds:
            joined = f"{a} & {other}(k, u, x) & (t // 10 == u // 10)"
            bodies["join in window"] = [f"(k, t // 10 * 10, sum_(x)) <= {joined}"]
            bodies["interval"] = [
                f"(k, t, x) <= {a} & {other}(k, u, x) & (u >= t - 3) & (u < t + 4)"
            ]
            chain = (
                f"{a} & {other}(k, u, x) & {of.name}(_, w, _) & (t - 5 <= w) & (w < u) & (u < t)"
            )
            bodies["chain"] = [f"(k, t, count()) <= {chain}"]
        if of.type != "float" and not self.in_rounds:
            near = f"{a} & notin({other}(v, t, _)) & {other}(_, u, x) & (abs(t - u) <= {step})"
            bodies["distance"] = [f"(k, t, max_(x)) <= {near}"]
        how = self.pick(*bodies)
        is_windowed = how in ("aggregate", "total", "counted join")
        made = self.declare(role, "scratch", windowed if is_windowed else of)
        role.lines += (made.name + one.replace("SELF", made.name) for one in bodies[how])
        return made

    def fails_on_a_part(self, role, of):
        """Return a view that divides by zero whenever it sees exactly two rows of a window."""
        self.features.add("fails on a part")
        window, more, like = self.window(of)
        counted, made = (self.declare(role, "scratch", like) for _ in range(2))
        role.lines.append(f"{counted.name}(0, {window}, count()) <= {atom(of)}{more}")
        role.lines.append(f"{made.name}(k, t, 12 // (v - 2)) <= {atom(counted)}")
        return made

    def fails_on_remains(self, role, of):
        """Return a view that divides by zero if it sees a copy of a row that has been deleted."""
        self.features.add("fails on remains")
        copy, counted, made = (self.declare(role, x, of) for x in ("table", "scratch", "scratch"))
        keeps_longer = f"notin({copy.name}(-1, t - {'SPAN[9]' if of.type == 'datetime' else 9}, _))"
        role.lines += [
            f"{atom(copy)} <= {atom(of)}",
            f"{counted.name}(k, t, count()) <= {copy.name}(k, t, _) & or_zero({of.name}(k, t, _))",
            f"{made.name}(k, t, 12 // v) <= {atom(counted)} & {keeps_longer}",
        ]
        return made

    def near_miss(self, role, of):
        """Return a scratch that looks as if it had windows."""
        a, made = atom(of), self.declare(role, "scratch", of)
        extra = self.name("extra")
        table = f"{extra} = table(key=int, time={of.type}, value=int)"
        bodies = {
            "open interval": [f"SELF(k, t, count()) <= {a} & {of.name}(k, u, x) & (u != t)"],
            "any time": [f"SELF(k, t, count()) <= {a} & {of.name}(k, _, x)"],
            "never again": [f"SELF(k, t, v) <= {a} & notin({of.name}(v, _, _))"],
            "last time": [f"SELF(k, max_(t), 0) <= {a}"],
            "all later": [f"SELF(k, t, count()) <= {a} & {of.name}(k, u, x) & (u > t)"],
            "rank of all": [f"SELF(k, t, index(t)) <= {of.name}(k, t, _)"],
            "delayed": [f"SELF(k, t, v) <+ {a}"],
            "deleted": [
                table,
                f"{extra}(k, t, v) <= {a}",
                f"{extra}(k, t, v) <- {extra}(k, t, v) & {of.name}(v, _, _)",
                f"SELF(k, t, count()) <= {extra}(k, t, _)",
            ],
            "no watermark": [
                f"{extra}_in = input(key=int)",
                f"{extra} = table(key=int)",
                f"{extra}(k) <= {extra}_in(k)",
                f"SELF(k, t, v) <= {a} & notin({extra}(k))",
            ],
        }
        if of.type == "int":
            for name, window in {
                "remainder": "t % 10",
                "falling": "9 - t // 10",
                "by a function": "folded(t)",
                "moved by a value": "t // 10 - v",
                "scaled by a value": "t * v",
                "another remainder": "t - (t * 3) % 10",
                "negative size": "t // -10",
                "a falling hop": "w",
                "value as time": "v",
            }.items():
                hops = " & each(w, (t // 10, 9 - t // 10))" * (window == "w")
                bodies[name] = [f"SELF(k, {window}, count()) <= {a}{hops}"]
        self.features.add("near miss")
        role.lines += (one.replace("SELF", made.name) for one in bodies[self.pick(*bodies)])
        return made

    def result(self, role, of):
        """Hand a stored relation out."""
        how = self.pick("final", "final", "result table", "live view")
        kind, more = ("table", "") if how == "result table" else ("output", ", final=True")
        made = self.declare(role, kind, of, "" if how == "live view" else more)
        role.lines.append(f"{atom(made)} <= {atom(of)}")

    def views(self, role, stored, most):
        """Add some views, and return the last one."""
        for _ in range(self.chance.randint(1, most)):
            of = self.chance.choice([*stored, stored[-1], stored[-1]])
            if "near miss" not in self.features and self.chance.random() < 0.06:
                stored.append(self.near_miss(role, of))
            elif self.chance.random() < 0.15:
                self.features.add("stored result")
                stored.append(self.store(role, of))
            else:
                stored.append(self.view(role, of, stored))
        return stored[-1]

    # ------------------------------------------------------------------ whole programs

    def stream(self):
        type_ = "datetime" if self.pick("ints", "ints", "datetime") == "datetime" else "int"
        sources = self.pick("one watermark", "one watermark", "two roles", "two watermarks")
        role = self.role()
        self.source(role, type_, "time")
        if sources != "one watermark":
            self.source(self.role() if sources == "two roles" else role, type_, "moment")
        leaving = [(role, one) for role in self.roles for one in role.relations]
        for _ in range(int(self.pick("1 stage", "2 stages", "2 stages", "3 stages")[0])):
            place = self.pick("new role", "new role", "new role", "same role")
            role = self.role() if place == "new role" else self.roles[-1]
            arrived = []
            for sender, one in leaving:
                like = [a for a in arrived if a.name.startswith("Wire") and a.type == one.type]
                if sender is role and self.chance.random() < 0.5:
                    arrived.append(one)
                elif like and self.chance.random() < 0.3:
                    self.features.add("shared channel")
                    self.send(sender, one, role, like[0])
                else:
                    arrived.append(self.send(sender, one, role))
            if arrived[0].is_event and self.chance.random() < 0.25:
                arrived[0] = self.in_order(role, arrived[0], arrived)
            passing = [one for one in arrived if one.is_event and self.chance.random() < 0.15]
            self.features |= {"passed on"} if passing else set()
            stored = [self.store(role, one) if one.is_event else one for one in arrived]
            last = self.views(role, stored, 3)
            if self.chance.random() < 0.3:
                self.result(role, self.chance.choice(stored))
            leaving = [(role, one) for one in (last, *passing)]
        self.end(*leaving[0])

    def end(self, role, last):
        if self.pick("kept", "kept", "events") == "kept":
            return self.result(role, last)
        reader = self.role()
        arrived = self.send(role, last, reader)
        shown = self.declare(reader, "output", arrived)
        reader.lines.append(f"{atom(shown)} <= {atom(arrived)}")

    def rounds(self):
        self.in_rounds, rounds = True, Relation("", "int")
        first = self.role()
        state = self.declare(first, "scratch", rounds)
        first.lines.append("start = const(key=int, value=int)")
        first.lines.append("start <= [(0, 1), (1, 2), (2, 2)]")
        begin, seeds = self.chance.choice((0, 1, -2, 50)), "start"
        if (origin := self.pick("facts", "input", "sent input")) != "facts":
            first.lines += [
                "given = input(key=int, value=int)",
                "seeds = table(key=int, value=int)",
            ]
            if self.pick("own end", "own end", "own end", "no end") == "own end":
                first.lines += ["done = input(yes=bool)", 'assume("ends", done)']
            read, seeds = "given(k, v)", "seeds"
            if origin == "sent input":
                self.channels.append("placed = channel(to=Address, key=int, value=int)")
                first.lines.append(f"Wire.placed(to, k, v) <~ {read} & {self.route(first, first)}")
                read = "Wire.placed(_, k, v)"
            first.lines.append(f"seeds(k, v) <= {read}")
        value = self.chance.choice(("v", "sum_(v)"))
        first.lines.append(f"{state.name}(k, {begin}, {value}) <= {seeds}(k, v)")
        role, last = first, state
        for hop in range(int(self.pick("1 hop", "1 hop", "2 hops")[0]), 0, -1):
            to = first if hop == 1 or self.chance.random() < 0.3 else self.role()
            moved = self.declare(role, "scratch", rounds)
            role.lines.append(f"{moved.name}((k + j) % 3, t, v) <= {atom(last)} & each(j, (0, 1))")
            role, last = to, self.views(to, [self.store(to, self.send(role, moved, to))], 2)
        step = self.pick("next round", "next round", "next round", "two ahead")
        goes_on = f"(t < {begin + 4})" + self.chance.choice(("", " & (v != 2)"))
        ahead = 1 if step == "next round" else 2
        first.lines.append(f"{state.name}(k, t + {ahead}, v % 7) <= {atom(last)} & {goes_on}")
        if self.pick("each round", "over all rounds") == "over all rounds":
            over = self.declare(first, "scratch", rounds)
            first.lines.append(
                f"{over.name}(k, 0, {self.chance.choice(AGGREGATES)}) <= {atom(state)}"
            )
            state = over
        self.end(first, state)

    def rest(self):
        """Spread a least value through a cycle, and then pass it through some stages."""
        self.in_rounds, like = True, Relation("", "int")
        role = self.role()
        role.lines += ["given = input(key=int, time=int, value=int)"]
        if self.pick("own end", "no end") == "own end":
            role.lines += ["done = input(yes=bool)", 'assume("ends", done)']
        links = self.store(role, self.send(role, Relation("given", "int", is_event=True), role))
        self.channels.append("offer = channel(to=Address, key=int, least=Min(int))")
        last, route = self.declare(role, "scratch", like), self.route(role, role)
        role.lines += [
            "least = table(key=Key(int), least=Min(int))",
            f"least(k, t) <= {atom(links)}",
            "least(k, x) <= Wire.offer(_, k, x)",
            f"Wire.offer(to, k, x) <~ least(j, x) & {links.name}(j, v, k) & {route}",
            f"{last.name}(k, x + 0, v) <= least(k, x) & {links.name}(k, _, v)",
        ]
        for _ in range(int(self.pick("1 stratum", "2 strata", "3 strata")[0]) - 1):
            last, to = self.views(role, [last], 2), self.role()
            role, last = to, self.store(to, self.send(role, last, to))
        last = self.views(role, [last], 2)
        made = self.declare(role, "output", last, ", final=True")
        role.lines.append(f"{atom(made)} <= {atom(last)}")


def atom(relation):
    return f"{relation.name}({'_, ' * relation.name.startswith('Wire.')}k, t, v)"


def indented(lines):
    return [f"    {line}" for line in lines]
