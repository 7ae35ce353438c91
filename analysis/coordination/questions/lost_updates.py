"""Finds a value that is read, travels, and comes back to overwrite its source.

Two clients read a counter, and each writes it back plus one.  Each message takes effect once and
alone, but one update is lost.  No mechanism isolates a round trip, so the plan asks.
"""

from collections.abc import Iterator

from bloomish.analysis.coordination.facts.effects import column_of
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.facts.message_paths.gossip_detection import derived_columns
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.intent.declared_intent import source_names
from bloomish.analysis.coordination.plan.ledger import Question
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.ir.walk import variables_of


def about_lost_updates(guarantees: ChannelGuarantees) -> Iterator[Question]:
    """Ask about each such write, unless a line accepts the table's races or those behind it."""
    system, effects = guarantees.system, guarantees.effects
    for write in effects.all:
        table = write.head
        if write.op != "<+-" or not write.trigger or table.id in write.reads:
            continue
        places = table.plain_value_columns
        old = derived_columns(system, [(table.id, place) for place in places])
        new = {column_of(name) for place in places for name in variables_of(write.args[place])}
        channel = write.trigger.collection
        visits = guarantees.message_paths.visits_at_role(table.role, [channel])
        if new.isdisjoint(old) or not any(_has_read(visit, table.id) for visit in visits):
            continue
        behind = {table.id, *system.downstream_collections([table.id])}
        if behind.isdisjoint(system.accepting_lines):
            name = table.collection.name
            text = (
                f"a value of {name} travels, and comes back on {channel} to overwrite it, so a "
                "write that comes in between is lost"
            )
            fix = f"send the change and not the result, or write only if {name} has the old value"
            role, line = _accepting_line(system, table.id, behind)
            yield Question("lost update", text, write.unit.rule.span, fix, (line,), role)


def _has_read(visit: Visit, table: str) -> bool:
    """Return whether a row stems from a read of a table at the node that it now reaches."""
    return any(
        touch.table == table and not touch.writes
        for earlier in visit.predecessors()
        if (earlier.role, earlier.at) == (visit.role, visit.at)
        for touch in earlier.touches
    )


def _accepting_line(system: AnalysisGraph, table: str, behind: set[str]) -> tuple[str, str]:
    """Return a role and its line.  It names an output if it can, so the table keeps its order."""
    outputs = sorted(id for id in behind if system.nodes[id].kind == "output")
    node = system.nodes[next(iter(outputs), table)]
    (name,) = source_names(system, node.role, [node.id])
    return node.role, f'assume("accepted", {name}, reason="...")'
