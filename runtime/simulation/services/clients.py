"""The clients of a service in a simulation, and the runners of its tasks.

A call is made of the same attempts as over a real connection.  But a client that gets no reply
tries another replica, and a task returns an invented result without running its function.
"""

import random
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import count
from typing import Any

from bloomish import ir
from bloomish.ir.service_structure import REPLY, SERVING, VERSION, result_input
from bloomish.lattices.values import ValueTypeError
from bloomish.programs.serving.records import EDIT, TRIAL, WRITE, DatedEdit, Edit, Note, TableChange
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.errors import NodeUnavailable, OutcomeUnknown, RequestFailed
from bloomish.runtime.client.service.call_encoding import (
    CALLER,
    CallAttempts,
    Signature,
    callable_inputs,
)
from bloomish.runtime.client.service.call_results import Failed, Ok, Refused, SessionLost
from bloomish.runtime.client.service.session_tokens import NEW, Token
from bloomish.runtime.operate.edits.edit_sender import PackedChange
from bloomish.runtime.simulation.services.call_generator import CallGenerator
from bloomish.runtime.simulation.services.call_history import (
    ClientCall,
    RecordedAnswer,
    ServiceViolation,
)
from bloomish.runtime.simulation.services.reference_machine import Machine, MachineCall
from bloomish.runtime.simulation.services.replica_observer import ReplicaObserver
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World

