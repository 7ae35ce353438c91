"""Nodes and their ticks as formulas."""

from collections.abc import Callable, Container, Sequence
from functools import cache

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import reachable_from
from bloomish.analysis.logic.rule_encoding import Clause, SymbolicRelation
from bloomish.analysis.logic.smt_formulas import Term, and_, equal, not_
from bloomish.analysis.proofs import search_heuristics
from bloomish.analysis.proofs.kernel import require
from bloomish.analysis.proofs.normal_form import NormalRole, Place, log_input_place
from bloomish.analysis.proofs.proof_obligations import ObligationEncoder, State, is_addressed
from bloomish.analysis.proofs.protocol_promises import TOUCHED
from bloomish.ir.walk import atoms_of, mentions

Batch = Callable[[Place], Sequence[SymbolicRelation]]


def no_arrivals(place: Place) -> Sequence[SymbolicRelation]:
    """Return the arrivals of an empty tick."""
    return ()


class SymbolicNode:
    """An arbitrary node of a role, in an arbitrary state.

    If no `question` is given, it begins a new one.
    """

    def __init__(
        self, role: NormalRole, question: ObligationEncoder | None = None, here: Term | None = None
    ) -> None:
        self.role = role
        self.question = question or ObligationEncoder(role.normal)
        self.here = here or self.question.arbitrary_node(role)
        self.state: State = self.arbitrary_state()
        self.constants = self.question.constant_state(self.here)

    def arbitrary_state(self) -> State:
        """Return a new arbitrary state.

        Each of its rows is one that some fact, rule or sender could produce.
        """
        return cache(lambda place: self.question.arbitrary_relation(place, self.here))

    def start(self, place: Place) -> SymbolicRelation:
        """Return the state before the first tick."""
        facts = self.question.fact_clauses(place) if place.table else []
        return self.question.union(place.collection, facts)

    def clause(self, rule: ir.Rule, read: State, tick: int = -1) -> Clause:
        """Return the rows that a rule derives at this node."""
        return self.question.rule_clause(self.role, rule, read, self.here, tick)

    def view_state(self, base: State, stop: Container[Place] = ()) -> State:
        """Return the rows of each place at one moment.

        Views are computed from their rules, and all other places come from `base`.
        """

        @cache
        def rows(place: Place) -> SymbolicRelation:
            """Return the rows of a place in this moment."""
            if place.constant:
                return self.constants(place)
            inlined = place not in stop and _is_inlined(place)
            return self.question.view(place, rows, self.here) if inlined else base(place)

        return rows

    def arbitrary_batch(self, timers: bool = True, messages: bool = True) -> Batch:
        """Return an arbitrary batch of arrivals."""

        @cache
        def arrivals(place: Place) -> Sequence[SymbolicRelation]:
            """Return arbitrary rows that could arrive in `place`, if the batch has its kind."""
            wanted = timers if place.kind == "periodic" else messages
            return (
                [self.question.arbitrary_relation(place, self.here, keyed=False)] if wanted else []
            )

        return arrivals

    def single_row_batch(self, places: Container[Place], there: Term | None = None) -> Batch:
        """Return a batch with at most one row for each of these places."""
        question = self.question
        make = self.question.theory.constant

        @cache
        def arrivals(place: Place) -> Sequence[SymbolicRelation]:
            """Return at most one row, with any values."""
            if place not in places:
                return []
            row = [question.values.arbitrary_value(type_, make) for type_ in place.types]
            return [question.union(place.collection, [Clause((), there or make("Bool"), row)])]

        return arrivals

    def log_slot_batch(self, logs: Sequence[Place]) -> Batch:
        """Return the batch that these `logs` deliver in one tick.

        That is one command, or any number if the log lets commands share a tick.
        """
        rows_of = self.single_row_batch(logs)
        many = self.arbitrary_batch()
        sharing = [log for log in logs if log.is_fifo_log or log_input_place(log, TOUCHED)]
        return lambda place: many(place) if place in sharing else rows_of(place)

    def fifo_batch(self, channels: Sequence[Place]) -> Batch:
        """Return the batch that the FIFO `channels` deliver in one tick.

        The batch has rows that the sender sent in a single tick.

        The sender may have logs of its own.  If such a log promises one slot per tick, it delivers
        at most one slot in the sender's tick.
        """
        question = self.question
        anything = self.arbitrary_batch()

        @cache
        def sending(role: NormalRole) -> SymbolicTick:
            """Return an arbitrary tick of a role's only node."""
            sender = SymbolicNode(role, question)
            logs = [place for place in role.places.values() if place.sequence and place.promise]
            slot = sender.log_slot_batch(logs)
            others = sender.arbitrary_batch()

            def arrivals(place: Place) -> Sequence[SymbolicRelation]:
                """Return the rows that arrive at the sender, and record the logs' promises."""
                if place not in logs:
                    return others(place)
                question.promises.update(filter(None, [place.promise]))
                return slot(place)

            return SymbolicTick(sender, sender.state, arrivals)

        @cache
        def delivered(place: Place) -> Sequence[SymbolicRelation]:
            """Return any subset of the derived rows, because a rule may send only its new rows."""
            if place not in channels or place.cells or place.may_flatten_sets:
                return anything(place)
            (sent,) = place.senders
            (some,) = anything(place)
            there = sending(sent.role).content(sent)
            return [some._replace(has=lambda *row: and_(some.has(*row), there.has(*row)))]

        return delivered


