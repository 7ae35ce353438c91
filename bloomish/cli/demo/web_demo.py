"""`bloomish demo --web`: the shop stays open, with customers, and the console shows it."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from random import Random

from bloomish.cli.web_options import wait_for_signal
from bloomish.runtime.client.client import RequestFailed
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from bloomish.runtime.web.api.server import WebServer
from bloomish.runtime.web.console.combined_site import serve_console_and_apis

USERS = ("ada", "bo", "cy", "di", "ed")
ITEMS = ("tea", "cup", "spoon", "teapot")
CALLS = 10
"""About how many calls the customers make in a second."""


async def serve_until_signalled(
    server: WebServer, say: Callable[[str], None], cluster: RunningCluster
) -> None:
    """Serve the console until a signal comes."""
    say("\n7. The shop stays open until Ctrl-C. Kill a replica, and watch the console.\n")
    for name, member in cluster.members.items():
        if member.process is not None:
            say(f"  {name} is the process {member.process.pid}")
    async with serve_console_and_apis(server, cluster, lambda line: say(f"  {line}")):
        shopping = asyncio.create_task(_simulate_customer(cluster, Random(0)))
        try:
            await wait_for_signal()
        finally:
            shopping.cancel()
            await asyncio.wait({shopping})


async def _simulate_customer(cluster: RunningCluster, random: Random) -> None:
    """Make calls for ever.  Nobody restocks teapots, so their buyers are refused."""
    async with cluster.connect("shop") as shop:
        while True:
            user = random.choice(USERS)
            item = random.choice(ITEMS)
            calls = [
                ("in_stock", item),
                ("buy", user, {item: random.randint(1, 3)}),
                ("restock", random.choice(ITEMS[:-1]), 10),
                ("review", item, f"{user} likes it"),
            ]
            ((name, *values),) = random.choices(calls, (10, 6, 1, 1))
            with suppress(RequestFailed):  # the console counts refusals and failures
                await shop.ask(str(name), *values)
            await asyncio.sleep(random.expovariate(CALLS))
