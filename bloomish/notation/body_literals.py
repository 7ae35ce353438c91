"""Literals, and the rules that are made of them.

Python's grammar decides how a rule is read: `a <~ b & c` is `a < ((~b) & c)`.  So a mark
such as `~` sits on the first literal, `&` carries it, and `<` puts the two together.
"""

import ast
from typing import Any, NoReturn

from bloomish import ir
from bloomish.checks.missing_rows import default_reason
from bloomish.ir.service_structure import REFUSED_STATUS
from bloomish.ir.text import atom_text, expr_text, literal_text
from bloomish.ir.walk import variables_of
from bloomish.notation import class_body_scope, partial_heads, syntax_errors
from bloomish.notation.class_body_records import (
    DeclaredCollection,
    Reference,
    StatedRule,
    signature_text,
)
from bloomish.notation.refusal_http_statuses import checked_status
from bloomish.notation.source_locations import (
    enclosing_node,
    expression_span,
    fail,
    span_of_frame,
    statement_of_frame,
    user_frame,
)


class Operand:
    """The base class of everything that a user may put between the operators of a rule."""

    __slots__ = ()

    def _as_body(self) -> Body:
        """Return this as part of a body, or refuse it there."""
        raise NotImplementedError

    def _as_value(self) -> Any:
        """Return this as a term with a value, or refuse it there."""
        raise NotImplementedError


class Body(Operand):
    """Literals joined by `&`, and the mark that the first one carries."""

    __slots__ = ("_mark", "_parts", "_uses")

    def __init__(self, parts: tuple[Any, ...], uses: frozenset[Reference], mark: str = "") -> None:
        self._parts: tuple[ir.Literal | Atom, ...] = parts
        self._uses = uses
        self._mark = mark

    def _as_body(self) -> Body:
        return self

    def _as_value(self) -> NoReturn:
        fail(
            "RUL12",
            f"`{self!r}` is a literal, not a value",
            "bind its columns to variables in the body, and use those",
        )

    def _literals(self) -> tuple[ir.Literal, ...]:
        return tuple(part._literal() if isinstance(part, Atom) else part for part in self._parts)

    def _mark_used(self) -> None:
        """Mark these literals as used; any that are left at the end are a mistake."""
        inside = class_body_scope.current_scope()
        if inside is not None:
            for part in self._parts:
                inside.statements.loose.pop(id(part), None)

    def __repr__(self) -> str:
        return self._mark + " & ".join(
            repr(part) if isinstance(part, Atom) else literal_text(part) for part in self._parts
        )

    __hash__ = object.__hash__

    def __and__(self, other: Any) -> Body:
        right = as_body(other)
        if right._mark:
            fix = f"the mark belongs to the first one: `head <{right._mark} first(...) & ...`"
            if right._mark in ("~", "-"):
                bare = Body(right._parts, right._uses)
                fix = f"the absence of a row is `notin({bare!r})`; {fix}"
            fail("TIM03", f"the mark `{right._mark}` is on a later literal of the body", fix)
        return self._conjoin(right)

    def _conjoin(self, right: Body) -> Body:
        return Body(self._parts + right._parts, self._uses | right._uses, self._mark)

    def __rand__(self, other: Any) -> Body:
        return as_body(other) & self

    def __pos__(self) -> Body:
        return self._with_mark("+-" if self._mark == "-" else "+", {"", "-"})

    def __neg__(self) -> Body:
        return self._with_mark("-", {""})

    def __invert__(self) -> Body:
        return self._with_mark("~", {""})

    def _with_mark(self, mark: str, after: set[str]) -> Body:
        if self._mark not in after:
            fail(
                "TIM05",
                f"two marks on one literal: `{mark}` before `{self._mark}`",
                "the operators are <=, <+ (next tick), <- (delete), <+- (replace), <~ (send)",
            )
        first = self._parts[0]
        if isinstance(first, ir.Condition):
            syntax_errors.reject_misplaced_mark(mark, expr_text(first.test), condition=True)
        return Body(self._parts, self._uses, mark)

    def __or__(self, other: Any) -> Any:
        fail(
            "RUL07",
            "`|` cannot join literals",
            "write one rule for each alternative; only conditions are joined with `(a) | (b)`",
        )

    def __ror__(self, other: Any) -> Any:
        return self.__or__(other)

    def __sub__(self, other: Any) -> NoReturn:
        fail(
            "RUL07",
            "`-` cannot join literals",
            f"to find rows without a match write `& notin({other!r})`"
            if isinstance(other, Body)
            else "only variables and constants can be subtracted",
        )

    def __add__(self, other: Any) -> NoReturn:
        fail(
            "RUL07",
            "`+` cannot join literals",
            "write one rule for each alternative, or join with `&`",
        )

    def __bool__(self) -> bool:
        syntax_errors.reject_truth_test(repr(self))

    def __eq__(self, other: object) -> Any:
        return self._reject_comparison("==", other)

    def __ne__(self, other: object) -> Any:
        return self._reject_comparison("!=", other)

    def __le__(self, other: Any) -> Any:
        return self._reject_comparison("<=", other)

    def __lt__(self, other: Any) -> Any:
        return self._reject_comparison("<", other)

    def __ge__(self, other: Any) -> Any:
        return self._reject_comparison(">=", other)

    def __gt__(self, other: Any) -> Any:
        return self._reject_comparison(">", other)

    def _reject_comparison(self, op: str, other: Any) -> NoReturn:
        if isinstance(other, Body) and op in {"<=", "<"}:
            fail(
                "RUL08",
                f"the head of a rule is one literal, not `{self!r}`",
                "write one rule for each head, or put the condition into the body",
            )
        if self._mark or isinstance(other, Body):
            fail("RUL09", f"`{op}` between literals", "a rule is `head(...) <= body(...)`")
        syntax_errors.reject_missing_parentheses(
            f"`{op}` compares the literal `{self!r}` with a value"
        )


