"""Finds the rules whose rows may perhaps be lost, because a later firing makes up for them.

Polls, heartbeats, retries and gossip with versions meet no rule of the closed list.  On a FIFO
channel they would cost a write each, and pile up for a node that is down.  So the plan asks whether
their channel may be *lossy*: it loses rows, but neither repeats nor reorders them.  Nothing here is
a proof.  A channel that this module misses stays FIFO.
"""

from collections.abc import Iterator, Set

from bloomish import ir
from bloomish.analysis.coordination.facts.effect_properties import (
    CLOCKS,
    bound_by,
    counts,
    has_clock,
    is_idempotent,
    is_left_as_it_is,
    is_reply,
    is_spent,
    is_timed,
    tests_of,
    writes_with,
)
from bloomish.analysis.coordination.facts.effects import (
    Arrival,
    Column,
    Effect,
    Effects,
    column_of,
)
from bloomish.analysis.coordination.facts.message_paths.gossip_detection import derived_columns
from bloomish.ir.walk import mentions, variables_of


def may_lose(effects: Effects, send: Effect) -> bool:
    """Return whether each firing repeats or supersedes a row, and no receiver needs each copy."""
    return (
        is_timed(effects, send)
        and is_repeated(effects, send)
        and not _is_a_schedule(effects, send)
        and not is_each_copy_needed(effects, send)
    )


def may_lose_in_turn(effects: Effects, send: Effect, repeated: Set[str]) -> bool:
    """Return whether a rule sends its row again for each copy of a row on these channels."""
    if not send.events or not send.events <= repeated:
        return False
    return all(
        _is_sent_again(arrival, send) and not _is_acknowledged_before(effects, arrival, send)
        for arrival in effects.causes(send)
    )


def stamped_places(effects: Effects, send: Effect) -> set[int]:
    """Return the columns that hold the time, a random number, or the number of a firing."""
    stamps = derived_columns(effects.system, _counters(effects))
    return {
        place
        for place, arg in enumerate(send.args)
        if place and (mentions(arg, *CLOCKS) or _has_column(arg, {*stamps}))
    }


def _has_column(expr: ir.HeadArg | ir.Literal, columns: Set[Column]) -> bool:
    return not columns.isdisjoint(map(column_of, variables_of(expr)))


def _counters(effects: Effects) -> list[Column]:
    """Return the columns that timers raise."""
    timers = [(id, 0) for id, node in effects.nodes.items() if node.kind == "periodic"]
    return timers + [
        (write.head.id, place)
        for write in effects.all
        if write.is_write and write.events and is_timed(effects, write)
        for place in (*write.head.plain_value_columns, *write.head.lattices)
        if _rises(write, place)
    ]


def _rises(write: Effect, place: int) -> bool:
    """Return whether a timer sets a column to the time, to its number, or to the next number."""
    match write.args[place]:
        case ir.Binary("+", ir.Var(old), ir.Const()):
            return column_of(old) == (write.head.id, place)
        case value:
            return mentions(value, ir.Now) or any(bound_by(id, value) for id in write.events)


# ---------------------------------------------------------------------- the sender


def is_repeated(effects: Effects, send: Effect) -> bool:
    """Return whether only an input or a message stops a rule from sending a row, or a newer one.

    Gossip with a rising version may also forget a silent member after a while.
    """
    counters = {column for column in _counters(effects) if column[0] in send.reads}
    is_gossip = any(_has_column(arg, counters) for arg in send.args[1:])
    if not is_gossip and _has_a_deadline(effects, send):
        return False
    return all(
        not is_timed(effects, write)
        or _waits_for_news(effects, write, send)
        or _only_renews(effects, write, send)
        or (is_gossip and has_clock(effects, write, ir.Now) and write.op == "<-")
        for write in stoppers(effects, send)
    )


def _is_a_schedule(effects: Effects, send: Effect) -> bool:
    """Return whether a rule waits for a time that it sets itself, and each row is a new event.

    A retry also waits like that, but an answer ends it.  A heartbeat changes nothing twice.
    """
    stopping = [*stoppers(effects, send)]
    waited_for = {
        name
        for test in tests_of(send.body)
        if mentions(test, ir.Now)
        for name in variables_of(test)
    }
    sets_its_time = any(
        f"{write.head.id}#{place}" in waited_for and not is_left_as_it_is(write, place)
        for write in stopping
        if write.events == send.events and write.op == "<+-"
        for place in write.head.plain_value_columns
    )
    reached = effects.reached_by(send.head.id)
    if not sets_its_time or any(to.id in write.events for to in reached for write in stopping):
        return False
    is_shown = any(effect.head.kind == "output" for to in reached for effect in to.effects)
    return is_shown or not is_idempotent(effects, send.head.id)


