"""`bloomish run --api` with three replicas, as curl, schemathesis and a browser see it."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from jsonschema import Draft202012Validator

from tests.runtime.web.api.served import TARGET, served
from tests.runtime.web.console.page import Page

JSON = {"Content-Type": "application/json"}
EVERYTHING = {
    "at": "2030-12-24T17:00:00+00:00",
    "span": "PT1H30M",
    "id": "123e4567-e89b-12d3-a456-426614174000",
    "tags": ["b", "a"],
    "place": {"street": "Rue d'Été", "floor": None},
    "floor": 2**62 + 1,
    "lines": {"rye": 2},
    "seen": [1, 2],
    "raw": {"bytes": "c0ffee"},
    "weight": 0.1,
    "way": "bike",
    "anything": [1, "a", None, 0.5],
}


@pytest.fixture(scope="module")
def api():
    with served(TARGET) as client:
        yield client


def order(item, day, **more):
    return {"item": item, "qty": 3, "size": "large", "day": day, **more}


def events(response):
    fields = {}
    for line in response.iter_lines(chunk_size=None):
        name, _, value = line.decode().partition(": ")
        if name == "data":
            yield fields | {"data": json.loads(value)}
            fields = {}
        elif value:
            fields[name] = value


def test_prices_dates_and_optional_notes(api):
    assert api.post("/offer", data='{"item": "rye", "price": 0.10}', headers=JSON).ok
    bought = api.post("/buy", json=order("rye", "2030-01-01"))
    assert bought.json()["rows"] == [{"total": "0.30"}] and len(bought.json()["id"]) == 32
    api.post("/buy", json=order("rye", "2030-01-01", qty=4.0, note="sliced"))
    rows = [
        {"item": "rye", "total": "0.30", "size": "large", "note": None},
        {"item": "rye", "total": "0.40", "size": "large", "note": "sliced"},
    ]
    assert api.get("/due?day=2030-01-01&latest=true").json() == {"rows": rows}
    assert api.post("/due", json={"day": "2030-01-01"}).json() == {"rows": rows}


def test_values_come_back_as_they_were_sent_and_as_openapi_says(api):
    answer = api.post("/echo", json=EVERYTHING).json()
    assert answer == {"rows": [EVERYTHING]}
    texts = {n: v if isinstance(v, str) else json.dumps(v) for n, v in EVERYTHING.items()}
    assert api.get("/echo", params=texts).json() == answer
    del texts["floor"]
    assert api.get("/echo", params=texts).json() == {"rows": [EVERYTHING | {"floor": None}]}
    route = api.get("/openapi.json").json()["paths"]["/echo"]["post"]
    for part, value in ((route["requestBody"], EVERYTHING), (route["responses"]["200"], answer)):
        Draft202012Validator(part["content"]["application/json"]["schema"]).validate(value)


def test_a_call_with_a_key_takes_effect_once(api):
    def bake(**headers):
        return api.post("/bake", json={"item": "bun", "qty": 2}, headers=headers).json()["id"]

    key = {"Idempotency-Key": "tray 7"}
    assert bake(**key) == bake(**key) != bake()
    blank = api.post("/bake", json={"item": "bun", "qty": 2}, headers={"Idempotency-Key": ""})
    assert blank.status_code == 400
    assert api.get("/shelf?item=bun").json()["rows"] == [{"qty": 4}]


def test_the_session_travels_in_a_header(api):
    token = api.post("/bake", json={"item": "pie", "qty": 1}).headers["Bloomish-Session"]
    seen = api.get("/shelf?item=pie", headers={"Bloomish-Session": token})
    assert seen.json()["rows"] == [{"qty": 1}]
    for token in ("restored!1", "?"):
        lost = api.get("/shelf?item=pie", headers={"Bloomish-Session": token})
        assert (lost.status_code, lost.json()["error"]) == (409, "session_lost")
        fresh = {"Bloomish-Session": lost.headers["Bloomish-Session"]}
        assert api.get("/shelf?item=pie", headers=fresh).ok


def test_a_refusal_has_its_reason_and_rows(api):
    refused = api.post("/bake", json={"item": "pie", "qty": 0})
    assert refused.status_code == 409 and refused.headers["Bloomish-Session"]
    assert refused.json() == {"error": "refused", "reason": "not positive", "rows": []}
    api.post("/offer", json={"item": "cake", "price": "400.50"})
    refused = api.post("/buy", json=order("cake", "2030-02-02")).json()
    assert (refused["reason"], refused["rows"]) == ("overbooked", [["2030-02-02", "1201.50"]])


@pytest.mark.parametrize(
    ("route", "body", "status", "reason"),
    [
        ("POST /bake", b'{"item": "a",', 400, "line 1 column 14"),
        ("POST /bake", b'{"item": "\xff", "qty": 1}', 400, "utf-8"),
        ("POST /bake", b'{"item": "a", "qty": 1, "qty": 2}', 400, "'qty' twice"),
        ("POST /bake", b"[" * 100_000, 400, "nested too deeply"),
        ("POST /bake", b'["a", 1]', 422, "not a JSON object"),
        ("POST /bake", b"", 422, "`item` is missing"),
        ("POST /bake", b'{"item": "a", "qty": 1, "timeout": 1}', 422, "no argument 'timeout'"),
        ("POST /bake", b'{"item": "a", "qty": "1"}', 422, "`qty`"),
        ("POST /bake", b'{"item": "a", "qty": true}', 422, "`qty`"),
        ("POST /bake", b'{"item": "a", "qty": 1.5}', 422, "`qty`"),
        ("POST /bake", b'{"item": "a", "qty": 9223372036854775808}', 422, "64 bits"),
        ("POST /bake", b'{"item": "\\ud800", "qty": 1}', 422, "`item`"),
        ("POST /bake", b'{"item": null, "qty": 1}', 422, "`item`"),
        ("POST /bake?qty=2", b'{"item": "a", "qty": 1}', 422, "the URL has 'qty'"),
        ("POST /bake", b'{"item": "%s", "qty": 1}' % (b"a" * 10**6), 413, "1,000,000 bytes"),
        ("POST /offer", b'{"item": "a", "price": "NaN"}', 422, "`price`"),
        ("POST /offer", b'{"item": "a", "price": "4,90"}', 422, "`price`"),
        ("POST /offer", b'{"item": "a", "price": 1e99999999999999999999}', 422, "`price`"),
        ("POST /buy", json.dumps(order("a", "2030-02-30")), 422, "`day`"),
        ("POST /buy", json.dumps(order("a", "2030-02-03", size="huge")), 422, "'huge'"),
        ("POST /echo", json.dumps(EVERYTHING | {"at": "2030-12-24T17:00"}), 422, "zone"),
        ("POST /echo", json.dumps(EVERYTHING | {"place": ["a", 1]}), 422, "an array instead of"),
        ("POST /echo", json.dumps(EVERYTHING | {"tags": [{}]}), 422, "an object instead of"),
        ("GET /share?qty=1&people=0", None, 422, "zero"),
        ("GET /share?qty=1&people=two", None, 422, "`people`"),
        ("GET /share?qty=1&people=1&people=2", None, 422, "twice"),
        ("GET /shelf?item=%ff", None, 400, "UTF-8"),
        ("GET /shelf?item=a&latest=1", None, 422, "`latest`"),
        ("GET /shelf/watch", None, 422, "`item` is missing"),
        ("GET /bake?item=a&qty=1", None, 405, "GET"),
        ("GET /bake/watch", None, 404, "/bake/watch"),
        ("POST /forget", b'{"order": "a"}', 404, "/forget"),
        ("POST /serving.leave", b"{}", 404, "/serving.leave"),
    ],
    ids=lambda value: str(value)[:40],
)
def test_a_bad_request_gets_the_reason(api, route, body, status, reason):
    before = api.get("/shelf?item=a").json()
    response = api.request(*route.split(), data=body, headers=JSON)
    assert response.status_code == status and reason in response.json()["reason"]
    assert api.get("/shelf?item=a").json() == before


def test_a_body_without_a_length_is_limited_too(api):
    assert api.post("/bake", data=iter([b" " * 600_000] * 2), headers=JSON).status_code == 413


def test_a_watch_sends_each_new_answer(api):
    with api.get("/shelf/watch?item=roll", stream=True) as response:
        assert response.headers["Content-Type"] == "text/event-stream"
        answers = events(response)
        assert next(answers)["data"] == {"rows": []}
        api.post("/bake", json={"item": "roll", "qty": 5})
        changed = next(answers)
    assert changed["data"] == {"rows": [{"qty": 5}]}
    resumed = {"Last-Event-ID": changed["id"]}
    with api.get("/shelf/watch?item=roll", headers=resumed, stream=True) as response:
        assert next(events(response))["data"] == changed["data"]


def test_a_watch_that_fails_says_why(api):
    with api.get("/slices/watch?item=tart", stream=True) as response:
        answers = events(response)
        assert next(answers)["data"] == {"rows": []}
        api.post("/bake", json={"item": "tart", "qty": 1})
        (last,) = answers
    assert (last["event"], last["data"]["error"]) == ("error", "failed")


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_schemathesis_finds_nothing(api, tmp_path):
    # A schema cannot say all that is refused: 1 // 0, or a Decimal of 39 digits.
    options = "--checks all --exclude-checks positive_data_acceptance --phases fuzzing"
    options += " --seed 1 --max-examples 3 --generation-database none --request-timeout 60"
    options += " --suppress-health-check all --exclude-path-regex /watch$"
    command = [Path(sys.executable).with_name("st"), "run", f"{api.url}/openapi.json"]
    done = subprocess.run(
        [*command, *options.split()],
        cwd=tmp_path,
        env=os.environ | {"no_proxy": "*"},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0 and "Tested: 13" in done.stdout, done.stdout + done.stderr


@pytest.fixture
def page(api, browser):
    yield Page(browser, api.console_url)
    browser.get("about:blank")


@pytest.mark.slow
def test_the_page_shows_classes_makes_calls_and_explains_rows(api, page):
    item = "  <img src=x>"
    assert page.call("bake", item=item, qty=str(2**53 + 1)).startswith("200 OK")
    assert page.texts(".doc") == ["Puts <b>fresh</b> bread on the shelf."]
    page.says("tr.chosen .reason", "answered at once")
    expected = {"bake": "free", "buy": "ordered", "forget": "orderedtimer", "shelf": "query"}
    assert expected.items() <= {(row[0], row[1]) for row in page.rows()}
    assert str(2**53 + 1) in page.call("shelf", item=item)
    page.call("offer", item=item, price="1.10")
    assert '"3.30"' in page.call("buy", item=item, qty="3", size="small", day="2030-03-03")
    assert api.get("/due?day=2030-03-03").json()["rows"][0]["note"] is None
    page.follow("Tables")
    page.until(lambda: [item, str(2**53 + 1)] in page.rows())
    page.find("tbody tr").click()
    page.says(".why", f'stock("{item}", {2**53 + 1})')
    assert page.texts("img") == []
    assert page.browser.get_log("browser") == []
    assert "not positive" in page.call("bake", item="bun", qty="0")
    assert "`qty`" in page.call("bake", item="bun", qty="many")
    loaded = page.browser.execute_script("return performance.getEntriesByType('resource')")
    assert loaded and all(one["name"].startswith(api.url) for one in loaded)


@pytest.mark.slow
def test_a_page_of_another_site_cannot_call(api, page):
    # Another name for loopback makes another site.  Its 404 has no policy that would stop a fetch.
    page.browser.get(api.url.replace("127.0.0.1", "localhost") + "/nothing")
    script = """
        const [url, done] = arguments, body = '{"item": "stolen", "qty": 1}';
        const json = {"Content-Type": "application/json"};
        Promise.allSettled([
            fetch(url, {method: "POST", body, mode: "no-cors"}),
            fetch(url, {method: "POST", body, headers: json}),
        ]).then((all) => done(all.map((one) => one.status)));
    """
    sent = page.browser.execute_async_script(script, f"{api.url}/bake")
    assert sent == ["fulfilled", "rejected"]
    assert api.get("/shelf?item=stolen").json() == {"rows": []}


@pytest.mark.slow
def test_the_page_and_the_api_go_on_without_a_replica(api, page):
    children = psutil.Process(api.process.pid).children()
    (replica,) = (one for one in children if "bakery-2" in one.cmdline())
    page.says("#health", "Healthy")
    replica.send_signal(signal.SIGSTOP)
    try:
        page.says(
            ".findings li.bad", "bakery-2 does not answer: no answer within 3 s; its port is open"
        )
        call = {"json": {"item": "scone", "qty": 1}, "headers": {"Idempotency-Key": "again"}}
        page.until(lambda: api.post("/bake", **call).ok)
        page.follow("Tables")
        page.until(lambda: ["scone", "1"] in page.rows())
    finally:
        replica.send_signal(signal.SIGCONT)
    page.says("#health", "Healthy")
    with api.get("/-/tables", params={"token": api.secret}, stream=True) as response:
        lacking = {f"bakery-{number}" for number in range(3)}
        for event in events(response):
            if ["scone", "1"] in event["data"].get("tables", {}).get("stock", {}).get("rows", ()):
                lacking.discard(event["data"]["replica"])
            if not lacking:
                break
        assert not lacking
