"""An API with callers: when access ends, which pages may call, and watches that share a stream."""

import asyncio
import json
import time
from types import SimpleNamespace

import pytest
from starlette.exceptions import HTTPException
from starlette.requests import Request

from benchmarks.embedded import free_ports
from bloomish import BloomishError, asgi, join
from tests.pages import ROOT
from tests.runtime.web.api.test_asgi import request
from tests.waiting import until

BOARD = """
from bloomish import *

room, text, user = variables("room text user")

class Board(Service):
    members = table(room=str, user=str).stale(seconds=60)
    notes = table(room=str, text=str)
    enter = operation(room=str)
    leave = operation(room=str)
    pin = operation(room=str, text=str)
    read = query(room=str).returns(text=str)
    page = query(room=str).returns(text=str).first(1, by='text')

    members(room, caller()) <+ enter(room)
    members(room, caller()) <- leave(room)
    notes <+ pin
    read.refuse("forbidden") <= read(room) & notin(members(room, caller()))
    read.answer(text) <= read(room) & notes(room, text)
    page.answer(text) <= page(room) & notes(room, text)

cluster = Cluster(board=Board * 1)
"""
ADA, PAGE = {"user": "ada"}, "http://localhost:5173"


def user(request):
    return request.headers.get("user")


@pytest.fixture(scope="module")
def board(tmp_path_factory):
    """Run one replica inside the test.  Ada is in the rooms a and b."""
    folder, (port,) = tmp_path_factory.mktemp("board"), free_ports(1)
    (folder / "users_board.py").write_text(BOARD)
    file = folder / "cluster.toml"
    file.write_text(f'program = "users_board.py"\n[nodes]\nboard-0 = "127.0.0.1:{port}"\n')
    with asyncio.Runner() as runner:
        node = runner.run(join(file, name="board-0", in_memory=True).__aenter__())
        for room in "ab":
            runner.run(node.acting_as("ada").ask("enter", room, timeout=60))

        def ask(*arguments, api=(), **options):
            app = asgi(node, **{"caller": user, "timeout": 60, **dict(api)})
            return asyncio.wait_for(request(app, *arguments, **options), 60)

        yield SimpleNamespace(
            call=lambda *a, **k: runner.run(ask(*a, **k)), ask=ask, run=runner.run, node=node
        )
        runner.run(node.close())


def events(response):
    return [json.loads(line[6:]) for line in response.text.split("\n") if line.startswith("data: ")]


def reading(*rooms):
    return {"watches": [{"query": "read", "arguments": {"room": room}} for room in rooms]}


def expired():
    raise HTTPException(401, "the token has expired")


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize("route", [("/read/watch?room=a", None), ("/watch.events", reading("a"))])
@pytest.mark.parametrize(
    ("function", "first", "later", "said"),
    [
        ("caller", "ada", expired, "the token has expired"),
        ("caller", "ada", lambda: None, "has not returned a user's name"),
        ("caller", "ada", lambda: "eve", "another user's name"),
        ("authorize", True, lambda: False, "has not returned True"),
        ("authorize", True, asyncio.Future, "has no result"),
    ],
)
def test_a_watch_ends_with_its_access(board, monkeypatch, route, function, first, later, said):
    monkeypatch.setattr("bloomish.runtime.web.api.authorization.RECHECK", 0.05)
    asked = []

    async def check(request):
        asked.append(await request.json())
        if len(asked) < 3:
            return first
        return await said_later if asyncio.isfuture(said_later := later()) else said_later

    *_, last = events(board.call(*route, ADA, api={function: check}))
    assert asked == [{"room": "a"}] * 3 and said in last["reason"]


def test_the_watches_of_a_stream_change_and_end_one_by_one(board):
    ada, body = board.node.acting_as("ada"), reading("b", "c", "d", "secret")
    body["watches"] += [{"query": "pin"}, {"query": "read"}]

    def authorize(request):
        assert request.url.path == f"/{request.path_params['name']}/watch"
        return b"secret" not in asyncio.run(request.body())

    async def main():
        await ada.ask("enter", "c")
        api, sent = asgi(board.node, caller=user, timeout=60, authorize=authorize), []

        async def overheard(scope, receive, send):
            async def noting(message):
                sent.append(message.get("body", b"").decode())
                await send(message)

            await api(scope, receive, noting)

        async def has_sent(count):
            return len(events(SimpleNamespace(text="".join(sent)))) >= count

        watching = asyncio.create_task(request(overheard, "/watch.events", body, ADA, b"news"))
        await until(lambda: has_sent(len(body["watches"])))
        await ada.ask("leave", "c")
        await until(lambda: has_sent(len(body["watches"]) + 1))
        await ada.ask("pin", "b", "news")
        return events(await watching)

    seen = [[] for _ in body["watches"]]
    for one in board.run(main()):
        seen[one["watch"]].append(one.get("status", one.get("rows")))
    assert seen[0][-1] == [{"text": "news"}] and seen[1][-1] == 409
    assert seen[2:] == [[409], [403], [404], [422]]


