"""An API that starts before its replicas waits for them, and reports what waiting cannot fix."""

import asyncio
import subprocess
import sys

import pytest

from benchmarks.embedded import free_ports
from bloomish import BloomishError, asgi, connect, join
from bloomish.runtime.web.api import service_connection
from tests.runtime.web.api.served import TARGET
from tests.runtime.web.api.test_asgi import BAKE, SHELF, request


@pytest.fixture(autouse=True)
def short_patience(monkeypatch):
    monkeypatch.setattr(service_connection, "OPEN_TIMEOUT", 0.01)


def cluster_file(folder, replicas, program=TARGET, role="bakery"):
    ports = enumerate(free_ports(replicas))
    nodes = "".join(f'{role}-{number} = "127.0.0.1:{port}"\n' for number, port in ports)
    file = folder / "cluster.toml"
    file.write_text(f'program = "{program}"\n[nodes]\n{nodes}')
    return file


async def assert_waits(api, reason):
    ready = await request(api, "/ready.txt")
    assert (ready.status, ready.text) == (503, "not ready\n")
    for call in ((SHELF,), ("/bake", BAKE), ("/openapi.json",)):
        response = await request(api, *call)
        assert response.status == 503 and response.headers[b"retry-after"] == b"1"
        assert "the API waits for its replicas" in response.text and reason in response.text


async def assert_becomes_ready(api):
    async with asyncio.timeout(120):
        while (await request(api, "/ready.txt")).status != 200:
            await asyncio.sleep(0.05)
    assert (await request(api, SHELF)).status == 200


@pytest.mark.slow
@pytest.mark.parametrize("service", [str, connect])
def test_it_waits_for_a_cluster_that_runs_elsewhere(tmp_path, service, caplog):
    file = cluster_file(tmp_path, 1)

    async def main():
        api = asgi(service(file), timeout=60)
        async with api.lifespan():
            await assert_waits(api, "cannot reach bakery-0")
            async with join(file, name="bakery-0", in_memory=True):
                await assert_becomes_ready(api)

    asyncio.run(main())
    assert caplog.text.count("is not ready: cannot reach") == 1


@pytest.mark.slow
def test_its_own_replica_waits_for_the_other_founders(tmp_path):
    file = cluster_file(tmp_path, 2)

    async def main():
        api = asgi(join(file, name="bakery-0", in_memory=True), timeout=60)
        async with api.lifespan():
            await assert_waits(api, "a new cluster begins when all its replicas")
            async with join(file, name="bakery-1", in_memory=True):
                await assert_becomes_ready(api)

    asyncio.run(main())


MISTAKES = {
    "missing.toml": lambda file: file.with_name("missing.toml"),
    "oven": lambda file: connect("oven", cluster=file),
    "ca.pem": lambda file: connect(file, tls=file.parent),
}


@pytest.mark.parametrize("named", MISTAKES)
def test_a_wrong_configuration_stops_the_start(tmp_path, named):
    async def main():
        async with asgi(MISTAKES[named](cluster_file(tmp_path, 1))).lifespan():
            pass

    with pytest.raises(BloomishError, match=named):
        asyncio.run(main())


@pytest.mark.slow
def test_a_mistake_that_only_a_replica_can_show_is_logged(tmp_path, caplog):
    (tmp_path / "plain.py").write_text(
        "from bloomish import *\nclass Plain(Program):\n    rows = table(n=int)\n"
    )
    file = cluster_file(tmp_path, 1, "plain.py", "plain")

    async def main():
        api = asgi(file)
        async with api.lifespan(), join(file, name="plain-0", in_memory=True):
            async with asyncio.timeout(120):
                while "cannot use its service: Plain is no service" not in caplog.text:
                    await asyncio.sleep(0.05)
            response = await request(api, SHELF)
            assert response.status == 503 and "Plain is no service" in response.text

    asyncio.run(main())


@pytest.mark.slow
def test_serve_ends_at_a_wrong_configuration(tmp_path):
    file = cluster_file(tmp_path, 1)
    file.write_text(f'{file.read_text()}[tls]\nfolder = "{tmp_path}"\n')
    command = [sys.executable, "-m", "bloomish", "serve", "--cluster", file, "--api", "0"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert done.returncode == 2 and "ca.pem" in done.stderr and "Traceback" not in done.stderr
