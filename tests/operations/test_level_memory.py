"""The memory of replicas is level under a steady load, with TLS and without."""

import gc
import os
import time
import weakref
from asyncio import sleep
from contextlib import ExitStack
from itertools import count
from statistics import median

import pytest

from benchmarks.embedded import free_ports
from bloomish import connect
from bloomish.cli.main import run
from bloomish.runtime.evaluate import garbage_collection
from tests.operations import guests
from tests.runtime.node.replicas import REPLICAS
from tests.runtime.node.support import in_virtual_time

MINUTES = float(os.environ.get("BLOOMISH_LEVEL_MINUTES", 30))


@pytest.mark.slow
@in_virtual_time
async def test_a_cycle_is_freed_although_nothing_else_is_made(monkeypatch):
    class Connection:
        pass

    monkeypatch.setattr(garbage_collection, "REST", 0)
    garbage_collection.collect_regularly()
    for _ in range(2):
        connection = Connection()
        connection.itself = connection
        gc.collect()  # it is old now
        connection = weakref.ref(connection)
        await sleep(garbage_collection.PERIOD * 1.1)
        assert connection() is None


@pytest.mark.campaign
@pytest.mark.timeout(MINUTES * 60 + 300)
@pytest.mark.parametrize(("has_tls", "rate"), [(True, 5), (False, 200)])
def test_the_second_half_is_level(tmp_path, has_tls, rate):
    ports = dict(zip(REPLICAS, free_ports(3), strict=True))
    tls = '[tls]\nfolder = "certificates"\n' * has_tls
    file = guests.cluster_file(tmp_path / "cluster.toml", ports, tls)
    if has_tls:
        assert run(["certificates", str(tmp_path / "certificates"), "--cluster", str(file)]) == 0
    with ExitStack() as stack:
        replicas, sizes = [guests.start(stack, name, file) for name in REPLICAS], []
        node = stack.enter_context(connect(file, timeout=120))
        calls, end = count(), time.monotonic() + MINUTES * 60
        while (began := time.monotonic()) < end:
            for number in (next(calls) for _ in range(rate)):
                node.ask("register", number % 1_000, str(number), timeout=60)
            sizes.append([one.memory_info().rss / 1e6 for one in replicas])
            time.sleep(max(0, began + 1 - time.monotonic()))
    tenth = len(sizes) // 10
    for replica in zip(*sizes, strict=True):
        tenths = [round(median(replica[n * tenth : (n + 1) * tenth]), 1) for n in range(10)]
        print("MB in each tenth:", tenths)
        assert tenths[-1] - tenths[5] < 10  # a replica's memory goes up and down by about 6 MB
