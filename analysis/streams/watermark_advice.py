"""What `check` says about the flagged rules of a program with a watermark."""

from collections.abc import Mapping
from functools import lru_cache

from bloomish import ir
from bloomish.analysis.streams.order_dependent_rules import order_dependent_rules
from bloomish.analysis.streams.stream_graph import StreamGraph
from bloomish.analysis.streams.watermark_insertion import watermarked_columns, with_watermarks
from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.ir.inserted_waits import inserted_paths
from bloomish.ir.python_references import Externals
from bloomish.notation.cluster import CompiledCluster

WAITS = (
    "run it coordinated: the rule then emits each window once, when the watermarks of all "
    "producers have passed that window"
)
IN_ORDER = "run it coordinated: the rule then gets its rows one by one, in the order of time"
CANNOT = "a plan cannot make the rule wait for its windows"


def watermark_advice(roles: tuple[ir.Role, ...]) -> Mapping[tuple[str, str], str]:
    """Map `(role, rule)` to a text that says that the rule will wait, or why it cannot."""
    # Test this first: to look up the cache, Python hashes all rules, also those of protocols.
    if any(inserted_paths(role.program) for role in roles):
        return {}
    if not any(declared_watermarks(role.program) for role in roles):
        return {}
    return _compute_advice(roles)


@lru_cache(4)
def _compute_advice(roles: tuple[ir.Role, ...]) -> Mapping[tuple[str, str], str]:
    deployed = CompiledCluster(ir.Deployment("", roles), {role.name: Externals() for role in roles})
    flow = StreamGraph(deployed.deployment)
    stream = flow.downstream_collections(column.of for column in watermarked_columns(flow))
    ordered = [*dict.fromkeys(rule_node.role for rule_node in order_dependent_rules(flow, stream))]
    waiting = with_watermarks(deployed, ordered=ordered)
    assert waiting is not None
    found = {rule_node: IN_ORDER for queue in waiting.queues for rule_node in queue.rules}
    found |= {wait.stated: WAITS for wait in waiting.waits}
    found |= {rule_node: f"{CANNOT}: {why}" for rule_node, why in waiting.hindrances.items()}
    return {(rule_node.role, rule_node.rule.name): text for rule_node, text in found.items()}
