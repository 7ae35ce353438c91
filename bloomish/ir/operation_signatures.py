"""The parameters of an operation in two versions, and the ids that a call has in each.

A service stores the signatures that its operations had: see `serving/core/signatures.py`.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.json import from_json, to_json
from bloomish.ir.service_structure import SERVING, Written, source_services
from bloomish.ir.type_compatibility import (
    converts_ints_differently,
    former_names,
    is_widening,
    without_none,
)

EARLIER = f"{SERVING}.earlier_signature"
"""The table with the signatures that operations had."""
_NUMBERS = {"int": int, "float": float, "Decimal": Decimal}


class Parameters(NamedTuple):
    """The parameters that a client passes to an operation.

    `columns` does not include the caller.
    """

    columns: tuple[ir.Column, ...]
    has_caller: bool

    @staticmethod
    def of(service: Written, name: str) -> Parameters:
        """Return the signature of an operation, a query or a task."""
        columns = service.collections[name].columns
        has_caller = service.operations[name].has_caller
        return Parameters(columns[: len(columns) - has_caller], has_caller)

    def parameter_replaced_by_caller(self, old: Parameters) -> str:
        """Return the old parameter that `caller()` has replaced, or ""."""
        old_names = former_names(old.columns, self.columns)
        gone = [column for column in old.columns if column.name not in old_names]
        is_replaced = self.has_caller and not old.has_caller and len(gone) == 1
        return gone[0].name if is_replaced and gone[0].type == ir.Plain("str") else ""

    def has_same_call_ids(self, old: Parameters) -> bool:
        """Return whether each call has the same id with these parameters as with the old ones."""
        pairs = list(zip(old.columns, self.columns, strict=False))
        return (
            len(old.columns) == len(self.columns)
            and self.has_caller <= old.has_caller
            and all(
                a.name == b.name and not converts_ints_differently(a.type, b.type) for a, b in pairs
            )
            and self.can_recover_arguments(old)
        )

    def can_recover_arguments(self, old: Parameters) -> bool:
        """Return whether a call's old arguments can be recovered from its present arguments."""
        types = dict(zip(former_names(old.columns, self.columns), self.columns, strict=True))
        return all(
            _is_conversion_reversible(column.type, types[column.name].type)
            if column.name in types
            else column.name == self.parameter_replaced_by_caller(old)
            for column in old.columns
        )


class SignatureChange(NamedTuple):
    """The parameters of an operation before an upgrade, and after it unless the operation is gone.

    A later version may no longer say which names were `Renamed`.  So a service stores both.
    """

    before: Parameters
    after: Parameters | None
    is_rollback: bool = False

    @staticmethod
    def read(text: str) -> SignatureChange:
        """Parse a change from the string that the method `text` returns."""
        program = from_json(text)
        sides = (
            Parameters(collection.columns, bool(collection.name))
            for collection in program.collections
        )
        return SignatureChange(next(sides), next(sides, None), bool(program.name))

    @staticmethod
    def for_rollback(later: Parameters, earlier: Parameters) -> SignatureChange:
        """Return the change back to an earlier version.  Parameters keep their places."""
        renamed = (
            replace(column, was=other.name * (other.name != column.name))
            for column, other in zip(earlier.columns, later.columns, strict=False)
        )
        before = later._replace(columns=tuple(replace(column, was="") for column in later.columns))
        return SignatureChange(before, earlier._replace(columns=tuple(renamed)), is_rollback=True)

    @property
    def stored_text(self) -> str:
        """Return the string in which a service stores this change."""
        sides = (
            ir.Collection("caller" * parameters.has_caller, "input", parameters.columns)
            for parameters in filter(None, (self.before, self.after))
        )
        return to_json(ir.Program("rollback" * self.is_rollback, tuple(sides), ()), spans=False)

    @property
    def surviving_parameters(self) -> Parameters:
        """The parameters before the change, without those that a rollback has removed."""
        if not (self.is_rollback and self.after):
            return self.before
        return self.before._replace(columns=self.before.columns[: len(self.after.columns)])

    @property
    def has_recoverable_ids(self) -> bool:
        """Whether a client can find the ids that calls had before."""
        return self.after is not None and self.after.can_recover_arguments(
            self.surviving_parameters
        )


