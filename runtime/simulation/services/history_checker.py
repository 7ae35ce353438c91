"""Could one machine have done this?  Judges the history of a service against its promises.

- The log, replayed call by call, gives each answer and the tables of each replica.
- A query equals the replay up to its replica's position, followed by the pending calls there.
- A session sees all that it has done or seen.  A `latest` query sees all that was answered.
- No answer rests on old rows for longer than a stale table, or the default for queries, allows.
- A replica that refuses alone names the first matching rule that reads only the arguments.
- A feed has each change of the replay, once and in order.
- The successes are linearizable.  Only times, timers and the ends of late calls come from the log.

The log of a partitioned service has the calls of all groups.  For all points but the first, it must
be strictly serializable: see `serializability.py`.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import chain, pairwise, zip_longest
from typing import NamedTuple

from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.reference.relation import KeyConflict
from bloomish.runtime.simulation.linearizability.history import ClientOperation, OperationOutcome
from bloomish.runtime.simulation.linearizability.linearizable import OrderSearch, SearchBudget
from bloomish.runtime.simulation.linearizability.models import Effect, ObjectModel
from bloomish.runtime.simulation.services.call_history import (
    FEED,
    ClientCall,
    LoggedCall,
    RecordedAnswer,
    ReplicaView,
    ServiceHistory,
    ServiceViolation,
    same_rows,
)
from bloomish.runtime.simulation.services.copy_checks import check_copies
from bloomish.runtime.simulation.services.reference_machine import (
    CallOutcome,
    Machine,
    MachineCall,
    MachineState,
)
from bloomish.runtime.simulation.services.serializability import check_strict_serializability

MADE_UP_SECONDS = 120.0
"""How long a service remembers the id of a call without a given key."""
ATTEMPT_SECONDS = 60.0
"""How long a replica may go on with an attempt that its client has abandoned."""
QUERY_SECONDS = 10.0
"""How old the rows of a query may be, if the service says nothing about that."""
NEVER = 1 << 60
STATES = 20_000
"""The limit of the search for a linearization."""


@dataclass(frozen=True)
class HistoryVerdict:
    """The judgement on one history."""

    findings: tuple[ServiceViolation, ...]
    operations: tuple[str, ...]
    succeeded: frozenset[str]
    """The operations, timers and tasks that succeeded, and the queries that were answered."""
    decided: bool
    """Whether the search for a linearization ended within its limit."""
    calls: tuple[str, ...]
    """The calls of clients with their answers, as text."""


class _ReplayedCall(NamedTuple):
    """A call that the log ran, and its outcome when it is replayed on one machine."""

    position: int
    entry: LoggedCall
    outcome: CallOutcome


def check_history(machine: Machine, history: ServiceHistory) -> HistoryVerdict:
    """Judge a history that has become quiescent: only lost calls are still missing from the log."""
    replay = _LogReplay(machine, history)
    findings = [
        *replay.findings,
        *replay.check_replica_tables(),
        *replay.check_answers(),
        *replay.check_staleness(),
    ]
    findings += replay.check_feeds()
    findings += () if history.is_partitioned else replay.check_session_guarantees()
    decided = True
    if history.is_partitioned:
        unexplained, decided = check_strict_serializability(machine, history)
        findings += unexplained
        findings += check_copies(machine, history, replay.state_after_success)
    elif not findings:
        search = OrderSearch(
            list(replay.successful_calls()), service_model(machine, replay.run_on_stale_rows)
        )
        verdict = search.run(machine.first, SearchBudget(STATES, float("inf")))
        decided = verdict != "unknown"
        if verdict == "no":
            call, _ = search.failing_answer().operation.value
            findings.append(
                ServiceViolation("not linearizable", f"no order explains the success of {call}")
            )
    done = (runs[0].entry.call.operation for runs in replay.done.values())
    return make_verdict(machine, history, findings, decided, done)


def make_verdict(
    machine: Machine,
    history: ServiceHistory,
    findings: Iterable[ServiceViolation],
    decided: bool,
    done: Iterable[str],
) -> HistoryVerdict:
    """Return a verdict.  `done` has operations that have succeeded, perhaps without an answer."""
    answered = (
        exchange
        for exchange in history.exchanges
        if exchange.answer and exchange.answer.kind == "ok"
    )
    succeeded = frozenset((*done, *(exchange.call.operation for exchange in answered)))
    calls = tuple(map(str, history.exchanges))
    return HistoryVerdict(tuple(findings), tuple(machine.operations), succeeded, decided, calls)


def service_model(
    machine: Machine, run: Callable[[MachineState, MachineCall], CallOutcome] | None = None
) -> ObjectModel:
    """Return a service as a model for the linearizability checker.

    The value of each operation is a pair: the call, and the rows of its answer (None if unknown).
    """
    outcomes: dict[tuple[MachineState, MachineCall], CallOutcome] = {}

    def effect(operation: ClientOperation) -> Effect:
        call, rows = operation.value

        def state_after(state: MachineState) -> MachineState | None:
            if (state, call) not in outcomes:
                outcomes[state, call] = (run or machine.run)(state, call)
            outcome = outcomes[state, call]
            fits = outcome.kind == "ok" and (rows is None or same_rows(rows, outcome.rows))
            return outcome.state if fits else None

        return Effect(state_after)

    operations = dict.fromkeys(machine.declared, effect)
    return ObjectModel("service", lambda _: machine.first, operations, str)


class _LogReplay:
    """The log of a history on one machine."""

    def __init__(self, machine: Machine, history: ServiceHistory) -> None:
        self.machine = machine
        self.history = history
        self.findings: list[ServiceViolation] = []
        self.runs: dict[str, list[_ReplayedCall]] = {}
        """By id, the calls that the log ran."""
        self.done: dict[str, list[_ReplayedCall]] = {}
        """By id, the calls that succeeded."""
        self.by_id: dict[str, list[ClientCall]] = {}
        for exchange in history.exchanges:
            self.by_id.setdefault(exchange.call.id, []).append(exchange)
        self._positions = sorted(history.log)
        self._states = [machine.first]
        self._versions = [machine.first]
        """The states in which the log has changed a stale table."""
        self._stale = {
            name for operation in machine.operations for name in machine.stale_tables(operation)
        }
        self._agreed: dict[object, float] = {}
        """The time of the log.  With partitions, each key has a time of its own.  With a wrong
        clock, it has one for each group that decides its calls.
        """
        for position in self._positions:
            self._states.append(self._states[-1])
            for entry in history.log[position]:
                self._replay_entry(position, entry)
        self.lost = {id: call for id, call in history.lost.items() if id not in self.done}

    def _record_violation(self, promise: str, text: str) -> None:
        self.findings.append(ServiceViolation(promise, text))

    def run_on_stale_rows(self, state: MachineState, call: MachineCall) -> CallOutcome:
        """Return the outcome of a call that may have read old rows of stale tables."""
        outcome = self.machine.run(state, call)
        if call.operation in self.history.free and self.machine.stale_tables(call.operation):
            others = (self.machine.run(state, call, seen) for seen in reversed(self._versions))
            return next(
                (candidate for candidate in chain([outcome], others) if candidate.kind == "ok"),
                outcome,
            )
        return outcome

    def _replay_entry(self, position: int, entry: LoggedCall) -> None:
        call = entry.call
        before = self._states[-1]
        outcome = (self.run_on_stale_rows if entry.bundled else self.machine.run)(before, call)
        if any(table in self._stale for table, _ in outcome.writes):
            self._versions.append(outcome.state)
        if entry.failed and outcome.may_fail:
            outcome = CallOutcome("failed", before)
        written = outcome.writes if self.history.is_partitioned else ["all"]
        group = entry.group if self.history.has_wrong_clock else 0
        keys = [(group, key) for key in written]
        if any(entry.agreed < self._agreed.get(key, 0.0) for key in keys):
            self._record_violation("time went back", f"for {call} at position {position}")
        self._agreed |= dict.fromkeys(keys, entry.agreed)
        run = _ReplayedCall(position, entry, outcome)
        self.runs.setdefault(call.id, []).append(run)
        self._states[-1] = outcome.state
        if outcome.kind == "ok":
            done = self.done.setdefault(call.id, [])
            if done and not self._may_be_forgotten(done[-1].entry):
                self._record_violation(
                    "a call took effect twice", f"{call}, again at position {position}"
                )
            done.append(run)
        elif entry.bundled:
            text = f"{call} was answered early, but with {before} it is {outcome}"
            self._record_violation("an early answer was wrong", text)

    def _may_be_forgotten(self, entry: LoggedCall) -> bool:
        """Return whether a call was still retried when the service may have forgotten its id."""
        service = self.machine.program.service
        assert service is not None
        end = entry.agreed + min(service.hours * 3600, MADE_UP_SECONDS)
        asked = self.by_id.get(entry.call.id, ())
        return any(
            exchange.logged + ATTEMPT_SECONDS * exchange.abandoned >= end for exchange in asked
        )

    def _state_at(self, position: int) -> MachineState:
        return self._states[bisect_right(self._positions, position)]

    def state_after_success(self, id: str) -> MachineState | None:
        """Return the state after a call that has changed a copied table, or else None."""
        for run in self.done.get(id, ())[:1]:
            before = self._state_at(run.position - 1)
            after = self._state_at(run.position)
            if any(
                before.tables[name].rows != after.tables[name].rows for name in self.machine.copied
            ):
                return MachineState({name: after.tables[name] for name in self.machine.copied})
        return None

    def _succeeded_ids(self, position: int) -> set[str]:
        """Return the ids of the calls that have succeeded up to a position."""
        return {id for id, runs in self.done.items() if runs[0].position <= position}

    # ---------------------------------------------------------------- tables and answers

    def check_replica_tables(self) -> Iterator[ServiceViolation]:
        """Compare the tables of the replicas with the replay."""
        for node, position, rows in self.history.bases:
            try:
                found: object = self.machine.state(rows)
            except KeyConflict as conflict:
                found = f"both {conflict.there} and {conflict.new}"
            if found != (wanted := self._state_at(position)):
                text = f"after position {position}, {node} has {found}; one machine has {wanted}"
                yield ServiceViolation("a replica differs from one machine", text)
                return

    def check_answers(self) -> Iterator[ServiceViolation]:
        """Compare each answer with what the log, or the view of its replica, says."""
        for exchange in self.history.exchanges:
            answer = exchange.answer
            id = exchange.call.id
            if answer is None:
                continue
            is_query = self.machine.declared[exchange.call.operation].kind == "query"
            if self.history.is_partitioned and (is_query or exchange.has_failed):
                # the call has no place in the log; `check_strict_serializability` finds one
                continue
            if exchange.refused_alone:
                yield from self._check_lone_refusal(exchange, answer)
                continue
            runs = self.runs.get(id, [])
            if exchange.sight is not None:
                outcomes = [self._run_in_view(exchange.call, exchange.sight)]
            else:
                outcomes = [run.outcome for run in runs]
            is_lost = id in self.lost and exchange.sight is None
            if not (any(answer.is_explained_by(outcome) for outcome in outcomes) or is_lost):
                said = "; ".join(map(str, outcomes)) or "nothing, because the log never ran it"
                yield ServiceViolation("a wrong answer", f"{exchange}, but one machine says {said}")
            elif not is_query:
                yield from self._check_answer_is_final(exchange, answer)

    def _check_lone_refusal(
        self, exchange: ClientCall, answer: RecordedAnswer
    ) -> Iterator[ServiceViolation]:
        """Check a refusal that the log has not decided: no state may allow the call."""
        outcome = self.machine.refusal_of_arguments(exchange.call)
        if outcome is None or not answer.is_explained_by(outcome):
            said = f"its arguments alone give {outcome or 'no refusal'}"
            yield ServiceViolation("a wrong answer", f"{exchange}, but {said}")
        elif exchange.call.id in self.done:
            yield ServiceViolation("a refusal was not final", f"{exchange}, but it took effect")

    def check_staleness(self) -> Iterator[ServiceViolation]:
        """Check that no answer used rows that were older than their bound allows.

        A bound that survives a restart trusts the clock while the replica is down.
        """
        service = self.machine.program.service
        assert service is not None
        for exchange in self.history.exchanges:
            if not exchange.answer:
                continue
            if (sight := exchange.sight) is None:
                continue
            due = self.history.moments.items()
            for table, seconds in self._bounds(exchange.call.operation).items():
                oldest = sight.moment - seconds
                if table in service.survives_restart:
                    oldest -= sight.setback
                last = max((position for position, moment in due if moment < oldest), default=0)
                states = (self._state_at(position) for position in (sight.position, last))
                seen, wanted = (state.tables[table].ordered() for state in states)
                if last > sight.position and seen != wanted:
                    text = f"{exchange} read {table} as it was over {seconds:.9g} s before"
                    yield ServiceViolation("stale rows were too old", text)

    def _bounds(self, operation: str) -> dict[str, float]:
        """Return how old the rows of each table may be when a replica runs a call alone."""
        machine = self.machine
        assert machine.program.service is not None
        free = self.history.free.difference(self.history.escrow)
        is_before_the_word = not all(map(machine.may_answer_alone, free))
        if is_before_the_word or machine.may_answer_alone(operation):
            return machine.stale_tables(operation)
        is_query = machine.declared[operation].kind == "query"
        return dict.fromkeys(machine.tables_read(operation) if is_query else (), QUERY_SECONDS)

    def _check_answer_is_final(
        self, exchange: ClientCall, answer: RecordedAnswer
    ) -> Iterator[ServiceViolation]:
        """Check that the log does not contradict an answer later."""
        id = exchange.call.id
        done = self.done.get(id, [])
        if answer.kind != "ok":
            is_kept = answer.kind == "refused" and exchange.call.operation not in self.history.free
            is_only = len(self.by_id[id]) == 1
            if done and (is_only or is_kept) and not self._may_be_forgotten(self.runs[id][0].entry):
                yield ServiceViolation("a refusal was not final", f"{exchange}, but it took effect")
        elif id not in self.lost and not any(answer.is_explained_by(run.outcome) for run in done):
            said = f"the log says {done[0].outcome}" if done else "it is not in the log"
            yield ServiceViolation("a success was not final", f"{exchange}, but {said}")

    def _run_in_view(self, call: MachineCall, sight: ReplicaView) -> CallOutcome:
        state = self._state_at(sight.position)
        logged = self._succeeded_ids(sight.position)
        for pending in sight.pending:
            if pending.id not in logged or len(self.done[pending.id]) > 1:
                state = self.run_on_stale_rows(state, pending).state
        return self.machine.run(state, replace(call, time=sight.time))

    def check_feeds(self) -> Iterator[ServiceViolation]:
        """Check that the feed of each replica ends with all changes of each key, in order."""
        last = {node: (position, rows) for node, position, rows in self.history.bases}
        for node, (position, rows) in last.items():
            states = self._states[: bisect_right(self._positions, position) + 1]
            if FEED not in rows:
                continue
            for name in self.machine.feed:
                schema = self.machine.schemas[name]
                found: dict[object, list[object]] = {}
                for feed_row in rows[FEED]:
                    if feed_row[3] != name:
                        continue
                    *_, old, new, _ = feed_row
                    pair = [None if row is None else schema.row(row) for row in (old, new)]  # type: ignore[arg-type]
                    key = schema.row_key(next(filter(None, pair)))
                    found.setdefault(key, []).append(order_key(tuple(pair)))
                wanted: dict[object, list[object]] = {}
                for before, after in pairwise(state.tables[name].rows for state in states):
                    for key in before.keys() | after.keys():
                        if order_key(before.get(key)) != order_key(after.get(key)):
                            change = order_key((before.get(key), after.get(key)))
                            wanted.setdefault(key, []).append(change)
                if found != wanted:
                    text = f"{node} has the changes {found} of {name}; one machine has {wanted}"
                    yield ServiceViolation("a wrong feed", text)

    # ---------------------------------------------------------------- what clients see

    def _calls_seen_by(self, exchange: ClientCall) -> set[str] | None:
        """Return the ids of the calls whose effects were visible to the answer of `exchange`.

        Return None if the answer may be the remembered answer of an earlier attempt.
        """
        if exchange.refused_alone:
            return None  # it has read no table
        if exchange.sight is not None:
            return self._succeeded_ids(exchange.sight.position) | {
                call.id for call in exchange.sight.pending
            }
        runs = self.runs.get(exchange.call.id, [])
        runs = [run for run in runs if self.history.reached[run.position] < (exchange.end or NEVER)]
        if len(self.by_id[exchange.call.id]) > 1 or not runs or runs[-1].entry.bundled:
            return None
        return self._succeeded_ids(runs[-1].position)

    def check_session_guarantees(self) -> Iterator[ServiceViolation]:
        """Check that each call sees every write that its session has made or seen."""
        exchanges = self.history.exchanges
        calls = {exchange.call.id: exchange.call for exchange in exchanges}
        calls |= {id: runs[0].entry.call for id, runs in self.runs.items()}
        writes = [exchange for exchange in exchanges if self._is_write(exchange)]
        known: dict[str, set[str]] = {}
        for exchange in exchanges:
            own = known.setdefault(exchange.session, set())
            if exchange.lost_session:
                own -= {id for id in own if id not in self.done or self.done[id][0].entry.bundled}
            seen = self._calls_seen_by(exchange) if exchange.answer is not None else None
            if seen is not None:
                if missed := sorted(own - seen - self.lost.keys()):
                    text = f"{exchange} missed {calls[missed[0]]}"
                    yield ServiceViolation("a session went back", text)
                own |= seen
            if self._is_write(exchange):
                own.add(exchange.call.id)
            if exchange.latest and seen is not None:
                yield from self._check_latest_read(exchange, seen, writes)

    def _is_write(self, exchange: ClientCall) -> bool:
        kind = self.machine.declared[exchange.call.operation].kind
        return kind != "query" and exchange.answer is not None and exchange.answer.kind == "ok"

    def _check_latest_read(
        self, query: ClientCall, seen: set[str], writes: list[ClientCall]
    ) -> Iterator[ServiceViolation]:
        read = self.machine.tables_read(query.call.operation)
        for write in writes:
            id = write.call.id
            if (write.end or NEVER) < query.begin and id not in seen and id not in self.lost:
                if any(
                    table in read
                    for run in self.done.get(id, ())
                    for table, _ in run.outcome.writes
                ):
                    yield ServiceViolation(
                        "a latest query was stale", f"{query} missed {write.call}"
                    )

    def successful_calls(self) -> Iterator[ClientOperation]:
        """Yield the calls that have succeeded, or may have, each with its begin and end time."""
        ordered = [
            (runs[0].position, self.by_id[id][0].begin)
            for id, runs in self.done.items()
            if id in self.by_id and not runs[0].entry.bundled
        ]
        for id in sorted(self.done.keys() | self.lost.keys()):
            done = self.done.get(id, [])
            asked = self.by_id.get(id, [])
            calls = [run.entry.call for run in done] or [self.lost[id]]
            told = [exchange for exchange in asked if self._is_write(exchange)]
            first = min(told, key=lambda exchange: exchange.end or NEVER, default=None)
            for call, run in zip_longest(calls, done):
                end: int | None = None
                if run is not None and not asked:  # a timer
                    begin = 2 * max(
                        (b for position, b in ordered if position < run.position), default=0
                    )
                    end = 2 * self.history.reached[run.position] + 1
                else:
                    begin = 2 * min(exchange.begin for exchange in asked)
                rows = None
                if first and first.answer and len(done) == 1:
                    rows = first.answer.rows
                    end = 2 * (first.end or 0)
                    # A late call may take effect until the log has it.
                    if self.machine.declared[call.operation].late:
                        end = max(end, 2 * self.history.reached.get(done[0].position, NEVER))
                outcome: OperationOutcome = "open" if end is None else "ok"
                yield ClientOperation(
                    0, call.operation, None, (call, rows), None, outcome, begin, end
                )
