"""What the engine does for many rows at once is what Python does for each."""

import asyncio
import random
import socket
import sqlite3
from contextlib import closing
from datetime import date
from decimal import Decimal
from http import HTTPMethod, HTTPStatus
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from bloomish import Any as AnyType
from bloomish import Program, RequestFailed, SetUnion, input, ir, output, variables
from bloomish.lattices.values import Values
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.service import call_encoding
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator
from bloomish.runtime.network.framing import MessageKind, add_length_prefix, hello_message, pack
from bloomish.runtime.node.clients import pending_questions
from bloomish.runtime.node.clients.request_handlers import ClientRequests
from bloomish.runtime.store import journal, net_changes, sql_tables, sqlite_database
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store
from tests.runtime.node.clients.test_requests import started
from tests.runtime.node.support import Peer, async_test, spelt
from tests.runtime.node.test_parts import ANY, INT, STR, durable

pytestmark = [
    pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here"),
    pytest.mark.usefixtures("quiet_log"),
]
by, request, tags, value = variables("by request tags value")
PLAIN = (
    *(None, True, False, 0, 1, -1, 200, -(2**63), 2**40, 2**63 - 1, 1.0, 0.1, 1e16, -1e-7),
    *(float("inf"), "", "a'b", "'\"\\\n\r\t\b\f\0\x1f\x7f", "é€🦀", "x" * 9_000, b"", b"\0'\xff"),
    *(Decimal("1.50"), date(2030, 1, 31)),
)


def drawn(draw: random.Random, depth: int = 2) -> Any:
    """Return any value."""
    if not depth or draw.random() < 0.5:
        return draw.choice(PLAIN)
    if draw.random() < 0.2:
        return frozenset(draw.sample([0, 8, 16, "a"], draw.randrange(4)))  # in different orders
    return tuple(drawn(draw, depth - 1) for _ in range(draw.choice((0, 1, 2, 17))))


class Echo(Program):
    say = input(request=str, value=AnyType, by=float, tags=SetUnion(int))
    said = output(request=str, value=AnyType, share=float, tags=SetUnion(int))

    said(request, value, 1 / by, tags) <= say(request, value, by, tags)


async def replies(requests: list[list[object]]) -> dict[int, str]:
    """Send requests together, and return what a node replies."""
    node = started(Echo)
    ours, theirs = socket.socketpair()
    await node.transport.accept_local(theirs)  # type: ignore[attr-defined]
    peer = Peer(*await asyncio.open_connection(sock=ours))
    peer.write(add_length_prefix(hello_message("", "", "", 0)))
    await peer.receive()
    peer.write(
        b"".join(
            add_length_prefix(pack([MessageKind.REQUEST, n, *one]))
            for n, one in enumerate(requests)
        )
    )
    found = [await peer.receive() for _ in requests]
    peer.close()
    await node.close()
    return {reply[1]: spelt(reply[2:]) for reply in found}


