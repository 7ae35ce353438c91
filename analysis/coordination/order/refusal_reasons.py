"""Why a log cannot settle a point of order, in the user's terms."""

from collections.abc import Iterable, Sequence

from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.facts.log_placement import is_protocol_owned
from bloomish.analysis.coordination.order.agreed_time_and_random import is_polling_rule
from bloomish.analysis.coordination.order.downstream_rules import multi_tick_rules
from bloomish.analysis.coordination.order.multi_tick_commands import find_endless_rule
from bloomish.analysis.coordination.plan.coordination_plan import InsertionRefusal
from bloomish.analysis.dependency_graph_queries import RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import CONST


def log_refusal(
    point: Point,
    inference: Inference,
    goals: Sequence[RuleNode],
    uncut: str = "",
    left: str = "",
) -> InsertionRefusal:
    """Return the refusal of a log for a point.

    `goals` are the rules that need an order.  `uncut` is a collection whose rows always reach them
    unordered, because nothing can be inserted behind it; "" if there is none.  If a log was tried,
    `left` says what is still wrong behind that log.
    """
    why = _refusal_reason(point, inference, goals, uncut, left)
    return InsertionRefusal(point.id, point.rule, point.span, why)


def unsettled_point_message(point: Point) -> str:
    """Return the message that a point of order remains although a log was inserted."""
    return f"a log does not settle it: {point.why}"


def never_quiescent_message(rule: str) -> str:
    """Return why a log cannot wait for a rule."""
    return (
        f"{rule} goes on by itself after a message, perhaps without end, and the next "
        "message may arrive in between: let it act in the tick of the message"
    )


def _refusal_reason(
    point: Point, inference: Inference, goals: Sequence[RuleNode], uncut: str, left: str
) -> str:
    logs = inference.known.lineage.decided_logs
    if uncut and is_protocol_owned(inference.system, point.role, uncut):
        return f"it depends on {uncut}, and that belongs to a protocol with an order of its own"
    if uncut:
        return f"no log can be inserted between {uncut} and {point.rule}"
    if question := _clock_read_reason(inference, point):
        return (
            f"{question} at each node, and no order of messages makes the answers equal: ask once, "
            "where the message is sent, and send the answer with it"
        )
    if any(body_atom.node in logs for goal in goals for body_atom in goal.uses):
        return (
            "it reads a decided log as a whole, not one slot per tick: keep the number of the next "
            "slot in a table, and read only that slot"
        )
    if writer := _spontaneous_writer(inference, goals):
        table = inference.system.nodes[writer.head].collection.name
        return (
            f"{writer.rule.name} writes to {table} at a tick of the node's own, not when the log "
            f"delivers a command: state the rows that exist from the start as facts, "
            f"`{table} <= [...]`"
        )
    if left:
        return left
    if not any(map(inference.system.reads_messages, goals)):
        return "no channel and no input leads to it, so there are no messages to put in order"
    endless_rule = find_endless_rule(
        inference, multi_tick_rules(inference, point.role)
    )  # behind an earlier log
    return (
        never_quiescent_message(endless_rule.rule.name)
        if endless_rule
        else unsettled_point_message(point)
    )


def _clock_read_reason(inference: Inference, point: Point) -> str:
    """Describe a rule that feeds a point and reads a clock or chance, or return "".

    An example of the result is "p_1 asks for now()".

    A `now()` or `random()` that gets an agreed value does not count.
    """
    system = inference.system
    lineage = inference.known.lineage
    queue = system.units_of_rule(point.role, point.rule)
    seen = set[str]()
    for rule_node in queue:
        clocks = lineage.clock_expressions(rule_node)
        if not is_polling_rule(system, rule_node):
            clocks = tuple(clock for clock in clocks if clock == "tick_number()")
        if clocks:
            return f"{rule_node.rule.name} asks for {clocks[0]}"
        for node in dict.fromkeys(
            body_atom.node for body_atom in rule_node.uses if body_atom.node not in seen
        ):
            seen.add(node)
            if system.nodes[node].kind not in ("channel", "input"):
                queue += (maker for maker in system.producers[node] if maker.role == point.role)
    return ""


def _spontaneous_writer(inference: Inference, goals: Iterable[RuleNode]) -> RuleNode | None:
    """Return a rule that changes a table without any message, or None.

    Only the tables on which the `goals` depend are considered.
    """
    system = inference.system
    modes = inference.modes
    for goal in goals:
        cycle = system.strong_components[system.component[goal.head]]
        local = (
            body_atom.node
            for body_atom in goal.uses
            if body_atom.node not in system.asynchronous_collections
        )
        read = sorted(node for node in local if modes[node] is not CONST)
        for node_id in (*sorted(cycle), *read):
            for rule_node in system.producers[node_id]:
                if (
                    rule_node.role == goal.role
                    and rule_node.op in ("<+", "<+-")
                    and rule_node.positives
                ):
                    if not any(
                        body_atom.node in system.asynchronous_collections
                        for body_atom in rule_node.positives
                    ):
                        return rule_node
    return None
