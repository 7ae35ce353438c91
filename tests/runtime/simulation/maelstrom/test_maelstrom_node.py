"""What a node answers to requests that are wrong, late or early, and what it does as a process."""

import json
import subprocess
import sys
from collections.abc import Callable, Coroutine
from functools import wraps
from pathlib import Path
from typing import Any

import pytest

from bloomish import Any as Anything
from bloomish import Key, MapUnion, Max, Program, SetUnion, _, input, output, table, variables
from bloomish.ir.errors import BloomishError
from bloomish.notation.program import compile
from bloomish.runtime.simulation.maelstrom.message_bodies import (
    ABORTED,
    MALFORMED,
    NOT_SUPPORTED,
    BodyCodec,
)
from bloomish.runtime.simulation.maelstrom.program_loading import load_program
from bloomish.runtime.simulation.maelstrom.simulated_network import ErrorReply, MaelstromNetwork
from bloomish.runtime.simulation.maelstrom.virtual_time import run_in_virtual_time
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.node.support import async_test
from tests.runtime.simulation.maelstrom.processes import Processes

client, key, msg_id, value = variables("client key msg_id value")


class Notes(Program):
    """Keeps one value per key, and answers with what it was sent."""

    put = input(client=str, msg_id=int, key=str, from_=int)
    put_ok = output(client=str, msg_id=int, from_=int)
    show = input(client=str, msg_id=int, value=MapUnion(str, SetUnion((int, Anything))))
    show_ok = output(client=str, msg_id=int, value=MapUnion(str, SetUnion((int, Anything))))
    high = input(client=str, msg_id=int, value=Max(int))
    high_ok = output(client=str, msg_id=int, value=Max(int))
    later = input(client=str, msg_id=int)
    notes = table(key=Key(str), value=int)

    notes(key, value) <= put(_, _, key, value)
    put_ok(client, msg_id, value) <= put(client, msg_id, _, value)
    show_ok(client, msg_id, value) <= show(client, msg_id, value)
    high_ok(client, msg_id, value) <= high(client, msg_id, value)


def in_virtual_time(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    """Run an async test in virtual time."""

    @wraps(test)
    def run(*args: Any, **kwargs: Any) -> None:
        run_in_virtual_time(test(*args, **kwargs))

    return run


async def started() -> MaelstromNetwork:
    network = MaelstromNetwork(compile(Notes), 1, lambda: 0.01)
    await network.start()
    return network


@in_virtual_time
async def test_fields_of_a_request_are_columns_and_back() -> None:
    client = (await started()).new_client()
    answer = await client.ask("n0", {"type": "put", "key": "a", "from": 3, "more": 1}, 1.0)
    assert answer == {"type": "put_ok", "in_reply_to": 1, "from": 3}
    sets = {"a": [[1, "x"], [2, ["y", None]]]}
    assert (await client.ask("n0", {"type": "show", "value": sets}, 1.0))["value"] == sets
    assert (await client.ask("n0", {"type": "high", "value": 7}, 1.0))["value"] == 7


@pytest.mark.parametrize(
    ("request_", "code", "text"),
    [
        ({"type": "get"}, NOT_SUPPORTED, "there are: put, show, high, later"),
        ({"type": "put", "from": 1}, MALFORMED, "put needs key"),
        ({"type": "put", "key": "a", "from": "b"}, MALFORMED, "is not of type int"),
        ({"type": "put", "key": "taken", "from": 2}, ABORTED, "notes"),
    ],
)
@in_virtual_time
async def test_a_request_that_has_no_effect_gets_an_error(
    request_: dict[str, Any], code: int, text: str
) -> None:
    client = (await started()).new_client()
    await client.ask("n0", {"type": "put", "key": "taken", "from": 1}, 1.0)
    with pytest.raises(ErrorReply, match=text) as failure:
        await client.ask("n0", request_, 1.0)
    assert failure.value.body["code"] == code
    assert failure.value.is_definite


def test_a_program_without_requests_is_refused() -> None:
    with pytest.raises(BloomishError, match="help: declare one"):
        BodyCodec(load_program(TargetSpec("bloomish.programs.closure")).program)


def test_a_cluster_of_several_roles_is_refused() -> None:
    with pytest.raises(BloomishError, match="has the roles server and client"):
        load_program(TargetSpec("bloomish.programs.kvs"))


# ------------------------------------------------------------------- processes


@pytest.mark.slow
@async_test
async def test_nodes_as_processes() -> None:
    async with Processes(["bloomish.programs.maelstrom.lin_kv", "--coordinate"], 3) as nodes:
        await nodes.ask("n0", type="write", key="x", value=1)
        assert (await nodes.ask("n1", type="read", key="x"))["value"] == 1
        answer = await nodes.ask("n2", type="cas", key="x", **{"from": 2, "to": 3})
        assert (answer["type"], answer["code"]) == ("error", 22)


PRINTING = """
from bloomish import Program, function, input, output, variables

client, msg_id = variables("client msg_id")
print("loaded")

@function
def noisy(number: int) -> int:
    print("computed")
    return number + 1

class Noisy(Program):
    ask = input(client=str, msg_id=int)
    ask_ok = output(client=str, msg_id=int, value=int)
    ask_ok(client, msg_id, noisy(msg_id)) <= ask(client, msg_id)
"""
INIT = {"type": "init", "msg_id": 1, "node_id": "n1", "node_ids": ["n1"]}


def run_node(target: str, *lines: str) -> subprocess.CompletedProcess[str]:
    """Run a node until it has read these lines."""
    command = [sys.executable, "-m", "bloomish", "maelstrom", target]
    text = "".join(f"{line}\n" for line in lines)
    return subprocess.run(command, input=text, capture_output=True, text=True, timeout=60)


def message(body: dict[str, Any]) -> str:
    return json.dumps({"id": 7, "src": "c1", "dest": "n1", "body": body})


def test_standard_output_has_only_messages(tmp_path: Path) -> None:
    (tmp_path / "noisy.py").write_text(PRINTING)
    asked = message({"type": "ask", "msg_id": 2})
    done = run_node(str(tmp_path / "noisy.py"), message(INIT), asked)
    assert done.returncode == 0, done.stderr
    assert [json.loads(line)["body"] for line in done.stdout.splitlines()] == [
        {"type": "init_ok", "in_reply_to": 1},
        {"type": "ask_ok", "in_reply_to": 2, "value": 3},
    ]
    assert "loaded" in done.stderr and "computed" in done.stderr


def test_a_line_that_is_no_message_is_explained() -> None:
    done = run_node("bloomish.programs.maelstrom.echo", "hello")
    assert done.returncode == 2
    assert "not a message of Maelstrom: hello\n  help: write {" in done.stderr
