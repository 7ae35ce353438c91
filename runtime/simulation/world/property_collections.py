"""Which collections of a program say what must hold, instead of doing something?"""

from collections.abc import Iterable

from bloomish import ir

PRE, POST = "pre", "post"
"""`post(X)` must hold at the end of a run wherever `pre(X)` does, as in Molly."""


def property_collections(program: ir.Program) -> frozenset[str]:
    """Return the collections that say what must hold, and the views that only they read."""
    kinds = {collection.name: collection.kind for collection in program.collections}
    properties = (name for name, kind in kinds.items() if kind in ("invariant", "eventually"))
    return frozenset(
        name
        for name in read_only_by(program, [*properties, PRE, POST])
        if kinds.get(name) != "table"
    )


def read_only_by(program: ir.Program, names: Iterable[str]) -> frozenset[str]:
    """Return the collections `names`, and those that are read only by them, directly or not."""
    readers: dict[str, set[str]] = {}
    for rule in program.rules:
        for part in rule.body:
            if isinstance(part, ir.Atom):
                readers.setdefault(part.collection, set()).add(rule.head)
    found = set(names)
    while more := {name for name, heads in readers.items() if heads <= found} - found:
        found |= more
    return frozenset(found)
