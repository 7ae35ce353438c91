"""Inputs that change only the node that got them.

Suppose that three nodes run a program that sells seats, and no rule sends anything.  Then each node
sells each seat.  The order of arrival is not the cause, so a log does not help and no verdict shows
the mistake.
"""

from collections.abc import Iterator, Mapping

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.properties.seal_contracts import is_in_module
from bloomish.checks.snapshot_coverage import ORDERED, SEEN


def local_input_warnings(system: AnalysisGraph, replicas: Mapping[str, int]) -> Iterator[str]:
    """Yield a warning for each replicated role whose inputs change only the node that got them."""
    for role in system.roles:
        if replicas.get(role, 1) < 2:
            continue
        lines = system.program(role).intents
        varying = {name for line in lines if line.kind == "varies" for name in line.collections}
        changed = {
            node.collection.name: own
            for node in system.nodes.values()
            if node.role == role and node.kind == "input" and not _is_in_protocol(system, node.id)
            if not system.is_inserted_for_wait(node.id)
            if (
                own := [
                    table
                    for table in _locally_changed_tables(system, node.id)
                    if table not in varying
                ]
            )
        }
        if changed:
            names = dict.fromkeys(table for own in changed.values() for table in own)
            tables = ", ".join(names)
            changes = "changes" if len(changed) == 1 else "change"
            yield (
                f"the replicas of {role} hold different rows in {tables}: "
                f"{', '.join(changed)} {changes} only the node that got the row\n"
                "  help: for one state on all replicas, write a `Service`, or send the rows to "
                f'all nodes. If each node has rows of its own, write `assume("varies", {tables})`'
            )


def _locally_changed_tables(system: AnalysisGraph, input: str) -> list[str]:
    """Return the tables that an input changes, or [] if it changes any table through a message."""
    queue = [(id, False) for id in (input, *_log_delivery_collections(system, input))]
    seen = set(queue)
    for id, sent in queue:
        for rule_node in system.readers[id]:
            if id == input and _submitted_command_label(rule_node).endswith("@"):
                continue  # the log delivers this row to the same node only
            if rule_node.rule.head.endswith(".part") and _is_in_protocol(system, rule_node.head):
                continue  # the rule only saves rows in a snapshot
            step = (rule_node.head, sent or rule_node.op == "<~")
            if step not in seen:
                seen.add(step)
                queue.append(step)
    tables = [
        (system.nodes[id], sent)
        for id, sent in queue
        if system.nodes[id].persisted and not _is_in_protocol(system, id)
    ]
    if any(sent for _, sent in tables):
        return []
    own = [table for table, _ in tables if not table.collection.inserted_by]
    if delivered := [*_ordered_collections(system, input)]:
        # A queue also leads to the tables that only its other entries change.
        reached = system.downstream_collections(delivered)
        own = [table for table in own if table.id in reached]
    return [table.collection.name for table in own if not _is_one_tick_table(system, table.id)]


def _is_one_tick_table(system: AnalysisGraph, table: str) -> bool:
    """Return whether a table only holds a request for one tick: `asked(x) <- asked(x)`."""
    return any(
        rule_node.op == "<-"
        and rule_node.body == (ir.Atom(rule_node.rule.head, rule_node.uses[0].atom.args),)
        for rule_node in system.producers[table]
        if rule_node.uses
    )


def _ordered_collections(system: AnalysisGraph, input: str) -> Iterator[str]:
    """Yield the collections from which the rules get an input's rows, behind a queue or a log."""
    node = system.nodes[input]
    ending = ORDERED + node.collection.name.replace(".", "_")
    for other in system.nodes.values():
        if other.role == node.role and other.collection.name.endswith(ending):
            yield other.id


def _log_delivery_collections(system: AnalysisGraph, input: str) -> Iterator[str]:
    """Yield the collections in which an inserted log delivers the rows of an input.

    If the log also delivers the rows to the other replicas, the whole log counts as their source.
    """
    node = system.nodes[input]
    flat = node.collection.name.replace(".", "_")
    for rule_node in system.readers[input]:
        if _submitted_command_label(rule_node).endswith("@") and _is_in_protocol(
            system, rule_node.head
        ):
            path = rule_node.rule.head.rpartition(".")[0]
            for other in system.nodes.values():
                if other.role != node.role or other.kind != "scratch":
                    continue
                if other.collection.name == f"{path}{ORDERED}{flat}":
                    yield other.id
                elif other.collection.name == f"{path}{SEEN}{flat}":
                    yield system.collection_id(node.role, f"{path}.submit")


def _submitted_command_label(rule_node: RuleNode) -> str:
    """Return the label of the command that a rule submits to a log, or ""."""
    match rule_node.rule.args:
        case (ir.TupleExpr((ir.Const(str(label)), *_)),) if rule_node.rule.head.endswith(".submit"):
            return label
    return ""


def _is_in_protocol(system: AnalysisGraph, id: str) -> bool:
    node = system.nodes[id]
    guards = system.program(node.role).guards if node.role else ()
    return any(is_in_module(node.collection.name, guard.scope) for guard in guards)
