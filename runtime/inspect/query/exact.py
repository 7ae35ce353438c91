"""Rewrites a SELECT so that it computes exactly with Decimals, or refuses it.

Each expression gets a kind.  Where kinds meet, in arithmetic, a comparison, a CASE or a UNION, the
values are converted to one: a float wins over a Decimal, and a Decimal over all else.  A Decimal in
a place that is not known here is an error, so SQLite never takes its bytes for something else.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from enum import IntEnum

from sqlglot import exp
from sqlglot.errors import SqlglotError
from sqlglot.optimizer.qualify import qualify

from bloomish.ir.errors import BloomishError
from bloomish.runtime.inspect.query.decimals import encoded
from bloomish.runtime.inspect.query.dialect import text_of
from bloomish.runtime.inspect.query.functions import name_of
from bloomish.runtime.inspect.query.scopes import Columns, Walker, merges_columns


class Kind(IntEnum):
    """The kind of number that an expression gives.  Where kinds are mixed, the highest wins."""

    OTHER = 0
    FRACTION = 1
    """A literal such as 0.1.  It is exact unless it meets a float."""
    DECIMAL = 2
    FLOAT = 3


_OF_TYPES = {"Decimal": Kind.DECIMAL, "float": Kind.FLOAT}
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


def exact(tree: exp.Query, types: Mapping[str, Mapping[str, str]]) -> str:
    """Rewrite a statement to call the functions of `decimals.py`, or raise BloomishError.

    `types` maps each table to its columns, and each column to the name of its type.
    """
    schema: dict[str, object] = {
        name: dict.fromkeys(column_types, "TEXT") for name, column_types in types.items()
    }
    tree = tree.copy()
    for rows in tree.find_all(exp.Values):  # sqlglot would give the columns other names
        if isinstance(rows.parent, (exp.From, exp.Join)):
            name = exp.to_identifier(rows.alias or None)
            columns = map(exp.to_identifier, _names(rows))
            rows.set("alias", exp.TableAlias(this=name, columns=[*columns]))
    try:
        tree = qualify(tree, dialect="sqlite", schema=schema, validate_qualify_columns=False)
    except SqlglotError as fault:
        raise BloomishError(
            f"the query cannot be computed exactly: {fault}", cure="name the table of each column"
        ) from None
    tables = {
        table.lower(): [
            (name.lower(), _OF_TYPES.get(of, Kind.OTHER)) for name, of in column_types.items()
        ]
        for table, column_types in types.items()
    }
    for table in tree.find_all(exp.Table):
        if isinstance(table.parent, exp.Subquery):
            raise _refuse(table, "write the joins without brackets")
    _Exact(tables, Kind.OTHER, []).query(tree)
    return text_of(tree)


def _names(rows: exp.Values) -> list[str]:
    return [f"column{number}" for number, _ in enumerate(rows.expressions[0].expressions, 1)]


def _refuse(node: exp.Expr, fix: str = "") -> BloomishError:
    what = node.name if isinstance(node, exp.Anonymous) else node.key
    fix = fix or "write `CAST(x AS REAL)` if a float will do, or `CAST(x AS TEXT)` for the digits"
    return BloomishError(
        f"the query cannot be computed exactly: `{what.upper()}` takes no Decimal here",
        cure=fix,
    )


class _Exact(Walker[Kind]):
    """Finds the kind of each expression, and converts values where kinds meet."""

    # ---------------------------------------------------------------- queries

    def _compound(self, node: exp.Expr) -> Columns[Kind]:
        if isinstance(node, exp.SetOperation):
            left, right = self.query(node.this), self.query(node.expression)
            if len(left) != len(right) and Kind.DECIMAL in dict(left + right).values():
                raise _refuse(node, "name the columns instead of `*`")
            names = [name for name, _ in left]
        elif isinstance(node, exp.Values):
            for row in node.expressions:
                for cell in [*row.expressions]:
                    self._result(cell)
            names = _names(node)
        else:
            raise _refuse(node, "write the joins without brackets")
        return [(name, self._unify(_cells(node, place))) for place, name in enumerate(names)]

    def _recursion(self, table: exp.CTE) -> None:
        """Find the kinds of a recursive table's columns, by iterating until they stay the same."""
        name = table.alias.lower()
        read = {
            named_table.name.lower()
            for named_table in table.find_all(exp.Table)
            if not named_table.db
        }
        while name in read:
            columns = self._renamed(self.query(table.this.copy()), table)
            if columns == self._tables.get(name):
                break
            self._tables[name] = columns

    def _result(self, cell: exp.Expr) -> Kind:
        return self._unify([self._value(cell)])

    def _join(self, join: exp.Join, columns: Columns[Kind]) -> None:
        if merges_columns(join) and Kind.DECIMAL in dict(columns).values():
            raise _refuse(join, "write the condition with ON")
        if condition := join.args.get("on"):
            self._give(self._value(condition), join)

    def _table_function(self, call: exp.Expr) -> Columns[Kind]:
        self._value(call)
        return []

    # ------------------------------------------------------------ expressions

    def _value(self, node: exp.Expr) -> exp.Expr:
        if isinstance(node, exp.Column):
            return self._note(node, self._column(node))
        if node.is_number:
            return self._note(node, _literal(node))
        if isinstance(node, (exp.Query, exp.Values)):
            kinds = [kind for _, kind in self.query(node)]
            if isinstance(node.parent, exp.Exists):
                return node
            if len(kinds) > 1 and Kind.DECIMAL in kinds:
                raise _refuse(node, "compare one column at a time, or use EXISTS")
            return self._note(node, kinds[0] if len(kinds) == 1 else Kind.OTHER)
        parts = [self._value(part) for part in [*node.iter_expressions()]]
        name = name_of(node)
        if name in _OPERATORS or name in _IN_PYTHON:
            return self._computed(node, name, parts)
        if isinstance(node, exp.Cast):
            return self._cast(node)
        if name in _COMPARISONS:
            self._compare(node, parts)
            return node
        if isinstance(node, exp.Case):
            return self._case(node)
        if isinstance(node, exp.Tuple) and node.parent and node.parent.key in _COMPARISONS:
            return node
        if name in ("if", "distinct") and not _is_value(node):
            return node
        if isinstance(node, exp.Window):
            self._check_frame(node)
            if total := self._total_of_no_rows(node):
                return total
        chosen = [part for part in parts if part.arg_key in _CHOICES.get(name, ())]
        for part in [part for part in parts if part.arg_key not in _CHOICES.get(name, ())]:
            self._give(part, node)
        return self._note(node, Kind.FLOAT if name in _OF_FLOATS else self._unify(chosen))

    def _call(self, name: str, node: exp.Expr, kind: Kind, *arguments: exp.Expr) -> exp.Expr:
        """Replace `node` by a call of a function of `decimals.py`.

        Without `arguments`, the call gets `node` as its only argument.
        """
        call = exp.Anonymous(this=f"decimal_{name}")
        node.replace(call)
        call.set("expressions", [*arguments] or [node])
        return self._note(call, kind)

    def _convert(self, node: exp.Expr, kind: Kind) -> exp.Expr:
        """Rewrite an expression so that its result has this `kind`: a Decimal or a float."""
        old = self._of(node)
        if isinstance(node, exp.Alias) and old != kind:
            self._convert(node.this, kind)
        elif kind == Kind.DECIMAL and old == Kind.FRACTION:
            return self._call("of", node, kind, exp.Literal.string(str(node.to_py())))
        elif kind == Kind.DECIMAL != old and not isinstance(node, exp.Null):
            if node.is_star:
                raise _refuse(node, "name the columns instead of `*`")
            return self._call("of", node, kind)
        elif kind == Kind.FLOAT and old == Kind.DECIMAL:
            return self._call("float", node, kind)
        return self._note(node, kind)

    def _unify(self, nodes: Sequence[exp.Expr]) -> Kind:
        """Convert expressions to one kind, and return it."""
        kind = max(map(self._of, nodes), default=Kind.OTHER)
        kind = Kind.DECIMAL if kind == Kind.FRACTION else kind
        for node in nodes:
            self._convert(node, kind)
        return kind

    def _give(self, part: exp.Expr, node: exp.Expr) -> None:
        """Convert `part`, a Decimal argument of `node`, to the form that `node` needs.

        That is a truth value, a text or a float.  Refuse an expression that is not known here.
        """
        name = name_of(node)
        if self._of(part) != Kind.DECIMAL or name in _SORTING:
            return
        if isinstance(part, (exp.Distinct, exp.Order)):
            (part,) = part.expressions if isinstance(part, exp.Distinct) else [part.this]
        if name in _TESTING:
            self._call("is_true", part, Kind.OTHER)
        elif name in _OF_TEXT or name.startswith("json"):
            self._call("text", part, Kind.OTHER)
        elif name in _OF_FLOATS:
            self._convert(part, Kind.FLOAT)
        else:
            raise _refuse(node)

    def _computed(self, node: exp.Expr, name: str, parts: Sequence[exp.Expr]) -> exp.Expr:
        if name in _OPERATORS:
            if (kind := self._unify(parts)) != Kind.DECIMAL:
                return self._note(node, kind)
            op = exp.Literal.string(_OPERATORS[name])
            return self._call("arithmetic", node, kind, op, *node.iter_expressions())
        for places in parts[1:]:
            self._give(places, node)
        if (kind := self._unify(parts[:1])) != Kind.DECIMAL:
            return self._note(node, Kind.FLOAT if name == "avg" else kind)
        arguments = node.iter_expressions()
        return self._call(name, node, Kind.OTHER if name == "sign" else kind, *arguments)

    def _cast(self, node: exp.Cast) -> exp.Expr:
        value = node.this
        target = node.to
        if target.is_type("DECIMAL"):
            value = self._convert(value, Kind.DECIMAL)
            scale = target.expressions[1:]
            if scale:
                return self._call("round", node, Kind.DECIMAL, value, scale[0].this)
            return self._call("of", node, Kind.DECIMAL, value)
        is_float = target.is_type(*exp.DataType.FLOAT_TYPES)
        if self._of(value) == Kind.DECIMAL:
            if is_float:
                self._convert(value, Kind.FLOAT)
            elif target.is_type(*exp.DataType.INTEGER_TYPES):
                self._call("int", value, Kind.OTHER)
            elif target.is_type(*exp.DataType.TEXT_TYPES):
                self._call("text", value, Kind.OTHER)
            else:
                raise _refuse(node)
        return self._note(node, Kind.FLOAT if is_float else Kind.OTHER)

    def _case(self, node: exp.Case) -> exp.Expr:
        branches = node.args["ifs"]
        if node.this is None:
            for branch in branches:
                self._give(branch.this, branch)
        else:
            self._compare(node, [node.this, *(branch.this for branch in branches)])
        results = [*(branch.args["true"] for branch in branches), node.args.get("default")]
        return self._note(node, self._unify([result for result in results if result is not None]))

    def _compare(self, node: exp.Expr, parts: Sequence[exp.Expr]) -> None:
        if isinstance(node, exp.Is) and isinstance(node.expression, exp.Boolean):
            return self._give(node.this, exp.Not())
        if all(isinstance(part, exp.Tuple) for part in parts):
            for column in [*zip(*(part.expressions for part in parts), strict=True)]:
                self._compare(node, column)
            return None
        inner = [cell for part in parts if isinstance(part, exp.Tuple) for cell in part.expressions]
        if Kind.DECIMAL in map(self._of, inner):
            raise _refuse(node, "compare one column at a time, or use EXISTS")
        if isinstance(node, exp.In) and node.args.get("field"):
            name = node.args["field"].name.lower()
            if Kind.DECIMAL in (self._of(node.this), *dict(self._tables.get(name, ())).values()):
                raise _refuse(node, f"write `IN (SELECT ... FROM {name})`")
        if Kind.DECIMAL in map(self._of, parts):
            if isinstance(node, exp.In) and (query := node.args.get("query")):
                parts = [node.this, *_cells(query, 0)]
            self._unify(parts)
        return None

    def _total_of_no_rows(self, node: exp.Window) -> exp.Expr | None:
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
        return self._call(f"{call.name.removeprefix('decimal_')}_of", node, Kind.DECIMAL)

    def _check_frame(self, node: exp.Window) -> None:
        """Refuse a window whose RANGE frame has an offset, if it is ordered by Decimals."""
        frame = node.args.get("spec")
        order = node.args.get("order")
        if frame and frame.text("kind").upper() == "RANGE" and frame.find(exp.Literal):
            keys: Iterable[exp.Expr] = order.expressions if order else ()
            if not keys or any(self._of(key.this) == Kind.DECIMAL for key in keys):
                raise _refuse(node, "order by `CAST(x AS REAL)` in the window that has the RANGE")


