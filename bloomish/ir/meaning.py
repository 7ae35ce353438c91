"""Finds what a new version of a program would read differently.

Stores, commands and clients hold values by position, and Enums by value. So a version that moves a
name changes the meaning of a value, although all types still fit.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bloomish import ir
from bloomish.ir.service import ANSWER, Written, part
from bloomish.ir.text import value_text

Columns = Sequence[ir.Column]


def misread(old: ir.Type, new: ir.Type) -> Iterator[str]:
    """Yield how a value of an old type would get another field or another member."""
    before, after = _without_none(old), _without_none(new)
    match before, after:
        case ir.TupleOf(), ir.TupleOf():
            yield from _moved(before.fields, after.fields, "field", after.record)
            for one, other in zip(before.items, after.items, strict=False):
                yield from misread(one, other)
        case ir.Lattice(), ir.Lattice():
            for one, other in zip(before.args, after.args, strict=False):
                yield from misread(one, other)
        case ir.Plain(of=one), ir.Plain(of=other) if one and other:
            yield from misread(one, other)
        case ir.Plain(), ir.Plain():
            values = dict(zip(after.members, after.choices, strict=False))
            for member, value in zip(before.members, before.choices, strict=False):
                if values.get(member, value) != value:
                    yield (
                        f"{after.python}.{member} was {value_text(value)}, and is "
                        f"{value_text(values[member])}\n  help: write `{member} = "
                        f"{value_text(value)}`; with `auto()`, new members come last"
                    )


def _without_none(type_: ir.Type) -> ir.Type:
    if isinstance(type_, ir.Plain) and type_.name == "Optional" and type_.of:
        return type_.of
    return type_


def _moved(old: Sequence[str], new: Sequence[str], kind: str, owner: str) -> Iterator[str]:
    moved = [name for place, name in enumerate(old) if name in new and new.index(name) != place]
    if moved:
        yield (
            f"the {kind} `{moved[0]}` of {owner} has moved\n"
            f"  help: keep the order {', '.join(old)}; a new {kind} comes last"
        )


def _shared(old: ir.Program, new: ir.Program) -> Iterator[tuple[ir.Operation, Written, Written]]:
    """Yield each operation that two compiled services have, with the sources of both."""
    sources = [one.service.source if one.service else None for one in (old, new)]
    if sources[0] is not None and sources[1] is not None:
        before, after = Written(sources[0]), Written(sources[1])
        for name, operation in after.operations.items():
            if name in before.operations:
                yield operation, before, after


def _columns(service: Written, name: str) -> Columns:
    return service.collections[name].columns if name in service.collections else ()


def misread_calls(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield how the arguments or the answer of an old client would change their meaning."""
    for operation, *services in _shared(old, new):
        name = operation.name
        for kind, collection in (("parameter", name), ("answer column", part(name, ANSWER))):
            before, after = (_columns(one, collection) for one in services)
            yield from _moved([c.name for c in before], [c.name for c in after], kind, name)
            for one, other in zip(before, after, strict=False):
                yield from misread(one.type, other.type)
        before, after = (_columns(one, name)[:-1] for one in services)
        if operation.kind == "task" and not _hash_alike(before, after):
            yield (
                f"the task {name} has other columns, so work that is due would get another `key`\n"
                f"  help: keep {name} for the rows that are due, and declare a task for new rows"
            )


def forgotten_keys(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield the operations for which a repeated idempotency key would give another id."""
    for operation, *services in _shared(old, new):
        before, after = (_columns(one, operation.name) for one in services)
        same_names = [one.name for one in before] == [one.name for one in after]
        if operation.kind == "operation" and not (same_names and _hash_alike(before, after)):
            yield (
                f"{operation.name} has other parameters, so a call that is repeated with its "
                "idempotency key would take effect again\n"
                f"  help: keep {operation.name} as it was, and declare the new one under another "
                "name. Remove the old one when no caller repeats it"
            )


def _hash_alike(old: Columns, new: Columns) -> bool:
    """Return whether the same arguments are the same values for both lists of columns."""
    pairs = zip(old, new, strict=False)
    return len(old) == len(new) and not any(_converts(one.type, two.type) for one, two in pairs)


def _converts(old: ir.Type, new: ir.Type) -> bool:
    """Return whether a new type turns an argument into another number than the old one did."""
    before, after = _without_none(old), _without_none(new)
    match before, after:
        case ir.TupleOf(ones), ir.TupleOf(others):
            return any(map(_converts, ones, others))
        case ir.Lattice(_, ones), ir.Lattice(_, others):
            return any(map(_converts, ones, others))
        case ir.Plain(of=one), ir.Plain(of=other) if one and other:
            return _converts(one, other)
    return before != after and (_takes_ints(before) or _takes_ints(after))


def _takes_ints(type_: ir.Type) -> bool:
    """Return whether a type has a part that converts an int to another kind of number."""
    if isinstance(type_, ir.Plain):
        return type_.name in ("float", "Decimal") or bool(type_.of and _takes_ints(type_.of))
    return any(map(_takes_ints, type_.items if isinstance(type_, ir.TupleOf) else type_.args))
