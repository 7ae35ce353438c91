"""The IR as text, the way a program writes it.

`TextWriter` has hooks for names, because a whole file has to avoid clashes (see
`notation.printer`).
"""

import re
from collections.abc import Callable, Sequence
from typing import assert_never

from bloomish import ir
from bloomish.ir.column_updates import body_without_lookup, updated_row_key
from bloomish.ir.json_documents import DOCUMENT, JSON, TO_JSON, TO_JSON_OBJECT, decode
from bloomish.ir.nodes import CALLER
from bloomish.ir.scalars import scalar_type_of
from bloomish.ir.value_order import order_key, to_plain_value

# Python's precedences, of the operators that rules use
_BIND = {
    "==": 1, "!=": 1, "<": 1, "<=": 1, ">": 1, ">=": 1,
    "|": 2, "+": 4, "-": 4, "*": 5, "/": 5, "//": 5, "%": 5,
}  # fmt: skip
_AND = 3
_UNARY = 6
_PRIMARY = 7
Text = tuple[str, int]  # a text, and how tightly its operator binds


class TextWriter:
    """Writes expressions, literals and rules."""

    def collection_text(self, name: str) -> str:
        """Return the text that refers to a collection."""
        return name

    def variable_text(self, name: str) -> str:
        """Return the text that refers to a variable."""
        return "caller()" if name == CALLER.name else name

    def word(self, name: str) -> str:
        """Return the text that refers to a lattice or to a name of the language."""
        return name

    def function_text(self, name: str) -> str:
        """Return the text that refers to a user's function."""
        return self.word(name)

    def python_name_text(self, name: str) -> str:
        """Return the text that refers to `Json`, or to one of `scalars.NAMES`."""
        return name

    def value(self, value: object, hashed: bool = False) -> str:
        """Return the text of a value."""
        return _constant_text(value, hashed, self.python_name_text)[0]

    def format_type(self, type_: ir.Type) -> str:
        """Return the text of a type."""
        return type_text(type_)

    # -------------------------------------------------------------- expressions

    def expr(self, expr: ir.HeadArg) -> str:
        """Return an expression or aggregate as text."""
        return self._expr_with_precedence(expr)[0]

    def _comma_list_text(self, exprs: tuple[ir.Expr, ...]) -> str:
        return ", ".join(map(self.expr, exprs))

    def _call_text(self, word: str, *args: str) -> Text:
        return f"{self.word(word)}({', '.join(args)})", _PRIMARY

    def _expr_with_precedence(self, expr: ir.HeadArg) -> Text:
        match expr:
            case ir.Var(name):
                return self.variable_text(name), _PRIMARY
            case ir.Wild():
                return self.word("_"), _PRIMARY
            case ir.Const(value):
                return _constant_text(value, False, self.python_name_text)
            case ir.Unary("-", operand):
                return f"-{self._term_text(operand, _UNARY)}", _UNARY
            case ir.Unary(_, operand):
                return self._call_text("not_", self.expr(operand))
            case ir.Binary():
                return self._binary_text(expr)
            case ir.When(test, then, otherwise):
                return self._call_text("when", self._comma_list_text((test, then, otherwise)))
            case ir.Call(function, args):
                return f"{self.function_text(function)}({self._comma_list_text(args)})", _PRIMARY
            case ir.Method(".[]", receiver, (key,)):
                return f"{self._term_text(receiver, _PRIMARY)}[{self.expr(key)}]", _PRIMARY
            case ir.Method(name, ir.TupleExpr((value,))) if name == TO_JSON:
                return self._call_text(DOCUMENT.name, self.expr(value))
            case ir.Method(name, ir.TupleExpr(pairs)) if name == TO_JSON_OBJECT:
                members = (pair.items for pair in pairs if isinstance(pair, ir.TupleExpr))
                inside = ", ".join(f"{self.expr(key)}: {self.expr(item)}" for key, item in members)
                return self._call_text(DOCUMENT.name, "{" + inside + "}")
            case ir.Method(name, receiver) if name[0] == ".":  # see `notation/field_access.py`
                return f"{self._term_text(receiver, _PRIMARY)}{name}", _PRIMARY
            case ir.Method(name, receiver, args):
                return (
                    f"{self._term_text(receiver, _PRIMARY)}.{name}({self._comma_list_text(args)})",
                    _PRIMARY,
                )
            case ir.Size(of):
                return self._call_text(
                    "size", self.collection_text(of) if isinstance(of, str) else self.expr(of)
                )
            case ir.Here():
                return self.word("here"), _PRIMARY
            case ir.Now():
                return self._call_text("now")
            case ir.TickNumber():
                return self._call_text("tick_number")
            case ir.Random():
                return self._call_text("random")
            case ir.TupleExpr(items):
                return f"({self._comma_list_text(items)}{',' if len(items) == 1 else ''})", _PRIMARY
            case ir.SetExpr(items):
                return "{" + ", ".join(map(self._hashable_text, items)) + "}", _PRIMARY
            case ir.MapExpr(items):
                inside = ", ".join(
                    f"{self._hashable_text(key)}: {self.expr(item)}" for key, item in items
                )
                return "{" + inside + "}", _PRIMARY
            case ir.Field(ir.TupleExpr((value,)), 0, ir.TupleOf() as type_) if type_.record:
                return self._call_text("as_record", self.expr(value), self.format_type(type_))
            case ir.Field(of, place, type_):
                return self._call_text("field", self.expr(of), str(place), self.format_type(type_))
            case ir.Aggregate(_, value, by):
                written = [self.expr(value)] if value is not None else []
                if by is not None:
                    written.append(f"{'per' if expr.kind.ranks else 'by'}={self.expr(by)}")
                return self._call_text(expr.kind.function_name, *written)
            case _:
                assert_never(expr)

    def _hashable_text(self, expr: ir.Expr) -> str:
        """Return an element of a set or a key of a map, which must be hashable in Python."""
        match expr:
            case ir.Const(value):
                return self.value(value, True)
            case ir.TupleExpr(items):
                inside = ", ".join(map(self._hashable_text, items))
                return f"({inside}{',' if len(items) == 1 else ''})"
            case ir.SetExpr() | ir.MapExpr():
                return self._call_text("lift", self.expr(expr))[0]
        return self.expr(expr)

    def _binary_text(self, expr: ir.Binary) -> Text:
        op = expr.op
        left = expr.left
        right = expr.right
        if op == "or":
            return self._call_text("either", self.expr(left), self.expr(right))
        if op == "div":
            return self._call_text("div", self.expr(left), self.expr(right))
        if op == "and":
            return f"{self._condition_text(left)} & {self._condition_text(right)}", _AND
        bind = _BIND[op]
        # Python chains comparisons, so both sides of a comparison need brackets unless they bind
        # tighter.
        tighter = bind + 1
        near = self._parenthesise(left, tighter if bind == 1 else bind)
        # Python computes constants itself, and turns `0 == x` into `x == 0`; `lift` prevents both.
        if _is_python_value(left) and (bind == 1 or op == "%" or _is_python_value(right)):
            near = self._call_text("lift", self.expr(left))[0]
        return f"{near} {op} {self._parenthesise(right, tighter)}", bind

    def _parenthesise(self, expr: ir.Expr, bind: int) -> str:
        text, binds = self._expr_with_precedence(expr)
        return text if binds >= bind else f"({text})"

    def _term_text(self, expr: ir.Expr, bind: int) -> str:
        """Return an operand that must be a term, and not a Python value."""
        if _is_python_value(expr):
            return self._call_text("lift", self.expr(expr))[0]
        return self._parenthesise(expr, bind)

    def _condition_text(self, test: ir.Expr) -> str:
        """Return a condition as an operand of `&`."""
        if isinstance(test, ir.Const):
            return self._term_text(test, _PRIMARY)
        text, binds = self._expr_with_precedence(test)
        if isinstance(test, ir.Binary) and test.op == "and":
            return text
        return text if binds == _PRIMARY else f"({text})"

    # ----------------------------------------------------------------- literals

    def format_atom(self, collection: str, args: tuple[ir.HeadArg, ...]) -> str:
        """Return a collection with its arguments: `link(x, y)`."""
        return f"{self.collection_text(collection)}({', '.join(map(self.expr, args))})"

    def format_literal(self, literal: ir.Literal) -> str:
        """Return a literal as text."""
        match literal:
            case ir.Atom(collection, args, negated, at):
                text = self.format_atom(collection, args)
                if at is not None:
                    text = self._call_text("at", str(at), text)[0]
                return self._call_text("notin", text)[0] if negated else text
            case ir.Condition(test):
                return self._condition_text(test)
            case ir.Each((position, item), ir.Method("enumerated", source, ())):
                return self._call_text(
                    "each", self._comma_list_text((item, source)), f"position={self.expr(position)}"
                )[0]
            case ir.Each(items, source):
                return self._call_text("each", self._comma_list_text((*items, source)))[0]
            case _:
                assert_never(literal)

    def rule(self, rule: ir.Rule) -> str:
        """Return a rule on one line: `head <+ first & second`."""
        head, op, body = self.format_rule_parts(rule)
        return f"{head} {op} {' & '.join(map(self.format_literal, body))}"

    def format_rule_parts(self, rule: ir.Rule) -> tuple[str, ir.Operator, tuple[ir.Literal, ...]]:
        """Return the text of a rule's head, its operator and its body, as a user writes them."""
        if rule.status:
            (reason,) = map(self.expr, rule.args)
            head = f"{self.collection_text(rule.head)}({reason}, status={rule.status})"
            return head, rule.op, rule.body
        if not rule.sets:
            return self.format_atom(rule.head, rule.args), rule.op, rule.body
        key = updated_row_key(rule)
        pairs = zip(rule.sets, rule.args[len(key) :], strict=True)
        values = ", ".join(f"{name}={self.expr(value)}" for name, value in pairs if name)
        return f"{self.format_atom(rule.head, key)}.set({values})", "<+", body_without_lookup(rule)


