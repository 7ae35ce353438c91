"""Copies the store of a running node."""

import asyncio

from bloomish import connect
from bloomish.runtime.client.store_download import fetch_store


def copy_store(folder, name, path):
    async def fetch():
        async with connect(name, cluster=folder / "cluster.toml", timeout=60) as node:
            await fetch_store(node, path)

    asyncio.run(fetch())
