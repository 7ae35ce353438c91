"""The steps of a proof that ask the solver about several nodes.

At quiescence, no table changes any more.  Messages still flow: timers fire, and rules repeat what
they send.  `QuiescentMessages` describes some of these messages.  It follows each message through
the rules that need no second message.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import reachable_from
from bloomish.analysis.logic.rule_encoding import Clause, SymbolicRelation
from bloomish.analysis.logic.smt_formulas import TRUE, Term, and_, equal, forall, implies, not_, or_
from bloomish.analysis.logic.value_encoding import UnsupportedRule
from bloomish.analysis.proofs import search_heuristics
from bloomish.analysis.proofs.kernel import Fact, Premises, proves, require
from bloomish.analysis.proofs.key_conflict_steps import no_conflict_claims
from bloomish.analysis.proofs.normal_form import (
    NormalRole,
    Place,
    same_tick_dependencies,
    slice_of,
    upstream,
)
from bloomish.analysis.proofs.pattern_rewrites import without_self_negation
from bloomish.analysis.proofs.proof_obligations import State
from bloomish.analysis.proofs.syntactic_monotonicity import (
    as_monotone_rule,
    broadcast_target_role,
    is_ignored,
)
from bloomish.analysis.proofs.tick_encoding import SymbolicNode, SymbolicTick
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.checks.type_relations import ADDRESS
from bloomish.ir.walk import atoms_of, walk_expressions


class QuiescentMessages:
    """Describes the messages and other one-tick rows that are certain to occur at quiescence.

    With `resent`, a message that is derived from state counts as one that comes again and again.
    """

    def __init__(self, nodes: Sequence[SymbolicNode], resent: bool) -> None:
        self.question = nodes[0].question
        self.nodes = nodes
        self.resent = resent
        self.at_rest = {node: node.view_state(node.state) for node in nodes}

    def certain_rows(
        self,
        node: SymbolicNode,
        place: Place,
        ops: Sequence[str],
        again: bool = False,
        hops: int = search_heuristics.HOPS,
    ) -> Iterator[Clause]:
        """Yield rows that the rules of `place` with the operators `ops` are certain to derive.

        With `again`, yield only the rows that they derive again and again.
        """
        for rule in place.rules:
            if rule.op not in ops or not hops:
                continue
            with suppress(UnsupportedRule):
                yield from self._certain_rule_rows(node, place, rule, again, hops)

    def _certain_rule_rows(
        self, node: SymbolicNode, head: Place, written: ir.Rule, again: bool, hops: int
    ) -> Iterator[Clause]:
        """Yield the rows of one rule, if it needs at most one passing row."""
        rule = _without_randomness(written)
        places = node.role.places
        if head.table and rule.op != "<-" and not head.cells:
            rule = without_self_negation(rule)
        passing = [atom for atom in atoms_of(rule) if places[atom.collection].passing]
        state = [
            place for place in node.role.read(rule) if not place.passing and not place.constant
        ]
        beneath = reachable_from(state, lambda place: place.reads() if place.is_view else ())
        if is_volatile(rule) or not all(place.table or place.is_view for place in beneath):
            return
        if not passing:
            repeated = self.resent and not head.collection.durable
            if not is_volatile(written) and (repeated or not again):
                yield node.clause(rule, self.at_rest[node])
        elif len(passing) == 1 and _only_copies(node.role, rule, passing[0]):
            source = places[passing[0].collection]
            rows = self._certain_one_tick_rows(
                node, source, again or bool(state) or is_volatile(written), hops - 1
            )
            yield node.clause(
                rule, lambda place: rows if place is source else self.at_rest[node](place)
            )

    def _certain_one_tick_rows(
        self, node: SymbolicNode, place: Place, again: bool, hops: int
    ) -> SymbolicRelation:
        """Return the one-tick rows that are certain to occur in a place."""
        question = self.question
        clauses = [*self.certain_rows(node, place, ("<=", "<+"), again, hops)]
        if place.kind == "periodic":
            clauses.append(question.encode_fact(place.collection, (1,)))
        if not place.given:
            for sent in place.senders:
                for sender in self.nodes:
                    if sender.role is not sent.role:
                        continue
                    messages = [*self.certain_rows(sender, sent, ("<=",), again, hops)]
                    messages = [question.received_clause(place, clause) for clause in messages]
                    messages += [] if again else _acknowledged_messages(sent, sender, sender.state)
                    both = and_(
                        *(
                            question.is_node(end_node.role.name, end_node.here)
                            for end_node in (node, sender)
                        )
                    )
                    clauses += (
                        clause.with_condition(and_(both, equal(clause.row[0].term, node.here)))
                        for clause in messages
                    )
        return question.union(place.collection, clauses)


def _acknowledged_messages(sent: Place, node: SymbolicNode, state: State) -> list[Clause]:
    """Return the messages in `sent` that must have arrived, because the sender stored a reply."""
    places = [] if sent.cells else slice_of(sent)
    negated = {
        atom.collection
        for place in places
        for rule in place.rules
        for atom in atoms_of(rule)
        if atom.negated
    }
    tables = (
        place
        for place in places
        if place.name in negated and place.table and sent in upstream(place)
    )
    return [
        node.question.messages_implied_by_replies(sent, place, node.here, state(place))
        for place in tables
    ]


def _only_copies(role: NormalRole, rule: ir.Rule, atom: ir.Atom) -> bool:
    """Return whether a rule's result for a one-tick row is independent of the tick's other rows."""
    source = role.places[atom.collection]
    head = role.places[rule.head]
    if atom.negated or any(isinstance(arg, ir.Aggregate) for arg in rule.args):
        return False
    for i in source.cells:
        if is_ignored(rule, atom.args[i]):
            continue
        cell = atom.args[i]
        copies = [*zip(rule.args, head.types, strict=True)].count((cell, source.types[i]))
        if (
            rule.op == "<-"
            or not isinstance(cell, ir.Var)
            or [*walk_expressions(rule)].count(cell) > 1 + copies
        ):
            return False
    return source.kind != "periodic" or is_ignored(rule, atom.args[0])


def _without_randomness(rule: ir.Rule) -> ir.Rule:
    """Return a rule without `random() < 0.3` and `argmin(x, by=random())`.

    The rule runs again and again, so chance picks each match in some tick.
    """

    def is_chance(literal: ir.Literal) -> bool:
        """Return whether a literal holds by chance, and so in some tick."""
        match literal:
            case ir.Condition(ir.Binary("<" | "<=", ir.Random(), ir.Const(float(limit)))):
                return limit > 0
        return False

    def picked(arg: ir.HeadArg) -> ir.HeadArg:
        """Return `x` for `argmin(x, by=random())` and its like; other arguments stay unchanged."""
        if isinstance(arg, ir.Aggregate) and arg.by == ir.Random() and not arg.kind.ranks:
            return arg.value or arg
        return arg

    if any(isinstance(literal, ir.Each) for literal in rule.body):
        return rule  # all elements of one row share one random number
    body = tuple(literal for literal in rule.body if not is_chance(literal))
    alone = sum(isinstance(arg, ir.Aggregate) for arg in rule.args) == 1
    return replace(rule, body=body, args=tuple(map(picked, rule.args)) if alone else rule.args)


@proves(Fact.SHARED)
def spreads(table: Place) -> Premises:
    """Conclude that at quiescence each node has all that another one has in a table.

    Premises: the table loses no rows.  The solver shows that the messages which keep flowing bring
    each row and each part of a cell to any other node.  No conflict rejects them.
    Reason: at quiescence these messages change nothing, so the other node already has all these
    rows.
    """
    require(table.table and not (table.loses_rows or table.given or table.senders))
    node = SymbolicNode(table.role)
    question = node.question
    other = SymbolicNode(table.role, node.question)
    question.theory.assume_axiom(not_(equal(node.here, other.here)))
    got = [*QuiescentMessages([node, other], resent=False).certain_rows(other, table, ("<=", "<+"))]
    got.append(question.rows(table.collection, other.state(table)))
    own = node.state(table)
    row = question.row(table)
    has = question.values.has_atom

    def lacks(clauses: Sequence[Clause]) -> Term:
        """Return the formula that the first node has `row`, and that none of `clauses` has it."""
        return and_(
            own.has(*row),
            not_(or_(*(clause.exists_match(clause.terms(table.plain), row) for clause in clauses))),
        )

    yield question.unsatisfiability_goal(lacks(got))
    for i in table.cells:
        type_ = table.types[i]
        atom = [question.theory.constant(sort) for sort in question.values.atom_sorts(type_)]
        lower = lacks([clause.with_condition(has(clause.row[i], type_, atom)) for clause in got])
        yield question.unsatisfiability_goal(has(own.cells[i](*row), type_, atom), lower)
    places = (place for place in upstream(table) if place.role is table.role)
    yield from no_conflict_claims(
        place
        for place in places
        if place.senders or place.is_sent or place is table or place.kind == "periodic"
    )


@proves(Fact.SHARED)
def reaches_all(channel: Place) -> Premises:
    """Conclude that all nodes of a role get the same messages on a channel.

    Premises: each rule sends to the whole roster, or the solver shows that a tick which sends a row
    to one node sends it to each that lacks it.
    Reason: every message arrives.
    """
    require(channel.senders and not channel.given and not channel.rules)
    for sent in channel.senders:
        if all(broadcast_target_role(sent.role, rule) == channel.role.name for rule in sent.rules):
            continue
        node = SymbolicNode(sent.role)
        question = node.question
        content = SymbolicTick(node, node.state, node.arbitrary_batch()).content
        term, other = question.arbitrary_node(channel.role), question.arbitrary_node(channel.role)
        known = [
            question.rows(sent.collection, content(sent)),
            *_acknowledged_messages(sent, node, content),
        ]
        sure = question.union(sent.collection, known)
        yield from question.inclusion_goals(
            sent, _messages_addressed_to(content(sent), term), _messages_addressed_to(sure, other)
        )


def _messages_addressed_to(rows: SymbolicRelation, to: Term) -> SymbolicRelation:
    """Return the messages in `rows` that go to the node `to`.

    The result ignores its first column, so that the messages for two nodes can be compared.
    """
    cells = {
        i: partial(lambda cell, _, *row: cell(to, *row), cell_of)
        for i, cell_of in rows.cells.items()
    }
    return SymbolicRelation(lambda _, *row: rows.has(to, *row), cells)


@proves(Fact.FUNCTION)
def drains(table: Place) -> Premises:
    """Conclude that a table is empty at quiescence, because an answer deletes each row.

    Premises: only arrivals fill it.  The solver shows that each row is sent, and that the answer
    deletes it.  If the table only stores arrivals, it may keep the rows that no rule can ever
    delete.
    Reason: at quiescence the messages still flow and change nothing, so no such row is left.
    """
    role = table.role
    adding = [rule for rule in table.rules if rule.op != "<-"]
    answers = {
        place
        for place in same_tick_dependencies(place for place in table.reads("<-") if place.passing)
        if place.senders
    }
    require(table.table and answers and not table.arrives and not table.cells)
    require(answers.isdisjoint(same_tick_dependencies(table.reads("<=", "<+"))))
    require(all(rule.op != "<+-" and role.is_arrival_triggered(rule) for rule in adding))
    node = SymbolicNode(role)
    question = node.question
    nodes = [node]
    row = question.row(table)
    sends = [place for place in upstream(table) if place.is_sent]
    named = [term for term, type_ in zip(row, table.types, strict=True) if type_ == ADDRESS]
    for other in dict.fromkeys(place.role for place in sends):
        nodes += [SymbolicNode(other, question, here) for here in named] or [
            SymbolicNode(other, question)
        ]
        # The row contains no address.  So consider any node that the table's rows are sent to, if
        # such a node exists.
        if not named:
            alone = QuiescentMessages([node], resent=True)
            x = question.theory.new_variable()
            own = (place for place in sends if place.role is role and table in place.reads())
            sent = [clause for place in own for clause in alone.certain_rows(node, place, ("<=",))]
            some, it = (
                or_(*(clause.exists_match(clause.terms([0]), [term]) for clause in sent))
                for term in (x, nodes[-1].here)
            )
            question.theory.assume_axiom(
                forall([x], implies(and_(question.is_node(other.name, x), some), it))
            )
    gone = QuiescentMessages(nodes, resent=True).certain_rows(node, table, ("<-",), again=True)
    deleting = [
        question.derivable_rows(role, rule, node.here) for rule in table.rules if rule.op == "<-"
    ]
    answered = question.union(table.collection, deleting).has(*row)
    stays = not_(question.union(table.collection, [*gone]).has(*row))
    stores = all(
        (rule_shape := as_monotone_rule(role, rule))
        and not (
            rule_shape.joins
            or rule_shape.promises
            or any(place.rules for place in rule_shape.reads)
        )
        for rule in adding
    )
    yield question.unsatisfiability_goal(
        node.state(table).has(*row), stays, answered if stores else TRUE
    )
