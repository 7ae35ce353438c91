"""The shopping that `bloomish demo` replays on six processes.

Three shoppers replay what a dozen households did on three devices each. Three replicas of the cart
receive it, each in its own order unless coordination gives them a common one.
"""

import asyncio
import csv
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from importlib.resources import files
from itertools import groupby
from typing import Any

from bloomish.runtime.client.client import RemoteNode, Watch
from bloomish.runtime.operate.cluster.launch_entry import launch

MODULE = "bloomish.programs.cart"
SHOPPERS = ("shopper-0", "shopper-1", "shopper-2")
REPLICAS = ("replica-0", "replica-1", "replica-2")
BATCH = 10
"""Maximum number of actions that a device sends at once."""
POLL = 0.1
"""Seconds between two polls of the replicas."""
STILL = 1.5
"""Seconds for which the replicas must not have changed."""

Action = tuple[str, tuple[Any, ...]]  # the input that takes it, and the row
Holdings = dict[str, dict[str, int]]  # session -> item -> quantity


@dataclass(frozen=True)
class Cart:
    """A cart as the demo runs it."""

    name: str
    target: str
    must_agree: bool
    coordinate: bool = True


DESTRUCTIVE = Cart(
    "DestructiveCart, as written", f"{MODULE}:destructive", must_agree=False, coordinate=False
)
COORDINATED = Cart("DestructiveCart", f"{MODULE}:destructive", must_agree=True)
LATTICE = Cart("LatticeCart", f"{MODULE}:lattice", must_agree=True)


@dataclass
class ReplicaContents:
    """What one replica holds at the end."""

    carts: Holdings
    receipts: Holdings


@dataclass
class CartRun:
    """The run of one cart, and how many rows its nodes have sent."""

    cart: Cart
    actions: int
    sent: int = 0
    replicas: dict[str, ReplicaContents] = field(default_factory=dict)

    def diverged_sessions(self, what: str) -> list[str]:
        """Return the sessions whose `carts` or `receipts` differ between replicas."""
        held: list[Holdings] = [getattr(replica, what) for replica in self.replicas.values()]
        return [
            session
            for session in sorted(self.sessions(what))
            if any(carts.get(session) != held[0].get(session) for carts in held)
        ]

    def sessions(self, what: str) -> set[str]:
        """Return the sessions with `carts` or `receipts` at any replica."""
        return {session for replica in self.replicas.values() for session in getattr(replica, what)}

    @property
    def replicas_agree(self) -> bool:
        """Whether all replicas hold the same carts and receipts."""
        return not self.diverged_sessions("carts") and not self.diverged_sessions("receipts")


def recorded_actions(limit: int | None) -> dict[str, list[Action]]:
    """Return the recorded actions of each shopper, in their order."""
    text = (files("bloomish.programs") / "data" / "cart_actions.csv").read_text()
    actions: dict[str, list[Action]] = {shopper: [] for shopper in SHOPPERS}
    for line in list(csv.DictReader(text.splitlines()))[:limit]:
        shopper = actions[f"shopper-{line['shopper']}"]
        if line["item"]:
            row = (line["session"], int(line["request"]), line["item"], int(line["change"]))
            shopper.append(("do", row))
        else:
            listed = tuple(int(request) for request in line["checkout"].split())
            shopper.append(("pay", (line["session"], listed)))
    return actions


async def run_cart(
    cart: Cart, actions: dict[str, list[Action]], evaluator: str, progress: Callable[[int], None]
) -> CartRun:
    """Run six processes from start to quiescence, and return what the replicas hold then."""
    outcome = CartRun(cart, sum(map(len, actions.values())))
    # One cart is meant to go wrong, so the warning about missing coordination is turned off.
    launching = launch(cart.target, coordinate=cart.coordinate, evaluator=evaluator, check=False)
    async with launching as cluster, AsyncExitStack() as stack:
        nodes = {
            name: await stack.enter_async_context(cluster.connect(name))
            for name in (*SHOPPERS, *REPLICAS)
        }
        watches = {name: await nodes[name].watch("receipt") for name in REPLICAS}
        await asyncio.gather(
            *(replay_actions(nodes[replica], mine, progress) for replica, mine in actions.items())
        )
        printed = await wait_for_final_receipts(nodes, watches)
        for status in (await cluster.status()).values():
            outcome.sent += status["counters"]["rows_out"]
        for name in REPLICAS:
            carts = items_by_session(await nodes[name].contents("cart"))
            outcome.replicas[name] = ReplicaContents(carts, items_by_session(printed[name]))
    return outcome


async def replay_actions(
    device: RemoteNode, actions: Sequence[Action], progress: Callable[[int], None]
) -> None:
    """Send the actions of one device in their order, several at a time."""
    for collection, grouped_actions in groupby(actions, key=lambda action: action[0]):
        rows = [row for _, row in grouped_actions]
        for start in range(0, len(rows), BATCH):
            batch = rows[start : start + BATCH]
            await device.insert(collection, batch)
            progress(len(batch))


async def wait_for_final_receipts(
    nodes: dict[str, RemoteNode], watches: dict[str, Watch[Any]]
) -> dict[str, list[Any]]:
    """Wait until no replica changes any more, and return their receipts.

    Nodes with a leader exchange heartbeats for ever, so waiting for silence would not end.
    """
    printed: dict[str, list[Any]] = {name: [] for name in REPLICAS}
    last = None
    changed = time.monotonic()
    while time.monotonic() < changed + STILL:
        for name, watch in watches.items():
            printed[name] += watch.ready()
        carts = [await nodes[name].contents("cart") for name in REPLICAS]
        now = (carts, [len(rows) for rows in printed.values()])
        if now != last:
            last = now
            changed = time.monotonic()
        await asyncio.sleep(POLL)
    return printed


def items_by_session(rows: Sequence[tuple[Any, ...]]) -> Holdings:
    """Return the items of each session.

    Rows are (session, item, quantity), or (session, requests) with all changes of the session.
    """
    held: dict[str, Counter[str]] = {}
    for session, *rest in rows:
        cart = held.setdefault(session, Counter())
        if len(rest) == 1:
            for _, changes in rest[0]:
                for item, change in changes:
                    cart[item] += change
        else:
            cart[rest[0]] += rest[1]
    return {
        session: {i: count for i, count in sorted(counts.items()) if count}
        for session, counts in sorted(held.items())
    }