@pytest.mark.parametrize(
    ("body", "headers", "status"),
    [
        (reading("a", "b"), {}, 403),
        (reading(), ADA, 400),
        ([], ADA, 400),
        ({"watches": [{"query": "../pin"}]}, ADA, 400),
        ({"watches": [{"query": "read", "caller": "ada"}]}, ADA, 400),
        ({"watches": [{"query": "read", "arguments": []}]}, ADA, 400),
        (reading(*"a" * 1001), ADA, 413),
        (None, ADA, 405),
    ],
)
def test_a_shared_stream_is_refused_as_a_whole(board, body, headers, status):
    assert board.call("/watch.events", body, headers).status == status


def test_a_stream_that_nobody_reads_runs_few_queries(board, monkeypatch):
    calls, asked = board.node.calls, []
    ask = calls.ask
    monkeypatch.setattr(calls, "ask", lambda *call: asked.append(call) or ask(*call))

    async def main():
        api, may_read = asgi(board.node, caller=lambda _: asyncio.sleep(0, "ada")), asyncio.Event()

        async def unread(scope, receive, send):
            async def slowly(message):
                await may_read.wait()
                await send(message)

            await api(scope, receive, slowly)

        watching = request(unread, "/watch.events", reading(*"a" * 100), leave=b'"watch": 99')
        watching = asyncio.create_task(watching)

        async def has_asked():
            return len(asked) >= 8

        await until(has_asked)
        await asyncio.sleep(0.2)  # time for a query too many
        assert len(asked) == 8
        may_read.set()
        assert len(events(await watching)) > 90

    board.run(main())


def test_one_caller_cannot_take_all_watches(board, monkeypatch):
    monkeypatch.setattr("bloomish.runtime.web.api.watch_streams.OF_A_CALLER", 2)

    async def main():
        api = asgi(board.node, caller=user)
        for _ in range(2):  # the first two have given their room back
            body, full = reading(*"aaa"), b"has 2 watches already"
            seen = events(await request(api, "/watch.events", body, ADA, leave=full))
            assert [one["watch"] for one in seen if "error" in one] == [2]
            await asyncio.sleep(0.05)

    board.run(main())


def test_a_post_takes_its_cursor_in_the_body(board):
    texts, body = [letter.rjust(300_000, "x") for letter in "ab"], {"room": "long", "cursor": None}
    for text in texts:
        assert board.call("/pin", {"room": "long", "text": text}, ADA).status == 200
    for rows in ([{"text": texts[0]}], [{"text": texts[1]}]):
        answer = json.loads(board.call("/page", body, ADA).text)
        assert answer["rows"] == rows
        body["cursor"] = answer["cursor"]
    assert json.loads(board.call("/page", body, ADA).text) == {"rows": [], "cursor": None}
    assert board.call("/page?cursor=x", body, ADA).status == 422
    assert "no cursor of this query" in board.call("/page", body | {"room": "a"}, ADA).text


def test_a_repeated_call_that_fails_may_still_take_effect(board, monkeypatch):
    marks, retry = [], board.node.calls.retry
    monkeypatch.setattr(
        board.node.calls, "retry", lambda *a: marks.append(a[0].unanswered) or retry(*a)
    )
    for headers in ({}, {"bloomish-repeated": "true"}):
        board.call("/pin", {"room": "z", "text": ""}, ADA | {"idempotency-key": "k"} | headers)
    assert marks == [False, True]


