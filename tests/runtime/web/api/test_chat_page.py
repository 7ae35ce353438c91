"""The chat of docs/how-to/browser.md in Chromium, while a replica dies and a user is revoked."""

import asyncio
import re
import threading
import time
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import psutil
import pytest

from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.cluster.status_polling import fetch_statuses
from tests.pages import FILE_NAME, ROOT, blocks
from tests.runtime.web.api.served import served
from tests.runtime.web.api.typescript import client_of, tsc
from tests.runtime.web.console.page import Page

ROOMS = [f"room {number}" for number in range(9)]  # the tenth watch lists them
SECRET = "s" * 32
SHOWN = """return Object.fromEntries([...document.querySelectorAll("section")].map((one) => [
    one.querySelector("h2").textContent, [...one.querySelectorAll("li")].map((li) => li.textContent)
]))"""
POST = """for (const section of document.querySelectorAll("section")) {
    section.querySelector("input").value = arguments[0];
    section.querySelector("form").requestSubmit();
}"""


@contextmanager
def static(folder):
    handler = partial(SimpleHTTPRequestHandler, directory=folder)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def replica_of(api, file):
    """Return the process that runs the queries of the API."""
    statuses = asyncio.run(fetch_statuses(ClusterFile.read(file)))
    name = max(statuses, key=lambda name: statuses[name]["clients"])
    children = psutil.Process(api.process.pid).children()
    return next(one for one in children if name in one.cmdline())


@pytest.mark.slow
def test_three_tabs_with_ten_watches_show_each_message_once(browser, tmp_path, monkeypatch):
    jwt = pytest.importorskip("jwt")
    monkeypatch.setenv("SECRET", SECRET)
    for block in blocks(ROOT / "docs/how-to/browser.md"):
        if block.language != "console":
            (
                tmp_path / (block.options or FILE_NAME.match(block.text.split("\n")[0])[1])
            ).write_text(block.text)
    (tmp_path / "chat.ts").write_text(client_of(tmp_path / "chat.py"))
    assert tsc(tmp_path, "page.ts") == ""
    key = jwt.Key.load(SECRET, "HS256")
    tokens = {
        u: jwt.encode({"sub": u, "exp": time.time() + 900}, key) for u in ("root", "ada", "bo")
    }
    options = [f"--api-caller={tmp_path}/auth.py:caller", "--data", tmp_path / "data"]
    options += ["--cluster", tmp_path / "cluster.toml"]
    first_tab, tabs = browser.current_window_handle, []

    def in_tab(number, script, *arguments):
        browser.switch_to.window(tabs[number])
        return browser.execute_script(script, *arguments)

    def all_show(numbers, rooms, messages):
        wanted = dict.fromkeys(rooms, sorted(messages))
        for number in numbers:
            page.until(
                lambda n=number: {r: sorted(m) for r, m in in_tab(n, SHOWN).items()} == wanted
            )

    with (
        static(tmp_path) as site,
        served(tmp_path / "chat.py", *options, f"--api-origin={site}") as api,
    ):
        index = tmp_path / "index.html"
        index.write_text(re.sub('data-api="[^"]*"', f'data-api="{api.url}"', index.read_text()))
        api.headers["Authorization"] = f"Bearer {tokens['root']}"
        for room in ROOMS:
            for user in ("ada", "bo"):
                assert api.post("/invite", json={"room": room, "user": user}).ok
        try:
            for user in ("ada", "ada", "bo"):
                browser.switch_to.new_window("tab")
                tabs.append(browser.current_window_handle)
                page = Page(browser, f"{site}/#{tokens[user]}")
            all_show(range(3), ROOMS, [])
            in_tab(2, POST, "<b>hello</b>")
            all_show(range(3), ROOMS, sent := ["bo: <b>hello</b>"])

            victim = replica_of(api, tmp_path / "cluster.toml")
            victim.suspend()  # so calls are under way when it dies
            for number, user in enumerate(("ada", "ada", "bo")):
                in_tab(number, POST, f"from tab {number}")
                sent.append(f"{user}: from tab {number}")
            victim.kill()
            all_show(range(3), ROOMS, sent)

            for room in ROOMS:
                assert api.post("/remove", json={"room": room, "user": "bo"}).ok
            all_show([2], [], [])
            in_tab(0, POST, "only for ada")
            all_show(range(2), ROOMS, [*sent, "ada: only for ada"])
            assert "only for ada" not in in_tab(2, "return document.body.textContent")
            assert not [one for one in browser.get_log("browser") if "Uncaught" in one["message"]]
        finally:
            for tab in tabs:
                browser.switch_to.window(tab)
                browser.close()
            browser.switch_to.window(first_tab)
