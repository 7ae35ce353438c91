"""Refinements for programs that remember what they have done, so as not to do it again."""

from __future__ import annotations

from collections.abc import Iterator

from bloomish.analysis.graph import Unit, Use
from bloomish.analysis.modes import CERTAIN, CONST, EVENT, GROW, LASTING
from bloomish.analysis.rules.case import Case


def r16_acknowledged(case: Case) -> None:
    """Read a table as if it kept its rows, if a row stays until its message is acknowledged.

    Such a table is an outbox. The deletion only ends the repetition of a message that has arrived,
    so the set of messages is the same in all schedules. The acknowledgement must name the whole
    row. The outbox itself ends without the rows that are acknowledged: `Flux`.

        outbox = table(shop=Address, item=str, n=int)
        receipt = channel(to=Address, shop=Address, item=str, n=int)
        outbox(to, item, n) <= order(_, item, n) & shops(to)
        sent(to, item, n) <~ outbox(to, item, n)                        # Event
        receipt(to, here, item, n) <~ sent(_, item, n) & shops(to)
        outbox(x, item, n) <- outbox(x, item, n) & receipt(_, x, item, n)  # Flux

    Source: Conway et al., "Edelweiss: Automatic Storage Reclamation for Distributed Programming"
    (VLDB 2014).
    """
    if case.unit.op == "<-":
        for sending, kept in _sends_whole(case, case.unit.head):
            memory = case.known.memory
            if memory.is_acknowledged(sending, kept, case.unit) and memory.is_always_answered(
                case.unit, sending.head, case.is_constant
            ):
                case.excuse("acknowledged", "R16", "the row stays until its message has arrived")
        return
    if not case.is_send:
        return
    for use in case.unit.positives:
        deletions = _deletions(case, use.node)
        if (
            deletions
            and case.known.held.get(use.node, CONST) in CERTAIN
            and all(case.known.memory.is_acknowledged(case.unit, use, one) for one in deletions)
        ):
            reason = f"a row stays in {use.atom.collection} until its message has arrived"
            case.effective[use.index] = GROW
            case.note("R16", reason)


def _deletions(case: Case, node: str) -> list[Unit]:
    """Return the rules that delete from a table, if no rule overwrites its rows."""
    units = case.system.producers[node]
    if any(unit.op == "<+-" for unit in units):
        return []
    return [unit for unit in units if unit.op == "<-"]


def _sends_whole(case: Case, table: str) -> Iterator[tuple[Unit, Use]]:
    """Yield the rules that send every row of a table, each with the atom that reads it."""
    for unit in case.system.readers[table]:
        reads = [use for use in unit.positives if use.node == table]
        others = [use for use in unit.positives if use.node != table]
        if (
            unit.op == "<~"
            and len(reads) == 1
            and len(unit.body) == len(unit.positives)
            and len(case.known.lineage.timers(unit)) <= 1  # two may never fire together
            and all(
                case.reads_constant(use) or case.known.lineage.only_says_when(use) for use in others
            )
        ):
            yield unit, reads[0]


def r18_barrier(case: Case) -> None:
    """Read `==` as `>=` where a rule waits until all members of a constant group are there.

    Only members of the group may be counted. Then there are never more of them than the group has,
    and the test stays true once it is true.

        here_now = table(one=Key(int), who=SetUnion(Address))
        everyone = scratch(one=Key(int), who=SetUnion(Address))
        here_now(0, {to}) <= order(_, _, _) & shops(to)
        everyone(0, {to}) <= shops(to)
        view("all", 0) <= here_now(0, n) & everyone(0, x) & (size(n) == size(x))  # Grow

    Source: Conway et al., "Logic and Lattices for Distributed Programming" (SoCC 2012), on quorums.
    """
    if case.known.barriers.relaxed(case.unit) is not case.unit:
        case.note("R18", "the rule waits for all members of a constant group")


def r19_cursor(case: Case) -> None:
    """Follow a cursor, which goes through numbered rows one after the other.

    The cursor waits at a number until its row is there, so it takes the same steps in every
    schedule. A rule that needs only this row fires at each step, before the cursor moves on. The
    number must fix the row: if two rows had the same number, the later one would be missed.

        letter = channel(to=Address, n=Key(int), item=str)
        letters = table(n=Key(int), item=str)
        at = table(one=Key(int), n=int)
        at <= [(0, 1)]
        letters(n, item) <= letter(_, n, item)
        kept(item, n) <+ at(0, n) & letters(n, item)                    # Grow
        at(0, n + 1) <+- at(0, n) & letters(n, _)                       # Flux

    Source: Cerf and Kahn, "A Protocol for Packet Network Intercommunication" (1974), on sequencing.
    """
    cursors, unit = case.known.cursors, case.unit
    own = cursors.step(unit.head)
    if own is not None and _is_steady(case, own):
        reason = f"{case.head.collection.name} waits for the row with the next number"
        if unit.op == "<+-":
            case.excuse("cursor", "R19", reason)
            for use in unit.positives:
                if not case.reads_constant(use):
                    case.effective[use.index] = GROW
        elif cursors.starts(unit):
            case.excuse("key", "R19", reason)
            for use in unit.negatives:
                case.excuse(("negation", use.index), "R19", reason)
        return
    for use in unit.positives:
        step = cursors.step(use.node)
        stores = case.is_send or case.head.persisted
        if step is None or unit.op == "<-" or (len(unit.positives) == 1 and not stores):
            continue
        if _is_steady(case, step) and cursors.keeps_up(unit, step):
            for other in unit.positives:
                case.effective[other.index] = EVENT if other is use else CONST
            case.note("R19", f"{use.atom.collection} moves on after the rule has fired")


def _is_steady(case: Case, step: Unit) -> bool:
    """Return whether the rows that a cursor waits for stay until it has come to them."""
    cursors, held = case.known.cursors, case.known.held
    waits = cursors.waits_for(step)
    # A lattice value may pass the one that the cursor waits for, and a row may miss its tick.
    if any(case.known.reveals(step, use, case.modes) or use.atom.at is not None for use in waits):
        return False
    return all(
        case.modes[use.node] in LASTING
        or (
            held.get(use.node, CONST) in CERTAIN
            and bool(deletions := _deletions(case, use.node))
            and all(cursors.takes(deletion, step, use) for deletion in deletions)
        )
        for use in waits
    )
