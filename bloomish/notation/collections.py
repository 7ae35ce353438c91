"""Collections: what rules derive and read.

A `Collection` knows its columns and, once a class body has assigned it, its name.  An
embedded program shows the same declaration under a path (`inner.put`).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NoReturn, Self

from bloomish import ir
from bloomish.ir.errors import pluralize
from bloomish.ir.service_structure import REFUSED_STATUS
from bloomish.ir.text import type_text
from bloomish.ir.value_order import order_key
from bloomish.notation import class_body_scope, syntax_errors
from bloomish.notation.body_literals import (
    Atom,
    Body,
    Operand,
    RecordedRule,
    record_rule_by_column_names,
    rule_operator,
)
from bloomish.notation.channel_refusals import written_parts
from bloomish.notation.class_body_records import (
    DeclaredCollection,
    Reference,
    StatedFacts,
    StatedRule,
    signature_text,
)
from bloomish.notation.partial_heads import can_omit_columns_after, reject_column_count
from bloomish.notation.refusal_http_statuses import checked_status
from bloomish.notation.source_locations import fail, span_of_frame, user_frame
from bloomish.notation.terms import Term, lift

MONTH = 31 * 86_400


class Collection(DeclaredCollection, Operand):
    """A declared collection; called with columns it is a literal or a rule's head."""

    __slots__ = (
        "_copied",
        "_data",
        "_declared",
        "_is_public",
        "_lattices",
        "_path",
        "_root",
        "_stale",
        "_survives_restart",
    )

    def __init__(
        self,
        data: ir.Collection,
        declared: Collection | None = None,
        path: tuple[str, ...] = (),
        root: class_body_scope.Scope | None = None,
        lattices: frozenset[type[Any]] = frozenset(),
    ) -> None:
        self._data = data
        self._declared = self if declared is None else declared
        self._path = path
        self._root = root  # the class body that assigned the first name of the path
        self._lattices = lattices
        self._stale = 0.0
        self._survives_restart = False
        self._copied = 0.0
        self._is_public = False

    @property
    def name(self) -> str:
        return ".".join((*self._path, self._declared._data.name or "?"))

    @property
    def kind(self) -> ir.Kind:
        return self._data.kind

    @property
    def columns(self) -> tuple[ir.Column, ...]:
        return self._data.columns

    def __repr__(self) -> str:
        inside = ", ".join(
            f"{column.name}={'Key(' if column.key else ''}{type_text(column.type)}"
            f"{')' if column.key else ''}"
            for column in self.columns
        )
        return f"{self.name} = {self.kind}({inside})"

    def __call__(self, *args: Any, **kwargs: Any) -> Atom:
        names = [column.name for column in self.columns]
        self._require_name()
        is_short = len(args) < len(names) and not kwargs
        if len(args) > len(names) or (is_short and not can_omit_columns_after(self, len(args))):
            reject_column_count(self, len(args))
        by_name: dict[str, Any] = dict(zip(names, args, strict=False))
        for name, value in kwargs.items():
            if name not in names:
                self._reject_unknown_column(name)
            if name in by_name:
                fail(
                    "COL03",
                    f"the column `{name}` of `{self.name}` is given twice",
                    "give it by position or by keyword, not both",
                )
            by_name[name] = value
        terms = [lift(by_name[name]) if name in by_name else None for name in names]
        uses: frozenset[Reference] = frozenset()
        exprs: list[ir.HeadArg] = []
        for term in terms:
            if term is None:
                exprs.append(ir.Wild())
            else:
                uses |= term._uses
                exprs.append(getattr(term, "_aggregate", None) or term._expr)
        omitted = tuple(name for name in names if name not in by_name)
        return Atom(self, tuple(exprs), uses, omitted, is_short=is_short)

    def stale(self, *, seconds: float, survives_restart: bool = False) -> Self:
        """Let a replica of a service answer from rows of this table up to `seconds` old.

        After a restart, a replica must first reach a majority.  With `survives_restart`, it trusts
        the clock of its machine instead, and goes on until the bound is over.
        """
        is_number = type(seconds) in (int, float)
        if (
            self._root is not None
            or self.kind != "table"
            or not (is_number and 1 <= seconds <= MONTH)
        ):
            fail(
                "SRV09",
                f"`stale` belongs to the declaration of a table, with 1 to {MONTH:,} seconds",
                "write `members = table(user=Key(str)).stale(seconds=10)`",
            )
        if not isinstance(survives_restart, bool):
            fail(
                "SRV09",
                f"`survives_restart` is {survives_restart!r}, not True or False",
                f"write `.stale(seconds={seconds}, survives_restart=True)`",
            )
        self._stale = float(seconds)
        self._survives_restart = survives_restart
        return self

    def copied(self, *, seconds: float) -> Self:
        """Give each group of a partitioned service a copy of this table, at most `seconds` old."""
        is_bound = type(seconds) in (int, float) and 1 <= seconds <= MONTH
        if self._root is not None or self.kind != "table" or not is_bound:
            fail(
                "SRV09",
                f"`copied` belongs to the declaration of a table, with 1 to {MONTH:,} seconds",
                "write `prices = table(item=Key(str), cents=int).copied(seconds=86_400)`",
            )
        self._copied = float(seconds)
        return self

    def public(self) -> Self:
        """Let the HTTP API of a service show the rows of this invariant to any caller."""
        if self._root is not None or self.kind != "invariant":
            fail(
                "SRV09",
                "`public` belongs to the declaration of an invariant",
                "write `sold_out = invariant(item=str).public()`",
            )
        self._is_public = True
        return self

    def _name_parts(self, root: class_body_scope.Scope) -> list[Collection]:
        """Name and return the parts of this collection, such as `pay.refuse`."""
        return []

    def _column_default(self, column: ir.Column) -> ir.Expr:
        return lift(*column.default)._expr

    def _reject_unknown_column(self, name: object) -> NoReturn:
        """Refuse a name that is not one of the columns."""
        known = ", ".join(f"`{column.name}`" for column in self.columns)
        fail("COL02", f"`{self.name}` has no column `{name}`", f"its columns are {known}")

    # facts and whole-collection rules

    def __le__(self, right: Any) -> RecordedRule:
        return self._record_rule("<=", right)

    def __lt__(self, right: Any) -> RecordedRule:
        return self._record_rule("<", right)

    def __ge__(self, other: Any) -> NoReturn:
        self._reject_reversed_operator(">=", other)

    def __gt__(self, other: Any) -> NoReturn:
        self._reject_reversed_operator(">", other)

    __hash__ = object.__hash__

    def __eq__(self, other: object) -> bool:
        if self is not other and isinstance(other, (list, tuple, set, frozenset, Collection, Body)):
            self._reject_equality("==")
        return self is other

    def __iadd__(self, other: Any) -> NoReturn:  # type: ignore[misc]
        self._reject_equality("+=")

    def _reject_equality(self, op: str) -> NoReturn:
        fail(
            "FAC08",
            f"`{op}` after the collection `{self.name}`",
            f"facts and rules are written `{self.name} <= ...`",
        )

    def _reject_reversed_operator(self, op: str, other: Any) -> NoReturn:
        if not isinstance(other, (Collection, MarkedCollection, Body)):
            syntax_errors.reject_collection_as_value(self)
        fail("RUL05", f"`{op}` after a collection", "rules point to the left: `path <= link`")

    if TYPE_CHECKING:  # so that editors still mark attributes that do not exist
        refuse: Collection
        refused: Collection
    else:

        def __getattr__(self, name: str) -> Collection:
            if name in ("refuse", "refused") and self.kind == "channel":
                return ChannelPart(self, name)
            if name.startswith("_") or class_body_scope.current_scope() is None:
                raise AttributeError(f"{self.kind} {self.name!r} has no attribute {name!r}")
            if name in [column.name for column in self.columns]:
                fail(
                    "COL10",
                    f"`{self.name}.{name}`: a column is not an attribute",
                    f"bind it to a variable in the body: `{self.name}({name}=x)`",
                )
            fail(
                "DEC09",
                f"a collection has no attribute `{name}`",
                f"rules derive rows (`{self.name}(...) <= ...`), clients insert them into inputs",
            )

    def _as_value(self) -> NoReturn:
        syntax_errors.reject_collection_as_value(self)

    def _as_body(self) -> NoReturn:
        syntax_errors.reject_bare_collection(self)

    def _reject_arithmetic(self, other: Any) -> NoReturn:
        syntax_errors.reject_collection_as_value(self)

    __add__ = __radd__ = __sub__ = __rsub__ = __mul__ = __rmul__ = _reject_arithmetic
    __truediv__ = __rtruediv__ = __floordiv__ = __rfloordiv__ = __mod__ = _reject_arithmetic

    def __bool__(self) -> bool:
        fail(
            "PYT08",
            f"the collection `{self.name}` is neither true nor false",
            "join literals with `&`; for the absence of rows write `notin(...)`",
        )

    def __pos__(self) -> MarkedCollection:
        return MarkedCollection(self, "+")

    def __neg__(self) -> MarkedCollection:
        return MarkedCollection(self, "-")

    def __invert__(self) -> MarkedCollection:
        return MarkedCollection(self, "~")

    def __and__(self, other: Any) -> NoReturn:
        syntax_errors.reject_bare_collection(self)

    __rand__ = __and__

    def __iter__(self) -> NoReturn:
        fail(
            "PYT10",
            f"Python cannot iterate over the collection `{self.name}`",
            "write a rule over its rows",
        )

    def __len__(self) -> int:
        fail(
            "PYT11",
            "Python's `len` cannot be part of a rule",
            f"write `size({self.name})`"
            if self._data.kind == "roster"
            else f"to count rows write `n(count()) <= {self.name}(...)`",
        )

    def facts_at(self, tick: int) -> FactsAt:
        """Return the left side of `at(3, link) <= [...]`, which takes the facts for one tick."""
        return FactsAt(self, tick)

    def _require_name(self) -> None:
        if self._declared._root is None:
            class_body_scope.require_scope(f"a {self.kind}")
            fail(
                "DEC08",
                f"this {self.kind} has no name yet",
                f"assign it in the body of a Program class first: `name = {self.kind}(...)`",
            )

    def _record_rule(self, op: str, right: Any) -> RecordedRule:
        self._require_name()
        if isinstance(right, MarkedCollection):
            return self._record_copy_rule(rule_operator(op, right.mark), right.collection)
        if isinstance(right, Collection):
            return self._record_copy_rule(rule_operator(op, ""), right)
        if isinstance(right, Body):
            return record_rule_by_column_names(self, op, right)
        if isinstance(right, (Term, str, bytes, int, float)) or not isinstance(right, Iterable):
            fail(
                "FAC03",
                f"`{right!r}` is neither a list of rows nor a collection",
                f"write facts as a list of rows: `{self.name} <= [(...)]`",
            )
        rule_operator(op, "")
        if isinstance(right, dict):
            fail("FAC03", "facts are a list of rows, not a dict", f"write `{self.name} <= [...]`")
        return self._record_facts(right)

    def _record_facts(self, rows: Iterable[Any], at: int | None = None) -> RecordedRule:
        # The order of a set differs from run to run.
        listed = sorted(rows, key=order_key) if isinstance(rows, (set, frozenset)) else list(rows)
        for row in listed:
            cells = row if isinstance(row, tuple) else (row,)
            for cell in cells:
                if isinstance(cell, Term):
                    fail(
                        "FAC06",
                        f"the fact {row!r} contains the variable `{cell!r}`",
                        "facts are constants; to use variables write a rule with a body",
                    )
        inside = class_body_scope.require_scope("a fact")
        inside.statements.facts.append(
            StatedFacts(self, tuple(listed), at, span_of_frame(user_frame()))
        )
        return RecordedRule()

    def _record_copy_rule(self, op: ir.Operator, source: Collection) -> RecordedRule:
        """State `path <= link`, which derives every row, column by column."""
        source._require_name()
        mine, theirs = len(self.columns), len(source.columns)
        if mine != theirs:
            fail(
                "COL11",
                f"`{self.name}` has {pluralize(mine, 'column')}, but `{source.name}` has {theirs}",
                f"name the columns: `{self.name}(...) {op} {signature_text(source)}`",
            )
        inside = class_body_scope.require_scope("a rule")
        span = span_of_frame(user_frame())
        args = tuple(ir.Var(column.name) for column in self.columns)
        body = ir.Atom(source.name, args, span=span)
        inside.statements.rules.append(
            StatedRule(self, args, op, (body,), frozenset({self, source}), span)
        )
        return RecordedRule()


