"""Which rules keep a program busy?  For runs that never become quiescent.

A collection is busy if its rows still change.  The rules to blame are the sources of that
change: they form a cycle, or a timer drives them.  Rules that only pass the change on are not
blamed.

Heartbeats keep a right program busy, too.  Messages that no timer causes are work left undone.
"""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import replace

from bloomish import ir
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.errors import location_text
from bloomish.ir.graph_searches import reachable_from, strongly_connected_components
from bloomish.ir.text import rule_text
from bloomish.ir.value_order import order_key
from bloomish.ir.walk import atoms_of
from bloomish.notation.printer_layout import INSERTED
from bloomish.runtime.simulation.coverage import is_embedded
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.world import RESEND_LAST, World

WATCHED_TICKS = 150
"""How many ticks to watch for changes.  Any cycle of changes is shorter than this."""
DRAINING_TICKS = 2_000
"""Within how many ticks the messages of a timer's last firing are taken to end."""


def has_untimed_messages(world: World) -> bool:
    """Return whether messages are under way that no timer has caused.  This uses the world up.

    Either no timer leads to their channel, or they go on although all timers have stopped.
    """
    if world.cluster.is_synchronous:  # a clock causes each tick
        return False
    wires = {wire for message in world.messages_under_way() for wire in message.rows}
    if {f"channel {wire}" for wire in wires} - _collections_behind_timers(world.cluster):
        return True
    world.stop_timers()
    world.run(ticks=DRAINING_TICKS)
    sent = world.messages
    world.run(ticks=WATCHED_TICKS)
    return world.messages > sent


def _collections_behind_timers(cluster: SimulatedCluster) -> set[str]:
    """Return the collections that a timer may change.  A standing rule sends like a timer."""
    timed: list[str] = []
    readers = defaultdict[str, list[str]](list)
    for program in {member.program.name: member.program for member in cluster.members}.values():
        keys = {one.name: _collection_key(program, one.name) for one in program.collections}
        timed += (keys[one.name] for one in program.collections if one.kind == "periodic")
        for rule in program.rules:
            for atom in atoms_of(rule):
                readers[keys[atom.collection]].append(keys[rule.head])
            if rule.op == "<~" and not is_ephemeral(program, rule):
                timed.append(keys[rule.head])
    return set(reachable_from(timed, readers.__getitem__))


def changing_collections(world: World) -> set[tuple[str, str]]:
    """Let a world go on for some ticks; return what changes, as (node, collection)."""
    seen: dict[tuple[str, str], set[object]] = {}
    periods = (timer.period for _, timer in world.cluster.collections("periodic"))
    longest_wait = 2 * max(RESEND_LAST, round(max(periods, default=0) * SECOND))
    for _ in range(WATCHED_TICKS):
        before = world.ticks
        world.run(world.now + longest_wait, ticks=1)
        if world.ticks == before:
            break
        for member in world.cluster.members:
            for collection in member.program.collections:
                if collection.kind != "periodic":
                    place = (member.node, collection.name)
                    rows = order_key(tuple(world.rows(*place)))
                    seen.setdefault(place, set()).add(rows)
    return {place for place, contents in seen.items() if len(contents) > 1}


def busy_rules(cluster: SimulatedCluster, never_quiescent: Iterable[tuple[str, str]]) -> list[str]:
    """Return the rules that keep these collections changing, with their places in the source.

    Embedded protocols send heartbeats forever.  Their files are named if no other rule is to blame.
    Inserted coordination is never named, because the user cannot change it.
    """
    program_of = {member.node: member.program for member in cluster.members}
    programs = {program.name: program for program in program_of.values()}
    changing = {_collection_key(program_of[node], name) for node, name in never_quiescent}
    reads: dict[str, list[str]] = {place: [] for place in changing}
    rules: dict[str, list[ir.Rule]] = {place: [] for place in changing}
    for program in programs.values():
        for rule in program.rules:
            head = _collection_key(program, rule.head)
            if head in changing and not _is_persistence_rule(rule):
                read = {
                    _collection_key(program, literal.collection)
                    for literal in rule.body
                    if isinstance(literal, ir.Atom)
                }
                reads[head] += sorted(read & changing)
                rules[head].append(rule)
    busy: list[str] = []
    protocols: list[str] = []
    for group in strongly_connected_components(sorted(changing), reads):
        # No changing collection outside this group feeds it, so the change starts here.
        if all(place in group for head in group for place in reads[head]):
            rules_of_group = (rule for head in group for rule in rules[head])
            found = [rule for rule in rules_of_group if not rule.origin.startswith(INSERTED)]
            own = [rule for rule in found if not is_embedded(rule)]
            blamed = [rule for rule in own if rule.op != "<="] or own
            busy += (f"{location_text(rule.span)}: {_one_line_rule(rule)}" for rule in blamed)
            protocols += (
                location_text(replace(rule.span, line=0)) for rule in found if is_embedded(rule)
            )
    return [*dict.fromkeys(busy or protocols)]


def _one_line_rule(rule: ir.Rule) -> str:
    return " ".join((rule.span.text or rule_text(rule)).split())


def _collection_key(program: ir.Program, name: str) -> str:
    """Identify a collection in the cluster; a channel is the same for all roles."""
    collection = next(
        declaration for declaration in program.collections if declaration.name == name
    )
    wire = collection.wire or name
    return f"channel {wire}" if collection.kind == "channel" else f"{program.name}.{name}"


def _is_persistence_rule(rule: ir.Rule) -> bool:
    """Return whether a rule only keeps the rows of its head."""
    return rule.op != "<-" and rule.body == (ir.Atom(rule.head, rule.args),)  # type: ignore[arg-type]
