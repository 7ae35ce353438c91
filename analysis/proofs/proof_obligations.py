"""The formulas of one proof obligation, and the *origins* of rows.

The origin of a row is the formula that some fact, rule or sender could produce the row.  It holds
in every run, so it needs no induction.  A proof lets the state of a node, and each batch of
arrivals, be any rows that their origin allows.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cache, partial
from itertools import count

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import reachable_from
from bloomish.analysis.logic import smt_formulas as f
from bloomish.analysis.logic.rule_encoding import (
    EMPTY,
    Clause,
    EvaluationContext,
    RuleEncoder,
    SymbolicRelation,
)
from bloomish.analysis.logic.smt_formulas import TRUE, Term, and_, equal, forall, implies, not_, or_
from bloomish.analysis.logic.value_encoding import (
    SymbolicValue,
    UnsupportedRule,
    carrier,
    has_order_preserving_encoding,
    is_totally_ordered_lattice,
    lattice_arguments,
)
from bloomish.analysis.proofs import search_heuristics
from bloomish.analysis.proofs.kernel import SolverGoal, require
from bloomish.analysis.proofs.normal_form import NormalForm, NormalRole, Place
from bloomish.analysis.proofs.pattern_rewrites import are_distinct_variables
from bloomish.analysis.proofs.protocol_promises import Promise
from bloomish.analysis.proofs.syntactic_monotonicity import broadcast_target_role
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.checks.type_relations import ADDRESS, INT, STR
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import mentions, walk_expressions
from bloomish.lattices.builtin_lattice_types import has_any

State = Callable[[Place], SymbolicRelation]
Barred = tuple[str, Sequence[Term]]
"""A message that is assumed never to have been sent: the wire name of its channel, and its
values."""


class ObligationEncoder(RuleEncoder):
    """The formulas of one obligation."""

    def __init__(self, normal: NormalForm) -> None:
        super().__init__(normal.nodes)
        self.normal = normal
        self.ticks = count()
        self.promises: set[Promise] = set()
        self.origin = cache(self._defined_origin)
        self._total = cache(self._total_of_constants)
        self._left = 0

    def unsatisfiability_goal(self, *failure: Term) -> SolverGoal:
        """Return the goal of proving that the formulas `failure` cannot all hold."""
        return SolverGoal(
            self.theory, and_(*failure), frozenset({*self.promises, *self.values.marks})
        )

    def row(self, place: Place) -> list[Term]:
        """Return unknown constants for the plain columns of a place."""
        return [self.theory.constant(sort) for sort in self.column_sorts(place.collection)]

    def variables(self, place: Place) -> list[Term]:
        """Return new variables for the plain columns of a place."""
        return self.theory.variables(self.column_sorts(place.collection))

    def fact_clauses(self, place: Place) -> list[Clause]:
        """Return a clause for each fact of a place, or one for all nodes of a roster."""
        if place.kind == "roster":
            x = self.theory.new_variable()
            return [Clause([x], self.is_node(place.collection.role, x), [SymbolicValue(x, STR)])]
        require(
            len(place.facts) <= search_heuristics.FACTS,
            f"{place} has more than {search_heuristics.FACTS} facts",
        )
        return [self.encode_fact(place.collection, row) for row in place.facts]

    def inclusion_goals(
        self, place: Place, low: SymbolicRelation, high: SymbolicRelation
    ) -> Iterator[SolverGoal]:
        """Yield the goals that show that `high` has all rows and lattice values of `low`."""
        row = self.row(place)
        yield self.unsatisfiability_goal(low.has(*row), not_(high.has(*row)))
        for i in place.cells:
            atom = [self.theory.constant(sort) for sort in self.values.atom_sorts(place.types[i])]
            has = [
                self.values.has_atom(relation.cells[i](*row), place.types[i], atom)
                for relation in (low, high)
            ]
            yield self.unsatisfiability_goal(low.has(*row), high.has(*row), has[0], not_(has[1]))

    # ------------------------------------------------------------------- rules

    def rule_clause(
        self, role: NormalRole, rule: ir.Rule, read: State, here: Term, tick: int = -1
    ) -> Clause:
        """Return the rows of a rule.

        If the rule has aggregates, a new predicate says which groups have a row.

        The predicate hides the other variables of the body, which the solver would otherwise
        instantiate without end.
        """
        moment = EvaluationContext(
            role.checker, lambda atom: read(role.places[atom.collection]), here, tick
        )
        rows = self.encode_rule(rule, moment)
        if not rows.variables or not mentions(rule, ir.Aggregate):
            return rows
        texts = (term.text for value in rows.row for term in (value.term, value.bottom))
        shown = {*re.findall(r"\w+", " ".join(texts))}
        group = [variable for variable in rows.variables if variable.text in shown]
        has = self.theory.declare_function((term.sort for term in group), "Bool")(*group)
        some = f.exists(
            [variable for variable in rows.variables if variable not in group], rows.condition
        )
        self.theory.assume_axiom(forall(rows.variables, implies(rows.condition, has)))
        self.theory.assume_axiom(forall(group, implies(has, some), [has]))
        return Clause(group, has, rows.row)

    def received_clause(self, channel: Place, sent: Clause) -> Clause:
        """Return the rows that arrive on `channel` when the rows `sent` are sent.

        A set in a column of `Any` arrives as an unknown value.
        """
        row = [
            self.values.unknown_result("received", [value], type_, value.bottom != f.FALSE)
            if has_any(type_) and channel.may_flatten_sets
            else value
            for value, type_ in zip(sent.row, channel.types, strict=True)
        ]
        return sent._replace(row=row)

    def view(self, place: Place, read: State, here: Term) -> SymbolicRelation:
        """Return the facts of a place, together with the rows that its rules derive from `read`."""
        clauses = [self.rule_clause(place.role, rule, read, here) for rule in place.rules]
        return self.union(place.collection, self.fact_clauses(place) + clauses)

    def constant_state(self, here: Term) -> State:
        """Return the rows of the places that never change at a node."""

        @cache
        def rows(place: Place) -> SymbolicRelation:
            """Return a constant place's rows, or any rows if it is recursive or has many facts."""
            if len(place.facts) > search_heuristics.FACTS or place in reachable_from(
                place.reads(), Place.reads
            ):
                return self.arbitrary_relation(place, here)
            return self.view(place, rows, here)

        return rows

    def arbitrary_node(self, role: NormalRole) -> Term:
        """Return the address of an arbitrary node of a role."""
        self.theory.assume_axiom(self.is_node(role.name, here := self.theory.constant()))
        return here

    def _total_of_constants(self, role: NormalRole, rule: ir.Rule) -> Clause:
        """Return the rows of an aggregate over constants, which are the same at all nodes."""
        return self.rule_clause(
            role, rule, self.constant_state(here := self.arbitrary_node(role)), here
        )

    def bound_count(
        self, rule: ir.Rule, place: int, counted: Clause, size: Term, limits: Sequence[Clause]
    ) -> None:
        """Add axioms that bound the `size` of a counted set.

        A set has at most n elements if all of them are among n constants, or in a range of n ints.
        """
        ranges, goals, lists = search_heuristics.candidate_count_bounds(self.normal, rule, place)
        w, type_, *_ = counted.row[0]
        zero = f.numeral(0)

        def bound(inside: Term, limit: Clause) -> None:
            """Assume that `size` is at most `limit` if `inside` holds of all counted values."""
            outside = f.exists([w], and_(counted.condition, not_(inside)))
            bounded = or_(outside, equal(size, zero), f.compare("<=", size, limit.row[0].term))
            everywhere = forall(limit.variables, implies(limit.condition, bounded))
            self.theory.assume_axiom(forall(counted.variables, everywhere, [size]))

        def exactly(n: int) -> Clause:
            """Return the constant `n` in the form that `bound` takes as its limit."""
            return Clause((), TRUE, [SymbolicValue(f.numeral(n), INT)])

        for own, xs in lists:
            if carrier(own) == type_:
                bound(
                    or_(*(equal(w, self.values.encode_constant(value, own).term) for value in xs)),
                    exactly(len(xs)),
                )
        if type_ == INT:
            for limit in [*(limits if ranges else ()), *map(exactly, goals)]:
                for low, high in ((">=", "<"), (">", "<=")):
                    bound(
                        and_(f.compare(low, w, zero), f.compare(high, w, limit.row[0].term)), limit
                    )

    # ----------------------------------------------------------------- origins

    def _defined_origin(self, place: Place, barred: Place | None = None) -> f.Function:
        """Return the origin of a place's rows as a predicate over a node and a row.

        With `barred`, the predicate also takes the columns of a message on that channel.  It then
        says that the row could be produced even if this message was never sent.
        """
        node = self.theory.new_variable()
        row = self.variables(place)
        wire, message = (barred.collection.wire, self.variables(barred)) if barred else ("", [])
        body = self._origin(place, node, row, (), (wire, message))
        return self.theory.define_function([node, *row, *message], body)

    def _origin(
        self,
        place: Place,
        node: Term,
        row: Sequence[Term],
        path: tuple[Place, ...] = (),
        barred: Barred = ("", ()),
        focus: Callable[[Sequence[SymbolicValue]], Term] = lambda row: TRUE,
        copies: tuple[Place, ...] = (),
    ) -> Term:
        """Return the formula that a fact, rule or sender could produce a row.

        Once the limits `search_heuristics.DEPTH` or `search_heuristics.UNFOLDED` are reached, the
        formula allows any row.

        The places in `copies` only copy the row from this place, so the row cannot originate in
        them.
        """
        if place in copies:
            return f.FALSE
        known = [*self._assumed_constraints(place, node, row)]
        known += [equal(row[0], node)] if is_addressed(place) else []
        if _is_received(place) and (place.collection.wire or place.name) == barred[0]:
            # If a rule sends to a whole roster, the address does not matter: one copy that arrives
            # shows that all copies were sent.
            first = bool(_broadcast_receiver_role(place.senders))
            known.append(not_(f.all_equal(row[first:], barred[1][first:])))
        unknown = place.arrives and not place.senders and not (place.promise and place.needs)
        self._left = (self._left if path else search_heuristics.UNFOLDED) - 1
        if (
            unknown
            or place.timed
            or place in path
            or len(path) >= search_heuristics.DEPTH
            or self._left < 0
        ):
            return and_(*known)
        possible = partial(self.derivable_rows, path=(*path, place), barred=barred)

        def clauses() -> Iterator[Clause]:
            """Yield the rows of each fact, rule and sender."""
            yield from self.fact_clauses(place)
            yield from (
                possible(place.role, rule, node, copies=(*copies, place))
                for rule in place.producing_rules
                if rule.op != "<-"
            )
            for sent in place.senders:
                for rule in sent.rules:
                    role = sent.role
                    sender = self.theory.new_variable()
                    clause = self.received_clause(place, possible(role, rule, sender))
                    clause = clause.with_condition(self.is_node(role.name, sender))
                    yield clause._replace(variables=[*clause.variables, sender])

        with suppress(UnsupportedRule):
            ways = (
                clause.with_condition(focus(clause.row)).exists_match(
                    clause.terms(place.plain), row
                )
                for clause in clauses()
            )
            known.append(f.lazy_or(ways))
        return and_(*known)

    def derivable_rows(
        self,
        role: NormalRole,
        rule: ir.Rule,
        node: Term,
        path: tuple[Place, ...] = (),
        barred: Barred = ("", ()),
        copies: tuple[Place, ...] = (),
    ) -> Clause:
        """Return all rows that a rule can ever derive at a node, and perhaps more."""

        def read(atom: ir.Atom) -> SymbolicRelation:
            """Return the rows that an atom may match.

            For a negated atom, return the rows that are certainly there.
            """
            below = role.places[atom.collection]
            if atom.negated:  # only a constant row is certain to block a match
                plain = below.constant and not below.rules and not below.cells
                return self.union(below.collection, self.fact_clauses(below)) if plain else EMPTY
            own = [node] if is_addressed(below) and atom.args[0] == ir.Wild() else []
            is_copied = copies and atom.args == rule.args and are_distinct_variables(rule.args)
            is_same = (
                is_copied
                and below.types == copies[-1].types
                and all(map(has_order_preserving_encoding, below.types))
            )
            origin = partial(
                self._origin, path=path, barred=barred, copies=copies if is_same else ()
            )
            return SymbolicRelation(lambda *terms: origin(below, node, [*own, *terms[len(own) :]]))

        if mentions(rule, ir.Aggregate) and all(place.constant for place in role.read(rule)):
            rules = (
                rule,
                *(
                    source_rule
                    for place in reachable_from(role.read(rule), Place.reads)
                    for source_rule in place.rules
                ),
            )
            if not is_volatile(rule) and not any(
                mentions(source_rule, ir.Here) for source_rule in rules
            ):
                return self._total(role, rule)  # exactly the rows that all nodes derive
        return self.encode_rule(rule, EvaluationContext(role.checker, read, node, None))

    def _assumed_constraints(self, place: Place, node: Term, row: Sequence[Term]) -> Iterator[Term]:
        """Yield the constraints on `row` that follow from an input's key, and from `assume`."""
        at = dict(zip(place.plain, row, strict=True))
        outside = place.kind in ("input", "channel") and not place.senders
        keyed = outside and not (
            place.producing_rules or place.facts or (place.given and not place.promise)
        )
        pairs = [(place.key, [*at], [node])] if keyed else []
        for assumption, key, value in assumed_dependencies(
            place
        ):  # an assumption is about all nodes together
            pairs.append((key, value, []))
            self.promises.add(assumption)
        for key, value, where in pairs:
            for i in value:
                if i not in key and at.keys() >= {i, *key}:
                    name = (place.role.name, place.name, bool(where), i, *key)
                    args = [*where, *(at[position] for position in key)]
                    yield equal(at[i], self.theory.unknown(name, args, at[i].sort))

    def _assumed_lattice_value(
        self, place: Place, i: int, at: dict[int, Term], depth: int
    ) -> SymbolicValue | None:
        """Return the lattice value that an `assume` determines from the columns `at`, or None.

        This also works for a place that only copies the collection which the `assume` names.
        """
        for assumption, key, value in assumed_dependencies(place):
            if i in value and at.keys() >= {*key}:
                self.promises.add(assumption)
                name = (place.role.name, place.name, i, *key)
                return self.values.uninterpreted_value(
                    name, [at[position] for position in key], place.types[i]
                )
        if place.arrives or place.facts or place.opaque or len(place.rules) != 1 or not depth:
            return None
        (rule,) = place.rules
        heads = {pair: j for j, pair in enumerate(zip(rule.args, place.types, strict=True))}
        for atom in filter(is_positive, rule.body if are_distinct_variables(rule.args) else ()):
            below = place.role.places[atom.collection]
            copied = [*map(heads.get, zip(atom.args, below.types, strict=True))]
            if i in copied:
                known = {j: at[head] for j, head in enumerate(copied) if head in at}
                return self._assumed_lattice_value(below, copied.index(i), known, depth - 1)
        return None

    def messages_implied_by_replies(
        self, sent: Place, reply: Place, here: Term, replies: SymbolicRelation
    ) -> Clause:
        """Return the messages that must have been sent, given that the node has `replies`."""
        message = self.rows(sent.collection, SymbolicRelation(lambda *row: TRUE))
        row = self.variables(reply)
        needed = not_(self.origin(reply, sent)(here, *row, *message.variables))
        if role := _broadcast_receiver_role(self.normal.sender_places(sent.id)):
            message = message.with_condition(self.is_node(role, message.variables[0]))
        return message.with_condition(f.exists(row, and_(replies.has(*row), needed)))

    def arbitrary_relation(self, place: Place, here: Term, keyed: bool = True) -> SymbolicRelation:
        """Return arbitrary rows that the origin allows.

        If `keyed`, no two of them have the same key.
        """
        theory = self.theory
        values = self.values
        plain = place.plain
        # Column 0 of an addressed collection is `here`. Not making it a variable saves the solver
        # many steps.
        own = {0: here} if is_addressed(place) else {}
        key = [i for i in plain if (i in place.key or not keyed) and i not in own]
        sorts = dict(zip(plain, self.column_sorts(place.collection), strict=True))
        ks = theory.variables(sorts[i] for i in key)
        xs = self.variables(place)
        name = next(self.ticks)

        def key_of(row: Sequence[Term]) -> dict[int, Term]:
            """Return the terms of a row's key, by column."""
            return {position: row[plain.index(position)] for position in key}

        def at(i: int, args: Sequence[Term]) -> Term:
            """Return the term for the plain column `i`, as a function of the key `args`."""
            return own.get(i) or theory.unknown((name, i), args, sorts[i])

        def cell(i: int, *row: Term) -> SymbolicValue:
            """Return the lattice value in column `i` of a row, as a function of the row's key.

            If an `assume` says which columns determine the value, it is a function of those
            columns.
            """
            known = key_of(row)
            return self._assumed_lattice_value(
                place, i, known, search_heuristics.DEPTH
            ) or values.uninterpreted_value(
                (name, i), [*known.values()], place.types[i], _may_be_none(place, i)
            )

        row = [ks[key.index(i)] if i in key else at(i, ks) for i in plain]
        has = theory.declare_function((term.sort for term in ks), "Bool")
        theory.assume_axiom(forall(ks, implies(has(*ks), self.origin(place)(here, *row))))
        for i in place.cells:
            if not lattice_arguments(carrier(place.types[i]), "SetUnion"):
                continue
            x = theory.variables(values.atom_sorts(type_ := place.types[i]))
            inside = and_(has(*ks), values.has_atom(cell(i, *row), type_, x))
            focus = lambda row: values.has_atom(row[i], type_, x)  # noqa: B023, E731
            theory.assume_axiom(
                forall(ks + x, implies(inside, self._origin(place, here, row, focus=focus)))
            )
        args = [*key_of(xs).values()]
        rest = (equal(term, at(i, args)) for i, term in zip(plain, xs, strict=True) if i not in key)
        has_row = theory.define_function(xs, and_(has(*args), *rest))
        return SymbolicRelation(has_row, {i: partial(cell, i) for i in place.cells})


