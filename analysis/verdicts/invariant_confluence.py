"""Invariant confluence: do replicas that each keep an invariant still keep it after merging?

Each row of an `invariant` is a violation. If its rule looks at one growing row at a time, merging
is safe, because some replica already checked that row. If it joins two growing rows, or aggregates
over them, two valid states may merge into an invalid one. Examples are a unique name, or a balance
that must not fall below zero. A rule that demands a partner row with `notin` is safe unless
partners are deleted.

Source: Bailis et al., "Coordination Avoidance in Database Systems" (VLDB 2015), table 2.
"""

from __future__ import annotations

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
    for unit in inference.system.producers[id]:
        why = _why_rule_may_violate(inference, unit)
        if why:
            return why
    return ""


def _why_rule_may_violate(
    inference: Inference, unit: RuleNode, above: frozenset[int] = frozenset()
) -> str:
    """Return why merging may make the rule derive a violation, or "".

    The rules of the views that it reads count as its own.  `above` has those on the way here.
    """
    system = inference.system
    growing = [use for use in unit.positives if inference.modes[use.node] is not CONST]
    aggregates: list[str] = [aggregate.name for _, aggregate in unit.aggregates]
    for use in unit.uses:
        aggregates += _aggregates_below(system, use.node)
    if aggregates:
        return f"{aggregates[0]}() over all replicas may cross a limit that no replica crossed"
    if len(growing) > 1:
        names = " and ".join(dict.fromkeys(use.atom.collection for use in growing))
        return f"merging brings together rows of {names} that no replica had together"
    for use in unit.negatives:
        if name := _shrinking_dependency(inference, use.node):
            return f"one replica may delete a row of {name} that a row of another replica refers to"
    views = (use.node for use in growing if _is_view(system, use.node))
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
        negated = (use for unit in units if _is_view(system, node_id) for use in unit.negatives)
        shrinks = any(inference.modes[use.node] is not CONST for use in negated)
        if shrinks or any(unit.op in ("<-", "<+-") for unit in units):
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
        for unit in system.producers[node]:
            names += [aggregate.name for _, aggregate in unit.aggregates]
            for use in unit.uses:
                if use.node not in seen:
                    seen.add(use.node)
                    queue.append(use.node)
    return names
