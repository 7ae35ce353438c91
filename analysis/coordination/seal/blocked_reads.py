"""Reads that a seal would leave without an answer.

A client asks how many likes a post has.  A seal would answer when all clients have promised never
to like again, and in a running application they never do.  So such a read goes through a log, which
answers with the rows so far.  The read gets a seal only if the program asks for the final answer:
by `final=True`, or by an input with which its clients say that they have finished.

Nor is a write sealed only because it brings a lattice value, such as a vector clock.
"""

from __future__ import annotations

from collections.abc import Sequence

import networkx as nx

from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.seal.stream_producers import (
    StreamAnalysis,
    Unsealable,
    WaitingRule,
)
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, CollectionNode
from bloomish.analysis.monotonicity_inference import Inference


def would_wait_for_ever(inference: Inference, point: Point, has_stored_seal: bool) -> bool:
    """Return whether a point handles one request, and a seal would wait for all clients.

    A write keeps the seal that a store has, because that seal may hold rows.
    """
    system = inference.system
    survey = StreamAnalysis(inference)
    try:
        question = survey.waiting_rule_for(point)
        for node in question.streams:
            survey.analyse_stream(node)
    except Unsealable:
        return False
    head = question.unit.head
    results = [system.nodes[id] for id in (head, *nx.descendants(system.digraph, head))]
    if any(node.collection.final for node in results):
        return False
    is_write = not has_stored_seal and _reads_single_rows(system, question)
    if not (is_write or _is_read(system, question, results)):
        return False
    return any(
        end.inputs
        and not any(
            assumption.kind == "ends" for assumption in system.program(end.role).assumptions
        )
        for stream in survey.streams.values()
        for end in stream.ends
    )


def _is_read(
    system: AnalysisGraph, question: WaitingRule, results: Sequence[CollectionNode]
) -> bool:
    """Return whether a rule answers a request, and its answer goes back to whoever asked.

    The checkout of a cart is no such read.
    """
    if not question.passing or any(node.persisted for node in results):
        return False
    askers = {
        kind for body_atom in question.passing for kind in _source_kinds(system, body_atom.node)
    }
    return "input" in askers or any(node.kind == "channel" for node in results)


def _reads_single_rows(system: AnalysisGraph, question: WaitingRule) -> bool:
    """Return whether a rule only uses the lattice value of each arriving row, and combines none.

    An example is a write that brings its vector clock.  No later row adds to that clock.
    """
    rules = (question.unit, *question.rules.values())
    if any(rule_node.aggregates or rule_node.negatives for rule_node in rules):
        return False
    between = (
        system.nodes[rule_node.head] for rule_node in rules if rule_node is not question.unit
    )
    streams = [system.nodes[id] for id in question.streams]
    return not any(node.persisted for node in between) and all(
        node.kind in ("input", "channel") and node.lattices for node in streams
    )


def _source_kinds(system: AnalysisGraph, node: str) -> set[str]:
    """Return the kinds of the collections that feed a collection, without crossing a channel."""
    queue = [node]
    for id in queue:
        if system.nodes[id].kind != "channel":
            read = (
                body_atom.node
                for rule_node in system.producers[id]
                for body_atom in rule_node.positives
            )
            queue += [source for source in dict.fromkeys(read) if source not in queue]
    return {system.nodes[id].kind for id in queue}
