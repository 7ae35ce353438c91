"""When two parts of one transaction are in each other's way at one node, and must take turns.

That is so if two parts write one row, or if both have a condition and share a lock.
`vote_rules.py` inserts these tests.
"""

from collections.abc import Collection, Sequence, Set
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.ir.channel_refusals import accepted_of
from bloomish.ir.walk import atoms_of


class Conflicts(NamedTuple):
    """The rules by which the parts of one entry can be in the way of other parts."""

    rewriting: list[ir.Rule]
    """Each replaces a row."""
    guarded: list[ir.Rule]
    """Each has a condition on more than that row."""


def conflicts_of(
    effects: MessageEffects, entry: str, companions: Set[str], deciding: Collection[str]
) -> Conflicts:
    """Return the conflicts of an entry, which may share a transaction with its `companions`."""
    rules = [
        rule
        for rule in effects.effect_rules_of(entry)
        if effects.kinds[rule.head] == "table" or rule.head in deciding
    ]
    guarded: list[ir.Rule] = []
    if effects.refuse_rules_of(entry):
        if not _refuses_by_own_rows(effects, entry, companions):
            guarded += effects.vote_rules_of(entry, ())
        effects = MessageEffects(effects.program, frozenset({accepted_of(entry)}))
    guarded += (
        one for one in rules if effects.is_guarded(one) and not effects.reads_only_replaced_row(one)
    )
    return Conflicts([*filter(effects.rewrites_its_row, rules)], guarded)


def _refuses_by_own_rows(effects: MessageEffects, entry: str, companions: Set[str]) -> bool:
    """Return whether other parts can change a refusal only by a row that the part rewrites."""
    together = MessageEffects(effects.program, frozenset({entry, *companions}))
    changed = together.with_views_of({rule.head for rule in together.table_changing_rules})
    rewritten = {
        (rule.head, places)
        for rule in effects.effect_rules_of(entry)
        if effects.rewrites_its_row(rule)
        if (places := _places(effects.head_key_arguments(rule), rule, accepted_of(entry)))
    }
    keys = {
        one.name: sum(column.key for column in one.columns) for one in effects.program.collections
    }
    return all(
        (atom.collection, _places(atom.args[: keys[atom.collection]], rule, entry)) in rewritten
        for rule in effects.refuse_rules_of(entry)
        for atom in atoms_of(rule)
        if atom.collection in changed | together.message_collections
        if atom.collection != entry or atom.negated
    )


def _places(key: Sequence[ir.HeadArg], rule: ir.Rule, message: str) -> tuple[object, ...] | None:
    """Return the columns of the message, or the constants, of which a key consists."""
    row = next((atom.args for atom in atoms_of(rule) if atom.collection == message), ())
    if all(isinstance(arg, ir.Const) or (isinstance(arg, ir.Var) and arg in row) for arg in key):
        return tuple(arg if isinstance(arg, ir.Const) else row.index(arg) for arg in key)
    return None
