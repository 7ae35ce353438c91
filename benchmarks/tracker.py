"""The issue tracker of `programs/services`, on three replicas that sync to disk.

One client calls the leader as a member of one project, and waits for each answer.
"""

import asyncio
import logging
from collections.abc import Iterable
from pathlib import Path

import psutil

from benchmarks.delays import delayed
from benchmarks.row import Row, beside
from benchmarks.services import Call, latency, replicas
from benchmarks.turns import settled
from bloomish import Acting, RemoteNode

log = logging.getLogger(__name__)
PROGRAMS = Path(__file__).parent / "programs" / "tracker.py"
DISTANCE = 0.040
AT_ONCE = 5000


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    yield asyncio.run(_distant(20 if quick else 200))
    yield from asyncio.run(_growth((10**4, 10**5 if quick else 10**6), 50 if quick else 300))


async def _member(node: RemoteNode) -> Acting:
    ada = node.acting_as("ada")
    await ada.ask("sign_up", "ada@example.org", timeout=60)
    await ada.ask("create_project", "p", "a project")
    return ada


async def _distant(calls: int) -> Row:
    """Time writes.  Nine in ten comment, close, reopen or label, and the tenth opens an issue."""
    took = {}
    for name in ("planned", "all_ordered"):
        log.info("replicas at a distance, %s", name.replace("_", " "))
        async with (
            delayed([f"tracker-{n}" for n in range(3)], DISTANCE) as routes,
            replicas(f"{PROGRAMS}:{name}", routes=routes) as (leader, *_),
        ):
            ada, opening = await _member(leader), ("open_issue", "p", "a title", "", ["bug"])
            labels = [(one, "p", 1, "urgent") for one in ("add_label", "remove_label")]
            changes = [("close_issue", "p", 1), ("reopen", "p", 1), *labels]
            writes = [opening, *changes, *[("comment", "p", 1, "a comment")] * 5]
            await ada.ask(*opening)
            took[name] = await latency(lambda n: ada.ask(*writes[n % 10]), calls)  # noqa: B023
    name = f"median write, {DISTANCE * 1000:g} ms between replicas"
    return beside(name, "ms", took["planned"], "ordered=True", took["all_ordered"], at_most=0.1)


async def _growth(sizes: tuple[int, int], calls: int) -> list[Row]:
    """Time calls in a project with few issues, and with many."""
    took: dict[str, list[float]] = {}
    async with replicas(f"{PROGRAMS}:filled") as (node, *_):
        ada, rows = await _member(node), 0
        timed: dict[str, Call] = {
            "open_issue": lambda n: ada.ask("open_issue", "p", "a title", "", ["bug"], timeout=60),
            "page": lambda n: ada.ask("page", "p", "open", timeout=60),
        }
        for size in sizes:
            log.info("%s issues", f"{size:,}")
            while rows < size:
                await node.ask("fill", [*range(rows, rows + AT_ONCE)], timeout=60)
                rows += AT_ONCE
            await settled(*psutil.Process().children())  # the replicas still write the new rows
            for name, call in timed.items():
                took.setdefault(name, []).append(await latency(call, calls))
            rows += calls
    small, large = (f"{size:,} rows" for size in sizes)
    return [
        beside(f"`{name}`, {large}", "ms", late, small, early, at_most=2)
        for name, (early, late) in took.items()
    ]
