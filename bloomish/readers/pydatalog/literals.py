"""Reads the body of a clause as literals of a rule.

Names are read as in pyDatalog: those that begin with a capital letter or `_` are variables, and all
others are texts. pyDatalog keeps `p/1`, `p/2` and `p[1]` apart, and so these are the names of
collections here. The value of a function is its last column.
"""

import ast
import operator
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from itertools import count
from typing import Any

from bloomish import ir
from bloomish.ir.walk import variables_of
from bloomish.readers.pydatalog.functions import LONGEST, power
from bloomish.readers.pydatalog.parsing import DEPTH, ParsedText, conjuncts
from bloomish.readers.source_positions import pydatalog_refusal as refusal

ORIGIN = "pydatalog"
"""The `origin` that marks the helper rules which this reader generates."""
_TOO_LARGE = f"it exceeds the limit of {LONGEST:,} characters, or of {DEPTH} levels"
_ARITHMETIC: dict[type[ast.operator], tuple[str, Callable[[Any, Any], Any]]] = {
    ast.Add: ("+", operator.add), ast.Sub: ("-", operator.sub), ast.Mult: ("*", operator.mul),
    ast.Div: ("/", operator.truediv), ast.FloorDiv: ("//", operator.floordiv),
    ast.Mod: ("%", operator.mod), ast.Pow: ("**", power.__wrapped__),
}  # fmt: skip
_COMPARISONS: dict[type[ast.cmpop], Any] = {
    ast.Eq: "==", ast.NotEq: "!=", ast.Lt: "<", ast.LtE: "<=", ast.Gt: ">", ast.GtE: ">=",
}  # fmt: skip


def is_function(collection: str) -> bool:
    """Return whether a collection has the values of a function, one for each key."""
    return collection.endswith("]")


def is_query(collection: str) -> bool:
    """Return whether a collection has the answers to a query."""
    return "/?/" in collection


def pattern_conditions(
    pattern: ir.Expr, container: ir.Expr, span: ir.Span
) -> Iterator[ir.Condition]:
    """Yield conditions under which a value fits a pattern, and which bind its variables."""
    if not isinstance(pattern, ir.TupleExpr):
        yield ir.Condition(ir.Binary("==", pattern, container), span)
        return
    size = ir.Const(len(pattern.items))
    yield ir.Condition(ir.Binary("==", ir.Call("tuple_size", (container,)), size), span)
    for place, item in enumerate(pattern.items):
        yield from pattern_conditions(item, ir.Call("part", (container, ir.Const(place))), span)


