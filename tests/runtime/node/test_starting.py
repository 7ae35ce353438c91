"""What a node finds out and decides when it starts from a cluster file."""

import asyncio
import socket
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import BloomishError, Program, input, join, protocol, table, variables
from bloomish.notation.program import compile
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.replica.program_versions import program_version
from bloomish.runtime.node.startup import NodeOptions, make_node, run_until_stopped, start_node
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.node.replicas import free_port
from tests.runtime.node.step.test_ticks import Echoed
from tests.runtime.node.support import HERE, async_test, in_virtual_time

disk = variables("disk")
FILE = ClusterFile(TargetSpec(f"{HERE}/desk.py"), {"desk-0": ("127.0.0.1", 1)})


class Replica(Program):
    """The part of a log that the runtime talks to."""

    protocol(by="a test")
    new_disk = input(disk=str)
    runs = input(version=str)
    offers = input(version=str)
    disks = table(disk=str, durable=True)
    ran = table(version=str, durable=True)

    disks(disk) <= new_disk(disk)
    ran <= runs


def replica(folder: Path, *others: str, doc: str = "") -> Node:
    """Make b-0, whose role is not the first one.  Another `doc` makes another version."""
    compiled = compile(Replica)
    version = program_version(compiled.program, compiled.externals)
    version = replace(version, program=replace(version.program, doc=doc))
    rosters = {"a": ("a-0",), "b": ("b-0", *others)}
    return make_node(FILE, "b-0", NodeOptions(data=folder), (rosters, version))


@in_virtual_time
async def test_a_new_replica_waits_for_those_of_its_own_role(tmp_path: Path) -> None:
    node = replica(tmp_path, "b-1", "b-2")
    assert node.why_not_ready().endswith("missing: b-1, b-2")
    await node.close()


@in_virtual_time
async def test_a_founder_has_no_new_disk_and_asks_nobody_when_it_starts_again(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """The second time, it has a newer version, and a replica that never answers."""
    caplog.set_level("INFO")
    for others, doc in (((), ""), (("b-1",), "new")):
        node = replica(tmp_path, *others, doc=doc)
        await start_node(node)
        assert node.evaluator.contents("disks") == []
        assert ("goes on with the old rules" in caplog.text) == bool(doc)
        await node.close()


@in_virtual_time
async def test_a_node_without_durable_tables_needs_no_folder() -> None:
    compiled = compile(Echoed)
    loaded = {"b": ("b-0",)}, program_version(compiled.program, compiled.externals)
    await make_node(FILE, "b-0", NodeOptions(), loaded).close()


@async_test
async def test_a_node_that_is_told_to_stop_does_not_start_another_version() -> None:
    told_to_stop, started = asyncio.Event(), list[Node]()

    def starts(node: Node) -> None:
        assert not started
        started.append(node)
        node.next_version = "new"
        told_to_stop.set()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        options = NodeOptions(in_memory=True)
        assert (
            await run_until_stopped(FILE, "desk-0", options, listener, told_to_stop, starts) == ""
        )


FAILS = """
from bloomish import Program, protocol, table, variables

number = variables("number")

class Fails(Program):
    numbers = table(number=int)
    shares = table(number=int)
    protocol(by="nothing")  # any other rule that fails would only be suspended

    numbers <= [(0,)]
    shares(1 // number) <= numbers(number)
"""


@async_test
async def test_join_raises_an_error_if_the_first_tick_fails(tmp_path: Path) -> None:
    (tmp_path / "fails.py").write_text(FAILS)
    cluster = tmp_path / "cluster.toml"
    cluster.write_text(
        f'program = "fails.py"\ncoordinate = false\n[nodes]\nfails-0 = "127.0.0.1:{free_port()}"\n'
    )
    with pytest.raises(BloomishError, match="the node has stopped: a tick fails even without"):
        await join(cluster, name="fails-0")
