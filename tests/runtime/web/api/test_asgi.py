"""`bloomish.asgi`: where its service runs, and whom it serves.

Requests are handed to the application as a web server would.  So addresses of other machines are
only words here: nothing listens on them, and nothing is sent to them.
"""

import asyncio
import json
import subprocess
import sys
from types import SimpleNamespace

import psutil
import pytest
from fastapi import FastAPI, HTTPException

from benchmarks.embedded import free_ports
from bloomish import BloomishError, NodeUnavailable, OutcomeUnknown, asgi, connect, join
from tests.runtime.web.api.served import TARGET
from tests.services.programs.bakery import Bakery

SHELF, BAKE = "/shelf?item=rye", {"item": "rye", "qty": 1}
FAR = {"client": ("192.0.2.7", 50_000), "server": ("192.0.2.1", 443)}


async def request(app, url, body=None, headers=(), leave=None, **scope):
    """Return the response to a GET, or to the POST of a body.  The caller leaves at `leave`."""
    path, _, query = url.partition("?")
    given = {"host": "localhost:8000", "content-type": "application/json", **dict(headers)}
    scope = {
        "type": "http",
        "method": "GET" if body is None else "POST",
        "scheme": "http",
        "path": path,
        "query_string": query.encode(),
        "headers": [(k.encode(), v.encode()) for k, v in given.items() if v is not None],
        "client": ("127.0.0.1", 50_000),
        "server": ("127.0.0.1", 8000),
    } | scope
    incoming, sent = asyncio.Queue(), []
    incoming.put_nowait({"type": "http.request", "body": json.dumps(body).encode()})

    async def send(message):
        sent.append(message)
        if leave is not None and leave in message.get("body", b""):
            incoming.put_nowait({"type": "http.disconnect"})

    await app(scope, incoming.get, send)
    text = b"".join(one["body"] for one in sent[1:]).decode()
    return SimpleNamespace(status=sent[0]["status"], headers=dict(sent[0]["headers"]), text=text)


@pytest.fixture(scope="module")
def replica(tmp_path_factory):
    """Run one replica inside the test."""
    file, (port,) = tmp_path_factory.mktemp("bakery") / "cluster.toml", free_ports(1)
    file.write_text(f'program = "{TARGET}"\n[nodes]\nbakery-0 = "127.0.0.1:{port}"\n')
    with asyncio.Runner() as runner:
        joined = join(file, name="bakery-0", in_memory=True)
        node = runner.run(joined.__aenter__())

        def call(*arguments, authorize=None, **options):
            async def once():
                api = asgi(node, authorize=authorize, timeout=60)
                async with api.lifespan():
                    return await request(api, *arguments, **options)

            return runner.run(once())

        yield SimpleNamespace(
            call=call, run=runner.run, loop=runner.get_loop(), node=node, file=file
        )
        runner.run(node.close())


@pytest.mark.slow
@pytest.mark.parametrize(
    "how",
    [
        {"headers": {"host": "127.0.0.1:8000", "origin": "http://127.0.0.1:8000"}},
        {"headers": {"host": "[::1]:8000"}, "client": ("::1", 1), "server": ("::1", 8000)},
        {"client": ("::ffff:127.0.0.1", 1)},
        {"client": None, "server": ("/run/api.sock", None)},
        {"headers": {"sec-fetch-site": "cross-site", "sec-fetch-dest": "document"}},
        {"headers": {"host": "test"}, "client": ("testclient", 1), "server": ("test", 80)},
    ],
)
def test_a_local_caller_needs_no_check(replica, how):
    assert replica.call(SHELF, **how).status == 200


