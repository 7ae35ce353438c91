"""Insertion of a log: messages that race are delivered in one order, one per tick.

Two clients claim the same user name at the same time.  Each registry gives the name to the claim
that arrives first, and for another registry that may be the other one.  So the claims go through a
log: the client submits a claim as a command, and every registry takes the commands in the
order of the log, one in each tick.

The log is inserted where the fewest rows pass (`cut.py`).  The collections there are the *entries*.
Rules that read an entry read what the log delivers instead.  They all do, because the effects of
one message belong into one tick.  So each run of the result is a run of the original program in
which messages arrive one by one.

A table that is made of delivered rows alone is equal at all replicas (Schneider, "Implementing
Fault-Tolerant Services Using the State Machine Approach", 1990).  It becomes durable like the log,
and is part of the images that a replica gets when it was away.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

import networkx as nx

from bloomish import ir
from bloomish.analysis.coordination.cut import is_private, nearest, placement, still_open
from bloomish.analysis.coordination.log.keys import Shard, key_of
from bloomish.analysis.coordination.log.refusals import refused
from bloomish.analysis.coordination.log.senders import (
    FOR_SOME,
    SHARD_OF,
    Entry,
    Sending,
    in_shard,
    send_to_logs,
)
from bloomish.analysis.coordination.log.settle import settled
from bloomish.analysis.coordination.log.sharing import sharing
from bloomish.analysis.coordination.meeting import kept_apart, only_by_chance, sources
from bloomish.analysis.coordination.plan import (
    Inserted,
    Insertion,
    LogKind,
    Mechanism,
    Price,
    Refusal,
)
from bloomish.analysis.coordination.splice import (
    embed,
    free_path,
    new_rules,
    reading,
    replace_rules,
    role_of,
    tables_of_the_log,
    with_durable,
    with_function,
)
from bloomish.analysis.coordination.template import (
    columns_of,
    filled,
    insert,
    keeping_rows_apart,
)
from bloomish.analysis.coordination.templates import log as templates
from bloomish.analysis.coordination.templates.common import Nodes
from bloomish.analysis.findings import PointKind
from bloomish.analysis.graph import System, Unit
from bloomish.analysis.inference import Inference, infer
from bloomish.analysis.modes import PART
from bloomish.analysis.result import Point, Report
from bloomish.analysis.verdicts.proved import judged
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.program import Program

ORDERING = "bloomish.programs.log.ordering"
CONTRACT = "bloomish.programs.log.contract"
ORIGIN = "coordination: order"
NO_KEY = Shard((), ())


@dataclass(frozen=True, slots=True)
class Log:
    """The modules that keep a log and submit to it, and what the plan says about it."""

    module: str
    keeper: str
    outbox: str
    mechanism: Mechanism
    price: Price
    what: str


def log_for(nodes: int, kind: LogKind) -> Log:
    """Return the log for a role with this number of nodes; a single node needs no consensus."""
    alone = Price(
        2, "2: submission and acknowledgement", 1, "everything, while the one node is down"
    )
    several = Price(
        2 + 3 * (nodes - 1),
        "2 + 3(n - 1) for n nodes: submission and acknowledgement; accept, vote and decision for "
        "each other node",
        2,
        _stops(nodes),
    )
    mechanism: Mechanism = "local order" if nodes == 1 else "consensus"
    price = alone if nodes == 1 else several
    if kind == "contract":
        return Log(CONTRACT, "Agreed", "AgreedOutbox", mechanism, price, "one log, by its contract")
    if nodes == 1 or kind == "sequencer":
        return Log(ORDERING, "Sequenced", "Outbox", mechanism, price, "one log, at the one node")
    what = f"one log of Multi-Paxos, {nodes} replicas"
    return Log(ORDERING, "Replicated", "DetectingOutbox", mechanism, price, what)


def _stops(nodes: int) -> str:
    """Return what stops while some replicas of a log are down."""
    affected = "everything that reads or writes this state"
    majority = nodes // 2 + 1
    if majority == nodes:
        return f"{affected}, as soon as one of the {nodes} nodes is down; a third node helps"
    return f"nothing, as long as {majority} of {nodes} nodes are up; with fewer, {affected}"


def insert_logs(
    before: CompiledCluster,
    inference: Inference,
    report: Report,
    points: Sequence[Point],
    log: LogKind = "paxos",
    shards: int = 1,
    proved: bool = False,
) -> Inserted:
    """Insert a log for every role that has some of these points of order.

    With `shards`, several logs share the work, if the rules keep to one key.  With `proved`, a
    point is settled only by a proof.
    """
    deployed = before
    insertions: list[Insertion] = []
    refusals: list[Refusal] = []
    for role, (mine, goals) in _by_role(inference, points).items():
        step = _order(deployed, inference, role, mine, goals, log, shards, proved)
        if open_points := _left_open(step, role, mine, proved):
            # The log does not help these points, so it must not be inserted because of them.
            refusals += (
                refused(point, inference, goals, late=late) for point, late in open_points.items()
            )
            rest = [point for point in mine if point not in open_points]
            step = Inserted(deployed)
            if rest:
                _, goals = _by_role(inference, rest)[role]
                step = _order(deployed, inference, role, rest, goals, log, shards, proved)
        deployed = step.deployed
        insertions += step.insertions
        refusals += step.refusals
    return Inserted(deployed, tuple(insertions), tuple(refusals))


def _left_open(
    step: Inserted, role: str, points: Sequence[Point], proved: bool
) -> dict[Point, bool]:
    """Return the points that the inserted log leaves flagged.

    The value says whether their rules are out of step with the log.
    """
    if not step.insertions:
        return {}
    after = infer(System(step.deployed.deployment))
    late = {after.system.units[id].rule.name for id in after.known.pace.late}
    open_ = {point.rule for point in judged(after, proved).unguarded if point.role == role}
    return {
        point: point.rule in late for point in points if point.role == role and point.rule in open_
    }


def _by_role(
    inference: Inference, points: Sequence[Point]
) -> dict[str, tuple[list[Point], list[Unit]]]:
    """Group points by the role that needs a log, with the rules that need an order.

    If a clock decides what is sent, the order is needed by the rules that receive it.  If rows meet
    by chance before they are sent, it is needed where they meet.
    """
    system = inference.system
    by_role: dict[str, tuple[list[Point], list[Unit]]] = {}
    for point in points:
        units = system.stated(point.role, point.rule)
        if point.kind == PointKind.CLOCK.value:
            sent = {unit.head for unit in units if unit.op == "<~"}
            units = [reader for node in sent for reader in system.readers[node]] or units
        if point.kind == PointKind.UNGUARDED_JOIN.value:
            units = [join for unit in units for join in _joins(inference, unit)]
        for unit in units:
            mine, goals = by_role.setdefault(unit.role, ([], []))
            goals.append(unit)
            if point not in mine:
                mine.append(point)
    return by_role


def _joins(inference: Inference, unit: Unit) -> list[Unit]:
    """Return the rules of other roles whose joins leave gaps in what a rule reads, or the rule."""
    system = inference.system
    partial = {one.unit.id for one in inference.conclusions if one.mode is PART}
    queue, elsewhere = [unit], []
    for reader in queue:
        gaps = [use.node for use in reader.positives if inference.modes[use.node] is PART]
        makers = [u for node in gaps for u in system.producers[node] if u.id in partial]
        if not makers and reader.role != unit.role:
            elsewhere.append(reader)
        queue += [maker for maker in makers if maker not in queue]
    return elsewhere or [unit]


def _breaks_a_join(inference: Inference, role: str, entries: Sequence[str]) -> str:
    """Return why a log for these entries would silence another rule of the role, or ""."""
    system = inference.system
    for unit in (unit for unit in system.units if unit.role == role):
        joined = sources(system, unit)
        if joined and joined <= {*entries} and (apart := kept_apart(inference, unit)):
            return f"its log would silence `{unit.rule.name}`, because {only_by_chance(apart)}"
    return ""


def _order(
    before: CompiledCluster,
    inference: Inference,
    role: str,
    points: Sequence[Point],
    goals: Sequence[Unit],
    kind: LogKind,
    shards: int,
    proved: bool,
) -> Inserted:
    """Insert a log at one role, before the rules `goals`."""
    system = inference.system
    cut = placement(inference, role, goals)
    if cut.uncut or not cut.entries:
        return Inserted(before, (), tuple(refused(p, inference, goals, cut.uncut) for p in points))
    log = log_for(role_of(before, role).size, kind)
    entries = list(cut.entries)
    reasons = [f"{nearest(system, e, goals).rule.name} depends on its order" for e in entries]
    while True:  # until no rule meets both ordered and unordered rows
        key = key_of(system, role, entries, goals[0].head, _shared_gate(points))
        paths = _paths(before, shards if key.names else 1)
        deployed, sending = _carry_out(before, system, role, entries, log, paths, key)
        after = infer(System(deployed.deployment))
        waiting = settled(deployed, after, role, paths, ORIGIN)
        if waits := waiting is not deployed:
            deployed, after = waiting, infer(System(waiting.deployment))
        uncut = still_open(after, [role], proved)
        more = {at[1]: why for at, why in uncut.items() if at[1] not in entries}
        if not more:
            break
        entries += more
        reasons += more.values()
    if not waits and _is_flagged(after, role, proved):
        waiting = settled(deployed, after, role, paths, ORIGIN, flagged=True, proved=proved)
        if waiting is not deployed and not _is_flagged(
            later := infer(System(waiting.deployment)), role, proved
        ):
            deployed, after = waiting, later
    if why := _breaks_a_join(inference, role, entries):
        return Inserted(before, (), tuple(Refusal(p.id, p.rule, p.span, why) for p in points))
    apart = _apart(after, role, paths[0], sending, entries)
    together: tuple[str, ...] = ()
    if kind != "contract":
        together, rules = sharing(after, role, paths)
        deployed = insert(deployed, role, (), rules, ORIGIN)
    deployed = _keep_state(deployed, after, role, paths, key)
    insertion = Insertion(
        log.mechanism,
        role,
        tuple(point.id for point in points),
        tuple(dict.fromkeys(point.rule for point in points)),
        tuple(entries),
        key.names,
        log.what,
        log.price,
        tuple(dict.fromkeys(new_rules(before, deployed))),
        len(paths),
        together,
        apart,
        shards > 1 and not key.names,
        tuple(reasons),
    )
    return Inserted(deployed, (insertion,))


def _is_flagged(after: Inference, role: str, proved: bool) -> bool:
    return any(point.role == role for point in judged(after, proved).unguarded)


def _apart(
    after: Inference, role: str, path: str, sending: Sending, entries: Sequence[str]
) -> tuple[str, ...]:
    """Return the entries whose rows change the tables of some replicas and not of the others."""
    system = after.system
    if system.roles[role].size == 1:
        return ()
    tables = [
        id
        for id, node in system.nodes.items()
        if node.role == role and node.persisted and not is_private(system, role, id)
    ]
    forwarded = {trigger.collection.name for _, trigger, _ in sending.forwarded}
    apart = []
    for entry in entries:
        name = system.nodes[entry].collection.name
        if FOR_SOME not in sending.forms.get(name, ()) or name in forwarded:
            continue
        ordered = system.id(role, _ordered(path, name))
        if any(nx.has_path(system.digraph, ordered, table) for table in tables):
            apart.append(entry)
    return tuple(apart)


def _shared_gate(points: Sequence[Point]) -> tuple[str, ...]:
    """Return the columns that the gates of all points have; the log can be split by these."""
    gates = [point.gate for point in points]
    return tuple(column for column in gates[0] if all(column in gate for gate in gates))


# ------------------------------------------------------------------ carrying it out


def _paths(before: CompiledCluster, shards: int) -> list[str]:
    """Return the path at which each log is embedded."""
    base = free_path(before, "order")
    return [base] if shards == 1 else [f"{base}_{number}" for number in range(1, shards + 1)]


def _carry_out(
    before: CompiledCluster,
    system: System,
    role: str,
    nodes: Sequence[str],
    log: Log,
    paths: Sequence[str],
    key: Shard,
) -> tuple[CompiledCluster, Sending]:
    """Insert the logs with these entries: senders submit, replicas keep and deliver."""
    entries = [_entry(system, role, node, key if len(paths) > 1 else NO_KEY) for node in nodes]
    sending = send_to_logs(before, role, paths, entries, f"{log.module}:{log.outbox}", ORIGIN)
    deployed = sending.deployed
    keeper = f"{log.module}:{log.keeper}" + ("Peer" if role in sending.submitters else "")
    for path in paths:
        deployed = embed(deployed, role, path, keeper, {"replica": role}, ORIGIN)
        deployed = _tell_submitters(deployed, role, path, sending.submitters)
    return _deliver(deployed, role, paths, entries, sending), sending


def _entry(system: System, role: str, node: str, key: Shard) -> Entry:
    collection = next(
        c for c in system.program(role).collections if system.id(role, c.name) == node
    )
    outside = node in system.external and collection.kind == "channel"
    return Entry(node, collection, outside, key.of(node))


def _tell_submitters(
    deployed: CompiledCluster, role: str, path: str, submitters: Iterable[str]
) -> CompiledCluster:
    """Let the replicas tell the submitters that they are alive, if this log's module does so."""
    if not any(c.name == f"{path}.submitters" for c in role_of(deployed, role).program.collections):
        return deployed
    for name in submitters:
        if name != role:
            names = {"nodes": f"{path}.from_{name}", "known": f"{path}.submitters"}
            roster = filled(Nodes, path, names, roles={"role": name})
            deployed = insert(deployed, role, roster.collections, roster.rules, ORIGIN)
    return deployed