def test_a_page_of_a_listed_origin_may_call(board):
    api = {"origins": ["HTTP://localhost:5173/", "https://app.example:443"]}
    for origin in (PAGE, "https://app.example"):
        page = {"origin": origin, "sec-fetch-site": "cross-site"}
        wishes = {
            "access-control-request-method": "POST",
            "access-control-request-headers": "authorization,idempotency-key,bloomish-session",
        }
        before = board.call("/pin", None, page | wishes, method="OPTIONS", api=api)
        assert b"authorization" in before.headers[b"access-control-allow-headers"]
        answer = board.call("/read", {"room": "a"}, page | ADA, api=api)
        refusal = board.call("/read", {"room": "a"}, page, api=api)
        assert [before.status, answer.status, refusal.status] == [200, 200, 403]
        for response in (before, answer, refusal):
            assert response.headers[b"access-control-allow-origin"] == origin.encode()
        assert b"Bloomish-Session" in answer.headers[b"access-control-expose-headers"]


@pytest.mark.parametrize("origins", [[], [PAGE]])
def test_any_other_page_is_told_how_to_be_listed(board, origins):
    headers = ADA | {"origin": "http://localhost:5174"}
    for route in (("/read?room=a", None), ("/watch.events", reading("a"))):
        response = board.call(*route, headers, api={"origins": origins})
        assert response.status == 403 and b"access-control-allow-origin" not in response.headers
        assert "--api-origin" in response.text and "does not check" not in response.text


@pytest.mark.parametrize("origins", [PAGE, ["*"], ["null"], ["app.example"], [f"{PAGE}/chat"]])
def test_what_is_no_origin(origins):
    with pytest.raises(BloomishError, match="origin"):
        asgi("cluster.toml", origins=origins)


@pytest.mark.parametrize(
    ("scheme", "issued", "expires", "passes"),
    [("bearer", 0, 60, True), ("Bearer", 3, 60, True), ("Basic", 0, 60, False)]
    + [("Bearer", -90, -30, False)],
)
def test_the_function_of_the_jwt_guide(monkeypatch, scheme, issued, expires, passes):
    jwt, names = pytest.importorskip("jwt"), {"__name__": "auth"}
    monkeypatch.setenv("SECRET", secret := "s" * 32)
    guide = (ROOT / "docs/how-to/permissions.md").read_text()
    exec(guide.partition("```python auth.py\n")[2].partition("```")[0], names)
    now = int(time.time())
    claims = {"sub": "ada", "aud": "wiki", "iat": now + issued, "exp": now + expires}
    header = f"{scheme} {jwt.encode(claims, jwt.Key.load(secret, 'HS256'))}".encode()
    asking = Request({"type": "http", "headers": [(b"authorization", header)]})
    if passes:
        assert names["caller"](asking) == "ada"
    else:
        pytest.raises(HTTPException, names["caller"], asking)


def test_text_comes_back_unchanged_and_as_one_line(board):
    texts = ["bloomish-key:42", b"bloomish-key:42".hex(), "a\u2028b\x85c\nd"]
    board.call("/enter", {"room": "texts"}, ADA)
    for text in texts:
        assert board.call("/pin", {"room": "texts", "text": text}, ADA).status == 200
    (line,) = board.call("/read?room=texts&latest=true", headers=ADA).text.splitlines()
    assert sorted(row["text"] for row in json.loads(line)["rows"]) == sorted(texts)
    (event,) = events(board.call("/read/watch?room=texts", headers=ADA, leave=b"data: "))
    assert event == json.loads(line)


def test_a_token_beyond_the_log_is_replaced(board):
    cluster = board.run(board.node.acting_as("ada").ask("read", "a")).token.cluster
    headers = ADA | {"bloomish-session": f"{cluster}!999999999"}
    lost = board.call("/enter", {"room": "lost"}, headers)
    assert (lost.status, json.loads(lost.text)["error"]) == (409, "session_lost")
    headers = ADA | {"bloomish-session": lost.headers[b"bloomish-session"].decode()}
    refused = board.call("/read?room=lost&latest=true", headers=headers)
    assert json.loads(refused.text)["reason"] == "forbidden", "the call had no effect"


@pytest.mark.parametrize(
    ("api", "is_guarded"),
    [({}, True), ({"caller": None, "authorize": lambda _: True}, True), ({"caller": None}, False)],
)
def test_openapi_describes_credentials_if_a_function_checks_them(board, api, is_guarded):
    document = json.loads(board.call("/openapi.json", headers=ADA, api=api).text)
    components = document["components"]
    named = {name for requirement in document.get("security", ()) for name in requirement}
    assert named == {*components.get("securitySchemes", ())}
    assert ("bearer" in named) == is_guarded
    for route in (route for path in document["paths"].values() for route in path.values()):
        statuses = route["responses"].keys() - {"200"}
        assert statuses == components["responses"].keys()
        assert ("401" in statuses) == ("default" in statuses) == is_guarded
