"""The rules behind a log: the rules that its commands reach, and all rules that feed them."""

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
        rule_node.id
        for rule_node in system.units
        if rule_node.role == role and system.nodes[rule_node.head].kind not in MONITORS
        if not any(is_in_module(rule_node.rule.head, scope) for scope in scopes)
    }
    found: dict[int, RuleNode] = {}
    queue = list(commands)
    for node in queue:
        for rule_node in system.readers[node]:
            if rule_node.id in own and rule_node.id not in found:
                found[rule_node.id] = rule_node
                queue += [rule_node.head] * (rule_node.op != "<~")
    queue += (body_atom.node for rule_node in found.values() for body_atom in rule_node.uses)
    for node in queue:
        for rule_node in system.producers[node]:
            if rule_node.id in own and rule_node.id not in found and rule_node.op != "<~":
                found[rule_node.id] = rule_node
                queue += (body_atom.node for body_atom in rule_node.uses)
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
    units = {rule_node.id: rule_node for rule_node in effect_rules(after, role)}
    logs = (log for log in after.known.lineage.decided_logs if system.nodes[log].role == role)
    reached = system.downstream_collections(
        logs, lambda rule_node: rule_node.id in units and rule_node.op != "<~"
    )
    return [
        rule_node
        for rule_node in units.values()
        if may_delay_effects(after, rule_node)
        and any(body_atom.node in reached for body_atom in rule_node.uses)
    ]


def may_delay_effects(after: Inference, rule_node: RuleNode) -> bool:
    """Return whether a rule can delay a command's effects beyond the next tick.

    A rule that the command triggers directly, and that writes a table, causes no such delay.
    """
    at_once = (
        after.known.lineage.is_event_triggered(rule_node)
        and after.system.nodes[rule_node.head].persisted
    )
    return rule_node.op in STAGED and not at_once


def effect_rules(after: Inference, role: str) -> list[RuleNode]:
    """Return the rules of a role through which a command may take effect.

    Handing a row to an embedded protocol is not an effect that a later command could see.  A
    protocol's own rule is included only if it fills a view, because that view may show the commands
    that the protocol's log delivers.
    """
    nodes = after.system.nodes
    scopes = [guard.scope for guard in after.system.program(role).guards if guard.scope]
    return [
        rule_node
        for rule_node in after.system.units
        if rule_node.role == role and nodes[rule_node.head].kind not in MONITORS
        if (rule_node.op == "<=" and not nodes[rule_node.head].persisted)
        or not any(is_in_module(rule_node.rule.head, scope) for scope in scopes)
        if not _is_initialization_rule(after, rule_node)
    ]


def _is_initialization_rule(after: Inference, rule_node: RuleNode) -> bool:
    """Return whether a rule fills a table once, at the start, from constants.

    The tables that the rule negates must never lose a row, except when a snapshot of the log
    replaces the whole state.
    """
    nodes = after.system.nodes
    producers = after.system.producers
    return all(
        nodes[body_atom.node].kind in ("const", "roster") for body_atom in rule_node.positives
    ) and all(
        nodes[body_atom.node].persisted
        and not nodes[body_atom.node].lattices
        and all(
            other.op not in ("<-", "<+-")
            or any(other_use.node.endswith(".installed") for other_use in other.uses)
            for other in producers[body_atom.node]
        )
        for body_atom in rule_node.negatives
    )
