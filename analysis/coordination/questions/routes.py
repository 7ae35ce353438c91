"""Two routes: rows of one node that reach another one through different relays.

A shop tells a ledger of an order, and asks a bank, which tells the ledger of the payment.  Each hop
keeps its order, but the payment may still come first.  No mechanism prevents that, so the plan asks
if a rule depends on it.  A pool of relays is two routes, unless the key chooses the relay,
and each row uses the table only at its own key.

Replies that return to their common origin have no order.  They raise a question only if they answer
two requests, and the later one to arrive overwrites the other.
"""

from collections.abc import Iterator, Mapping, Sequence, Set
from itertools import chain, combinations, combinations_with_replacement, product
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.coordination.facts.commutation import order_dependencies
from bloomish.analysis.coordination.facts.effect_properties import (
    has_clock,
    is_reply,
    is_timed,
    merges,
    tests_of,
    writes_with,
)
from bloomish.analysis.coordination.facts.effects import (
    Arrival,
    Column,
    Effect,
    Effects,
    column_of,
    key_places,
)
from bloomish.analysis.dependency_graph_queries import RuleNode, reachable_from
from bloomish.ir.walk import mentions, variables_of, walk_expressions

MOST_HOPS = 6


class Hop(NamedTuple):
    send: Effect
    arrival: Arrival


Route = tuple[Hop, ...]
Row = tuple[str, Sequence[ir.HeadArg]]


class TableUse(NamedTuple):
    """A table, and the effects by which the rows of two routes meet in it."""

    table: str
    effects: tuple[Effect, ...]


class Race(NamedTuple):
    """Two arrivals whose order is lost after `origin`, although `effect` depends on it."""

    origin: str
    first: Arrival
    second: Arrival
    table: str
    effect: Effect
    pool: str
    """The role of whose nodes the rows may pass different ones, if the routes are equal else."""
    hops: int

    @property
    def channels(self) -> list[str]:
        return sorted({self.first.id, self.second.id})


def races(effects: Effects, plain: Set[str], logged: Mapping[str, Set[str]]) -> Iterator[Race]:
    """Yield the races.  The channels `plain` have no order.  `logged` has each log's entries."""
    for origin in effects.system.roles:
        ends: dict[str, list[Route]] = {}
        for route in _routes_from(effects, origin, plain):
            ends.setdefault(route[-1].arrival.role, []).append(route)
        yield from _races_of_replies(effects, origin, [*chain(*ends.values())], plain)
        # What a node sends to itself is a round trip.  The replicas of a log count as one node.
        ends[origin] = [
            route
            for route in ends.get(origin, ())
            if effects.system.sizes[origin] > 1
            and route[-1].arrival.id not in logged.get(origin, ())
        ]
        for routes in ends.values():
            if any(len(route) > 1 for route in routes):
                for pair in combinations_with_replacement(routes, 2):
                    yield from _races_between(effects, origin, *pair, logged.keys())


def _routes_from(effects: Effects, origin: str, plain: Set[str]) -> list[Route]:
    def extended(route: Route) -> Iterator[Route]:
        passed = [origin, *(hop.arrival.role for hop in route)]
        own = (one for one in effects.all if one.is_send and one.unit.role == origin)
        for send in _onward(effects, route[-1].arrival) if route else own:
            if send.head.id in plain or effects.is_of_a_protocol(send.head.id):
                continue
            for to in effects.receivers[send.head.id]:
                is_return = to.role == origin and is_reply(effects, send)
                is_within = passed[-1] == to.role and passed.count(to.role) <= 1 + (
                    to.role == origin
                )
                if to.role not in passed or (is_within and not is_return):
                    yield (*route, Hop(send, to))

    routes: list[Route] = [()]
    seen: set[tuple[object, ...]] = set()
    for route in routes:  # the list grows while it is read
        for longer in extended(route) if len(route) < MOST_HOPS else ():
            likeness = tuple((hop.arrival, _address_rule(hop.send)) for hop in longer)
            if likeness not in seen:
                seen.add(likeness)
                routes.append(longer)
    return routes[1:]


