"""The types of expressions.

A value of a Max, Min or Bool column counts as the plain value that it carries.
"""

from collections.abc import Mapping
from string import Formatter
from typing import assert_never

from bloomish import ir
from bloomish.checks.type_relations import (
    ADDRESS,
    ANY,
    BOOL,
    BYTES,
    FLOAT,
    INT,
    NUMBERS,
    STR,
    TEXTS,
    are_comparable,
    enum_choices,
    is_assignable,
    item_types,
    join_types,
    meet_types,
    plain_type,
    type_of_constant,
)
from bloomish.ir.declaration_lookup import Schema, schema_of
from bloomish.ir.errors import ProgramError, pluralize
from bloomish.ir.json_documents import DOCUMENT, has_json, with_documents_as_bytes
from bloomish.ir.scalars import AMOUNTS, ARITHMETIC
from bloomish.ir.text import expr_text, type_text, value_text
from bloomish.lattices.builtin_lattice_types import (
    ARITY,
    expand_named_lattice,
    is_optional,
    leaf_types,
    list_item_type,
)
from bloomish.lattices.lattice_methods import NoSuchMethod, method_of
from bloomish.lattices.plain_value_methods import JSON_BUILDERS, OF_TEXT, plain_methods
from bloomish.lattices.values import Values, ValueTypeError

COMPARISONS = ("==", "!=", "<", "<=", ">", ">=")
_AMOUNTS = tuple(map(ir.Plain, AMOUNTS))
_FIXES = {
    ("Decimal", "float"): 'a float is not exact: write `Decimal("0.1")`, and declare Decimal',
    ("datetime", "float"): "the time as a datetime is `now().to_datetime()`; add a `timedelta`",
    ("date", "float"): "today is `now().to_date()`",
    ("date", "datetime"): "the day of a datetime `t` is `t.date()`",
    ("date", "int"): "for `n` days write `n * timedelta(days=1)`",
    ("datetime", "int"): "for `n` seconds write `n * timedelta(seconds=1)`",
    ("float", "timedelta"): "the seconds of a timedelta `d` are `d.total_seconds()`",
}
"""Maps the sorted names of two incompatible types to the advice in the error message."""

READ_JSON = "read the JSON value with `.as_str()`, `.as_int()`, `.as_float()` or `.as_bool()`"
_STORE_THE_MAP = (
    "put the map into a column such as `MapUnion(str, Max(int))`, and read it from there"
)


class TypeMismatch(Exception):
    """Two types that do not agree, or an operation that a type does not have."""

    def __init__(self, code: str, what: str, fix: str = "") -> None:
        super().__init__(code, what, fix)
        self.code = code
        self.what = what
        self.fix = fix

    def at(self, span: ir.Span) -> ProgramError:
        """Return the error for the rule at this place."""
        return ProgramError(span, self.what, self.fix, code=self.code)


