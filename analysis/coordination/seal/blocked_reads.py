"""Reads that a seal would leave without an answer.

A client asks how many likes a post has.  A seal would answer when all clients have promised never
to like again, and in a running application they never do.  So such a read goes through a log, which
answers with the rows so far.  The read gets a seal only if the program asks for the final answer:
by `final=True`, or by an input with which its clients say that they have finished.
"""

from __future__ import annotations

import networkx as nx

from bloomish.analysis.analysis_graph import AnalysisGraph
from bloomish.analysis.coordination.seal.stream_analysis import StreamAnalysis, Unsealable
from bloomish.analysis.mode_inference import Inference
from bloomish.analysis.result import Point


def would_wait_for_ever(inference: Inference, point: Point) -> bool:
    """Return whether a point is a read with a parameter, and a seal would wait for all clients."""
    system = inference.system
    survey = StreamAnalysis(inference)
    try:
        question = survey.waiting_rule_for(point)
        for node in question.streams:
            survey.stream(node)
    except Unsealable:
        return False
    head = question.unit.head
    results = [system.nodes[id] for id in (head, *nx.descendants(system.digraph, head))]
    if not question.passing or any(node.collection.final or node.persisted for node in results):
        return False
    askers = {kind for use in question.passing for kind in _source_kinds(system, use.node)}
    if "input" not in askers and not any(node.kind == "channel" for node in results):
        # The answer does not go back to whoever asked.  An example is the checkout of a cart.
        return False
    return any(
        end.inputs
        and not any(
            assumption.kind == "ends" for assumption in system.program(end.role).assumptions
        )
        for stream in survey.streams.values()
        for end in stream.ends
    )


def _source_kinds(system: AnalysisGraph, node: str) -> set[str]:
    """Return the kinds of the collections that feed a collection, without crossing a channel."""
    queue = [node]
    for id in queue:
        if system.nodes[id].kind != "channel":
            read = (use.node for unit in system.producers[id] for use in unit.positives)
            queue += [source for source in dict.fromkeys(read) if source not in queue]
    return {system.nodes[id].kind for id in queue}