class Atom(Body):
    """`link(x, y)`: a literal of a body, or the head of a rule."""

    __slots__ = (
        "_args",
        "_at",
        "_collection",
        "_if_missing",
        "_is_short",
        "_negated",
        "_omitted",
        "_place",
        "_sets",
        "_status",
    )

    def __init__(
        self,
        collection: DeclaredCollection,
        args: tuple[ir.HeadArg, ...],
        uses: frozenset[Reference],
        omitted: tuple[str, ...] = (),
        negated: bool = False,
        at: int | None = None,
        is_short: bool = False,
        sets: tuple[str, ...] = (),
        if_missing: tuple[str, int] | None = None,
    ) -> None:
        super().__init__((self,), uses | {collection})
        self._collection = collection
        self._args = args
        self._omitted = omitted  # columns that the call leaves out
        # Whether the call has too few positional arguments; only a head may have that.
        self._is_short = is_short
        self._sets = sets
        self._if_missing = if_missing
        self._status = 0  # the HTTP status, if this is the head of a `refuse` rule that names one
        self._negated = negated
        self._at = at
        frame = user_frame()
        self._place = expression_span(frame)
        inside = class_body_scope.current_scope()
        if inside is not None and isinstance(statement_of_frame(frame), ast.Expr):
            inside.statements.loose[id(self)] = (self, self._place)

    def __repr__(self) -> str:
        text = atom_text(self._collection.name or "?", self._args)
        return f"notin({text})" if self._negated else text

    def _literal(self) -> ir.Atom:
        if self._sets:
            fail("COL13", "`set` in the body of a rule", "write it as the head, before `<+`")
        if self._if_missing:
            _reject_misplaced_or_refuse()
        if self._is_short:
            partial_heads.reject_column_count(
                self._collection, len(self._args) - len(self._omitted)
            )
        args: list[ir.Expr] = []
        for arg in self._args:
            if isinstance(arg, ir.Aggregate):
                syntax_errors.reject_aggregate_in_body(expr_text(arg))
            args.append(arg)
        return ir.Atom(self._collection.name, tuple(args), self._negated, self._at, self._place)

    def _copy_with(self, *, negated: bool | None = None, at: int | None = None) -> Atom:
        """Return the same literal, negated or at another tick."""
        self._mark_used()
        return Atom(
            self._collection,
            self._args,
            self._uses,
            self._omitted,
            self._negated if negated is None else negated,
            self._at if at is None else at,
            self._is_short,
            self._sets,
            self._if_missing,
        )

    # as the head of a rule

    def set(self, /, **values: Any) -> Atom:
        """Change some columns of the row with this key: `issues(n).set(state="closed") <+ ...`."""
        table = self._collection
        names = [column.name for column in table.columns]
        given: Atom = table(**values) if values else self
        new = {name: arg for name, arg in zip(names, given._args, strict=True) if name in values}
        partial_heads.check_set(table, self._args, new)
        self._mark_used()
        given._mark_used()
        args = tuple(new.get(name, arg) for name, arg in zip(names, self._args, strict=True))
        sets = tuple(name if name in new else "" for name in names[partial_heads.key_size(table) :])
        uses = self._uses | given._uses
        return Atom(table, args, uses, (), self._negated, self._at, False, sets, self._if_missing)

    def or_refuse(self, reason: str | None = None, *, status: int = REFUSED_STATUS) -> Atom:
        """Refuse the call if the row is missing: `issues(n).or_refuse("unknown") <- ...`."""
        if reason is not None and (type(reason) is not str or not reason):
            fail(
                "SRV26",
                f"the reason of `or_refuse` is `{reason!r}`, but must be a constant text",
                'write `.or_refuse("unknown", status=404)`; a `refuse` rule can compute its reason',
            )
        head = self._copy_with()
        head._if_missing = (reason or default_reason(self._collection.name), checked_status(status))
        return head

    def __le__(self, body: Any) -> RecordedRule:
        return record_rule(self, "<=", body)

    def __lt__(self, body: Any) -> RecordedRule:
        return record_rule(self, "<", body)

    def __ge__(self, other: Any) -> NoReturn:
        self._reject_reversed_operator(">=", other)

    def __gt__(self, other: Any) -> NoReturn:
        self._reject_reversed_operator(">", other)

    def _reject_reversed_operator(self, op: str, other: Any) -> NoReturn:
        # For `body <= atom` Python asks the atom first, because Atom is a subclass of Body.
        if isinstance(other, Body) and not isinstance(other, Atom):
            node = enclosing_node(user_frame(), (ast.Compare,))
            if isinstance(node, ast.Compare) and isinstance(node.ops[0], (ast.LtE, ast.Lt)):
                other._reject_comparison("<=", self)
        fail("RUL05", f"`{op}` after a head", "rules point to the left: `head(...) <= body(...)`")


