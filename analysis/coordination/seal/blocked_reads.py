"""Rules that a seal would leave without an answer, because nobody means to end their input.

A client asks how many likes a post has.  A seal would answer when all clients have promised never
to like again, and in a running application they never do.  So such a read gets an order, which
answers with the rows so far.  A *read* changes no table at its node, and its answer returns to the
asker.  It gets a seal only if the program asks for one, by `final=True` or by a line.

Nor is a rule sealed if its input is stated to be endless, or only because a write brings a lattice
value, such as a vector clock.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property

import networkx as nx

from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanRequest
from bloomish.analysis.coordination.facts.same_tick_joins import messages_separated_by_log
from bloomish.analysis.coordination.seal.seal_granularity import (
    choose_partition_columns,
    ending_columns,
    written_end_keys,
)
from bloomish.analysis.coordination.seal.stream_producers import (
    Stream,
    StreamAnalysis,
    Unsealable,
    WaitingRule,
)
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, CollectionNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import CONST, EVENT
from bloomish.analysis.points_of_order import PointKind
from bloomish.ir.seal_ends import is_inserted_end

QUESTIONS = (PointKind.LATCH.value, PointKind.EXPORT.value, PointKind.FINAL_OUTPUT.value)
"""Kinds of points that ask whether all rows have come."""
SEALABLE = (*QUESTIONS, PointKind.PARTIAL_TOTAL.value)


def would_wait_for_ever(inference: Inference, point: Point, request: PlanRequest) -> bool:
    """Return whether a point gets no seal, because that seal would wait for all clients.

    A write keeps the seal that a store has, because that seal may hold rows.
    """
    wait = wait_of(inference, point)
    if wait is None or wait.is_final:
        return False
    is_write = not request.kept.has_seal and wait.reads_single_rows
    if request.seals_reads:
        return (is_write or wait.is_plain_read) and wait.has_role_without_end
    is_spared = is_write and wait.has_role_without_end and bool(wait.undeclared_inputs)
    return is_spared or wait.takes_rows_so_far


def wait_of(inference: Inference, point: Point, is_whole: bool = False) -> Wait | None:
    """Return what a point would wait for if it alone were sealed, or None if it cannot be."""
    survey = StreamAnalysis(inference)
    try:
        question = survey.waiting_rule_for(point, is_whole)
        for node in question.streams:
            survey.analyse_stream(node)
    except Unsealable:
        return None
    with suppress(Unsealable):  # an earlier seal may yet get larger parts
        choose_partition_columns(survey, [question], keeps_declared_ends=True)
    return Wait(survey, question)


@dataclass
class Wait:
    """A rule that waits for a seal, and whether its author means that."""

    survey: StreamAnalysis
    question: WaitingRule

    @property
    def system(self) -> AnalysisGraph:
        return self.survey.system

    @cached_property
    def _results(self) -> list[CollectionNode]:
        ids = self.system.downstream_collections([self.question.unit.head])
        return [self.system.nodes[id] for id in ids]

    @cached_property
    def _local_results(self) -> list[CollectionNode]:
        """The results at the rule's own node, and the channels on which they leave it."""
        sent = {node.id for node in self._results if node.kind == "channel"}
        ids = self.system.downstream_collections(
            [self.question.unit.head],
            lambda reader: sent.isdisjoint(use.node for use in reader.uses),
        )
        return [self.system.nodes[id] for id in sorted(ids)]

    @property
    def results(self) -> tuple[str, ...]:
        return tuple(node.id for node in self._local_results)

    @property
    def is_final(self) -> bool:
        """Whether a final output depends on the rule."""
        return any(node.collection.final for node in self._results)

    @property
    def takes_rows_so_far(self) -> bool:
        """Whether the rule gets an order in place of the seal."""
        if self.is_final or self.question.sealed:  # no order can take the rows of a seal
            return False
        if self.endless_inputs:
            return True
        is_parted = messages_separated_by_log(self.survey.inference, self.question.unit)
        is_read = self.is_plain_read or (self.is_read and not (self.has_cycle or is_parted))
        return is_read and bool(self.undeclared_inputs)

    # ------------------------------------------------------------------ the end

    def _inputs_before(self, ids: Iterable[str]) -> list[CollectionNode]:
        graph = self.system.digraph
        before = {other for id in ids for other in (id, *nx.ancestors(graph, id))}
        nodes = (node for id, node in self.system.nodes.items() if id in before)
        return [node for node in nodes if node.kind == "input"]

    def _is_stated(self, kind: str, node: CollectionNode) -> bool:
        lines = (line for line in self.system.program(node.role).intents if line.kind == kind)
        return any(node.collection.name in line.collections for line in lines)

    @cached_property
    def endless_inputs(self) -> list[CollectionNode]:
        """The inputs of the rule that are stated to be endless."""
        inputs = self._inputs_before(use.node for use in self.question.unit.uses)
        return [node for node in inputs if self._is_stated("endless", node)]

    @cached_property
    def undeclared_inputs(self) -> list[CollectionNode]:
        """The inputs for whose end the rule would wait, although no line says that they end."""
        inputs: list[CollectionNode] = []
        sealed = [*self.question.sealed]
        for stream in self._streams():
            for end in stream.ends:
                sealed += end.sealed
                key = {column.name for column in ending_columns(stream, end)}
                if key not in written_end_keys(self.system.program(end.role)):
                    inputs += (self.system.nodes[id] for id in end.inputs)
        earlier = self._inputs_before(self.survey.contracts.by_rows[id].complete for id in sealed)
        roles = {node.role for node in earlier if is_inserted_end(node.collection)}
        inputs += (node for node in self._inputs_before(sealed) if node.role in roles)
        return [
            node
            for node in {node.id: node for node in inputs}.values()
            if not (is_inserted_end(node.collection) or self._is_stated("finite", node))
        ]

    @property
    def has_declared_inputs(self) -> bool:
        """Whether clients feed the rule, and lines say that all these inputs end."""
        is_fed = any(end.inputs for stream in self._streams() for end in stream.ends)
        return is_fed and not (self.undeclared_inputs or self.endless_inputs)

    @property
    def has_declared_rows(self) -> bool:
        """The same, for the inputs other than those that bring the rule's event."""
        asking = {node.id for node in self._inputs_before(self.events)}
        ends = (end for stream in self._streams() for end in stream.ends)
        feeding = {id for end in ends for id in end.inputs} - asking
        is_open = any(one.id in feeding for one in (*self.undeclared_inputs, *self.endless_inputs))
        return bool(feeding) and not is_open

    def _streams(self) -> Iterator[Stream]:
        """Yield the streams of the rule, and those behind them.  The survey may have others."""
        queue = [*self.question.streams]
        for id in queue:
            yield (stream := self.survey.streams[id])
            queue += {other for end in stream.ends for other in end.channels}.difference(queue)

    @property
    def has_cycle(self) -> bool:
        return any(stream.is_cycle for stream in self._streams())

    @property
    def has_role_without_end(self) -> bool:
        """Whether the clients of some role feed the rule, and have no input for any end."""
        return any(
            end.inputs
            and all(line.kind != "ends" for line in self.system.program(end.role).assumptions)
            for stream in self._streams()
            for end in stream.ends
        )

    # ------------------------------------------------------------------ the event

    @cached_property
    def events(self) -> list[str]:
        """The collections whose rows trigger the rule, and would wait with it.

        An aggregate may hide them: it takes an event together with rows that stay.
        """
        modes = self.survey.modes
        found = [use.node for use in self.question.passing]
        for unit in (self.question.unit, *self.question.rules.values()):
            if any(modes[use.node] not in (EVENT, CONST) for use in unit.uses):
                found += (use.node for use in unit.positives if modes[use.node] is EVENT)
        return [*dict.fromkeys(found)]

    @property
    def holds_an_event(self) -> bool:
        """Whether an event waits.  Behind a final output, it is only a part of a batch."""
        return bool(self.events) and not (self.is_final or self.has_cycle)

    @property
    def has_grouping_request(self) -> bool:
        """Whether the rule itself makes a total for each row of its event."""
        unit = self.question.unit
        return self.holds_an_event and any(
            self.survey.is_grouping_request(unit, use) for use in unit.uses
        )

    @cached_property
    def whole(self) -> Wait:
        """The wait after which no table gives a held event a further result, or else this one."""
        if not self.holds_an_event:
            return self
        whole = wait_of(self.survey.inference, self.question.point, is_whole=True)
        return whole if whole and not whole.has_cycle else self

    @property
    def joins_later_rows(self) -> bool:
        """Whether `whole` waits for more streams."""
        return self.whole.question.streams.keys() != self.question.streams.keys()

    @property
    def is_read(self) -> bool:
        """Whether the rule answers a request, and changes no table before the answer leaves."""
        system = self.system
        sent = {node.id for node in self._results if node.kind == "channel"}
        if not self.events or any(node.persisted for node in self._local_results):
            return False
        if not any(node.persisted for node in self._results) and (sent or self._is_asked_here):
            return True
        askers = {node.role for node in self._inputs_before(self.events)}
        return any(reader.role in askers for id in sent for reader in system.readers[id])

    @property
    def _is_asked_here(self) -> bool:
        return any("input" in _source_kinds(self.system, id) for id in self.events)

    @property
    def is_plain_read(self) -> bool:
        """Whether a read names its request outside any aggregate, and nobody stores its answer."""
        if any(node.persisted for node in self._results):
            return False
        requests = self.question.passing
        return any("input" in _source_kinds(self.system, use.node) for use in requests) or (
            bool(requests) and any(node.kind == "channel" for node in self._results)
        )

    @property
    def reads_single_rows(self) -> bool:
        """Whether the rule only uses the lattice value of each arriving row, and combines none.

        An example is a write that brings its vector clock.  No later row adds to that clock.
        """
        question = self.question
        nodes = self.system.nodes
        rules = (question.unit, *question.rules.values())
        if any(unit.aggregates or unit.negatives for unit in rules):
            return False
        between = (nodes[unit.head] for unit in rules if unit is not question.unit)
        return not any(node.persisted for node in between) and all(
            nodes[id].kind in ("input", "channel") and nodes[id].lattices for id in question.streams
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
