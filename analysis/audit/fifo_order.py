"""Guarantee 3: a queue keeps the order of each sender, and an order that was made is kept."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import combinations, pairwise
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.audit.exactly_once import is_signed_by_a_replica, retries_of
from bloomish.analysis.audit.mechanisms import COMMIT, HARMLESS, LOG, QUEUE, Delivery, Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Effect, Rules
from bloomish.analysis.audit.symbolic_terms import Term
from bloomish.analysis.audit.unconditional_effects import conditions_of
from bloomish.analysis.audit.write_commutativity import (
    do_conflict,
    guards_of,
    has_values,
    is_increment,
    is_merge,
    only_adds,
)
from bloomish.ir.walk import mentions

Relays = tuple[tuple[str, Term | None], ...]


class Route(NamedTuple):
    """The messages by which a row that `orderer` has ordered comes to write a table."""

    orderer: Message
    hops: tuple[Message, ...]
    write: Effect

    def relays(self, rules: Rules) -> Relays:
        """Return the role of each relay, with its address as a function of the written key."""
        return self.relays_by(rules.key_of(self.write))

    def relays_by(self, terms: Sequence[Term]) -> Relays:
        """Return the role of each relay, with its address as a function of terms of the write."""
        key = [self.hops[-1].value_of(term) for term in terms]
        key.append(self.orderer.address.chosen())
        return tuple((relay.role, relay.address_by_key(key)) for relay in self.hops[:-1])


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield a need for each message that must not overtake another."""
    routes: dict[tuple[str, str], list[Route]] = defaultdict(list)
    for message in messages:
        if is_signed_by_a_replica(mechanisms, message):
            yield from _shared_fifo_needs(mechanisms, message, messages)
            continue
        yield from _queue_needs(mechanisms, message, messages)
        yield from _output_needs(mechanisms, message)
        yield from _late_repetition_needs(mechanisms, message, messages)
        for route in _routes_to(mechanisms, message):
            routes[route.orderer.role, message.role].append(route)
            if _depends_on_order(mechanisms.rules, route):
                yield from _route_needs(mechanisms, route)
    for between in routes.values():
        yield from _two_route_needs(mechanisms, between)


def _fifo_need(mechanisms: Mechanisms, hop: Message, why: str) -> Need:
    met_by = mechanisms.delivery(hop, Delivery.FIFO)
    if mechanisms.order_of(hop.arrival) == COMMIT:
        met_by = "the order of the coordinator"
    what = f"the rows of {hop.name} must keep their order, {why}"
    cure = f"declare {hop.name} with `fifo=True`"
    return Need("order", what, hop.span, cure, met_by, hop.remedy("fifo"))


def _shared_fifo_needs(
    mechanisms: Mechanisms, signed: Message, messages: Sequence[Message]
) -> Iterator[Need]:
    """Yield an open need if output deduplication takes only one of two FIFO channels to a role."""
    assert signed.cause
    declared = mechanisms.rules.declared
    if not declared[signed.name].fifo or mechanisms.is_deduplicated(signed):
        return
    for other in messages:
        if not other.cause or (other.cause.role, other.role) != (signed.cause.role, signed.role):
            continue
        if declared[other.name].fifo and mechanisms.is_deduplicated(other):
            yield Need(
                "order",
                f"{signed.name} and {other.name} are FIFO channels, so they must share one order",
                signed.span,
                f"leave out `here`, or declare {signed.name} without `fifo=True`",
            )


def _queue_needs(
    mechanisms: Mechanisms, message: Message, messages: Sequence[Message]
) -> Iterator[Need]:
    """Yield the needs of the hops into a queue, back to a log or to the source of the row."""
    if mechanisms.order_of(message.arrival) != QUEUE:
        return
    for hop in reversed(message.path[1:]):
        is_retried = any(retry.arrival is hop.arrival for retry in retries_of(hop, messages))
        if hop.is_repeated or is_retried or mechanisms.is_submitted(hop):
            return
        if is_signed_by_a_replica(mechanisms, hop):
            return
        yield _fifo_need(mechanisms, hop, f"because they lead to the queue of {message.role}")
        if mechanisms.is_deduplicated(hop):
            return


def _output_needs(mechanisms: Mechanisms, message: Message) -> Iterator[Need]:
    """Yield the needs of the hops from a queue or a log to an output that shows each row."""
    if not message.arrival.shows or message.is_repeated:
        return
    is_from_a_log = any(mechanisms.order_of(hop.arrival) == LOG for hop in message.path[:-1])
    if message.is_reply and (mechanisms.plan.is_explored or not is_from_a_log):
        return
    ordered = [at for at, hop in enumerate(message.path[:-1]) if mechanisms.order_of(hop.arrival)]
    why = f"because {message.arrival.shows[0].head} shows them"
    for hop in message.path[ordered[-1] + 1 :] if ordered else ():
        if not is_signed_by_a_replica(mechanisms, hop):
            yield _fifo_need(mechanisms, hop, why)


