"""One node of Maelstrom: it learns its name from the first message, and then runs the program."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from bloomish.lattices.values import Values
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.replica.log_state import log_states
from bloomish.runtime.simulation.maelstrom.client_adapter import MaelstromClients
from bloomish.runtime.simulation.maelstrom.message_bodies import BodyCodec
from bloomish.runtime.simulation.maelstrom.transport import MaelstromTransport

Message = Mapping[str, Any]

LOOK_AGAIN = 0.05
"""Seconds until a node that is not ready is checked again."""


class MaelstromNode:
    """A node.  `receive` takes the messages from Maelstrom, and `write` sends one to Maelstrom.

    The node answers `init` as soon as it can serve clients, and after `ready_within` seconds in any
    case.  Messages that come before the program is loaded wait.
    """

    def __init__(self, write: Callable[[Message], None], ready_within: float = 8.0) -> None:
        self._write = write
        self._ready_within = ready_within
        self._init: asyncio.Future[Message] = asyncio.get_running_loop().create_future()
        self._answered = False
        """Whether `init` has been answered."""
        self._early: list[tuple[Message, float]] | None = []
        """Messages that wait, each with the time of its arrival."""
        self._transport: MaelstromTransport
        self._clients: MaelstromClients

    @property
    def has_waiting_client(self) -> bool:
        """Whether a client waits for an answer."""
        if self._early is not None or not self._answered:
            return self._init.done()
        return self._clients.has_waiting_request

    def receive(self, messages: Iterable[Message]) -> None:
        """Handle messages of clients and peers that have arrived together."""
        loop = asyncio.get_running_loop()
        arrived = [(message, loop.time()) for message in messages]
        if not self._init.done() and arrived:
            (init, _), *arrived = arrived
            self._init.set_result(init)
            loop.call_later(self._ready_within, self._answer_init)
        if self._early is not None:
            self._early += arrived
        else:
            self._handle_message(arrived)

    def _handle_message(self, arrived: Iterable[tuple[Message, float]]) -> None:
        for message, time in arrived:
            if "frame" in message["body"]:
                self._transport.outbound_to(message["src"]).on_message(message["body"])
            else:
                self._clients.request(message["src"], message["body"], time)
        self._transport.context.loop.on_read_finished()

    async def run(
        self,
        compiled: Compiled,
        *,
        evaluator: str = "auto",
        seed: int = 0,
        on_stop: Callable[[str], None] = lambda reason: None,
    ) -> None:
        """Start the node when its name is known, and return when it can serve clients.

        All of its rosters list all nodes.
        """
        program = compiled.program
        externals = compiled.externals
        bodies = BodyCodec(program)
        init = (await self._init)["body"]
        name = init["node_id"]
        nodes = init["node_ids"]
        rules = make_evaluator(
            program,
            externals,
            node=name,
            rosters={
                collection.role: nodes
                for collection in program.collections
                if collection.kind == "roster"
            },
            seed=seed,
            which=evaluator,
        )
        rules.keep_to_itself()  # Maelstrom never restarts a node, so nothing needs a disk
        context = ConnectionContext(name, Directory(program.name, dict.fromkeys(nodes, ("", 0))))
        self._transport = MaelstromTransport(context, self._send)
        node = Node(
            program,
            rules,
            self._transport,
            values=Values(program.lattices, externals.lattices),
            on_stop=on_stop,
        )
        self._clients = MaelstromClients(node, bodies, self._send)
        node.begin()
        if _logs_accept_commands(node):
            self._answer_init()
        early = self._early or []
        self._early = None
        self._handle_message(early)
        while not _logs_accept_commands(node):
            await asyncio.sleep(LOOK_AGAIN)
        self._answer_init()

    def _send(self, receiver: str, body: dict[str, Any]) -> None:
        self._write({"src": self._init.result()["dest"], "dest": receiver, "body": body})

    def _answer_init(self) -> None:
        if not self._answered:
            self._answered = True
            init = self._init.result()
            self._send(init["src"], {"type": "init_ok", "in_reply_to": init["body"]["msg_id"]})


def _logs_accept_commands(node: Node) -> bool:
    """Return whether all logs accept commands, as far as this node knows."""
    return all(
        log.quorum and (log.leads or log.leader not in ("", node.address))
        for log in log_states(node.program, node.evaluator)
    )