def _deliver(
    deployed: CompiledCluster,
    role: str,
    paths: Sequence[str],
    entries: Sequence[Entry],
    sending: Sending,
) -> CompiledCluster:
    """Let the rules that read an entry read what the logs deliver of it."""
    names = {e.collection.name: _ordered(paths[0], e.collection.name) for e in entries}
    collections: list[ir.Collection] = []
    rules: list[ir.Rule] = []

    def fill(template: type[Program], entry: Entry, into: Mapping[str, str]) -> None:
        for path in paths:
            program = filled(template, path, into, columns_of(entry.collection), entry.texts)
            collections.extend(program.collections)
            rules.extend(program.rules)

    for entry in entries:
        own, name = entry.collection, names[entry.collection.name]
        doc = f"{own.name}, in the log's order"
        collections.append(ir.Collection(name, "scratch", keeping_rows_apart(own.columns), doc=doc))
        for form in sorted(sending.forms.get(own.name, ())):
            template = templates.DeliveredToSome if form == FOR_SOME else templates.Delivered
            fill(template, entry, {"ordered": name})
    for entry, trigger, forward in sending.forwarded:
        seen = f"{paths[0]}.at_{trigger.collection.name.replace('.', '_')}"
        fill(templates.SeenByAll, trigger, {"seen": seen})
        rules.append(forward.at_the_others(names[entry.collection.name], seen))
    deployed = insert(deployed, role, collections, rules, ORIGIN)
    submit = {f"{path}.submit" for path in paths}
    changed = {
        rule.name: (reading(rule, names),)
        for rule in role_of(deployed, role).program.rules
        if rule.head not in submit  # what submits an entry's rows goes on reading the entry
    }
    return replace_rules(deployed, role, changed)