def _is_python_value(expr: ir.Expr) -> bool:
    """Return whether the text of an expression is a Python value, with Python's operators."""
    return isinstance(expr, (ir.Const, ir.TupleExpr, ir.SetExpr, ir.MapExpr))


def _constant_text(value: object, hashed: bool = False, python: Callable[[str], str] = str) -> Text:
    value = to_plain_value(value)
    if isinstance(value, float) and value in (float("inf"), float("-inf")):
        return f'float("{value}")', _PRIMARY
    if isinstance(value, (int, float)) and not isinstance(value, bool):
        text = repr(value)
        return text, _UNARY if text.startswith("-") else _PRIMARY
    if isinstance(value, str):
        return _string_literal(value), _PRIMARY
    if isinstance(value, tuple):
        inside = ", ".join(_constant_text(item, hashed, python)[0] for item in value)
        return f"({inside}{',' if len(value) == 1 else ''})", _PRIMARY
    if isinstance(value, (frozenset, set)):
        items = sorted(value, key=order_key)
        inside = ", ".join(_constant_text(item, True, python)[0] for item in items)
        text = "{" + inside + "}" if value else ""
        if hashed:  # a set within a set must be hashable
            return f"frozenset({text})", _PRIMARY
        return text or "set()", _PRIMARY
    if scalar := scalar_type_of(value):
        source = scalar.source(value)
        return re.sub(r"^\w+|\bUTC\b", lambda name: python(name[0]), source), _PRIMARY
    if (decoded := decode(value)) is not value:
        return f"{python(DOCUMENT.name)}({_json_source(decoded)})", _PRIMARY
    return repr(value), _PRIMARY


