"""When two parts of one transaction are in each other's way at one node.

Each part is tried alone, and all take effect in one tick.  Two debits may each be covered, but not
both.  So the node votes no if two parts rewrite one row, or if both have a condition and share a
lock.  `vote_rules.py` inserts these vetoes.
"""

from collections.abc import Iterator, Mapping, Sequence, Set
from itertools import combinations_with_replacement
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import (
    SEVERAL,
    RowTerm,
    are_mutually_exclusive,
)
from bloomish.analysis.coordination.intent.transaction_detection import (
    TransactionAnalysis,
    TransactionCandidate,
)
from bloomish.ir.channel_refusals import accepted_of
from bloomish.ir.walk import atoms_of

LockedColumns = Mapping[str, tuple[tuple[str, tuple[int, ...]], ...]]
"""For each entry: what two of its parts may both lock, with the columns that must then be equal."""


class Vetoes(NamedTuple):
    """The rules by which the parts of one entry can be in the way of other parts."""

    rewriting: list[ir.Rule]
    """Each computes a row from the one that it replaces."""
    guarded: list[ir.Rule]
    """Each has a condition on more than that row."""


def vetoes_of(effects: MessageEffects, entry: str, companions: Set[str]) -> Vetoes:
    """Return the vetoes of an entry, which may share a transaction with its `companions`."""
    rules = [
        one for one in effects.effect_rules_of(entry) if not effects.holds_for_every_message(one)
    ]
    guarded: list[ir.Rule] = []
    if effects.refuse_rules_of(entry):
        if not _refuses_by_own_rows(effects, entry, companions):
            guarded += effects.vote_rules_of(entry)
        effects = MessageEffects(effects.program, frozenset({accepted_of(entry)}))
    guarded += (
        one for one in rules if effects.is_guarded(one) and not effects.reads_only_replaced_row(one)
    )
    return Vetoes([*filter(effects.rewrites_its_row, rules)], guarded)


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


class Conflict(NamedTuple):
    """Two parts of a transaction that their node may veto.  They may come from one rule."""

    first: Visit
    second: Visit
    subject: str
    """The collection in which they meet, or "" if they share the lock of a key or of the node."""
    is_certain: bool
    """Whether the rules make them meet.  If not, two different columns must happen to be equal."""


def conflicts_of(
    transactions: TransactionAnalysis, group: TransactionCandidate, locks: LockedColumns
) -> Iterator[Conflict]:
    """Yield the pairs of parts that may be in each other's way."""
    claims = {part: [*_claims(transactions, group, part, locks)] for part in group.parts}
    has_per = any(
        transactions.channel_guarantees.stated.per.get(one.arrival) for one in group.parts
    )
    for first, second in combinations_with_replacement(group.parts, 2):
        is_one_row = (first.arrival, first.row[1:]) == (second.arrival, second.row[1:])
        if first is second:
            varying = {one for term in first.row[1:] for one in term.find_subterms(*SEVERAL)}
            varying = {one for one in varying - {first.at} if one.kind == "each" or not has_per}
            for subject, key in claims[first]:
                if varying - {*key}:
                    yield Conflict(first, second, subject, is_certain=True)
        elif first.role == second.role and not is_one_row:
            if are_mutually_exclusive(first.tests, second.tests):
                continue
            for subject, key in claims[first]:
                for other in (other for name, other in claims[second] if name == subject):
                    is_certain = key == other and (first.at == second.at or not key)
                    yield Conflict(first, second, subject, is_certain)


def _claims(
    transactions: TransactionAnalysis,
    group: TransactionCandidate,
    part: Visit,
    locks: LockedColumns,
) -> Iterator[tuple[str, tuple[RowTerm, ...]]]:
    """Yield what no other part of the transaction may have, too: a collection, and a key."""
    names = {transactions.effects(one)[1] for one in group.parts if one.role == part.role}
    effects, name = transactions.effects(part)
    vetoes = vetoes_of(effects, name, names)
    for write in part.writes():
        if write.unit.rule in vetoes.rewriting:
            yield write.table, tuple(term for _, term in write.columns)
    for subject, places in locks.get(part.arrival, ()) if vetoes.guarded else ():
        yield subject, tuple(part.row[place] for place in places)
