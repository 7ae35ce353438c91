"""Renaming the collections and rules of a program, as `inner = use(Other)` does."""

from collections.abc import Callable
from dataclasses import replace

from bloomish import ir
from bloomish.ir import expression_rewriting
from bloomish.ir.walk import mentions

Rename = Callable[[str], str]


def prefix_names(program: ir.Program, path: str) -> ir.Program:
    """Return the program with `path.` before every name of a collection, rule or channel."""

    def name(old: str) -> str:
        return f"{path}.{old}"

    return replace(
        program,
        collections=tuple(
            replace(
                collection,
                name=name(collection.name),
                wire=name(collection.wire) if collection.wire else "",
            )
            for collection in program.collections
        ),
        rules=tuple(rename_rule(old_rule, name) for old_rule in program.rules),
        facts=tuple(replace(facts, collection=name(facts.collection)) for facts in program.facts),
        guards=tuple(
            replace(
                guard,
                scope=name(guard.scope) if guard.scope else path,
                ordered=tuple(map(name, guard.ordered)),
                regained=tuple(map(name, guard.regained)),
                extensible=tuple(map(name, guard.extensible)),
                sealed=tuple((name(rows), name(complete)) for rows, complete in guard.sealed),
            )
            for guard in program.guards
        ),
        assumptions=tuple(
            replace(assumption, collection=name(assumption.collection))
            for assumption in program.assumptions
        ),
        intents=tuple(
            replace(intent, collections=tuple(map(name, intent.collections)))
            for intent in program.intents
        ),
    )


def rename_rule(old: ir.Rule, name: Rename) -> ir.Rule:
    """Return a rule with new names for itself and its collections."""
    if mentions(old, ir.Size):
        args = tuple(
            expression_rewriting.transform_head_arg(arg, _roster_renamer(name)) for arg in old.args
        )
        body = tuple(
            expression_rewriting.transform_literal(literal, _roster_renamer(name))
            for literal in old.body
        )
        old = replace(old, args=args, body=body)
    if old.stop_after is not None:
        old = replace(old, stop_after=replace(old.stop_after, head=name(old.stop_after.head)))
    return replace(
        old,
        name=name(old.name) if old.name else "",
        head=name(old.head),
        body=tuple(
            replace(literal, collection=name(literal.collection))
            if isinstance(literal, ir.Atom)
            else literal
            for literal in old.body
        ),
    )


def _roster_renamer(name: Rename) -> expression_rewriting.Change:
    """Return the change that renames rosters in `size`, the only names in an expression."""

    def change(part: ir.Expr) -> ir.Expr | None:
        if isinstance(part, ir.Size) and isinstance(part.of, str):
            return ir.Size(name(part.of))
        return None

    return change