@async_test
async def test_questions_that_come_together_get_the_same_replies(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    draw = random.Random(1)
    rows: list[list[object]] = [["", drawn(draw), 2.0, [2, 1, 2]] for _ in range(100)]
    odd = [["", 0, 4, []], ["", 0, 0.0, []], ["", 0, 1.0, ["x"]], ["", 0], ["", {1: 2}, 1.0, []]]
    asks = [["say", row, False] for row in rows + odd]
    asks += [["said", rows[0], False], ["nothing", rows[0], False], ["say", rows[0], True]]
    draw.shuffle(asks)
    requests = [["resume", ["ann", 0]], *(["ask", one] for one in asks)]
    one_by_one, ask = [], ClientRequests._handle_ask
    monkeypatch.setattr(
        ClientRequests, "_handle_ask", lambda *a: (one_by_one.append(a), ask(*a))[1]
    )
    together = await replies(requests)
    assert len(together) == len(requests) and len(one_by_one) == 7
    assert sum("the node rejected it" in reply for reply in together.values()) == 1
    monkeypatch.setattr(pending_questions.PendingQuestions, "take_questions", lambda *_: (0, 0))
    monkeypatch.setattr(pending_questions, "_answered", pending_questions.match_answers_in_python)
    assert await replies(requests) == together


FLOAT, BOOL, BYTES = ir.Plain("float"), ir.Plain("bool"), ir.Plain("bytes")


def test_the_engine_passes_only_arguments_that_python_would_not_change(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def outcomes() -> list[str]:
        found = []
        for type_, one, more in product(types, (*PLAIN, *odd), ((), (1,), (1, 2))):
            columns = map(ir.Column, "abcde", (STR, ANY, ANY, type_, INT))
            signature = call_encoding.Signature("f", {"f": CollectionInfo("input", tuple(columns))})
            try:
                found.append(spelt(signature.canonical_arguments((one, *more), {})))
            except RequestFailed as fault:
                found.append(str(fault))
        return found

    types = (INT, STR, FLOAT, BOOL, BYTES, ANY, ir.Plain("str", choices=("", "b")))
    odd = (2**63, -(2**63) - 1, -0.0, float("nan"), "\ud800", HTTPStatus.OK, HTTPMethod.GET, ...)
    with_engine = outcomes()
    assert "('é€🦀', 1)" in with_engine and "(0.0, 1)" in with_engine
    monkeypatch.setattr(call_encoding, "_ENGINE", False)
    assert outcomes() == with_engine


STORED = ir.Program(
    "Stored",
    (
        durable("any", ("a", ANY, True), ("b", ANY, False)),
        durable(
            "plain",
            *(("a", INT, True), ("b", FLOAT, False), ("c", BOOL, False), ("d", BYTES, False)),
            *(("e", STR, False), ("f", ir.TupleOf((INT, ANY)), False)),
        ),
    ),
    (),
)


def filled(path: Path) -> dict[str, list[str]]:
    """Commit the same changes each time, and return the rows that are left."""
    draw, store = random.Random(2), Store(path, "x-0", STORED, Values())
    now: dict[str, dict[str, Any]] = {"any": {}, "plain": {}}
    for _ in range(1_000):
        key = draw.choice((-1, 1)) * draw.randrange(10) << draw.randrange(60)
        text = "é" * draw.choice((0, 5, 490, 500, 3_000))
        plain = (key, draw.choice((0.0, 3.0, 0.1)), key > 0, text.encode(), text, (1, drawn(draw)))
        for name, row in (("any", (drawn(draw, 1), drawn(draw))), ("plain", plain)):
            old, new = now[name].pop(spelt(row[0]), None), [row][: draw.randrange(4)]
            now[name].update((spelt(one[0]), one) for one in new)
            store.apply(pack_changes({name: ([(row[0], *old[1:])] if old else [], new)}))
        if draw.random() < 0.05:
            store.commit()
    store.commit()
    store.close()
    return {name: sorted(map(spelt, rows.values())) for name, rows in now.items()}


def loaded(path: Path) -> dict[str, list[str]]:
    with closing(Store(path, "x-0", STORED, Values())) as store:
        return {name: list(map(spelt, rows)) for name, rows in (store.tables() or {}).items()}


def dumped(path: Path) -> list[str]:
    with closing(sqlite3.connect(path)) as db:
        return list(db.iterdump())


@pytest.mark.slow
def test_the_engine_loads_from_pages_what_python_reads(tmp_path: Path) -> None:
    left = filled(tmp_path / "x.sqlite")
    node = make_evaluator(STORED, node="x-0", which="engine")
    with closing(Store(tmp_path / "x.sqlite", "x-0", STORED, Values())) as store:
        node.load(store.rows() or {})
    node.tick()
    assert {name: sorted(map(spelt, node.contents(name))) for name in left} == left


@pytest.mark.slow
def test_a_store_is_the_same_with_and_without_the_engine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "ROOM", 1 << 21)
    fast, slow = tmp_path / "fast.sqlite", tmp_path / "slow.sqlite"
    with monkeypatch.context() as patch:
        patch.setattr(
            sqlite_database.Database, "_select_rows", None
        )  # the engine reads all pages itself
        left = filled(fast)
        found = loaded(fast)
    assert {name: sorted(rows) for name, rows in found.items()} == left
    for module in (sqlite_database, journal, net_changes, sql_tables):
        monkeypatch.setattr(module, "ENGINE", False)
    filled(slow)
    assert dumped(slow) == dumped(fast)
    assert loaded(fast) == found
    monkeypatch.undo()
    with closing(sqlite3.connect(fast)) as db, db:
        db.execute("UPDATE plain SET c = NOT c WHERE a = (SELECT max(a) FROM plain)")
    with pytest.raises(StoreError, match="plain: its rows do not match the digest"):
        loaded(fast)