def stops_by_itself(effects: Effects, send: Effect) -> bool:
    """Return whether a standing rule ends as soon as it has sent, as a flush does."""
    return any(
        not (write.events or has_clock(effects, write) or _waits_for_news(effects, write, send))
        for write in stoppers(effects, send)
    )


def stoppers(effects: Effects, send: Effect) -> Iterator[Effect]:
    """Yield the writes after which a rule may no longer derive a row."""
    views = effects.view_rules(atom.collection for atom in send.atoms)
    negated = [atom.collection for atom in send.atoms if atom.negated]
    negated += (use.node for unit in views for use in unit.negatives)
    negated += (use.node for unit in views if unit.aggregates for use in unit.uses)
    if any(isinstance(arg, ir.Aggregate) for arg in send.args):
        negated += send.reads
    hindering = {table for id in negated for table in effects.below(id)}
    for table in sorted(send.reads):
        may_add = table in hindering or bool(effects.nodes[table].lattices)
        yield from (write for write in effects.producers[table] if may_add or not write.adds)


def _has_a_deadline(effects: Effects, send: Effect) -> bool:
    """Return whether a rule sends only at certain times, or only for a while."""

    def is_time(expr: ir.HeadArg) -> bool:
        match expr:
            case ir.Binary("%"):
                return False  # a remainder comes round again
            case ir.Binary(_, left, right):
                return is_time(left) or is_time(right)
        timers = (id for id in send.events if effects.nodes[id].kind == "periodic")
        return mentions(expr, ir.Now, ir.TickNumber) or any(bound_by(id, expr) for id in timers)

    def has_passed(late: ir.Expr, early: ir.Expr) -> bool:
        is_subtracted = isinstance(late, ir.Binary) and late.op == "-" and is_time(late.right)
        return is_time(late) and not (is_time(early) or is_subtracted)

    for test in tests_of(send.body):
        match test:
            case ir.Binary(">" | ">=", late, early) if has_passed(late, early):
                continue
            case ir.Binary("<" | "<=", early, late) if has_passed(late, early):
                continue
        if is_time(test):
            return True
    for atom in send.atoms:
        if atom.collection in send.events:
            if isinstance(atom.args[0], ir.Const):
                return True
        elif any(map(is_time, atom.args)) and not atom.negated:
            return True
        elif any(bound_by(atom.collection, arg) for arg in send.args[1:]) and any(
            mentions(unit.rule, ir.Now) for unit in effects.view_rules([atom.collection])
        ):
            return True
    return False


def _waits_for_news(effects: Effects, write: Effect, send: Effect) -> bool:
    """Return whether a timer's write needs a row that only a message or an input brings."""
    needed, known = (
        {id for atom in one.atoms if not atom.negated for id in effects.below(atom.collection)}
        for one in (write, send)
    )
    return not has_clock(effects, write) and any(
        not any(is_timed(effects, other) and other.adds for other in effects.producers[table])
        for table in (needed - known) & effects.changing
    )


def _only_renews(effects: Effects, write: Effect, send: Effect) -> bool:
    """Return whether a write only raises times and counters, for which a rule has no limit."""
    table = write.head.id
    values = (*write.head.plain_value_columns, *write.head.lattices)
    changed = [place for place in values if write.args[place] != ir.Var(f"{table}#{place}")]
    if write.op == "<-" or not values:
        return False
    own = [atom for atom in send.atoms if table in effects.below(atom.collection)]
    if any(atom.negated or atom.collection != table for atom in own):  # a view hides the columns
        return all(mentions(write.args[place], ir.Now) for place in changed)
    for place in changed:
        name = f"{table}#{place}"
        if any(atom.args[place] != ir.Var(name) for atom in own):
            return False
        others = [part for part in send.body if part not in own and name in variables_of(part)]
        is_sent = any(name in variables_of(arg) for arg in send.args)
        if (others or is_sent) and not _rises(write, place):
            return False
        if not all(mentions(part, ir.Now) or _is_numbered(part, send) for part in others):
            return False
    return True


