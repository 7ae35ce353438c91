"""The closed list for channels.  Each rule proves that a channel can do with less than FIFO.

`tests/analysis/subtraction/near_misses.py` generates programs that just meet or miss each rule.
"""

from collections.abc import Set
from dataclasses import replace
from itertools import product

from bloomish import ir
from bloomish.analysis.coordination.facts.commutation import order_dependencies
from bloomish.analysis.coordination.facts.effect_properties import (
    CLOCKS,
    bound_by,
    grows,
    has_clock,
    is_idempotent,
    is_maximum,
    is_monotone,
    is_timed,
    merges,
)
from bloomish.analysis.coordination.facts.effects import Effect, Effects, column_of
from bloomish.ir.walk import mentions, variables_of


def is_sent_for_ever(effects: Effects, channel: str, plain: Set[str]) -> bool:
    """Test the rule "for ever": a channel needs no guarantee if each row is sent again and again.

    A loss is then a skipped firing, and a late copy is another firing.  `plain` has the channels
    for which this is assumed.  A near miss is a heartbeat that stops at logout.
    """
    senders = effects.producers[channel]
    rising = {place for send in senders for place in _rising_places(effects, send)}
    if not all(_never_stops(effects, send, plain, rising) for send in senders):
        return False
    if not all(_is_only_maximised(effects, channel, place) for place in rising):
        return False
    reached = effects.reached_by(channel)
    shows = (one for arrival in reached for one in arrival.effects if one.head.kind == "output")
    if (rising or effects.nodes[channel].lattices) and any(shows):
        return False  # a late copy would show an older value
    is_one_firing = len({send.events for send in senders}) == 1
    is_constant = is_one_firing and not rising and not any(send.reads for send in senders)
    return merges(effects, channel, for_ever=True) or (
        is_constant
        and is_idempotent(effects, channel)
        and _undoes_no_message(effects, channel)
        and _leaves_no_trace(effects, channel)
    )


def may_undo_a_timeout(effects: Effects, channel: str) -> bool:
    """Return whether a late copy could bring back a row that has expired.

    Its sender may be dead, so that copy is no other firing.  The channel must then be lossy.
    """
    return any(
        not write.adds and is_timed(effects, write) and has_clock(effects, write, ir.Now)
        for table in effects.written_by(channel)
        for write in effects.producers[table]
    )


def is_sent_until_acknowledged(effects: Effects, channel: str) -> str:
    """Test the rule "until acknowledged".  Return the channel of the acknowledgements, or "".

    A row repeats until its receiver has it, and late copies merge.  So neither channel needs a
    guarantee.  A near miss is a reply that names only the id of the row.
    """
    match effects.producers[channel], effects.receivers[channel]:
        case [send], [receiver] if merges(effects, channel) and not send.head.lattices:
            pass
        case _:
            return ""
    for stop in send.atoms:
        rest = replace(send, body=tuple(literal for literal in send.body if literal is not stop))
        rest = replace(rest, reads=send.reads - {stop.collection})
        if stop.collection not in effects.changing or _rising_places(effects, send):
            continue
        if not _never_stops(effects, rest, frozenset(), frozenset()):
            continue
        if (reply := _only_stopper(effects, stop, send)) and reply in receiver.effects:
            return reply.head.id
    return ""


def may_arrive_in_any_order(effects: Effects, channel: str, confluent: bool) -> bool:
    """Test the rule "any order": rows that only add to growing tables need no order.

    All results must be `confluent`, and all that reads these tables must be monotone.  A near miss
    is a view of the lines that have no order.
    """
    return confluent and only_adds(effects, channel) and not is_gap_visible(effects, channel)


def only_adds(effects: Effects, channel: str) -> bool:
    """Return whether the rows of a channel merge, and no output shows them as they arrive."""
    reached = effects.reached_by(channel)
    shown = (one.head.kind == "output" for arrival in reached for one in arrival.effects)
    return not any(shown) and merges(effects, channel)


