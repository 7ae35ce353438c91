"""Maps, locks and queues behave like those on a single machine, whatever fails."""

import asyncio
import random
from contextlib import suppress
from textwrap import dedent
from typing import Any

import pytest

from bloomish.runtime.client.errors import LeaseLost, NodeUnavailable
from bloomish.runtime.client.state.lock import Lock
from bloomish.runtime.client.state.map import Map
from bloomish.runtime.client.state.queue import Queue
from bloomish.runtime.simulation.linearizability.models import LOCK, REGISTER
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.targets.target_spec import TargetSpec
from tests.programs.campaigns import FAULTS
from tests.programs.state.service import Record, serve, with_bug

SEEDS = range(2)


@pytest.fixture(scope="module")
def cluster() -> SimulatedCluster:
    return load_cluster(TargetSpec("bloomish.programs.state", coordinate=True))


def linearizable_map(cluster: SimulatedCluster, seed: int) -> bool:
    """Run some instances that read and write two flags, and judge what they saw."""
    record = Record()

    async def instance(node: Any, number: int) -> None:
        chance = random.Random(f"{seed}/{number}")
        flags = Map(node, "flags")
        for value in range(number * 100, number * 100 + 10):
            await asyncio.sleep(chance.random())
            key, f = chance.choice("ab"), chance.choice(("read", "read", "write", "cas"))
            with suppress(NodeUnavailable):
                if f == "read":
                    asked = record.asked(f, key)
                    record.answered(asked, await flags.get(key))
                elif f == "write":
                    asked = record.asked(f, key, value)
                    record.answered(asked, await flags.put(key, value))
                else:
                    old = await flags.get(key)
                    asked = record.asked(f, key, [old, value])
                    record.answered(asked, await flags.compare_and_set(key, old, value))

    assert not serve(cluster, FAULTS, seed, instance).violations
    return record.verdict(REGISTER) == "yes"


@pytest.mark.slow
def test_maps_are_linearizable(cluster: SimulatedCluster) -> None:
    for seed in SEEDS:
        assert linearizable_map(cluster, seed), f"seed {seed}"


@pytest.mark.slow
def test_keys_change_together(cluster: SimulatedCluster) -> None:
    """Instances move money between two accounts, and always see the same sum."""
    moved = 0

    async def instance(node: Any, number: int) -> None:
        nonlocal moved
        accounts = Map(node, "accounts")
        for _ in range(10):
            with suppress(NodeUnavailable):
                seen = await accounts.items()
                assert sum(seen.values()) in (0, 100)
                new = {"a": seen.get("a", 100) - number, "b": seen.get("b", 0) + number}
                expected = {"a": seen.get("a"), "b": seen.get("b")}
                moved += await accounts.change(new, expected=expected)
            await asyncio.sleep(0.1 * number)

    for seed in SEEDS:
        assert not serve(cluster, FAULTS, seed, instance).violations
    assert moved > 15


def linearizable_lock(cluster: SimulatedCluster, seed: int, ttl: float = 1.0) -> tuple[bool, int]:
    """Run some instances that need a lock.  Judge it, and return how often a lease was lost."""
    record, lost = Record(), 0

    async def instance(node: Any, number: int) -> None:
        nonlocal lost
        for _ in range(2):
            acquire = record.asked("acquire", value=number)
            try:
                async with Lock(node, "nightly", ttl=ttl) as held:
                    record.answered(acquire, held.token)
                    try:
                        await asyncio.sleep(ttl * (1 + number % 2) * 0.9)
                    finally:
                        release = record.asked("release", value=number)
                record.answered(release, True)
            except LeaseLost:
                lost += 1

    assert not serve(cluster, FAULTS, seed, instance).violations
    return record.verdict(LOCK) == "yes", lost


@pytest.mark.slow
def test_locks_have_one_holder(cluster: SimulatedCluster) -> None:
    lost = 0
    for seed in SEEDS:
        right, times = linearizable_lock(cluster, seed)
        assert right, f"seed {seed}"
        lost += times
    assert lost > 0


def test_tasks_may_share_a_lock_object(cluster: SimulatedCluster) -> None:
    holding, most = 0, 0

    async def instance(node: Any, number: int) -> None:
        lock = Lock(node, "nightly")

        async def work() -> None:
            nonlocal holding, most
            async with lock:
                holding += 1
                most = max(most, holding)
                await asyncio.sleep(0.1)
                holding -= 1

        await asyncio.gather(*(work() for _ in range(5)))

    serve(cluster, "", 0, instance, count=2)
    assert (holding, most) == (0, 1)


def linearizable_jobs(cluster: SimulatedCluster, seed: int) -> tuple[bool, int]:
    """Run some workers, and judge each job as a lock.  Return how many jobs were repeated.

    It is also wrong if a job is never done.
    """
    record = Record()
    waiting, done = set[int](), list[int]()

    async def instance(node: Any, number: int) -> None:
        jobs = Queue(node, "mails")
        for job in range(number * 100, number * 100 + 5):
            with suppress(NodeUnavailable):
                await jobs.put(job)
                waiting.add(job)
        while not waiting <= set(done) and asyncio.get_running_loop().time() < 30:
            with suppress(TimeoutError, LeaseLost, NodeUnavailable):
                async with asyncio.timeout(3), jobs.take(ttl=1.0) as job:
                    record.answered(record.asked("acquire", job.value, number), True)
                    try:
                        await asyncio.sleep(0.1)
                        done.append(job.value)
                    finally:
                        release = record.asked("release", job.value, number)
                record.answered(release, True)

    assert not serve(cluster, FAULTS, seed, instance).violations
    right = waiting <= set(done) and record.verdict(LOCK) == "yes"
    return right, len(done) - len(set(done))


@pytest.mark.slow
def test_each_job_is_done_by_one_worker_at_a_time(cluster: SimulatedCluster) -> None:
    for seed in SEEDS:
        right, repeated = linearizable_jobs(cluster, seed)
        assert right and repeated < 5, f"seed {seed}"


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("structure", "right", "bug", "module"),
    [
        (
            "map",
            linearizable_map,
            """
            - ready(request, question) <= back(tag) & marked(tag, request, question)
            + ready(request, question) <= new(tag) & waiting(request, question)
            """,
            "barrier",
        ),
        (
            "lock",
            lambda *given: linearizable_lock(*given, ttl=3.0)[0],
            """
            - & ((number - first - 1) * PERIOD > ttl)
            + & (number > first)
            """,
            "leases",
        ),
        (
            "queue",
            lambda *given: linearizable_jobs(*given)[0],
            """
            - head(queue, number + 1) <+ next(queue, _, number)
            """,
            "",
        ),
    ],
)
def test_a_planted_bug_is_found(structure: str, right: Any, bug: str, module: str) -> None:
    cluster = with_bug(structure, dedent(bug), module)
    assert not all(right(cluster, seed) for seed in range(20))