class ExpressionChecker:
    """The types of a program's expressions, given the types of their variables."""

    def __init__(self, program: ir.Program | Schema, values: Values | None = None) -> None:
        self.schema = schema_of(program)
        self.values = values or Values(self.schema.program.lattices)

    def type_of(self, expr: ir.Expr, variables: Mapping[str, ir.Type]) -> ir.Type:
        """Return the type of an expression; raise TypeMismatch.  An untyped variable is `Any`."""
        match expr:
            case ir.Var(name):
                return variables.get(name, ANY)
            case ir.Wild():
                return ANY
            case ir.Const(value):
                return type_of_constant(value)
            case ir.Unary("-", operand):
                type_ = plain_type(self.type_of(operand, variables))
                if type_ in (*NUMBERS, *_AMOUNTS, ANY):
                    return type_
                raise TypeMismatch(
                    "TYP05",
                    f"`-{expr_text(operand)}`: `-` does not work on {type_text(type_)}",
                    "use a number",
                )
            case ir.Unary(_, operand):
                self.check_condition(operand, variables, "`not_`")
                return BOOL
            case ir.Binary(op, left, right):
                return self._binary_type(op, left, right, variables)
            case ir.When():
                return self._when_type(expr, variables)
            case ir.Call(name, args):
                return self._call_type(name, args, variables)
            case ir.Method():
                return self._method_type(expr, variables)
            case ir.Size(of):
                return self._size_type(of, variables)
            case ir.Here():
                return ADDRESS
            case ir.Now() | ir.Random():
                return FLOAT
            case ir.TickNumber():
                return INT
            case ir.TupleExpr(items):
                return ir.TupleOf(tuple(self.type_of(item, variables) for item in items))
            case ir.SetExpr(items):
                return ir.Lattice("SetUnion", (self._common_type(items, variables),))
            case ir.MapExpr(pairs):
                keys = self._common_type(tuple(key for key, _ in pairs), variables)
                values = self._common_type(
                    tuple(entry_value for _, entry_value in pairs), variables
                )
                return ir.Lattice("MapUnion", (keys, values))
            case ir.Field():
                return self._field_type(expr, variables)
            case _:
                assert_never(expr)

    def _common_type(self, items: tuple[ir.Expr, ...], variables: Mapping[str, ir.Type]) -> ir.Type:
        types = [self.type_of(item, variables) for item in items]
        if not types:
            return ANY
        common = types[0]
        for type_ in types[1:]:
            common = join_types(common, type_)
        return common

    def _binary_type(
        self, op: str, left: ir.Expr, right: ir.Expr, variables: Mapping[str, ir.Type]
    ) -> ir.Type:
        if op in ("and", "or"):
            for side in (left, right):
                self.check_condition(side, variables, "`either`" if op == "or" else "`&`")
            return BOOL
        side_type, right_type = self.type_of(left, variables), self.type_of(right, variables)
        text = expr_text(ir.Binary(op, left, right))  # type: ignore[arg-type]
        if op in COMPARISONS:
            if not (
                are_comparable(side_type, right_type)
                or self._constant_fits_lattice(left, side_type, right, right_type)
            ):
                fix = "compare values of the same type; convert in a function marked @function"
                fix = _conversion_hint(side_type, right_type) or fix
                for side, type_ in ((left, side_type), (right, right_type)):
                    if isinstance(type_, ir.Lattice) and plain_type(type_) == type_:
                        fix = f"the number of its elements is `size({expr_text(side)})`"
                raise TypeMismatch(
                    "TYP04",
                    f"`{text}` compares {type_text(side_type)} with {type_text(right_type)}",
                    fix,
                )
            for side, type_ in ((left, right_type), (right, side_type)):
                if op in ("==", "!=") and isinstance(side, ir.Const) and side.value is not None:
                    if (choices := enum_choices(type_)) and side.value not in choices:
                        what = f"`{text}`: {type_text(type_)} has no value {expr_text(side)}"
                        fix = f"its values are {', '.join(map(value_text, choices))}"
                        raise TypeMismatch("TYP04", what, fix)
            if op not in ("==", "!=") and _is_set(side_type) and _is_set(right_type):
                part, superset = (left, right) if op in ("<", "<=") else (right, left)
                raise TypeMismatch(
                    "TYP04",
                    f"`{text}` does not ask whether one set contains the other",
                    f"write `{expr_text(superset)}.contains_all({expr_text(part)})`, or compare "
                    "the sizes of the sets",
                )
            return BOOL
        if op == "|":
            met = meet_types(side_type, right_type)
            if met is None or not (
                isinstance(side_type, ir.Lattice)
                or isinstance(right_type, ir.Lattice)
                or met == ANY
            ):
                raise TypeMismatch(
                    "LAT04",
                    f"`{text}`: `|` merges two values of one lattice, but these are "
                    f"{type_text(side_type)} and {type_text(right_type)}",
                    "to join conditions write `either(x < y, x == 0)`",
                )
            met = (
                right_type if _has_plain_values(met) and isinstance(right_type, ir.Lattice) else met
            )
            if _has_plain_values(met):
                what = f"`{text}`: the values of these maps are no lattices, so they cannot merge"
                raise TypeMismatch("LAT04", what, _STORE_THE_MAP)
            return met
        side_type, right_type = plain_type(side_type), plain_type(right_type)
        if ANY in (side_type, right_type):
            return FLOAT if op == "/" else ANY
        if side_type in NUMBERS and right_type in NUMBERS:
            if op == "div" and FLOAT in (side_type, right_type):
                raise TypeMismatch("TYP05", f"`{text}`: `div` is for ints", "write `/` or `//`")
            if op == "/" or FLOAT in (side_type, right_type):
                return FLOAT
            return INT
        if result := ARITHMETIC.get((type_text(side_type), op, type_text(right_type))):
            return ir.Plain(result)
        if op == "+":
            for listed, other in ((side_type, right_type), (right_type, side_type)):
                if list_item_type(listed) and item_types(other) is not None:
                    return (
                        listed if set(item_types(other) or ()) <= {list_item_type(listed)} else ANY
                    )
            if side_type in TEXTS and right_type in TEXTS:
                return STR
            if side_type == BYTES and right_type == BYTES:
                return BYTES
            if isinstance(side_type, ir.TupleOf) and isinstance(right_type, ir.TupleOf):
                return ir.TupleOf(side_type.items + right_type.items)
        fix = (
            _conversion_hint(side_type, right_type)
            or "arithmetic takes numbers; `+` also joins two str, bytes or tuples"
        )
        if BOOL in (side_type, right_type):
            fix = "a bool is not a number; count rows with `count()`"
        elif isinstance(side_type, ir.Lattice) or isinstance(right_type, ir.Lattice):
            fix = "lattice values merge with `|`; the number of their elements is `size(x)`"
        raise TypeMismatch(
            "TYP05",
            f"`{text}`: `{op}` does not work on {type_text(side_type)} and {type_text(right_type)}",
            fix,
        )

    def _constant_fits_lattice(
        self, left: ir.Expr, first: ir.Type, right: ir.Expr, second: ir.Type
    ) -> bool:
        """Return whether a constant is compared with a lattice value, as in `voters == {"a"}`."""
        for expr, type_ in ((left, second), (right, first)):
            if isinstance(type_, ir.Lattice) and self.mismatched_type_text(expr, type_, {}) is None:
                return True
        return False

    def check_condition(self, test: ir.Expr, variables: Mapping[str, ir.Type], of: str) -> None:
        type_ = plain_type(self.type_of(test, variables))
        if type_ not in (BOOL, ANY):
            raise TypeMismatch(
                "TYP06",
                f"`{expr_text(test)}` is {type_text(type_)}, but {of} takes a condition",
                "compare it with something",
            )

    def _when_type(self, expr: ir.When, variables: Mapping[str, ir.Type]) -> ir.Type:
        test = plain_type(self.type_of(expr.test, variables))
        if test != BOOL:
            what = f"`{expr_text(expr.test)}` is {type_text(test)}, but `when` takes a condition"
            raise TypeMismatch("TYP06", what, "compare it with something")
        side_type, else_type = (
            self.type_of(side, variables) for side in (expr.then, expr.otherwise)
        )
        if side_type == else_type:
            return side_type
        for type_, other in (
            (plain_type(side_type), expr.otherwise),
            (plain_type(else_type), expr.then),
        ):
            is_none = other == ir.Const(None)
            if type_ != ANY and (
                is_none or self.mismatched_type_text(other, type_, variables) is None
            ):
                if is_none or is_optional(side_type) or is_optional(else_type):
                    has_lattice = any(isinstance(part, ir.Lattice) for part in leaf_types(type_))
                    return ANY if has_lattice else ir.Plain("Optional", type_)
                return type_
        return join_types(side_type, else_type)

    def _call_type(
        self, name: str, args: tuple[ir.Expr, ...], variables: Mapping[str, ir.Type]
    ) -> ir.Type:
        decl = self.schema.functions.get(name)
        if decl is None:
            raise TypeMismatch(
                "PYT15", f"the function `{name}` is not declared", "mark it @function"
            )
        if len(args) != len(decl.params):
            raise TypeMismatch(
                "FUN04",
                f"`{name}` has {pluralize(len(decl.params), 'parameter')}, but {len(args)} are "
                "given",
            )
        for number, (arg, param) in enumerate(zip(args, decl.params, strict=True), 1):
            problem = self.mismatched_type_text(arg, param, variables)
            if problem is not None:
                raise TypeMismatch(
                    "FUN11",
                    f"parameter {number} of `{name}` is {type_text(param)}, but `{expr_text(arg)}` "
                    f"is {problem}",
                    f"check the order of the arguments, or change the annotation of `{name}`"
                    if len(args) > 1
                    else f"change the annotation of `{name}`, or the column",
                )
        return decl.result

    def _method_type(self, expr: ir.Method, variables: Mapping[str, ir.Type]) -> ir.Type:
        receiver = self.type_of(expr.receiver, variables)
        args = tuple(self.type_of(arg, variables) for arg in expr.args)
        text = expr_text(expr.receiver)
        if not isinstance(receiver, ir.Lattice):
            return self._plain_method_type(expr, plain_type(receiver), variables)
        if _has_plain_values(receiver):
            what = (
                f"`{expr_text(expr)}`: the values of `{text}` are no lattices, so it has no methods"
            )
            raise TypeMismatch("LAT01", what, _STORE_THE_MAP)
        try:
            method = method_of(self.schema.lattices, receiver, expr.name)
        except NoSuchMethod as error:
            raise TypeMismatch("LAT02", f"`{expr_text(expr)}`: {error.what}", error.fix) from None
        if receiver.name in ARITY:
            wanted = method.parameters(receiver)
            if len(wanted) != len(args):
                raise TypeMismatch(
                    "LAT03",
                    f"`{text}.{expr.name}()` takes {pluralize(len(wanted), 'argument')}, but "
                    f"{len(args)} {'is' if len(args) == 1 else 'are'} given",
                    f"their types are ({', '.join(map(type_text, wanted))})",
                )
            for arg, type_ in zip(expr.args, wanted, strict=True):
                problem = self.mismatched_type_text(arg, type_, variables)
                if problem is not None and not are_comparable(self.type_of(arg, variables), type_):
                    raise TypeMismatch(
                        "LAT03",
                        f"`{text}.{expr.name}()` takes {type_text(type_)}, "
                        f"but `{expr_text(arg)}` is {problem}",
                        f"use a value of type {type_text(type_)}",
                    )
        return method.result(receiver, args)

    def _plain_method_type(
        self, expr: ir.Method, receiver: ir.Type, variables: Mapping[str, ir.Type]
    ) -> ir.Type:
        methods = plain_methods(receiver)
        text = expr_text(expr.receiver)
        call = f"`{text}.{expr.name}(...)`"
        if expr.name not in methods:
            if receiver == ANY and expr.name not in OF_TEXT:
                return ANY
            listed = ", ".join(name for name in methods if name not in JSON_BUILDERS)
            fix = f"its methods are {listed}; " if listed else ""
            fix += "compute anything else in a function marked @function"
            if receiver == ANY:
                fix = (
                    f"declare its column as str, or write `field(({text},), 0, str).{expr.name}()`"
                )
            what = f"{call}: `{text}` is {type_text(receiver)}, which has no such method"
            raise TypeMismatch("LAT01", what, fix)
        method = methods[expr.name]
        wanted = method.parameters
        given = len(expr.args)
        if given < len(wanted) - method.optional or (given > len(wanted) and not method.more):
            raise TypeMismatch(
                "LAT03",
                f"{call} takes {pluralize(len(wanted), 'argument')}, not {given}",
                f"their types are ({', '.join(map(type_text, wanted))})",
            )
        for arg, type_ in zip(expr.args, wanted, strict=False):
            if (problem := self.mismatched_type_text(arg, type_, variables)) is not None:
                what = f"{call} takes {type_text(type_)}, but `{expr_text(arg)}` is {problem}"
                raise TypeMismatch("LAT03", what, f"use a value of type {type_text(type_)}")
        if expr.name == "format":
            _check_template(expr.receiver, given)
        return INT if expr.name == "round" and not given else method.result

    def _field_type(self, expr: ir.Field, variables: Mapping[str, ir.Type]) -> ir.Type:
        of = plain_type(self.type_of(expr.of, variables))
        text = expr_text(expr.of)
        if of == ANY or list_item_type(of):
            return expr.type
        if not isinstance(of, ir.TupleOf):
            raise TypeMismatch(
                "TYP12",
                f"`{expr_text(expr)}`: `{text}` is {type_text(of)}, not a tuple",
                "use a method of the lattice"
                if isinstance(of, ir.Lattice)
                else f"use `{text}` itself",
            )
        count = len(of.items)
        if expr.place >= count:
            raise TypeMismatch(
                "TYP11",
                f"`{expr_text(expr)}`: `{text}` is {type_text(of)} and has no item {expr.place}",
                f"items are counted from 0, so the last one is {count - 1}",
            )
        item = of.items[expr.place]
        if not is_assignable(item, expr.type) and meet_types(item, expr.type) is None:
            raise TypeMismatch(
                "TYP13",
                f"`{expr_text(expr)}`: item {expr.place} of `{text}` is {type_text(item)}",
                f"write `field({text}, {expr.place}, {type_text(item)})`",
            )
        return expr.type

    def _size_type(self, of: ir.Expr | str, variables: Mapping[str, ir.Type]) -> ir.Type:
        if isinstance(of, str):
            roster = self.schema.collections.get(of)
            if roster is None or roster.kind != "roster":
                raise TypeMismatch("TYP10", f"`size({of})`: `{of}` is not a roster of this program")
            return INT
        type_ = self.type_of(of, variables)
        if isinstance(type_, ir.Plain):
            type_ = plain_type(type_)
        if type_ in (ANY, BYTES, *TEXTS) or item_types(type_) is not None:
            return INT
        if isinstance(type_, ir.Lattice):
            core = expand_named_lattice(type_)
            if core.name in ("SetUnion", "MapUnion", "Antichain") or core.name not in ARITY:
                return INT
        raise TypeMismatch(
            "TYP10",
            f"`size({expr_text(of)})`: {type_text(type_)} has no size",
            "`size` takes texts, tuples, sets, maps and rosters; `count()` in a head counts rows",
        )

    # -------------------------------------------------------------------- columns

    def mismatched_type_text(
        self, expr: ir.Expr, column: ir.Type, variables: Mapping[str, ir.Type]
    ) -> str | None:
        """Return the type of an expression as text if it cannot go into a column, or None."""
        if isinstance(expr, ir.Const):
            try:
                # The engine encodes no JSON, so a constant must have its documents already.
                self.values.conform_value(expr.value, column)
                if has_json(column):
                    self.values.conform_value(expr.value, with_documents_as_bytes(column))
            except ValueTypeError:
                return "no value" if expr.value is None else type_text(type_of_constant(expr.value))
            return None
        if isinstance(expr, ir.TupleExpr) and not isinstance(column, ir.Lattice):
            if isinstance(inner := plain_type(column), ir.TupleOf):
                return self._mismatched_items_text(expr, expr.items, inner.items, variables)
        if isinstance(column, ir.Lattice):
            core = expand_named_lattice(column)
            match core.name, expr:
                case "SetUnion", ir.SetExpr(items):
                    return self._mismatched_items_text(
                        expr, items, core.args * len(items), variables
                    )
                case "Antichain", ir.SetExpr(items):
                    pair = ir.TupleOf(core.args)
                    return self._mismatched_items_text(expr, items, (pair,) * len(items), variables)
                case "MapUnion", ir.MapExpr(pairs):
                    flat = tuple(part for pair in pairs for part in pair)
                    return self._mismatched_items_text(
                        expr, flat, core.args * len(pairs), variables
                    )
                case "Pair" | "Lex", ir.TupleExpr(items):
                    return self._mismatched_items_text(expr, items, core.args, variables)
        type_ = self.type_of(expr, variables)
        if isinstance(column, ir.Lattice) and column.name in self.schema.lattices:
            # A value of the carrier becomes a value of the user's lattice.
            if is_assignable(type_, self.schema.lattices[column.name].carrier):
                return None
        return None if is_assignable(type_, column) else type_text(type_)

    def _mismatched_items_text(
        self,
        expr: ir.Expr,
        items: tuple[ir.Expr, ...],
        types: tuple[ir.Type, ...],
        variables: Mapping[str, ir.Type],
    ) -> str | None:
        if len(items) == len(types) and all(
            self.mismatched_type_text(item, type_, variables) is None
            for item, type_ in zip(items, types, strict=True)
        ):
            return None
        return type_text(self.type_of(expr, variables))

    def aggregate_type(self, aggregate: ir.Aggregate, variables: Mapping[str, ir.Type]) -> ir.Type:
        """Return the type of an aggregate; raise TypeMismatch."""
        value = ANY if aggregate.value is None else self.type_of(aggregate.value, variables)
        if aggregate.by is not None:
            self.type_of(aggregate.by, variables)
        match result := aggregate.kind.result:
            case "int":
                return INT
            case "any":
                return ANY
            case "number" | "float":
                value = plain_type(value)
                if value in _AMOUNTS:
                    return value
                if value not in (*NUMBERS, ANY):
                    raise TypeMismatch(
                        "AGG07",
                        f"`{expr_text(aggregate)}`: `{expr_text(aggregate.value or ir.Wild())}` "
                        f"is {type_text(value)}, not a number",
                        "count the matches with `count()`, or combine values in a lattice column",
                    )
                return FLOAT if result == "float" else value
            case "value":
                return value
            case _:
                assert_never(result)

    def element_types(self, type_: ir.Type, each: ir.Each) -> tuple[ir.Type, ...]:
        """Return the types of the items that `each` binds, given the type of its source."""
        text = expr_text(each.source)
        items: tuple[ir.Type, ...]
        if isinstance(type_, ir.Lattice):
            core = expand_named_lattice(type_)
            if core.name in ("SetUnion", "MapUnion"):
                items = core.args
            elif core.name == "Antichain":
                items = (ir.TupleOf(core.args),)
            elif plain_type(type_) != type_:
                return self.element_types(plain_type(type_), each)
            else:
                raise _not_iterable_error(text, type_)
        elif is_optional(type_):
            return self.element_types(plain_type(type_), each)
        elif item := list_item_type(type_):
            pairs = len(each.items) == 2 and isinstance(item, ir.TupleOf)
            items = (item_types(item) or ()) if pairs else (item,)
        elif isinstance(type_, ir.TupleOf):
            first = type_.items[0] if type_.items else ANY
            for item in type_.items[1:]:
                first = join_types(first, item)
            items = (first,)
        elif type_ == ANY:
            items = (ANY,) * len(each.items)
        else:
            raise _not_iterable_error(text, type_)
        if len(items) != len(each.items):
            fix = f"each(k, v, {text})" if len(items) == 2 else f"each(x, {text})"
            raise TypeMismatch(
                "TYP08",
                f"`{text}` is {type_text(type_)}, so `each` needs "
                f"{pluralize(len(items), 'variable')}, not {len(each.items)}",
                f"write `{fix}`",
            )
        return items