class BodyTranslator:
    """Collects the literals of one statement, and the helper rules that they need."""

    def __init__(
        self, statement: ast.AST, text: ParsedText, constants: Mapping[str, ir.Const]
    ) -> None:
        self.text = text
        self.constants = constants
        self.literals: list[ir.Literal] = []
        self.helpers: list[ir.Rule] = []
        self._uses = _count_names(statement)
        self._named: set[str] = set()
        self._bound: frozenset[str] = frozenset()
        """The variables of the literals so far."""
        self._numbers = count(1)

    def fresh_variable(self, stem: str) -> ir.Var:
        """Return a variable that no clause can name, because it begins with a small letter."""
        return ir.Var(f"{stem}_{next(self._numbers)}")

    # --------------------------------------------------------------- literals

    def read(self, node: ast.expr) -> None:
        """Add the literals of a condition."""
        for conjunct in conjuncts(node):
            before = len(self.literals)
            self._add_literal(conjunct)
            self._bound = self._bound.union(*map(variables_of, self.literals[before:]))

    def _add_literal(self, node: ast.expr) -> None:
        span = self.text.node_span(node)
        match node:
            case ast.BinOp(op=ast.BitAnd()):
                self.read(node)
            case ast.UnaryOp(op=ast.Invert(), operand=operand):
                self._add_negation(operand, span)
            case ast.Call(func=ast.Attribute(value=item, attr=name), args=[values]) if name.strip(
                "_"
            ) in ("in", "not_in"):
                self._add_membership_test(item, values, "not" in name, span)
            case ast.Compare(left=item, ops=[ast.In() | ast.NotIn() as op], comparators=[values]):
                self._add_membership_test(item, values, isinstance(op, ast.NotIn), span)
            case _ if (atom := self.as_atom(node)) is not None:
                self._add_atom(atom)
            case ast.Compare(left=left, ops=[ast.Eq()], comparators=[right]):
                self._add_equation(self.translate_term(left), self.translate_term(right), span)
            case ast.Compare(left=left, ops=[op], comparators=[right]) if type(op) in _COMPARISONS:
                test = ir.Binary(
                    _COMPARISONS[type(op)], self.translate_term(left), self.translate_term(right)
                )
                self.literals.append(ir.Condition(test, span))
            case _:
                raise self.text.unsupported_syntax_error(node)

    def as_atom(self, node: ast.expr) -> ir.Atom | None:
        """Return `p(X, Y)` or `f[X] == Y` as an atom, or None for all else."""
        match node:
            case ast.Call(func=ast.Name(id=name), args=args, keywords=[]):
                terms = tuple(map(self.translate_term, args)) or (ir.Const(True),)
                return ir.Atom(f"{name}/{len(args)}", terms, span=self.text.node_span(node))
            case ast.Compare(left=left, ops=[ast.Eq()], comparators=[right]):
                for side, value in ((left, right), (right, left)):
                    match side:
                        case ast.Subscript(value=ast.Name(id=name)) if name not in self._named:
                            return self.function_atom(side, self.translate_term(value))
        return None

    def function_atom(self, node: ast.Subscript, value: ir.Expr) -> ir.Atom:
        """Return `f[X] == value` as an atom."""
        nodes = node.slice.elts if isinstance(node.slice, ast.Tuple) else [node.slice]
        keys = tuple(map(self.translate_term, nodes))
        if not isinstance(node.value, ast.Name) or not keys:
            raise self.text.unsupported_syntax_error(node.value)
        name = f"{node.value.id}[{len(keys)}]"
        return ir.Atom(name, (*keys, value), span=self.text.node_span(node))

    def _add_atom(self, atom: ir.Atom) -> None:
        """Add an atom. A tuple in it is a pattern, whose items are compared one by one."""
        args = [*atom.args]
        tests = list[ir.Literal]()
        for place, arg in enumerate(atom.args):
            if self._is_unbound_tuple_pattern(arg):
                args[place] = container = self.fresh_variable("tuple")
                self.literals.append(ir.Condition(ir.Binary("==", container, arg), atom.span))
                tests += pattern_conditions(arg, container, atom.span)
        self.literals += [replace(atom, args=tuple(args)), *tests]

    def _is_unbound_tuple_pattern(self, term: ir.Expr) -> bool:
        """Return whether a term is a tuple with variables that are not bound yet."""
        return isinstance(term, ir.TupleExpr) and not variables_of(term) <= self._bound

    def _add_equation(self, left: ir.Expr, right: ir.Expr, span: ir.Span) -> None:
        """Add an equation.

        Depending on the side that is known, it builds a tuple or takes one apart.
        """
        for pattern, container in ((left, right), (right, left)):
            if self._is_unbound_tuple_pattern(pattern):
                self.literals += pattern_conditions(pattern, container, span)
                if variables_of(container) <= self._bound:
                    return
        self.literals.append(ir.Condition(ir.Binary("==", left, right), span))

    def _add_membership_test(
        self, item: ast.expr, values: ast.expr, negated: bool, span: ir.Span
    ) -> None:
        expr = self.translate_term(item)
        match values:
            case ast.Tuple(elts=elts) | ast.List(elts=elts):
                terms = tuple(map(self.translate_term, elts))
                if negated:
                    tests = (ir.Binary("!=", expr, term) for term in terms)
                    self.literals += [ir.Condition(test, span) for test in tests]
                    return
                source: ir.Expr = ir.TupleExpr(terms)
            case ast.Call(func=ast.Name(id="range_" | "range"), args=[size]):
                source = ir.Call("below", (self.translate_term(size),))
            case _:
                source = self.translate_term(values)
        if negated:
            found = ir.Call("has", (source, expr))
            self.literals.append(ir.Condition(ir.Unary("not", found), span))
        elif self._is_unbound_tuple_pattern(expr):
            container = self.fresh_variable("tuple")
            self.literals += [
                ir.Each((container,), source, span),
                *pattern_conditions(expr, container, span),
            ]
        else:
            self.literals.append(ir.Each((expr,), source, span))

    def _add_negation(self, node: ast.expr, span: ir.Span) -> None:
        """Add a negation. Variables that only occur inside it stand for any value."""
        before = self.literals
        bound = self._bound
        self.literals = []
        self.read(node)
        inside = self.literals
        self.literals = before
        self._bound = bound
        uses = _count_names(node)
        own = {name for name in uses if uses[name] == self._uses[name]}
        match inside:
            case [ir.Condition(test)]:
                self.literals.append(ir.Condition(ir.Unary("not", test), span))
            case [ir.Atom(_, args) as atom] if all(uses[name] == 1 for name in own):
                shown = (ir.Wild() if getattr(arg, "name", "") in own else arg for arg in args)
                self.literals.append(replace(atom, args=(*shown,), negated=True, span=span))
            case _:
                names = (name for name in uses if is_variable(name) and name not in own)
                row = tuple(map(ir.Var, names)) or (ir.Const(True),)
                body = (*self.literals, *inside)
                unless = f"unless/{span.line}.{span.column}"
                self.helpers.append(ir.Rule("", unless, row, "<=", body, ORIGIN, span))
                self.literals.append(ir.Atom(unless, row, True, span=span))

    # ------------------------------------------------------------------ terms

    def translate_term(self, node: ast.expr) -> ir.Expr:
        """Return a value. For `f[X]`, add the atom that looks it up."""
        match node:
            case ast.Constant(value=None | bool() | int() | float() | str() | bytes() as value):
                return ir.Const(value)
            case ast.Name(id=name) if name in self.constants:
                return self.constants[name]
            case ast.Name(id=name) if is_variable(name):
                self._named.add(name)
                return ir.Var(name)
            case ast.Name(id=name):
                return ir.Const(name)
            case ast.Tuple(elts=elts) | ast.List(elts=elts):
                items = tuple(map(self.translate_term, elts))
                values = [item.value for item in items if isinstance(item, ir.Const)]
                if len(values) < len(items):
                    return ir.TupleExpr(items)
                return self._fold_constant(lambda: (*values,), node)
            case ast.UnaryOp(op=ast.USub(), operand=operand):
                inner = self.translate_term(operand)
                if isinstance(inner, ir.Const) and isinstance(inner.value, int | float):
                    return ir.Const(-inner.value)
                return ir.Unary("-", inner)
            case ast.BinOp(left=left, op=op, right=right) if type(op) in _ARITHMETIC:
                return self._translate_operation(
                    op, self.translate_term(left), self.translate_term(right), node
                )
            case ast.Subscript(value=ast.Name(id=name)) if name in self._named:
                if isinstance(cut := node.slice, ast.Slice):
                    bounds = (
                        bound or ast.Constant(None) for bound in (cut.lower, cut.upper, cut.step)
                    )
                    return ir.Call("sliced", (ir.Var(name), *map(self.translate_term, bounds)))
                return ir.Call("item", (ir.Var(name), self.translate_term(node.slice)))
            case ast.Subscript(value=ast.Subscript() as inner):
                return ir.Call(
                    "item", (self.translate_term(inner), self.translate_term(node.slice))
                )
            case ast.Call(func=ast.Name(id="format_"), args=[text, *values], keywords=[]):
                shown = ir.TupleExpr(tuple(map(self.translate_term, values)))
                return ir.Call("formatted", (self.translate_term(text), shown))
            case ast.Subscript(value=ast.Name(id=name)):
                found = self.fresh_variable(name.lower())
                self.literals.append(self.function_atom(node, found))
                return found
        raise self.text.unsupported_syntax_error(node)

    def _translate_operation(
        self, op: ast.operator, left: ir.Expr, right: ir.Expr, node: ast.expr
    ) -> ir.Expr:
        """Return an operation.

        An operation on constants is computed at once, because facts need its value.
        """
        sign, compute = _ARITHMETIC[type(op)]
        if isinstance(left, ir.Const) and isinstance(right, ir.Const):
            return self._fold_constant(
                partial(_apply_constant_operator, sign, compute, left.value, right.value), node
            )
        if sign == "**":
            return ir.Call("power", (left, right))
        return ir.Binary(sign, left, right)  # type: ignore[arg-type]

    def _fold_constant(self, compute: Callable[[], Any], node: ast.expr) -> ir.Const:
        """Return a constant that is made of others, unless it is too large or has no value."""
        try:
            value = compute()
            if isinstance(value, complex) or value != value:
                raise ArithmeticError("the result is no real number")
            if len(repr(value)) > LONGEST or _nesting_depth(value) > DEPTH:
                raise OverflowError(_TOO_LARGE)
        except (TypeError, ValueError, ArithmeticError) as error:
            raise refusal(self.text.node_span(node), f"this cannot be computed: {error}") from error
        return ir.Const(value)


def _apply_constant_operator(
    sign: str, compute: Callable[[Any, Any], Any], left: Any, right: Any
) -> Any:
    for side, other_side in ((left, right), (right, left)):
        if isinstance(side, str | bytes | tuple) and sign == "%":
            raise TypeError("`%` takes numbers; write format_('{}', X)")
        if isinstance(side, str | bytes | tuple) and sign == "*" and isinstance(other_side, int):
            if len(repr(side)) * other_side > LONGEST:
                raise OverflowError(_TOO_LARGE)
    return compute(left, right)


def _nesting_depth(value: Any) -> int:
    return 1 + max(map(_nesting_depth, value), default=0) if isinstance(value, tuple) else 0


def _count_names(node: ast.AST) -> Counter[str]:
    return Counter(part.id for part in ast.walk(node) if isinstance(part, ast.Name))


def is_variable(name: str) -> bool:
    """Return whether a name is a variable, and not a text."""
    return name[0] == "_" or name[0].isupper()
