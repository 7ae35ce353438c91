"""A node on Ray outlives a failure of the network to its actor.  A stand-in plays Ray."""

import asyncio
import importlib
import signal
import sys
from types import SimpleNamespace

import pytest

from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.cluster.errors import StartFailed
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.node.support import async_test

MODULE = "bloomish.runtime.operate.cluster.ray_launcher"


class RayActorError(Exception):
    pass


class ActorUnavailableError(RayActorError):
    pass


class Process:
    def __init__(self, pid, files):
        self.pid, self.output, self.status = pid, "", None
        self.files, self.files_at_start = files, list(files)

    def signal(self, number):
        self.status = -number

    async def exit_status(self):
        while self.status is None:
            await asyncio.sleep(0)
        return self.status


class Handle:
    """Calls an actor.  `faults` says what happens to the next calls."""

    def __init__(self, actor):
        self.actor, self.faults = actor, []

    def __getattr__(self, method):
        async def call(fault, *arguments):
            if fault == "overtaken":
                for _ in range(5):
                    await asyncio.sleep(0)
                fault = ""
            if fault == "dead":
                raise RayActorError
            result = None if fault == "lost" else await getattr(self.actor, method)(*arguments)
            if fault:
                raise ActorUnavailableError
            return result

        def remote(*arguments):
            task = asyncio.create_task(call(self.faults and self.faults.pop(0), *arguments))
            task.add_done_callback(asyncio.Task.exception)
            return task

        return SimpleNamespace(remote=remote)


@pytest.fixture
def on_ray(monkeypatch):
    handles, started, written = [], [], []

    async def start(arguments):
        started.append(Process(len(started) + 1, written))
        return started[-1]

    def remote(cls):
        return SimpleNamespace(remote=lambda node: handles.append(Handle(cls(node))) or handles[-1])

    errors = {"RayError": RayActorError, "RayActorError": RayActorError}
    ray = SimpleNamespace(
        remote=lambda **where: remote,
        util=SimpleNamespace(get_node_ip_address=lambda: "127.0.0.1"),
        get_runtime_context=lambda: SimpleNamespace(get_node_id=lambda: "machine"),
        exceptions=SimpleNamespace(ActorUnavailableError=ActorUnavailableError, **errors),
    )
    monkeypatch.setitem(sys.modules, "ray", ray)
    monkeypatch.setitem(sys.modules, "ray.exceptions", ray.exceptions)
    spec = importlib.util.find_spec(MODULE)
    monkeypatch.setitem(sys.modules, MODULE, module := importlib.util.module_from_spec(spec))
    spec.loader.exec_module(module)
    module.RETRY = 0
    module.LocalProcesses = lambda host: None
    module.LocalNodeSlot = lambda *_: SimpleNamespace(
        address=("127.0.0.1", 1), start=start, write=written.append
    )
    module.program_files = lambda target: (target, {})
    return module.RayNodeSlot("server-0", True, module._RolePlacement()), handles, started


@async_test
async def test_an_unavailable_actor_keeps_its_one_process(on_ray):
    place, handles, started = on_ray
    await place.choose()
    handles[0].faults = ["lost", "unanswered", "unanswered"]
    process = await place.start([])
    handles[0].faults = ["lost"] * 4
    process.signal(signal.SIGTERM)
    assert await process.exit_status() == -signal.SIGTERM
    assert (len(handles), len(started)) == (1, 1)
    handles[0].faults = ["unanswered", "", "", "lost"]
    again = await place.start([])
    handles[0].faults = ["lost", "", "dead"]
    assert await again.exit_status() == -signal.SIGKILL
    assert [one.status for one in started] == [-signal.SIGTERM, None]


def cluster_file(port):
    return ClusterFile(TargetSpec("store.py"), {"server-0": ("127.0.0.1", port)}, "store")


@async_test
async def test_a_node_gets_the_last_addresses_although_calls_overtake_each_other(on_ray):
    place, handles, started = on_ray
    await place.choose()
    handles[0].faults = ["overtaken", "", "overtaken"]
    place.write(cluster_file(1))
    await place.start([])
    place.write(cluster_file(2))
    place.write(cluster_file(3))
    for _ in range(20):
        await asyncio.sleep(0)
    assert started[0].files_at_start == [cluster_file(1)]
    assert started[0].files[-1] == cluster_file(3)


@async_test
async def test_a_start_fails_in_the_usual_way_if_the_new_machine_dies_too(on_ray, monkeypatch):
    place, handles, _ = on_ray
    await place.choose()
    monkeypatch.setattr(place, "choose", lambda: asyncio.sleep(0))
    handles[0].faults = ["dead", "dead"]
    with pytest.raises(StartFailed, match="the new machine of server-0 has failed"):
        await place.start([])