def base_places(role: NormalRole, rule: ir.Rule) -> tuple[Place, ...]:
    """Return the places that a rule reads, directly or through views."""
    sealed = {place for seal in role.seals for place in seal[:2]}
    inlined = cache(lambda place: place not in sealed and _is_inlined(place))
    found = reachable_from(role.read(rule), lambda place: place.reads() if inlined(place) else ())
    return tuple(place for place in found if not place.constant and not inlined(place))


def _is_inlined(place: Place) -> bool:
    """Return whether a formula can replace a place by its rules.

    That holds for a view without recursion, and for a table that only selects sealed rows.
    """
    if place.is_view:
        return place not in reachable_from(
            place.reads(), lambda source: source.reads() if source.is_view else ()
        )
    sealed = [rows for rows, _, _ in place.role.seals if rows.given and not rows.cells]
    return (
        bool(
            place.table and place.rules and not (place.arrives or place.opaque or place.is_volatile)
        )
        and all(read.constant or read in sealed for read in place.reads())
        and all(rule.op == "<=" and not mentions(rule, ir.Aggregate) for rule in place.rules)
        and not any(atom.negated for rule in place.rules for atom in atoms_of(rule))
    )


class SymbolicTick:
    """One tick of a node: its collections, and its next state.  Both are made on demand."""

    def __init__(self, node: SymbolicNode, state: State, batch: Batch) -> None:
        self.node = node
        self._state = state
        self._batch = batch
        self._number = next(node.question.ticks)
        self._open: set[Place] = set()
        self.content: State = cache(self._current_rows)
        self.after: State = cache(self._next_state_rows)

    def next_tick(self, batch: Batch) -> SymbolicTick:
        """Return the next tick."""
        return SymbolicTick(self.node, self.after, batch)

    def _derived_clauses(self, place: Place, op: str) -> list[Clause]:
        """Return the rows that the rules of `place` with the operator `op` derive in this tick."""
        return [
            self.node.clause(rule, self.content, self._number)
            for rule in place.rules
            if rule.op == op
        ]

    def _current_rows(self, place: Place) -> SymbolicRelation:
        """Return the rows of a place in this tick: its state, arrivals, facts and `<=` rules."""
        question = self.node.question
        collection = place.collection
        if place.constant:
            return self.node.constants(place)
        require(not place.opaque, place.opaque)
        require(place not in self._open, f"{place} is recursive")
        self._open.add(place)
        there = [self._state(place)] if is_state(place) else []
        there += self._batch(place) if place.arrives else ()
        clauses = [question.rows(collection, relation) for relation in there]
        if not place.loses_rows and not (
            place.table and len(place.facts) > search_heuristics.FACTS
        ):
            clauses += question.fact_clauses(place)
        rows = question.union(collection, clauses + self._derived_clauses(place, "<="))
        if not is_addressed(place) or not there:
            return rows
        # If the address is tested outside the union, the solver can eliminate that variable.
        here = self.node.here
        return rows._replace(has=lambda to, *row: and_(equal(to, here), rows.has(here, *row)))

    def _next_state_rows(self, place: Place) -> SymbolicRelation:
        """Return the rows that a place carries into the next tick.

        A row that is both added and deleted stays.
        """
        question = self.node.question
        collection = place.collection
        if all(rule.op == "<=" for rule in place.rules):
            return self.content(place)
        require(place.table or not place.loses_rows, f"a rule deletes from the scratch {place}")
        replacing = self._derived_clauses(place, "<+-")
        clauses = [*self._derived_clauses(place, "<+"), *replacing]
        if place.table:
            old = question.rows(collection, self.content(place))
            for gone in self._derived_clauses(place, "<-"):
                same = and_(
                    *(
                        question.values.identity_formula(gone.row[i], old.row[i])
                        for i in place.cells
                    )
                )
                deleted = gone.with_condition(same).exists_match(
                    gone.terms(place.plain), old.terms(place.plain)
                )
                old = old.with_condition(not_(deleted))
            for new in replacing:
                old = old.with_condition(
                    not_(new.exists_match(new.terms(place.key), old.terms(place.key)))
                )
            clauses.append(old)
        return question.union(collection, clauses)


def is_state(place: Place) -> bool:
    """Return whether a place takes rows from one tick to the next."""
    return not place.constant and (place.table or any(rule.op != "<=" for rule in place.rules))
