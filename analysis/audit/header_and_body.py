"""Guarantee 3, for rows that one row causes for a node: a *header*, and a *body* that needs it.

Without coordination, they share a tick.  A queue takes them in turn, so it must take the header
first.  So must the queue of each relay on their way.  A log keeps no order within a tick, so
there the two must be one message.  A commit gives the parts of one transaction one tick, but it
votes on each part without the others.
"""

from ast import literal_eval
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import product

from bloomish.analysis.audit.mechanisms import COMMIT, LOG, QUEUE, Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Effect, Rules
from bloomish.analysis.audit.symbolic_terms import Term

Pair = tuple[Message, Message]


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield a need for each queue, log or commit that a header passes on the way to its use."""
    for message in messages:
        if not mechanisms.is_repeated(message):
            for sibling in message.siblings:
                yield from _needs_behind(mechanisms, [(message, sibling)])


def _needs_behind(mechanisms: Mechanisms, way: Sequence[Pair]) -> Iterator[Need]:
    """Follow two rows for as long as they reach the same nodes."""
    header, body = way[-1]
    if (header.role, header.address) != (body.role, body.address) or mechanisms.is_repeated(body):
        return
    effects = [*_effects(body)]
    needs_one_tick = _tests_event_of(mechanisms.rules, header, body, effects)
    if needs_one_tick or _reads_write_of(header, body, effects):
        for first, second in way:
            if mechanisms.order_of(first.arrival) in (QUEUE, LOG):
                yield _need_at_hop(mechanisms, first, second, needs_one_tick)
            elif COMMIT in (mechanisms.order_of(row.arrival) for row in (first, second)):
                yield _need_at_commit(mechanisms, first, second, way[-1])
    for onward in product(header.onward, body.onward):
        yield from _needs_behind(mechanisms, [*way, onward])


def _need_at_hop(
    mechanisms: Mechanisms, header: Message, body: Message, needs_one_tick: bool
) -> Need:
    has_log = mechanisms.is_submitted(header)
    is_queued = mechanisms.order_of(body.arrival) == QUEUE and not has_log
    is_fifo = all(mechanisms.rules.declared[row.name].fifo for row in (header, body))
    met_by = ""
    is_packed = mechanisms.has_module(header.role, "whole:Unpacker")
    if is_fifo and (is_packed or mechanisms.is_deduplicated(header)):
        met_by = "an atomic message"
    elif is_queued and not needs_one_tick and _is_taken_first(mechanisms, header, body):
        met_by = QUEUE
    when = "in the tick of" if needs_one_tick else "after"
    return Need(
        "order",
        f"{body.role} must take a row of {body.name} {when} the row of {header.name} that is sent "
        "with it",
        body.span,
        f"declare {' and '.join(dict.fromkeys((header.name, body.name)))} with `fifo=True`",
        met_by,
    )


def _need_at_commit(mechanisms: Mechanisms, header: Message, body: Message, use: Pair) -> Need:
    """Return the need that two rows are one transaction, and that no vote misses the header.

    `use` is the header and the body at the node that needs both.
    """
    assert header.cause and body.cause
    numbers = mechanisms.transaction_of(header, header.cause)
    is_one = bool(numbers & mechanisms.transaction_of(body, body.cause))
    voters = [effect for effect in _effects(body) if mechanisms.is_voted_on(body.arrival, effect)]
    is_blind = not mechanisms.always_votes_yes(body.arrival) and (
        _tests_event_of(mechanisms.rules, header, body, voters)
        or _reads_write_of(header, body, voters)
    )
    return Need(
        "order",
        f"{body.role} must {'vote on' if is_one else 'commit'} a row of {body.name} with the row "
        f"of {header.name} that is sent with it",
        body.span,
        f"let each row of {use[1].name} bring the values that its rules need, so that they do not "
        f"depend on {use[0].name}",
        COMMIT if is_one and not is_blind else "",
    )


def _reads_write_of(header: Message, body: Message, effects: Sequence[Effect]) -> bool:
    """Return whether a body's effect needs a row that only its header adds, within the tick.

    That is not so if the header has the same effect when it comes second, as in a symmetric join.
    """
    given = _added_at_once(header) - _added_at_once(body)
    made_up = {effect.head for effect in _effects(header) if effect.reads & _added_at_once(body)}
    return any(effect.reads & given and effect.head not in made_up for effect in effects)


def _tests_event_of(
    rules: Rules, header: Message, body: Message, effects: Sequence[Effect]
) -> bool:
    """Return whether a body's rule asks for the header's own row, or for a view of it."""
    tested = (test.collection for effect in effects for test in effect.tests)
    behind = (rules.behind_views([name]) for name in tested if name in rules.events)
    return any(header.name in names and body.name not in names for names in behind)


def _added_at_once(message: Message) -> set[str]:
    writes = message.arrival.writes
    return {effect.head for effect in _effects(message) if effect in writes and effect.is_instant}


def _effects(message: Message) -> Iterator[Effect]:
    """Yield the effects of a row, but for those that ask for another constant in one column."""
    for effect in message.arrival.effects:
        conditions = (test for test in effect.tests if not (test.collection or test.negated))
        terms = (message.value_of(test.terms[0]) for test in conditions)
        if not any(term.name == "==" and _differ(*term.args) for term in terms):
            yield effect


def _differ(one: Term, other: Term) -> bool:
    return one.kind == other.kind == "constant" and one != other


def _is_taken_first(mechanisms: Mechanisms, header: Message, body: Message) -> bool:
    """Return whether a queue takes one row before another of the same tick."""
    if header.name != body.name:
        labels = [*mechanisms.labels_in_turn(header.role), *sorted((header.name, body.name))]
        return labels.index(header.name) < labels.index(body.name)
    for mine, theirs in zip(header.row, body.row, strict=True):
        if mine != theirs:
            with suppress(ValueError, SyntaxError, TypeError):  # no constants that compare
                return _differ(mine, theirs) and literal_eval(mine.name) < literal_eval(theirs.name)
            break
    return False
