"""Rewrites a SELECT so that its values keep the types of their columns, or refuses it.

SQLite compares any two values, so `active != 'true'` holds for every row.  It also forgets a
collation behind a function, and adds times by their first digits.  Here each expression gets a
type.  A constant is read as a cell of the type that it meets, a computed time gets its collation,
and casts and arithmetic on times call the functions of `sqlite_types.py`.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress

from sqlglot import exp

from bloomish import ir
from bloomish.ir.errors import BloomishError, Message
from bloomish.ir.scalars import ARITHMETIC
from bloomish.ir.text import type_text
from bloomish.lattices.values import Values
from bloomish.runtime.input.cell_parsing import NumberParser, cell_parser
from bloomish.runtime.inspect.query.sql_scopes import ANY_COLUMNS, Columns, ScopeWalker
from bloomish.runtime.inspect.query.sqlite_functions import (
    CAST_FROM,
    OF_TEXT,
    RESULTS,
    accepts_argument,
    cast_target,
    function_name,
    json_path_type,
)
from bloomish.runtime.inspect.query.sqlite_types import (
    PREFIX,
    ExpressionType,
    is_whole_days,
    non_null_type,
    parse_value,
    sql_type,
    sqlite_converter,
)

_TIMES = {"date", "datetime", "timedelta"}
_COLLATED = {*_TIMES, "UUID"}
_NO_NUMBERS = {*_COLLATED, "bytes", ""}
"""The types whose values SQLite would read as a number by their first digits."""
_NUMBERS = {"int", "float", "Decimal"}
_TEXTS = {"str", "Address"}
_WIDENING = ["int", "Decimal", "float"]
_OPERATORS = {"add": "+", "sub": "-", "mul": "*", "div": "/", "mod": "%"}
_EQUALITIES = {"eq", "neq", "is", "nullsafeeq", "nullsafeneq", "in", "nullif", "case"}
_ORDERINGS = {"lt", "lte", "gt", "gte", "between"}
_PASSING = {
    "paren", "alias", "window", "filter", "firstvalue", "lastvalue", "nthvalue", "nullif",
    "collate", "tsordstotimestamp",
}  # fmt: skip
"""Expressions that give their first argument."""
_CHOICES = {"min", "max", "least", "greatest", "coalesce", "lag", "lead", "distinct", "if"}
_CAST_NAMES = {"date": "DATE", "datetime": "TIMESTAMP", "timedelta": "INTERVAL", "bool": "BOOLEAN"}
_OF_JSON_EACH = ("key", "value", "type", "atom", "id", "parent", "fullkey", "path")


class TypeRewriter(ScopeWalker[ExpressionType | None]):
    """Rewrites a query in place.  `columns` are those of its answer."""

    def __init__(
        self, tree: exp.Query, tables: Mapping[str, ir.Collection], values: Values
    ) -> None:
        columns = {
            name.lower(): [(column.name.lower(), _column_type(column)) for column in table.columns]
            for name, table in tables.items()
        }
        super().__init__(columns, None, [(ANY_COLUMNS, None)])
        self._values = values
        own = {cte.alias.lower() for cte in tree.find_all(exp.CTE)}
        named = {table.name.lower() for table in tree.find_all(exp.Table) if table.name}
        self._has_unknown_tables = bool(named - own - columns.keys())
        self.has_changed = False
        self.warnings: list[str] = []
        self.columns = self.visit_query(tree)

    # ---------------------------------------------------------------- queries

    def _visit_recursive_table(self, table: exp.CTE) -> None:
        if isinstance(table.this, exp.SetOperation):  # a recursion begins with its first part
            first = self.visit_query(table.this.this.copy())
            self._tables.setdefault(table.alias.lower(), self._apply_column_aliases(first, table))

    def _visit_compound(self, node: exp.Expr) -> Columns[ExpressionType | None]:
        if isinstance(node, exp.Values):
            rows = [[*map(self._visit_result, [*row.expressions])] for row in node.expressions]
            columns = enumerate(zip(*rows, strict=False), 1)
            return [(f"column{number}", _common_type(types)) for number, types in columns]
        if not isinstance(node, exp.SetOperation):
            return []
        sides = self.visit_query(node.this), self.visit_query(node.expression)
        return [(name, _common_type([a, b])) for (name, a), (_, b) in zip(*sides, strict=False)]

    def _visit_table_function(self, call: exp.Expr) -> Columns[ExpressionType | None]:
        parts = [self._visit_expression(part) for part in [*call.iter_expressions()]]
        if function_name(call) not in ("json_each", "json_tree"):
            return []
        is_flat = function_name(call) == "json_each" and len(parts) == 1
        item = json_path_type(self._annotation_of(parts[0]), None) if is_flat else None
        return [(name, item if name == "value" else None) for name in _OF_JSON_EACH]

    # ------------------------------------------------------------ expressions

    def _replace(self, old: exp.Expr, new: exp.Expr, typed: ExpressionType | None) -> exp.Expr:
        self.has_changed = True
        old.replace(new)
        return self._annotate(new, typed)

    def _visit_expression(self, node: exp.Expr) -> exp.Expr:
        if isinstance(node, exp.Column):
            if self._is_unknown_quoted(node):
                return self._quoted_text(node)
            return self._annotate(node, self._resolve_column(node))
        if isinstance(node, exp.Paren) and _is_constant(constant := node.unnest()):
            if not constant.is_number:  # a number may need its brackets: `- (-1)`
                node.replace(constant)
                return constant
        # sqlglot reads the 'now' of `strftime` as a time with a zone, and writes only that back.
        if _is_constant(node) or isinstance(node, exp.AtTimeZone):
            return node
        if isinstance(node, (exp.Select, exp.Subquery, exp.SetOperation, exp.Values)):
            columns = self.visit_query(node)
            self._annotate(node, columns[0][1] if len(columns) == 1 else None)
            is_a_list = node.arg_key == "query" or isinstance(node.parent, exp.Exists)
            return node if is_a_list else self._add_collation(node)
        parts = [self._visit_expression(part) for part in [*node.iter_expressions()]]
        name = function_name(node)
        if isinstance(node, exp.Cast):
            return self._rewrite_cast(node)
        if isinstance(node, exp.If) and node.parent and node.parent.args.get("this"):
            if node.arg_key == "ifs":  # the WHEN of `CASE x` has a value, and no condition
                return node
        if isinstance(node, exp.Case):
            branches = node.args["ifs"]
            if node.this is not None:
                self._rewrite_comparison(name, [node.this, *(branch.this for branch in branches)])
            results = [*(branch.args["true"] for branch in branches), node.args.get("default")]
            return self._add_collation(
                self._annotate(node, self._branch_type([*filter(None, results)]))
            )
        if name in _EQUALITIES or name in _ORDERINGS:
            if not (isinstance(node, exp.Is) and isinstance(node.expression, exp.Boolean)):
                self._rewrite_comparison(name, parts)
        if name in _OPERATORS and not isinstance(node, exp.Anonymous):
            return self._rewrite_arithmetic(node, _OPERATORS[name], parts)
        if name in ("sum", "avg", "total", "neg", "abs") and parts:
            return self._rewrite_sum_or_negation(node, name, parts[0])
        self._check_arguments(node)
        self._check_pattern(node)
        if name == "time_shift":
            return self._add_collation(self._annotate(node, self._interval_result_type(*parts)))
        if isinstance(node, exp.JSONExtractScalar):
            self._annotate(node, json_path_type(self._annotation_of(node.this), node.expression))
        elif name in _PASSING:
            self._annotate(node, self._annotation_of(node.this))
        elif name in _CHOICES and node.arg_key != "ifs":
            tested = {"if": "this", "lag": "offset", "lead": "offset"}.get(name)
            self._annotate(
                node, self._branch_type([part for part in parts if part.arg_key != tested])
            )
        elif name == "substring" and self._number_or_type(parts[0]) == "bytes":
            self._annotate(node, _plain_type("bytes"))
        elif name in RESULTS:
            self._annotate(node, _result_type(RESULTS[name]))
        is_syntax = name in ("alias", "paren", "distinct", "tsordstotimestamp")
        return node if is_syntax else self._add_collation(node)

    def _add_collation(self, node: exp.Expr, by: str = "") -> exp.Expr:
        """Add a COLLATE clause, so that a computed value is compared in the order of its type."""
        typed = self._annotation_of(node)
        is_part = node.arg_key == "this" and isinstance(node.parent, (exp.Window, exp.Filter))
        if typed is None or typed.name not in _COLLATED or is_part:
            return node
        collated = exp.Collate(expression=exp.Var(this=by or typed.name))
        self._replace(node, collated, typed)
        collated.set("this", exp.Paren(this=node))
        return collated

    def _branch_type(self, parts: Sequence[exp.Expr]) -> ExpressionType | None:
        """Return the type of an expression, such as CASE, whose result is one of `parts`."""
        typed = _common_type(
            [self._annotation_of(part) for part in parts if not _is_constant(part)]
        )
        if typed is None:
            return None
        for part in parts:
            if not _is_constant(part) or isinstance(part, exp.Null):
                continue
            try:
                constant = self._convert_constant(part, typed)
            except ValueError:
                typed = typed._replace(mixed=True)
            else:
                if constant != part and typed.name not in _TEXTS:
                    self._replace(part, constant, typed)
                elif constant != part:  # `coalesce(name, 0)` gives the number 0, not a text
                    typed = typed._replace(mixed=True)
        return typed

    # ----------------------------------------------------------- quoted names

    def _is_unknown_quoted(self, node: exp.Expr) -> bool:
        """Return whether SQLite would take a name for a text, because no column has that name."""
        if not isinstance(node, exp.Column) or node.table or not node.this.args.get("quoted"):
            return False
        return not self._is_in_scope(node.name.lower()) and not self._has_unknown_tables

    def _quoted_text(self, node: exp.Column) -> exp.Expr:
        """Read a quoted name as a text if it is compared with a column.  Otherwise refuse it."""
        text = exp.Literal.string(node.name)
        test = node.parent
        while isinstance(test, (exp.Paren, exp.Tuple)):
            test = test.parent
        if isinstance(test, exp.If) and node.arg_key == "this" and test.arg_key == "ifs":
            test = test.parent and test.parent.this
        elif not isinstance(test, exp.Predicate):
            test = None
        others = test.find_all(exp.Column) if test else ()
        if all(map(self._is_unknown_quoted, others)):
            raise _query_error(
                f"no such column: {node.name}",
                f"correct the name, or write a text in single quotes: {text.sql('sqlite')}",
            )
        self.warnings.append(
            f"{node.sql('sqlite')} is no column, so it is read as a text\n"
            f"  help: write a text in single quotes: {text.sql('sqlite')}"
        )
        return self._replace(node, text, None)

    # ---------------------------------------------------- casts and functions

    def _rewrite_cast(self, node: exp.Cast) -> exp.Expr:
        value = node.this
        target = cast_target(node)
        typed = self._annotation_of(value)
        source = self._number_or_type(value)
        if target == "str":
            if source == "bool":
                self._spell_out_bool(value)
            self.has_changed |= source in _NO_NUMBERS  # for SQLite, `STRING` names a number
            return node
        if isinstance(value, exp.Null):
            return node
        if (typed or source or not target) and source not in CAST_FROM[target]:
            why = (
                f"it takes {_describe_expression(value, typed)}"
                if typed and target
                else "no such cast exists"
            )
            raise _query_error(
                f"`{_short_sql(node)}` cannot be computed: {why}",
                "cast to TEXT, or use a function such as `strftime`, `unixepoch` or `json_extract`",
            )
        if target not in _COLLATED and target != "bool":
            return self._annotate(node, _plain_type(target) if target else None)
        call = exp.Anonymous(this="cast_to")
        self._replace(node, call, _plain_type(target))
        call.set("expressions", [exp.Literal.string(target), value])
        return self._add_collation(call)

    def _check_arguments(self, node: exp.Expr) -> None:
        """Refuse an argument whose type the function would lose.  Give bools their text."""
        for part in [*node.iter_expressions()]:
            if (typed := self._annotation_of(part)) is None:
                continue
            if typed.name == "bool" and function_name(node) in OF_TEXT:
                self._spell_out_bool(part)
            elif typed.name in _NO_NUMBERS and not accepts_argument(node, part, typed.name):
                raise _query_error(
                    f"`{_short_sql(node)}` cannot be computed: it takes "
                    f"{_describe_expression(part, typed)}",
                    "compare the value, or convert it with `strftime`, `unixepoch` or a CAST",
                )
        frame = node.args.get("spec")
        order = node.args.get("order")
        if frame and order and frame.text("kind").upper() == "RANGE" and frame.find(exp.Literal):
            if self._number_or_type(order.expressions[0].this) in _COLLATED:
                raise _query_error(
                    f"`{_short_sql(frame)}` cannot be computed: a RANGE counts in numbers",
                    "order the window by `julianday(x)` for days, or by `unixepoch(x)` for seconds",
                )

    def _check_pattern(self, node: exp.Expr) -> None:
        """Warn of a pattern whose backslash would be an escape in PostgreSQL."""
        if isinstance(node, exp.Like) and not node.find_ancestor(exp.Escape):
            pattern = node.expression
            if pattern.is_string and ("\\%" in pattern.name or "\\_" in pattern.name):
                self.warnings.append(
                    f"in {pattern.sql('sqlite')}, the backslash is an ordinary character\n"
                    "  help: to match a % or a _ itself, add ESCAPE '\\' after the pattern"
                )

    def _spell_out_bool(self, value: exp.Expr) -> None:
        """Replace a bool by 'true' or 'false'."""
        typed = self._annotation_of(value)
        if typed and not typed.mixed:
            words = exp.case().when("1", "'true'").when("0", "'false'")
            self._replace(value, words, _result_type("str"))
            words.set("this", exp.Paren(this=value))

    def _interval_result_type(
        self, time: exp.Expr, number: exp.Expr, unit: exp.Expr
    ) -> ExpressionType:
        """Return the type of a time plus an `INTERVAL`."""
        is_date = self._number_or_type(time) == "date"
        return _plain_type(
            "date" if is_date and is_whole_days(number.to_py(), unit.name) else "datetime"
        )

    # ------------------------------------------------------------ comparisons

    def _rewrite_comparison(self, name: str, parts: Sequence[exp.Expr]) -> None:
        if all(isinstance(part, exp.Tuple) for part in parts):
            for column in [*zip(*(part.expressions for part in parts), strict=False)]:
                self._rewrite_comparison(name, column)
            return
        typed = [(part, found) for part in parts if (found := self._annotation_of(part))]
        if not typed:
            return
        self._check_computed_text(parts)
        first, wanted = typed[0]
        for part, other in typed[1:]:
            if {wanted.name, other.name} == {"date", "datetime"}:
                self._add_collation(first, "datetime")
                break
            if not (wanted.mixed or other.mixed or _are_comparable(wanted.name, other.name)):
                raise _query_error(
                    f"{_describe_expression(first, wanted)} cannot be compared with "
                    f"{_describe_expression(part, other)}",
                    "put a constant into single quotes, or convert one side with a function",
                )
        for part in filter(_is_constant, parts):
            self._rewrite_compared_constant(part, first, wanted, name in _EQUALITIES)
        self._compare_texts_as_times(typed, name in _EQUALITIES)

    def _check_computed_text(self, parts: Sequence[exp.Expr]) -> None:
        """Refuse a test such as `strftime('%Y', at) > 2030`, which holds for every row."""
        for text in parts:
            if (typed := self._annotation_of(text)) and typed.is_computed_text and not typed.mixed:
                for part in parts:
                    if self._number_or_type(part) not in _NUMBERS:
                        continue
                    # Beside a column of numbers, SQLite converts the text.
                    if not isinstance(part, (exp.Column, exp.Cast)):
                        raise _query_error(
                            f"{_describe_expression(text, typed)} cannot be compared with the "
                            f"number `{_short_sql(part)}`",
                            "convert the text with `CAST(x AS INTEGER)` or `CAST(x AS DECIMAL)`",
                        )

    def _compare_texts_as_times(
        self, parts: Sequence[tuple[exp.Expr, ExpressionType]], is_equality: bool
    ) -> None:
        """Let the type of a time decide a comparison with a text that is no constant."""
        time = next((typed for _, typed in parts if typed.name in _COLLATED), None)
        if time is None:
            return
        for part, typed in parts:
            if typed.name not in _TEXTS or part.arg_key == "query":
                continue
            if typed.is_computed_text and time.name in _TIMES and not (is_equality or time.mixed):
                call = self._replace(part, exp.Anonymous(this="time_bound"), time)
                call.set("expressions", [exp.Literal.string(time.name), part])
                part = call
            self._add_collation(self._annotate(part, time))

    def _rewrite_compared_constant(
        self, part: exp.Expr, other: exp.Expr, typed: ExpressionType, is_equality: bool
    ) -> None:
        if isinstance(part, exp.Null):
            return
        if not is_equality:
            text = _constant_text(part)
            if typed.name in ("date", "datetime") and PREFIX.fullmatch(text):
                self._replace(part, exp.Literal.string(text.replace(" ", "T")), None)
                return
            if (
                typed.name == "date"
                and parse_value("datetime", text)
                and not parse_value("date", text)
            ):
                self._add_collation(other, "datetime")
                return
            if not typed.name:  # JSON is ordered as a text
                return
            if getattr(typed.type, "choices", ()):  # a bound need not be one of the choices
                typed = _plain_type(typed.name)
        try:
            constant = self._convert_constant(part, typed)
        except ValueError as fault:
            if typed.mixed:
                return
            why = Message.of(fault)
            raise _query_error(
                f"{_describe_expression(other, typed)} cannot be compared with "
                f"{part.sql('sqlite')}: {why.what}",
                why.fix or "write the value as in a file for `bloomish load`",
            ) from None
        if constant != part and not (typed.mixed and typed.name in _TEXTS):
            self._replace(part, constant, typed)

    def _convert_constant(self, node: exp.Expr, typed: ExpressionType) -> exp.Expr:
        """Return a constant in SQLite's form of the type `typed`.  Raise ValueError."""
        name = typed.name
        text = _constant_text(node)
        is_free = not getattr(typed.type, "choices", ())
        if name in _NUMBERS and is_free and not node.is_string:
            return node
        if name in _TEXTS and is_free:
            return exp.Literal.string(text) if node.is_number else node
        if name == "Decimal":
            return exp.Literal.string(str(NumberParser().parse_decimal(text)))
        if name == "bytes" and isinstance(node, exp.HexString):
            return node
        type_ = ir.Plain("float") if name == "int" and is_free and "." in text else typed.type
        value = self._parse_cell(text, type_)
        if form := sqlite_converter(type_):
            value = form(value)
        if isinstance(value, bytes):
            return exp.HexString(this=value.hex())
        return exp.Literal.number("9e999") if value == float("inf") else exp.convert(value)

    def _parse_cell(self, text: str, type_: ir.Type) -> object:
        parse = cell_parser(ir.Column("", type_), NumberParser())
        if sql_type(type_) == "datetime":
            for zone in ("Z", "T00:00Z"):
                with suppress(ValueError):
                    return parse(text + zone)
        return self._values.conform_value(parse(text), type_)

    # ------------------------------------------------------------- arithmetic

    def _number_or_type(self, node: exp.Expr) -> str:
        if node.is_number:
            return "int" if node.is_int else "float"
        return typed.name if (typed := self._annotation_of(node)) else ""

    def _rewrite_arithmetic(self, node: exp.Expr, op: str, parts: Sequence[exp.Expr]) -> exp.Expr:
        names = [*map(self._number_or_type, parts)]
        if _COLLATED.isdisjoint(names) or len(parts) != 2:
            self._check_arguments(node)
            is_known = _NUMBERS.issuperset(names)
            return self._annotate(
                node, _plain_type(max(names, key=_WIDENING.index) if is_known else "float")
            )
        for at, part in enumerate(parts):
            if part.is_string:
                kind = "timedelta" if parse_value("timedelta", part.name) else names[1 - at]
                names[at] = kind
        result = ARITHMETIC.get((names[0], op, names[1]))
        if result is None:
            raise _query_error(
                f"`{_short_sql(node)}` cannot be computed: it takes "
                f"{' and '.join(name or 'an unknown type' for name in names)}",
                "add a duration such as 'P1D' to a time, or use `date`, `datetime` or `julianday`",
            )
        left, right = (
            (exp.Literal.string(name), part) for name, part in zip(names, parts, strict=True)
        )
        call = exp.Anonymous(this="time_arithmetic")
        self._replace(node, call, _plain_type(result))
        call.set("expressions", [exp.Literal.string(op), *left, *right])
        return self._add_collation(call)

    def _rewrite_sum_or_negation(self, node: exp.Expr, name: str, part: exp.Expr) -> exp.Expr:
        """Rewrite a sum, an average or a change of sign."""
        typed = self._annotation_of(part)
        if typed is None or typed.name not in _COLLATED:
            self._check_arguments(node)
            return self._annotate(node, _plain_type("float"))
        is_windowed = isinstance(node.parent, (exp.Window, exp.Filter)) and node.arg_key == "this"
        if typed.name != "timedelta" or name not in ("sum", "avg") or is_windowed:
            raise _query_error(
                f"`{_short_sql(node)}` cannot be computed: it takes a {typed.name}",
                "only durations have a `sum` and an `avg`, and only without OVER and FILTER",
            )
        call = exp.Anonymous(this="time_total")
        self._replace(node, call, typed)
        call.set("expressions", [exp.Literal.string(name), exp.GroupConcat(this=part)])
        return self._add_collation(call)


