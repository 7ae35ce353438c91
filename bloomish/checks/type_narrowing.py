"""Checks that a value which may be None, or any text, goes only where such a value may go.

`str | None` and an Enum count as str in the other checks.  This one also reads the conditions:
after `note != None`, a `str | None` may go into a str column.
"""

from collections.abc import Iterable, Iterator, Mapping

from bloomish import ir
from bloomish.checks.expression_types import COMPARISONS, TypeMismatch
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_relations import BOOL, enum_choices, item_types, plain_type
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.text import expr_text, type_text
from bloomish.ir.variable_binding import is_positive, possible_assignments
from bloomish.ir.walk import child_expressions, conjuncts
from bloomish.lattices.builtin_lattice_types import is_optional, list_item_type, takes_none
from bloomish.lattices.plain_value_methods import plain_methods

NonNullExpressions = frozenset[ir.Expr]
"""Expressions that are not None."""
_NONE = ir.Const(None)


def check_narrowing(program: ir.Program, rules: Iterable[ir.Rule]) -> None:
    """Raise a ProgramError for the first value that may be None, or any text, where it must not.

    The rules must be well typed.
    """
    checker = RuleChecker(Schema(program))
    types = [column.type for collection in program.collections for column in collection.columns]
    types += [
        type_ for function in program.functions for type_ in (*function.params, function.result)
    ]
    if any(map(_is_narrowed, types)):
        for rule in rules:
            check_rule_narrowing(checker, rule)


def check_rule_narrowing(checker: RuleChecker, rule: ir.Rule) -> None:
    """Raise a ProgramError if a rule puts a possible None, or any text, where it must not go."""
    try:
        _NarrowingChecker(checker, rule).check_rule()
    except TypeMismatch as clash:
        raise clash.at(rule.span) from None


def contains_enum_or_literal(type_: ir.Type) -> bool:
    """Return whether a type is an Enum or a Literal, or has one in it."""
    if isinstance(type_, ir.Plain):
        return bool(type_.choices) or (type_.of is not None and contains_enum_or_literal(type_.of))
    return any(
        map(contains_enum_or_literal, type_.items if isinstance(type_, ir.TupleOf) else type_.args)
    )


def _is_narrowed(type_: ir.Type) -> bool:
    if isinstance(type_, ir.Plain):
        return bool(type_.of or type_.choices)
    return any(map(_is_narrowed, type_.items if isinstance(type_, ir.TupleOf) else type_.args))


def _item_types_fit_column(value: ir.Type, column: ir.Type) -> bool:
    """Return whether each item of a tuple or list type fits the matching item of `column`.

    An item does not fit if it may be None, or a value outside an Enum, where the column forbids
    that.
    """
    mine = item_types(plain_type(value)) or ()
    wanted = item_types(plain_type(column)) or ()
    for type_, other in zip(mine, wanted * len(mine), strict=False):
        own = enum_choices(type_)
        choices = set(enum_choices(other))
        if is_optional(type_) and not takes_none(other):
            return False
        if (choices and not (own and choices.issuperset(own))) or not _item_types_fit_column(
            type_, other
        ):
            return False
    return True


def _non_null_expressions(test: ir.Expr, holds: bool = True) -> Iterator[ir.Expr]:
    """Yield the expressions that cannot be None if `test` has the truth value `holds`."""
    match test:
        case ir.Unary("not", inner):
            yield from _non_null_expressions(inner, not holds)
        case ir.Binary("and" | "or" as op, left, right):
            first, of_right = (
                set(_non_null_expressions(left, holds)),
                set(_non_null_expressions(right, holds)),
            )
            yield from first | of_right if holds == (op == "and") else first & of_right
        case ir.Binary(op, left, right) if op in COMPARISONS:
            for side, second in ((left, right), (right, left)):
                if op not in ("==", "!="):
                    yield from (side,) * holds
                elif isinstance(second, ir.Const) and (second == _NONE) != (holds == (op == "==")):
                    yield side
        case ir.Method(_, receiver) if holds:
            yield receiver


