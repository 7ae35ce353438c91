"""A web service on shared state, while its processes are killed."""

import asyncio
import json
import os
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from http.client import HTTPException
from pathlib import Path
from typing import Any

import pytest

from tests.pages import ROOT
from tests.runtime.node.replicas import free_port
from tests.waiting import until

pytest.importorskip("uvicorn")
APP = "tests.runtime.client.state.flags_app:app"


class Instance:
    """One process of the service."""

    def __init__(self, number: int, folder: Path) -> None:
        self._name = f"replica-{number}"
        self._folder = folder
        self.port = free_port()
        self.start()

    def start(self) -> None:
        command = [sys.executable, "-m", "uvicorn", APP, "--port", str(self.port)]
        environment = {**os.environ, "NAME": self._name, "PYTHONPATH": str(ROOT)}
        with (self._folder / f"{self._name}.log").open("ab") as log:
            self.process = subprocess.Popen(
                command, cwd=self._folder, env=environment, stdout=log, stderr=log
            )

    def log(self) -> str:
        """Return what the process has printed."""
        return (self._folder / f"{self._name}.log").read_text()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def _call(self, method: str, path: str) -> Any:
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", method=method)
        try:
            with urllib.request.urlopen(request, timeout=20) as answer:
                return json.load(answer)
        except HTTPException as fault:  # it was killed in the middle of its answer
            raise ConnectionError(fault) from fault

    async def call(self, method: str, path: str) -> Any:
        """Return the answer to a request.  Raise OSError if there is none."""
        return await asyncio.to_thread(self._call, method, path)

    async def ready(self) -> None:
        """Wait until the instance answers."""
        while True:
            try:
                await self.call("GET", "/season")
                return
            except OSError:
                assert self.process.poll() is None, "the instance has ended"
                await asyncio.sleep(0.1)


def save_cluster_file(folder: Path) -> None:
    nodes = "".join(f'replica-{number} = "127.0.0.1:{free_port()}"\n' for number in range(3))
    (folder / "cluster.toml").write_text(f"[nodes]\n{nodes}")


@pytest.mark.campaign
def test_no_acknowledged_flag_is_lost_and_the_job_moves_on(tmp_path: Path) -> None:
    asyncio.run(_kill_one_after_the_other(tmp_path))


@pytest.mark.slow
def test_a_server_can_be_stopped_while_replicas_are_missing(tmp_path: Path) -> None:
    """uvicorn notes Ctrl-C while an application starts, and does nothing about it."""
    save_cluster_file(tmp_path)
    ends = {Instance(0, tmp_path): signal.SIGINT, Instance(1, tmp_path): signal.SIGTERM}
    try:
        for instance, number in ends.items():
            until(lambda instance=instance: "missing: replica-2" in instance.log())
            instance.process.send_signal(number)
            instance.process.wait(10)
            assert "Application shutdown complete" in instance.log()
    finally:
        for instance in ends:
            instance.kill()


async def _kill_one_after_the_other(tmp_path: Path) -> None:
    save_cluster_file(tmp_path)
    instances = [Instance(number, tmp_path) for number in range(3)]
    written: dict[str, str] = {}
    over = asyncio.Event()

    async def write(number: int) -> None:
        """Set a flag again and again, at any instance that answers."""
        for value in map(str, range(1_000_000)):
            for instance in instances[number:] + instances[:number]:
                try:
                    await instance.call("PUT", f"/flags/{number}?value={value}")
                    written[str(number)] = value
                    break
                except OSError:  # it is down, or nobody knows whether the flag was set
                    continue
            if over.is_set():
                return

    try:
        await asyncio.gather(*(instance.ready() for instance in instances))
        writing = [asyncio.ensure_future(write(number)) for number in range(3)]
        terms = []
        for instance in instances:
            terms.append(await _term(instance))
            instance.kill()
            instance.start()
            await instance.ready()
        over.set()
        await asyncio.gather(*writing)
        for instance in instances:
            assert await instance.call("GET", "/flags") == written
        assert min(map(int, written.values())) > 10
        assert terms == sorted(terms)
        while await _term(instances[0]) == terms[0]:  # until the lease of a dead leader ends
            await asyncio.sleep(0.2)
    finally:
        for instance in instances:
            instance.kill()


async def _term(instance: Instance) -> int:
    """Return the fencing token of the instance that runs the nightly job."""
    while True:
        season: str = await instance.call("GET", "/season")
        if "term" in season:
            return int(season.rpartition(" ")[2])
        await asyncio.sleep(0.1)