@pytest.mark.parametrize(
    "how",
    [
        {"client": FAR["client"]},
        {"server": FAR["server"]},
        {"client": ("unknown", 0)},
        {"headers": {"host": "shop.example"}},
        {"headers": {"host": "localhost.example:8000"}},
        {"headers": {"host": "localhost:8000@shop.example"}},
        {"headers": {"host": None}},
        {"headers": {"x-forwarded-for": "192.0.2.7"}},
        {"headers": {"forwarded": "for=192.0.2.7"}},
    ],
)
def test_any_other_caller_needs_tls_and_a_check(replica, how):
    def said(scheme, authorize):
        response = replica.call(SHELF, scheme=scheme, authorize=authorize, **how)
        return response.status, json.loads(response.text).get("reason", "").rpartition(", and ")[2]

    assert said("https", None) == (403, "the API does not check its callers")
    assert said("http", lambda _: True) == (403, "the request has not come over TLS")
    assert said("https", lambda _: False)[0] == 403
    assert said("https", lambda _: True) == (200, "")


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"origin": "https://shop.example"}, 403),
        ({"origin": "http://localhost:3000"}, 403),
        ({"origin": "null"}, 403),
        ({"sec-fetch-site": "same-site", "sec-fetch-dest": "document"}, 403),
        ({"content-type": "text/plain; application/json"}, 415),
        ({"content-type": "application/x-www-form-urlencoded"}, 415),
        ({"content-type": None}, 415),
    ],
)
def test_what_a_foreign_page_can_send_has_no_effect(replica, headers, status):
    assert replica.call("/bake", BAKE | {"item": "foreign"}, headers).status == status
    assert json.loads(replica.call("/shelf?item=foreign").text) == {"rows": []}


@pytest.mark.parametrize("url", [SHELF, "/shelf/watch?item=rye", "/openapi.json", "/nothing"])
@pytest.mark.parametrize("verdict", [False, None, "no", HTTPException(401)])
def test_only_true_lets_a_request_pass(replica, url, verdict):
    assert replica.call(url, authorize=lambda _: verdict).status == 403


def test_the_check_sees_the_call_and_may_choose_the_status(replica):
    async def authorize(request):
        if request.path_params["name"] != "bake":
            raise HTTPException(401, "who are you?", {"WWW-Authenticate": "Basic"})
        return 10 // (await request.json())["qty"] > 1

    assert replica.call("/bake", BAKE, authorize=authorize).status == 200
    assert replica.call("/bake", BAKE | {"qty": 9}, authorize=authorize).status == 403
    assert replica.call("/bake", "x" * 10**6, authorize=authorize).status == 413
    asked = replica.call(SHELF, authorize=authorize)
    assert (asked.status, asked.headers[b"www-authenticate"]) == (401, b"Basic")
    with pytest.raises(ZeroDivisionError):
        replica.call("/bake", BAKE | {"qty": 0}, authorize=authorize)


def test_the_check_sees_the_arguments_that_the_call_gets(replica):
    async def authorize(request):
        return (await request.json())["item"] == "rye"

    assert replica.call(SHELF, authorize=authorize).status == 200
    for method, status in (("GET", 403), ("POST", 422)):
        mixed = replica.call("/shelf?item=bun", {"item": "rye"}, method=method, authorize=authorize)
        assert mixed.status == status


@pytest.mark.parametrize(
    "url", [SHELF, "/shelf/watch?item=rye", "/openapi.json", "/shelf", "/bake"]
)
def test_head_is_get_without_the_body(replica, url):
    got = replica.call(url, leave=b"data:")
    head = replica.call(url, method="HEAD")
    assert got.text and (head.status, head.headers, head.text) == (got.status, got.headers, "")


def test_a_connection_that_has_ended_is_opened_anew(replica):
    opened = []

    class noted(connect):
        async def _open(self):
            opened.append(await super()._open())
            return opened[-1]

    async def main():
        api = asgi(noted(replica.file), timeout=60)
        async with api.lifespan():
            await opened[0].close()
            while (status := (await request(api, SHELF)).status) == 503:
                await asyncio.sleep(0.05)
            assert (status, len(opened)) == (200, 2)

    replica.run(main())


@pytest.mark.parametrize(("error", "status"), [(NodeUnavailable, 503), (OutcomeUnknown, 504)])
def test_the_status_says_whether_a_call_may_take_effect(replica, monkeypatch, error, status):
    async def retry(*arguments):
        raise error("no majority\n  help: start a replica")

    monkeypatch.setattr(replica.node.calls, "retry", retry)
    response = replica.call("/bake", BAKE)
    assert response.status == status and json.loads(response.text)["help"] == "start a replica"


def test_a_quiet_watch_sends_comments_and_ends_with_its_caller(replica, monkeypatch):
    monkeypatch.setattr("bloomish.runtime.web.api.server_sent_events.HEARTBEAT", 0.01)
    response = replica.run(request(asgi(replica.node), "/shelf/watch?item=none", leave=b":\n\n"))
    assert 'data: {"rows": []}\n\n:\n\n' in response.text
    replica.run(asyncio.sleep(0))
    tasks = asyncio.all_tasks(replica.loop)
    assert not [task for task in tasks if "Streams" in repr(task)]
    monkeypatch.setattr("bloomish.runtime.web.api.server_sent_events.STREAMS", 0)
    assert replica.call("/shelf/watch?item=none").status == 503


