"""What `status`, the metrics and the logs of peers say about a group."""

import asyncio

import pytest
from prometheus_client.parser import text_string_to_metric_families

from bloomish import Program, input, table
from bloomish.cli.status import _node_table
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.connection_context import NOT_PRIMARY, ConnectionContext
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.outbound_connection import ELECTION, Outbound
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.replica.log_bootstrap import NEW_LOG
from bloomish.runtime.node.status.health import NoAnswer, assess_health
from bloomish.runtime.node.status.http_endpoints import HttpServer
from bloomish.runtime.operate.cluster.status_polling import SLOW, _add_peer_reports
from tests.runtime.node.status.test_health import status
from tests.runtime.node.status.test_watching import get
from tests.runtime.node.support import async_test, in_virtual_time

MEMBERS = FIRST, SECOND, THIRD = "shard-0-0", "shard-0-1", "shard-0-2"
PLAIN = status("teller-0") | {"logs": []}


def member(name, leads=False, is_primary=False):
    group = {"node": "shard-0", "reign": 1, "hosted": PLAIN if is_primary else None}
    made = status(name, MEMBERS, group=group, queues={}, memory_bytes=0)
    made["logs"][0]["leads"] = leads
    return made


def test_an_empty_member_does_not_call_running_members_missing():
    waits = NoAnswer(f"{NEW_LOG}; missing: {SECOND}, {THIRD}", SLOW)
    running = {FIRST: waits, SECOND: member(SECOND, leads=True), THIRD: member(THIRD)}
    told = _add_peer_reports(FIRST, running)
    assert "empty disk" in told and "missing" not in told and "memory" not in told.fix
    told = _add_peer_reports(
        FIRST, {FIRST: waits, SECOND: "down", "shard-1-0": member("shard-1-0")}
    )
    assert told == waits and told.fix.startswith("start those that are down")


@pytest.mark.parametrize(
    ("primary", "states"),
    [(SECOND, ["leads", "primary", "up"]), (FIRST, ["primary, leads", "up", "up"])],
)
def test_the_table_shows_the_primary(primary, states):
    statuses = {name: member(name, name == FIRST, name == primary) for name in MEMBERS}
    assert [*_node_table(statuses).columns[1].cells] == states


def test_the_cure_for_a_node_that_is_down_fits_its_kind():
    def fix(name, others):
        found = assess_health({name: "down", **others}).findings
        return next(one.fix for one in found if one.node == name)

    majority = {name: member(name) for name in (SECOND, THIRD)}
    for others in (majority, {"teller-0": PLAIN | {"queues": {"shard-0": [0, 0]}}}):
        assert fix(FIRST, others).endswith(f"`bloomish members replace {FIRST}`")
    assert "replace" not in fix(FIRST, majority | {THIRD: "down"})
    assert "replace teller-1 --empty`. It then lacks" in fix("teller-1", {"teller-0": PLAIN})
    assert "without a log, add `--empty`" in fix("teller-1", {"teller-0": "down"})
    with_log, without_log = fix("teller-1", {}).split("If it keeps none")
    assert "`bloomish restore" in with_log and "replace" not in with_log
    assert "`bloomish members replace teller-1 --empty`" in without_log


@pytest.mark.parametrize(
    ("dead", "end"),
    [("", ""), (FIRST, f", or the primary is out of reach; {FIRST}: it does not answer")],
)
@in_virtual_time
async def test_a_peer_warns_only_of_a_long_election(dead, end):
    places = dict.fromkeys(MEMBERS, ("127.0.0.1", 1))
    context = ConnectionContext("teller-0", Directory("c", places, groups=frozenset({"shard-0"})))
    warnings = []
    context.warn = lambda _, text: warnings.append(text)

    class Refused(Outbound):
        async def _open(self, connection):
            if self.process == dead:
                raise TimeoutError
            raise ConnectionRefusedError(f"{self.process} {NOT_PRIMARY} shard-0")

    connecting = asyncio.create_task(Refused(context, "shard-0")._connect_with_retries())
    await asyncio.sleep(ELECTION - 1)
    assert warnings == []
    await asyncio.sleep(ELECTION)
    connecting.cancel()
    assert warnings == [f"cannot reach shard-0, retrying: its group has no primary yet{end}"]


class Counts(Program):
    add = input(n=int)
    counts = table(n=int)

    counts <= add


@async_test
async def test_the_metrics_of_a_primary_include_its_node():
    def begun(name, rows):
        compiled = compile(Counts)
        evaluator = make_evaluator(compiled.program, compiled.externals, node=name)
        evaluator.insert("add", [(n,) for n in range(rows)])
        transport = Transport(ConnectionContext(name, Directory()))
        node = Node(compiled.program, evaluator, transport, values=Values())
        node.begin()
        return node

    async def samples(name):
        families = text_string_to_metric_families((await get(server, "/metrics"))[1])
        (family,) = (one for one in families if one.name == name)
        return {one.labels.get("hosted"): one.value for one in family.samples}

    keeper, hosted = begun(FIRST, 1), begun("shard-0", 2)
    running = [hosted]
    keeper.holds.speaker = lambda: running[0]
    keeper.administration.group = lambda: {"hosted": running[0] and PLAIN}
    server = HttpServer(keeper, "127.0.0.1", 0)
    try:
        assert await samples("bloomish_table_rows") == {None: 1, "shard-0": 2}
        assert await samples("bloomish_primary") == {None: 1}
        running[0] = None
        assert await samples("bloomish_table_rows") == {None: 1}
        assert await samples("bloomish_primary") == {None: 0}
    finally:
        server.close()
        await keeper.close()
        await hosted.close()
