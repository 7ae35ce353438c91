"""Matches a symbolic row with one rule: a term for each variable, and the tests that must hold."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cache

from bloomish import ir
from bloomish.analysis.analysis_graph import SOURCES, AnalysisGraph, BodyAtom, RuleNode
from bloomish.analysis.coordination.ways.terms import TRUE, Kind, Term, Test, only_node
from bloomish.analysis.logic.clauses import PICKING
from bloomish.analysis.properties.dependencies import Dependencies, Level
from bloomish.checks.ephemeral import ephemeral_collections, is_volatile
from bloomish.ir.binding import assignments
from bloomish.ir.walk import conjuncts, mentions, parts, variables_of

SIGNS = {"==": "=", "!=": "<>", "<": "<", "<=": "<=", ">": ">", ">=": ">="}
EQUAL = frozenset("=")
UNEQUAL = frozenset("<>")


class Collections:
    """What is known of the collections of a deployment before any row is followed."""

    def __init__(self, system: AnalysisGraph) -> None:
        self.system = system
        self.dependencies = Dependencies(system)
        sources = [id for id, node in system.nodes.items() if node.kind in SOURCES]
        sources += (unit.head for unit in system.units if is_volatile(unit.rule))
        self.changing = system.downstream(sources)
        self.events = frozenset(
            system.id(name, collection)
            for name, role in system.roles.items()
            for collection in ephemeral_collections(role.program)
        )
        local = (unit.head for unit in system.units if mentions(unit.rule, ir.Here))
        self.of_the_node = system.downstream(local) | self.changing
        """The collections whose rows may differ from node to node."""
        self.tables_behind = cache(self._tables_behind)

    def _tables_behind(self, id: str) -> list[str]:
        """Return the changing tables that a collection is, or of which it is a view."""
        nodes = self.system.nodes

        def is_view(node_id: str) -> bool:
            return not nodes[node_id].persisted and nodes[node_id].kind != "channel"

        behind = self.system.upstream([id], is_view)
        return [
            node_id for node_id in behind if nodes[node_id].persisted and node_id in self.changing
        ]


class Match:
    """The matches of a rule in which the atom `trigger` reads `row`, at the node `here`.

    `events` has the one row that the same message has put into some other collections.
    """

    def __init__(
        self,
        known: Collections,
        unit: RuleNode,
        trigger: BodyAtom,
        row: Sequence[Term],
        here: Term,
        events: Mapping[str, Sequence[Term]],
    ) -> None:
        self._known = known
        self._unit = unit
        self._here = here
        self._values: dict[str, Term] = {}
        self._given = [(trigger, row)]
        others = (use for use in unit.positives if use is not trigger)
        self._given += ((use, events[use.node]) for use in others if use.node in events)
        for use, terms in self._given:
            for argument, term in zip(use.atom.args, terms, strict=True):
                self._bind(argument, term)
        self._others = [
            use for use in unit.uses if all(use is not given_use for given_use, _ in self._given)
        ]
        self._infer()
        # The address is named last, so that it can be a function of the other columns.
        args = unit.rule.args
        naming_order = (*args[1:], args[0]) if unit.op == "<~" else args
        for column in naming_order:
            if not isinstance(column, ir.Aggregate):
                self._name_unknown(column, is_address=unit.op == "<~" and column is args[0])

    def head(self) -> tuple[Term, ...]:
        """Return the row that the rule derives."""
        return tuple(map(self._head_term, self._unit.rule.args))

    def columns(self, use: BodyAtom) -> dict[int, Term]:
        """Return the columns of an atom whose terms are known."""
        terms = enumerate(map(self._term, use.atom.args))
        return {place: term for place, term in terms if term is not None}

    def tests(self) -> Iterator[Test]:
        """Yield what must be true of the row for the rule to match."""
        for use, row in self._given:
            for argument, term in zip(use.atom.args, row, strict=True):
                if (wanted := self._term(argument)) is not None and wanted != term:
                    yield Test(term, EQUAL, wanted)
        for condition in self._unit.conditions:
            for test in conjuncts(condition.test):
                yield from self._compared(test)
        for use in self._others:
            outcomes = UNEQUAL if use.atom.negated else EQUAL
            given = self.columns(use)
            yield Test(self._looked_up(use, -1, given), outcomes, TRUE)
            for place, term in given.items():
                rest = {other: value for other, value in given.items() if other != place}
                if place in self._determined(use, rest):
                    yield Test(self._looked_up(use, place, rest), outcomes, term)

    def _compared(self, test: ir.Expr) -> Iterator[Test]:
        match test:
            case ir.Binary(op, left, right) if op in SIGNS:
                sides = (self._term(left), self._term(right))
                outcomes = frozenset(SIGNS[op])
            case ir.Unary("not", operand):
                for inner_test in self._compared(operand):
                    yield Test(
                        inner_test.left, frozenset("<=>") - inner_test.outcomes, inner_test.right
                    )
                return
            case _:
                sides = (self._term(test), TRUE)
                outcomes = EQUAL
        if sides[0] is not None and sides[1] is not None:
            yield Test(sides[0], outcomes, sides[1])

    # ------------------------------------------------------------------ the variables

    def _bind(self, argument: ir.Expr, term: Term) -> None:
        if isinstance(argument, ir.Var):
            self._values.setdefault(argument.name, term)
        elif isinstance(argument, ir.TupleExpr):
            for place, item in enumerate(argument.items):
                self._bind(item, _item(term, place))

    def _infer(self) -> None:
        """Bind each variable that an equation, a key or an `each` determines."""
        before = -1
        while len(self._values) > before:
            before = len(self._values)
            tests = (
                test for condition in self._unit.conditions for test in conjuncts(condition.test)
            )
            for test in tests:
                for pair in assignments(test):
                    name, value = pair
                    if (term := self._term(value)) is not None:
                        self._values.setdefault(name, term)
            for literal in self._unit.body:
                if not isinstance(literal, ir.Each):
                    continue
                if (source := self._term(literal.source)) is not None:
                    for place, item in enumerate(literal.items):
                        self._bind(item, Term("each", place, (source,)))
            for use in self._others:
                if use.atom.negated:
                    continue
                given = self.columns(use)
                for place in self._determined(use, given) - given.keys():
                    self._bind(use.atom.args[place], self._looked_up(use, place, given))

    def _determined(self, use: BodyAtom, given: dict[int, Term]) -> frozenset[int]:
        system = self._known.system
        declared = system.nodes[use.node].collection
        if declared.kind == "roster":
            return frozenset([0] if system.sizes.get(declared.role) == 1 else [])
        return self._known.dependencies.determined(use.node, given, Level.TICK)

    def _looked_up(self, use: BodyAtom, place: int, given: dict[int, Term]) -> Term:
        """Return the term of a column that the `given` columns determine."""
        declared = self._known.system.nodes[use.node].collection
        if declared.kind == "roster" and place == 0:
            return only_node(declared.role)
        # Roles that inherit a collection from one class mean the same by it.
        name = (declared.name, declared.span.file, declared.span.line, place, *given)
        node = (self._here,) if use.node in self._known.of_the_node else ()
        kind: Kind = "stored" if use.node in self._known.changing else "computed"
        return Term(kind, name, (*node, *given.values()))

    def _name_unknown(self, argument: ir.Expr, is_address: bool) -> None:
        """Give a term to each variable of a head's argument that may have several values."""
        address = self._unit.rule.args[0] if self._unit.op == "<~" else None
        for name in sorted(variables_of(argument)):
            if name not in self._values and (is_address or ir.Var(name) != address):
                self._values[name] = self._joined(name)
                self._infer()

    def _joined(self, name: str) -> Term:
        """Return the term of a variable to which a join gives several values."""
        for use in self._others:
            if not use.atom.negated and ir.Var(name) in use.atom.args:
                declared = self._known.system.nodes[use.node].collection
                if declared.kind == "roster" and self._is_any_node(name):
                    return Term("every", declared.role)
                column = (use.node, use.atom.args.index(ir.Var(name)))
                return Term("some", column, tuple(self.columns(use).values()))
        return Term("some", (self._unit.id, name))

    def _is_any_node(self, name: str) -> bool:
        """Return whether a variable ranges over a roster, perhaps without the node itself."""
        nodes = self._known.system.nodes
        variable = ir.Var(name)
        others = (ir.Binary("!=", variable, ir.Here()), ir.Binary("!=", ir.Here(), variable))
        rosters = [use.atom for use in self._unit.positives if nodes[use.node].kind == "roster"]
        return all(
            literal in rosters or (isinstance(literal, ir.Condition) and literal.test in others)
            for literal in self._unit.body
            if name in variables_of(literal)
        )

    # ------------------------------------------------------------------ the expressions

    def _head_term(self, argument: ir.HeadArg) -> Term:
        if not isinstance(argument, ir.Aggregate):
            return self._term(argument) or Term("some", (self._unit.id, repr(argument)))
        if argument.name == "index":
            return Term("some", (self._unit.id, repr(argument)))
        picked = argument.value and self._term(argument.value)
        if argument.name in PICKING and picked and not picked.is_several:
            return picked
        # An aggregate has one value for each group.
        rule = self._unit.rule
        group = {
            name for place in self._unit.group_by_columns for name in variables_of(rule.args[place])
        }
        literals: list[ir.Literal] = [*(use.atom for use in self._others), *self._unit.conditions]
        used = variables_of(argument).union(*map(variables_of, literals))
        names = sorted(used & self._values.keys())
        terms = tuple(
            self._values[name]
            for name in names
            if name in group or not self._values[name].is_several
        )
        if is_volatile(rule) or any(use.node in self._known.of_the_node for use in self._others):
            return Term("stored", repr(argument), (self._here, *terms))
        return Term("computed", repr(argument), terms)

    def _term(self, expression: ir.Expr) -> Term | None:
        """Return the term of an expression, or None if one of its variables has none."""
        match expression:
            case ir.Var(name):
                return self._values.get(name)
            case ir.Wild():
                return None
            case ir.Const(value):
                return Term("constant", value)
            case ir.Here():
                return self._here
            case ir.Now() | ir.Random() | ir.TickNumber():
                return Term("stored", repr(expression), (self._here,))
        terms = [self._term(part) for part in parts(expression)]
        known = tuple(term for term in terms if term is not None)
        if len(known) < len(terms):
            return None
        if isinstance(expression, ir.Field):
            return _item(known[0], expression.place)
        return Term("computed", _operation(expression), known)


def _operation(expression: ir.Expr) -> str:
    """Return what an expression does with its parts."""
    match expression:
        case ir.Binary(name) | ir.Unary(name) | ir.Call(name) | ir.Method(name):
            return name
        case ir.Size(str(roster)):
            return f"size of {roster}"
    return type(expression).__name__


def _item(term: Term, place: int) -> Term:
    """Return the term of an item of a tuple."""
    if term.kind == "computed" and term.name == "TupleExpr" and place < len(term.parts):
        return term.parts[place]
    return Term("computed", place, (term,))