def _json_source(value: object) -> str:
    """Return a JSON value as Python."""
    if isinstance(value, dict):
        members = (f"{_string_literal(key)}: {_json_source(item)}" for key, item in value.items())
        return "{" + ", ".join(members) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(_json_source, value))}]"
    return value_text(value)


def value_text(value: object) -> str:
    """Return a value as text."""
    return _constant_text(value)[0]


def row_text(name: str, row: tuple[object, ...]) -> str:
    """Return a row as people read it: `done(1, "a")`."""
    return f"{name}({', '.join(map(value_text, row))})"


def _string_literal(value: str) -> str:
    """Return a string in double quotes, unless that needs an escape."""
    text = repr(value)
    if text.startswith("'") and '"' not in text:
        return '"' + text[1:-1].replace("\\'", "'") + '"'
    return text


_PLAIN = TextWriter()
expr_text = _PLAIN.expr
atom_text = _PLAIN.format_atom
literal_text = _PLAIN.format_literal
rule_text = _PLAIN.rule

__all__ = [
    "TextWriter",
    "atom_text",
    "collection_text",
    "expr_text",
    "literal_text",
    "row_text",
    "rule_text",
    "type_text",
    "value_text",
]


def type_text(type_: ir.Type) -> str:
    """Return a type as text."""
    if isinstance(type_, ir.Plain):
        return plain_type_text(type_, type_text)
    if isinstance(type_, ir.TupleOf):
        inside = ", ".join(map(type_text, type_.items))
        return type_.record or (f"({inside},)" if len(type_.items) == 1 else f"({inside})")
    return f"{type_.name}({', '.join(map(type_text, type_.args))})"


def plain_type_text(type_: ir.Plain, annotation: Callable[[ir.Type], str]) -> str:
    """Return a plain type as text, given a function that writes the type inside it."""
    if type_.choices:
        return type_.python or f"Literal[{', '.join(map(value_text, type_.choices))}]"
    if type_.of is None:
        return type_.name
    inside = annotation(type_.of)
    if type_ == JSON:
        return inside
    if type_.name == "Optional":
        return f"{inside} | None"
    return f"list[{inside}]" if type_.python else f"tuple[{inside}, ...]"


def collection_text(collection: ir.Collection) -> str:
    """Return a declaration as text."""
    columns = ", ".join(
        f"{column.name}="
        f"{f'Key({type_text(column.type)})' if column.key else type_text(column.type)}"
        for column in collection.columns
    )
    option = ", fifo=True" if collection.fifo else ", durable=True" if collection.durable else ""
    text = f"{collection.kind}({columns}{option})"
    text = f"with_loss({value_text(collection.loss)}, {text})" if collection.loss else text
    return f"{collection.name} = {text}"


def aligned_table_lines(rows: Sequence[Sequence[str]], underlined: bool = False) -> list[str]:
    """Return the lines of a table.  With `underlined`, dashes follow the first row."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    if underlined:
        rows = [rows[0], ["-" * width for width in widths], *rows[1:]]
    return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]


def role_text(program: str, size: int | str, members: int) -> str:
    """Return a role as `Cluster` takes it: `replicated(Shard, 3) * 4`."""
    each = f"replicated({program}, {members})" if members else program
    return f"{each} * {size}" if size != 1 else each
