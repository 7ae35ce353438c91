"""Whether each row has one of some effects.

The body of an effect is a formula over *tests*.  A test asks whether a collection has a row, or how
two values compare.  All outcomes of all tests are tried, as if they were independent.  So "always"
is a proof, and its opposite only says that no proof was found.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import product
from math import prod

from bloomish import ir
from bloomish.analysis.coordination.facts.effects import Effect, Effects, column_of
from bloomish.analysis.dependency_graph_queries import SOURCES
from bloomish.ir.expression_rewriting import transform_expr
from bloomish.ir.walk import variables_of

MOST_OUTCOMES = 20_000
_SIGNS = {"<": "<", "<=": "<=", "==": "=", "!=": "<>", ">=": "=>", ">": ">"}
_MIRRORED = str.maketrans("<>", "><")

Outcomes = Mapping[Hashable, object]
Formula = Callable[[Outcomes], bool]


def one_always_happens(effects: Effects, cases: Iterable[Effect], finds_rows: bool = True) -> bool:
    """Return whether one of some effects happens, whatever the row and the tables are.

    With `finds_rows`, a delete counts as done if its row is already absent.
    """
    tests = _Tests(effects, finds_rows)
    formulas = [*map(tests.formula_of, cases)]
    return tests.prove(lambda outcomes: any(formula(outcomes) for formula in formulas))


class _Tests:
    """The tests of some effects, each with its possible outcomes."""

    def __init__(self, effects: Effects, finds_rows: bool) -> None:
        self._effects = effects
        self._finds_rows = finds_rows
        self._outcomes: dict[Hashable, Sequence[object]] = {}

    def prove(self, formula: Formula) -> bool:
        if prod(map(len, self._outcomes.values())) > MOST_OUTCOMES:
            return False
        choices = product(*self._outcomes.values())
        return all(formula(dict(zip(self._outcomes, one, strict=True))) for one in choices)

    def formula_of(self, effect: Effect) -> Formula:
        return _all_of([*self._formulas(effect, {}, ())])

    def _formulas(
        self, effect: Effect, values: dict[str, ir.Expr], views: tuple[str, ...]
    ) -> Iterator[Formula]:
        """Yield a formula for each literal, and note in `values` what each variable stands for.

        The effect derives a row of the last of `views`, if there are any.
        """
        waiting = [*effect.body]
        while waiting:
            literal = next((one for one in waiting if _needs(one) <= values.keys()), waiting[0])
            waiting.remove(literal)
            if isinstance(literal, ir.Condition):
                yield self._condition(_with_values(literal.test, values))
            elif isinstance(literal, ir.Each):
                source = _with_values(literal.source, values)
                for place, item in enumerate(literal.items):
                    element = ir.Var(f"item {place} of {source} {bool(views)}")
                    yield self._match(item, element, values)
            elif self._finds_rows and effect.op == "<-" and literal.collection == effect.head.id:
                self._look_up(literal, values, views)
            else:
                found = self._look_up(literal, values, views)
                yield _negation(found) if literal.negated else found

    def _match(self, arg: ir.Expr, value: ir.Expr, values: dict[str, ir.Expr]) -> Formula:
        """Bind a new variable to a value, or compare anything else with that value."""
        if isinstance(arg, ir.Var):
            values.setdefault(arg.name, value)
        wanted = value if isinstance(arg, ir.Wild) else _with_values(arg, values)
        return self._condition(ir.Binary("==", wanted, value))

    def _look_up(
        self, atom: ir.Atom, values: dict[str, ir.Expr], views: tuple[str, ...]
    ) -> Formula:
        id = atom.collection
        node = self._effects.nodes[id]
        given = {
            place: _with_values(arg, values)
            for place, arg in enumerate(atom.args)
            if not isinstance(arg, ir.Wild) and variables_of(arg) <= values.keys()
        }
        if node.kind in SOURCES:
            given, found = {}, self._source(id)
        elif self._effects.events_below(id) and id not in views:
            found = self._derived(id, given, (*views, id))
        else:
            if node.keys and given.keys() >= {*node.keys}:
                given = {place: given[place] for place in node.keys}
            is_there = self._always_has(id, given)
            found = _all_of([]) if is_there else self._test((id, *given.items()), (True, False))
        cells = (
            self._match(arg, ir.Var(f"{id}#{place} at {given}"), values)
            for place, arg in enumerate(atom.args)
            if place not in given
        )
        return _all_of([found, *cells])

    def _source(self, id: str) -> Formula:
        """Return the formula for a row of an arrival.  The first one is the row in question."""
        if not any(isinstance(test, str) for test in self._outcomes):
            self._outcomes[id] = (True,)
        return self._test(id, (True, False))

    def _derived(self, view: str, given: Mapping[int, ir.Expr], views: tuple[str, ...]) -> Formula:
        """Return the formula for a row that a view derives from the arrival."""
        cases = []
        for unit in self._effects.system.producers[view]:
            for effect in self._effects.effects_of(unit):
                values: dict[str, ir.Expr] = {}
                formulas = [*self._formulas(effect, values, views)]
                for place, wanted in given.items():
                    arg = effect.args[place]
                    value = ir.Var(view) if isinstance(arg, ir.Aggregate) else arg
                    test = ir.Binary("==", wanted, _with_values(value, values))
                    formulas.append(self._condition(test))
                if unit.op != "<=":
                    formulas.append(self._test((view, "earlier"), (True, False)))
                cases.append(_all_of(formulas))
        return lambda outcomes: any(case(outcomes) for case in cases)

    def _always_has(self, id: str, given: Mapping[int, ir.Expr]) -> bool:
        """Return whether a lookup finds a node of a roster, or a fact that is never deleted."""
        system = self._effects.system
        node = system.nodes[id]
        if node.kind == "roster":
            return not given
        writes = system.producers[id]
        is_by_key = given.keys() <= {*node.keys}
        is_kept = all(unit.op != "<-" and (is_by_key or unit.op != "<+-") for unit in writes)
        rows = (
            row
            for name, role in system.roles.items()
            for facts in role.program.facts
            if facts.at is None and system.collection_id(name, facts.collection) == id
            for row in facts.rows
        )
        return is_kept and any(
            all(value == ir.Const(row[place]) for place, value in given.items()) for row in rows
        )

    def _condition(self, test: ir.Expr) -> Formula:
        match test:
            case ir.Unary("not", operand):
                return _negation(self._condition(operand))
            case ir.Binary("and", left, right):
                return _all_of([self._condition(left), self._condition(right)])
            case ir.Binary("or", left, right):
                return _negation(
                    _all_of([_negation(self._condition(one)) for one in (left, right)])
                )
            case ir.Binary(op, left, right) if op in _SIGNS:
                signs = _SIGNS[op]
                if repr(left) > repr(right):
                    left, right, signs = right, left, signs.translate(_MIRRORED)
                self._outcomes[left, right] = "=" if left == right else "<=>"
                return lambda outcomes: outcomes[left, right] in (*signs,)
        return self._test(test, (True, False))

    def _test(self, test: Hashable, outcomes: Sequence[bool]) -> Formula:
        self._outcomes.setdefault(test, outcomes)
        return lambda found: bool(found[test])


def _needs(literal: ir.Literal) -> set[str]:
    """Return the variables that other literals must bind first."""
    if isinstance(literal, ir.Each):
        return {*variables_of(literal.source)}
    names = {*variables_of(literal)}
    if isinstance(literal, ir.Condition) or literal.negated:
        return names
    return {name for name in names if column_of(name)[0] != literal.collection}


def _with_values(expr: ir.Expr, values: Mapping[str, ir.Expr]) -> ir.Expr:
    return transform_expr(
        expr, lambda one: values.get(one.name) if isinstance(one, ir.Var) else None
    )


def _all_of(formulas: Sequence[Formula]) -> Formula:
    return lambda outcomes: all(formula(outcomes) for formula in formulas)


def _negation(formula: Formula) -> Formula:
    return lambda outcomes: not formula(outcomes)