def _onward(effects: Effects, arrival: Arrival) -> Iterator[Effect]:
    """Yield the rules that pass a row on, at once or from a table in which it has waited."""
    yield from arrival.sends
    own = [effect for effect in effects.all if effect.unit.role == arrival.role]
    moves = [effect for effect in own if effect.is_write and is_timed(effects, effect)]
    waiting = reachable_from(
        arrival.written, lambda table: (move.head.id for move in moves if table in move.reads)
    )
    for send in own:
        if send.is_send and not send.reads.isdisjoint(waiting):
            taking = (write for cause in effects.causes(send) for write in writes_with(cause, send))
            is_taken = any(one.op == "<-" and one.head.id in waiting for one in taking)
            if is_timed(effects, send) or is_taken:
                yield send


def _races_between(
    effects: Effects, origin: str, one: Route, other: Route, replicated: Set[str]
) -> Iterator[Race]:
    first, second = one[-1].arrival, other[-1].arrival
    is_one_way = [hop.arrival.role for hop in one] == [hop.arrival.role for hop in other]
    if is_one_way and len(one) == 1:
        return
    for table, effect in order_dependencies(effects, first, second):
        writes = (write for write in (*first.writes, *second.writes) if write.head.id == table)
        use = TableUse(table, (effect, *writes))
        if _is_chain(effects, one, other, use) or _is_chain(effects, other, one, use):
            continue
        if effect.head.id in (first.id, second.id) and merges(
            effects, effect.head.id, for_ever=True
        ):
            continue  # gossip that answers gossip
        pools = (
            mine.arrival.role
            for mine, theirs in zip(one[:-1], other[:-1], strict=True)
            if effects.system.sizes[mine.arrival.role] > 1 and mine.arrival.role not in replicated
            if not is_reply(
                effects, mine.send
            )  # two clients act on their replies at their own pace
            if not _is_one_relay_for_each_key(effects, mine.send, theirs.send, use)
        )
        pool = next(pools, "") if is_one_way else ""
        if pool or not is_one_way:
            yield Race(origin, first, second, table, effect, pool, len(one + other))


def _races_of_replies(
    effects: Effects, origin: str, routes: Sequence[Route], plain: Set[str]
) -> Iterator[Race]:
    """Yield the replies from different roles of which the last one to arrive wins."""
    trips = [
        (*route, Hop(reply, to))
        for route in routes
        if not is_timed(effects, route[0].send) and route[-1].arrival.role != origin
        for reply in route[-1].arrival.sends
        if is_reply(effects, reply) and reply.head.id not in plain
        for to in effects.receivers[reply.head.id]
        if to.role == origin
    ]
    for one, other in combinations(trips, 2):
        if [hop.arrival.role for hop in one] == [hop.arrival.role for hop in other]:
            continue
        if one[0].send.events == other[0].send.events:
            continue  # the requests of one row have no order
        if _awaits(effects, one[0].send, other[-1]) or _awaits(effects, other[0].send, one[-1]):
            continue
        first, second = one[-1].arrival, other[-1].arrival
        for mine, theirs in product(first.writes, second.writes):
            if mine.head is theirs.head and _last_one_wins(one[-1], mine, other[-1], theirs):
                yield Race(origin, first, second, mine.head.id, mine, "", len(one + other))


def _awaits(effects: Effects, request: Effect, reply: Hop) -> bool:
    """Return whether a request may be one that leaves only after some reply has come."""
    brought = [write for write in reply.arrival.writes if write.head.id in request.reads]
    tested = {name for test in tests_of(request.body) for name in variables_of(test)}

    def tells(atom: ir.Atom, write: Effect) -> bool:
        values = (atom.args[at] for at in write.head.plain_value_columns)
        return (
            atom.collection != write.head.id
            or all(one.events == write.events for one in effects.producers[write.head.id])
            or any(not isinstance(value, ir.Var) or value.name in tested for value in values)
        )

    return reply.arrival.id in request.events or any(
        tells(atom, write)
        for write in brought
        for atom in request.atoms
        if write.head.id in effects.below(atom.collection) and not atom.negated
    )


