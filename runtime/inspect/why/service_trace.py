"""A recorded run of a service, in the rules that its user wrote.

Only this file reads the protocol of services: it says which calls a tick ran.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import Any

from bloomish.ir.service_structure import MADE_SECRET, SERVING, part_name, result_input
from bloomish.programs.serving import records
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.why.backward_matching import RuleMatcher, SourceRules
from bloomish.runtime.inspect.why.call_dry_run import CallState
from bloomish.runtime.inspect.why.node_state import DerivableState, LostRow, Writer
from bloomish.runtime.inspect.why.row_patterns import OPEN, Pattern
from bloomish.runtime.inspect.why.trace_states import TickState, Timeline

_ADMITTED = part_name(SERVING, "admitted_call")
_EDITING = part_name(SERVING, "running_change")
_MARKS = (part_name(SERVING, "agreed"), part_name(SERVING, "answers"))
"""Each round of the log changes one of these tables, or a table of the service."""


class ReplicaHistory:
    """The ticks of one replica.

    `replicas` lists all replicas of the service, once they all exist.
    """

    def __init__(
        self, timeline: Timeline, rules: SourceRules, replicas: Sequence[ReplicaHistory]
    ) -> None:
        self.timeline = timeline
        self.rules = rules
        self.replicas = replicas
        self.ticks = [ServiceTick(self, tick) for tick in timeline.ticks]

    @cached_property
    def client_calls(self) -> dict[str, CallState]:
        """The operations that clients have called here, by id, each at its first arrival."""
        found: dict[str, CallState] = {}
        for state in self.ticks:
            for name, operation in self.rules.operations.items():
                label = result_input(name) if operation.kind == "task" else name
                if operation.kind != "query" and label in state.recorded.record.inserts:
                    rows: Iterable[Any] = state.protocol_rows(label)
                    for _, _, (id_, *options), *args in rows:
                        args += options[-1:] * operation.has_caller
                        found.setdefault(id_, CallState(state, name, tuple(args), id_))
        return found

    @cached_property
    def secrets(self) -> dict[str, str]:
        """The secrets that calls have read here, by id.  A trace lacks the key to compute them."""
        made = (state.recorded.record.events.get(MADE_SECRET, ()) for state in self.ticks)
        return {str(id_): str(secret) for rows in made for id_, secret in rows}

    def call(self, state: DerivableState, name: str, args: Row, id_: str, now: float) -> CallState:
        """Return a call that the log ran, with the tick at which a client made it."""
        schema = self.rules.schemas[name]  # a query with pages has two more arguments
        secret = next(
            (replica.secrets[id_] for replica in self.replicas if id_ in replica.secrets), ""
        )
        call = CallState(state, name, schema.row(args[: len(schema.types)]), id_, now, secret)
        asked = (
            replica.client_calls[id_].label
            for replica in self.replicas
            if id_ in replica.client_calls
        )
        is_timer = call.operation.kind == "timer"
        call.caller = next((f"called at {label}" for label in asked), "due" if is_timer else "")
        return call


class _ServiceTables:
    """The tables of the service, without those of the protocol."""

    def __init__(self, rules: SourceRules, tick: TickState) -> None:
        self._rules = rules
        self._tick = tick

    def has(self, name: str) -> bool:
        return self._rules.kind(name) == "table"

    def rows(self, name: str, pattern: Pattern) -> Iterable[Row]:
        return self._tick.source.rows(name, pattern)


class ServiceTick(DerivableState):
    """The tables of a replica at one tick."""

    has_past = True

    def __init__(self, replica: ReplicaHistory, tick: TickState) -> None:
        source = _ServiceTables(replica.rules, tick)
        super().__init__(replica.rules, source, tick.budget, tick.node, tick.now, tick.tick)
        self.replica = replica
        self.recorded = tick
        self.label = tick.label

    def protocol_rows(self, name: str) -> list[Row]:
        """Return the rows of a collection of the program that the replica runs."""
        return list(self.recorded.rows(name, self.recorded.rules.wildcard_pattern(name)))

    @cached_property
    def calls(self) -> list[CallState]:
        """The calls that this tick ran, or whose writes it applied."""
        later = self.recorded.timeline.ticks[self.recorded.index + 1 : self.recorded.index + 2]
        changed = {name for tick in later for name in (*tick.record.added, *tick.record.removed)}
        if changed.isdisjoint(_MARKS) and changed.isdisjoint(self.rules.schemas):
            return []
        replica = self.replica
        calls = []
        times: list[Any] = self.protocol_rows(part_name(SERVING, "logged.now"))
        rows: list[Any] = self.protocol_rows(part_name(SERVING, "running_call"))
        for (fields,) in rows:
            id_, name, args, *_ = fields
            if name in self.rules.operations:
                calls.append(replica.call(self, name, args, id_, times[0][0]))
        has_free_calls = _ADMITTED in self.recorded.rules.schemas
        admitted: list[Any] = self.protocol_rows(_ADMITTED) if has_free_calls else []
        for (fields,) in admitted:
            pending = records.Pending(*fields)
            asked = [
                peer.client_calls[pending.id]
                for peer in replica.replicas
                if pending.id in peer.client_calls
            ]
            for call in asked[:1]:
                calls.append(replica.call(self, call.name, call.args, pending.id, pending.time))
        return calls

    def _writers(self, name: str, *operators: Any) -> list[Writer]:
        rules = self.rules.writing_rules(name, *operators)
        return [
            (call, matcher)
            for call in self.calls
            for matcher in rules
            if matcher in call.own and call.failure_reason is None
        ]

    def state_when_added(self, name: str, row: Row) -> DerivableState:
        if not self.source.has(name):
            return self
        tick = self.recorded.state_when_added(name, row)
        assert isinstance(tick, TickState)
        return self.replica.ticks[tick.index]

    def previous_state(self, name: str) -> ServiceTick | None:
        index = self.recorded.index
        return self.replica.ticks[index - 1] if index and self.source.has(name) else None

    def possible_writers(self, name: str, row: Row) -> Iterable[Writer]:
        before = self.previous_state(name)
        return (
            super().possible_writers(name, row)
            if before is None
            else before._writers(name, "<+", "<+-")
        )

    def describe_origin(self, name: str, row: Row) -> str:
        if self.recorded.starts:
            return "read from the disk"
        before = self.previous_state(name)
        if before is not None and before._tick_edited_table(name):
            return "written by an operator, with `bloomish load` or `bloomish exec`"
        if before is not None and before._ran_another_version():
            return "written by another version; give `--program` the target that the run had"
        return "copied from another replica"

    def _tick_edited_table(self, table: str) -> bool:
        """Return whether this tick ran an edit of a table."""
        rows = self.protocol_rows(_EDITING) if _EDITING in self.recorded.rules.schemas else []
        return any(row[1] == table for row in rows)

    def _ran_another_version(self) -> bool:
        """Return whether this tick applied commands of rules that differ from the loaded ones."""
        ((loaded,),) = self.protocol_rows(part_name(SERVING, "version"))
        commands: list[Any] = self.protocol_rows(part_name(SERVING, "round_command"))
        return any(records.Command(*row).version != loaded for row, _ in commands)

    def candidate_writers(
        self, name: str, states: Sequence[DerivableState]
    ) -> Iterator[tuple[RuleMatcher, Sequence[DerivableState]]]:
        if not self.source.has(name):
            yield from super().candidate_writers(name, states)
            return
        ran = [call for state in self.replica.ticks[: self.recorded.index] for call in state.calls]
        for matcher in self.rules.writing_rules(name, "<+", "<+-"):
            yield matcher, [call for call in ran if matcher in call.own] or [self]

    def lost_rows(self, name: str, pattern: Pattern) -> Iterator[LostRow]:
        if not self.source.has(name):
            return
        for row, went in self.recorded.removed_rows(name, pattern):
            if name not in self.rules.counters or pattern[-1] is OPEN:
                writers = self.replica.ticks[went.index - 1]._writers(name, "<-", "<+-")
                yield LostRow(row, f"gone since {went.label}", writers)
