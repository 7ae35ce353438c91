"""Lets a node take the calls and rows of its clients only as fast as it can run them.

Calls reach the rules in *portions* of about `STEP` seconds of work.  The next portion begins when
the last one is answered, or waits for something else than a working log.  The time that its ticks
took corrects the estimated cost of its operations.

A call that finds the portion full waits here, and the clients take turns.  A connection may carry
the calls of many clients, as that of a web server does.  It then names the client in the column
`request`, and each of them has its own turn.

A waiting call has had no effect, so it can still be turned away: when its time is over, or as soon
as the calls before it are sure to use that time up.  Only new calls of operations and queries wait
here.  Timers, results of tasks and steps of commits never do.  All calls wait while the replica
holds other rows than a majority, because its answers would be wrong.

The inserts and questions of a `Program` share such portions.  They have no deadline, so they wait
in their connections, and are never turned away.

Most calls take microseconds, and the engine reads them without Python.  So an operation is *paced*
only if it may take long and has not proved to be cheap, or after a long tick.
"""

import asyncio
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.service_structure import REPLY, boundary_input, page_input
from bloomish.ir.walk import atoms_of, mentions
from bloomish.operating_system import uptime
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.clients.client_session import LONGEST, ClientSession
from bloomish.runtime.node.clients.pending_questions import PendingQuestions
from bloomish.runtime.node.clients.program_description import long_calls
from bloomish.runtime.node.replica.log_state import STUCK, why_not_ready
from bloomish.runtime.node.status.latency_histograms import Histogram
from bloomish.runtime.node.step.core import Core

STEP = 0.1
"""The seconds of work in a portion."""
LONG_TICK = 0.25
"""After a series of ticks of more seconds, all operations are paced again."""
CHEAP = 0.0005
"""An operation is not paced if its calls take fewer seconds."""
GROWTH = 4
"""A portion is at most this many times as large as the one before."""
STEADY = 3
"""The estimates are trusted after they were about right for this many full portions in a row."""
IN_TIME = 0.9
"""A call must reach the rules within this share of its time-out."""
OVERLOAD = 3.0
"""For so many seconds after a refusal, a client counts as making too many calls."""
SHORT_WAIT = 0.5
"""Its new calls may then wait only this many seconds, so the queue is short when that ends."""
ORPHANED = 10.0
"""A call without a connection waits at most this many seconds, because its client cannot withdraw
it.  It must not run after the service has forgotten that a repetition has run elsewhere."""
LOOK = 0.002
"""Seconds between two checks whether the next portion may begin."""
OVERLOADED = "overloaded"
"""The outcome of a call that is turned away.  Clients raise `NodeUnavailable` for any outcome that
they do not know."""
WHY = Message(
    "the replica has more calls than it can run in time, so this one had no effect",
    "try again later, make fewer calls at once, or raise the `timeout`",
)
WHY_OUTVOTED = Message(
    "the replica holds other rows than a majority, so it has not run this call",
    "call another replica, or try again when this one has repaired itself",
)


class WaitingCall(NamedTuple):
    """A call that the rules have not got yet."""

    input: str
    row: Row
    arrival: float
    """The uptime at its arrival, which also counts a suspension of the machine."""
    deadline: float
    planned_by: float
    """It is turned away if it is not expected to run by this time."""


@dataclass(slots=True)
class _Line:
    """The waiting calls of one client, in the order of sending, by the names of their requests."""

    calls: OrderedDict[str, WaitingCall] = field(default_factory=OrderedDict)
    inputs: Counter[str] = field(default_factory=Counter)

    def pop(self, name: str) -> WaitingCall:
        call = self.calls.pop(name)
        self.inputs[call.input] -= 1
        return call


@dataclass(slots=True)
class _Portion:
    """The calls that the rules have got since the last measurement."""

    seconds_before: float = 0.0
    """How long all earlier ticks have taken."""
    booked: float = 0.0
    inputs: set[str] = field(default_factory=set)
    calls: Counter[ClientSession] = field(default_factory=Counter)
    has_used_a_quota: bool = False
    requests: list[str] = field(default_factory=list)
    last: tuple[int, float] = (0, 0.0)
    """The number of the last tick before its last call, and the time of that call."""


def _first_costs(program: ir.Program) -> dict[str, float]:
    """Return the seconds that a row may take, for each input that takes the rows of clients."""
    if program.service is not None:
        slow = {*long_calls(program)}
        inputs = [
            input
            for one in program.service.operations
            if one.kind in ("operation", "query")
            for input in (one.name, page_input(one.name), boundary_input(one.name))
        ]
    else:
        sources = defaultdict[str, list[str]](list)
        for rule in program.rules:
            sources[rule.head] += (atom.collection for atom in atoms_of(rule))
        calling = (rule for rule in program.rules if not rule.origin and mentions(rule, ir.Call))
        read = (atom.collection for rule in calling for atom in atoms_of(rule))
        slow = {*reachable_from(read, sources.__getitem__)}
        inputs = [one.name for one in program.collections if one.kind == "input"]
    return {input: STEP if input in slow else 0.0 for input in inputs}