def _last_one_wins(one: Hop, mine: Effect, other: Hop, theirs: Effect) -> bool:
    """Return whether the writes of two replies may overwrite one key with different values."""

    def values(hop: Hop, write: Effect) -> list[ir.HeadArg]:
        sent = {ir.Var(f"{hop.arrival.id}#{at}"): arg for at, arg in enumerate(hop.send.args)}
        return [sent.get(arg, arg) if isinstance(arg, ir.Var) else arg for arg in write.args]

    if any(write.op != "<+-" or write.head.id in write.reads for write in (mine, theirs)):
        return False
    pairs = [*zip(values(one, mine), values(other, theirs), strict=True)]
    keys = (pairs[at] for at in key_places(mine.head))
    is_other_key = any(
        ir.Here() in pair or (pair[0] != pair[1] and all(isinstance(v, ir.Const) for v in pair))
        for pair in keys
    )
    return not is_other_key and any(
        pairs[at][0] != pairs[at][1] for at in mine.head.plain_value_columns
    )


def _is_chain(effects: Effects, start: Route, route: Route, use: TableUse) -> bool:
    """Return whether the rows of one key enter a role at one node, and go on only to other nodes.

    Each node then gets these rows on only one of the two routes, as in a chain of copies.
    """
    onward = route[len(start) :]
    return (
        bool(onward)
        and route[: len(start)] == start
        and all(_is_chosen_by_key(effects, hop.send, use) for hop in start)
        and all(_goes_elsewhere(effects, start[-1].send, hop.send, use) for hop in onward)
    )


def _goes_elsewhere(effects: Effects, entry: Effect, send: Effect, use: TableUse) -> bool:
    """Return whether a rule passes a row on to another node than the one that `entry` has chosen.

    It looks up its address by `here`, as for a successor, or computes another one from the key.
    """
    _, used = _address_sources(send)
    views = effects.view_rules(part.collection for part in used if isinstance(part, ir.Atom))
    parts: list[ir.Literal | ir.Rule] = [*used, *(unit.rule for unit in views)]
    return effects.system.sizes[send.unit.role] > 1 and (
        any(mentions(part, ir.Here) for part in parts)
        or (
            _address_rule(send) != _address_rule(entry)
            and all(_varying_sources(effects, one) for one in (entry, send))
            and _is_chosen_by_key(effects, send, use)
        )
    )


def _is_broadcast(effects: Effects, send: Effect) -> bool:
    """Return whether a rule sends a row to several nodes of a roster."""
    _, used = _address_sources(send)
    rosters = (effects.nodes[atom.collection].collection for atom in send.atoms if atom in used)
    return any(effects.system.sizes.get(roster.role, 1) > 1 for roster in rosters) and not any(
        isinstance(test, ir.Binary) and test.op == "==" for test in tests_of(used)
    )


# ---------------------------------------------------------------------- pools


def _address_sources(send: Effect) -> tuple[set[str], list[ir.Literal]]:
    """Return the variables and the literals from which a rule computes its address."""
    given = {
        name for atom in send.atoms if atom.collection in send.events for name in variables_of(atom)
    }
    linked = {*variables_of(send.args[0])}
    others = [part for part in send.body if getattr(part, "collection", "") not in send.events]
    used: list[ir.Literal] = []
    for part in others * len(others):  # repeat: their order is arbitrary
        if part not in used and variables_of(part) & (linked - given):
            used.append(part)
            is_table = getattr(part, "collection", "") in send.reads
            if not (is_table and not variables_of(send.args[0]) & variables_of(part)):
                linked |= variables_of(part)
    return linked, used


def _address_rule(send: Effect) -> tuple[object, ...]:
    """Return how a rule computes its address, without the names of its variables."""
    _, used = _address_sources(send)
    parts = (expr for part in (send.args[0], *used) for expr in walk_expressions(part))
    shape = (getattr(part, name, None) for part in parts for name in ("op", "value", "function"))
    atoms = (part.collection for part in used if isinstance(part, ir.Atom))
    return (*sorted(atoms), *(repr(part) for part in shape if part is not None))