def assumed_dependencies(place: Place) -> Iterator[tuple[ir.Assume, list[int], list[int]]]:
    """Yield `(assumption, key, value)` for each assumption that `key` determines `value`.

    Both are lists of columns of the place.
    """
    for assumption in place.role.written.assumptions:
        if assumption.collection == place.name and assumption.kind in ("fd", "injective"):
            names = [column.name for column in place.collection.columns]
            key, value = (
                [names.index(name) for name in part] for part in (assumption.key, assumption.value)
            )
            yield (assumption, key, value) if assumption.kind == "fd" else (assumption, value, key)


def _is_received(place: Place) -> bool:
    """Return whether a place has only the messages that arrive."""
    return place.kind == "channel" and not place.producing_rules and not place.facts


def is_addressed(place: Place) -> bool:
    """Return whether each row of a place has the address of its node in the first column."""
    return _is_received(place) and place.types[0] in (ADDRESS, STR)


def _broadcast_receiver_role(senders: Sequence[Place]) -> str:
    """Return the role to whose nodes the `senders` broadcast every message, or ""."""
    roles = {broadcast_target_role(sent.role, rule) for sent in senders for rule in sent.rules}
    return roles.pop() if len(roles) == 1 else ""


def _may_be_none(place: Place, column: int) -> bool:
    """Return whether a lattice column may hold None.

    It cannot if its values come from plain columns alone.
    """
    cells = [(place, column)]
    for cell_place, i in cells:
        unknown = (
            (cell_place.arrives and not cell_place.senders) or cell_place.opaque or cell_place.timed
        )
        if unknown or any(row[i] is None for row in cell_place.facts):
            return True
        found = [(sent, i) for sent in cell_place.senders]
        for rule in cell_place.producing_rules:
            if rule.op == "<-":
                continue
            atoms = zip(
                filter(is_positive, rule.body),
                cell_place.role.places_read_positively(rule),
                strict=True,
            )
            sources = {arg: (read, j) for atom, read in atoms for j, arg in enumerate(atom.args)}
            for part in walk_expressions(rule.args[i]):
                if isinstance(part, ir.Var) and part in sources:
                    below, j = sources[part]
                    found += [(below, j)] if is_totally_ordered_lattice(below.types[j]) else []
                    if not is_totally_ordered_lattice(
                        below.types[j]
                    ) and not has_order_preserving_encoding(below.types[j]):
                        return True
                elif part == ir.Const(None) or isinstance(
                    part, (ir.Var, ir.Method, ir.Call, ir.Field)
                ):
                    return True
        cells += (cell for cell in dict.fromkeys(found) if cell not in cells)
    return False
