"""The network and the clients of Maelstrom, around nodes in this process.

It does what Maelstrom does to a node, and no more:

- Messages between nodes take time.  Those between clients and nodes do not.
- A cut drops messages at the time when they would arrive.
- A client that has waited too long leaves.  Whoever answers it is not heard any more.
"""

import asyncio
import json
from collections.abc import Callable, Mapping
from itertools import count
from typing import Any

from bloomish.notation.elaborate import Compiled
from bloomish.runtime.simulation.maelstrom.maelstrom_node import MaelstromNode

Message = Mapping[str, Any]


DEFINITE = (1, 10, 11, 12, 14, 20, 21, 22, 30)
"""Error codes which promise that a request has no effect."""


class ErrorReply(Exception):
    """A node has answered with an error."""

    def __init__(self, body: Message) -> None:
        super().__init__(body.get("text", ""))
        self.body = body

    @property
    def is_definite(self) -> bool:
        """Whether the request has certainly had no effect."""
        return self.body["code"] in DEFINITE


class MaelstromNetwork:
    """The nodes, the clients, and what is between them."""

    def __init__(
        self,
        compiled: Compiled,
        nodes: int,
        latency: Callable[[], float],
        seed: int = 0,
        evaluator: str = "auto",
    ) -> None:
        self.nodes = [f"n{number}" for number in range(nodes)]
        self.latency = latency
        self.messages = 0
        """Number of messages between nodes."""
        self.deaf: set[str] = set()
        """Nodes that have answered a client that had left."""
        self.stopped: list[str] = []
        self.cut: frozenset[tuple[str, str]] = frozenset()
        """Pairs of sender and receiver between which messages get lost."""
        self._clients: dict[str, MaelstromClient] = {}
        self._names = count()
        self._members = {node: MaelstromNode(self._write) for node in self.nodes}
        self._running = [
            asyncio.ensure_future(
                member.run(compiled, evaluator=evaluator, seed=seed, on_stop=self.stopped.append)
            )
            for member in self._members.values()
        ]

    async def start(self) -> None:
        """Tell all nodes their names, and wait until they are ready."""
        client = self.new_client()
        await asyncio.gather(
            *self._running,
            *(
                client.ask(node, {"type": "init", "node_id": node, "node_ids": self.nodes}, 10.0)
                for node in self.nodes
            ),
        )

    def new_client(self) -> MaelstromClient:
        """Return a new client."""
        client = MaelstromClient(self, f"c{next(self._names)}")
        self._clients[client.name] = client
        return client

    def remove_client(self, client: MaelstromClient) -> None:
        """Remove a client."""
        del self._clients[client.name]

    def send(self, message: Message) -> None:
        """Carry a message of a client."""
        self._members[message["dest"]].receive([message])

    def _write(self, message: Message) -> None:
        message = json.loads(json.dumps(message))
        sender = message["src"]
        receiver = message["dest"]
        if sender in self.deaf:
            return
        if receiver in self._members:
            self.messages += 1
            asyncio.get_running_loop().call_later(self.latency(), self._deliver_message, message)
        elif receiver in self._clients:
            self._clients[receiver].on_answer(message["body"])
        else:
            self.deaf.add(sender)

    def _deliver_message(self, message: Message) -> None:
        if (message["src"], message["dest"]) not in self.cut:
            self._members[message["dest"]].receive([message])


class MaelstromClient:
    """A client, which can ask any node."""

    def __init__(self, network: MaelstromNetwork, name: str) -> None:
        self.name = name
        self._network = network
        self._numbers = count(1)
        self._asked: dict[int, asyncio.Future[Message]] = {}

    async def ask(self, node: str, body: Message, timeout: float) -> Message:
        """Return the answer to a request, or raise RequestFailed.

        After `timeout` seconds, leave the network and raise TimeoutError.
        """
        number = next(self._numbers)
        answer = self._asked[number] = asyncio.get_running_loop().create_future()
        request = {**body, "msg_id": number}
        self._network.send({"src": self.name, "dest": node, "body": request})
        try:
            async with asyncio.timeout(timeout):
                answered: Message = await answer
                return answered
        except TimeoutError:
            self._network.remove_client(self)
            raise

    def on_answer(self, body: Message) -> None:
        """Take an answer.  Each request gets only one."""
        answer = self._asked.pop(body["in_reply_to"])
        if body["type"] == "error":
            answer.set_exception(ErrorReply(body))
        else:
            answer.set_result(body)