def _is_one_relay_for_each_key(effects: Effects, one: Effect, other: Effect, use: TableUse) -> bool:
    """Return whether all rows for one key of a table pass the same node of a pool."""
    return _address_rule(one) == _address_rule(other) and all(
        _is_chosen_by_key(effects, send, use) for send in (one, other)
    )


def _is_chosen_by_key(effects: Effects, send: Effect, use: TableUse) -> bool:
    if has_clock(effects, send, ir.Random) or _is_broadcast(effects, send):
        return False
    later = effects.system.downstream_collections([send.head.id])
    for name in _varying_sources(effects, send):
        sent = [
            (send.head.id, at) for at, arg in enumerate(send.args) if at and arg == ir.Var(name)
        ]
        related = _copies_of(effects, sent, with_lookups=True)
        keys = {at for at in key_places(effects.nodes[use.table]) if (use.table, at) in related}
        copies = {*_copies_of(effects, sent, with_lookups=False)}
        for effect in use.effects:
            if effect.events & later:
                keys &= _own_key_places(effects, effect, copies, use.table)
        if not keys:
            return False
    return True


def _own_key_places(effects: Effects, effect: Effect, copies: Set[Column], table: str) -> set[int]:
    """Return the columns in which each row of a table that an effect uses has the arrival's key.

    That key has chosen the relay, and the columns `copies` may hold it.
    """

    def places(rows: Sequence[Row], given: Set[ir.HeadArg], passed: Set[str]) -> set[int]:
        values = {*given, *_brought_values(effects, rows, copies, passed)} - {ir.Wild()}
        common = {*range(len(effects.nodes[table].columns))}
        for id, args in rows:
            own = {at for at, arg in enumerate(args) if arg in values}
            if id == table:
                common &= own
            elif table in effects.below(id):
                if id in passed:
                    return set()  # a recursive view may lead to any key
                for unit in effects.system.producers[id]:
                    inner = {unit.rule.args[at] for at in own}
                    common &= places(_rows_read_by(unit), inner, {*passed, id})
        return common

    read: list[Row] = [(atom.collection, atom.args) for atom in effect.atoms]
    return places(read + [(table, effect.args)] * (effect.head.id == table), set(), set())


def _brought_values(
    effects: Effects, rows: Sequence[Row], copies: Set[Column], passed: Set[str]
) -> set[ir.HeadArg]:
    """Return the values of some rows that an arrival has brought in one of the columns `copies`."""

    def is_brought(id: str, at: int) -> bool:
        return not effects.is_view(id) or all(
            unit.rule.args[at]
            in _brought_values(effects, _rows_read_by(unit), copies, {*passed, id})
            for unit in effects.system.producers[id]
        )

    return {
        arg
        for id, args in rows
        if effects.events_below(id) and id not in passed
        for at, arg in enumerate(args)
        if (id, at) in copies and is_brought(id, at)
    }


def _rows_read_by(unit: RuleNode) -> list[Row]:
    return [(use.node, use.atom.args) for use in unit.uses]


def _varying_sources(effects: Effects, send: Effect) -> list[str]:
    """Return the variables of events and changing tables from which a rule computes its address."""
    linked, _ = _address_sources(send)
    varying = {*effects.changing, *send.events}
    sources = ((name, column_of(name)[0]) for name in linked)
    return [name for name, source in sources if source and effects.below(source) & varying]


def _copies_of(effects: Effects, columns: list[Column], with_lookups: bool) -> list[Column]:
    """Return some columns, and those into which rules copy their values, or look them up."""

    def onward(column: Column) -> Iterator[Column]:
        for unit in effects.system.readers[column[0]]:
            values = {use.atom.args[column[1]] for use in unit.uses if use.node == column[0]}
            rows = [(unit.head, unit.rule.args), *(_rows_read_by(unit) if with_lookups else ())]
            for id, row in rows:
                yield from ((id, at) for at, arg in enumerate(row) if arg in values - {ir.Wild()})

    return reachable_from(columns, onward)
