"""Reads a rule body, or a rule with a head, from text.

The text is never run.  Python only parses it, and this file applies the words and operators of the
language to the parts.  So a query means what the same text means in a program.
"""

import ast
import operator
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial, reduce
from itertools import chain, repeat
from typing import Any

from bloomish import ir
from bloomish.checks.check_passes import check
from bloomish.checks.expression_types import TypeMismatch
from bloomish.checks.range_restriction import order_body
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.size_limits import check_rule_size
from bloomish.ir.aggregates import AGGREGATES
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.errors import BloomishError, ProgramError, pluralize
from bloomish.ir.scalars import BY_NAME, NAMES
from bloomish.ir.walk import walk_expressions
from bloomish.notation import (
    aggregate_defaults,
    aggregates,
    builtins,
    helper_functions,
    json_type,
    terms,
)
from bloomish.notation.body_literals import Atom, Operand, as_body
from bloomish.notation.class_body_records import StatedRule
from bloomish.notation.class_body_scope import Scope
from bloomish.notation.collections import Collection
from bloomish.notation.field_access import needs_type_resolution, resolve_field_names
from bloomish.notation.tuple_patterns import without_patterns
from bloomish.readers.generated_names import unique_name
from bloomish.runtime.input.cell_parsing import json_to_typed_value
from bloomish.runtime.input.json_values import json_shape

ANSWER = "(query)"
"""The head of the rule.  No program has a collection of this name."""
WORDS: Mapping[str, Any] = {"abs": abs, "round": round} | {
    name: getattr(module, name)
    for module, names in (
        (aggregates, " ".join(kind.function_name for kind in AGGREGATES.values())),
        (builtins, "div each field notin now size"),
        (helper_functions, "formatted greatest joined least one_of"),
        (terms, "either not_ when"),
        (json_type, "Json"),
        (aggregate_defaults, "or_zero"),
    )
    for name in names.split()
}
_OPERATORS: Mapping[type[ast.AST], Callable[..., Any]] = {
    ast.Add: operator.add, ast.Sub: operator.sub, ast.Mult: operator.mul, ast.Mod: operator.mod,
    ast.Div: operator.truediv, ast.FloorDiv: operator.floordiv,
    ast.BitAnd: operator.and_, ast.BitOr: operator.or_,
    ast.Eq: operator.eq, ast.NotEq: operator.ne, ast.Lt: operator.lt, ast.LtE: operator.le,
    ast.Gt: operator.gt, ast.GtE: operator.ge,
}  # fmt: skip
_TYPES = {"int": int, "float": float, "str": str, "bytes": bytes, "bool": bool}
_HELP = "write a rule body, such as `orders(id, user, n) & (n > 2) & notin(paid(id))`"


def add_query_rule(program: ir.Program, text: str) -> ir.Program:
    """Return a program with the view ANSWER, or raise BloomishError.

    Without a head, its columns are the variables of the body.  A column of a lattice type is put
    into a tuple, so that rows do not merge.
    """
    try:
        return _add_parsed_rule(program, ast.parse(f"({text.strip()}\n)", mode="eval").body)
    except (SyntaxError, ValueError, TypeError) as fault:
        what = getattr(fault, "msg", fault)
        raise BloomishError(f"the query cannot be read: {what}", fix=_HELP) from None
    except RecursionError, MemoryError:
        raise BloomishError("the query is nested too deeply", fix=_HELP) from None
    except ProgramError as error:  # the error's position would point into this file
        raise ProgramError(ir.Span(), error.what, error.fix, error.notes, code=error.code) from None


def unwrap_lattices(view: ir.Collection, rows: list[Any]) -> tuple[list[ir.Column], list[Any]]:
    """Return the columns and rows of ANSWER, with each lattice value out of its tuple."""
    columns = list(view.columns)
    for place, column in enumerate(view.columns):
        if isinstance(column.type, ir.TupleOf) and column.type.record == ANSWER:
            columns[place] = replace(column, type=column.type.items[0])
            rows = [(*row[:place], *row[place], *row[place + 1 :]) for row in rows]
    return columns, rows


def evaluate_constant(node: ast.expr, program: ir.Program) -> object:
    """Evaluate a part of the parsed text.  A result that is not a value fits no column."""
    return _RuleParser(program).value(node)


