"""Answers questions about a recorded run: it finds the node and the tick that are meant."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import islice

from bloomish.checks.ephemeral_collections import ephemeral_collections
from bloomish.ir.errors import BloomishError
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.why.backward_matching import SourceRules
from bloomish.runtime.inspect.why.call_dry_run import CallState
from bloomish.runtime.inspect.why.explanation_builder import RowExplainer
from bloomish.runtime.inspect.why.explanation_tree import ExplanationNode
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.question_parsing import (
    UnknownCollection,
    WhyAnswer,
    WhyQuestion,
    answer_question,
    parse_question,
)
from bloomish.runtime.inspect.why.service_trace import ReplicaHistory, ServiceTick
from bloomish.runtime.inspect.why.trace_states import RunStates
from bloomish.runtime.trace.trace import Record


class TracedRun:
    """A trace, with the program of each node."""

    def __init__(
        self,
        records: Iterable[Record],
        programs: Mapping[str, Compiled],
        rosters: Mapping[str, Sequence[str]],
        seed: int,
    ) -> None:
        self._programs = programs
        made = {id(compiled.program): compiled for compiled in programs.values()}
        rules = {
            key: SourceRules(compiled.program, compiled.externals, rosters, seed)
            for key, compiled in made.items()
        }
        self.history = RunStates(
            records, {name: rules[id(compiled.program)] for name, compiled in programs.items()}
        )
        self.explainer = RowExplainer()

    @cached_property
    def ticks_by_node(self) -> dict[str, Sequence[DerivableState]]:
        """The ticks of each node that has ticks.  A service's ticks use the rules as written."""
        found: dict[str, Sequence[DerivableState]] = {}
        services: dict[SourceRules, tuple[SourceRules, list[ReplicaHistory]]] = {}
        for node, timeline in self.history.nodes.items():
            found[node] = timeline.ticks
            service = timeline.rules.program.service
            if service is not None and service.source is not None:
                if timeline.rules not in services:
                    written = SourceRules(service.source, self._programs[node].externals)
                    services[timeline.rules] = written, []
                written, replicas = services[timeline.rules]
                replicas.append(ReplicaHistory(timeline, written, replicas))
                found[node] = replicas[-1].ticks
        return {node: ticks for node, ticks in found.items() if ticks}

    def why(self, text: str, node: str = "", tick: int | None = None) -> WhyAnswer:
        """Explain a row at the last tick that has it.

        If no tick has the row, explain why it is missing.
        """
        return self._answer(text, node, tick, ever=True)

    def why_not(self, text: str, node: str = "", tick: int | None = None) -> WhyAnswer:
        """Explain why a row is missing at the end, or why an event never happened."""
        return self._answer(text, node, tick, ever=False)

    def why_at_time(
        self, node: str, time: float, name: str, row: Row | None
    ) -> Sequence[ExplanationNode]:
        """Explain a row that a node got at `time`.  If `row` is None, say why `name` was empty."""
        ticks = [tick for tick in self.history.nodes[node].ticks if tick.record.time <= time]
        if row is None:
            anything = WhyQuestion(name, ticks[-1].rules.wildcard_pattern(name))
            return self._answer_at_node(anything, ticks, search=True, ever=False).steps
        having = (
            tick for tick in ticks if tick.record.time == time and tick.first_row(name, row) == row
        )
        return [self.explainer.explain_row(tick, name, row) for tick in islice(having, 1)]

    def _answer(self, text: str, node: str, tick: int | None, ever: bool) -> WhyAnswer:
        answers = []
        for asked, states in self._questions_by_node(text, node, tick):
            answers.append(self._answer_at_node(asked, states, tick is None, ever))
            if answers[-1].holds in (ever, None):
                return answers[-1]
        return answers[0]

    def _answer_at_node(
        self, asked: WhyQuestion, states: Sequence[DerivableState], search: bool, ever: bool
    ) -> WhyAnswer:
        """Answer for the last state of a node.  With `search`, look in earlier states, too."""
        last = states[-1]
        if asked.call is not None:
            made = (
                (call for call in _replica_calls(states) if (call.name, call.args) == asked.call)
                if search
                else ()
            )
            return answer_question(asked, [next(iter(made), last)], self.explainer)
        is_event = asked.name in ephemeral_collections(last.rules.program)
        if search and (ever or is_event):
            for state in reversed(states):
                if state.first_row(asked.name, asked.pattern) is not None:
                    return answer_question(asked, [state], self.explainer)
        return answer_question(asked, states if search and is_event else [last], self.explainer)

    def _questions_by_node(
        self, text: str, node: str, tick: int | None
    ) -> list[tuple[WhyQuestion, Sequence[DerivableState]]]:
        """Return the question for each node that it may be about, with the ticks up to `tick`."""
        nodes = [
            address
            for address in self.ticks_by_node
            if node in ("", address, address.rpartition("-")[0])
        ]
        if not nodes:
            known = ", ".join(self.ticks_by_node) or "none"
            raise BloomishError(f"the trace has no ticks of {node or 'any node'}; it has: {known}")
        found = []
        unknown = []
        for name in nodes:
            states = self.ticks_by_node[name]
            try:
                asked = parse_question(text, states[-1].rules)
            except UnknownCollection as error:
                unknown.append(error)
                continue
            is_channel = asked.name and states[-1].rules.kind(asked.name) == "channel"
            if is_channel and not node and asked.pattern[0] in self.ticks_by_node.keys() - {name}:
                continue
            ends = [end for end, state in enumerate(states, start=1) if tick in (None, state.tick)]
            found += [(asked, states[:end]) for end in ends[-1:]]
        if not found and (len(unknown) == len(nodes) or tick is None):
            raise max(unknown, key=lambda error: error.has_near_name)
        if not found:
            raise BloomishError(f"the trace has no tick {tick} of {node or 'such a node'}")
        return found


def _replica_calls(states: Sequence[DerivableState]) -> Iterator[CallState]:
    """Yield the calls that a replica ran, the latest first, and then the calls that never ran."""
    last = states[-1]
    assert isinstance(last, ServiceTick)
    for state in reversed(last.replica.ticks):
        yield from state.calls
    for replica in last.replica.replicas:
        yield from reversed(replica.client_calls.values())
