"""A shop on three replicas: what each operation costs, and what works during a partition."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from tempfile import TemporaryDirectory

from bloomish.runtime.client.client import NodeUnavailable, RemoteNode
from bloomish.runtime.client.service.call_results import Refused
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from bloomish.runtime.operate.cluster.launch_entry import launch
from bloomish.runtime.simulation.torture.proxy_network import ProxyNetwork
from bloomish.runtime.simulation.world.fault_schedule import LinkFault

TARGET = "bloomish.programs.services.shop"
REPLICAS = ("shop-0", "shop-1", "shop-2")
CUT = LinkFault("partition", REPLICAS[:2], REPLICAS[2:], 0, 0)
OK = "ok"
NO_ANSWER = "no answer"
TIMEOUT = 2.0
"""Seconds for which the customer on the minority side of the partition waits."""


@dataclass(frozen=True)
class CallRecord:
    """A call at a replica, and its answer."""

    replica: str
    call: str
    answer: str
    milliseconds: float


@dataclass
class ShopStory:
    """All calls of the demo, and what each replica has at the end."""

    calls: list[CallRecord] = field(default_factory=list)
    tables: dict[str, dict[str, int]] = field(default_factory=dict)
    contradictions: list[str] = field(default_factory=list)


class _ShopDemo:
    def __init__(self, nodes: dict[str, RemoteNode], say: Callable[[str], None]) -> None:
        self.nodes = nodes
        self.say = say
        self.story = ShopStory()

    async def call_and_print(
        self, replica: str, name: str, *values: object, key: str | None = None, timeout: float = 60
    ) -> str:
        """Make a call, print it with its answer, and return the answer."""
        time = asyncio.get_running_loop().time
        started = time()
        try:
            await self.nodes[replica].ask(name, *values, idempotency_key=key, timeout=timeout)
            answer = OK
        except Refused as refusal:
            answer = f"refused: {refusal.reason}"
        except NodeUnavailable:
            answer = NO_ANSWER
        text = f"{name}({', '.join(map(repr, values))})".replace("'", '"')
        exchange = CallRecord(replica, text, answer, (time() - started) * 1000)
        self.story.calls.append(exchange)
        self.say(f"  {replica}  {text:<34}{answer:<19}{exchange.milliseconds:>7,.0f} ms")
        return answer

    def expect(self, holds: bool, what: str) -> None:
        if not holds:
            self.story.contradictions.append(what)

    async def run(self, network: ProxyNetwork) -> ShopStory:
        call = self.call_and_print
        say = self.say
        first, second, alone = REPLICAS
        say("\n2. Three replicas run the shop. It has one teapot, and 60 cups.\n")
        await call(first, "restock", "teapot", 1)
        await call(alone, "restock", "cup", 60)
        await call(alone, "buy", "di", {"cup": 1})
        await self.record_replica_tables()

        say(f"\n3. The network is cut: {alone} is alone. It still sells its share of cups.\n")
        network.cut(CUT)
        free = [
            await call(alone, "buy", "ed", {"cup": 2}),
            await call(alone, "review", "teapot", "pours well"),
            await call(alone, "restock", "tea", 10),
            await call(first, "review", "teapot", "too small"),
            await call(second, "restock", "tea", 5),
        ]
        self.expect(set(free) == {OK}, "an early call had no answer while the network was cut")

        say(
            "\n4. Three customers want the last teapot. Nobody has rights to it: the log decides.\n"
        )
        bought = await asyncio.gather(
            call(first, "buy", "ada", {"teapot": 1}),
            call(second, "buy", "bo", {"teapot": 1}),
            call(alone, "buy", "cy", {"teapot": 1}, key="cy's order", timeout=TIMEOUT),
        )

        say("\n5. The network heals. Cy asks again, with the same idempotency key.\n")
        network.heal(CUT)
        again = await call(alone, "buy", "cy", {"teapot": 1}, key="cy's order")
        self.expect([*bought, again].count(OK) == 1, "the teapot was not sold exactly once")

        say("\n6. The log now has the calls of both sides.\n")
        await self.record_replica_tables()
        for replica, rows in self.story.tables.items():
            say(f"  {replica}  " + ", ".join(f"{name}: {number}" for name, number in rows.items()))
            expected = {"tea": 15, "teapots": 0, "cups": 57, "orders": 3, "reviews": 2}
            self.expect(rows == expected, f"{replica} has {rows}")
        return self.story

    async def record_replica_tables(self) -> None:
        """Note what each replica has, once it has all calls so far."""
        for replica, node in self.nodes.items():
            stock = {}
            for name, item in (("tea", "tea"), ("teapots", "teapot"), ("cups", "cup")):
                answer = await node.ask("in_stock", item, latest=True, timeout=60)
                stock[name] = sum(row.qty for row in answer.rows)
            counted = {name: len(await node.contents(name)) for name in ("orders", "reviews")}
            self.story.tables[replica] = stock | counted


async def play_shop(
    evaluator: str,
    say: Callable[[str], None],
    then: Callable[[RunningCluster], Awaitable[None]] | None = None,
) -> ShopStory:
    """Run the shop on three processes, and `say` each part of the story when it has happened.

    After the story, `then` gets the running cluster.
    """
    with TemporaryDirectory() as folder:
        async with (
            ProxyNetwork(REPLICAS) as network,
            launch(
                TARGET, data=folder, evaluator=evaluator, routes=network.directory_for
            ) as cluster,
        ):
            nodes = {name: await cluster.connect(name) for name in REPLICAS}
            try:
                story = await _ShopDemo(nodes, say).run(network)
            finally:
                for node in nodes.values():
                    await node.close()
            if then is not None:
                await then(cluster)
            return story
