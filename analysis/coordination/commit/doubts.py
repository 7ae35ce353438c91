"""Where a vote may not do what the author means.  `effects.py` says what a node votes on."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bloomish.analysis.coordination.commit.claims import Transactions
from bloomish.analysis.coordination.commit.effects import Effects
from bloomish.analysis.coordination.ladder import Ladder
from bloomish.analysis.coordination.plan import Insertion


def ignored_guards(ladder: Ladder, insertions: Sequence[Insertion]) -> Iterator[str]:
    """Yield a warning for each rule whose refusal of a part would not abort the transaction."""
    parts = Transactions(ladder).claim.channels
    for role, effects, name, entry in _entries(ladder, insertions):
        for guarded, other in effects.outvoted(name) if entry in parts else ():
            yield (
                f"{role} votes yes for {entry} if {other.name} applies, even if {guarded.name} "
                f"does not. If {guarded.name} alone must decide, give {other.name} its conditions, "
                f"or let {other.name} only add a row for each message, with `<+`"
            )


def diverging_copies(ladder: Ladder, insertions: Sequence[Insertion]) -> Iterator[str]:
    """Yield a warning for each table of copies that a refused part changes.

    Only the nodes that have refused a part take it, and they take it without a lock.
    """
    for role, effects, name, entry in _entries(ladder, insertions):
        is_spread = ladder.ways.is_spread(role, entry)
        for rule in effects.beside_a_refusal(name) if is_spread else ():
            if ladder.stated.says(table := ladder.system.id(role, rule.head)) == "copies":
                yield (
                    f"{rule.name} changes {table} also if {role} refuses {entry}, so its copies "
                    f"may differ after an abort: give {rule.name} the conditions of the refusal"
                )


def _entries(
    ladder: Ladder, insertions: Sequence[Insertion]
) -> Iterator[tuple[str, Effects, str, str]]:
    """Yield each role that votes, its effects, and an entry's name in the role and in the graph."""
    system = ladder.system
    entries = {e for one in insertions if one.mechanism == "atomic commit" for e in one.entries}
    for role in system.roles:
        program = system.program(role)
        ids = {one.name: system.id(role, one.name) for one in program.collections}
        voted = [name for name, id in ids.items() if id in entries and ladder.ways.at(role, [id])]
        effects = Effects(program, frozenset(voted))
        yield from ((role, effects, name, ids[name]) for name in voted)