def _add_parsed_rule(program: ir.Program, tree: ast.expr) -> ir.Program:
    reader = _RuleParser(program)
    parts = list(tree.elts) if isinstance(tree, ast.Tuple) and tree.elts else [tree]
    head: list[tuple[str, ast.expr]] | None = None
    match parts[0]:
        case ast.Compare(ast.Call(ast.Name(name)) as call, [ast.LtE()], [first]) if (
            name not in WORDS and name not in reader.functions
        ):
            head = [
                *(("", arg) for arg in call.args),
                *((keyword.arg or "", keyword.value) for keyword in call.keywords),
            ]
            parts[0] = first
    body = reduce(operator.and_, (as_body(reader.value(part)) for part in parts))
    literals = body._literals()
    if head is None:
        found = (
            expr
            for literal in literals
            for expr in walk_expressions(literal)
            if isinstance(expr, ir.Var)
        )
        named = [
            (variable.name, variable)
            for variable in dict.fromkeys(found)
            if variable.name[0] != "_"
        ]
        given: Sequence[tuple[str, ir.HeadArg]] = named
    else:
        given = [(name, _head_arg(reader.value(arg))) for name, arg in head]
    given = given or [("holds", ir.Const(True))]
    rule = ir.Rule("query", ANSWER, tuple(arg for _, arg in given), "<=", literals)
    view, rule = _infer_head_types(
        program, [name or _column_name(arg) for name, arg in given], rule
    )
    stated = StatedRule(Collection(view), rule.args, "<=", literals, body._uses, ir.Span())
    views = [view]
    rules = [rule]
    if (more := aggregate_defaults.expand_or_zero(stated, reader.collections)) is not None:
        views.append(more[0])
        for number, stated_rule in enumerate(more[1:]):
            plain = ir.Rule(
                f"query_{number}", stated_rule.head.name, stated_rule.args, "<=", stated_rule.body
            )
            rules.append(
                _desugar_rule(replace(program, collections=(*program.collections, *views)), plain)
            )
    asking = replace(program, collections=(*program.collections, *views), facts=())
    check(replace(asking, rules=tuple(rules)))
    return replace(asking, rules=(*program.rules, *rules), facts=program.facts)


def _head_arg(value: object) -> ir.HeadArg:
    if isinstance(value, terms.Aggregate):
        return value._aggregate
    return terms.require_value(value, "the head")._expr


def _column_name(arg: ir.HeadArg) -> str:
    return arg.name.lstrip(".") if isinstance(arg, (ir.Var, ir.Aggregate, ir.Method)) else "value"


def _desugar_rule(program: ir.Program, rule: ir.Rule) -> ir.Rule:
    """Return a rule without patterns and without names of fields."""
    check_rule_size(rule)
    collections = {collection.name: collection for collection in program.collections}
    rule = without_patterns(rule, collections, {})
    if needs_type_resolution(rule, collections, program.functions):
        return resolve_field_names(rule, program, {})
    return rule


def _infer_head_types(
    program: ir.Program, names: list[str], rule: ir.Rule
) -> tuple[ir.Collection, ir.Rule]:
    """Infer the column types of a rule's head.  Return that collection, and the adapted rule."""
    rule = _desugar_rule(program, rule)
    order_body(rule)
    checker = RuleChecker(Schema(program))
    taken = set[str]()
    known = checker.infer_variable_types(rule)
    columns = []
    args = []
    for name, arg in zip(names, rule.args, strict=True):
        try:
            if isinstance(arg, ir.Aggregate):
                type_ = checker.aggregate_type(arg, known)
            elif isinstance(type_ := checker.type_of(arg, known), ir.Lattice):
                type_ = ir.TupleOf((type_,), ANSWER)
                arg = ir.TupleExpr((arg,))
        except TypeMismatch as clash:
            raise clash.at(rule.span) from None
        columns.append(ir.Column(unique_name(name, taken), type_))
        args.append(arg)
    return ir.Collection(ANSWER, "scratch", tuple(columns)), replace(rule, args=tuple(args))


def _enum_members(type_: ir.Type) -> Iterator[tuple[tuple[str, str], object]]:
    """Yield ((class name, member name), value) for each Enum member inside a type."""
    if isinstance(type_, ir.Plain):
        for name, value in zip(type_.members, type_.choices, strict=False):
            yield (type_.python, name), value
    for part in json_shape(type_)[1]:
        yield from _enum_members(part)


