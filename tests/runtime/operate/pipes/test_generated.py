"""Generated programs with windows get their rows from sources, and their sinks end as a batch does.

The seed decides the program, the records, their chunks, and the calls in which something is killed.
"""

import asyncio
import json
import math
import re
import threading
from collections import Counter
from datetime import UTC, datetime, timedelta
from random import Random

import pytest

from bloomish import coordinate, ir
from bloomish.checks.ephemeral_collections import ephemeral_collections
from bloomish.pipes import Chunk, Source
from bloomish.runtime.evaluate.reference.evaluator import ReferenceEvaluator
from bloomish.runtime.input.json_values import json_value
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.pipes.file_pipes import FileSink
from bloomish.runtime.operate.pipes.record_admission import SourceOptions
from bloomish.runtime.operate.pipes.sink_runner import run_sink
from bloomish.runtime.operate.pipes.source_runner import SourceBinding, StopConditions, run_sources
from bloomish.runtime.simulation.coordinated.load_with_original import attach_original, verdicts_of
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.streams.generator import generated
from tests.runtime.operate.pipes.pipeline import Pipeline
from tests.runtime.simulation.coordinated.trials import cluster_in

LATENESS, START = 6, datetime(2030, 1, 1, tzinfo=UTC)
WITHOUT_AN_END = {"near miss", "fails on a part", "fails on remains", "failing row"}
"""With these features, a program may be refused, or some of its windows may never close."""


class Killed(Exception):
    """Ends a source or a sink, which then keeps nothing in memory."""


class Faults:
    """Kills a node, or the caller, in the first calls of one source or sink."""

    lock = threading.Lock()

    def __init__(self, pipeline, seed):
        self._pipeline, self._chance = pipeline, Random(seed)
        self._plan = self._chance.sample(["caller", "caller", "node", "", "", ""], 6)

    def strike(self):
        fault = self._plan.pop() if self._plan else ""
        if fault == "caller":
            raise Killed
        if fault == "node":
            with self.lock:
                self._pipeline.restart(self._chance.choice(self._pipeline.nodes))


class Topic(Source):
    """Has some partitions, in which a few records are late or unreadable."""

    def __init__(self, input, faults, seed):
        self._faults, self._chance = faults, Random(seed)
        self.timely, self._partitions = set(), {}
        is_dated = input.columns[1].type == ir.Plain("datetime")
        for partition in map(str, range(self._chance.randint(1, 3))):
            records, newest = self._partitions.setdefault(partition, []), -math.inf
            for number in range(self._chance.randint(20, 40)):
                time = 2 * number - self._chance.choice((0, 0, 1, 3, 8, 9, 12))
                moment = START + timedelta(seconds=time) if is_dated else time
                row = self._chance.randrange(3), moment, self._chance.randrange(4)
                self.timely |= {row} if time >= newest - LATENESS else set()
                newest = max(newest, time)
                records += [json.dumps(json_value(row)), *["{"] * (number == 7)]

    def open(self, positions):
        self._next = {name: positions.get(name, 0) for name in self._partitions}

    def read(self):
        self._faults.strike()
        chunks = []
        for name, records in self._partitions.items():
            start = self._next[name]
            self._next[name] = end = min(len(records), start + self._chance.randint(0, 7))
            chunks.append(Chunk(records[start:end], end, len(records) - end, name))
        return chunks


class Struck(FileSink):
    """Is killed before or after it stores results, and so before it has acknowledged them."""

    def __init__(self, path, faults):
        super().__init__(path)
        self._faults = faults

    def write(self, results, cursors):
        self._faults.strike()
        super().write(results, cursors)
        self._faults.strike()


async def again_and_again(command, *arguments):
    while True:
        try:
            return await command(*arguments, Counter())
        except Killed:
            continue


def has_sinks(seed):
    program = generated(seed)
    is_stream = "below=" in program.text
    return is_stream and "output(" in program.text and not program.features & WITHOUT_AN_END


def trial(seed, folder):
    """Compare the sinks of a program with a batch.  Return how many results they have."""
    text = re.sub(r"(= output\(.*value=int).*", r"\1, sink=True)", generated(seed).text)
    made = coordinate(original := cluster_in(text))
    if not made.runs:
        return 0
    cluster = attach_original(original, made.deployed, verdicts_of(made), TargetSpec("generated"))
    if (batch := cluster.batch) is None:
        return 0
    roles = {node: role for role, nodes in cluster.rosters.items() for node in nodes}
    pipeline = Pipeline(folder, text, [*roles])
    topics = {
        (node, name): Topic(one, Faults(pipeline, f"{seed}{node}{name}"), f"{name}{node}{seed}")
        for node, role in roles.items()
        for name, one in batch.declared[role].items()
        if name.startswith("given")
    }
    outputs = {n: role for role, all in batch.declared.items() for n in all if all[n].sink}

    async def run(file):
        feedings = [SourceBinding(*place, topic) for place, topic in topics.items()]
        options = (
            SourceOptions(LATENESS, math.inf),
            StopConditions(when_read=True, ends_input=True),
            print,
        )
        sources = asyncio.create_task(again_and_again(run_sources, file, feedings, *options))

        async def sink(name):
            target = Struck(folder / f"{name}.jsonl", Faults(pipeline, f"{seed}{name}"))
            has_ended = False
            while not has_ended:
                has_ended = sources.done()
                await again_and_again(run_sink, file, name, target, "", True, print)

        await asyncio.gather(sources, *map(sink, outputs))

    with pipeline:
        asyncio.run(run(ClusterFile.read(pipeline.file)))

    def make(node, program, externals):
        return ReferenceEvaluator(program, externals, node=node, rosters=cluster.rosters)

    rows = batch.run(roles, {place: one.timely for place, one in topics.items()}, make).rows
    results = 0
    for name, role in outputs.items():
        lines = map(json.loads, (folder / f"{name}.jsonl").read_text().splitlines())
        stored = [(one["_node"], one["key"], one["time"], one["value"]) for one in lines]
        if name in ephemeral_collections(batch.before[role]):  # two nodes may send the same event
            stored = {*stored}
        wanted = (
            (node, *json_value(x)) for node in cluster.rosters[role] for x in rows[node, name]
        )
        assert sorted(stored) == sorted(wanted), f"{name} of seed {seed}"
        results += len(stored)
    return results


@pytest.mark.slow
@pytest.mark.sample("44")
@pytest.mark.parametrize("seed", [10, 33, 44, 66])
def test_sinks_end_as_a_batch_does(seed, tmp_path):
    assert has_sinks(seed) and trial(seed, tmp_path)


@pytest.mark.campaign
def test_the_sinks_of_new_programs_end_as_a_batch_does(many_seeds, tmp_path):
    seeds = [*filter(has_sinks, many_seeds)]
    assert sum(trial(seed, tmp_path / str(seed)) for seed in seeds)