def _check_template(template: ir.Expr, values: int) -> None:
    """Refuse a template that is not a constant, or that reads attributes or items of its values."""
    fix = 'write a `{}` for each value: `formatted("{}: {:.2f}", item, price)`'
    if not isinstance(template, ir.Const):
        raise TypeMismatch("LAT03", f"the template `{expr_text(template)}` is not a constant", fix)
    try:
        fields = [piece for piece in Formatter().parse(str(template.value)) if piece[1] is not None]
    except ValueError as error:
        raise TypeMismatch("LAT03", f"the template {expr_text(template)}: {error}", fix) from None
    for place, (_, name, spec, _) in enumerate(fields):
        number = name or str(place)
        if not number.isdecimal() or int(number) >= values or "{" in (spec or ""):
            what = f"the template {expr_text(template)} has no value for `{{{name}}}`"
            raise TypeMismatch("LAT03", what, fix)


def _conversion_hint(left: ir.Type, right: ir.Type) -> str:
    first, second = sorted(type_text(plain_type(type_)) for type_ in (left, right))
    return READ_JSON if DOCUMENT.name in (first, second) else _FIXES.get((first, second), "")


def _not_iterable_error(text: str, type_: ir.Type) -> TypeMismatch:
    return TypeMismatch(
        "TYP07",
        f"`each` cannot range over `{text}`, which is {type_text(type_)}",
        "use a SetUnion, a MapUnion or a tuple",
    )


def _is_set(type_: ir.Type) -> bool:
    return isinstance(type_, ir.Lattice) and type_.name == "SetUnion"


def _has_plain_values(type_: ir.Type) -> bool:
    """Return whether a type is that of a map such as `{k: 1}`, whose values cannot merge."""
    if not isinstance(type_, ir.Lattice) or type_.name != "MapUnion":
        return False
    return not isinstance(type_.args[1], ir.Lattice) or _has_plain_values(type_.args[1])