def _reject_misplaced_or_refuse() -> NoReturn:
    fail(
        "SRV26",
        "`or_refuse` belongs to the head of a rule that deletes a row, or that has `set`",
        "write `head.or_refuse() <- body`; to require any other row, write a `refuse` rule",
    )


class RecordedRule(Operand):
    """What a stated rule evaluates to.  The rule is already part of its program."""

    __slots__ = ()

    def _as_body(self) -> NoReturn:
        syntax_errors.reject_rule_in_expression()

    def __bool__(self) -> bool:
        syntax_errors.reject_truth_test("the rule", is_rule=True)

    def __and__(self, other: Any) -> NoReturn:
        syntax_errors.reject_rule_in_expression()

    _as_value = _as_body
    __rand__ = __and__
    __or__ = __and__


def as_body(value: Any) -> Body:
    """Return an operand of `&`, or the right side of a rule, as a body."""
    if isinstance(value, Operand):
        return value._as_body()
    if isinstance(value, bool):
        fail(
            "PYT04",
            f"`{value!r}` is not a condition: Python computed it before the rule was built",
            syntax_errors.computed_condition_fix(),
        )
    if isinstance(value, (int, float, str, bytes, type(None))):
        syntax_errors.reject_missing_parentheses(
            f"`{value!r}` is neither a literal nor a condition"
        )
    if isinstance(value, (tuple, list, set)):
        fail(
            "RUL02",
            "a body is not a tuple, list or set",
            "join its literals with `&`: `head(x) <= a(x) & b(x)`; facts go into the collection "
            'itself: `link <= [("a", "b")]`',
        )
    if callable(value):
        syntax_errors.reject_python_object(value)
    fail(
        "RUL13",
        f"{value!r} ({type(value).__name__}) is not a literal",
        "a body is made of `collection(...)`, `notin(...)`, `each(...)` and conditions",
    )


# ------------------------------------------------------------------------ rules

_OPERATORS: dict[str, ir.Operator] = {"+": "<+", "-": "<-", "+-": "<+-", "~": "<~"}


def rule_operator(op: str, mark: str) -> ir.Operator:
    """Return the rule's operator, which is `<` with the mark of the first literal."""
    if op == "<=":
        if mark:
            fail(
                "TIM02",
                f"`<=` and the mark `{mark}` exclude each other",
                f"write `head <{mark} body`, or `head <= body` without the mark",
            )
        return "<="
    if not mark:
        fail(
            "TIM01",
            "a plain `<` is not an operator of rules",
            "write <= (now), <+ (next tick), <- (delete), <+- (replace) or <~ (send)",
        )
    return _OPERATORS[mark]


