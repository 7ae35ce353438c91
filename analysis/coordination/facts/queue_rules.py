"""The closed list for queues.  Each rule proves that some arrivals may share a tick.

`tests/analysis/subtraction/near_misses.py` generates programs that just meet or miss each rule.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from itertools import product
from typing import NamedTuple

import networkx as nx

from bloomish import ir
from bloomish.analysis.coordination.facts.effect_properties import (
    grows,
    is_idempotent,
    is_monotone,
    keeps_all_columns,
    merges,
)
from bloomish.analysis.coordination.facts.effects import Arrival, Effect, Effects, key_places
from bloomish.analysis.dependency_graph_queries import AnalysisGraph

CONFLUENT = ("monotone", "eventual")


class Obstacle(NamedTuple):
    """Why an arrival needs a queue."""

    arrival: Arrival
    effect: Effect
    why: str


def is_confluent(system: AnalysisGraph, ids: Iterable[str], verdicts: Mapping[str, str]) -> bool:
    """Test the rule "confluent": no schedule changes what some rows lead to, by the prover.

    One at a time is a schedule, too.  The verdicts `local` and `convergent` are near misses: under
    them, two rows of one tick may sell the last seat twice.
    """
    words = {verdicts[id] for id in system.downstream_collections(ids) if id in verdicts}
    return bool(words) and words <= {*CONFLUENT}


def obstacles_to_row_by_row(
    effects: Effects, group: Sequence[Arrival], repeated: Set[str], parts: Set[str]
) -> Iterator[Obstacle]:
    """Test the rule "row by row".  It holds if this yields nothing.

    A tick then equals its rows one at a time, in the order of `_precedence`.  Near misses are a
    relay that drops the id of a payment, and two rows that each look for the other's write.
    The channels `repeated` may skip rows, and `parts` carry transactions.
    """
    for arrival in group:
        is_timer = arrival.node.kind == "periodic"  # a tick has only one firing
        for effect in arrival.effects:
            if _is_shown_row_by_row(effects, effect) or effect.head.id in repeated:
                continue
            if not (effect.trigger or is_timer or is_total_of_inputs(effects, effect)):
                yield Obstacle(
                    arrival, effect, "it takes all rows of a tick, or takes several ticks"
                )
            elif effect.is_send and (why := _why_rows_merge(effects, group, effect, parts)):
                yield Obstacle(arrival, effect, why)
        for later in arrival.followers:
            if not is_timer and _may_miss_a_state(effects, later, repeated):
                why = f"{later.unit.rule.name} must see what each row of {arrival.id} has written"
                yield Obstacle(arrival, arrival.writes[0], why)
            elif later.op != "<=" and any(later.head.id in one.read for one in group):
                why = f"the next row must see what {later.unit.rule.name} derives from {arrival.id}"
                yield Obstacle(arrival, arrival.writes[0], why)
    graph = _precedence(effects, group)
    for component in nx.strongly_connected_components(graph):
        for arrival, _, (table, effect) in graph.subgraph(component).edges(data="cause"):
            why = f"a row of {arrival.id} must not share a tick with another row that uses {table}"
            yield Obstacle(arrival, effect, why)


def is_total_of_inputs(effects: Effects, effect: Effect) -> bool:
    """Return whether an effect aggregates the rows that clients insert in one tick."""
    views = effects.view_rules(atom.collection for atom in effect.atoms)
    of_events = [effect.unit, *(unit for unit in views if effects.events_below(unit.head))]
    return (
        all(effects.nodes[event].kind == "input" for event in effect.events)
        and any(unit.aggregates for unit in of_events)
        and all(unit.op == "<=" for unit in of_events[1:])
    )


def _is_shown_row_by_row(effects: Effects, effect: Effect) -> bool:
    """Return whether an effect only shows a row of an event, perhaps a tick later."""
    views = effects.view_rules(atom.collection for atom in effect.atoms)
    return (
        effect.head.kind == "output"
        and not effect.reads
        and all(len(unit.uses) == 1 and not unit.aggregates for unit in (effect.unit, *views))
    )


def _may_miss_a_state(effects: Effects, standing: Effect, repeated: Set[str]) -> bool:
    """Return whether a standing rule may do less if two rows change its tables in one tick."""
    if standing.is_write:
        return not (grows(effects, standing.head.id) and is_monotone(effects, standing))
    is_sent_once = standing.is_send and standing.head.id not in repeated
    stops = [atom for atom in standing.atoms if atom.negated and grows(effects, atom.collection)]
    until_stopped = replace(standing, body=tuple(one for one in standing.body if one not in stops))
    return is_sent_once and not is_monotone(effects, until_stopped)


# ---------------------------------------------------------------------- no two rows become one


def _why_rows_merge(
    effects: Effects, group: Collection[Arrival], send: Effect, parts: Set[str]
) -> str:
    """Return why two messages of one tick may become one that a later node would miss, or ""."""
    channel = send.head.id
    if send.trigger is None or merges(effects, channel) or is_idempotent(effects, channel):
        return ""
    source = send.trigger.collection
    if channel in parts:  # each row that starts a transaction has one of its own
        row, rivals = send.handed_over or send.trigger.args, []
    else:
        row = tuple(arg for at, arg in enumerate(send.args) if at not in send.head.lattices)
        rivals = [other for one in group for other in one.sends if other.head is send.head]
    is_timer = effects.nodes[source].kind == "periodic"
    why = f"two rows of {source} in one tick must not become one row of {channel}"
    if not (is_timer or keeps_all_columns(effects, send, row)):
        return why
    for other in rivals:
        pairs = [*zip(send.args, other.args, strict=True)]
        if other is send or any(_are_other_constants(*pair) for pair in pairs):
            continue
        if other.events != send.events:
            return f"rows of {source} and {min(other.events)} must not become one row of {channel}"
        shared = [mine for mine, theirs in pairs if mine == theirs and mine in row]
        if not is_timer and not (
            other.trigger == send.trigger and keeps_all_columns(effects, send, shared)
        ):
            return why
    return ""


def _are_other_constants(one: ir.HeadArg, other: ir.HeadArg) -> bool:
    return isinstance(one, ir.Const) and isinstance(other, ir.Const) and one != other


# ---------------------------------------------------------------------- a serial order exists


def _precedence(effects: Effects, group: Sequence[Arrival]) -> nx.DiGraph:
    """Return which rows of one tick act as if they came before which others."""
    graph = nx.DiGraph()
    for first, second in product(group, repeat=2):
        for table, effect in _reasons_to_precede(first, second):
            if first is not second or not _is_alone_at(effects, first, table):
                graph.add_edge(first, second, cause=(table, effect))
                break
    return graph


def _reasons_to_precede(first: Arrival, second: Arrival) -> Iterator[tuple[str, Effect]]:
    """Yield the tables and effects by which, in one tick, a row of `first` acts before the other.

    A tick adds with `<=`, then reads, then deletes, and last adds with `<+` or overwrites.
    """
    later = [write for write in (*second.writes, *second.followers) if write.is_write]
    deferred = {write.head.id for write in later if write.op != "<="}
    for effect in first.effects:
        yield from ((table, effect) for table in sorted(effect.reads & deferred))
    at_once = {write.head.id for write in (*first.writes, *first.followers) if write.op == "<="}
    for table in sorted(at_once & second.read):
        yield table, first.writes[0]
    for mine, theirs in product(first.writes, later):
        if mine.head is theirs.head and _is_overruled(mine, theirs):
            yield mine.head.id, mine


def _is_overruled(first: Effect, second: Effect) -> bool:
    """Return whether `second` decides a row that both write in one tick."""
    if first.op == "<-":
        return second.op in ("<+", "<+-")
    if first.op == "<=":
        return not second.adds
    return second.op == "<+-" or (first.op == "<+-" and second.op == "<+")


def _is_alone_at(effects: Effects, arrival: Arrival, table: str) -> bool:
    """Return whether no two rows of one arrival meet at a row of a table."""
    if arrival.node.kind == "periodic":
        return True
    keys = set()
    places = key_places(effects.nodes[table])
    for effect in arrival.effects:
        if effect.head.id != table and table not in effect.reads:
            continue
        if is_total_of_inputs(effects, effect):
            continue
        atoms = [atom for atom in effect.atoms if table in effects.below(atom.collection)]
        if not effect.trigger or any(atom.collection != table for atom in atoms):
            return False
        rows = [atom.args for atom in atoms] + [effect.args] * (effect.head.id == table)
        for key in {tuple(row[place] for place in places) for row in rows}:
            if not keeps_all_columns(effects, effect, key):
                return False
            keys.add(key)
    is_followed = any(one.head.id == table for one in arrival.followers)
    return len(keys) <= 1 and not is_followed
