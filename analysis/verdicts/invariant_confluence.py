"""Invariant confluence: do replicas that each keep an invariant still keep it after merging?

Each row of an `invariant` is a violation. If its rule looks at one growing row at a time, merging
is safe, because some replica already checked that row. If it joins two growing rows, or aggregates
over them, two valid states may merge into an invalid one. Examples are a unique name, or a balance
that must not fall below zero. A rule that demands a partner row with `notin` is safe unless
partners are deleted.

Source: Bailis et al., "Coordination Avoidance in Database Systems" (VLDB 2015), table 2.
"""

from collections import deque

from bloomish.analysis.check_result import Fix, Invariance
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import CONST

FIXES = (
    Fix("rewrite", "escrow: give each replica a share in advance that it may use up on its own"),
    Fix("consensus", "put the updates that can violate it into one log"),
)


def judge_invariants(inference: Inference) -> tuple[Invariance, ...]:
    """Judge every `invariant` of the system."""
    judged = []
    for id, node in inference.system.nodes.items():
        if node.kind == "invariant":
            why = _why_merge_may_violate(inference, id)
            judged.append(
                Invariance(
                    id,
                    node.role,
                    not why,
                    node.collection.span,
                    why or "merging two valid states gives a valid state",
                    FIXES if why else (),
                )
            )
    return tuple(judged)


def _why_merge_may_violate(inference: Inference, id: str) -> str:
    """Return why merging may violate an invariant, or ""."""
    for rule_node in inference.system.producers[id]:
        why = _why_rule_may_violate(inference, rule_node)
        if why:
            return why
    return ""


def _why_rule_may_violate(
    inference: Inference, rule_node: RuleNode, above: frozenset[int] = frozenset()
) -> str:
    """Return why merging may make the rule derive a violation, or "".

    The rules of the views that it reads count as its own.  `above` has those on the way here.
    """
    system = inference.system
    growing = [
        body_atom
        for body_atom in rule_node.positives
        if inference.modes[body_atom.node] is not CONST
    ]
    aggregates: list[str] = [aggregate.name for _, aggregate in rule_node.aggregates]
    for body_atom in rule_node.uses:
        aggregates += _aggregates_below(system, body_atom.node)
    if aggregates:
        return f"{aggregates[0]}() over all replicas may cross a limit that no replica crossed"
    if len(growing) > 1:
        names = " and ".join(dict.fromkeys(body_atom.atom.collection for body_atom in growing))
        return f"merging brings together rows of {names} that no replica had together"
    for body_atom in rule_node.negatives:
        if name := _shrinking_dependency(inference, body_atom.node):
            return f"one replica may delete a row of {name} that a row of another replica refers to"
    views = (body_atom.node for body_atom in growing if _is_view(system, body_atom.node))
    rules = (rule for id in views for rule in system.producers[id] if rule.id not in above)
    return next(
        filter(
            None, (_why_rule_may_violate(inference, other, above | {other.id}) for other in rules)
        ),
        "",
    )


def _is_view(system: AnalysisGraph, id: str) -> bool:
    return system.nodes[id].kind in ("scratch", "output") and not system.nodes[id].persisted


def _shrinking_dependency(inference: Inference, id: str) -> str:
    """Return the name of a collection that can lose a row, and on which `id` depends; or ""."""
    system = inference.system
    for node_id in system.upstream_collections([id], lambda node_id: _is_view(system, node_id)):
        units = system.producers[node_id]
        negated = (
            body_atom
            for rule_node in units
            if _is_view(system, node_id)
            for body_atom in rule_node.negatives
        )
        shrinks = any(inference.modes[body_atom.node] is not CONST for body_atom in negated)
        if shrinks or any(rule_node.op in ("<-", "<+-") for rule_node in units):
            return system.nodes[node_id].collection.name
    return ""


def _aggregates_below(system: AnalysisGraph, id: str) -> list[str]:
    """Return the names of the aggregates in the views below a collection."""
    names: list[str] = []
    seen = {id}
    queue = deque([id])
    while queue:
        node = queue.popleft()
        if system.nodes[node].kind not in ("scratch", "output"):
            continue
        for rule_node in system.producers[node]:
            names += [aggregate.name for _, aggregate in rule_node.aggregates]
            for body_atom in rule_node.uses:
                if body_atom.node not in seen:
                    seen.add(body_atom.node)
                    queue.append(body_atom.node)
    return names
