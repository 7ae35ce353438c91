"""What Python's types cost in a tick, and how long questions about a million rows take.

Measured on two cores of an AMD EPYC:

- A program multiplies, compares and sums 200,000 orders, 10,000 in each tick.  With `Decimal`,
  `date` and `UUID`, the ticks take 0.045 s of processor time, and taking the rows from Python 0.092
  s.  With `int` and `str`, these take 0.029 s and 0.014 s.  Each figure is the least of three
  turns.
- One node has a table of a million rows, and a view of it.  For one row of the view,
  `bloomish why` takes 0.5 s and `why-not` 0.4 s, with the start of Python.  `bloomish query` counts
  all rows in 0.5 s.  Meanwhile, another client waits at most 66 ms for an answer.
"""

import asyncio
import sys
import time
from collections.abc import Iterator
from datetime import date, timedelta
from decimal import Decimal
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from uuid import UUID

from benchmarks.row import Row, at_most, beside
from benchmarks.ticks import evaluator
from bloomish import Key, Program, _, input, launch, notin, scratch, sum_, table, variables

day, n, order, price, seat, user = variables("day n order price seat user")
BATCH = 10_000


def orders(name: type, money: type, when: type, week: object) -> type[Program]:
    """Return a program that joins, computes, compares and sums values of these types."""

    class Orders(Program):
        put = input(order=int, user=name, price=money, n=int, day=when)
        kept = table(order=Key(int), user=name, total=money, due=when)
        spent = scratch(user=name, total=money)

        kept(order, user, price * n, day + week) <= put(order, user, price, n, day) & (price > 0)
        spent(user, sum_(price)) <= kept(_, user, price, _)

    return Orders


class Seats(Program):
    """Has a large table, and a view of it."""

    offer = input(seat=Key(int), price=int)
    seats = table(seat=Key(int), price=int)
    sold = table(seat=int)
    free = scratch(seat=int, price=int)

    sold <= [(7,)]
    seats <= offer
    free(seat, price) <= seats(seat, price) & notin(sold(seat))


def run(quick: bool) -> Iterator[Row]:
    """Yield the figures of this group."""
    if find_spec("bloomish._engine") is None:
        return
    count = 2 * BATCH if quick else 20 * BATCH
    plain = [(k, f"user {k % 500}", 1 + k % 997, 1 + k % 5, k % 365) for k in range(count)]
    first = date(2030, 1, 1)
    typed = [
        (k, UUID(int=k % 500), Decimal(cents) / 100, pieces, first + timedelta(days))
        for k, _, cents, pieces, days in plain
    ]
    sides = (
        (orders(UUID, Decimal, date, timedelta(7)), typed),
        (orders(str, int, int, 7), plain),
    )
    turns = [[_seconds(*side) for side in sides] for _ in range(3)]
    ours, peers = (min(turn[side] for turn in turns) for side in (0, 1))
    peer = "int and str"
    yield beside("ticks with Decimal, date and UUID", "s", ours[0], peer, peers[0], at_most=1.5)
    yield beside("taking their rows from Python", "s", ours[1], peer, peers[1])
    yield from asyncio.run(_questions(5 * count))


def _seconds(program: type[Program], rows: list[Any]) -> tuple[float, float]:
    """Return the CPU time of the ticks, and that of the inserts before them."""
    node, ticking, inserting = evaluator(program), 0.0, 0.0
    for start in range(0, len(rows), BATCH):
        began = time.process_time()
        node.insert("put", rows[start : start + BATCH])
        inserted = time.process_time()
        node.tick()
        ticking += time.process_time() - inserted
        inserting += inserted - began
    return ticking, inserting


async def _questions(count: int) -> list[Row]:
    """Time whole commands, while another client notes how long the node lets it wait."""
    with TemporaryDirectory() as folder:
        file = Path(folder, "cluster.toml")
        async with (
            launch("benchmarks.values:Seats", cluster_file=file, in_memory=True) as cluster,
            cluster.connect("seats-0") as node,
        ):
            for start in range(0, count, BATCH):
                await node.insert("offer", [(k, k % 90) for k in range(start, start + BATCH)])
            waits = []

            async def seconds(*words: str) -> float:
                command = (sys.executable, "-m", "bloomish", *words, "--cluster", str(file))
                began = time.perf_counter()
                asking = await asyncio.create_subprocess_exec(
                    *command, stdout=asyncio.subprocess.DEVNULL
                )
                while asking.returncode is None:
                    asked = time.perf_counter()
                    await node.contents("sold")
                    waits.append(time.perf_counter() - asked)
                    await asyncio.sleep(0.01)
                assert asking.returncode == 0, command
                return time.perf_counter() - began

            rows, note = f"{count:,} rows", "the whole command"
            why, why_not, query = [
                await seconds("why", f"free({count // 2}, _)"),
                await seconds("why-not", "free(7, _)"),
                await seconds("query", "SELECT count(*) FROM seats"),
            ]
    return [
        at_most(f"why, {rows}", "s", why, 1, note=note),
        at_most(f"why-not, {rows}", "s", why_not, 1, note=note),
        at_most(f"the longest wait of a client, {rows}", "ms", 1000 * max(waits), 100,
                note=f"a query of all rows took {query:.1f} s"),
    ]  # fmt: skip
