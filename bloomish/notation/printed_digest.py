"""Keeps the facts in a printed plan from outliving the rules that they were found for.

`coordinate` works out which commands may share a tick, and which need no write to the disk.  It
writes that as rules, which no proof checks again.  So a printed class carries a digest of its other
rules, and loses these facts when the digest does not match.  That is slower, and always safe.
"""

from collections.abc import Sequence
from dataclasses import replace
from hashlib import blake2b

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.text import rule_text, type_text, value_text
from bloomish.ir.walk import atoms_of

_FACTS = ("touched", "volatile")
"""The collections of a log or a queue that get the facts."""


def _fact_heads(program: ir.Program) -> set[str]:
    paths = (name.removesuffix(".deliver") for guard in program.guards for name in guard.ordered)
    return {f"{path}.{name}" for path in paths for name in _FACTS}


def has_facts(program: ir.Program, rules: Sequence[ir.Rule]) -> bool:
    """Return whether some of these rules of a program state such facts."""
    return not _fact_heads(program).isdisjoint(rule.head for rule in rules)


def rules_digest(program: ir.Program) -> str:
    """Return the digest, which does not depend on the order or the layout of the statements.

    It leaves out the inside of embedded protocols, because a later release may correct these.
    """
    protocols = tuple(f"{guard.scope}." for guard in program.guards if guard.scope)
    texts = [
        rule_text(rule)
        for rule in program.rules
        if not all(
            name.startswith(protocols)
            for name in (rule.head, *(atom.collection for atom in atoms_of(rule)))
        )
    ]
    texts += (_shape(one) for one in program.collections if not one.name.startswith(protocols))
    texts += {
        f"{facts.collection} {value_text(row)}"
        for facts in program.facts
        if not facts.collection.startswith(protocols)
        for row in facts.rows
    }
    return blake2b("\n".join(sorted(texts)).encode(), digest_size=8).hexdigest()


def _shape(collection: ir.Collection) -> str:
    """Return a declaration as text.  A key of all columns is the same as none."""
    key = sum(column.key for column in collection.columns) or len(collection.columns)
    types = " ".join(type_text(column.type) for column in collection.columns)
    return f"{collection.name} {collection.kind} {collection.durable} {key} {types}"


def without_stale_facts(program: ir.Program, digest: str) -> tuple[ir.Program, list[Diagnostic]]:
    """Return a program whose class carries a digest, and a warning if it has lost its facts."""
    if not has_facts(program, program.rules) or rules_digest(program) == digest:
        return program, []
    heads = _fact_heads(program)
    warning = Diagnostic(
        "edited-plan",
        program.span,
        f"the rules of `{program.name}` differ from those that `coordinate` has planned for, so "
        "each command now takes a tick of its own",
        "edit the original program, and run `bloomish coordinate` on it again",
    )
    rules = tuple(rule for rule in program.rules if rule.head not in heads)
    return replace(program, rules=rules), [warning]