def is_gap_visible(effects: Effects, channel: str) -> bool:
    """Return whether an invariant, or a rule that is not monotone, reads what a channel writes."""
    written = effects.written_by(channel)
    return bool(effects.invariants_of(written)) or not all(
        is_monotone(effects, reader) for reader in effects.all if reader.reads & written
    )


def is_order_visible(effects: Effects, channel: str, other: str) -> bool:
    """Return whether anything can tell that a row has overtaken a row of another channel."""

    def shown(id: str) -> set[str]:
        return {one for arrival in effects.reached_by(id) for one in effects.displays(arrival)}

    pairs = product(effects.reached_by(channel), effects.reached_by(other))
    if any(
        any(order_dependencies(effects, *pair)) for pair in pairs if pair[0].role == pair[1].role
    ):
        return True
    mine, theirs = effects.written_by(channel), effects.written_by(other)
    readers = (one for one in effects.all if one.reads & mine and one.reads & theirs)
    return bool(shown(channel) & shown(other)) or any(
        reader.events or not is_monotone(effects, reader) for reader in readers
    )


def may_be_held(effects: Effects, send: Effect) -> bool:
    """Test the rule "held": a timer need not repeat a row while an equal one is unanswered.

    The omitted copies would change nothing.  A near miss is a salary.
    """
    is_same_row = not _rising_places(effects, send) and not any(
        mentions(arg, *CLOCKS) for arg in send.args
    )
    return (
        bool(send.events)
        and is_timed(effects, send)
        and is_same_row
        and not any(timer.written & send.reads for timer in effects.causes(send))
        and is_idempotent(effects, send.head.id)
    )


# ---------------------------------------------------------------------- for ever


def _rising_places(effects: Effects, send: Effect) -> set[int]:
    """Return the columns in which a rule sends the time, or the number of a firing."""
    timers = [event for event in send.events if effects.nodes[event].kind == "periodic"]
    return {
        place
        for place, arg in enumerate(send.args)
        if mentions(arg, ir.Now) or any(bound_by(timer, arg) for timer in timers)
    }


def _never_stops(effects: Effects, send: Effect, plain: Set[str], rising: Set[int]) -> bool:
    """Return whether a rule derives each of its rows, or a greater one, again and again."""
    for atom in send.atoms:
        if effects.events_below(atom.collection) and not _recurs(effects, atom, send, plain):
            return False
    steady = (arg for place, arg in enumerate(send.args) if place not in rising)
    return (
        len(send.events) <= 1
        and all(isinstance(send.args[place], (ir.Var, ir.Now)) for place in rising)
        and not any(mentions(part, ir.Aggregate, *CLOCKS) for part in (*steady, *send.body))
        and is_monotone(effects, send)
    )


def _recurs(effects: Effects, event: ir.Atom, send: Effect, plain: Set[str]) -> bool:
    """Return whether an atom over an event matches again and again."""
    id = event.collection
    if event.negated or effects.nodes[id].kind != "periodic":
        return not event.negated and (id in plain or _is_random_partner(effects, id))
    others = (literal for literal in send.body if literal is not event)
    return isinstance(event.args[0], ir.Var) and not any(bound_by(id, part) for part in others)


def _is_random_partner(effects: Effects, view: str) -> bool:
    """Return whether each firing of a timer draws the rows of a view from fixed ones."""
    events = effects.events_below(view)
    if not effects.is_view(view) or effects.below(view) & effects.changing:
        return False
    return all(effects.nodes[event].kind == "periodic" for event in events) and all(
        not mentions(unit.rule, ir.Now, ir.TickNumber)
        and not any(
            mentions(arg.value if isinstance(arg, ir.Aggregate) and arg.value else arg, ir.Random)
            for arg in unit.rule.args
        )
        and all(use.atom.args == (ir.Wild(),) for use in unit.uses if use.node in events)
        for unit in effects.view_rules([view])
    )


