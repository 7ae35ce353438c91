"""The tills of `programs/services`: a head office and five sites, each one replica with a disk.

One client calls the node of its site, and waits for each answer.

A sale that reads a copied price takes turns with one that gets its price as an argument, and stores
its row in a table without a reference.  Whether or not it sells, each site costs group 0 one round
a minute, to renew its copy.
"""

import asyncio
import logging
import signal
import time
from collections.abc import Iterable
from functools import partial
from tempfile import TemporaryDirectory
from typing import Any

import psutil

from benchmarks.delays import delayed
from benchmarks.row import Row, at_least, at_most, beside
from benchmarks.services import latency
from benchmarks.turns import medians, processor_seconds
from bloomish import Acting, NodeUnavailable, OutcomeUnknown, launch
from bloomish.programs.services.tills import OWNER
from bloomish.runtime.operate.cluster.cluster import RunningCluster

log = logging.getLogger(__name__)
PROGRAM = "benchmarks.programs.tills"
NODES = [f"shop{number}-0" for number in range(6)]
OFFICE, SITE, SHOP = "shop0-0", "shop3-0", "3/oslo"
DISTANCE = 0.080
TIMEOUT = 2.0
"""The seconds after which a call at a site that is cut off counts as not answered."""


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    yield from asyncio.run(_figures(100 if quick else 1_000))


async def _figures(sales: int) -> list[Row]:
    with TemporaryDirectory() as data:
        async with (
            delayed(NODES, DISTANCE) as routes,
            launch(PROGRAM, data=data, routes=routes, check=False) as cluster,
            cluster.connect(SITE, 60) as node,
        ):
            till = node.acting_as(OWNER)
            await till.ask("add_item", "tea", "Green tea", 300, timeout=60)
            await till.ask("hire", SHOP, OWNER, "manager", timeout=60)
            await till.ask("receive", SHOP, "tea", 10**6, timeout=60)
            return [
                await _latency(till, sales // 20),
                *await _work_at_office(cluster, till, sales),
                await _cut_off(cluster, till),
            ]


async def _latency(till: Acting, calls: int) -> Row:
    log.info("sales with and without a copied price")
    copied, typed = await medians(
        20,
        partial(latency, lambda _: till.ask("sell", SHOP, "tea", 1), calls),
        partial(latency, lambda _: till.ask("sell_at", SHOP, "tea", 1, 300), calls),
    )
    name = f"a sale that reads a copied price, {DISTANCE * 1000:g} ms from head office"
    return beside(name, "ms", copied, "a sale that reads none", typed, at_most=1.2)


def _process(cluster: RunningCluster, name: str) -> psutil.Process:
    process = cluster.members[name].process
    assert process is not None
    return psutil.Process(process.pid)


async def _office_position(cluster: RunningCluster) -> int:
    status = await cluster.status_of(OFFICE)
    assert status is not None
    return status["logs"][0]["slot"]


async def _work_at_office(cluster: RunningCluster, till: Acting, sales: int) -> list[Row]:
    """Measure what group 0 does during sales, beyond what it does in an equally long pause."""
    log.info("the work of head office")
    office, site = _process(cluster, OFFICE), _process(cluster, SITE)
    position = await _office_position(cluster)
    office_before, site_before = processor_seconds(office), processor_seconds(site)
    began = time.monotonic()
    for _ in range(sales):
        await till.ask("sell", SHOP, "tea", 1)
    office_after, site_after = processor_seconds(office), processor_seconds(site)
    await asyncio.sleep(time.monotonic() - began)
    idle = processor_seconds(office) - office_after
    rounds = await _office_position(cluster) - position
    at_office = 1000 * round(office_after - office_before - idle, 3) / sales
    at_site = 1000 * (site_after - site_before) / sales
    name = "processor time at group 0 for a sale"
    note = f"{rounds} in {sales:,} sales"
    return [
        beside(name, "ms", at_office, "at the site", at_site, at_most=0.05),
        at_most("rounds of the log of group 0 for a sale", "", rounds / sales, 0.05, note=note),
    ]


async def _cut_off(cluster: RunningCluster, till: Acting) -> Row:
    """Freeze all other nodes, and count the operations that succeed at the site."""
    log.info("the site is cut off")
    sale = (await till.ask("sell", SHOP, "tea", 1)).rows[0].sale
    note = (await till.ask("add_note", SHOP, "order cups")).rows[0].note
    calls: dict[str, tuple[Any, ...]] = {
        "hire": (SHOP, "ann", "clerk"),
        "dismiss": (SHOP, "ann"),
        "clock_in": (SHOP,),
        "clock_out": (SHOP,),
        "receive": (SHOP, "tea", 1),
        "write_off": (SHOP, "tea", 1),
        "sell": (SHOP, "tea", 1),
        "refund": (SHOP, sale),
        "add_note": (SHOP, "order spoons"),
        "edit_note": (SHOP, note, "order mugs"),
        "delete_note": (SHOP, note),
        "add_item": ("jam", "Plum jam", 400),
        "set_price": ("tea", 350),
        "retire_item": ("tea",),
    }
    others = [name for name in NODES if name != SITE]
    unanswered = []
    try:
        for name in others:
            cluster.kill(name, signal.SIGSTOP)
        for name, arguments in calls.items():
            try:
                await till.ask(name, *arguments, timeout=TIMEOUT)
            except NodeUnavailable, OutcomeUnknown:
                unanswered.append(name)
    finally:
        for name in others:
            cluster.kill(name, signal.SIGCONT)
    name = f"operations that a site answers while it is cut off, of {len(calls)}"
    return at_least(name, "", len(calls) - len(unanswered), 11, note=f"not {', '.join(unanswered)}")