class CallQueue:
    """The waiting calls of one node.

    `take` gives a call to the rules.  `on_room` tries the delayed requests again.
    """

    def __init__(
        self,
        program: ir.Program,
        core: Core,
        questions: PendingQuestions,
        ticks: Histogram,
        take: Callable[[str, WaitingCall], None],
        on_room: Callable[[], None],
    ) -> None:
        self._on_room = on_room
        self._is_service = program.service is not None
        self._core = core
        self._questions = questions
        self._ticks = ticks
        self._take = take
        # The reference evaluator takes as long for a small portion as for a large one.
        self._costs = _first_costs(program) if core.evaluator.name == "engine" else {}
        """The estimated seconds of a call, for each input that takes calls of clients."""
        self._lines: OrderedDict[tuple[ClientSession, str], _Line] = OrderedDict()
        self._has_delayed = False
        self._portion = _Portion()
        self._step = STEP
        self._shortest = inf
        self._steady = 0
        self._long_ticks = 0
        self._looking: asyncio.TimerHandle | None = None
        self.paced = frozenset[str]()
        self._update_paced()

    def __bool__(self) -> bool:
        return bool(self._lines)

    @property
    def is_outvoted(self) -> bool:
        """Whether all calls must wait until the replica is repaired."""
        return self._core.replica.checksums.is_outvoted

    def _update_paced(self) -> None:
        paced = frozenset(input for input, cost in self._costs.items() if cost >= CHEAP)
        if paced != self.paced:
            self.paced = paced
            self._questions.direct_inputs = self._questions.inputs - paced

    def notice_long_ticks(self) -> None:
        """Pace all operations if a tick has taken long, because any of them may be the cause."""
        if self._costs and (long := self._ticks.count_above(LONG_TICK)) != self._long_ticks:
            self._long_ticks = long
            self._costs |= dict.fromkeys(self._costs.keys() - self.paced, STEP)
            self._update_paced()

    def must_wait(self, session: ClientSession, input: str) -> bool:
        """Return whether a new call must wait.  If not, give it to the rules, and `book` it."""
        if input not in self._costs or not self._is_service:
            return False
        if self.is_outvoted or session.waiting_lines:
            return True
        return input in self.paced and (bool(self._lines) or not self._has_room())

    def delays(self, input: object) -> bool:
        """Return whether rows for an input of a `Program` must stay in their connection for now."""
        if self._is_service or not (isinstance(input, str) and input in self.paced):
            return False
        if self._has_room():
            return False
        self._has_delayed = True
        self._look_soon()
        return True

    def delays_all(self) -> bool:
        """Return whether all rows must stay in their connections until the replica is repaired."""
        if not self.is_outvoted or (self._is_service and self._costs):  # then calls wait in lines
            return False
        self._look_soon()
        return True

    def _look_soon(self) -> None:
        self._looking = self._looking or asyncio.get_running_loop().call_later(LOOK, self._release)

    def add(
        self, session: ClientSession, client: str, name: str, input: str, row: Row, timeout: float
    ) -> None:
        """Let the call of a client of a session wait.  Its question must be pending."""
        now = asyncio.get_running_loop().time()
        session.waiting_lines += (session, client) not in self._lines
        line = self._lines.setdefault((session, client), _Line())
        deadline = now + IN_TIME * timeout
        is_overloaded = now - session.refused_at < OVERLOAD
        planned_by = min(deadline, now + SHORT_WAIT) if is_overloaded else deadline
        line.calls[name] = WaitingCall(input, row, uptime(), deadline, planned_by)
        line.inputs[input] += 1
        self._look_soon()

    def withdraw(self, session: ClientSession, name: str) -> None:
        """Turn a call away if it waits, because its client's time is over."""
        for (owner, _), line in self._lines.items():
            if owner is session and name in line.calls:
                line.pop(name)
                self._turn_away([name])

    def close(self) -> None:
        """Give no more calls to the rules."""
        if self._looking is not None:
            self._looking.cancel()

    # -- portions

    def book(self, session: ClientSession, name: str, input: str, rows: int = 1) -> None:
        """Note that the rules have got the rows of a request, if they count for the portion."""
        if input not in self._costs or not (input in self.paced or self._lines):
            return
        portion = self._portion
        if not portion.calls:
            portion.seconds_before = self._ticks.seconds
        portion.booked += self._costs[input] * rows
        portion.inputs.add(input)
        portion.calls[session] += 1
        portion.has_used_a_quota |= portion.calls[session] >= session.quota.size
        portion.requests.append(name)
        portion.last = self._core.tick_number, asyncio.get_running_loop().time()

    def _has_room(self) -> bool:
        """Return whether the rules may get another call.  Begin the next portion, if it is due."""
        portion = self._portion
        if portion.booked < self._step and not portion.has_used_a_quota:
            return True
        if portion.last[0] == self._core.tick_number or self._is_under_way(portion):
            return False
        self._measure(portion)
        self._portion = _Portion()
        if self._steady >= STEADY:
            self._turn_away_hopeless()
        return True

    def _is_under_way(self, portion: _Portion) -> bool:
        """Return whether answers to a portion will come soon.  Some calls may wait for long."""
        while portion.requests and portion.requests[-1] not in self._questions:
            portion.requests.pop()
        if not portion.requests:
            return False
        waited = asyncio.get_running_loop().time() - portion.last[1]
        if not STEP <= waited < STUCK:
            return waited < STEP
        # A follower runs an ordered call only after its leader.  Until then, the call seems cheap.
        logs = self._core.replica.logs
        is_in_log = logs.has_undecided_commands(logs.next_numbers())
        return is_in_log and not why_not_ready(logs.log_states())

    def _measure(self, portion: _Portion) -> None:
        """Correct the estimates by the time that the ticks of a portion have taken."""
        spent = self._ticks.seconds - portion.seconds_before
        factor = max(spent / (portion.booked or CHEAP), 1 / GROWTH)
        # While no call waits, a portion may last for hours, and its ticks do much other work.
        is_awaited = self._lines or self._has_delayed
        self._has_delayed = False
        most = inf if is_awaited else STEP
        for input in portion.inputs:
            self._costs[input] = min(max(self._costs[input], CHEAP / GROWTH) * factor, most)
        if not self._lines:
            self._update_paced()
        if not is_awaited:
            self._step, self._steady, self._shortest = STEP, 0, inf
            return
        if portion.calls.total() == 1:
            # A tick may take long however few calls it has.  Small portions would waste that time.
            self._step = max(STEP, 2 * spent)
        # The calls of other replicas look like such a cost.  All would answer with larger portions.
        self._shortest = min(self._shortest, spent)
        self._step = min(self._step, max(LONG_TICK, 2 * self._shortest))
        if 2 / 3 < factor < 3 / 2:
            self._steady += 1
        elif self._steady < STEADY or factor < 1 / 2:
            self._steady = 0

    def _release(self) -> None:
        """Give the rules one call of each client in turn, while the portion has room."""
        loop = asyncio.get_running_loop()
        while self._lines and not self.is_outvoted and self._has_room():
            key, line = next(iter(self._lines.items()))
            session = key[0]
            self._lines.move_to_end(key)
            if line.calls:
                call = line.pop(name := next(iter(line.calls)))
                longest = LONGEST if session.client is not None else ORPHANED
                if loop.time() > call.deadline or uptime() - call.arrival > longest:
                    self._turn_away([name])
                elif name in self._questions:  # otherwise its client has given up
                    self.book(session, name, call.input)
                    self._take(name, call)
            if not line.calls:
                del self._lines[key]
                session.waiting_lines -= 1
        self._looking = loop.call_later(LOOK, self._release) if self._lines else None
        self._on_room()

    # -- refusals

    def _turn_away_hopeless(self) -> None:
        """Turn away the newest calls of each client, as far as they would not run in time."""
        now = asyncio.get_running_loop().time()
        works = [
            sum(self._costs[input] * count for input, count in line.inputs.items())
            for line in self._lines.values()
        ]
        total = sum(works)
        names = []
        first_turns = 0.0
        for ((session, _), line), whole in zip(self._lines.items(), works, strict=True):
            before = whole
            while line.calls:
                name, call = next(reversed(line.calls.items()))
                before -= self._costs[call.input]
                # Clients take turns, so no other one gets more done meanwhile than this one.
                others = min(total - whole, first_turns + before * (len(works) - 1))
                is_next = len(line.calls) == 1 and not first_turns
                if now + before + others <= call.planned_by or is_next:
                    first_turns += self._costs[next(iter(line.calls.values())).input]
                    break
                line.pop(name)
                session.refused_at = now
                names.append(name)
        self._turn_away(names)

    def _turn_away(self, names: Iterable[str]) -> None:
        why = WHY_OUTVOTED if self.is_outvoted else WHY
        result, no_token = (OVERLOADED, str(why), ()), ("", 0, ())
        self._questions.send_answers(REPLY, [(name, result, no_token) for name in names])