def _undoes_no_message(effects: Effects, channel: str) -> bool:
    """Return whether a channel's tables change only by its own rows, or by a timeout."""
    reached = effects.reached_by(channel)
    own = {arrival.id for arrival in reached}
    return all(
        event in own
        or (effects.nodes[event].kind == "periodic" and has_clock(effects, write, ir.Now))
        for arrival in reached
        for table in arrival.written
        for write in effects.producers[table]
        for event in write.events
    )


def _leaves_no_trace(effects: Effects, channel: str) -> bool:
    """Return whether no rule records or passes on each state of a channel's tables."""
    own = {arrival.id for arrival in effects.reached_by(channel)}
    written = effects.written_by(channel)
    return all(
        reader.is_write
        if reader.events & own
        else reader.op == "<-" or reader.head.kind == "output"
        for reader in effects.all
        if reader.reads & written
    )


def _is_only_maximised(effects: Effects, channel: str, place: int) -> bool:
    """Return whether the receivers put a column only into columns of the type `Max`."""
    name = f"{channel}#{place}"
    for effect in (one for arrival in effects.receivers[channel] for one in arrival.effects):
        others = (literal for literal in effect.body if literal is not effect.trigger)
        if not effect.trigger or effect.trigger.args[place] != ir.Var(name):
            return False
        if any(name in variables_of(literal) for literal in others):
            return False
        for arg, column in zip(effect.args, effect.head.columns, strict=True):
            if name in variables_of(arg) and not (is_maximum(column) and arg == ir.Var(name)):
                return False
    return True


# ---------------------------------------------------------------------- until acknowledged


def _only_stopper(effects: Effects, stop: ir.Atom, send: Effect) -> Effect | None:
    """Return the reply whose arrival alone makes an atom fail, if it names the whole row."""
    table = stop.collection
    stoppers = [one for one in effects.producers[table] if stop.negated or not one.adds]
    if len(stoppers) != 1 or effects.nodes[table].plain_value_columns:
        return None
    (stopper,) = stoppers
    if not stopper.trigger or stopper.reads or stopper.op == "<+-":
        return None
    if any(part is not stopper.trigger for part in stopper.body if part not in stopper.atoms):
        return None
    answers = stopper.trigger.collection
    heard = (one for arrival in effects.receivers[answers] for one in arrival.effects)
    if not all(one is stopper or _is_harmless_twice(effects, one) for one in heard):
        return None
    match effects.producers[answers]:
        case [reply] if reply.trigger and reply.body == (reply.trigger,):
            is_unconditional = all(
                arg == ir.Var(f"{send.head.id}#{at}") for at, arg in enumerate(reply.trigger.args)
            )
            return (
                reply if is_unconditional and _echoes(effects, send, reply, stopper, stop) else None
            )
    return None


def _is_harmless_twice(effects: Effects, effect: Effect) -> bool:
    if effect.is_write:
        return grows(effects, effect.head.id) and not effect.reads
    return not (effect.is_send or effect.head.collection.final)


def _echoes(effects: Effects, send: Effect, reply: Effect, stopper: Effect, stop: ir.Atom) -> bool:
    """Return whether a reply returns to the sender, and stops only the row that it answers."""

    def sent(value: ir.HeadArg) -> ir.HeadArg | None:
        if isinstance(value, ir.Var):
            return send.args[column_of(value.name)[1]]
        return send.args[0] if value == ir.Here() else None

    def returned(value: ir.HeadArg) -> ir.HeadArg | None:
        id, place = column_of(value.name) if isinstance(value, ir.Var) else ("", 0)
        return sent(reply.args[place]) if id == reply.head.id else None

    pairs = zip(stop.args, stopper.args, strict=True)
    named = {asked for asked, written in pairs if returned(written) == asked}
    has_one_receiver = effects.system.sizes[reply.unit.role] == 1
    needed = {name for arg in send.args[has_one_receiver:] for name in variables_of(arg)}
    return sent(reply.args[0]) == ir.Here() and {*map(ir.Var, needed)} <= named
