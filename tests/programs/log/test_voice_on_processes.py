"""Three brokers hand each job out once and in order, although nodes are killed."""

import asyncio

import pytest

from bloomish import launch
from tests.releases.test_data import eventually
from tests.runtime.node.support import async_test

PROGRAM = """
from bloomish import *
from bloomish import _
i, job, n, to = variables("i job n to")
class Wire(Program):
    post, assign = channel(to=Address, job=int), channel(to=Address, turn=int, job=int)
class Client(Wire):
    brokers, want = roster("broker"), input(job=int)
    Wire.post(to, job) <~ want(job) & brokers(to)
class Broker(Wire):
    workers, turn = roster("worker"), table(one=Key(int), n=int, durable=True)
    assume("copies", turn)
    turn <= [(0, 0)]
    turn(0, n + 1) <+- Wire.post(_, _) & turn(0, n)
    Wire.assign(to, n, job) <~ Wire.post(_, job) & turn(0, n) & workers(to)
class Worker(Wire):
    count = table(one=Key(int), n=int, durable=True)
    done = table(place=Key(int), turn=int, job=int, durable=True)
    count <= [(0, 0)]
    count(0, n + 1) <+- Wire.assign(_, _, _) & count(0, n)
    done(n, i, job) <+ Wire.assign(_, i, job) & count(0, n)
cluster = Cluster(broker=Broker * 3, worker=Worker, client=Client)
"""
JOBS = 40


@pytest.mark.slow
@async_test
async def test_each_job_is_done_once_and_in_the_order_of_the_log(tmp_path):
    path = tmp_path / "brokers.py"
    path.write_text(PROGRAM)
    async with launch(str(path), coordinate=True, data=tmp_path / "data") as cluster:
        async with cluster.connect("client-0") as client:
            for job in range(JOBS):
                await client.insert("want", [(job,)])
                if victim := {10: "broker-0", 20: "worker-0", 30: "broker-1"}.get(job):
                    cluster.kill(victim)
                    await cluster.wait_for("dead", victim)
                    await cluster.restart(victim)
                await asyncio.sleep(0.02)
        async with cluster.connect("worker-0") as worker:

            async def all_done():
                done = await worker.contents("done")
                assert sorted(job for _, _, job in done) == [*range(JOBS)]
                assert all(place == turn for place, turn, _ in done)

            await eventually(all_done)