def _ordered(path: str, name: str) -> str:
    """Return the name of the collection that holds the delivered rows of an entry."""
    return f"{path}.ordered_{name.replace('.', '_')}"


def _keep_state(
    deployed: CompiledCluster, inference: Inference, role: str, paths: Sequence[str], key: Shard
) -> CompiledCluster:
    """Make the tables that depend on the log alone durable, and part of the log's images."""
    modules = tuple(f"{path}." for path in paths)
    state = {name for name in tables_of_the_log(inference, role) if not name.startswith(modules)}
    deployed = with_durable(deployed, role, state)
    program = role_of(deployed, role).program
    if not any(c.name == f"{paths[0]}.imaged" for c in program.collections):
        return deployed
    if len(paths) > 1:
        deployed = with_function(deployed, role, SHARD_OF)
    rules: list[ir.Rule] = []
    for table in program.collections:
        if table.name not in state:
            continue
        places = key.of(inference.system.id(role, table.name)) if len(paths) > 1 else ()
        for number, path in enumerate(paths):
            saved = filled(
                templates.Saved,
                path,
                {"state": table.name},
                {"row": table.columns},
                {"entry": ir.Const(table.name)},
            )
            for rule in saved.rules:
                for part in rule.body:
                    if isinstance(part, ir.Atom) and part.collection == table.name:
                        key_values = [part.args[place] for place in places]
                        rule = in_shard(rule, key_values, number, len(paths))
                rules.append(rule)
    return insert(deployed, role, (), rules, ORIGIN)
