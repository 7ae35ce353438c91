"""Matches a symbolic row with one rule: a term for each variable, and the tests that must hold."""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache

from bloomish import ir
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import (
    TRUE,
    Kind,
    PathCondition,
    RowTerm,
    single_node_address,
)
from bloomish.analysis.dependency_graph_queries import SOURCES, AnalysisGraph, BodyAtom, RuleNode
from bloomish.analysis.properties.functional_dependencies import (
    DependencyScope,
    FunctionalDependencies,
)
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_volatile
from bloomish.ir.variable_binding import possible_assignments
from bloomish.ir.walk import child_expressions, conjuncts, mentions, variables_of

SIGNS = {"==": "=", "!=": "<>", "<": "<", "<=": "<=", ">": ">", ">=": ">="}
EQUAL = frozenset("=")
UNEQUAL = frozenset("<>")


class CollectionFacts:
    """What is known of the collections of a deployment before any row is followed."""

    def __init__(self, system: AnalysisGraph) -> None:
        self.system = system
        self.dependencies = FunctionalDependencies(system)
        sources = [id for id, node in system.nodes.items() if node.kind in SOURCES]
        sources += (rule_node.head for rule_node in system.units if is_volatile(rule_node.rule))
        self.changing = system.downstream_collections(sources)
        self.events = frozenset(
            system.collection_id(name, collection)
            for name, role in system.roles.items()
            for collection in ephemeral_collections(role.program)
        )
        local = (rule_node.head for rule_node in system.units if mentions(rule_node.rule, ir.Here))
        self.of_the_node = system.downstream_collections(local) | self.changing
        """The collections whose rows may differ from node to node."""
        self.tables_behind = cache(self._underlying_tables)

    def _underlying_tables(self, id: str) -> list[str]:
        """Return the changing tables that a collection is, or of which it is a view."""
        nodes = self.system.nodes

        def is_view(node_id: str) -> bool:
            return not nodes[node_id].persisted and nodes[node_id].kind != "channel"

        behind = self.system.upstream_collections([id], is_view)
        return [
            node_id for node_id in behind if nodes[node_id].persisted and node_id in self.changing
        ]


