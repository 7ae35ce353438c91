"""Other users of a machine reach neither the nodes of a run nor its trace."""

import stat
from dataclasses import replace

import pytest

from bloomish import NodeUnavailable, connect, launch
from bloomish.cli.main import run
from bloomish.runtime.network.framing import MessageKind, add_length_prefix, hello_message
from bloomish.runtime.network.node_directory import host_port_text
from bloomish.runtime.trace.trace import TraceFile
from tests.runtime.node.support import WEATHER, Peer, async_test


def mode_of(path):
    return stat.S_IMODE(path.stat().st_mode)


def readable_file(path):
    path.touch()
    path.chmod(0o644)
    return path


@pytest.mark.slow
@async_test
async def test_only_the_cluster_file_opens_the_ports_of_a_run(tmp_path):
    file, trace = tmp_path / "cluster.toml", readable_file(tmp_path / "trace.jsonl")
    async with launch(WEATHER, coordinate=False, cluster_file=file, trace=trace) as cluster:
        directory = cluster.directory
        assert mode_of(file) == mode_of(trace) == 0o600
        async with connect("receiver-0", cluster=file) as node:
            assert directory.secret not in str(await node.status())
        for stranger in (
            connect(host_port_text(directory.find("receiver-0"))),
            connect("receiver-0", cluster=replace(directory, secret="")),
            connect("receiver-0", cluster=replace(directory, secret="é")),
        ):
            with pytest.raises(NodeUnavailable, match="lacks the secret"):
                await stranger
        peer = await Peer.to(cluster, "receiver-0")
        peer.write(add_length_prefix(hello_message(directory.cluster, "sender-0", "receiver-0", 9)))
        kind, reason = await peer.receive()
        assert kind == MessageKind.REFUSED and "lacks the secret" in reason
        await peer.closed()
    assert directory.secret not in trace.read_text()


@pytest.mark.slow
def test_each_trace_is_private_and_so_is_its_page(tmp_path):
    of_node = readable_file(tmp_path / "node.jsonl")
    TraceFile(str(of_node), pytest.fail).close()
    simulated = readable_file(tmp_path / "run.jsonl")
    assert run(["sim", "--no-coordinate", WEATHER, "--seed", "1", "--trace", str(simulated)]) == 0
    assert run(["trace", str(simulated)]) == 0
    assert {*map(mode_of, (of_node, simulated, tmp_path / "run.html"))} == {0o600}