def _is_numbered(part: ir.Literal, send: Effect) -> bool:
    return any(bound_by(timer, part) for timer in send.events)


# ---------------------------------------------------------------------- the receivers


def is_each_copy_needed(effects: Effects, send: Effect) -> bool:
    """Return whether a receiver counts a row, or keeps it under the number or time of its firing.

    What the sender does with the replies is left out, since it only measures the receiver.
    """
    channel = send.head.id
    sent = [(channel, place) for place in stamped_places(effects, send)]
    stamps = {*derived_columns(effects.system, sent)}
    arrivals = [*effects.receivers[channel]]
    for arrival in arrivals:  # the list grows while it is read
        for effect in arrival.effects:
            if effect.is_send and not (is_reply(effects, effect) or is_spent(arrival, effect)):
                arrivals += (to for to in effects.receivers[effect.head.id] if to not in arrivals)
            elif effect.is_write and counts(effects, arrival, effect):
                return True
            elif _keeps_each_row(effects, effect) and any(
                _has_column(arg, stamps)
                or (mentions(arg, *CLOCKS) and not is_spent(arrival, effect))
                for arg in effect.key
            ):
                return True
    return False


def _keeps_each_row(effects: Effects, effect: Effect) -> bool:
    if not effect.is_write:
        return effect.head.collection.final
    deletes = (write for write in effects.producers[effect.head.id] if write.op == "<-")
    expires = any(is_timed(effects, one) and has_clock(effects, one, ir.Now) for one in deletes)
    return effect.op != "<-" and not expires


def _is_sent_again(arrival: Arrival, send: Effect) -> bool:
    """Return whether the second copy of a row gets an answer on the same channel as the first."""
    if not _is_changed_by_its_tick(arrival, send):
        return True
    noted = {write.head.id for write in writes_with(arrival, send) if write.op != "<-"}
    return any(
        other.head is send.head
        and not _is_changed_by_its_tick(arrival, other)
        and any(atom.collection in noted and not atom.negated for atom in other.atoms)
        for other in arrival.sends
    )


def _is_changed_by_its_tick(arrival: Arrival, send: Effect) -> bool:
    """Return whether the tick that sends a row may keep the next one from sending it again."""
    used = {name for arg in (*send.args, *tests_of(send.body)) for name in variables_of(arg)}
    direct = {atom.collection for atom in send.atoms if not atom.negated}
    for write in arrival.writes:
        table = write.head.id
        if table not in send.reads or _exclude_each_other(write, send):
            continue
        if table not in direct or write.op == "<-" or is_spent(arrival, send):
            return True
        changed = (
            f"{table}#{place}"
            for place in write.head.plain_value_columns
            if write.args[place] != ir.Var(f"{table}#{place}")
        )
        if write.op == "<+-" and {*write.body} <= {*send.body} and not used.isdisjoint(changed):
            return True
    return False


def _exclude_each_other(one: Effect, other: Effect) -> bool:
    """Return whether one effect needs a row that the other needs to be absent."""
    return any(
        absent.negated
        and not present.negated
        and absent.collection == present.collection
        and all(a in (ir.Wild(), b) for a, b in zip(absent.args, present.args, strict=True))
        for first, second in ((one, other), (other, one))
        for absent in first.atoms
        for present in second.atoms
    )


def _is_acknowledged_before(effects: Effects, arrival: Arrival, send: Effect) -> bool:
    """Return whether another message of the same row may stop its repetition."""
    before = effects.system.upstream_collections(
        [arrival.id], lambda id: id not in effects.changing
    )
    origins = (one for id in before for one in effects.producers[id] if one.is_send)
    stopping = {
        event
        for origin in origins
        if is_timed(effects, origin) and not stamped_places(effects, origin)
        for write in stoppers(effects, origin)
        for event in effects.system.upstream_collections([write.head.id], lambda id: True)
        if effects.nodes[event].kind == "channel" and write.op != "<+-"
        if any(one.role == origin.unit.role for one in effects.receivers[event])
    }

    def stops(message: Effect) -> bool:
        return any(later.id in stopping for later in effects.reached_by(message.head.id))

    return not stops(send) and any(map(stops, arrival.sends))
