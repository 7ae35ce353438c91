"""Nodes and their ticks as formulas.

The state of a node, and a batch of arrivals, are any rows that their *origin* allows: some rule
could derive them.  This holds in every run, so it needs no induction.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from itertools import count

from bloomish import ir
from bloomish.analysis.logic.clauses import (
    EMPTY,
    Clause,
    Encoder,
    Moment,
    Relation,
    cell_places,
    plain_places,
)
from bloomish.analysis.logic.formulas import (
    TRUE,
    Function,
    Term,
    all_equal,
    and_,
    compare,
    equal,
    exists,
    forall,
    implies,
    not_,
    number,
    or_,
)
from bloomish.analysis.logic.values import Unsupported, Value, carrier, is_chain, is_ordered, parts
from bloomish.analysis.proofs import search
from bloomish.analysis.proofs.core import to_all
from bloomish.analysis.proofs.forms import are_names
from bloomish.analysis.proofs.normal import Normal, Place, Promise, Role, reach
from bloomish.checks.ephemeral import is_volatile
from bloomish.checks.type_relations import ADDRESS, INT, STR
from bloomish.ir.binding import is_positive
from bloomish.ir.walk import atoms_of, mentions, walk

State = Callable[[Place], Relation]
Batch = Callable[[Place], Sequence[Relation]]
DEPTH, UNFOLDED, FACTS = 7, 60, 24
"""The most levels and collections that an origin unfolds, and the most facts that are written."""


def nothing(place: Place) -> Sequence[Relation]:
    """Return the arrivals of an empty tick."""
    return ()


class Question(Encoder):
    """The formulas of one obligation."""

    def __init__(self, normal: Normal) -> None:
        super().__init__(nodes=normal.nodes)
        self.promises: set[Promise] = set()
        """The assumptions of the program that the formulas contain."""
        self.ticks = count()
        self._normal = normal
        self._left = 0
        self._origins: dict[tuple[Place, str], Function] = {}
        self._total = cache(self._total_of_constants)

    def _total_of_constants(self, role: Role, rule: ir.Rule) -> Clause:
        """Return exactly the rows of a rule that reads constants alone, which all nodes share."""
        node = Node(self, role)
        return node.clause(rule, node.constants)

    def clause(self, rule: ir.Rule, moment: Moment) -> Clause:
        """Return the rows of a rule.  One with aggregates has a row for each group, by name.

        The name hides the other variables of the body, over which the solver would go in circles.
        """
        rows = super().clause(rule, moment)
        if moment.tick is None or not rows.variables or not mentions(rule, ir.Aggregate):
            return rows
        texts = (term.text for value in rows.row for term in (value.term, value.bottom))
        shown = {*re.findall(r"\w+", " ".join(texts))}
        group = [x for x in rows.variables if x.text in shown]
        has = self.theory.function((x.sort for x in group), "Bool")(*group)
        some = exists([x for x in rows.variables if x not in group], rows.condition)
        self.theory.assume(forall(rows.variables, implies(rows.condition, has)))
        self.theory.assume(forall(group, implies(has, some), [has]))
        return Clause(group, has, rows.row)

    def bound_count(
        self, rule: ir.Rule, place: int, counted: Clause, size: Term, ints: Sequence[Term]
    ) -> None:
        """State that a set within n constants, or within a range of n ints, has at most n."""
        ranges, goals, lists = search.bounds(self._normal, rule, place)
        (w, type_, *_), zero = counted.row[0], number(0)
        within = [
            (or_(*(equal(w, self.values.constant(x, own).term) for x in xs)), number(len(xs)))
            for own, xs in lists
            if carrier(own) == type_
        ]
        for n in [*(ints if ranges else ()), *map(number, goals)] if type_ == INT else ():
            for low, high in ((">=", "<"), (">", "<=")):
                within.append((and_(compare(low, w, zero), compare(high, w, n)), n))
        for inside, n in within:
            outside = exists([w], and_(counted.condition, not_(inside)))
            bounded = or_(outside, equal(size, zero), compare("<=", size, n))
            self.theory.assume(forall(counted.variables, bounded, [size]))

    def row(self, place: Place) -> list[Term]:
        """Return unknown constants for the plain columns of a place."""
        return [self.theory.constant(sort) for sort in self.sorts(place.collection)]

    def facts(self, place: Place) -> list[Clause]:
        if place.collection.kind == "roster":
            x = self.theory.variable()
            return [Clause([x], self.is_node(place.collection.role, x), [Value(x, STR)])]
        if len(place.facts) > FACTS:
            raise Unsupported(f"{place.name} has more than {FACTS} facts")
        return [self.fact(place.collection, row) for row in place.facts]

    def exceeds(self, place: Place, one: Relation, other: Relation) -> Iterator[Term]:
        """Yield the ways in which a relation has something that another one lacks."""
        row = self.row(place)
        yield and_(one.has(*row), not_(other.has(*row)))
        for i in cell_places(place.collection):
            type_ = place.collection.columns[i].type
            atom = [self.theory.constant(sort) for sort in self.values.atom_sorts(type_)]
            mine, theirs = (
                self.values.has_atom(r.cells[i](*row), type_, atom) for r in (one, other)
            )
            yield and_(one.has(*row), other.has(*row), mine, not_(theirs))

    # ----------------------------------------------------------------- origins

    def origin(self, place: Place, barred: Place | None = None) -> Function:
        """Return what holds of every row of a place, as a predicate of the node and the row.

        With `barred`, it has the columns of a message as further arguments.  It then says what
        holds of the row if that message was never sent.
        """
        wire = barred.collection.wire if barred else ""
        if (place, wire) not in self._origins:
            node, row = self.theory.variable(), self.theory.variables(self.sorts(place.collection))
            message = self.theory.variables(self.sorts(barred.collection) if barred else ())
            self._left = UNFOLDED
            body = self._origin(place, node, row, (), (wire, message))
            self._origins[place, wire] = self.theory.define([node, *row, *message], body)
        return self._origins[place, wire]

    def _origin(
        self,
        place: Place,
        node: Term,
        row: Sequence[Term],
        path: tuple[Place, ...],
        barred: tuple[str, Sequence[Term]] = ("", ()),
        focus: Callable[[Sequence[Value]], Term] = lambda row: TRUE,
    ) -> Term:
        collection, known = place.collection, [*self._promised(place, node, row)]
        if collection.kind == "channel" and not place.makers and not place.facts:
            if _is_addressed(place):
                known.append(equal(row[0], node))
            if (collection.wire or place.name) == barred[0]:
                first = bool(_receivers(place.senders))  # who got one copy shows that all were sent
                known.append(not_(all_equal(row[first:], barred[1][first:])))
        unknown = place.arrives and not place.senders and not (place.promise and place.needs)
        timed = any(f.collection == place.name and f.at for f in place.role.program.facts)
        self._left -= 1
        if unknown or timed or place in path or len(path) >= DEPTH or self._left < 0:
            return and_(*known)

        def derived(maker: Place, rule: ir.Rule, at: Term) -> Clause:
            return self._possible(maker.role, rule, at, (*path, place), barred)

        try:
            clauses = self.facts(place)
            clauses += (derived(place, rule, node) for rule in place.makers if rule.op != "<-")
            for sent in place.senders:
                for rule in sent.rules:
                    sender = self.theory.variable()
                    clause = derived(sent, rule, sender).where(self.is_node(sent.role.name, sender))
                    clauses.append(clause._replace(variables=[*clause.variables, sender]))
        except Unsupported:
            return and_(*known)
        plain = plain_places(collection)
        ways = (c.where(focus(c.row)).some([c.row[i].term for i in plain], row) for c in clauses)
        return and_(*known, or_(*ways))

    def possible(self, role: Role, rule: ir.Rule, node: Term) -> Clause:
        """Return all rows that a rule can ever derive at a node, and perhaps more."""
        self._left = UNFOLDED
        return self._possible(role, rule, node, (), ("", ()))

    def _possible(
        self,
        role: Role,
        rule: ir.Rule,
        node: Term,
        path: tuple[Place, ...],
        barred: tuple[str, Sequence[Term]],
    ) -> Clause:
        def read(atom: ir.Atom) -> Relation:
            below = role.places[atom.collection]
            if atom.negated:  # only what is there in every tick is known to exclude a row
                plain = below.constant and not below.rules and not cell_places(below.collection)
                return self.union(below.collection, self.facts(below)) if plain else EMPTY
            return Relation(lambda *xs: self._origin(below, node, xs, path, barred))

        if mentions(rule, ir.Aggregate) and all(one.constant for one in role.read(rule)):
            rules = (rule, *(r for one in reach(role.read(rule), Place.reads) for r in one.rules))
            if not is_volatile(rule) and not any(mentions(one, ir.Here) for one in rules):
                return self._total(role, rule)
        return self.clause(rule, Moment(role.checker, read, node, None))

    def _promised(self, place: Place, node: Term, row: Sequence[Term]) -> Iterator[Term]:
        """Yield what the key of an input, and `assume`, say about a row."""
        at = dict(zip(plain_places(place.collection), row, strict=True))
        outside = place.collection.kind in ("input", "channel") and not place.senders
        keyed = outside and not place.makers and not place.facts
        pairs = [(place.key, [*at], [node])] if keyed else []
        for one, key, value in _assumed(place):  # an assumption is about all nodes together
            pairs.append((key, value, []))
            self.promises.add(one)
        for key, value, where in pairs:
            for i in value:
                if i not in key and at.keys() >= {i, *key}:
                    name = (place.role.name, place.name, bool(where), i, *key)
                    args = [*where, *(at[k] for k in key)]
                    yield equal(at[i], self.theory.unknown(name, args, at[i].sort))

    def _fixed(self, place: Place, i: int, at: dict[int, Term], depth: int = DEPTH) -> Value | None:
        """Return the cell that an `assume` fixes for some plain columns, also in a copy of it."""
        columns = place.collection.columns
        for one, key, value in _assumed(place):
            if i in value and at.keys() >= {*key}:
                self.promises.add(one)
                name, part = (place.role.name, place.name, i, *key), count()
                args = [at[k] for k in key]
                return self.values.of_type(
                    columns[i].type,
                    lambda sort: self.theory.unknown((name, next(part)), args, sort),  # noqa: B023
                )
        if place.arrives or place.facts or place.opaque or len(place.rules) != 1 or not depth:
            return None
        (rule,) = place.rules
        if rule.op == "<-" or not are_names(rule.args):
            return None
        for atom in filter(is_positive, rule.body):
            below = place.role.places[atom.collection]
            copied = {
                j: rule.args.index(arg)
                for j, arg in enumerate(atom.args)
                if arg in rule.args
                and below.collection.columns[j].type == columns[rule.args.index(arg)].type
            }
            for j in (j for j in copied if copied[j] == i):
                return self._fixed(
                    below, j, {k: at[h] for k, h in copied.items() if h in at}, depth - 1
                )
        return None

    def implied(self, sent: Place, reply: Place, node: Node, replies: Relation) -> Clause:
        """Return the messages without which a node could not have these replies."""
        message = self.rows(sent.collection, Relation(lambda *row: TRUE))
        row = self.theory.variables(self.sorts(reply.collection))
        needed = not_(self.origin(reply, sent)(node.here, *row, *message.variables))
        if role := _receivers(self._normal.sent[sent.collection.wire]):
            message = message.where(self.is_node(role, message.variables[0]))
        return message.where(exists(row, and_(replies.has(*row), needed)))

    def free(self, place: Place, here: Term, keyed: bool = True) -> Relation:
        """Return any rows that the origin allows.  If they are `keyed`, no two have one key."""
        theory, collection = self.theory, place.collection
        plain = plain_places(collection)
        own = {0: here} if _is_addressed(place) else {}  # one variable less saves many steps
        key = [i for i in plain if (i in place.key or not keyed) and i not in own]
        sorts = dict(zip(plain, self.sorts(collection), strict=True))
        ks = theory.variables(sorts[i] for i in key)
        xs, name = theory.variables(sorts.values()), next(self.ticks)

        def at(i: object, row: Sequence[Term], sort: str) -> Term:
            if i in own:
                return here
            return theory.unknown((name, i), [row[plain.index(k)] for k in key], sort)  # type: ignore[arg-type]

        def cell(i: int) -> Callable[..., Value]:
            def value(*row: Term) -> Value:
                part, type_ = count(), collection.columns[i].type
                fixed = self._fixed(place, i, {k: row[plain.index(k)] for k in key})
                return fixed or self.values.of_type(
                    type_, lambda sort: at((i, next(part)), row, sort), _may_be_none(place, i)
                )

            return value

        row = [ks[key.index(i)] if i in key else TRUE for i in plain]
        row = [x if i in key else at(i, row, sorts[i]) for i, x in zip(plain, row, strict=True)]
        there = at("has", row, "Bool")
        theory.assume(forall(ks, implies(there, self.origin(place)(here, *row))))
        for i in cell_places(collection):
            type_ = collection.columns[i].type
            if parts(carrier(type_), "SetUnion"):
                x, self._left = theory.variables(self.values.atom_sorts(type_)), UNFOLDED

                def has(values: Sequence[Value], i: int = i, x: list[Term] = x) -> Term:
                    return self.values.has_atom(values[i], collection.columns[i].type, x)

                inside = and_(there, self.values.has_atom(cell(i)(*row), type_, x))
                theory.assume(
                    forall(ks + x, implies(inside, self._origin(place, here, row, (), focus=has)))
                )
        rest = (equal(x, at(i, xs, x.sort)) for i, x in zip(plain, xs, strict=True) if i not in key)
        has_row = theory.define(xs, and_(at("has", xs, "Bool"), *rest))
        return Relation(has_row, {i: cell(i) for i in cell_places(collection)})


def _assumed(place: Place) -> Iterator[tuple[ir.Assume, list[int], list[int]]]:
    """Yield each assumption by which some columns of a place determine others, and both."""
    names = [column.name for column in place.collection.columns]
    for one in place.role.program.assumptions:
        if one.collection == place.name and one.kind in ("fd", "injective"):
            key, value = ([names.index(name) for name in part] for part in (one.key, one.value))
            yield (one, key, value) if one.kind == "fd" else (one, value, key)


def _is_addressed(place: Place) -> bool:
    """Return whether each row of a place has the address of its node in the first column."""
    received = place.collection.kind == "channel" and not place.makers and not place.facts
    return received and place.collection.columns[0].type in (ADDRESS, STR)


def _receivers(senders: Sequence[Place]) -> str:
    """Return the role to all of whose nodes each message on a channel goes, or ""."""
    roles = {to_all(sent.role, rule) for sent in senders for rule in sent.rules}
    return roles.pop() if len(roles) == 1 else ""


def _may_be_none(place: Place, column: int) -> bool:
    """Return whether a cell may be None.  It is not if it comes from plain columns alone."""
    cells = [(place, column)]
    for one, i in cells:
        if (one.arrives and not one.senders) or one.opaque or any(r[i] is None for r in one.facts):
            return True
        if any(f.collection == one.name and f.at for f in one.role.program.facts):
            return True
        found = [(sent, i) for sent in one.senders]
        for rule in (rule for rule in one.makers if rule.op != "<-"):
            sources = {
                arg: (below, j)
                for atom, below in zip(
                    filter(is_positive, rule.body), one.role.positives(rule), strict=True
                )
                for j, arg in enumerate(atom.args)
            }
            for part in walk(rule.args[i]):
                if isinstance(part, ir.Var) and part in sources:
                    below, j = sources[part]
                    type_ = below.collection.columns[j].type
                    if is_chain(type_):
                        found.append((below, j))
                    elif not is_ordered(type_):
                        return True
                elif part == ir.Const(None) or isinstance(
                    part, (ir.Var, ir.Method, ir.Call, ir.Field)
                ):
                    return True
        cells += (cell for cell in dict.fromkeys(found) if cell not in cells)
    return False


class Node:
    """Any node of a role, with any state."""

    def __init__(self, question: Question, role: Role, here: Term | None = None) -> None:
        self.question, self.role = question, role
        self.here = here or question.theory.constant()
        if here is None:
            question.theory.assume(question.is_node(role.name, self.here))
        self.state: State = cache(lambda place: question.free(place, self.here))
        self.constants: State = cache(self._constant)

    def _constant(self, place: Place) -> Relation:
        cyclic = place in reach(place.reads(), Place.reads)
        if cyclic or len(place.facts) > FACTS:
            return self.state(place)
        return self.view(place, self.constants)

    def clause(self, rule: ir.Rule, read: State, tick: int = -1) -> Clause:
        def relation(atom: ir.Atom) -> Relation:
            return read(self.role.places[atom.collection])

        return self.question.clause(rule, Moment(self.role.checker, relation, self.here, tick))

    def view(self, place: Place, read: State) -> Relation:
        clauses = [self.clause(rule, read) for rule in place.rules]
        return self.question.union(place.collection, self.question.facts(place) + clauses)

    def views(self, base: State, stop: Sequence[Place] = ()) -> State:
        """Return the relations of a moment: views follow from their rules, the rest from `base`."""

        @cache
        def relation(place: Place) -> Relation:
            if place.constant:
                return self.constants(place)
            return self.view(place, relation) if is_inlined(place, stop) else base(place)

        return relation

    def batch(self, timers: bool = True, messages: bool = True) -> Batch:
        """Return any arrivals."""

        @cache
        def arrivals(place: Place) -> Sequence[Relation]:
            wanted = timers if place.collection.kind == "periodic" else messages
            return [self.question.free(place, self.here, keyed=False)] if wanted else []

        return arrivals


def is_inlined(place: Place, stop: Sequence[Place] = ()) -> bool:
    """Return whether a place is a view that is not recursive, or a table that is as good."""
    if place in stop or not place.is_view:
        return place not in stop and _copies_sealed_rows(place)
    return place not in reach(place.reads(), lambda one: one.reads() if one.is_view else ())


def _copies_sealed_rows(table: Place) -> bool:
    """Return whether a table has just what its rules select from a module's sealed rows."""
    sealed = [rows for rows, _, _ in table.role.seals if rows.given]
    plain = all(
        rule.op == "<=" and not mentions(rule, ir.Aggregate) and not is_volatile(rule)
        for rule in table.rules
    ) and not any(atom.negated for rule in table.rules for atom in atoms_of(rule))
    return bool(
        table.table and table.rules and not table.arrives and not table.opaque and plain
    ) and all(
        one.constant or (one in sealed and not cell_places(one.collection)) for one in table.reads()
    )