class SymbolicMatch:
    """The matches of a rule in which the atom `trigger` reads `row`, at the node `here`.

    `events` has the one row that the same message has put into some other collections.
    """

    def __init__(
        self,
        known: CollectionFacts,
        rule_node: RuleNode,
        trigger: BodyAtom,
        row: Sequence[RowTerm],
        here: RowTerm,
        events: Mapping[str, Sequence[RowTerm]],
    ) -> None:
        self._known = known
        self._unit = rule_node
        self._here = here
        self._values: dict[str, RowTerm] = {}
        self._given = [(trigger, row)]
        others = (body_atom for body_atom in rule_node.positives if body_atom is not trigger)
        self._given += (
            (body_atom, events[body_atom.node]) for body_atom in others if body_atom.node in events
        )
        for body_atom, terms in self._given:
            for argument, term in zip(body_atom.atom.args, terms, strict=True):
                self._bind_argument(argument, term)
        self._others = [
            body_atom
            for body_atom in rule_node.uses
            if all(body_atom is not given_use for given_use, _ in self._given)
        ]
        self._bind_determined_variables()
        # The address is named last, so that it can be a function of the other columns.
        args = rule_node.rule.args
        naming_order = (*args[1:], args[0]) if rule_node.op == "<~" else args
        for column in naming_order:
            if not isinstance(column, ir.Aggregate):
                self._bind_unknown_variables(
                    column, is_address=rule_node.op == "<~" and column is args[0]
                )

    def derived_row(self) -> tuple[RowTerm, ...]:
        """Return the row that the rule derives."""
        return tuple(map(self._head_term, self._unit.rule.args))

    def known_columns(self, body_atom: BodyAtom) -> dict[int, RowTerm]:
        """Return the columns of an atom whose terms are known."""
        terms = enumerate(map(self._expression_term, body_atom.atom.args))
        return {place: term for place, term in terms if term is not None}

    def path_conditions(self) -> Iterator[PathCondition]:
        """Yield what must be true of the row for the rule to match."""
        for body_atom, row in self._given:
            for argument, term in zip(body_atom.atom.args, row, strict=True):
                if (wanted := self._expression_term(argument)) is not None and wanted != term:
                    yield PathCondition(term, EQUAL, wanted)
        for condition in self._unit.conditions:
            for test in conjuncts(condition.test):
                yield from self._path_conditions(test)
        for body_atom in self._others:
            outcomes = UNEQUAL if body_atom.atom.negated else EQUAL
            given = self.known_columns(body_atom)
            yield PathCondition(self._lookup_term(body_atom, -1, given), outcomes, TRUE)
            for place, term in given.items():
                rest = {other: value for other, value in given.items() if other != place}
                if place in self._determined_columns(body_atom, rest):
                    yield PathCondition(self._lookup_term(body_atom, place, rest), outcomes, term)

    def _path_conditions(self, test: ir.Expr) -> Iterator[PathCondition]:
        match test:
            case ir.Binary(op, left, right) if op in SIGNS:
                sides = (self._expression_term(left), self._expression_term(right))
                outcomes = frozenset(SIGNS[op])
            case ir.Unary("not", operand):
                for inner_test in self._path_conditions(operand):
                    yield PathCondition(
                        inner_test.left, frozenset("<=>") - inner_test.outcomes, inner_test.right
                    )
                return
            case _:
                sides = (self._expression_term(test), TRUE)
                outcomes = EQUAL
        if sides[0] is not None and sides[1] is not None:
            yield PathCondition(sides[0], outcomes, sides[1])

    # ------------------------------------------------------------------ the variables

    def _bind_argument(self, argument: ir.Expr, term: RowTerm) -> None:
        if isinstance(argument, ir.Var):
            self._values.setdefault(argument.name, term)
        elif isinstance(argument, ir.TupleExpr):
            for place, item in enumerate(argument.items):
                self._bind_argument(item, _tuple_item_term(term, place))

    def _bind_determined_variables(self) -> None:
        """Bind each variable that an equation, a key or an `each` determines."""
        before = -1
        while len(self._values) > before:
            before = len(self._values)
            tests = (
                test for condition in self._unit.conditions for test in conjuncts(condition.test)
            )
            for test in tests:
                for pair in possible_assignments(test):
                    name, value = pair
                    if (term := self._expression_term(value)) is not None:
                        self._values.setdefault(name, term)
            for literal in self._unit.body:
                if not isinstance(literal, ir.Each):
                    continue
                if (source := self._expression_term(literal.source)) is not None:
                    for place, item in enumerate(literal.items):
                        self._bind_argument(item, RowTerm("each", place, (source,)))
            for body_atom in self._others:
                if body_atom.atom.negated:
                    continue
                given = self.known_columns(body_atom)
                for place in self._determined_columns(body_atom, given) - given.keys():
                    self._bind_argument(
                        body_atom.atom.args[place], self._lookup_term(body_atom, place, given)
                    )

    def _determined_columns(self, body_atom: BodyAtom, given: dict[int, RowTerm]) -> frozenset[int]:
        system = self._known.system
        declared = system.nodes[body_atom.node].collection
        if declared.kind == "roster":
            return frozenset([0] if system.sizes.get(declared.role) == 1 else [])
        return self._known.dependencies.determined_columns(
            body_atom.node, given, DependencyScope.TICK
        )

    def _lookup_term(self, body_atom: BodyAtom, place: int, given: dict[int, RowTerm]) -> RowTerm:
        """Return the term of a column that the `given` columns determine."""
        declared = self._known.system.nodes[body_atom.node].collection
        if declared.kind == "roster" and place == 0:
            return single_node_address(declared.role)
        # Roles that inherit a collection from one class mean the same by it.
        name = (declared.name, declared.span.file, declared.span.line, place, *given)
        node = (self._here,) if body_atom.node in self._known.of_the_node else ()
        kind: Kind = "stored" if body_atom.node in self._known.changing else "computed"
        return RowTerm(kind, name, (*node, *given.values()))

    def _bind_unknown_variables(self, argument: ir.Expr, is_address: bool) -> None:
        """Give a term to each variable of a head's argument that may have several values."""
        address = self._unit.rule.args[0] if self._unit.op == "<~" else None
        for name in sorted(variables_of(argument)):
            if name not in self._values and (is_address or ir.Var(name) != address):
                self._values[name] = self._join_term(name)
                self._bind_determined_variables()

    def _join_term(self, name: str) -> RowTerm:
        """Return the term of a variable to which a join gives several values."""
        for body_atom in self._others:
            if not body_atom.atom.negated and ir.Var(name) in body_atom.atom.args:
                declared = self._known.system.nodes[body_atom.node].collection
                if declared.kind == "roster" and self._is_any_node(name):
                    return RowTerm("every", declared.role)
                column = (body_atom.node, body_atom.atom.args.index(ir.Var(name)))
                return RowTerm("some", column, tuple(self.known_columns(body_atom).values()))
        return RowTerm("some", (self._unit.id, name))

    def _is_any_node(self, name: str) -> bool:
        """Return whether a variable ranges over a roster, perhaps without the node itself."""
        nodes = self._known.system.nodes
        variable = ir.Var(name)
        others = (ir.Binary("!=", variable, ir.Here()), ir.Binary("!=", ir.Here(), variable))
        rosters = [
            body_atom.atom
            for body_atom in self._unit.positives
            if nodes[body_atom.node].kind == "roster"
        ]
        return all(
            literal in rosters or (isinstance(literal, ir.Condition) and literal.test in others)
            for literal in self._unit.body
            if name in variables_of(literal)
        )

    # ------------------------------------------------------------------ the expressions

    def _head_term(self, argument: ir.HeadArg) -> RowTerm:
        if not isinstance(argument, ir.Aggregate):
            return self._expression_term(argument) or RowTerm(
                "some", (self._unit.id, repr(argument))
            )
        if argument.kind.ranks:
            return RowTerm("some", (self._unit.id, repr(argument)))
        picked = argument.value and self._expression_term(argument.value)
        if argument.kind.picks and picked and not picked.is_multi_valued:
            return picked
        # An aggregate has one value for each group.
        rule = self._unit.rule
        group = {
            name for place in self._unit.group_by_columns for name in variables_of(rule.args[place])
        }
        literals: list[ir.Literal] = [
            *(body_atom.atom for body_atom in self._others),
            *self._unit.conditions,
        ]
        used = variables_of(argument).union(*map(variables_of, literals))
        names = sorted(used & self._values.keys())
        terms = tuple(
            self._values[name]
            for name in names
            if name in group or not self._values[name].is_multi_valued
        )
        if is_volatile(rule) or any(
            body_atom.node in self._known.of_the_node for body_atom in self._others
        ):
            return RowTerm("stored", repr(argument), (self._here, *terms))
        return RowTerm("computed", repr(argument), terms)

    def _expression_term(self, expression: ir.Expr) -> RowTerm | None:
        """Return the term of an expression, or None if one of its variables has none."""
        match expression:
            case ir.Var(name):
                return self._values.get(name)
            case ir.Wild():
                return None
            case ir.Const(value):
                return RowTerm("constant", value)
            case ir.Here():
                return self._here
            case ir.Now() | ir.Random() | ir.TickNumber():
                return RowTerm("stored", repr(expression), (self._here,))
        terms = [self._expression_term(part) for part in child_expressions(expression)]
        known = tuple(term for term in terms if term is not None)
        if len(known) < len(terms):
            return None
        if isinstance(expression, ir.Field):
            return _tuple_item_term(known[0], expression.place)
        return RowTerm("computed", _operation_name(expression), known)


def _operation_name(expression: ir.Expr) -> str:
    """Return what an expression does with its parts."""
    match expression:
        case ir.Binary(name) | ir.Unary(name) | ir.Call(name) | ir.Method(name):
            return name
        case ir.Size(str(roster)):
            return f"size of {roster}"
    return type(expression).__name__


def _tuple_item_term(term: RowTerm, place: int) -> RowTerm:
    """Return the term of an item of a tuple."""
    if term.kind == "computed" and term.name == "TupleExpr" and place < len(term.parts):
        return term.parts[place]
    return RowTerm("computed", place, (term,))