def _late_repetition_needs(
    mechanisms: Mechanisms, message: Message, messages: Sequence[Message]
) -> Iterator[Need]:
    """Yield a need if a late repeated row would undo a delete that its sender sends only once."""
    if not (message.is_repeated and message.cause and message.send):
        return
    rules = mechanisms.rules
    deleters = [other for other in messages if other.role == message.role]
    for write in message.arrival.writes:
        deletes = [other for other in deleters if write.head in _deleted_by(other)]
        expires = any(
            other.is_repeated and _expires_all_rows(rules, other, write.head) for other in deletes
        )
        needs_a_row = any(
            test.collection == write.head and not test.negated for test in write.tests
        )
        if expires or needs_a_row or write.rule.op == "<-":
            continue
        for delete in deletes:
            if write.reads & rules.downstream(delete.arrival.written - {write.head}):
                continue  # the delete leaves a tombstone
            if delete.cause and _deleted_by(delete.cause) & message.send.reads:
                why = f"because a late one would undo {delete.name} in {write.head}"
                yield _fifo_need(mechanisms, message, why)


def _expires_all_rows(rules: Rules, message: Message, table: str) -> bool:
    """Return whether a repeated delete takes any old row, and not only rows with certain values."""
    timers = (arrival for arrival in rules.arrivals if arrival.kind == "periodic")
    aging = {write.head for timer in timers for write in timer.writes if write.rule.op == "<+-"}
    for write in message.arrival.writes:
        if write.head != table or write.rule.op != "<-":
            continue
        guards = [guard for guard in guards_of(rules, write) if not guard.has("column")]
        views = rules.view_rules({guard.collection for guard in guards} - {""})
        is_timed = any(mentions(rule, ir.Now) for _, rule in views)
        if not guards or is_timed or write.has_clock() or write.reads & aging:
            return True
    return False


def _deleted_by(message: Message) -> set[str]:
    return {write.head for write in message.arrival.writes if write.rule.op == "<-"}


def _routes_to(mechanisms: Mechanisms, message: Message) -> Iterator[Route]:
    """Yield the routes from each earlier order to each write and each read of a message."""
    # A test lets the receiver ignore an old repeated row.
    writes = [
        write for write in message.arrival.writes if not (message.is_repeated and write.reads)
    ]
    if not message.is_repeated:
        writes += (read for read in (*message.arrival.shows, *message.arrival.sends) if read.reads)
    path = message.path
    for place in reversed(range(len(path) - 1)):
        hops = path[place + 1 :]
        if len(hops) > 1 and _turns_around(path[place], hops):
            return
        if is_signed_by_a_replica(mechanisms, hops[0]):
            return
        if _makes_an_order(mechanisms, path[place], hops[0]):
            yield from (Route(path[place], hops, write) for write in writes)


def _depends_on_order(rules: Rules, route: Route) -> bool:
    """Return whether a write may give another result if it is swapped with one to its table."""
    table = route.write.head
    if is_merge(route.write) and not rules.loses_rows(table):
        return has_values(rules, table)  # the first row of a key wins
    return not all(
        is_increment(rules, arrival, write)
        for arrival in rules.writers({table})
        for write in arrival.writes
        if write.head == table
    )


def _turns_around(orderer: Message, hops: Sequence[Message]) -> bool:
    """Return whether a route has a reply to one of its own nodes, or a request after a reply.

    A gateway that hands a reply back towards the client makes no request.
    """
    roles = [hop.role for hop in hops[-1].path]
    route = (orderer, *hops)
    returns = any(
        _is_addressed_as_a_reply(hop) and any(hop.role == other.role for other in route[:place])
        for place, hop in enumerate(route)
    )
    return returns or any(
        _is_addressed_as_a_reply(first) and roles.index(second.role) >= roles.index(first.role)
        for first, second in pairwise(hops)
    )


def _is_addressed_as_a_reply(message: Message) -> bool:
    """Return whether a row returns to a node of its path, or goes to a client that has waited."""
    address = message.address
    is_computed = address.kind == "computed" and not address.has("stored")
    is_known = any(earlier.address == address for earlier in message.path[:-1])
    is_client = message.role == message.path[0].role or not message.onward
    return message.is_reply and (is_known or (is_client and not is_computed))


def _makes_an_order(mechanisms: Mechanisms, orderer: Message, sent: Message) -> bool:
    """Return whether a message reports a change that a queue, a log or a commit has ordered."""
    assert sent.send
    rules = mechanisms.rules
    if sent.is_repeated and orderer.arrival.kind != "standing":
        return False
    if not orderer.is_repeated:
        is_about_state = orderer.arrival.written or sent.send.reads
        return bool(mechanisms.order_of(orderer.arrival) and is_about_state)
    # The row comes from a table.  If it is sent again and again, only an overwrite makes it stale.
    tables = sent.send.reads
    is_overwritten = any(rule.op == "<+-" for table in tables for _, rule in rules.producers[table])
    is_ordered = any(map(mechanisms.order_of, rules.writers(tables)))
    return is_ordered and (is_overwritten or not sent.is_repeated)


