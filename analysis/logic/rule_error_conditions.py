"""When a rule fails: a function raises, or a divisor is zero.  Overflow is left out.

A match fails if one of its expressions raises, and no other literal excludes the match.
"""

from bloomish import ir
from bloomish.analysis.logic.expression_encoding import OPERATORS, MatchScope
from bloomish.analysis.logic.rule_encoding import EvaluationContext, RuleEncoder
from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    Term,
    and_,
    equal,
    exists,
    if_,
    not_,
    numeral,
    or_,
)
from bloomish.analysis.logic.value_encoding import has_order_preserving_encoding
from bloomish.checks.expression_types import COMPARISONS
from bloomish.checks.type_relations import BOOL, FLOAT, INT
from bloomish.ir.variable_binding import generated_variables, possible_assignments
from bloomish.ir.walk import child_expressions
from bloomish.lattices.plain_value_methods import plain_methods

TOTAL = (*OPERATORS, "value", "when_true", "contains", "size", "is_empty", "at", "contains_key")
"""Methods of built-in lattices that never raise."""
_TIMES = frozenset(map(ir.Plain, ("date", "datetime", "timedelta")))
_CENTURY = 100 * 365 * 86_400


def failure_formula(encoder: RuleEncoder, rule: ir.Rule, moment: EvaluationContext) -> Term:
    """Return the formula that a rule fails in a moment; raise Unsupported."""
    variables, holds, scope = encoder.encode_body(rule, moment)
    sources: dict[str, ir.Expr] = {}
    in_rows = {
        name
        for literal in rule.body
        if isinstance(literal, ir.Atom)
        for name in generated_variables(literal)
    }
    for place, literal in enumerate(rule.body):
        if isinstance(literal, ir.Each):
            sources |= dict.fromkeys(generated_variables(literal) - in_rows, literal.source)
        elif isinstance(literal, ir.Condition) and holds[place].text == "true":
            for name, value in possible_assignments(literal.test):
                if name not in in_rows:
                    sources.setdefault(name, value)

    def failure_condition(
        node: ir.HeadArg | ir.Literal, path: frozenset[str] = frozenset()
    ) -> Term:
        if isinstance(node, ir.Var) and node.name in sources.keys() - path:
            return failure_condition(sources[node.name], path | {node.name})
        inner = [failure_condition(part, path) for part in child_expressions(node)]
        if isinstance(node, ir.Binary) and node.op in ("and", "or"):
            first = scope.condition_formula(node.left)
            return or_(inner[0], and_(first if node.op == "and" else not_(first), inner[1]))
        if isinstance(node, ir.When):
            return or_(inner[0], if_(scope.condition_formula(node.test), inner[1], inner[2]))
        return or_(*inner, _operation_raises_formula(scope, node))

    raised = {place: failure_condition(literal) for place, literal in enumerate(rule.body)}
    possible = []
    for place, literal in enumerate(rule.body):
        excused = raised[place]
        if isinstance(literal, ir.Atom) and not literal.negated and excused != FALSE:
            collection = moment.checker.schema.collections[literal.collection]
            excused = and_(excused, encoder.rows(collection, moment.read(literal)).exists_match())
        possible.append(or_(holds[place], excused))
    return exists(
        variables, and_(*possible, or_(*raised.values(), *map(failure_condition, rule.args)))
    )


def _operation_raises_formula(scope: MatchScope, node: ir.HeadArg | ir.Literal) -> Term:
    """Return the formula that an operation raises although its operands have values."""
    if not isinstance(node, (ir.Binary, ir.Call, ir.Method, ir.Field)):
        return FALSE
    operands = [scope.value(part) for part in child_expressions(node)]
    types = {operand.type for operand in operands}
    name: object
    match node:
        case ir.Binary(op):
            if op in (*COMPARISONS, "|") or (
                op == "+" and FLOAT not in types and _are_ordered_types(types)
            ):
                return FALSE
            if types == {INT}:
                divisor = operands[1].term
                known = not_(or_(*(operand.bottom for operand in operands)))
                zero = and_(known, equal(divisor, numeral(0, divisor.sort)))
                return FALSE if op in ("-", "*") else zero
            if op == "-" and types <= _TIMES:
                return FALSE
            # `inf - inf` is not a number, so an operation on floats may fail.  With a finite
            # constant, only a divisor of zero can fail.
            if op in ("+", "-") and types <= {INT, FLOAT} and INT in types:
                return FALSE
            if (
                op in ("+", "-")
                and types == {FLOAT}
                and any(map(_is_finite, child_expressions(node)))
            ):
                return FALSE
            name = op
        case ir.Method(method):
            receiver = operands[0].type
            declared = scope.checker.schema.lattices
            if method in TOTAL and getattr(receiver, "name", "") not in declared:
                return FALSE
            plain = plain_methods(receiver).get(method)
            # A float may be too large for a date, but the clock is not.
            if plain and plain.total and (receiver != FLOAT or _is_clock_expression(node.receiver)):
                return FALSE
            name = (".", method)
        case ir.Field(_, place, type_):
            if _are_ordered_types(types):
                return FALSE
            name = (place, type_)
        case ir.Call(function):
            name = (scope.checker.schema.functions[function].path, function)
    return scope.values.unknown_result(("raises", name), operands, BOOL).term


def _are_ordered_types(types: set[ir.Type]) -> bool:
    return all(map(has_order_preserving_encoding, types))


def _is_clock_expression(expr: ir.Expr) -> bool:
    """Return whether an expression is `now()`, perhaps with an offset."""
    match expr:
        case ir.Binary("+" | "-", ir.Now(), ir.Const(int() | float() as seconds)):
            return abs(seconds) < _CENTURY
    return isinstance(expr, ir.Now)


def _is_finite(expr: ir.Expr) -> bool:
    finite = (
        isinstance(expr, ir.Const) and isinstance(expr.value, float) and abs(expr.value) < 1e308
    )
    return finite or isinstance(expr, ir.Now)
