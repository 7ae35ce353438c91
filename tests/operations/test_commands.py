"""What the commands of an operator refuse.  docs/how-to/operate.md shows what they do."""

import asyncio
import http.client
import io
import json
import shutil
import ssl
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path

import pytest

from bloomish import NodeUnavailable, connect, join
from bloomish.cli.advice import add_cluster_option
from bloomish.cli.main import run
from bloomish.runtime.network import certificates
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.store.sqlite_database import PAGE_SIZE
from bloomish.runtime.web.console.status_poller import StatusPoller
from tests.runtime.node.replicas import REPLICAS, free_port
from tests.runtime.node.support import async_test
from tests.waiting import until

pytestmark = [pytest.mark.usefixtures("quiet_log"), pytest.mark.slow]
HERE = Path(__file__).parent


@pytest.fixture
def quiet_log(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("CRITICAL", "bloomish")


class Site:
    """Replicas in this process, and the commands of an operator."""

    def __init__(
        self,
        folder: Path,
        capsys: pytest.CaptureFixture[str],
        program: str = "numbered.py",
        shards: int = 1,
    ) -> None:
        self.folder, self._capsys, self._program, self._shards = folder, capsys, program, shards
        self.ports = {name: free_port() for name in (*REPLICAS, "replica-3")}
        self.file = self.write("cluster.toml", *REPLICAS)
        self.nodes: dict[str, object] = {}
        self.stack = AsyncExitStack()

    def write(self, file: str, *names: str) -> Path:
        lines = [f'program = "{HERE}/{self._program}"', "coordinate = true"]
        lines += [f"shards = {self._shards}", "[nodes]"]
        lines += [f'{name} = "127.0.0.1:{self.ports[name]}"' for name in names]
        (self.folder / file).write_text("\n".join(lines))
        return self.folder / file

    async def start(self, *names: str, data: str = "old", file: Path | None = None, **more) -> None:
        for name in names:
            opening = join(file or self.file, name=name, data=self.folder / data / name, **more)
            self.nodes[name] = await self.stack.enter_async_context(opening)

    async def stop(self, *names: str) -> None:
        for name in names:
            await self.nodes.pop(name).close()

    async def take(self, name: str, word: str) -> int:
        return (await self.nodes[name].ask("take", word, timeout=40)).number

    async def run(self, *words: object, file: Path | None = None) -> tuple[int, str]:
        arguments = [*map(str, words), "--cluster", str(file or self.file)]
        status = await asyncio.to_thread(run, arguments)
        return status, "".join(self._capsys.readouterr())

    async def says(self, text: str) -> None:
        async def said() -> bool:
            return text in (await self.run("status"))[1]

        await until(said)

    async def shows(self, node: str | None, text: str, fix: str) -> str:
        """Wait until the console has such a finding.  Return its fix, which `status` gives too."""
        monitor, found = StatusPoller(partial(ClusterFile.read, self.file)), []

        async def is_shown() -> bool:
            state = await monitor.overview(0)
            findings = (*state["problems"], *state["warnings"])
            found[:] = [one for one in findings if one["node"] == node and text in one["text"]]
            return bool(found)

        await until(is_shown)
        assert fix in found[0]["cure"]
        await self.says(add_cluster_option(f"\n  help: {found[0]['cure']}\n", str(self.file)))
        return found[0]["cure"]


@async_test
async def test_a_backup_waits_for_an_election(tmp_path, capsys, monkeypatch) -> None:
    monkeypatch.setattr("bloomish.runtime.operate.backup.ELECTION", 40.0)
    site = Site(tmp_path, capsys)

    async def stop_the_leader() -> None:
        logs = {name: (await node.status())["logs"][0] for name, node in site.nodes.items()}
        await site.stop(max(logs, key=lambda name: logs[name]["leads"]))

    async with site.stack:
        await site.start(*REPLICAS)
        for name in REPLICAS:
            await site.take(name, name)
        await site.says("healthy")
        await stop_the_leader()
        status, said = await site.run("backup", tmp_path / "elected")
        assert (status, "warning" in said) == (0, False)
        await stop_the_leader()
        status, said = await site.run("backup", tmp_path / "alone")
        assert (status, "no leader confirms" in said) == (1, True)


@async_test
async def test_a_restored_cluster_refuses_old_replicas_and_old_clients(tmp_path, capsys) -> None:
    site, backup = Site(tmp_path, capsys), tmp_path / "backup"
    async with site.stack:
        await site.start(*REPLICAS)
        assert await site.take("replica-0", "kept") == 1
        old = await site.stack.enter_async_context(connect("replica-0", cluster=site.file))
        assert (await site.run("backup", backup))[0] in (0, 1)  # 1 if the leader has just changed
        assert await site.take("replica-2", "lost") == 2
        await site.stop("replica-0", "replica-1")

        status, said = await site.run("restore", backup, "--data", tmp_path / "old/{node}")
        assert status == 2 and "overwrites nothing" in said
        (tmp_path / "cut").write_bytes(backup.read_bytes()[: -PAGE_SIZE - 1000])
        status, said = await site.run(
            "restore", tmp_path / "cut", "--data", tmp_path / "new/{node}"
        )
        assert status == 2 and "damaged" in said and not (tmp_path / "new").exists()
        into = ("--data", tmp_path / "new/{node}", "--format", "json")
        status, said = await site.run("restore", backup, *into)
        lines = [json.loads(line) for line in said.splitlines() if line.startswith("{")]
        assert status == 0 and [line.get("node") for line in lines] == [*REPLICAS, None]
        assert lines[-1]["cluster"]

        await site.start("replica-0", "replica-1", data="new")
        assert await site.take("replica-1", "new") == 2
        await site.says("replicas of different clusters")
        assert await site.nodes["replica-2"].contents("numbers") == [("kept", 1), ("lost", 2)]
        with pytest.raises(NodeUnavailable, match="restored"):
            await old.ask("take", "stale")


@async_test
async def test_an_export_fits_only_its_own_replica_and_can_be_restored(
    tmp_path, capsys, monkeypatch
) -> None:
    site, export = Site(tmp_path, capsys), tmp_path / "rows.jsonl"
    async with site.stack:
        await site.start(*REPLICAS)
        await site.take("replica-2", "kept")
        await site.stop(*REPLICAS)
        await asyncio.to_thread(
            run, ["data", "export", str(tmp_path / "old/replica-2/replica-2.sqlite")]
        )
        export.write_text(capsys.readouterr().out)
        for store, fits in (
            ("old/replica-0/replica-0", False),
            ("empty/replica-0", False),
            ("old/replica-2/replica-2", True),
            ("empty/replica-2", True),
        ):
            monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(export.read_bytes())))
            status, said = await site.run("data", "import", tmp_path / f"{store}.sqlite")
            assert (status == 0) == fits and ("bloomish restore" in said) != fits

        alone = site.write("alone.toml", "replica-3")
        assert (await site.run("restore", export, "--data", tmp_path / "new/{node}", file=alone))[
            0
        ] == 0
        await site.start("replica-3", data="new", file=alone)
        assert await site.take("replica-3", "new") == 2