def _route_needs(mechanisms: Mechanisms, route: Route) -> Iterator[Need]:
    """Yield the needs of one route: FIFO on each hop, and one relay for each key."""
    orderer, hops, write = route
    is_to_a_log = mechanisms.is_submitted(hops[0])
    is_a_client = not (orderer.cause and any(write.reads for write in orderer.arrival.writes))
    if is_to_a_log and (is_a_client or orderer.is_reply) and _only_adds(orderer):
        return  # a log does not keep the order of a client
    if is_to_a_log and orderer.role == hops[0].role:
        return  # the replicas derive a forwarded row from the command itself
    proof = mechanisms.proof_for([write.head], *HARMLESS)
    why = f"because {orderer.role} has ordered these writes to {write.head}"
    for hop in hops:
        need = _fifo_need(mechanisms, hop, why)
        yield need if need.met_by else replace(need, met_by=proof)
    for relay, (_, address) in zip(hops, route.relays(mechanisms.rules), strict=False):
        is_logged = mechanisms.order_of(relay.arrival) == LOG
        yield Need(
            "order",
            f"all writes to one key of {write.head} must pass the same node of {relay.role}",
            relay.span,
            f"let the key of the row choose the node of {relay.role}",
            LOG if is_logged else "an address that follows from the key" if address else proof,
        )


def _only_adds(message: Message) -> bool:
    return all(map(only_adds, message.arrival.writes))


def _two_route_needs(mechanisms: Mechanisms, routes: Sequence[Route]) -> Iterator[Need]:
    """Yield an open need for ordered writes that pass different relays.  No FIFO orders those."""
    rules = mechanisms.rules
    distinct = {
        (route.relays(rules), route.orderer.arrival, route.write): route for route in routes
    }
    for ((relays, *_), first), ((other_relays, *_), second) in combinations(distinct.items(), 2):
        if relays == other_relays and first.write.head == second.write.head:
            continue
        if _ends_at_a_relay(first, second) or _ends_at_a_relay(second, first):
            continue
        if _share_an_order(mechanisms, first, second) and _must_keep_their_order(
            rules, first, second
        ):
            names = " and ".join(sorted({first.hops[-1].name, second.hops[-1].name}))
            yield Need(
                "order",
                f"rows of {names} come from {first.orderer.role} on different routes, but "
                f"must keep their order in {first.write.head}",
                first.hops[0].span,
                "send both through the same nodes",
            )


def _ends_at_a_relay(route: Route, longer: Route) -> bool:
    """Return whether a route is the beginning of another one, as in a chain of replicas."""
    ends, passed = route.hops[-1], longer.hops[:-1]
    return any(hop.arrival is ends.arrival and hop.span == ends.span for hop in passed)


def _must_keep_their_order(rules: Rules, first: Route, second: Route) -> bool:
    if not do_conflict(rules, first.write, second.write):
        return False
    if first.write.head == second.write.head:
        are_increments = all(
            is_increment(rules, route.hops[-1].arrival, route.write) for route in (first, second)
        )
        return _depends_on_order(rules, first) and not are_increments
    if first.orderer.arrival is second.orderer.arrival and _leave_together(rules, first, second):
        return False  # two messages of one row have no order
    roles = [[hop.role for hop in route.hops] for route in (first, second)]
    if roles[0] != roles[1]:
        return True
    return _looks_up_elsewhere(rules, first, second) or _looks_up_elsewhere(rules, second, first)


def _leave_together(rules: Rules, first: Route, second: Route) -> bool:
    """Return whether each row that begins one of two routes also begins the other."""
    sends = (route.hops[0].send for route in (first, second))
    mine, theirs = (conditions_of(rules, send) for send in sends if send)
    return mine <= theirs or theirs <= mine


def _looks_up_elsewhere(rules: Rules, reader: Route, writer: Route) -> bool:
    """Return whether a row looks up a key whose writes may pass other relays than the row does."""
    table = writer.write.head
    lookups = (test for test in reader.write.tests if test.collection == table)
    keys = [[test.terms[place] for place in rules.key_places(table)] for test in lookups]
    relays = writer.relays(rules)
    is_known = all(
        address or relay.is_spread for (_, address), relay in zip(relays, writer.hops, strict=False)
    )
    # A view hides the key, so only relays that no key chooses are surely the same.
    is_same = is_known and all(reader.relays_by(key) == relays for key in keys or [[]])
    return table in reader.write.reads and not is_same


def _share_an_order(mechanisms: Mechanisms, first: Route, second: Route) -> bool:
    """Return whether the rows of two routes have passed one queue or log, or share a table."""
    one, other = first.orderer.arrival, second.orderer.arrival
    if {mechanisms.order_of(one), mechanisms.order_of(other)} in ({QUEUE}, {LOG}):
        return True
    return bool(one.written & (other.written | other.read) or other.written & one.read)
