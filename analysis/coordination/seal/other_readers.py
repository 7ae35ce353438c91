"""What goes on beside a seal, for the rules that do not wait for it.

A seal keeps its rows, and sends them again if some are missing.  A rule that takes each row as an
event must see neither.  So such a rule keeps its own channel, and the seal gets a copy of each row.

The same holds for the views between a stream and a waiting rule.  A table gets a copy only if a
read needs it, because the read's order must take the table's rows, too.
"""

from collections.abc import Iterable, Iterator, Sequence

from bloomish.analysis.coordination.seal.stream_producers import StreamAnalysis, WaitingRule
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_modes import EVENT


def rules_with_all_rows(
    survey: StreamAnalysis, questions: Sequence[WaitingRule], node: str
) -> Iterator[RuleNode]:
    """Yield the rules that need all rows of a stream: questions, and rules that feed them."""
    for question in questions:
        if node in question.streams:
            yield question.unit
            yield from question.rules.values()
        elif any(body_atom.node == node for body_atom in question.passing):
            yield question.unit  # the module keeps the rows of the asking event
    for other, stream in survey.streams.items():
        for end in stream.ends:
            if node in end.channels or (node == other and stream.is_cycle):
                yield from end.rules


def collections_read_by(system: AnalysisGraph, rules: Iterable[RuleNode]) -> list[str]:
    """Return the collections on which some rules depend, without crossing a channel."""
    queue = [use.node for unit in rules for use in unit.uses]
    for id in queue:
        if system.nodes[id].kind != "channel":
            read = {use.node for unit in system.producers[id] for use in unit.uses}
            queue += read.difference(queue)
    return queue


def collections_beside(
    survey: StreamAnalysis, questions: Sequence[WaitingRule], reads: Iterable[RuleNode] = ()
) -> tuple[str, ...]:
    """Return the channels, views and tables that stay as they are, while the seal gets a copy.

    `reads` are the rules that get an order in place of a seal.
    """
    system = survey.system
    sealed = {id: {*rules_with_all_rows(survey, questions, id)} for id in survey.streams}
    behind: set[RuleNode] = set().union(*sealed.values())
    asking = {question.unit.head for question in questions}

    def is_between(unit: RuleNode) -> bool:
        return unit in behind and unit.op != "<~" and unit.head not in asking

    def is_view(unit: RuleNode) -> bool:
        return is_between(unit) and survey.modes[unit.head] is EVENT

    firsts = [unit for id in sealed for unit in sealed[id].intersection(system.readers[id])]
    between, views = (
        system.downstream_collections([unit.head for unit in firsts if test(unit)], test)
        for test in (is_between, is_view)
    )
    beside = {id for id in views if system.nodes[id].kind == "output"}
    beside |= between.intersection(collections_read_by(system, reads))
    channels = [id for id in sealed if system.nodes[id].kind == "channel"]
    while more := {
        id
        for id in (*channels, *views)
        if id not in beside
        for reader in system.readers[id]
        if reader not in sealed.get(id, behind) or reader.head in beside
    }:
        beside |= more
    return tuple(sorted(beside))
