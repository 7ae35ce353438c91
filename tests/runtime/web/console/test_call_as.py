"""The console's form calls as a named user, but only where the console may call at all."""

import pytest

from tests.runtime.web.api.served import served, serving
from tests.runtime.web.console.page import Page
from tests.runtime.web.console.test_secret import diary

AS_ADA = {"Bloomish-Call-As": "ada"}
ENTRY = {"text": "dear diary"}
MINE = "/mine?latest=true"
ONLY_QUERIES = """
def only_queries(request):
    return request.url.path != "/write"
"""


def with_secret(client):
    return {"Authorization": f"Bearer {client.secret}"}


@pytest.mark.slow
def test_the_form_calls_as_the_user_in_its_field(tmp_path, browser):
    file = diary(tmp_path)
    with served(file, f"--api-caller={file}:user") as api:
        page = Page(browser, api.console_url)
        assert page.call("write", **ENTRY).startswith("403")
        assert page.call("mine", "bo").endswith('{"rows": []}')
        assert page.call("write", "Zoë <b> 100%", **ENTRY).startswith("200")
        assert "dear diary" in page.call("mine")  # the field keeps the name
        assert page.find("[data-caller]").get_attribute("value") == "Zoë <b> 100%"
        page.follow("Tables")
        page.until(lambda: page.rows() == [["Zoë <b> 100%", "dear diary"]])
        browser.get("about:blank")


@pytest.mark.slow
def test_only_the_secret_lets_a_request_name_its_caller(tmp_path):
    file = diary(tmp_path)
    origin = "http://localhost:5173"
    with served(file, f"--api-caller={file}:user", f"--api-origin={origin}") as api:
        operator = with_secret(api)
        for headers in ({}, {"User": "eve"}, operator | {"Origin": origin}):
            assert api.post("/write", json=ENTRY, headers=AS_ADA | headers).status_code == 403
        for name in ("", "%FF"):
            headers = operator | {"Bloomish-Call-As": name}
            assert api.post("/write", json=ENTRY, headers=headers).status_code == 400
        assert api.get(MINE, headers={"User": "ada"}).json()["rows"] == []
        assert api.post("/write", json=ENTRY, headers=AS_ADA | operator | {"User": "eve"}).ok
        assert api.get(MINE, headers={"User": "ada"}).json()["rows"] == [ENTRY]


@pytest.mark.slow
def test_a_name_needs_the_consent_of_both_functions(tmp_path):
    file = diary(tmp_path)
    file.write_text(file.read_text() + ONLY_QUERIES)
    with served(
        file, f"--api-authorize={file}:only_queries", f"--web-authorize={file}:operator"
    ) as api:
        root = AS_ADA | {"User": "root"}
        assert api.get(MINE, headers=root).ok
        assert api.get(MINE, headers=AS_ADA | {"User": "eve"}).status_code == 403
        assert api.get(MINE, headers=root | {"Origin": "http://localhost:1"}).status_code == 403
        assert api.post("/write", json=ENTRY, headers=root).status_code == 403


@pytest.mark.slow
@pytest.mark.parametrize(("author", "expected"), [('"ada"', False), ("caller()", True)])
def test_the_form_asks_for_a_name_only_if_the_service_has_callers(tmp_path, author, expected):
    with served(diary(tmp_path, author)) as api:
        roles = api.get("/-/roles", headers=with_secret(api)).json()["roles"]
        assert [role["has_callers"] for role in roles] == [expected]
        assert api.post("/write", json=ENTRY, headers=AS_ADA).status_code == 403


@pytest.mark.slow
def test_the_console_of_status_writes_as_a_user_only_if_it_may_write(tmp_path):
    cluster = tmp_path / "cluster.toml"
    status = ("status", "--cluster", cluster, "--web", "0")
    with (
        served(diary(tmp_path), "--cluster", cluster),
        serving(*status) as reader,
        serving(*status, "--web-writes") as writer,
    ):
        for console, expected in ((reader, 403), (writer, 200)):
            headers = AS_ADA | with_secret(console)
            response = console.post("/-/api/diary/write", json=ENTRY, headers=headers)
            assert response.status_code == expected
        headers = AS_ADA | with_secret(reader)
        headers["Bloomish-Session"] = response.headers["Bloomish-Session"]
        assert reader.get("/-/api/diary/mine", headers=headers).json()["rows"] == [ENTRY]