TIMEOUT = 10 * SECOND
"""For how long a client tries one call."""
REPLY_TIMEOUTS = (SECOND // 4, SECOND // 2, SECOND, 6 * SECOND)
"""How long a client may wait for a reply.  Only the longest wait can show that a session is
lost."""
PAUSE = SECOND // 10
SESSIONS = 4
RUSHES = 2
"""How many escrow calls of a run are repeated by many clients at once."""
RUSH = 10
"""How often each of these clients repeats the call."""
DOOMED = 0.4
"""The share of a task's rows that fail every time."""
MOST_ATTEMPTS = 100
"""Rows fail every time only for a task with at most this many attempts."""


@dataclass
class SimulatedCall:
    """A call that is under way, or has ended."""

    world: World
    exchange: ClientCall
    attempts: CallAttempts
    deadline: int
    ended: Callable[[], None]
    outcome: Ok[Any] | RequestFailed | None = None
    request: str = ""
    """The name of the attempt that waits for a reply."""

    def result(self) -> Ok[Any]:
        """Let time pass until the call has ended.  Return its answer, or raise its error."""
        while self.outcome is None:
            self.world.run(self.world.now + SECOND // 200)
        if isinstance(self.outcome, RequestFailed):
            raise self.outcome
        return self.outcome


def recorded_answer(machine: Machine, call: MachineCall, outcome: object) -> RecordedAnswer | None:
    """Return what a client was told, given what its call returned or raised."""
    match outcome:
        case Ok(_, rows, token):
            conformed = (machine.schemas[f"{call.operation}.answer"].row(row) for row in rows)
            return RecordedAnswer("ok", tuple(conformed), token=token)
        case Refused(reason=reason, token=token, status=status):
            return RecordedAnswer("refused", reason=reason, token=token, status=status)
        case Failed(message=message, token=token):
            return RecordedAnswer("failed", reason=message, token=token)
    return None


def _client_type(type_: ir.Type, carriers: Mapping[str, ir.Type]) -> ir.Type:
    """Return a type as a client knows it, with each user lattice replaced by its carrier type."""
    match type_:
        case ir.TupleOf(items):
            return replace(type_, items=tuple(_client_type(item, carriers) for item in items))
        case ir.Lattice(name) if name in carriers:
            return _client_type(carriers[name], carriers)
        case ir.Lattice(name, args):
            return ir.Lattice(name, tuple(_client_type(arg, carriers) for arg in args))
    return type_


class SimulatedClients:
    """All clients of one service."""

    def __init__(self, replicas: ReplicaObserver) -> None:
        self.replicas = replicas
        self._world = replicas.world
        self._machine = replicas.machine
        self._chance = random.Random(f"clients/{self._world.seed}")
        self._inventor = CallGenerator(self._machine, self._chance)
        program = self._world.cluster.member(replicas.nodes[0]).program
        carriers = {lattice.name: lattice.carrier for lattice in program.lattices}
        self._collections = {
            collection.name: CollectionInfo(
                collection.kind,
                tuple(
                    replace(column, type=_client_type(column.type, carriers))
                    for column in collection.columns
                ),
            )
            for collection in program.collections
            if collection.kind == "input" or collection.name.startswith(f"{SERVING}.returns.")
        }
        self.names = callable_inputs(self._collections)
        self._signatures: dict[str, Signature] = {}
        self._tokens: dict[str, Token] = {}
        self._has_lost: set[str] = set()
        self._busy: set[str] = set()
        self._timeout: Sequence[int] = REPLY_TIMEOUTS
        self.timed_out: list[ClientCall] = []
        """The calls of clients that timed out without an answer."""
        self._numbers = count(1)
        self._waiting: dict[str, SimulatedCall] = {}
        self._owed: dict[str, tuple[str, int, MachineCall]] = {}
        """The requests without a reply, each with its node and the incarnation of that node."""
        self._read: dict[tuple[str, str], int] = {}
        self._rushes = RUSHES
        self._escrow = program.service.escrow if program.service else ()
        self._repeatable: list[tuple[MachineCall, str]] = []
        self.last_call = 0
        """When a client began the last call."""
        self.under_way = 0
        """The number of calls of clients that have not ended, or have not begun."""

    def _signature(self, name: str) -> Signature:
        if name not in self._signatures:
            self._signatures[name] = Signature(name, self._collections)
        return self._signatures[name]

    # ---------------------------------------------------------------- one call

    def call(
        self,
        session: str | None,
        node: str,
        name: str,
        values: Sequence[object],
        named: dict[str, Any],
        ended: Callable[[], None] = lambda: None,
    ) -> SimulatedCall:
        """Begin a call.  `named` has arguments, and perhaps `idempotency_key` and `latest`."""
        if name not in self.names:
            known = ", ".join(self.names)
            raise RequestFailed(f"{name!r} is no operation or query; clients can call: {known}")
        signature = self._signature(name)
        key = named.pop("idempotency_key", None)
        latest = named.pop("latest", False)
        caller = named.pop(CALLER, "")
        cursor = named.pop(signature.cursor_option, None)
        limit = signature.page_size(named.pop(signature.limit_option, None))
        arguments = signature.canonical_arguments(values, named, caller)
        after = signature.page_start(cursor, arguments)
        made_up = f"made up {next(self._numbers)}"
        id = made_up if signature.is_query else signature.call_id(key or made_up, arguments, caller)
        session = session or f"caller {next(self._numbers)}"
        if session in self._busy:
            raise RequestFailed(f"the session {session!r} has a call under way", fix="use another")
        token = self._tokens.get(session, NEW)
        sent = "" if signature.is_query else id
        attempts = CallAttempts(signature, arguments, token, sent, key is not None, latest, after)
        call = self._machine.decode_call(name, (*arguments, after and after.values[-1]), id, 0.0)
        attempts.limit = limit
        call = replace(call, limit=limit)
        self.under_way = self.under_way + 1
        self.last_call = self._world.now

        self._busy.add(session)

        def end() -> None:
            self.under_way -= 1
            self._busy.remove(session)
            ended()

        return self._begin_call(ClientCall(session, call, 0, node, latest), attempts, end)

    def repeat(
        self,
        session: str | None,
        node: str,
        call: MachineCall,
        named: dict[str, Any],
        ended: Callable[[], None] = lambda: None,
    ) -> SimulatedCall:
        """Begin a call with the same operation, arguments and caller as `call`."""
        values = call.args
        if self._signature(call.operation).has_caller:
            named = named | {CALLER: values[-1]}
            values = values[:-1]
        return self.call(session, node, call.operation, values, named, ended)

    def edit(self, node: str, changes: Sequence[TableChange]) -> SimulatedCall:
        """Begin an edit of an operator."""
        facts = self._world.cluster.member(node).program.facts
        version = next(
            str(table_facts.rows[0][0])
            for table_facts in facts
            if table_facts.collection == VERSION
        )
        sent = tuple(PackedChange.from_change(change).wire_form() for change in changes)
        return self._begin_edit(node, Edit(WRITE, version, Note("", "", "", ""), sent, ()))

    def probe(self, node: str, answered: Callable[[str], None]) -> None:
        """Send empty commands through a node until it answers, and then report the node.

        They need the log, and nothing else.  The log refuses them, because they name no version.
        """

        def ended() -> None:
            if isinstance(call.outcome, Refused):
                answered(node)
            else:
                self._world.at(self._world.now + PAUSE, self.probe, node, answered)

        call = self._begin_edit(node, Edit(TRIAL, "", Note("", "", "", ""), (), ()), ended)
        call.deadline = self._world.now  # a second attempt would go to another replica

    def _begin_edit(
        self, node: str, edit: Edit, ended: Callable[[], None] = lambda: None
    ) -> SimulatedCall:
        id = f"edit {next(self._numbers)}"
        call = self._machine.decode_call(EDIT, DatedEdit(0, edit), id, 0.0)
        self.under_way = self.under_way + 1
        self.last_call = self._world.now

        def end() -> None:
            self.under_way -= 1
            ended()

        attempts = CallAttempts(self._signature(EDIT), (edit,), NEW, id)
        return self._begin_call(ClientCall(id, call, 0, node), attempts, end)

    def _another_node(self, exchange: ClientCall) -> str:
        """Return where a call is tried next.  No node forwards an edit to another group."""
        if exchange.call.operation != EDIT:
            return self._chance.choice(self.replicas.nodes)
        return self._chance.choice(
            next(group for group in self.replicas.groups if exchange.node in group)
        )

    def _begin_call(
        self, asked: ClientCall, attempts: CallAttempts, end: Callable[[], None]
    ) -> SimulatedCall:
        asked.begin = self.replicas.next_event_number()
        asked.lost_session = asked.session in self._has_lost
        self._has_lost.discard(asked.session)
        self.replicas.asked[asked.call.id] = asked.call
        self.replicas.history.exchanges.append(asked)
        call = SimulatedCall(self._world, asked, attempts, self._world.now + TIMEOUT, end)
        self._attempt_call(call, asked.node)
        return call

    def _attempt_call(self, call: SimulatedCall, node: str) -> None:
        world = self._world
        exchange = call.exchange
        if world.now >= call.deadline:
            error = OutcomeUnknown if call.attempts.unanswered else NodeUnavailable
            self.timed_out += [exchange] * (exchange.call.operation in self.names)
            self._end_call(call, error(f"{exchange.call} has no answer"))
        elif not world.nodes[node].up:
            world.at(world.now + PAUSE, self._attempt_call, call, self._another_node(exchange))
        else:
            exchange.node = node
            call.request = f"request {next(self._numbers)}"
            self._waiting[call.request] = call
            self._owed[call.request] = node, world.nodes[node].incarnation, exchange.call
            row = tuple(call.attempts.row(call.request))
            world.insert(node, call.attempts.input, [row])
            world.at(
                world.now + self._chance.choice(self._timeout),
                self._on_reply_timeout,
                call.request,
            )

    def _on_reply_timeout(self, request: str) -> None:
        if (call := self._waiting.pop(request, None)) is not None:
            call.attempts.record_no_reply()
            self._attempt_call(call, self._another_node(call.exchange))

    def _end_call(self, call: SimulatedCall, outcome: Ok[Any] | RequestFailed) -> None:
        exchange = call.exchange
        call.outcome = outcome
        exchange.end = self.replicas.next_event_number()
        exchange.logged = self.replicas.agreed
        exchange.abandoned = call.attempts.unanswered
        exchange.answer = recorded_answer(self._machine, exchange.call, outcome)
        if isinstance(outcome, (Ok, Refused, Failed, SessionLost)):
            self._tokens[exchange.session] = outcome.token
        if isinstance(outcome, SessionLost):
            self._has_lost.add(exchange.session)
        if exchange.answer is not None:
            self._inventor.remember_values(exchange.answer.rows)
        call.ended()

    # ---------------------------------------------------------------- what a node has output

    def _new_rows(self, node: str, output: str) -> list[Any]:
        rows = self._world.outputs(node, output)
        start = self._read.get((node, output), 0)
        self._read[node, output] = len(rows)
        return rows[start:]

    def on_tick(self, node: str) -> None:
        """Handle the outputs of a node's last tick."""
        self.replicas.on_tick(node)
        replies = self._new_rows(node, REPLY)
        early = self.replicas.record_early_answers(node) if replies else set()
        for reply in replies:
            if self._machine.partition and reply[0].partition(" ")[0] in self._world.nodes:
                continue  # the reply is for the node that forwarded the request
            if self._owed.pop(reply[0], None) is None:
                self.replicas.findings.append(
                    ServiceViolation("a second reply", f"{node} gave {reply}")
                )
            if (call := self._waiting.pop(reply[0], None)) is not None:
                self._on_reply(call, reply, early)
        for key, task, row in self._new_rows(node, f"{SERVING}.work"):
            done = self._world.now + self._chance.randrange(SECOND // 5)
            self._world.at(done, self._simulate_task_attempt, node, key, task, row)

    def unfinished_call(self) -> str:
        """Return a call that has not ended, or a request to which a running node owes a reply."""
        for name, incarnation, call in self._owed.values():
            node = self._world.nodes[name]
            if node.up and node.incarnation == incarnation:
                return f"{name} has not replied to {call}"
        return "a call has not ended" if self.under_way else ""

    def _on_reply(self, call: SimulatedCall, reply: Sequence[Any], early: set[str]) -> None:
        exchange = call.exchange
        try:
            outcome: Ok[Any] | RequestFailed | None = call.attempts.answer(reply)
        except RequestFailed as error:
            outcome = error
        if outcome is None:
            self._world.at(self._world.now + PAUSE, self._attempt_call, call, exchange.node)
            return
        if call.attempts.signature.is_query or exchange.call.id in early:
            exchange.sight = self.replicas.replica_view(exchange.node)
        exchange.refused_alone = self.replicas.has_refused_alone(exchange.node, reply[0])
        self._end_call(call, outcome)

    def _simulate_task_attempt(self, node: str, key: str, task: str, row: tuple[Any, ...]) -> None:
        """Simulate one attempt of a task: report either an invented result or a failure."""
        schema = self._machine.schemas[task]
        declared = self._machine.operations[task]

        def end() -> None:
            self._world.insert(node, f"{SERVING}.worked", [(key,)])

        def fail(times: int) -> None:
            errors = [(key, f"invented error {number}") for number in range(times)]
            self._world.insert(node, f"{SERVING}.failed_attempt", errors)

        if 0 < declared.attempts <= MOST_ATTEMPTS and self._always_fails(key):
            # Fail many attempts at once, because no run is long enough for the pauses between them.
            return fail(max(1, declared.attempts - 1))
        row, last = (row, self._inventor.value(schema.types[-1])) if declared.function else row
        try:
            args = schema.row((*row, last))
        except ValueTypeError:
            args = None
        if args is None or self._chance.random() < 0.2:
            return fail(1) if declared.attempts else end()
        signature = self._signature(result_input(task))
        attempts = CallAttempts(signature, signature.canonical_arguments(args, {}), NEW, key, True)
        self._begin_call(
            ClientCall(f"task {next(self._numbers)}", MachineCall(task, args, key), 0, node),
            attempts,
            end,
        )

    def _always_fails(self, key: str) -> bool:
        return random.Random(f"{key}/{self._world.seed}").random() < DOOMED

    def retry_timed_out(self) -> None:
        """Repeat each call that has timed out, with the longest wait for a reply."""
        timed_out, self.timed_out = self.timed_out, []
        self._timeout = REPLY_TIMEOUTS[-1:]
        for exchange in timed_out:
            self.repeat(None, exchange.node, exchange.call, {"latest": exchange.latest})

    # ---------------------------------------------------------------- invented calls

    def generate_calls(self, calls: int, seconds: float) -> None:
        """Let several sessions make this many calls, within about this time if all goes well."""
        for number in range(SESSIONS):
            if own := len(range(number, calls, SESSIONS)):
                self.under_way += 1
                session = f"client {next(self._numbers)}"
                node = self.replicas.nodes[number % len(self.replicas.nodes)]
                self._schedule_next_call(session, node, own, round(seconds * SECOND / own))

    def _schedule_next_call(self, session: str, node: str, left: int, pause: int) -> None:
        if not left:
            self.under_way -= 1
            return
        # Sessions often act at the same moment, so that their calls race.
        time = (self._world.now + self._chance.randrange(2 * pause + 1)) // PAUSE * PAUSE
        self._world.at(max(time, self._world.now), self._make_call, session, node, left, pause)

    def _make_call(self, session: str, node: str, left: int, pause: int) -> None:
        rng = self._chance
        replicas = self.replicas
        node = rng.choice(replicas.nodes) if rng.random() < 0.4 else node
        call = self._inventor.call(
            replicas.query_state(node), self._world.nodes[node].clock(self._world.now)
        )
        named: dict[str, Any] = {}
        racing = [
            waiting_call.exchange.call
            for waiting_call in self._waiting.values()
            if waiting_call.exchange.call.operation in self.names
        ]
        if racing and rng.random() < 0.3:
            call = rng.choice(racing)
        if call is None:
            return self._schedule_next_call(session, node, 0, pause)
        if self._machine.operations[call.operation].kind == "query":
            named["latest"] = rng.random() < 0.3
        elif self._repeatable and rng.random() < 0.15:
            call, named["idempotency_key"] = rng.choice(self._repeatable[-2:])
        elif rng.random() < 0.4:
            named["idempotency_key"] = f"key {next(self._numbers)}"
            self._repeatable.append((call, named["idempotency_key"]))

        def ended() -> None:
            self._schedule_next_call(session, node, left - 1, pause)
            if isinstance(made.outcome, Ok):
                self._request_next_page(call, node, made.outcome)
            may_rush = self._rushes and call.operation in self._escrow
            if may_rush and self._inventor.fits_escrow_share(
                replicas.query_state(node), call, len(replicas.nodes)
            ):
                self._rushes -= 1
                for place in (node, node, rng.choice(replicas.nodes)):
                    self.under_way += 1
                    self._repeat_escrow_call(call, place, RUSH)

        made = self.repeat(session, node, call, named, ended)

    def _request_next_page(self, query: MachineCall, node: str, page: Ok[Any]) -> None:
        """Ask for the page after a full one."""
        if page.cursor is not None:
            signature = self._signature(query.operation)
            limit = max(1, len(page.rows) - 1) if self.under_way % 2 else None
            named = {signature.cursor_option: page.cursor, signature.limit_option: limit}
            self.repeat(None, node, query, named)

    def _repeat_escrow_call(self, call: MachineCall, node: str, left: int) -> None:
        """Repeat an escrow call while it succeeds, at most `left` times.

        This makes the replicas grant, use up and recall rights.
        """

        def ended() -> None:
            if isinstance(made.outcome, Ok) and left > 1:
                time = (self._world.now // PAUSE + self._chance.choice((1, 1, 2, 4))) * PAUSE
                self._world.at(time, self._repeat_escrow_call, call, node, left - 1)
            else:
                self.under_way -= 1

        made = self.repeat(None, node, call, {}, ended)
