"""Rewrites a SELECT so that it computes exactly with Decimals, or refuses it.

Each expression gets a kind.  Where kinds meet, in arithmetic, a comparison, a CASE or a UNION, the
values are converted to one: a float wins over a Decimal, and a Decimal over all else.  A Decimal in
a place that is not known here is an error, so SQLite never takes its bytes for something else.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import IntEnum

from sqlglot import exp
from sqlglot.errors import SqlglotError
from sqlglot.optimizer.qualify import qualify

from bloomish.ir.errors import BloomishError
from bloomish.runtime.inspect.query.sql_scopes import Columns, ScopeWalker, merges_columns
from bloomish.runtime.inspect.query.sqlite_decimals import encode_decimal
from bloomish.runtime.inspect.query.sqlite_dialect import statement_text
from bloomish.runtime.inspect.query.sqlite_functions import function_name


class NumberKind(IntEnum):
    """The kind of number that an expression gives.  Where kinds are mixed, the highest wins."""

    OTHER = 0
    FRACTION = 1
    """A literal such as 0.1.  It is exact unless it meets a float."""
    DECIMAL = 2
    FLOAT = 3


_OF_TYPES = {"Decimal": NumberKind.DECIMAL, "float": NumberKind.FLOAT}
_OPERATORS = {"add": "+", "sub": "-", "mul": "*", "div": "/", "mod": "%"}
_COMPARISONS = {"eq", "neq", "lt", "lte", "gt", "gte", "is", "nullsafeeq", "nullsafeneq"}
_COMPARISONS |= {"between", "in"}
_IN_PYTHON = {"neg", "abs", "sign", "round", "floor", "ceil", "trunc", "sum", "avg"}
_CHOICES = {
    **dict.fromkeys(("paren", "pos", "alias", "window", "filter", "nthvalue"), ("this",)),
    **dict.fromkeys(("lag", "lead", "firstvalue", "lastvalue"), ("this", "default")),
    **dict.fromkeys(("min", "max", "least", "greatest", "coalesce"), ("this", "expressions")),
    "nullif": ("this", "expression"),
    "distinct": ("expressions",),
    "if": ("true", "false"),
}
"""Expressions that give one of their arguments, and the names of those arguments."""
_SORTING = {"count", "ordered", "group", "window"}
_TESTING = {"where", "having", "join", "and", "or", "not", "if"}
_OF_TEXT = {"dpipe", "like", "glob", "length", "substring", "replace", "trim", "lower", "upper"}
_OF_TEXT |= {"groupconcat", "strposition", "concat", "typeof", "quote"}
_OF_FLOATS = {"sqrt", "pow", "exp", "ln", "log", "total", "pi", "julianday", "sin", "cos", "tan"}


def rewrite_for_decimals(tree: exp.Query, types: Mapping[str, Mapping[str, str]]) -> str:
    """Rewrite a statement to call the functions of `sqlite_decimals.py`, or raise BloomishError.

    `types` maps each table to its columns, and each column to the name of its type.
    """
    schema: dict[str, object] = {
        name: dict.fromkeys(column_types, "TEXT") for name, column_types in types.items()
    }
    tree = tree.copy()
    for rows in tree.find_all(exp.Values):  # sqlglot would give the columns other names
        if isinstance(rows.parent, (exp.From, exp.Join)):
            name = exp.to_identifier(rows.alias or None)
            columns = map(exp.to_identifier, _values_column_names(rows))
            rows.set("alias", exp.TableAlias(this=name, columns=[*columns]))
    try:
        tree = qualify(tree, dialect="sqlite", schema=schema, validate_qualify_columns=False)
    except SqlglotError as fault:
        raise BloomishError(
            f"the query cannot be computed exactly: {fault}", fix="name the table of each column"
        ) from None
    tables = {
        table.lower(): [
            (name.lower(), _OF_TYPES.get(of, NumberKind.OTHER)) for name, of in column_types.items()
        ]
        for table, column_types in types.items()
    }
    for table in tree.find_all(exp.Table):
        if isinstance(table.parent, exp.Subquery):
            raise _unsupported_error(table, "write the joins without brackets")
    _DecimalRewriter(tables, NumberKind.OTHER, []).visit_query(tree)
    return statement_text(tree)


def _values_column_names(rows: exp.Values) -> list[str]:
    return [f"column{number}" for number, _ in enumerate(rows.expressions[0].expressions, 1)]


def _unsupported_error(node: exp.Expr, fix: str = "") -> BloomishError:
    what = node.name if isinstance(node, exp.Anonymous) else node.key
    fix = fix or "write `CAST(x AS REAL)` if a float will do, or `CAST(x AS TEXT)` for the digits"
    return BloomishError(
        f"the query cannot be computed exactly: `{what.upper()}` takes no Decimal here",
        fix=fix,
    )


class _DecimalRewriter(ScopeWalker[NumberKind]):
    """Finds the kind of each expression, and converts values where kinds meet."""

    # ---------------------------------------------------------------- queries

    def _visit_compound(self, node: exp.Expr) -> Columns[NumberKind]:
        if isinstance(node, exp.SetOperation):
            left, right = self.visit_query(node.this), self.visit_query(node.expression)
            if len(left) != len(right) and NumberKind.DECIMAL in dict(left + right).values():
                raise _unsupported_error(node, "name the columns instead of `*`")
            names = [name for name, _ in left]
        elif isinstance(node, exp.Values):
            for row in node.expressions:
                for cell in [*row.expressions]:
                    self._visit_result(cell)
            names = _values_column_names(node)
        else:
            raise _unsupported_error(node, "write the joins without brackets")
        return [
            (name, self._unify_kinds(_column_expressions(node, place)))
            for place, name in enumerate(names)
        ]

    def _visit_recursive_table(self, table: exp.CTE) -> None:
        """Find the kinds of a recursive table's columns, by iterating until they stay the same."""
        name = table.alias.lower()
        read = {
            named_table.name.lower()
            for named_table in table.find_all(exp.Table)
            if not named_table.db
        }
        while name in read:
            columns = self._apply_column_aliases(self.visit_query(table.this.copy()), table)
            if columns == self._tables.get(name):
                break
            self._tables[name] = columns

    def _visit_result(self, cell: exp.Expr) -> NumberKind:
        return self._unify_kinds([self._visit_expression(cell)])

    def _visit_join(self, join: exp.Join, columns: Columns[NumberKind]) -> None:
        if merges_columns(join) and NumberKind.DECIMAL in dict(columns).values():
            raise _unsupported_error(join, "write the condition with ON")
        if condition := join.args.get("on"):
            self._convert_argument(self._visit_expression(condition), join)

    def _visit_table_function(self, call: exp.Expr) -> Columns[NumberKind]:
        self._visit_expression(call)
        return []

    # ------------------------------------------------------------ expressions

    def _visit_expression(self, node: exp.Expr) -> exp.Expr:
        if isinstance(node, exp.Column):
            return self._annotate(node, self._resolve_column(node))
        if node.is_number:
            return self._annotate(node, _literal_kind(node))
        if isinstance(node, (exp.Query, exp.Values)):
            kinds = [kind for _, kind in self.visit_query(node)]
            if isinstance(node.parent, exp.Exists):
                return node
            if len(kinds) > 1 and NumberKind.DECIMAL in kinds:
                raise _unsupported_error(node, "compare one column at a time, or use EXISTS")
            return self._annotate(node, kinds[0] if len(kinds) == 1 else NumberKind.OTHER)
        parts = [self._visit_expression(part) for part in [*node.iter_expressions()]]
        name = function_name(node)
        if name in _OPERATORS or name in _IN_PYTHON:
            return self._rewrite_operation(node, name, parts)
        if isinstance(node, exp.Cast):
            return self._rewrite_cast(node)
        if name in _COMPARISONS:
            self._rewrite_comparison(node, parts)
            return node
        if isinstance(node, exp.Case):
            return self._rewrite_case(node)
        if isinstance(node, exp.Tuple) and node.parent and node.parent.key in _COMPARISONS:
            return node
        if name in ("if", "distinct") and not _is_value(node):
            return node
        if isinstance(node, exp.Window):
            self._check_frame(node)
            if total := self._rewrite_empty_frame_total(node):
                return total
        chosen = [part for part in parts if part.arg_key in _CHOICES.get(name, ())]
        for part in [part for part in parts if part.arg_key not in _CHOICES.get(name, ())]:
            self._convert_argument(part, node)
        return self._annotate(
            node, NumberKind.FLOAT if name in _OF_FLOATS else self._unify_kinds(chosen)
        )

    def _replace_with_call(
        self, name: str, node: exp.Expr, kind: NumberKind, *arguments: exp.Expr
    ) -> exp.Expr:
        """Replace `node` by a call of a function of `sqlite_decimals.py`.

        Without `arguments`, the call gets `node` as its only argument.
        """
        call = exp.Anonymous(this=f"decimal_{name}")
        node.replace(call)
        call.set("expressions", [*arguments] or [node])
        return self._annotate(call, kind)

    def _convert_to_kind(self, node: exp.Expr, kind: NumberKind) -> exp.Expr:
        """Rewrite an expression so that its result has this `kind`: a Decimal or a float."""
        old = self._annotation_of(node)
        if isinstance(node, exp.Alias) and old != kind:
            self._convert_to_kind(node.this, kind)
        elif kind == NumberKind.DECIMAL and old == NumberKind.FRACTION:
            return self._replace_with_call("of", node, kind, exp.Literal.string(str(node.to_py())))
        elif kind == NumberKind.DECIMAL != old and not isinstance(node, exp.Null):
            if node.is_star:
                raise _unsupported_error(node, "name the columns instead of `*`")
            return self._replace_with_call("of", node, kind)
        elif kind == NumberKind.FLOAT and old == NumberKind.DECIMAL:
            return self._replace_with_call("float", node, kind)
        return self._annotate(node, kind)

    def _unify_kinds(self, nodes: Sequence[exp.Expr]) -> NumberKind:
        """Convert expressions to one kind, and return it."""
        kind = max(map(self._annotation_of, nodes), default=NumberKind.OTHER)
        kind = NumberKind.DECIMAL if kind == NumberKind.FRACTION else kind
        for node in nodes:
            self._convert_to_kind(node, kind)
        return kind

    def _convert_argument(self, part: exp.Expr, node: exp.Expr) -> None:
        """Convert `part`, a Decimal argument of `node`, to the form that `node` needs.

        That is a truth value, a text or a float.  Refuse an expression that is not known here.
        """
        name = function_name(node)
        if self._annotation_of(part) != NumberKind.DECIMAL or name in _SORTING:
            return
        if isinstance(part, (exp.Distinct, exp.Order)):
            (part,) = part.expressions if isinstance(part, exp.Distinct) else [part.this]
        if name in _TESTING:
            self._replace_with_call("is_true", part, NumberKind.OTHER)
        elif name in _OF_TEXT or name.startswith("json"):
            self._replace_with_call("text", part, NumberKind.OTHER)
        elif name in _OF_FLOATS:
            self._convert_to_kind(part, NumberKind.FLOAT)
        else:
            raise _unsupported_error(node)

    def _rewrite_operation(self, node: exp.Expr, name: str, parts: Sequence[exp.Expr]) -> exp.Expr:
        if name in _OPERATORS:
            if (kind := self._unify_kinds(parts)) != NumberKind.DECIMAL:
                return self._annotate(node, kind)
            op = exp.Literal.string(_OPERATORS[name])
            return self._replace_with_call("arithmetic", node, kind, op, *node.iter_expressions())
        for places in parts[1:]:
            self._convert_argument(places, node)
        if (kind := self._unify_kinds(parts[:1])) != NumberKind.DECIMAL:
            return self._annotate(node, NumberKind.FLOAT if name == "avg" else kind)
        arguments = node.iter_expressions()
        return self._replace_with_call(
            name, node, NumberKind.OTHER if name == "sign" else kind, *arguments
        )

    def _rewrite_cast(self, node: exp.Cast) -> exp.Expr:
        value = node.this
        target = node.to
        if target.is_type("DECIMAL"):
            value = self._convert_to_kind(value, NumberKind.DECIMAL)
            scale = target.expressions[1:]
            if scale:
                return self._replace_with_call(
                    "round", node, NumberKind.DECIMAL, value, scale[0].this
                )
            return self._replace_with_call("of", node, NumberKind.DECIMAL, value)
        is_float = target.is_type(*exp.DataType.FLOAT_TYPES)
        if self._annotation_of(value) == NumberKind.DECIMAL:
            if is_float:
                self._convert_to_kind(value, NumberKind.FLOAT)
            elif target.is_type(*exp.DataType.INTEGER_TYPES):
                self._replace_with_call("int", value, NumberKind.OTHER)
            elif target.is_type(*exp.DataType.TEXT_TYPES):
                self._replace_with_call("text", value, NumberKind.OTHER)
            else:
                raise _unsupported_error(node)
        return self._annotate(node, NumberKind.FLOAT if is_float else NumberKind.OTHER)

    def _rewrite_case(self, node: exp.Case) -> exp.Expr:
        branches = node.args["ifs"]
        if node.this is None:
            for branch in branches:
                self._convert_argument(branch.this, branch)
        else:
            self._rewrite_comparison(node, [node.this, *(branch.this for branch in branches)])
        results = [*(branch.args["true"] for branch in branches), node.args.get("default")]
        return self._annotate(
            node, self._unify_kinds([result for result in results if result is not None])
        )

    def _rewrite_comparison(self, node: exp.Expr, parts: Sequence[exp.Expr]) -> None:
        if isinstance(node, exp.Is) and isinstance(node.expression, exp.Boolean):
            return self._convert_argument(node.this, exp.Not())
        if all(isinstance(part, exp.Tuple) for part in parts):
            for column in [*zip(*(part.expressions for part in parts), strict=True)]:
                self._rewrite_comparison(node, column)
            return None
        inner = [cell for part in parts if isinstance(part, exp.Tuple) for cell in part.expressions]
        if NumberKind.DECIMAL in map(self._annotation_of, inner):
            raise _unsupported_error(node, "compare one column at a time, or use EXISTS")
        if isinstance(node, exp.In) and node.args.get("field"):
            name = node.args["field"].name.lower()
            if NumberKind.DECIMAL in (
                self._annotation_of(node.this),
                *dict(self._tables.get(name, ())).values(),
            ):
                raise _unsupported_error(node, f"write `IN (SELECT ... FROM {name})`")
        if NumberKind.DECIMAL in map(self._annotation_of, parts):
            if isinstance(node, exp.In) and (query := node.args.get("query")):
                parts = [node.this, *_column_expressions(query, 0)]
            self._unify_kinds(parts)
        return None

    def _rewrite_empty_frame_total(self, node: exp.Window) -> exp.Expr | None:
        """Let SQLite collect the numbers of a sum or an average whose frame may be empty.

        Python's `sqlite3` crashes if a window function has to answer before its first row.
        """
        is_filtered = isinstance(node.this, exp.Filter)
        call = node.this.this if is_filtered else node.this
        if call.name not in ("decimal_sum", "decimal_avg") or not isinstance(call, exp.Anonymous):
            return None
        if not (is_filtered or any(map(_may_be_empty, node.root().find_all(exp.WindowSpec)))):
            return None
        numbers = exp.Anonymous(this="decimal_text", expressions=call.expressions)
        call.replace(exp.GroupConcat(this=numbers))
        return self._replace_with_call(
            f"{call.name.removeprefix('decimal_')}_of", node, NumberKind.DECIMAL
        )

    def _check_frame(self, node: exp.Window) -> None:
        """Refuse a window whose RANGE frame has an offset, if it is sorted by Decimals."""
        frame = node.args.get("spec")
        order = node.args.get("order")
        if frame and frame.text("kind").upper() == "RANGE" and frame.find(exp.Literal):
            keys: Iterable[exp.Expr] = order.expressions if order else ()
            if not keys or any(self._annotation_of(key.this) == NumberKind.DECIMAL for key in keys):
                raise _unsupported_error(
                    node, "order by `CAST(x AS REAL)` in the window that has the RANGE"
                )


