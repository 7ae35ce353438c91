"""The first step of a plan: a node keeps its tables, so that a crash looks like a pause."""

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.editing.program_editing import (
    make_tables_durable,
    role_of,
    with_role,
)
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.facts.log_placement import is_protocol_owned
from bloomish.analysis.coordination.intent.declared_intent import (
    DeclaredIntent,
    assume_line_text,
    source_names,
)
from bloomish.analysis.coordination.plan.ledger import Answer, LedgerEntry, Question
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, CollectionNode, RuleNode
from bloomish.analysis.ghost_collections import ghost_names
from bloomish.ir.walk import mentions
from bloomish.notation.cluster import CompiledCluster


def with_lasting_tables(deployed: CompiledCluster) -> CompiledCluster:
    """Make each table durable that a restart would change, unless the author wants that."""
    system = AnalysisGraph(deployed.deployment)
    tables = [*_tables_to_keep(system)]
    for role in system.roles:
        if names := sorted(node.collection.name for node in tables if node.role == role):
            deployed = make_tables_durable(deployed, role=role, tables=tuple(names))
    # A durable table gets a verdict of its own.  If the author has accepted the race of a result,
    # the tables that feed this result need the same line, or they would be flagged.
    own = {*system.accepting_lines, *system.agreeing_tables}
    for result, line in system.accepting_lines.items():
        before = {*system.upstream_collections([result], lambda id: True)} - own
        own |= before
        for node in tables:
            if node.id in before:
                name = node.collection.name
                deployed = _accept(deployed, role=node.role, table=name, reason=line.reason)
    return deployed


@plan_step("accepted table")
def _accept(deployed: CompiledCluster, *, role: str, table: str, reason: str) -> CompiledCluster:
    program = role_of(deployed, role).program
    lines = (*program.intents, ir.Intent("accepted", (table,), reason=reason))
    return with_role(deployed, role, replace(program, intents=lines), deployed.externals[role])


def _tables_to_keep(system: AnalysisGraph) -> Iterator[CollectionNode]:
    """Yield the tables in memory.  One that follows from facts alone is filled by each start."""
    forgetful = DeclaredIntent(system).forgetful
    sources = (*_of_kinds(system, "input", "channel"), *_timed_sources(system))
    for id in sorted(system.downstream_collections(sources) - forgetful):
        node = system.nodes[id]
        if node.kind == "table" and not node.collection.durable:
            is_ghost = node.collection.name in ghost_names(system.program(node.role))
            if not (is_ghost or is_protocol_owned(system, node.role, id)):
                yield node


def _of_kinds(system: AnalysisGraph, *kinds: ir.Kind) -> list[str]:
    return [id for id, node in system.nodes.items() if node.kind in kinds]


def _timed_sources(system: AnalysisGraph) -> list[str]:
    return [
        *_of_kinds(system, "periodic"),
        *(one.head for one in filter(_reads_clock, system.units)),
    ]


def _reads_clock(unit: RuleNode) -> bool:
    return mentions(unit.rule, ir.Now, ir.Random)


def about_marks_of_a_start(system: AnalysisGraph) -> Iterator[Question]:
    """Ask about tables that only timers, the clock or chance fill, and that a rule negates.

    As written, such a rule fires once after each start.  With a durable table, it fires only once.
    """
    told = system.downstream_collections(_of_kinds(system, "input", "channel"))
    timed = system.downstream_collections(_timed_sources(system))
    negated = {use.node for unit in system.units for use in unit.negatives}
    for node in _tables_to_keep(system):
        fills = [unit for unit in system.producers[node.id] if unit.op != "<-"]
        read = {use.node for unit in fills for use in unit.uses} - {node.id}
        is_timed = read & timed or any(map(_reads_clock, fills))
        if node.id in negated and is_timed and not read & told:
            line = assume_line_text("forgets", source_names(system, node.role, [node.id]))
            yield Question.between(
                "restart",
                f"no message fills {node.id}, and a rule negates it. Should a restart empty it?",
                node.collection.span,
                node.role,
                system.program(node.role),
                Answer("durable=True", "no: it keeps its rows, so no rule notices a restart"),
                Answer(line, "yes: the table is empty after each start"),
            )


def about_forgetful_tables(attempt: PlanAttempt) -> Iterator[Question | LedgerEntry]:
    """List each table that `forgets`, or object if a mechanism must keep its rows."""
    result = attempt.result.inference.system.nodes
    for id in sorted(attempt.channel_guarantees.stated.forgetful & result.keys()):
        if (table := result[id].collection).kind != "table":
            continue
        line = assume_line_text("forgets", [table.name])
        if not table.durable:
            reason = "it is empty after each start"
            yield LedgerEntry("table", id, "in memory", "stated", reason, line=line)
        else:
            text = f"{id} is stated to forget, but a log, a commit or a wait must keep its rows"
            if attempt.start.inference.system.nodes[id].collection.durable:
                text = f"{id} is stated to forget, but it is declared to be durable"
            yield Question("restart", text, table.span, f"remove `{line}`")
