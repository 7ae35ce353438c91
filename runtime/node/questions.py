"""Finds the answers to the questions of clients.

A question is a row of an input whose first column is `request`.  Its answer is the first row of any
output that has the same value in its own column `request`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Container, Sequence

from bloomish import ir
from bloomish.runtime.evaluator import FRAME_MAXIMUM, Row, Tick
from bloomish.runtime.network.framing import Kind, pack
from bloomish.runtime.node.client_session import ClientSession
from bloomish.runtime.node.latencies import Histogram

REQUEST = "request"
"""The column that connects a question with its answer."""


class Questions:
    """The questions that have no answer yet."""

    def __init__(self, program: ir.Program, views: Container[str], latency: Histogram) -> None:
        answering = [
            one.name
            for one in program.collections
            if one.kind == "output" and one.columns[0].name == REQUEST
        ]
        self.outputs = tuple(answering)
        """The outputs that may have answers."""
        self._program = program
        self._views = [name for name in answering if name in views]
        self._asked: dict[str, tuple[ClientSession, int, float]] = {}
        self._latency = latency

    def __bool__(self) -> bool:
        return bool(self._asked)

    def __contains__(self, name: str) -> bool:
        return name in self._asked

    def answering(self, question: str) -> list[str]:
        """Return the outputs that rules may pass the name of such a question to."""
        carriers = {
            one.name
            for one in self._program.collections
            if any(column.name == REQUEST for column in one.columns)
        }
        reached, before = {question}, 0
        while before != len(reached):
            before = len(reached)
            reached |= carriers.intersection(
                rule.head
                for rule in self._program.rules
                if any(isinstance(one, ir.Atom) and one.collection in reached for one in rule.body)
            )
        return [output for output in self.outputs if output in reached]

    def ask(self, name: str, session: ClientSession, number: int) -> None:
        """Wait for the answer to a request."""
        self._asked[name] = (session, number, time.monotonic())

    def give_up(self, session: ClientSession, number: int | None = None) -> None:
        """Forget a question of a session, or all of them."""
        for name, (one, other, _) in tuple(self._asked.items()):
            if one is session and number in (None, other):
                self.fail(name, "the client has given up")

    def fail(self, name: str, reason: str) -> None:
        """Tell the client that there will be no answer."""
        session, number, _ = self._asked.pop(name)
        session.send(pack([Kind.REPLY, number, reason, None]))

    def find_answers(self, ticks: Sequence[Tick]) -> None:
        """Send the answers that these ticks have output."""
        for tick in ticks:
            for output in self.outputs:
                for rows in (tick.events.get(output, ()), tick.added.get(output, ())):
                    self._answer(output, rows)

    def find_old_answer(self, contents: Callable[[str], Sequence[Row]]) -> None:
        """Send the answers that views already have, after questions were repeated."""
        for output in self._views:
            self._answer(output, contents(output))

    def _answer(self, output: str, rows: Sequence[Row]) -> None:
        for row in rows:
            asked = self._asked.pop(str(row[0]), None)
            if asked is not None:
                session, number, since = asked
                self._latency.add(time.monotonic() - since)
                body = pack([Kind.REPLY, number, None, [output, row]])
                if len(body) > FRAME_MAXIMUM:
                    reason = (
                        f"{output}: an answer of {len(body):,} bytes; {FRAME_MAXIMUM:,} are "
                        "accepted\n  help: ask for less at once"
                    )
                    body = pack([Kind.REPLY, number, reason, None])
                session.send(body)
