"""The questions of one turn travel together, and each still has its own fate."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

import pytest

from bloomish import Any as AnyType
from bloomish import Program, input, output, variables
from bloomish.runtime.client import connection
from bloomish.runtime.client.client import RemoteNode, RequestFailed
from bloomish.runtime.client.local_connection import local_connection
from bloomish.runtime.network.framing import MessageKind, hello_message, unpack_message
from bloomish.runtime.network.inbound_connections import InboundConnection
from bloomish.runtime.node.clients import pending_questions
from tests.runtime.node.clients.test_requests import started
from tests.runtime.node.support import async_test

pytestmark = pytest.mark.usefixtures("quiet_log")
by, request, value = variables("by request value")


class Echo(Program):
    say = input(request=str, value=AnyType)
    divide = input(request=str, by=int)
    said = output(request=str, value=AnyType)
    long = output(request=str, value=str)
    repeat = input(request=str, value=str)

    said(request, value) <= say(request, value)
    said(request, 12 // by) <= divide(request, by)
    long(request, value + value) <= repeat(request, value)


@asynccontextmanager
async def talking(
    monkeypatch: pytest.MonkeyPatch,
) -> AsyncIterator[tuple[RemoteNode, list[tuple[Any, ...]]]]:
    """Yield a client, and the messages that it sends and gets from now on."""
    node, seen = started(Echo), []
    client = RemoteNode(partial(local_connection, node.transport), 1.0)  # type: ignore[arg-type]
    await client.open()
    await client.status()
    for name in ("send", "send_all", "frame_received"):
        method = getattr(connection.NodeConnection, name)

        def noting(self: Any, body: Any, method: Any = method) -> None:
            seen.extend(map(unpack_message, [body] if isinstance(body, bytes) else body))
            method(self, body)

        monkeypatch.setattr(connection.NodeConnection, name, noting)
    try:
        yield client, seen
    finally:
        await client.close()
        await node.close()


@pytest.mark.parametrize("other", ["as today", "in Python", "an old client", "an old node"])
@async_test
async def test_both_sides_use_batches_only_if_the_other_one_knows_them(
    other: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    if other == "in Python":
        monkeypatch.setattr(pending_questions.PendingQuestions, "take_questions", lambda *_: (0, 0))
    if other.startswith("an old"):
        monkeypatch.setattr(connection, "hello_message", lambda *said, **more: hello_message(*said))
    if other == "an old node":
        welcome = InboundConnection._send_welcome
        monkeypatch.setattr(
            InboundConnection, "_send_welcome", lambda s, batches, **k: welcome(s, **k)
        )
    async with talking(monkeypatch) as (client, seen):
        asked = [client.ask(*one) for n in range(1, 5) for one in (("say", n), ("divide", n))]
        assert [a.value for a in await asyncio.gather(*asked)] == [1, 12, 2, 6, 3, 4, 4, 3]
        verbs = [message[2] for message in seen if message[0] == MessageKind.REQUEST]
        assert verbs == (["ask"] * 8 if other == "an old node" else ["ask_all"])
        answers = [message[0] for message in seen if message[0] != MessageKind.REQUEST]
        assert answers == (
            [MessageKind.REPLY] * 8 if other.startswith("an old") else [MessageKind.ANSWERS]
        )


@pytest.mark.parametrize(
    ("wrong", "error"),
    [
        (("say", object()), "help: send text"),
        (("say", "x" * (1 << 20)), "a row of 1,048,"),
        (("divide", "one"), "is not of type int"),
        (("divide", 0), "the node rejected it"),
    ],
)
@async_test
async def test_a_wrong_question_fails_alone(
    wrong: tuple[str, object], error: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with talking(monkeypatch) as (client, _):
        asked = (client.ask("say", 1), client.ask(*wrong), client.ask("divide", 6))
        first, failed, last = await asyncio.gather(*asked, return_exceptions=True)
        assert (first, last) == ((1,), (2,))
        assert isinstance(failed, RequestFailed) and error in str(failed)


@async_test
async def test_a_batch_leaves_before_a_later_request(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with talking(monkeypatch) as (client, seen):
        await asyncio.gather(client.ask("say", 0), client.ask("say", 1), client.status())
        (_, first, verb, batch), (_, later, status, _) = seen[:2]
        assert (verb, [row[1] for _, row, _ in batch]) == ("ask_all", [0, 1])
        assert (later, status) == (first + 2, "status")


@async_test
async def test_a_batch_that_its_connection_loses_is_sent_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with talking(monkeypatch) as (client, _):

        async def cut() -> None:
            assert client._session._connection is not None
            client._session._connection.transport.abort()

        asked = (client.ask("say", 1), client.ask("say", object()), client.ask("say", 2), cut())
        first, failed, last, _ = await asyncio.gather(*asked, return_exceptions=True)
        assert (first, type(failed), last) == ((1,), RequestFailed, (2,))


@pytest.mark.slow
@async_test
async def test_long_answers_come_one_by_one_and_are_confirmed_in_time(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A node keeps 32 MiB of answers that are not confirmed.  These are 48 MB."""
    text = "x" * 500_000
    async with talking(monkeypatch) as (client, seen):
        for _ in range(24):
            both = await asyncio.gather(client.ask("repeat", text), client.ask("repeat", text))
            assert both == [(text + text,)] * 2
            assert all(message[0] != MessageKind.ANSWERS for message in seen)
            seen.clear()