class _NarrowingChecker:
    def __init__(self, checker: RuleChecker, rule: ir.Rule) -> None:
        self.checker = checker
        self.rule = rule
        self.types: Mapping[str, ir.Type] = checker.infer_variable_types(rule)
        self.tests = [
            test
            for literal in rule.body
            if isinstance(literal, ir.Condition)
            for test in conjuncts(literal.test)
        ]
        self.columns: dict[ir.Expr, list[ir.Type]] = {}
        """The types of the columns and elements that a variable ranges over."""
        for atom in filter(is_positive, rule.body):
            declared = checker.schema.collections[atom.collection].columns
            for arg, column in zip(atom.args, declared, strict=True):
                self.columns.setdefault(arg, []).append(column.type)
        for literal in rule.body:
            if not isinstance(literal, ir.Each):
                continue
            elements = checker.element_types(self.type_of(literal.source), literal)
            for item, element in zip(literal.items, elements, strict=True):
                self.columns.setdefault(item, []).append(element)
        self.assigned: dict[ir.Expr, ir.Expr] = {
            ir.Var(name): value
            for test in self.tests
            for name, value in possible_assignments(test)
            if ir.Var(name) not in self.columns and not isinstance(value, ir.Var)
        }

    def check_rule(self) -> None:
        known = {expr for test in self.tests for expr in _non_null_expressions(test)}
        known |= {expr for expr, types in self.columns.items() if not all(map(is_optional, types))}
        for part in (*self.rule.body, *self.rule.args):
            self.check_call_arguments(part, frozenset(known))
        head = self.checker.schema.collections[self.rule.head]
        for arg, column in zip(self.rule.args, head.columns, strict=True):
            where = f"the column `{column.name}` of `{head.name}`"
            if not isinstance(arg, ir.Aggregate):
                self.check_assignable(arg, column.type, frozenset(known), where)
            elif arg.value and enum_choices(column.type):
                self.check_assignable(arg.value, column.type, frozenset({arg.value}), where)

    def check_call_arguments(
        self, node: ir.HeadArg | ir.Literal, known: NonNullExpressions
    ) -> None:
        """Check the arguments of all functions and methods in an expression."""
        match node:
            case ir.When(test, then, otherwise):
                self.check_call_arguments(test, known)
                self.check_call_arguments(then, known.union(_non_null_expressions(test)))
                self.check_call_arguments(
                    otherwise, known.union(_non_null_expressions(test, False))
                )
                return
            case ir.Binary("and" | "or" as op, left, right):
                self.check_call_arguments(left, known)
                self.check_call_arguments(
                    right, known.union(_non_null_expressions(left, op == "and"))
                )
                return
            case ir.Call(name, args):
                params = self.checker.schema.functions[name].params
                for arg, param in zip(args, params, strict=True):
                    self.check_assignable(arg, param, known, f"a parameter of `{name}`")
            case ir.Method(name, receiver, args):
                if method := plain_methods(plain_type(self.type_of(receiver))).get(name):
                    for arg, param in zip(args, method.parameters, strict=False):
                        self.check_assignable(arg, param, known, f"a parameter of `{name}`")
        for part in child_expressions(node):
            self.check_call_arguments(part, known)

    def type_of(self, expr: ir.Expr) -> ir.Type:
        return self.checker.type_of(expr, self.types)

    def check_assignable(
        self, expr: ir.Expr, type_: ir.Type, known: NonNullExpressions, where: str
    ) -> None:
        """Raise TypeMismatch unless the value of an expression is certainly one of a type."""
        text = expr_text(expr)
        if not takes_none(type_) and self.may_be_none(expr, known):
            raise TypeMismatch(
                "TYP18",
                f"{where} is {type_text(type_)}, but `{text}` may be None",
                f"add the condition `({text} != None)`, write `when({text} == None, ..., {text})`, "
                f"or declare `{type_text(type_)} | None`",
            )
        inner = plain_type(type_)
        match expr:
            case ir.When(test, then, otherwise):
                self.check_assignable(then, type_, known.union(_non_null_expressions(test)), where)
                self.check_assignable(
                    otherwise, type_, known.union(_non_null_expressions(test, False)), where
                )
            case ir.TupleExpr(items) if isinstance(inner, ir.TupleOf):
                for item, part in zip(items, inner.items, strict=False):
                    self.check_assignable(item, part, known, f"an item of {where}")
            case ir.TupleExpr(items) | ir.SetExpr(items):
                is_set = isinstance(inner, ir.Lattice) and inner.name == "SetUnion"
                if element := inner.args[0] if is_set else list_item_type(inner):  # type: ignore[union-attr]
                    for item in items:
                        self.check_assignable(item, element, known, f"an item of {where}")
            case _ if enum_choices(type_) and not self.is_none_or_among_values(
                expr, set(enum_choices(type_))
            ):
                raise TypeMismatch(
                    "TYP18",
                    f"{where} is {type_text(type_)}, but `{text}` may be another value",
                    f"declare the column that it comes from as {type_text(type_)}",
                )
            case _ if expr in self.columns and not _item_types_fit_column(
                self.type_of(expr), type_
            ):
                raise TypeMismatch(
                    "TYP18",
                    f"{where} is {type_text(type_)}, but `{text}` may have other items",
                    f"declare the column that it comes from as {type_text(type_)}",
                )

    def may_be_none(self, expr: ir.Expr, known: NonNullExpressions) -> bool:
        """Return whether an optional value may make an expression None."""
        if expr in known:
            return False
        if expr in self.assigned:
            return self.may_be_none(self.assigned[expr], known | {expr})
        match expr:
            case ir.When(test, then, otherwise):
                sides = (
                    (then, _non_null_expressions(test)),
                    (otherwise, _non_null_expressions(test, False)),
                )
                return any(x == _NONE or self.may_be_none(x, known.union(y)) for x, y in sides)
            case ir.Binary() | ir.Unary() if self.type_of(expr) != BOOL:
                return any(self.may_be_none(part, known) for part in child_expressions(expr))
            case ir.Method(_, of) | ir.Field(of) if self.may_be_none(of, known):
                return isinstance(expr, ir.Field) or self.type_of(expr) != BOOL
        return is_optional(self.type_of(expr))

    def is_none_or_among_values(self, expr: ir.Expr, choices: set[object]) -> bool:
        """Return whether an expression is None or one of these values."""
        if isinstance(expr, ir.Const):
            return expr.value is None or expr.value in choices
        if isinstance(expr, ir.When):
            return self.is_none_or_among_values(
                expr.then, choices
            ) and self.is_none_or_among_values(expr.otherwise, choices)
        own = (enum_choices(type_) for type_ in (*self.columns.get(expr, ()), self.type_of(expr)))
        if any(own_choices and choices.issuperset(own_choices) for own_choices in own):
            return True
        value = self.assigned.get(expr)
        return value is not None and self.is_none_or_among_values(value, choices)