def test_an_event_source_is_not_told_to_give_up(replica, monkeypatch):
    url, events = "/shelf/watch?item=none", {"accept": "text/event-stream"}
    lost = replica.run(request(asgi(replica.node), url, headers=events | {"last-event-id": "?"}))
    assert lost.status == 200 and lost.text.startswith("event: error\nid: ")
    monkeypatch.setattr("bloomish.runtime.web.api.server_sent_events.STREAMS", 0)
    away = replica.run(request(asgi(replica.node), url, headers=events))
    assert away.status == 200 and away.text.startswith('event: error\ndata: {"error": "unavail')
    assert replica.run(request(asgi(replica.node), "/nothing", headers=events)).status == 404


@pytest.mark.parametrize("service", [str, connect])
def test_mounted_in_fastapi_it_connects_at_the_first_request(replica, service):
    app, api = FastAPI(), asgi(service(replica.file), timeout=60)
    app.mount("/shelf", api)

    async def main():
        answers = await asyncio.gather(*(request(app, f"/shelf{SHELF}") for _ in range(3)))
        assert [one.status for one in answers] == [200] * 3
        described = json.loads((await request(app, "/shelf/openapi.json")).text)
        assert described["servers"] == [{"url": "/shelf"}]
        assert "bread on the shelf" in described["paths"]["/bake"]["post"]["description"]
        assert (await request(app, "/shelf/")).status == 404  # no page shows the tables
        async with api.lifespan():
            pass

    replica.run(main())


def test_a_service_that_is_down_is_unavailable(tmp_path):
    response = asyncio.run(request(asgi(tmp_path / "missing.toml"), SHELF))
    assert response.status == 503 and "missing.toml" in response.text


@pytest.mark.slow
def test_it_launches_a_class_keeps_its_data_and_stops_its_nodes(tmp_path):
    api, before = asgi(Bakery, data=tmp_path, timeout=60), psutil.Process().children()

    async def serve(*call):
        incoming, sent = asyncio.Queue(), asyncio.Queue()
        lifespan = asyncio.create_task(api({"type": "lifespan"}, incoming.get, sent.put))
        incoming.put_nowait({"type": "lifespan.startup"})
        assert await sent.get() == {"type": "lifespan.startup.complete"}
        response = await request(api, *call)
        incoming.put_nowait({"type": "lifespan.shutdown"})
        await lifespan
        return json.loads(response.text)["rows"]

    assert asyncio.run(serve("/bake", BAKE)) == []
    assert asyncio.run(serve(SHELF)) == [{"qty": 1}]
    assert set(psutil.Process().children()) <= set(before)


@pytest.mark.parametrize(
    ("service", "options", "said"),
    [
        (3, {}, "cannot serve"),
        ("cluster.toml", {"data": "state"}, "`data` is for nodes"),
        (TARGET, {"authorize": True}, "not a function"),
        (TARGET, {"timeout": 61}, "at most 60"),
    ],
)
def test_wrong_arguments(service, options, said):
    with pytest.raises(BloomishError, match=said):
        asgi(service, **options)


@pytest.mark.slow
def test_only_the_api_needs_the_extra():
    code = f"""
import sys
sys.modules["starlette"] = sys.modules["uvicorn"] = None
import bloomish
assert "bloomish.runtime" not in sys.modules
from bloomish import *
from bloomish.cli.main import run
assert run(["run", "{TARGET}", "--api"]) == 2
asgi("{TARGET}")
"""
    said = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True).stderr
    assert said.count("help: run `pip install '.[api]'`") == 2, said


def test_a_page_behind_a_proxy_that_changes_host_is_told_so(tmp_path):
    app = asgi(tmp_path / "cluster.toml", caller=lambda request: "ada")
    headers = {"origin": "https://shop.example", "x-forwarded-for": "192.0.2.7"}
    for site, is_named in (("same-origin", True), (None, True), ("cross-site", False)):
        sent = headers | {"sec-fetch-site": site}
        response = asyncio.run(request(app, "/bake", BAKE, sent, scheme="https"))
        assert response.status == 403 and ("proxy_set_header Host" in response.text) == is_named
