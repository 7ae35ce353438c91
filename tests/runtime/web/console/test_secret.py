"""The users of a service never reach the console."""

import pytest

from tests.runtime.operate.edits.sites import shared_path
from tests.runtime.web.api.served import served, serving
from tests.runtime.web.console.page import Page
from tests.waiting import until

DIARY = """
from bloomish import Cluster, Service, caller, operation, query, table, variables

(text,) = variables("text")

class Diary(Service):
    entries = table(author=str, text=str)
    write = operation(text=str)
    mine = query().returns(text=str)
    entries(AUTHOR, text) <+ write(text)
    mine.answer(text) <= mine() & entries(AUTHOR, text)

cluster = Cluster(diary=Diary * 1)

def user(request):
    return request.headers.get("User")

def everybody(request):
    return True

def operator(request):
    return request.headers.get("User") == "root"
"""
ROWS = "/-/rows?node=diary-0&table=entries"
PARTS = "state roles reasons picture why?node=diary-0&row=entries(_,_) tables page.js plotly.js"
ROUTES = ("/", "//-/state", "/%2D/state", ROWS, *(f"/-/{part}" for part in PARTS.split()))


def diary(folder, author="caller()"):
    (file := shared_path(folder, "secret_diary.py")).write_text(DIARY.replace("AUTHOR", author))
    return file


def assert_closed(client, routes=ROUTES):
    for headers in ({}, {"User": "eve"}, {"User": "eve", "Authorization": "Bearer é"}):
        for route in routes:
            response = client.get(route, headers=headers, stream=True)
            assert response.status_code == 403, route
            assert "--web-authorize" in response.json()["help"]
    assert client.get("/?token=").status_code == client.get("/?token=0").status_code == 403


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("author", "functions"),
    [
        ("caller()", {"caller": "user", "authorize": "everybody"}),
        ('"ada"', {"authorize": "everybody"}),
        ('"ada"', {}),
    ],
)
def test_only_the_printed_secret_opens_it(tmp_path, author, functions):
    file = diary(tmp_path, author)
    with served(file, *(f"--api-{key}={file}:{name}" for key, name in functions.items())) as api:
        assert_closed(api)
        assert api.get("/openapi.json", headers={"User": "eve"}).ok
        assert api.get(ROWS, headers={"Authorization": f"Bearer {api.secret}"}).ok
        cookie = api.get(f"/?token={api.secret}").headers["Set-Cookie"]
        assert "HttpOnly" in cookie and api.get(ROWS).ok
        for foreign in ({"Origin": "http://localhost:1"}, {"X-Forwarded-For": "192.0.2.7"}):
            assert api.get(ROWS, headers=foreign).status_code == 403


@pytest.mark.slow
def test_a_function_of_its_own_takes_the_place_of_the_secret(tmp_path):
    file = diary(tmp_path)
    with served(file, f"--api-caller={file}:user", f"--web-authorize={file}:operator") as api:
        assert api.post("/write", json={"text": "dear diary"}, headers={"User": "ada"}).ok
        assert api.secret is None and api.get(ROWS, headers={"User": "ada"}).status_code == 403
        until(lambda: "dear diary" in api.get(ROWS, headers={"User": "root"}).text)


@pytest.mark.slow
def test_the_page_of_status_works_with_the_secret(tmp_path, browser):
    file, cluster = diary(tmp_path), tmp_path / "cluster.toml"
    with (
        served(file, f"--api-caller={file}:user", "--cluster", cluster) as api,
        serving("status", "--cluster", cluster, "--web", "0") as console,
    ):
        assert api.post("/write", json={"text": "dear diary"}, headers={"User": "ada"}).ok
        assert_closed(console, (*ROUTES, "/-/api/diary/mine"))
        assert console.get(f"/?token={api.secret}").status_code == 403
        page = Page(browser, console.console_url)
        page.follow("Tables")
        page.until(lambda: page.rows() == [["ada", "dear diary"]])
        assert console.secret not in browser.current_url
        browser.get("about:blank")