def record_rule(head: Atom, op: str, body_value: Any) -> RecordedRule:
    """Record the rule `head op body` in the class body that Python is executing."""
    frame = user_frame()
    name = head._collection.name
    if isinstance(body_value, (list, set, frozenset)):
        fail(
            "FAC01",
            f"facts cannot go into `{name}(...)`",
            f"give them to the collection itself: `{name} <= [...]`",
        )
    if (
        body_value is True
        or body_value is None
        or (isinstance(body_value, tuple) and not body_value)
    ):
        row = ", ".join(map(expr_text, head._args)) + "," * (len(head._args) == 1)
        fix = f"write it as a fact: `{name} <= [({row})]`"
        if head._collection.kind not in ("table", "const"):
            fix = "put the row into a const, and derive it from there"
        fail("FAC02", "a rule without a body", fix)
    body = as_body(body_value)
    operator_ = rule_operator(op, body._mark)
    inside = class_body_scope.require_scope("a rule")
    if head._negated:
        fail("NEG06", "`notin` in the head of a rule", "to delete rows write `head <- body`")
    if head._at is not None:
        fail("TIM08", "`at` in the head of a rule", "leave it out: a rule derives at every tick")
    node = statement_of_frame(frame)
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Tuple):
        fail(
            "RUL02",
            "a comma after the first literal: Python makes a tuple of the rule and the rest",
            "join literals with `&`",
        )
    args, operator_ = _head_with_defaults(head, operator_)
    is_change = head._collection.kind == "table" and (head._sets or operator_ == "<-")
    if head._if_missing and not is_change:
        _reject_misplaced_or_refuse()
    head._mark_used()
    body._mark_used()
    uses = head._uses | body._uses
    literals = body._literals()
    span = span_of_frame(frame)
    inside.statements.rules.append(
        StatedRule(
            head._collection,
            args,
            operator_,
            literals,
            uses,
            span,
            sets=head._sets,
            status=head._status,
            omitted=head._omitted,
            if_missing=head._if_missing,
        )
    )
    return RecordedRule()


def record_rule_by_column_names(head: DeclaredCollection, op: str, body: Body) -> RecordedRule:
    """Record a rule whose head has no arguments, and copies its columns by name from a literal."""
    source = _column_source_literal(head, body, rule_operator(op, body._mark))
    names = [column.name for column in head.columns]
    cells = dict(
        zip((column.name for column in source._collection.columns), source._args, strict=True)
    )
    used = {name for literal in body._literals() for name in variables_of(literal)}
    suffix = ""
    while any(name + suffix in used for name in names):
        suffix += "_"
    cells |= {name: ir.Var(name + suffix) for name in names if cells.get(name) == ir.Wild()}
    body._mark_used()
    filled = Atom(source._collection, tuple(cells.values()), source._uses, at=source._at)
    parts = tuple(filled if part is source else part for part in body._parts)
    args = tuple(cells.get(name, ir.Wild()) for name in names)
    omitted = tuple(name for name in names if name not in cells)
    return record_rule(
        Atom(head, args, frozenset(), omitted), op, Body(parts, body._uses, body._mark)
    )


def _column_source_literal(head: DeclaredCollection, body: Body, op: ir.Operator) -> Atom:
    """Return the only positive literal that has every required column of `head`.

    A column is required if it has no default.
    """
    needed = {column.name for column in head.columns if not column.default}
    found = [
        part
        for part in body._parts
        if isinstance(part, Atom) and not part._negated
        if needed <= {column.name for column in part._collection.columns}
    ]
    if len(found) != 1:
        who = "several literals of the body have" if found else "no literal of the body has"
        fail(
            "RUL14",
            f"the head `{head.name}` names no columns, and {who} all of its columns",
            f"write `{signature_text(head)} {op} ...`",
        )
    return found[0]


def _head_with_defaults(head: Atom, op: ir.Operator) -> tuple[tuple[ir.HeadArg, ...], ir.Operator]:
    """Return the arguments of a head with its defaults, and the rule's operator in the IR."""
    if not head._sets:
        return partial_heads.head_args(head._collection, head._args, head._omitted, op), op
    if op not in ("<+", "<+-"):
        fail(
            "COL13",
            f"`{op}` after `set`, which changes a row after the rules have run",
            "write `<+`",
        )
    return head._args, "<+-"
