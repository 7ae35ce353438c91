"""Repeats each simulated call as a plain call in the engine, and requires the same of both."""

import asyncio
from contextlib import closing
from types import SimpleNamespace

import pytest

from bloomish.runtime.client.service.call_encoding import CallAttempts
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.network.framing import MessageKind, pack, unpack_message


def twin_of(attempts, reply, loop):
    """Return what the engine makes of a reply: an `Ok`, or None if it leaves that to Python."""
    from bloomish.runtime.client.service.fast_path_calls import FastPathCalls

    signature, caller = (
        attempts.signature,
        SimpleNamespace(token=attempts.token, finish_released_call=print),
    )
    calls = FastPathCalls(caller, loop)
    signature.enable_fast_path(calls)
    future = calls.ask(signature.name, tuple(attempts.arguments), False, False)
    assert future is not None
    _, number, _, question = unpack_message(calls.take_batch(7, 0.0))
    id = "" if signature.is_query else question[1][2][0]
    first = CallAttempts(signature, attempts.arguments, attempts.token, id)
    assert pack(question) == pack((signature.name, first.row(), False))

    message = pack([MessageKind.REPLY, number, None, ["serving.reply", reply]])
    if calls.complete_fast_path_calls(message) == message:
        assert [pack(one.arguments) for one in calls.take_back_requests(None)] == [pack(question)]
        return None
    assert (future.result().id, caller.token) == (id, future.result().token)
    return future.result()


@pytest.fixture
def plain_twin(monkeypatch):
    answer = CallAttempts.answer

    def compare(attempts, reply):
        signature = attempts.signature
        if signature.has_caller or attempts.input != signature.name or "." in signature.name:
            return answer(attempts, reply)
        twin = twin_of(attempts, reply, loop)
        assert (twin is not None) == (reply[1][0] == "ok")
        found = answer(attempts, reply)
        if twin is not None:
            assert (repr(twin.rows), twin.token, twin.cursor) == (
                repr(found.rows), found.token, found.cursor,
            )  # fmt: skip
        return found

    with closing(asyncio.new_event_loop()) as loop:
        if is_engine_built():
            monkeypatch.setattr(CallAttempts, "answer", compare)
        yield
