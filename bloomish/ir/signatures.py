"""The parameters of an operation in two versions, and the ids that a call has in each.

A service stores the signatures that its operations had: see `serving/core/signatures.py`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.json import from_json, to_json
from bloomish.ir.meaning import converts, fits, former_names, without_none
from bloomish.ir.service import SERVING, Written, services_of

EARLIER = f"{SERVING}.earlier_signature"
"""The table with the signatures that operations had."""
_NUMBERS = {"int": int, "float": float, "Decimal": Decimal}


class Parameters(NamedTuple):
    """What a client passes to an operation.  The caller is none of the columns."""

    columns: tuple[ir.Column, ...]
    has_caller: bool

    @staticmethod
    def of(service: Written, name: str) -> Parameters:
        """Return those of an operation, a query or a task."""
        columns, has_caller = service.collections[name].columns, service.operations[name].has_caller
        return Parameters(columns[: len(columns) - has_caller], has_caller)

    def caller_among(self, old: Parameters) -> str:
        """Return the old parameter that `caller()` has replaced, or ""."""
        kept = former_names(old.columns, self.columns)
        gone = [one for one in old.columns if one.name not in kept]
        is_replaced = self.has_caller and not old.has_caller and len(gone) == 1
        return gone[0].name if is_replaced and gone[0].type == ir.Plain("str") else ""

    def hashes_like(self, old: Parameters) -> bool:
        """Return whether each call has the same id with these parameters as with the old ones."""
        pairs = list(zip(old.columns, self.columns, strict=False))
        return (
            len(old.columns) == len(self.columns)
            and self.has_caller <= old.has_caller
            and all(a.name == b.name and not converts(a.type, b.type) for a, b in pairs)
            and self.recalls(old)
        )

    def recalls(self, old: Parameters) -> bool:
        """Return whether the arguments of a call tell which ones it had before."""
        types = dict(zip(former_names(old.columns, self.columns), self.columns, strict=True))
        return all(
            _is_reversible(one.type, types[one.name].type)
            if one.name in types
            else one.name == self.caller_among(old)
            for one in old.columns
        )

    def earlier_calls(
        self, old: Parameters, arguments: Sequence[Any], caller: str
    ) -> Iterator[tuple[tuple[Any, ...], str]]:
        """Yield the arguments and the caller with which an older client could make this call."""
        given = dict(zip(former_names(old.columns, self.columns), arguments, strict=True))
        known = {one.name for one in old.columns}
        for one, (name, value) in zip(self.columns, given.items(), strict=True):
            if name not in known and one.default and not _is_default(value, one):
                return
        earlier = tuple(_as_before(given.get(one.name, caller), one.type) for one in old.columns)
        yield earlier, caller
        if self.has_caller and not old.has_caller:
            yield earlier, ""


class Change(NamedTuple):
    """The parameters of an operation before an upgrade, and after it unless the operation is gone.

    A later version may no longer say which names were `Renamed`.  So a service stores both.
    """

    before: Parameters
    after: Parameters | None

    @staticmethod
    def read(text: str) -> Change:
        """Return the change that `text` has written."""
        sides = (Parameters(one.columns, bool(one.name)) for one in from_json(text).collections)
        return Change(next(sides), next(sides, None))

    @property
    def text(self) -> str:
        """Return it as a service stores it."""
        sides = (ir.Collection("caller" * p.has_caller, "input", p.columns) for p in self if p)
        return to_json(ir.Program("", tuple(sides), ()), spans=False)

    @property
    def is_recalled(self) -> bool:
        """Whether a client can find the ids that calls had before."""
        return self.after is not None and self.after.recalls(self.before)


def _is_default(value: object, column: ir.Column) -> bool:
    # A set has become a sorted tuple by now, so a default that is no plain value always counts.
    return isinstance(column.type, ir.Lattice) or value == column.default[0]


def _is_reversible(old: ir.Type, new: ir.Type) -> bool:
    """Return whether `_as_before` undoes what a new type does to an old argument."""
    if not converts(old, new):
        return fits(old, new) or fits(new, old)
    return fits(old, new) and _is_spelled_out(old)


def _is_spelled_out(type_: ir.Type) -> bool:
    if isinstance(type_, ir.Plain):
        return type_.name != "Any" and (type_.of is None or _is_spelled_out(type_.of))
    return isinstance(type_, ir.TupleOf) and all(map(_is_spelled_out, type_.items))


def _as_before(value: Any, type_: ir.Type) -> Any:
    """Return a value with the kinds of numbers that an old type has, as far as they are equal."""
    match without_none(type_):
        case ir.TupleOf(items) if isinstance(value, tuple) and len(value) == len(items):
            return tuple(map(_as_before, value, items))
        case ir.Plain(of=item) if item and isinstance(value, tuple):
            return tuple(_as_before(one, item) for one in value)
        case ir.Plain(name) if name in _NUMBERS and type(value) in _NUMBERS.values():
            with suppress(ArithmeticError, ValueError):
                return number if (number := _NUMBERS[name](value)) == value else value
    return value


def changed_signatures(old: ir.Program, new: ir.Program) -> Iterator[tuple[str, Change]]:
    """Yield each operation whose calls get other ids in a new version."""
    if (services := services_of(old, new)) is None:
        return
    before, after = services
    for name in (name for name, one in before.operations.items() if one.kind == "operation"):
        earlier = Parameters.of(before, name)
        if name not in after.operations:
            yield name, Change(earlier, None)  # a later version may declare it again
        elif not (present := Parameters.of(after, name)).hashes_like(earlier):
            yield name, Change(earlier, present)


def forgotten_keys(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield the operations whose repeated calls a new version cannot recognise."""
    for name, change in changed_signatures(old, new):
        if change.after is not None and not change.is_recalled:
            yield (
                f"{name} lacks a parameter or has one of another type, so a call that is repeated "
                "with its idempotency key would take effect again\n"
                f"  help: keep {name} as it was, and declare the new one under another name. "
                "Remove the old one when no caller repeats it"
            )
