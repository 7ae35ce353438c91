"""Finds the answers to the questions of clients.

A question is a row of an input whose first column is `request`.  Its answer is the first row of any
output that has the same value in its own column `request`.

The engine reads all questions that arrive together, and finds all answers of a tick.  The answers
for one client share a message.
"""

import time
from collections import ChainMap
from collections.abc import Callable, Container, Iterable, Sequence
from itertools import repeat

from bloomish import ir
from bloomish.ir.service_structure import REPLY
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, Tick
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.network.connection_context import Span
from bloomish.runtime.network.framing import REQUEST, MessageKind, pack
from bloomish.runtime.node.clients.client_session import LONGEST, ClientSession
from bloomish.runtime.node.status.latency_histograms import Histogram
from bloomish.runtime.node.status.traffic_counters import TrafficCounters

_GIVEN_UP = "the client has given up"
Asked = dict[str, tuple[ClientSession, int, float]]
"""Maps the request id of each question to (client session, request number, arrival time)."""
Answered = dict[tuple[ClientSession, float], tuple[list[int], list[Row]]]
"""Maps (client session, arrival time) to two parallel lists: request numbers and answer rows."""


def match_answers_in_python(rows: Sequence[Row], asked: Asked) -> Answered:
    """Remove from `asked` the questions that `rows` answer, and return them with their answers."""
    found: Answered = {}
    for row in rows:
        if question := asked.pop(str(row[0]), None):
            session, number, since = question
            numbers, answers = found.setdefault((session, since), ([], []))
            numbers.append(number)
            answers.append(row)
    return found


if is_engine_built():
    from bloomish._engine import answered as _answered
else:
    _answered = match_answers_in_python


class PendingQuestions:
    """The questions that have no answer yet."""

    def __init__(
        self,
        program: ir.Program,
        views: Container[str],
        latency: Histogram,
        traffic: TrafficCounters,
    ) -> None:
        answering = [
            collection.name
            for collection in program.collections
            if collection.kind == "output" and collection.columns[0].name == REQUEST
        ]
        self.outputs = tuple(answering)
        """The outputs that may have answers."""
        self._program = program
        self._views = [name for name in answering if name in views]
        self.inputs = frozenset(
            collection.name
            for collection in program.collections
            if collection.kind == "input"
            and collection.columns
            and collection.columns[0].name == REQUEST
        )
        """The inputs that take questions."""
        self.direct_inputs = self.inputs
        """Those whose questions the engine may put into a tick by itself."""
        self.asked: Asked = {}
        self.asked_natively: Callable[[], Asked] = dict
        """Returns the questions that only the native loop knows so far."""
        self._behind: dict[ClientSession, None] = {}
        """The sessions with answers that are not sent yet."""
        self._latency = latency
        self._traffic = traffic

    def __bool__(self) -> bool:
        return bool(self.asked)

    def __contains__(self, name: str) -> bool:
        return name in self.asked

    def answering_outputs(self, question: str) -> list[str]:
        """Return the outputs into which rules can carry a request id from the input `question`."""
        carriers = {
            collection.name
            for collection in self._program.collections
            if any(column.name == REQUEST for column in collection.columns)
        }
        reached = {question}
        before = 0
        while before != len(reached):
            before = len(reached)
            reached |= carriers.intersection(
                rule.head
                for rule in self._program.rules
                if any(
                    isinstance(literal, ir.Atom) and literal.collection in reached
                    for literal in rule.body
                )
            )
        return [output for output in self.outputs if output in reached]

    def question_timeout(self, name: str) -> float:
        """Return the time-out of a question; for an unknown name, the longest of any question."""
        known = ChainMap(self.asked, self.asked_natively())
        asked = [known[name]] if name in known else known.values()
        return max(
            (session.question_timeout(number) for session, number, _ in asked), default=LONGEST
        )

    def ask(self, name: str, session: ClientSession, number: int, input_: str) -> None:
        """Record a question, so that a later tick's answer is sent to its session."""
        self.asked[name] = (session, number, time.monotonic())
        if self._traffic.counts_calls:
            self._traffic.record_question(name, input_)

    def take_questions(
        self, evaluator: Evaluator, session: ClientSession, buffer: bytearray, span: Span
    ) -> tuple[int, int]:
        """Put the questions in the leading frames of `span` into the next tick.

        Return their size and their number.  Only the engine does this, and only for questions
        that are new and fit their columns.
        """
        take = getattr(evaluator, "take_questions", None)
        if take is None:
            return 0, 0
        intake = (self.direct_inputs, self.asked, session, session.prefix, time.monotonic())
        size, count, last = take(buffer, span, (*intake, session.current_question_quota))
        if size:
            session.taken = last
            if self._traffic.counts_calls:
                self._traffic.record_questions_in(
                    bytes(buffer[span[0] : span[0] + size]), session.prefix
                )
        return size, count

    def count_of(self, session: ClientSession) -> int:
        """Return how many questions of a session have no answer."""
        return sum(asker is session for asker, _, _ in self.asked.values())

    def forget_question(self, session: ClientSession, number: int) -> None:
        """Forget a question of a session."""
        if (name := f"{session.prefix}.{number}") in self.asked:
            self.fail_question(name, _GIVEN_UP)

    def forget_session(self, session: ClientSession) -> None:
        """Forget all questions and answers of a session."""
        for name in [name for name, (asker, _, _) in self.asked.items() if asker is session]:
            self.fail_question(name, _GIVEN_UP)
        self._behind.pop(session, None)
        session.unsent.clear()

    def fail_question(self, name: str, reason: str) -> None:
        """Tell the client that there will be no answer."""
        session, number, since = self.asked.pop(name)
        self._traffic.count_unanswered(name, time.monotonic() - since)
        session.send(pack([MessageKind.REPLY, number, reason, None]))

    def find_answers(self, ticks: Sequence[Tick]) -> None:
        """Send the answers that these ticks have output."""
        if not self.asked:
            return
        for tick in ticks:
            for output in self.outputs:
                if output in tick.events:
                    self.send_answers(output, tick.events[output])
                if output in tick.added:
                    self.send_answers(output, tick.added[output])

    def find_old_answer(self, contents: Callable[[str], Sequence[Row]]) -> None:
        """Answer repeated questions from the rows that views already hold."""
        for output in self._views:
            self.send_answers(output, contents(output))

    def send_answers(self, output: str, rows: Sequence[Row]) -> None:
        """Send those rows of an output that answer questions."""
        now = time.monotonic()
        sessions: dict[ClientSession, None] = {}
        for (session, since), (numbers, answers) in _answered(rows, self.asked).items():
            self._latency.add(now - since, len(numbers))
            if self._traffic.counts_calls and output == REPLY:
                self._traffic.record_answers(answers, now - since)
            session.unsent += zip(repeat(output), numbers, answers, strict=False)
            sessions[session] = None
        self._behind |= sessions
        self._flush_sessions(sessions)

    def send_queued_answers(self) -> None:
        """Send more answers to the clients that were too slow to read them earlier."""
        self._flush_sessions([*self._behind])

    def _flush_sessions(self, sessions: Iterable[ClientSession]) -> None:
        for session in sessions:
            session.send_queued_answers()
            if not session.unsent:
                self._behind.pop(session, None)
