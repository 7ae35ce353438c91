"""Whole pipelines, from a source to sinks, beside Flink: a part of `python -m benchmarks streams`.

Both systems parse the same CSV file of Nexmark's events.  Our nodes, our source and our sinks all
count, the last two with their starts.  Each run must have the results of plain Python.
"""

import asyncio
import gc
import json
import logging
import os
import sys
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psutil

from benchmarks import nexmark
from benchmarks.peers import with_flink
from benchmarks.row import Row, beside
from bloomish import launch

log = logging.getLogger(__name__)
PROGRAM = Path(__file__).parent / "programs" / "pipelines.py"
OUTPUTS = {"queries": ("q3", "q5", "q7", "q8"), "totals": ("totals",)}
NAMES = {
    "queries": ("Nexmark's four queries, from a file to sinks", 1.25),
    "totals": ("a running total for each of 60,000 keys", 1),
}
KEYS = 60_000
HEADER = "#,kind,id,a,b,c,time,name,city,state"
"""Flink cannot read a header.  It takes this one for a comment, so all rows begin with a comma."""
Results = Mapping[str, Iterable[tuple[Any, ...]]]


def _events(batches: Iterable[nexmark.Batch]) -> Iterator[tuple[Any, ...]]:
    for batch in batches:
        yield from ((0, i, 0, 0, 0, t, name, c, s) for i, name, c, s, t in batch.persons)
        yield from ((1, i, seller, c, 0, t, "", "", "") for i, seller, c, t in batch.auctions)
        yield from ((2, i, a, k % KEYS, p, t, "", "", "") for i, a, k, p, t in batch.bids)


def _totals(batches: Iterable[nexmark.Batch]) -> set[tuple[int, int, int]]:
    """Return for each window its number of bids, and the greatest running total of a bidder."""
    sums: dict[int, Counter[int]] = {}
    bids, totals, found = Counter[int](), Counter[int](), set()
    for batch in batches:
        for _, _, bidder, price, moment in batch.bids:
            if (window := moment // nexmark.WINDOW) not in sums:
                sums[window] = Counter()
            sums[window][bidder % KEYS] += price
            bids[window] += 1
    for window in sorted(sums):
        totals.update(sums[window])
        found.add((window, bids[window], max(totals[key] for key in sums[window])))
    return found


def _given(events: int) -> tuple[list[nexmark.Batch], dict[str, set[Any]]]:
    """Return the events in the order in which they happen, and the results of plain Python."""
    gc.disable()
    batches = [*nexmark.batches(events, 50)]
    expected = nexmark.expected(batches) | {"totals": _totals(batches)}
    gc.freeze()
    gc.enable()
    return batches, expected


def _check(form: str, results: Results, expected: Results) -> None:
    for output in OUTPUTS[form]:
        assert sorted(results[output]) == sorted(expected[output]), f"{output} is wrong"


def beside_flink(events: int, forms: Iterable[str] = NAMES) -> Iterable[Row]:
    """Yield the rates of these pipelines, from a file to files."""
    batches, expected = _given(events)
    with TemporaryDirectory() as folder:
        with (file := Path(folder, "events.csv")).open("w") as text:
            print(HEADER, file=text)
            text.writelines(f",{','.join(map(str, row))}\n" for row in _events(batches))
        del batches
        for form in forms:
            name, least = NAMES[form]
            places = {output: f"{folder}/{output}.jsonl" for output in OUTPUTS[form]}
            seconds, _ = asyncio.run(_run(form, str(file), places))
            _check(form, {output: _lines(place) for output, place in places.items()}, expected)
            log.info("%s: Flink", name)
            theirs, results = with_flink.run(form, file)
            _check(form, results, expected)
            yield beside(name, "events/s", events / seconds, "Flink 2.3", theirs, at_least=least)


def _lines(path: str) -> list[tuple[Any, ...]]:
    """Return the results of a file sink, without their cursors."""
    with open(path) as file:
        return [tuple(json.loads(line).values())[:-3] for line in file]


def from_kafka(events: int) -> Iterable[Row]:
    """Yield the rate of the four queries from a topic with two partitions to PostgreSQL."""
    from confluent_kafka import Producer

    from tests.runtime.operate.pipes.servers import Broker, Postgresql, running

    batches, expected = _given(events)
    with running(Broker) as broker, running(Postgresql) as database:
        url, producer = broker.topic("events", 2), Producer(broker.settings)
        for number, row in enumerate(_events(batches)):
            producer.produce("events", json.dumps(row), partition=number % 2)
            if number % 50_000 == 0:
                producer.flush()
        producer.flush()
        places = dict.fromkeys(OUTPUTS["queries"], database.url)
        seconds, wall = asyncio.run(_run("queries", url, places))
        _check(
            "queries", {name: database.rows(f"SELECT * FROM {name}") for name in places}, expected
        )
    name = "Nexmark's four queries, from Kafka to PostgreSQL"
    yield Row(name, "events/s", events / seconds, note="the processor time of our processes")
    yield Row(name, "events/s", events / wall, note="by the clock")


async def _run(form: str, source: str, places: Mapping[str, str]) -> tuple[float, float]:
    """Run a pipeline to its end.  Return the processor time of all its processes, and its time."""
    with TemporaryDirectory() as data:
        file, target = f"{data}/cluster.toml", f"{PROGRAM}:{form}"

        async def start(*words: str) -> asyncio.subprocess.Process:
            command = sys.executable, "-m", "bloomish", *words, "--cluster", file
            return await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.DEVNULL)

        async with launch(target, coordinate=True, data=data, cluster_file=file) as cluster:
            nodes = [psutil.Process(one.process.pid) for one in cluster.members.values()]

            def seconds() -> list[float]:
                """Return the times of the nodes, and of all commands that have ended."""
                return [*(sum(one.cpu_times()[:2]) for one in nodes), sum(os.times()[2:4])]

            before, began = seconds(), time.monotonic()
            sinks = [await start("sink", f"{output}={to}") for output, to in places.items()]
            try:
                lateness = "--lateness", str(nexmark.DISORDER)
                reading = await start("source", f"event={source}", *lateness, "--end")
                assert await reading.wait() == 0, "the source has failed"
                read = seconds()[-1] - before[-1]
                await cluster.quiet()
                while any(
                    sink["lag"]
                    for one in (await cluster.status()).values()
                    for sink in one.get("sinks", ())
                ):
                    await asyncio.sleep(0.1)
                wall = time.monotonic() - began
            finally:
                for sink in sinks:
                    sink.terminate()
                    await sink.wait()
            *own, commands = (end - start for start, end in zip(before, seconds(), strict=True))
    log.info("%s: nodes %.1f s, source %.1f s, sinks %.1f s", form, sum(own), read, commands - read)
    return sum(own) + commands, wall
