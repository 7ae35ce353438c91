"""Hands the numbered results of a node to sinks, and drops those that a sink has stored.

A sink asks with its *cursor*: the number and the identity of the last result that it has stored.
The node answers only if it has given that number to a result with that identity.  Then both have
the same history up to there, even if the node has been restored from a copy.
"""

import time
from collections import Counter
from collections.abc import Callable
from itertools import takewhile
from operator import itemgetter
from secrets import token_hex
from typing import Any

from bloomish import ir
from bloomish.ir.inserted_waits import ORDER
from bloomish.ir.pipe_collection_names import outbox_path
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.network.framing import pack
from bloomish.runtime.network.node_status import SinkStatus
from bloomish.runtime.node.clients.incremental_reads import RequestError
from bloomish.runtime.node.clients.reply_packing import UPDATE_MAXIMUM, send_reply
from bloomish.runtime.node.clients.request_handlers import ClientRequests
from bloomish.runtime.node.status.pipe_status import SILENT
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.store.invariant_assertions import require_invariant

MOST = 10_000
"""How many results one answer has at most."""


class SinkRequests:
    """Answers the sinks of one node.  Create it before the node's first tick."""

    def __init__(self, program: ir.Program, core: Core, clients: ClientRequests) -> None:
        self._core = core
        self._evaluator = core.evaluator
        self._clients = clients
        names = {collection.name for collection in program.collections}
        paths = {
            collection.name: outbox_path(collection.name)
            for collection in program.collections
            if collection.sink
        }
        self._paths = {name: path for name, path in paths.items() if f"{path}.started" in names}
        self._declared = {collection.name: collection for collection in program.collections}
        self._has_queue = f"{ORDER}.ripe" in names
        self._heard: dict[str, float] = {}
        """For each output: when its sink has last asked."""
        self._waits: dict[str, tuple[str, float]] = {}
        """For each output: why its sink waits, and when it has last said so."""
        self._refused: dict[str, int] = {}
        """For each output: the number of the last result at which its sink has stopped."""
        self._dead_letters = Counter[str]()
        identity = token_hex(8)
        for path in self._paths.values():
            self._evaluator.insert(f"{path}.started", [(identity,)])

    @property
    def verbs(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {
            "acknowledged": self._handle_acknowledged,
            "results": self._handle_results,
            "result_refused": self._handle_result_refused,
            "dead_letter": self._handle_dead_letter,
            "sink_waits": self._handle_sink_waits,
            "backlog": self._handle_backlog,
        }

    def _outbox_path(self, output: str) -> str:
        if output not in self._paths:
            raise RequestError(f"this node has no output {output!r} with `sink=True`")
        return self._paths[output]

    def _acknowledged_cursor(self, output: str) -> tuple[Any, ...]:
        rows = self._evaluator.contents(f"{self._outbox_path(output)}.acknowledged")
        return rows[0][1:] if rows else (0, "")

    def _handle_acknowledged(self, client: ClientConnection, request: int, output: str) -> None:
        """Reply with the number and the identity of the last result that the node has dropped."""
        send_reply(client, request, self._acknowledged_cursor(output))

    def _handle_results(
        self, client: ClientConnection, request: int, output: str, number: int, identity: str
    ) -> None:
        """Drop the results up to a cursor.  Reply with the identity of the next ones, and these.

        Reply None if the cursor is not from this node's history.
        """
        path = self._outbox_path(output)
        tests = ((">=", number), ("<=", number + MOST))
        wanted = Selection(f"{path}.waiting", tuple(Comparison(0, *test) for test in tests))
        (steps,) = self._evaluator.select([wanted])
        rows: list[Any] = sorted((row for step in steps for row in step), key=itemgetter(0))
        if rows and rows[0][:2] == (number, identity):
            self._clients.put(f"{path}.acknowledge", [(number,)], frees_room=True)
            del rows[0]
        elif self._acknowledged_cursor(output) != (number, identity):
            return send_reply(client, request, None)
        require_invariant(
            not rows or (rows[0][0], rows[-1][0]) == (number + 1, number + len(rows)),
            "the results follow the cursor without a gap",
            output,
        )
        self._heard[output] = time.monotonic()
        identity = rows[0][1] if rows else identity
        results = [row[2:] for row in takewhile(lambda row: row[1] == identity, rows)]
        while len(results) > 1 and len(pack(results)) > UPDATE_MAXIMUM:
            del results[len(results) // 2 :]
        send_reply(client, request, [identity, results])

    def _handle_result_refused(
        self, client: ClientConnection, request: int, output: str, number: int
    ) -> None:
        """Note for the status that a sink has stopped, because its destination refuses a result."""
        self._outbox_path(output)
        self._refused[output] = int(number)
        send_reply(client, request, None)

    def _handle_dead_letter(self, client: ClientConnection, request: int, output: str) -> None:
        """Note for the status that a sink has gone on without storing a result."""
        self._outbox_path(output)
        self._dead_letters[output] += 1
        send_reply(client, request, None)

    def _handle_sink_waits(
        self, client: ClientConnection, request: int, output: str, reason: str
    ) -> None:
        """Note for the status why a sink waits.  Without a reason, it no longer does."""
        self._outbox_path(output)
        self._waits[output] = str(reason), time.monotonic()
        send_reply(client, request, None)

    def _wait_reason(self, output: str) -> str:
        """Return why a sink waits, or "".  A sink that has stopped no longer repeats its reason."""
        reason, said = self._waits.get(output, ("", 0.0))
        return reason if time.monotonic() - said <= SILENT else ""

    def _refused_number(self, output: str) -> int | None:
        """Return the number of the result at which a sink has stopped, while the node keeps it."""
        number = self._refused.get(output, 0)
        return number if number > self._acknowledged_cursor(output)[0] else None

    def _handle_backlog(self, client: ClientConnection, request: int) -> None:
        """Reply how many results wait for a sink, and about how many messages for each peer.

        Also reply how many rows the queue in the order of time has, unless all of them wait for a
        watermark.  A source that waited for those would wait for ever.
        """
        waiting = {name: self._waiting_count(name) for name in self._paths}
        first, last = self._clients.awaited_messages(), self._core.delivery.last_numbers()
        messages = {peer: last[peer] - first[peer] + 1 for peer in first}
        is_working = self._has_queue and self._evaluator.count(f"{ORDER}.ripe")
        queued = self._evaluator.count(f"{ORDER}.held") if is_working else 0
        send_reply(client, request, [waiting, messages, queued])

    def _waiting_count(self, output: str) -> int:
        return self._evaluator.count(f"{self._paths[output]}.waiting")

    def status(self) -> list[SinkStatus]:
        """Return how many results each sink has stored, and how many wait for it."""
        now = time.monotonic()
        return [
            {
                "output": output,
                "stored": self._acknowledged_cursor(output)[0],
                "lag": self._waiting_count(output),
                "upsert": self._declared[output].upsert,
                "delete_if": self._declared[output].delete_if,
                "refused": self._refused_number(output),
                "dead_letters": self._dead_letters[output],
                "wait_reason": self._wait_reason(output),
                "silent_seconds": now - self._heard[output] if output in self._heard else None,
            }
            for output in self._paths
        ]