class Tick:
    """One tick of a node: its collections, and its next state.  Both are made on demand."""

    def __init__(self, node: Node, state: State, batch: Batch) -> None:
        self.node, self._state, self._batch = node, state, batch
        self._number = next(node.question.ticks)
        self._open: set[Place] = set()
        self.content: State = cache(self._content)
        self.after: State = cache(self._after)

    def then(self, batch: Batch) -> Tick:
        return Tick(self.node, self.after, batch)

    def derived(self, place: Place, *ops: str) -> list[Clause]:
        rules = (rule for rule in place.rules if rule.op in ops)
        return [self.node.clause(rule, self.content, self._number) for rule in rules]

    def _content(self, place: Place) -> Relation:
        question, collection = self.node.question, place.collection
        if place.constant:
            return self.node.constants(place)
        if place.opaque or place in self._open:
            raise Unsupported(place.opaque or f"{place.name} is recursive")
        self._open.add(place)
        there = [self._state(place)] if is_state(place) else []
        there += self._batch(place) if place.arrives else ()
        clauses = [question.rows(collection, relation) for relation in there]
        if not place.loses_rows and not (place.table and len(place.facts) > FACTS):
            clauses += question.facts(place)
        rows = question.union(collection, clauses + self.derived(place, "<="))
        if not _is_addressed(place) or not there:
            return rows
        here = self.node.here  # with the address outside the union, the solver can drop it
        return rows._replace(has=lambda to, *row: and_(equal(to, here), rows.has(here, *row)))

    def _after(self, place: Place) -> Relation:
        question, collection = self.node.question, place.collection
        if all(rule.op == "<=" for rule in place.rules):
            return self.content(place)
        replacing = self.derived(place, "<+-")
        clauses = [*self.derived(place, "<+"), *replacing]
        if place.table:
            old, plain = question.rows(collection, self.content(place)), plain_places(collection)
            for gone in self.derived(place, "<-"):
                cells = (
                    question.values.same(gone.row[i], old.row[i]) for i in cell_places(collection)
                )
                terms = ([clause.row[i].term for i in plain] for clause in (gone, old))
                old = old.where(not_(gone.where(and_(*cells)).some(*terms)))
            for new in replacing:
                terms = ([clause.row[i].term for i in place.key] for clause in (new, old))
                old = old.where(not_(new.some(*terms)))
            clauses.append(old)
        elif place.loses_rows:
            raise Unsupported(f"a rule deletes from {place.name}, which is no table")
        return question.union(collection, clauses)


def is_state(place: Place) -> bool:
    """Return whether a place takes rows from one tick to the next."""
    return not place.constant and (place.table or any(rule.op != "<=" for rule in place.rules))