class _RuleParser:
    """Turns the parts of a text into the terms and literals of the notation."""

    def __init__(self, program: ir.Program) -> None:
        root = Scope(program.name, (), ir.Span())
        self.collections = {
            collection.name: Collection(collection, root=root) for collection in program.collections
        }
        self.functions = {function.name: function for function in program.functions}
        types = (column.type for collection in program.collections for column in collection.columns)
        self._members = dict(chain.from_iterable(map(_enum_members, types)))

    def value(self, node: ast.expr) -> Any:
        match node:
            case ast.Constant(None | int() | float() | str() | bytes() as constant):
                return constant
            case ast.UnaryOp(ast.USub(), ast.Constant(int() | float() as number)):
                return -number
            case ast.UnaryOp(ast.USub(), operand):
                return -terms.require_value(self.value(operand), "`-`")
            case ast.Name("_"):
                return builtins._
            case ast.Name("here"):
                return builtins.here
            case ast.Name("UTC"):
                return NAMES["UTC"]
            case ast.Name(name):
                return terms.Var(name)
            case ast.Tuple(items) | ast.List(items):
                return tuple(map(self.value, items))
            case ast.Set(items):
                return frozenset(map(self.value, items))
            case ast.Dict(keys, values) if all(keys):
                pairs = zip(filter(None, keys), values, strict=True)
                return {self.value(key): self.value(value) for key, value in pairs}
            case ast.BoolOp(ast.And(), parts):
                return reduce(operator.and_, (as_body(self.value(part)) for part in parts))
            case ast.BoolOp(ast.Or(), parts):
                return terms.either(*map(self.value, parts))
            case ast.UnaryOp(ast.Not(), operand):
                inner = self.value(operand)
                return builtins.notin(inner) if isinstance(inner, Atom) else terms.not_(inner)
            case ast.Compare(left, [ast.In()], [right]):
                return helper_functions.one_of(self.value(left), self.value(right))
            case ast.Compare(_, [_, _, *_]):
                raise BloomishError(
                    f"`{ast.unparse(node)}` is a chain of comparisons",
                    fix="put each condition in parentheses: `link(x, y) & (0 < x) & (x < y)`",
                )
            case ast.BinOp(left, op, right) | ast.Compare(left, [op], [right]) if (
                type(op) in _OPERATORS
            ):
                first = self.value(left)
                if not isinstance(first, Operand):
                    first = terms.lift(first)  # so that Python computes nothing itself
                return _OPERATORS[type(op)](first, self.value(right))
            case ast.Attribute(ast.Name(enum), name) if (enum, name) in self._members:
                return self._members[enum, name]
            case ast.Attribute(of, name):
                return terms.MethodRef(terms.require_value(self.value(of), f"`.{name}`"), name)
            case ast.Subscript(of, key):
                return terms.require_value(self.value(of), "`[...]`")[self.value(key)]
            case ast.Call():
                return self._parse_call(node)
        raise BloomishError(f"`{ast.unparse(node)}` cannot be part of a query", fix=_HELP)

    def _parse_call(self, call: ast.Call) -> Any:
        name = ast.unparse(call.func)
        if name in self.collections:
            function: Callable[..., Any] = partial(self._make_atom, self.collections[name])
        elif name in self.functions:
            function = partial(self._make_function_call, name)
        elif name in WORDS or name in BY_NAME:
            function = WORDS.get(name) or NAMES[name]
        elif isinstance(call.func, ast.Attribute):
            function = self.value(call.func)
        else:
            known = ", ".join(
                collection for collection in self.collections if "." not in collection
            )
            raise BloomishError(f"`{name}` is no collection and no function; there are: {known}")
        args = [self.value(arg) for arg in call.args]
        if name == "field" and args:
            args[-1] = _TYPES.get(ast.unparse(call.args[-1]), args[-1])
        try:
            return function(
                *args,
                **{keyword.arg or "**": self.value(keyword.value) for keyword in call.keywords},
            )
        except (TypeError, ValueError, ArithmeticError, AttributeError) as fault:
            raise BloomishError(f"`{ast.unparse(call)}`: {fault}") from None

    def _make_atom(self, collection: Collection, /, *args: object, **named: object) -> Operand:
        """Return an atom.  A date or a Decimal may be written as text."""
        types = {column.name: column.type for column in collection.columns}

        def convert_to_type(value: object, type_: ir.Type | None) -> object:
            return json_to_typed_value(value, type_) if isinstance(value, (str, float)) else value

        given = map(convert_to_type, args, chain(types.values(), repeat(None)))
        return collection(
            *given, **{key: convert_to_type(value, types.get(key)) for key, value in named.items()}
        )

    def _make_function_call(self, name: str, *args: object) -> terms.Term:
        if len(args) != len(self.functions[name].params):
            raise TypeError(f"it takes {pluralize(len(self.functions[name].params), 'argument')}")
        given = tuple(terms.require_value(arg, f"`{name}()`")._expr for arg in args)
        return terms.Expression(ir.Call(name, given))
