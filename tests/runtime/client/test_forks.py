"""`connect` and `join` under servers that fork: gunicorn, Celery and `multiprocessing`.

Each has two workers at a time, and replaces a worker after two calls.  So workers also end while
the node runs, which must leave its sockets and its store alone.  `.ci/run` has a step for these
tests, which installs the servers.
"""

import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from bloomish import connect, join
from tests.runtime.node.replicas import free_port
from tests.runtime.node.support import HERE

pytestmark = pytest.mark.hosted
CALLS = 8


@contextmanager
def counted(folder: Path, *words: str, **options: Any) -> Iterator[tuple[Any, list[int]]]:
    """Run the application.  The block lists the process of each call; then the state is checked."""
    shutil.copy(HERE / "forking_app.py", folder)
    file = folder / "cluster.toml"
    file.write_text(f'[nodes]\nreplica-0 = "127.0.0.1:{free_port()}"')
    workers: list[int] = []
    with subprocess.Popen(
        [sys.executable, *words],
        cwd=folder,
        env=os.environ | {"CALLS": str(CALLS), "C_FORCE_ROOT": "1", "HOME": str(folder)},
        start_new_session=True,
        **options,
    ) as server:
        try:
            yield server, workers
            with connect(file, timeout=60) as state:
                assert state.map("pids").get("first") == server.pid
                state.map("counts").put("last", True)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(server.pid, signal.SIGKILL)
    assert len(workers) == CALLS and len(set(workers)) > 2 and server.pid not in workers
    with join(file, name="replica-0", data=folder / "state", listen=f":{free_port()}") as state:
        assert state.map("counts").items() == {"calls": 2 * CALLS, "last": True}


def test_gunicorn_with_preload(tmp_path: Path) -> None:
    pytest.importorskip("gunicorn")

    def call(_: int) -> int:
        connection = http.client.HTTPConnection("127.0.0.1", port)
        connection.request("GET", "/")
        with connection.getresponse() as response:
            return int(response.read())

    with socket.create_server(("127.0.0.1", 0)) as listener:
        port, descriptor = listener.getsockname()[1], listener.fileno()
        words = f"-m gunicorn --preload --workers 2 --max-requests 2 --bind fd://{descriptor}"
        with counted(tmp_path, *words.split(), "forking_app", pass_fds=[descriptor]) as (
            _,
            workers,
        ):
            listener.close()  # so that calls fail if gunicorn does
            with ThreadPoolExecutor(2) as threads:
                workers += threads.map(call, range(CALLS))


def test_celery_with_its_pool_of_forks(tmp_path: Path) -> None:
    pytest.importorskip("celery")
    words = "-m celery --app forking_app worker --concurrency 2 --max-tasks-per-child 2"
    words += " --prefetch-multiplier 0 --without-mingle --without-gossip --without-heartbeat"
    with counted(tmp_path, *words.split()) as (server, workers):
        for number in range(CALLS):
            file = tmp_path / "results" / f"celery-task-meta-{number}"
            while not (file.exists() and file.stat().st_size):
                assert server.poll() is None
                time.sleep(0.05)
            result = json.loads(file.read_text())
            assert result["status"] == "SUCCESS", result["traceback"]
            workers.append(result["result"])


def test_a_pool_of_multiprocessing(tmp_path: Path) -> None:
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with counted(tmp_path, "forking_app.py", **pipes) as (server, workers):
        workers += map(int, server.stdout.readline().split())
