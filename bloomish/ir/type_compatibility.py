"""Finds what a new version of a program would read differently.

Stores, commands and clients hold values by position, and Enums by value. So a version that moves a
name changes the meaning of a value, although all types still fit.
"""

from collections.abc import Iterator, Sequence

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.json_documents import has_json
from bloomish.ir.text import value_text

Columns = Sequence[ir.Column]
WIDER = {("int", "float"), ("int", "Decimal")}
"""Plain types whose values also fit another type."""


def reinterpretation_errors(old: ir.Type, new: ir.Type) -> Iterator[str]:
    """Yield how a stored value would be misread as another field or another Enum member."""
    before, after = without_none(old), without_none(new)
    match before, after:
        case ir.TupleOf(), ir.TupleOf():
            yield from reordered_name_errors(before.fields, after.fields, "field", after.record)
            for old_part, new_part in zip(before.items, after.items, strict=False):
                yield from reinterpretation_errors(old_part, new_part)
        case ir.Lattice(), ir.Lattice():
            for old_part, new_part in zip(before.args, after.args, strict=False):
                yield from reinterpretation_errors(old_part, new_part)
        case ir.Plain(of=old_part), ir.Plain(of=new_part) if old_part and new_part:
            yield from reinterpretation_errors(old_part, new_part)
        case ir.Plain(), ir.Plain():
            values = dict(zip(after.members, after.choices, strict=False))
            for member, value in zip(before.members, before.choices, strict=False):
                if values.get(member, value) != value:
                    yield Message(
                        f"{after.python}.{member} was {value_text(value)}, and is "
                        f"{value_text(values[member])}",
                        f"write `{member} = "
                        f"{value_text(value)}`; with `auto()`, new members come last",
                    )
            names = dict(zip(after.choices, after.members, strict=False))
            for member, value in zip(before.members, before.choices, strict=False):
                # A text value of an Enum explains itself.  A number does not, so the member must
                # keep its name.
                if member not in values and isinstance(value, int) and value in names:
                    yield Message(
                        f"{after.python}.{names[value]} has the value {value} of {member}",
                        f"keep `{member} = {value}`; with `auto()`, new members come last",
                    )


def without_none(type_: ir.Type) -> ir.Type:
    """Return `T` for `T | None`."""
    if isinstance(type_, ir.Plain) and type_.name == "Optional" and type_.of:
        return type_.of
    return type_


def reordered_name_errors(
    old: Sequence[str], new: Sequence[str], kind: str, owner: str
) -> Iterator[str]:
    """Yield the refusal for the first name whose position has changed."""
    names = [name for place, name in enumerate(old) if name in new and new.index(name) != place]
    if names:
        yield Message(
            f"the {kind} `{names[0]}` of {owner} has moved",
            f"keep the order {', '.join(old)}; a new {kind} comes last",
        )


def former_names(old: Columns, new: Columns) -> list[str]:
    """Return the old name of each new column.  That is its own name, unless it is `Renamed`.

    If a new column's name used to belong to another column, it gets a name that no old column has.
    """
    # A later version may still carry the same `Renamed`, which must not be applied a second time.
    known = {column.name for column in old}
    done = {(column.name, column.was) for column in old}
    renamed = {
        column.name: column.was
        for column in new
        if column.was in known and (column.name, column.was) not in done
    }
    return [
        renamed.get(column.name)
        or (f"new {column.name}" if column.name in renamed.values() else column.name)
        for column in new
    ]


def converts_ints_differently(old: ir.Type, new: ir.Type) -> bool:
    """Return whether two types convert an int argument differently, such as to 1 and to 1.0."""
    before, after = without_none(old), without_none(new)
    match before, after:
        case ir.TupleOf(own_items), ir.TupleOf(others):
            return any(map(converts_ints_differently, own_items, others))
        case ir.Lattice(_, old_args), ir.Lattice(_, new_args):
            return any(map(converts_ints_differently, old_args, new_args))
        case ir.Plain(of=old_part), ir.Plain(of=new_part) if old_part and new_part:
            return converts_ints_differently(old_part, new_part)
    return before != after and (converts_ints(before) or converts_ints(after))


def converts_ints(type_: ir.Type) -> bool:
    """Return whether a type has a part that converts an int to another kind of number."""
    if isinstance(type_, ir.Plain):
        return type_.name in ("float", "Decimal") or bool(type_.of and converts_ints(type_.of))
    return any(map(converts_ints, type_.items if isinstance(type_, ir.TupleOf) else type_.args))


def is_widening(old: ir.Type, new: ir.Type) -> bool:
    """Return whether a new type has all values of an old one."""
    match old, new:
        case _ if new == old:
            return True
        case _, ir.Plain("Any"):
            return not has_json(old)  # clients would get the bytes of its documents
        case ir.Plain("Any"), ir.Plain("List", python=""):
            return True  # a store may have `Any` for a declared `tuple[T, ...]`
        case ir.TupleOf(before), ir.TupleOf(after):
            return len(before) == len(after) and all(map(is_widening, before, after))
        case ir.Lattice(name, before), ir.Lattice(same, after) if name == same:
            return all(map(is_widening, before, after))
        case ir.Plain(name, was), ir.Plain(same, inner) if name == same and was and inner:
            return is_widening(was, inner)
        case _, ir.Plain("Optional", inner) if inner:
            return is_widening(old, inner)
        case ir.Plain(), ir.Plain() if new.choices:
            return bool(old.choices) and set(old.choices) <= set(new.choices)
        case ir.Plain(), ir.Plain():
            return (old.name, new.name) in WIDER or (old.name == new.name and bool(old.choices))
    return False
