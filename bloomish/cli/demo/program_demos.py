"""Three programs on real processes: a lattice, an inserted log and an inserted commit."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.operate.cluster.launch_entry import launch

TIMEOUT = 60.0
"""Seconds for which a scene waits for its rows."""
Tables = dict[str, list[Any]]
"""The rows of one collection, by node."""


@dataclass
class ProgramsDemoResult:
    """What the nodes of each program hold at the end."""

    carts: dict[str, list[str]] = field(default_factory=dict)
    owners: dict[str, str] = field(default_factory=dict)
    balances: dict[str, int] = field(default_factory=dict)
    contradictions: list[str] = field(default_factory=list)


class _ProgramsDemo:
    def __init__(self, evaluator: str, say: Callable[[str], None]) -> None:
        self._evaluator = evaluator
        self._say = say
        self.scenes = ProgramsDemoResult()

    @asynccontextmanager
    async def _launch_program(self, name: str) -> AsyncIterator[dict[str, RemoteNode]]:
        self._say(f"  $ bloomish run bloomish.programs.{name}")
        launching = launch(f"bloomish.programs.{name}", evaluator=self._evaluator)
        async with launching as cluster, AsyncExitStack() as stack:
            yield {
                member: await stack.enter_async_context(cluster.connect(member))
                for member in cluster.members
            }

    async def _wait_for_rows(
        self, nodes: dict[str, RemoteNode], role: str, name: str, is_done: Callable[[Tables], bool]
    ) -> Tables:
        """Return a collection's rows at each node of a role, once `is_done` or after `TIMEOUT`."""
        time = asyncio.get_running_loop().time
        end = time() + TIMEOUT
        while True:
            found = {
                node_name: await node.contents(name)
                for node_name, node in nodes.items()
                if role in node_name
            }
            if is_done(found):
                return found
            if time() > end:
                self.scenes.contradictions.append(f"`{name}` stays incomplete: {found}")
                return found
            await asyncio.sleep(0.05)

    def _expect(self, holds: bool, what: str) -> None:
        if not holds:
            self.scenes.contradictions.append(what)

    async def play_lattice_scene(self) -> None:
        self._say("A. A lattice needs no coordination. Three devices fill one cart at once.\n")
        items = ("milk", "tea", "rice")
        async with self._launch_program("cart:lattice") as nodes:
            rows = {
                f"shopper-{number}": ("ann", number, item, 1) for number, item in enumerate(items)
            }
            await _insert_concurrently(nodes, "do", rows)
            carts = await self._wait_for_rows(
                nodes,
                "replica",
                "cart",
                lambda found: all(len(_cart_items(node_rows)) == 3 for node_rows in found.values()),
            )
        for replica, cart in carts.items():
            self.scenes.carts[replica] = _cart_items(cart)
            self._say(f"  {replica}   {', '.join(_cart_items(cart))}")

    async def play_log_scene(self) -> None:
        self._say(
            "\nB. Two users claim one name at once. The program has a race, so it gets Paxos.\n"
        )
        async with self._launch_program("user_names") as nodes:
            await _insert_concurrently(
                nodes, "want", {"client-0": ("root", "ada"), "client-1": ("root", "bo")}
            )
            owners = await self._wait_for_rows(
                nodes, "registry", "owners", lambda found: all(found.values())
            )
        for registry, rows in owners.items():
            for name, owner in rows:
                self.scenes.owners[registry] = owner
                self._say(f"  {registry}  {name} belongs to {owner}")
        self._expect(len({*self.scenes.owners.values()}) == 1, "the name has two owners")

    async def play_commit_scene(self) -> None:
        self._say(
            "\nC. Alice has 100, and sends 70 to Bob and 70 to Carol at another bank. A debit and"
            "\n   its credit must both happen or neither, so the program gets two-phase commit.\n"
        )
        async with self._launch_program("bank") as nodes:
            rows = {
                f"teller-{number}": (number + 1, "bank-0", "alice", "bank-1", payee, 70)
                for number, payee in enumerate(("bob", "carol"))
            }
            await _insert_concurrently(nodes, "transfer", rows)
            await self._wait_for_rows(nodes, "teller", "short", lambda found: any(found.values()))
            for table in ("drawn", "paid"):
                await self._wait_for_rows(nodes, "bank", table, lambda found: any(found.values()))
            for bank, accounts in (("bank-0", ["alice"]), ("bank-1", ["bob", "carol"])):
                held: list[Any] = await nodes[bank].contents("balance")
                balances = dict(held)
                for account in accounts:
                    self.scenes.balances[account] = balances[account]
                    self._say(f"  {bank}      {account} has {balances[account]}")
        moved = sorted(self.scenes.balances.values())
        self._expect(moved == [30, 100, 170], "not exactly one transfer has happened")


async def _insert_concurrently(
    nodes: dict[str, RemoteNode], name: str, rows: dict[str, Any]
) -> None:
    await asyncio.gather(*(nodes[node].insert(name, [row]) for node, row in rows.items()))


def _cart_items(cart: Sequence[Any]) -> list[str]:
    return sorted(
        item for _, asked in cart for changes in dict(asked).values() for item, _ in changes
    )


async def play_programs(evaluator: str, say: Callable[[str], None]) -> ProgramsDemoResult:
    """Run the three programs, and `say` each part when it has happened."""
    play = _ProgramsDemo(evaluator, say)
    await play.play_lattice_scene()
    await play.play_log_scene()
    await play.play_commit_scene()
    return play.scenes