class ChannelPart(Collection):
    """`debit.refuse` or `debit.refused`.  A program declares both as soon as a rule names one."""

    __slots__ = ("_pair",)

    def __init__(self, channel: Collection, part: str) -> None:
        channel._require_name()
        parts = written_parts(channel.name, channel.columns)
        super().__init__(parts[part], root=channel._root)
        self._pair = tuple(parts.values())


class Refusals(Collection):
    """`pay.refuse`: the reasons for which the current call is refused."""

    __slots__ = ()

    def __call__(self, *args: Any, status: int = REFUSED_STATUS, **kwargs: Any) -> Atom:
        status = checked_status(status)
        head = super().__call__(*args, **kwargs)
        head._status = status
        return head


class MarkedCollection(Operand):
    """`+link`, `-link`, `~link`: the right side of a whole-collection rule."""

    __slots__ = ("collection", "mark")

    def __init__(self, collection: Collection, mark: str) -> None:
        self.collection = collection
        self.mark = mark

    def __pos__(self) -> MarkedCollection:
        if self.mark != "-":
            self._reject_second_mark()
        return MarkedCollection(self.collection, "+-")

    def _reject_second_mark(self) -> NoReturn:
        fail(
            "TIM05",
            f"two marks on the collection `{self.collection.name}`",
            "the operators are <=, <+ (next tick), <- (delete), <+- (replace), <~ (send)",
        )

    __neg__ = __invert__ = _reject_second_mark

    def _as_body(self) -> NoReturn:
        syntax_errors.reject_bare_collection(self.collection)

    def _as_value(self) -> NoReturn:
        syntax_errors.reject_collection_as_value(self.collection)

    def __and__(self, other: Any) -> NoReturn:
        syntax_errors.reject_bare_collection(self.collection)


class FactsAt:
    """`at(3, link)`: takes facts that hold at one tick only, as in Dedalus."""

    __slots__ = ("_collection", "_tick")

    def __init__(self, collection: Collection, tick: int) -> None:
        self._collection = collection
        self._tick = tick

    def __le__(self, rows: Any) -> RecordedRule:
        self._collection._require_name()
        return self._collection._record_facts(rows, self._tick)


def named(name: str, collection: Collection, wire: str = "") -> Collection:
    """Give a collection a name that Python has no spelling for.

    `log_async = named("log@async", channel(...))` sets the name in the program's data, and
    `wire` the name in messages.  Programs that are printed from other notations need it.
    """
    collection._data = replace(collection._data, name=name, wire=wire)
    return collection


def for_reads(channel: Collection) -> Collection:
    """Let a crash lose or repeat the rows of a FIFO channel, so that they need no write to a disk.

    A printed plan says so of a channel whose rows change nothing that survives the crash.
    """
    channel._data = replace(channel._data, for_reads=True)
    return channel


def with_loss(loss: Any, channel: Collection) -> Collection:
    """Make a channel "lossy" or "bounded", as a printed plan does: see `ir.Collection`."""
    channel._data = replace(channel._data, loss=loss)
    return channel