def _may_be_empty(frame: exp.WindowSpec) -> bool:
    start, end = (frame.text(side).upper() for side in ("start_side", "end_side"))
    return start == "FOLLOWING" or end == "PRECEDING" or bool(frame.args.get("exclude"))


def _literal(node: exp.Expr) -> Kind:
    number = node.to_py()
    if isinstance(number, int) and abs(number) < 2**63:
        return Kind.OTHER
    try:
        encoded(number)
    except ValueError:
        return Kind.FLOAT
    return Kind.FRACTION


def _is_value(node: exp.Expr) -> bool:
    """Return whether an `If` or a `Distinct` is a value, and not syntax of CASE or SELECT."""
    return node.arg_key not in ("ifs", "distinct")


def _cells(query: exp.Expr, place: int) -> list[exp.Expr]:
    """Return the expressions that fill one column of a query."""
    if isinstance(query, exp.Subquery):
        return _cells(query.this, place)
    if isinstance(query, exp.SetOperation):
        return _cells(query.this, place) + _cells(query.expression, place)
    if isinstance(query, exp.Values):
        return [row.expressions[place] for row in query.expressions]
    if any(isinstance(cell, (exp.Star, exp.Column)) and cell.is_star for cell in query.expressions):
        raise _refuse(query, "name the columns instead of `*`")
    return [query.expressions[place]]
