"""CALM in numbers: one application in three forms, each with the coordination that it needs.

The destructive cart gets a log (Multi-Paxos), the disorderly cart a seal at the checkout, and the
lattice cart nothing. Each one runs on the same six processes, under the same customers, and while
the network is cut in two.
"""

import asyncio
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from benchmarks import groups, orders
from benchmarks.row import Row, at_least, at_most
from benchmarks.shopping import (
    OPERATIONS,
    REPLICAS,
    SHOPPERS,
    Session,
    Shop,
    disagreeing,
    quantiles,
)
from bloomish import launch
from bloomish.runtime.simulation.torture.proxy_network import ProxyNetwork
from bloomish.runtime.simulation.world.fault_schedule import LinkFault

CART = "bloomish.programs.cart"
CUSTOMERS = 48
ASKED = 10
"""How many sessions of each kind run while the network is cut."""
TIMEOUT = 3.0
"""How long each session may wait for a receipt."""
SETTLING = 2.0
"""The time from the cut to the first session.

By then, the majority has a new leader if it needs one.
"""
MINORITY = ("replica-0", "shopper-0")
MAJORITY = ("replica-1", "replica-2", "shopper-1", "shopper-2")
CUT = LinkFault("partition", MINORITY, MAJORITY, 0, 0)


@dataclass(frozen=True)
class Variant:
    """A form of the cart, and what is inserted into it."""

    name: str
    target: str
    what: str
    formula: str
    """The rows between nodes, for `n` replicas, `d` devices, and sessions of `k` changes."""


VARIANTS = (
    Variant(
        "destructive + log",
        f"{CART}:destructive",
        "Multi-Paxos inserted",
        "2 + 3(n - 1) / batch, and heartbeats",
    ),
    Variant(
        "disorderly + seal",
        f"{CART}:disorderly",
        "seals of all devices inserted",
        "n + 2nd / (k + 1)",
    ),
    Variant("lattice", f"{CART}:lattice", "nothing inserted", "n"),
)


def run(quick: bool) -> Iterable[Row]:
    """Measure each form under load, and while the network is cut."""
    seconds = 2.0 if quick else 8.0
    for variant in VARIANTS:
        yield from asyncio.run(_under_load(variant, seconds))
    for variant in VARIANTS:
        yield from asyncio.run(_cut_in_two(variant))
    for compared in (orders.fifo_beside_durable, orders.shards_beside_uncoordinated):
        yield from asyncio.run(compared(3 if quick else 30, 0.3))
    yield from asyncio.run(groups.groups_beside_single_nodes(quick))


async def _under_load(variant: Variant, seconds: float) -> list[Row]:
    """Run customers that wait for a receipt before they shop again."""
    async with (
        launch(variant.target, coordinate=True, in_memory=True) as cluster,
        Shop(cluster) as shop,
    ):
        await shop.customer(SHOPPERS[:2], time.perf_counter() + seconds / 4)
        warm, sent = len(shop.sessions), await shop.sent()
        began = time.perf_counter()
        until = began + seconds
        await asyncio.gather(*(shop.customer(devices(n), until) for n in range(CUSTOMERS)))
        spent = time.perf_counter() - began
        await asyncio.sleep(SETTLING / 2)
        sent = await shop.sent() - sent
        served = list(shop.sessions.values())[warm:]
    operations = OPERATIONS * len(served)
    median, high = quantiles([one.answered - one.asked for one in served])
    return [
        Row(f"{variant.name}: throughput", "operations/s", operations / spent, note=variant.what),
        Row(f"{variant.name}: checkout, p50", "ms", 1000 * median),
        Row(f"{variant.name}: checkout, p99", "ms", 1000 * high),
        Row(f"{variant.name}: messages", "/operation", sent / operations, note=variant.formula),
        at_most(
            f"{variant.name}: differing receipts",
            "",
            disagreeing(served),
            0,
            note=f"of {len(served):,}",
        ),
    ]


def devices(customer: int) -> Sequence[str]:
    """Return the two devices of a customer."""
    return SHOPPERS[customer % 3], SHOPPERS[(customer + 1) % 3]


async def _cut_in_two(variant: Variant) -> list[Row]:
    """Find out which devices get answers during the cut, and after it."""
    async with (
        ProxyNetwork((*REPLICAS, *SHOPPERS)) as network,
        launch(
            variant.target, coordinate=True, in_memory=True, routes=network.directory_for
        ) as cluster,
        Shop(cluster) as shop,
    ):
        await _answered(shop, [await shop.shop(SHOPPERS)], TIMEOUT)
        network.cut(CUT)
        await asyncio.sleep(SETTLING)
        kinds = {
            "minority, own devices": ("shopper-0",),
            "majority, own devices": ("shopper-1", "shopper-2"),
            "devices on both sides": ("shopper-0", "shopper-1"),
        }
        asked = {kind: [await shop.shop(own) for _ in range(ASKED)] for kind, own in kinds.items()}
        everything = [one for sessions in asked.values() for one in sessions]
        during = await _answered(shop, everything, TIMEOUT)
        rows = [
            Row(
                f"{variant.name}, cut: {kind}",
                f"of {ASKED} answered",
                sum(one in during for one in sessions),
                note=_by_whom(sessions),
            )
            for kind, sessions in asked.items()
        ]
        network.heal(CUT)
        after = await _answered(shop, everything, 2 * TIMEOUT)
        name, unit = f"{variant.name}, healed", f"of {len(everything)} answered"
        rows.append(at_least(name, unit, len(after), len(everything)))
        name = f"{variant.name}, healed: differing receipts"
        rows.append(at_most(name, "", disagreeing(everything), 0))
        return rows


async def _answered(shop: Shop, sessions: Sequence[Session], timeout: float) -> list[Session]:
    """Return the sessions that get a receipt in time."""
    waits = [asyncio.create_task(one.first.wait()) for one in sessions]
    _, pending = await asyncio.wait(waits, timeout=timeout)
    for wait in pending:
        wait.cancel()
    return [one for one in sessions if one.first.is_set()]


def _by_whom(sessions: Sequence[Session]) -> str:
    """Return the replicas that have printed receipts for these sessions."""
    replicas = sorted({replica for one in sessions for replica in one.receipts})
    return f"by {', '.join(replicas)}" if replicas else "by nobody"
