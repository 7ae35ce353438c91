"""Asks whether the nodes of a role must agree on a table, and lists what is inferred instead."""

from collections.abc import Iterator, Sequence

from bloomish import ir
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.intent.channel_guarantees import (
    ChannelGuarantees,
    logged_arrivals_by_role,
)
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text, source_names
from bloomish.analysis.coordination.intent.replicated_tables import TableReplication
from bloomish.analysis.coordination.plan.coordination_plan import Insertion
from bloomish.analysis.coordination.plan.ledger import LOG, Answer, LedgerEntry, Question
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.plan_gaps import UNPROVED_COPIES
from bloomish.ir.walk import mentions
from bloomish.notation.printer_layout import INSERTED

FED_ALIKE = "each row that changes it goes to all nodes, so they hold copies"


def about_copies(
    guarantees: ChannelGuarantees, orders: Sequence[Insertion]
) -> Iterator[Question | LedgerEntry]:
    """Ask about the tables for which the answer would change one of these logs or queues.

    Tables that only timers fill, such as those of heartbeats, get a question of their own.
    """
    system = guarantees.system
    logs = logged_arrivals_by_role(orders)
    for role in dict.fromkeys(order.role for order in orders):
        copies = guarantees.replication_analysis(logs, role)
        entries = [entry for order in orders if order.role == role for entry in order.entries]
        logged = copies.touched_tables(role, logs.get(role, ()))
        groups: dict[tuple[bool, bool], list[TableReplication]] = {}
        for table in copies.touched_tables(role, entries):
            writers = (visit for visit, touch in copies.ways.touches[table.id] if touch.writes)
            if table.is_open:
                is_soft = all(map(copies.starts_at_a_timer, writers))
                groups.setdefault((table in logged, is_soft), []).append(table)
            elif (table.has_copies or table in logged) and table.spread and not table.stated:
                yield _inferred_copies(system, table)
        for (is_logged, _), tables in groups.items():
            yield _question(system, role, tables, is_logged)


def _inferred_copies(system: AnalysisGraph, table: TableReplication) -> LedgerEntry:
    names = source_names(system, table.role, [table.id])
    reason = FED_ALIKE if table.has_copies else "rules use it together with copies"
    line, otherwise = (assume_line_text(kind, names) for kind in ("copies", "varies"))
    return LedgerEntry(
        "table", table.id, LOG, "inferred", reason, table.role, line=line, otherwise=otherwise
    )


def _question(
    system: AnalysisGraph, role: str, tables: Sequence[TableReplication], is_logged: bool
) -> Question:
    size = system.sizes[role]
    names = source_names(system, role, (table.id for table in tables))
    differ = "each takes the rows in its own order, so they may differ for good"
    if all(table.lead for table in tables):
        lead = "the node that gets a key first" if tables[0].lead == role else tables[0].lead
        differ = f"each follows the order of {lead}"
    copies = Answer(
        assume_line_text("copies", names),
        f"one log: {3 * size - 1} messages per operation, and {size // 2 + 1} of the {size} nodes "
        "must be up",
    )
    varies = Answer(
        assume_line_text("varies", names),
        f"a queue at each node: no node waits for another; {differ}",
    )
    first = tables[0]
    why = first.spread or (first.rivalry.why if first.rivalry else "")
    return Question.between(
        "copies",
        f"must the nodes of {role} agree on {', '.join(names)}, since {why}?",
        system.nodes[first.id].collection.span,
        role,
        system.program(role),
        *((copies, varies) if is_logged else (varies, copies)),
    )


def unproved_copies(attempt: PlanAttempt, logs: Sequence[Insertion]) -> Iterator[str]:
    """Yield a warning for the copies that all commands reach, if they may differ all the same.

    No proof covers a command that names its replicas.  The audit checks that each copy applies it.
    The names are tested where a command leaves the log, or where it reaches the user's rules.
    """
    system = attempt.result.inference.system
    decided = {*attempt.result.inference.known.lineage.decided_logs}
    by_logs = logged_arrivals_by_role(logs)
    addressed = system.downstream_collections(
        unit.head
        for unit in system.units
        if unit.rule.origin.startswith(INSERTED) and unit.role in by_logs
        if not decided.isdisjoint(use.node for use in unit.uses)
        or any(not reader.rule.origin for reader in system.readers[unit.head])
        if any(mentions(test, ir.Here) for test in unit.conditions)
    )
    doubted = {one.collection for one in attempt.result.report.verdicts if one.own} - {*addressed}
    for log in logs:
        copies = attempt.channel_guarantees.replication_analysis(by_logs, log.role)
        tables = copies.touched_tables(log.role, log.entries)
        if names := ", ".join(one.id for one in tables if one.has_copies and one.id in doubted):
            yield (
                f"{UNPROVED_COPIES}{names}: let "
                'only commands and facts decide them, or write `assume("varies", ...)`'
            )
