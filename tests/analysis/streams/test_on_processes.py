"""Streams on real nodes: who holds the frontier, copies of their data, and new versions."""

import asyncio
import shutil
import subprocess
import sys
from contextlib import ExitStack
from functools import partial
from urllib.request import urlopen

import pytest

from bloomish import RowsRejected, connect, launch
from bloomish.cli.main import run
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.web.console.status_poller import StatusPoller
from tests.analysis.streams.test_windows import COUNT, written
from tests.pages import ROOT
from tests.programs.worlds import streams
from tests.runtime.node.replicas import free_port
from tests.runtime.node.support import async_test
from tests.runtime.web.api.served import served
from tests.runtime.web.console.page import Page
from tests.waiting import until

TARGET, STREAM = f"{streams.__file__}:paired", "Events_event_time"


def start(name, file, stack):
    """Start a node, and return its process and the port of its metrics."""
    port = free_port()
    command = [sys.executable, "-m", "bloomish", "node", name, "--cluster", file]
    command += ["--data", file.parent / name, "--http", f"127.0.0.1:{port}"]
    process = stack.enter_context(subprocess.Popen(command, cwd=ROOT, stderr=subprocess.DEVNULL))
    stack.callback(process.kill)
    return process, port


@pytest.mark.slow
@async_test
async def test_a_producer_that_is_down_is_named_and_loses_no_window(tmp_path, capsys):
    file, names = tmp_path / "cluster.toml", ("source-0", "source-1", "shard-0")
    addresses = (f'{name} = "127.0.0.1:{free_port()}"' for name in names)
    file.write_text(
        "\n".join([f'program = "{TARGET}"', "coordinate = true", "[nodes]", *addresses])
    )

    async def insert(node, collection, row):
        async with connect(node, cluster=file, timeout=60) as client:
            await client.insert(collection, [row])

    async def status_says(text):
        await asyncio.to_thread(run, ["status", "--cluster", str(file)])
        return text in "".join(capsys.readouterr())

    def metrics(node):
        with urlopen(f"http://127.0.0.1:{nodes[node][1]}/metrics") as answer:
            return answer.read().decode()

    with ExitStack() as stack:
        nodes = {name: start(name, file, stack) for name in names}
        await insert("source-1", "given", (0, 0, 12))
        await insert("source-0", "watermark", (100,))
        await until(partial(status_says, f"{STREAM} has no frontier yet, held by source-1"))
        await insert("source-1", "watermark", (7,))
        with pytest.raises(RowsRejected, match="late"):
            await insert("source-0", "given", (1, 0, 99))
        await until(partial(status_says, f"shard-0: {STREAM} has reached 7, held by source-1"))
        assert await status_says("has refused 1 row of given")
        assert 'bloomish_late_rows{input="given"} 1.0' in metrics("source-0")

        nodes["source-1"][0].kill()
        assert f'bloomish_frontier{{stream="{STREAM}"}} 7.0' in metrics("shard-0")
        held = f'bloomish_frontier_held{{producer="source-1",stream="{STREAM}"}} 1.0'
        assert held in metrics("shard-0")
        monitor = StatusPoller(partial(ClusterFile.read, file))
        own, shown = (await monitor.overview(0))["frontiers"]
        assert (own["node"], own["stream"], own["time"]) == ("source-0", "watermark", "100")
        assert (shown["node"], shown["time"], shown["held_by"]) == ("shard-0", "7", ("source-1",))

        nodes["source-1"][0].wait()
        start("source-1", file, stack)
        await insert("source-1", "watermark", (200,))
        await until(partial(status_says, f"{STREAM} has reached 100, held by source-0"))
        async with connect("shard-0", cluster=file) as shard:
            assert await shard.contents("result") == [(0, 1, 1), (0, 2, 1)]


@pytest.mark.slow
def test_the_page_of_the_console_shows_who_holds_the_frontier(browser):
    with served(TARGET, "--coordinate") as console:
        page = Page(browser, console.console_url)
        page.until(lambda: ["shard-0", STREAM, "none yet", "source-0 source-1 "] in page.rows())
        browser.get("about:blank")


@pytest.mark.slow
@async_test
async def test_a_copy_of_the_data_goes_on_with_new_rules_but_not_with_new_windows(tmp_path):
    async def results(rules, data, first, end):
        folder = tmp_path / f"version-{first}-{len(rules)}"
        folder.mkdir()
        async with launch(written(folder, rules), coordinate=True, data=data) as cluster:
            node = await cluster.connect()
            await node.insert("given", [(time, 2, time) for time in range(first, end)])
            await node.insert("watermark", [(end,)])
            return sorted(await node.watch("result").take(end // 10))

    assert await results(COUNT, tmp_path / "data", 0, 15) == [(0, 10)]
    copy = shutil.copytree(tmp_path / "data", tmp_path / "copy")
    more = "; hours = table(hour=int, count=int); hours(t // 60, count()) <= rows(_, _, t)"
    for rules, name in ((COUNT.replace("10", "5"), "result_1"), (COUNT + more, "hours_1")):
        with pytest.raises(
            Exception, match=f"the windows of {name} are new or have changed"
        ) as raised:
            await results(rules, copy, 15, 20)
        assert ("change that rule instead" in str(raised.value)) == (name == "hours_1")
    summed = "result(t // 10, sum_(when(k != 0, 4 // k, -1))) <= rows(_, k, t)"
    assert await results(summed, copy, 15, 20) == [(0, 10), (1, 20)]


COUNTING = """
from bloomish import *
n, m = variables("n m")
class Node(Program):
    start = input(n=int)
    step = channel(to=Address, n=int, fifo=True)
    hello = channel(to=Address, n=int, fifo=True)
    highest = table(n=Max(int), durable=True)
    highest(n) <= step(here, n)
    step(here, n) <~ start(n)
    step(here, n + 1) <~ step(here, n)
    hello(here, 0) <~ highest(n) & (n >= 0)
cluster = Cluster(node=Node)
"""


@pytest.mark.slow
@async_test
async def test_the_fifo_messages_of_a_node_to_itself_go_on_after_a_kill(tmp_path):
    """Rounds and rest need this.  `hello` is sent again at the start, with a much higher number."""
    (tmp_path / "counting.py").write_text(COUNTING)

    async def highest():
        async with cluster.connect("node-0", timeout=60) as node:
            return max((n for (n,) in await node.contents("highest")), default=0)

    async def is_above(least):
        return await highest() > least

    async def is_down():
        return cluster.members["node-0"].state in ("dead", "stopped")

    async with launch(
        str(tmp_path / "counting.py"), data=tmp_path / "data", check=False
    ) as cluster:
        async with cluster.connect("node-0", timeout=60) as node:
            await node.insert("start", [(0,)])
        await until(partial(is_above, 20))
        cluster.kill("node-0")
        await until(is_down)
        await cluster.restart("node-0")
        await until(partial(is_above, await highest() + 20))
