"""The rules behind a log: the rules that its commands reach, and all rules that feed them."""

from __future__ import annotations

from collections.abc import Iterable

from bloomish.analysis.dependency_graph_queries import MONITORS, STAGED, AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import SEQ
from bloomish.analysis.properties.seal_contracts import is_in_module


def rules_behind_log(system: AnalysisGraph, role: str, commands: Iterable[str]) -> list[RuleNode]:
    """Return the rules of a role that determine the effects of the collections `commands`.

    Checks and the rules of embedded protocols are left out.
    """
    scopes = [guard.scope for guard in system.program(role).guards if guard.scope]
    own = {
        unit.id
        for unit in system.units
        if unit.role == role and system.nodes[unit.head].kind not in MONITORS
        if not any(is_in_module(unit.rule.head, scope) for scope in scopes)
    }
    found: dict[int, RuleNode] = {}
    queue = list(commands)
    for node in queue:
        for unit in system.readers[node]:
            if unit.id in own and unit.id not in found:
                found[unit.id] = unit
                queue += [unit.head] * (unit.op != "<~")
    queue += (use.node for unit in found.values() for use in unit.uses)
    for node in queue:
        for unit in system.producers[node]:
            if unit.id in own and unit.id not in found and unit.op != "<~":
                found[unit.id] = unit
                queue += (use.node for use in unit.uses)
    return [found[id] for id in sorted(found)]


def log_determined_tables(inference: Inference, role: str) -> set[str]:
    """Return the tables of a role whose content depends only on the decided log."""
    return {
        collection.name
        for collection in inference.system.program(role).collections
        if collection.kind == "table"
        and inference.modes[inference.system.collection_id(role, collection.name)] is SEQ
    }


def multi_tick_rules(after: Inference, role: str) -> list[RuleNode]:
    """Return the rules by which a command may still change a role's state in later ticks."""
    system = after.system
    units = {unit.id: unit for unit in effect_rules(after, role)}
    logs = (log for log in after.known.lineage.decided_logs if system.nodes[log].role == role)
    reached = system.downstream_collections(logs, lambda unit: unit.id in units and unit.op != "<~")
    return [
        unit
        for unit in units.values()
        if may_delay_effects(after, unit) and any(use.node in reached for use in unit.uses)
    ]


def may_delay_effects(after: Inference, unit: RuleNode) -> bool:
    """Return whether a rule can delay a command's effects beyond the next tick.

    A rule that the command triggers directly, and that writes a table, causes no such delay.
    """
    at_once = (
        after.known.lineage.is_event_triggered(unit) and after.system.nodes[unit.head].persisted
    )
    return unit.op in STAGED and not at_once


def effect_rules(after: Inference, role: str) -> list[RuleNode]:
    """Return the rules of a role through which a command may take effect.

    Handing a row to an embedded protocol is not an effect that a later command could see.  A
    protocol's own rule is included only if it fills a view, because that view may show the commands
    that the protocol's log delivers.
    """
    nodes = after.system.nodes
    scopes = [guard.scope for guard in after.system.program(role).guards if guard.scope]
    return [
        unit
        for unit in after.system.units
        if unit.role == role and nodes[unit.head].kind not in MONITORS
        if (unit.op == "<=" and not nodes[unit.head].persisted)
        or not any(is_in_module(unit.rule.head, scope) for scope in scopes)
        if not _is_initialization_rule(after, unit)
    ]


def _is_initialization_rule(after: Inference, unit: RuleNode) -> bool:
    """Return whether a rule fills a table once, at the start, from constants.

    The tables that the rule negates must never lose a row, except when a snapshot of the log
    replaces the whole state.
    """
    nodes = after.system.nodes
    producers = after.system.producers
    return all(nodes[use.node].kind in ("const", "roster") for use in unit.positives) and all(
        nodes[use.node].persisted
        and not nodes[use.node].lattices
        and all(
            other.op not in ("<-", "<+-")
            or any(other_use.node.endswith(".installed") for other_use in other.uses)
            for other in producers[use.node]
        )
        for use in unit.negatives
    )
