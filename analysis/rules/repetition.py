"""Refinements for programs that remember what they have done, so as not to do it again."""

from __future__ import annotations

from collections.abc import Iterator

from bloomish import ir
from bloomish.analysis.graph import System, Unit, Use
from bloomish.analysis.modes import CERTAIN, CONST, EVENT, GROW, LASTING, NONDET, PART
from bloomish.analysis.rules.case import Case


def r15_done_before(case: Case) -> None:
    """Excuse `notin(seen(x))` if `seen` only names rows that the rule has derived before.

    The first time that a row can be derived, `seen` does not have it yet. So the rule derives the
    same rows in every schedule, and only repetitions are left out. What `seen` names must fix the
    whole row: if two orders shared a number, only the first of them would be handled. A view that
    is still there at the end shows what `seen` lacks. Then `seen` must end the same in every order.

        done = table(item=str, n=int)
        new = scratch(item=str, n=int)
        new(item, n) <= order(_, item, n) & notin(done(item, n))        # Event
        done(item, n) <+ new(item, n)

    Source: Saltzer, Reed and Clark, "End-to-End Arguments in System Design" (1984), on duplicate
    message suppression.
    """
    unit = case.unit
    guards = [
        use
        for use in unit.negatives
        if ("negation", use.index) not in case.excuses and not case.is_constant(use.node)
    ]
    if not guards or case.local or unit.op in ("<-", "<+-") or unit.aggregates or case.cells:
        return
    if any(case.effective[use.index] not in (*CERTAIN, PART) for use in unit.positives):
        return
    passing = any(case.effective[use.index] in (EVENT, PART) for use in unit.positives)
    uncertain = any(case.modes[guard.node] is NONDET for guard in guards)
    if uncertain and not passing and _shows(case.system, unit.head):
        return
    if case.known.memory.only_repeats(unit, guards, case.is_constant):
        case.derives_once = True
        for guard in guards:
            reason = f"{guard.atom.collection} only names rows that the rule has derived before"
            case.excuse(("negation", guard.index), "R15", reason)


def _shows(system: System, view: str) -> bool:
    """Return whether the rows of a view count at the end, because nothing collects them."""
    queue = [view]
    for id in queue:
        if system.nodes[id].persisted or system.nodes[id].kind == "channel":
            continue
        if system.nodes[id].kind == "output" or not system.readers[id]:
            return True
        queue += (unit.head for unit in system.readers[id] if unit.head not in queue)
    return False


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


def r17_ever_held(case: Case) -> None:
    """Store or send all rows that a table ever held, although it loses them later.

    Each row that is inserted is there for a tick at least, whatever deletes it. A rule that stores
    or sends it right away does so in every schedule. A rule that also waits for something else may
    miss the row, and is not excused.

        todo = table(item=str, n=int)
        todo(item, n) <= order(_, item, n)
        kept(item, n) <= todo(item, n)                                  # Grow
        todo(item, n) <- todo(item, n)

    Source: follows from the definition of a tick: a row is deleted after it was there.
    """
    if case.unit.op not in ("<=", "<+", "<~") or not (case.is_send or case.head.persisted):
        return
    if case.unit.aggregates or case.local:
        return
    changing = [use for use in case.unit.positives if case.effective[use.index] is not CONST]
    if len(changing) != 1 or case.effective[changing[0].index] in CERTAIN:
        return
    (use,) = changing
    if _deletions(case, use.node) and case.known.held.get(use.node, CONST) in CERTAIN:
        case.effective[use.index] = EVENT
        case.note("R17", f"{use.atom.collection} holds each row for a tick at least")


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


def r20_summary(case: Case) -> None:
    """Excuse an overwrite that sums up whole tables in every tick.

    The rule reads only tables that keep their rows. So it replaces each result by a better one
    until all rows have arrived, and no result is left that should have gone.

        stock(item, max_(n)) <+- orders(item, n)                        # Flux

    Source: Gupta, Mumick and Subrahmanian, "Maintaining Views Incrementally" (SIGMOD 1993).
    """
    unit = case.unit
    if unit.op != "<+-" or not unit.aggregates or unit.negatives or case.local:
        return
    group = {
        i for i, argument in enumerate(unit.rule.args) if not isinstance(argument, ir.Aggregate)
    }
    alone = case.system.producers[unit.head] == [unit]
    if not alone or group != set(case.head.keys) or case.head.lattices:
        return
    if case.known.lineage.reads_clock(unit) or any(a.name == "index" for _, a in unit.aggregates):
        return
    if any(
        case.modes[use.node] not in LASTING
        or case.circular(use)
        or case.reveals(use)
        or use.atom.at is not None
        or use.node in case.known.lineage.logs  # see `t14_ordered`
        for use in unit.positives
    ):
        return
    case.excuse("summary", "R20", "the rule sums up tables that keep all rows")