@async_test
async def test_no_change_of_the_members_stops_the_cluster(tmp_path, capsys, monkeypatch) -> None:
    site, port = Site(tmp_path, capsys), free_port()
    async with site.stack:
        await site.start(*REPLICAS)
        await site.take("replica-0", "first")

        larger = site.write("larger.toml", *site.ports)
        await site.start("replica-3", file=larger)
        status, said = await site.run("members", "add", "replica-3", file=larger)
        assert status == 2 and "replica-0 cannot reach replica-3" in said
        await site.stop("replica-3")

        await site.stop("replica-1")
        shutil.rmtree(tmp_path / "old/replica-1")
        await site.start("replica-1", http=f"127.0.0.1:{port}")
        await site.says("replica-1: has no vote")
        assert await asyncio.to_thread(fetch, port, "HEAD", "/ready") == (503, "")
        _, metrics = await asyncio.to_thread(fetch, port, "GET", "/metrics?name=x")
        assert 'bloomish_log_votes{log="order.log"} 0.0' in metrics
        assert 'bloomish_table_rows{table="numbers"}' in metrics
        assert 'bloomish_commit_seconds_bucket{le="+Inf"}' in metrics
        while not (await site.nodes["replica-0"].status())["logs"][0]["silent"]:
            await asyncio.sleep(0.1)  # until the failure detector has noticed
        status, said = await site.run("members", "remove", "replica-2")
        assert status == 2 and "no majority would be alive" in said

        await site.stop("replica-2")
        monkeypatch.setattr("bloomish.runtime.node.status.health.STUCK", 0.2)
        await site.nodes["replica-0"].insert("take", [("request", "stuck")])
        await site.says("replica-0: none of its commands has got through")


def fetch(port: int, method: str, path: str) -> tuple[int, str]:
    connection = http.client.HTTPConnection("127.0.0.1", port)
    connection.request(method, path)
    with connection.getresponse() as response:
        return response.status, response.read().decode()


@async_test
async def test_certificates_are_renewed_without_a_restart(tmp_path, capsys, monkeypatch) -> None:
    site = Site(tmp_path, capsys)
    file = site.write("cluster.toml", "replica-0")
    file.write_text(f'{file.read_text()}\n[tls]\nfolder = "tls"')
    with monkeypatch.context() as patch:
        patch.setattr(certificates, "YEARS", 10 / 365)
        await site.run("certificates", tmp_path / "tls")
    async with site.stack:
        await site.start("replica-0")
        await site.says("replica-0: a certificate expires in 10 days")
        await site.says("this client: a certificate expires in 10 days")
        status, said = await site.run("certificates", tmp_path / "tls", "--renew", "--format=json")
        assert status == 0 and "replica-0" in json.loads(said)["renewed"]
        async with connect("replica-0", cluster=file) as node:
            shown = node._session._connection.transport.get_extra_info("ssl_object")
            renewed = (tmp_path / "tls/replica-0.pem").read_text()
            assert shown.getpeercert(True) == ssl.PEM_cert_to_DER_cert(renewed)
        assert "a certificate" not in (await site.run("status"))[1]