def _may_be_empty(frame: exp.WindowSpec) -> bool:
    start, end = (frame.text(side).upper() for side in ("start_side", "end_side"))
    return start == "FOLLOWING" or end == "PRECEDING" or bool(frame.args.get("exclude"))


def _literal_kind(node: exp.Expr) -> NumberKind:
    number = node.to_py()
    if isinstance(number, int) and abs(number) < 2**63:
        return NumberKind.OTHER
    try:
        encode_decimal(number)
    except ValueError:
        return NumberKind.FLOAT
    return NumberKind.FRACTION


def _is_value(node: exp.Expr) -> bool:
    """Return whether an `If` or a `Distinct` is a value, and not syntax of CASE or SELECT."""
    return node.arg_key not in ("ifs", "distinct")


def _column_expressions(query: exp.Expr, place: int) -> list[exp.Expr]:
    """Return the expressions that fill one column of a query."""
    if isinstance(query, exp.Subquery):
        return _column_expressions(query.this, place)
    if isinstance(query, exp.SetOperation):
        return _column_expressions(query.this, place) + _column_expressions(query.expression, place)
    if isinstance(query, exp.Values):
        return [row.expressions[place] for row in query.expressions]
    if any(isinstance(cell, (exp.Star, exp.Column)) and cell.is_star for cell in query.expressions):
        raise _unsupported_error(query, "name the columns instead of `*`")
    return [query.expressions[place]]