class CallVariant(NamedTuple):
    """A call as a client of some version would make it."""

    arguments: tuple[Any, ...]
    caller: str
    unsaid: tuple[tuple[ir.Column, Any], ...] = ()
    """The arguments for which this version has no parameter, although a version before a rollback
    may have had one."""

    @property
    def can_express_call(self) -> bool:
        """Whether this version can express the call: each unsaid argument has its default."""
        return all(_is_default(value, column) for column, value in self.unsaid if column.default)

    def call_variants_before_change(
        self, change: SignatureChange, newer: Parameters, default_of: Callable[[ir.Column], Any]
    ) -> Iterator[CallVariant]:
        """Yield each way in which a client from before `change` could have made this call.

        `newer` has the parameters after the change.
        """
        old = change.surviving_parameters
        names = former_names(old.columns, newer.columns)
        given = dict(zip(names, self.arguments, strict=True))
        earlier = [
            _convert_to_old_type(given.pop(column.name, self.caller), column.type)
            for column in old.columns
        ]
        pairs = zip(newer.columns, names, strict=True)
        unsaid = [*self.unsaid, *((column, given[name]) for column, name in pairs if name in given)]
        for lost in change.before.columns[len(earlier) :]:
            said = [pair for pair in unsaid if lost.name in (pair[0].name, pair[0].was)]
            earlier.append(
                _convert_to_old_type(said[0][1], lost.type) if said else default_of(lost)
            )
            unsaid = [pair for pair in unsaid if pair not in said]
        yield CallVariant(tuple(earlier), self.caller, tuple(unsaid))
        if newer.has_caller and not old.has_caller:
            yield CallVariant(tuple(earlier), "", tuple(unsaid))


def _is_default(value: object, column: ir.Column) -> bool:
    # A set has become a sorted tuple by now, and cannot be compared with its default.  So any value
    # of a lattice column counts as the default.
    return isinstance(column.type, ir.Lattice) or value == column.default[0]


def _is_conversion_reversible(old: ir.Type, new: ir.Type) -> bool:
    """Return whether `_convert_to_old_type` undoes what a new type does to an old argument."""
    if not converts_ints_differently(old, new):
        return is_widening(old, new) or is_widening(new, old)
    return is_widening(old, new) and _is_fully_typed(old)


def _is_fully_typed(type_: ir.Type) -> bool:
    if isinstance(type_, ir.Plain):
        return type_.name != "Any" and (type_.of is None or _is_fully_typed(type_.of))
    return isinstance(type_, ir.TupleOf) and all(map(_is_fully_typed, type_.items))


def _convert_to_old_type(value: Any, type_: ir.Type) -> Any:
    """Convert the numbers in `value` to those of the old `type_`, such as 1.0 back to 1.

    A number stays as it is if the conversion would change its value.
    """
    match without_none(type_):
        case ir.TupleOf(items) if isinstance(value, tuple) and len(value) == len(items):
            return tuple(map(_convert_to_old_type, value, items))
        case ir.Plain(of=item) if item and isinstance(value, tuple):
            return tuple(_convert_to_old_type(element, item) for element in value)
        case ir.Plain(name) if name in _NUMBERS and type(value) in _NUMBERS.values():
            with suppress(ArithmeticError, ValueError):
                return number if (number := _NUMBERS[name](value)) == value else value
    return value


def changed_signatures(
    old: ir.Program, new: ir.Program, is_rollback: bool = False
) -> Iterator[tuple[str, SignatureChange]]:
    """Yield each operation whose calls get other ids in a new version."""
    if (services := source_services(old, new)) is None:
        return
    before, after = services
    for name, operation in before.operations.items():
        if operation.kind != "operation":
            continue
        earlier = Parameters.of(before, name)
        if name not in after.operations:
            yield name, SignatureChange(earlier, None)  # a later version may declare it again
            continue
        change = SignatureChange(earlier, Parameters.of(after, name))
        if is_rollback and after.operations[name].kind == "operation":
            change = SignatureChange.for_rollback(earlier, Parameters.of(after, name))
        if change.after and not change.after.has_same_call_ids(change.before):
            yield name, change


def unrecognised_retries(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield the operations whose repeated calls a new version cannot recognise."""
    for name, change in changed_signatures(old, new):
        if change.after is not None and not change.has_recoverable_ids:
            yield Message(
                f"{name} lacks a parameter or has one of another type, so a call that is repeated "
                "with its idempotency key would take effect again",
                f"keep {name} as it was, and declare the new one under another name. "
                "Remove the old one when no caller repeats it",
            )
