"""What the solver must prove about several nodes.

At rest, no table changes any more.  Messages still flow: timers fire, and rules repeat what they
send.  `Flow` has a part of these messages, and follows each through rules that need no other.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from bloomish import ir
from bloomish.analysis.logic.clauses import Clause, Relation, cell_places, plain_places
from bloomish.analysis.logic.formulas import TRUE, Term, and_, equal, forall, implies, not_, or_
from bloomish.analysis.logic.values import Unsupported
from bloomish.analysis.proofs.core import is_ignored
from bloomish.analysis.proofs.normal import Place, Role, reach, slice_of, upstream
from bloomish.analysis.proofs.obligations import Failures
from bloomish.analysis.proofs.ticks import Node, Question, State, Tick
from bloomish.checks.ephemeral import is_volatile
from bloomish.checks.type_relations import ADDRESS
from bloomish.ir.walk import atoms_of, walk

HOPS = 5
"""The most passing collections through which a row is followed."""


class Flow:
    """Rows that are certain to pass at some nodes that are at rest.

    With `resent`, a message that is derived from state counts as one that comes again and again.
    """

    def __init__(self, question: Question, nodes: Sequence[Node], resent: bool) -> None:
        self.question, self.nodes, self.resent = question, nodes, resent
        self.at_rest = {node: node.views(node.state) for node in nodes}

    def derived(
        self, node: Node, place: Place, ops: Sequence[str], again: bool = False, hops: int = HOPS
    ) -> Iterator[Clause]:
        """Yield rows that rules have derived; with `again`, only those that they keep deriving."""
        for rule in place.rules:
            if rule.op in ops and hops:
                try:
                    yield from self._clause(node, place, rule, again, hops)
                except Unsupported:
                    continue

    def _clause(
        self, node: Node, head: Place, written: ir.Rule, again: bool, hops: int
    ) -> Iterator[Clause]:
        rule, places = _lucky(written), node.role.places
        if head.table and rule.op != "<-" and not cell_places(head.collection):
            known = ir.Atom(rule.head, rule.args, negated=True)  # type: ignore[arg-type]
            rule = replace(rule, body=tuple(literal for literal in rule.body if literal != known))
        passing = [atom for atom in atoms_of(rule) if places[atom.collection].passing]
        state = [
            place for place in node.role.read(rule) if not place.passing and not place.constant
        ]
        beneath = reach(state, lambda place: place.reads() if place.is_view else ())
        if is_volatile(rule) or not all(place.table or place.is_view for place in beneath):
            return
        if not passing:
            repeated = self.resent and not head.collection.durable
            if not is_volatile(written) and (repeated or not again):
                yield node.clause(rule, self.at_rest[node])
        elif len(passing) == 1 and _only_copies(node.role, rule, passing[0]):
            source = places[passing[0].collection]
            rows = self._rows(node, source, again or bool(state) or is_volatile(written), hops - 1)
            yield node.clause(rule, lambda one: rows if one is source else self.at_rest[node](one))

    def _rows(self, node: Node, place: Place, again: bool, hops: int) -> Relation:
        question = self.question
        clauses = [*self.derived(node, place, ("<=", "<+"), again, hops)]
        if place.collection.kind == "periodic":
            clauses.append(question.fact(place.collection, (1,)))
        for sent in () if place.given else place.senders:
            for sender in (one for one in self.nodes if one.role is sent.role):
                messages = [*self.derived(sender, sent, ("<=",), again, hops)]
                messages += [] if again else _acknowledged(question, sent, sender, sender.state)
                real = (question.is_node(one.role.name, one.here) for one in (node, sender))
                both = and_(*real)
                clauses += (m.where(and_(both, equal(m.row[0].term, node.here))) for m in messages)
        return question.union(place.collection, clauses)


def _acknowledged(question: Question, sent: Place, node: Node, state: State) -> list[Clause]:
    """Return the messages that have arrived, as the tables of their sender show."""
    if cell_places(sent.collection):
        return []
    negated = {
        a.collection for one in slice_of(sent) for r in one.rules for a in atoms_of(r) if a.negated
    }
    tables = (
        one for one in slice_of(sent) if one.name in negated and one.table and sent in upstream(one)
    )
    return [question.implied(sent, one, node, state(one)) for one in tables]


def _only_copies(role: Role, rule: ir.Rule, atom: ir.Atom) -> bool:
    """Return whether a rule treats each row of a passing atom alone, whatever shares its tick."""
    source, head = role.places[atom.collection].collection, role.places[rule.head].collection
    if atom.negated or any(isinstance(arg, ir.Aggregate) for arg in rule.args):
        return False
    if source.kind == "periodic":
        return is_ignored(rule, atom.args[0])
    for i in cell_places(source):
        cell, columns = atom.args[i], zip(rule.args, head.columns, strict=True)
        copies = sum(
            arg == cell and column.type == source.columns[i].type for arg, column in columns
        )
        copied = isinstance(cell, ir.Var) and [*walk(rule)].count(cell) == 1 + copies
        if not is_ignored(rule, cell) and (rule.op == "<-" or not copied):
            return False
    return True


def _lucky(rule: ir.Rule) -> ir.Rule:
    """Return a rule without `random() < 0.3` and `argmin(x, by=random())`: all get a turn."""

    def is_chance(literal: ir.Literal) -> bool:
        match literal:
            case ir.Condition(ir.Binary("<" | "<=", ir.Random(), ir.Const(float(limit)))):
                return limit > 0
        return False

    def picked(arg: ir.HeadArg) -> ir.HeadArg:
        if isinstance(arg, ir.Aggregate) and arg.by == ir.Random() and arg.name != "index":
            return arg.value or arg
        return arg

    if any(isinstance(literal, ir.Each) for literal in rule.body):
        return rule  # all elements of one row get the same number
    body = tuple(literal for literal in rule.body if not is_chance(literal))
    alone = sum(isinstance(arg, ir.Aggregate) for arg in rule.args) == 1
    return replace(rule, body=body, args=tuple(map(picked, rule.args)) if alone else rule.args)


def spreads(question: Question, table: Place) -> Failures:
    """Show that at rest each node has been given all that another one has in a table."""
    one, other = Node(question, table.role), Node(question, table.role)
    question.theory.assume(not_(equal(one.here, other.here)))
    got = [*Flow(question, [one, other], resent=False).derived(other, table, ("<=", "<+"))]
    got.append(question.rows(table.collection, other.state(table)))
    own, row = one.state(table), question.row(table)
    plain = plain_places(table.collection)

    def lacks(clauses: Sequence[Clause]) -> Term:
        there = (clause.some([clause.row[i].term for i in plain], row) for clause in clauses)
        return and_(own.has(*row), not_(or_(*there)))

    yield lacks(got)
    for i in cell_places(table.collection):
        type_, has = table.collection.columns[i].type, question.values.has_atom
        atom = [question.theory.constant(sort) for sort in question.values.atom_sorts(type_)]
        lower = lacks([clause.where(has(clause.row[i], type_, atom)) for clause in got])
        yield and_(has(own.cells[i](*row), type_, atom), lower)


def drains(question: Question, table: Place, rest: bool) -> Failures:
    """Show that a table is empty at rest: a node sends each row, and the answer deletes it.

    With `rest`, it may keep rows that no rule can ever delete, as those for an unknown address.
    """
    node, row, plain = (
        Node(question, table.role),
        question.row(table),
        plain_places(table.collection),
    )
    named = [
        x for x, i in zip(row, plain, strict=True) if table.collection.columns[i].type == ADDRESS
    ]
    sends = [one for one in upstream(table) if one.name.endswith("~")]
    others = []
    for role in dict.fromkeys(one.role for one in sends):
        others += [Node(question, role, here) for here in named] or [Node(question, role)]
        if not named:  # it is a node to which the table is sent, if there is one
            alone, x = Flow(question, [node], resent=True), question.theory.variable()
            own = (one for one in sends if one.role is table.role and table in one.reads())
            sent = [clause for one in own for clause in alone.derived(node, one, ("<=",))]
            some, chosen = (
                or_(*(c.some([c.row[0].term], [to]) for c in sent)) for to in (x, others[-1].here)
            )
            question.theory.assume(
                forall([x], implies(and_(question.is_node(role.name, x), some), chosen))
            )
    gone = Flow(question, [node, *others], resent=True).derived(node, table, ("<-",), again=True)
    rules = (rule for rule in table.rules if rule.op == "<-")
    answered = question.union(
        table.collection, [question.possible(table.role, r, node.here) for r in rules]
    )
    stays = not_(question.union(table.collection, [*gone]).has(*row))
    yield and_(node.state(table).has(*row), stays, answered.has(*row) if rest else TRUE)


def reaches_all(question: Question, sent: Place, receivers: Role) -> Failures:
    """Show that what a tick sends to one node of a role, it sends to each that lacks it."""
    node = Node(question, sent.role)
    one, other = Node(question, receivers), Node(question, receivers)
    content = Tick(node, node.state, node.batch()).content
    rows = content(sent)
    known = [question.rows(sent.collection, rows), *_acknowledged(question, sent, node, content)]

    def of(receiver: Node, relation: Relation) -> Relation:
        def at(function: Callable[..., Any]) -> Callable[..., Any]:
            return lambda _, *rest: function(receiver.here, *rest)

        return Relation(at(relation.has), {i: at(cell) for i, cell in relation.cells.items()})

    return question.exceeds(sent, of(one, rows), of(other, question.union(sent.collection, known)))