def _plain_type(name: str) -> ExpressionType:
    return ExpressionType(ir.Plain(name))


def _result_type(name: str) -> ExpressionType:
    return ExpressionType(ir.Plain(name), is_computed_text=name == "str")


def _column_type(column: ir.Column) -> ExpressionType | None:
    return None if sql_type(column.type) == "Any" else ExpressionType(non_null_type(column.type))


def _common_type(types: Sequence[ExpressionType | None]) -> ExpressionType | None:
    """Return the type of an expression that gives a value of one of these types."""
    known = [typed_value for typed_value in types if typed_value]
    if not known:
        return None
    mixed = len(known) < len(types) or any(typed_value.mixed for typed_value in known)
    names = {typed_value.name for typed_value in known}
    if len({typed_value.type for typed_value in known}) == 1:
        return ExpressionType(
            known[0].type, mixed, all(typed_value.is_computed_text for typed_value in known)
        )
    if names == {"date", "datetime"} or names <= _NUMBERS or (len(names) == 1 and "" not in names):
        widest = max(names, key=_WIDENING.index) if names <= _NUMBERS else max(names)
        return _plain_type(widest)._replace(mixed=mixed)
    return (
        ExpressionType(ir.Plain(max(times)), mixed=True) if (times := names & _COLLATED) else None
    )


def _are_comparable(first: str, second: str) -> bool:
    """Return whether SQLite compares these types correctly.  Text compares with any type."""
    names = {first, second}
    return first == second or names <= {*_NUMBERS, "bool"} or not names.isdisjoint(_TEXTS)


def _is_constant(node: exp.Expr) -> bool:
    return node.is_number or isinstance(node, (exp.Literal, exp.Boolean, exp.Null, exp.HexString))


def _constant_text(constant: exp.Expr) -> str:
    return constant.name if constant.is_string else constant.sql()


def _short_sql(node: exp.Expr) -> str:
    def as_written(part: exp.Expr) -> exp.Expr:
        while isinstance(part, exp.Collate):
            part = part.this.unnest()
        if function_name(part) == "cast_to":
            type_, value = part.expressions
            return exp.Var(
                this=f"CAST({_short_sql(value)} AS {_CAST_NAMES.get(type_.name, 'UUID')})"
            )
        if isinstance(part, exp.Cast):
            return exp.Var(this=f"CAST({_short_sql(part.this)} AS {part.to.sql()})")
        return part

    return node.transform(as_written).sql("sqlite")[:60]


def _describe_expression(node: exp.Expr, typed: ExpressionType) -> str:
    return f"`{_short_sql(node)}` ({type_text(typed.type)})"


def _query_error(what: str, fix: str) -> BloomishError:
    return BloomishError(what, fix=fix)
