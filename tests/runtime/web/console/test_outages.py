"""What the page shows while servers and nodes stop, and what it explains."""

import signal
from contextlib import contextmanager

import psutil
import pytest
from selenium.webdriver import ActionChains

from benchmarks.embedded import free_port
from tests.runtime.web.api.served import served, serving
from tests.runtime.web.console.page import Page
from tests.runtime.web.console.test_web import PING

pytestmark = pytest.mark.slow
TILL = """
from bloomish import *

n = variables("n")

class Till(Service):
    total = table(one=Key(int), n=int)
    total <= [(0, 0)]
    ring = operation()
    total(0, n + 1) <+- ring() & total(0, n)

cluster = Cluster(till=Till * 3)
"""


@pytest.fixture
def till(tmp_path, browser):
    (tmp_path / "console_till.py").write_text(TILL)
    yield tmp_path / "console_till.py"
    browser.get("about:blank")


@contextmanager
def paused(process):
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def test_a_call_a_stored_row_a_paused_server_and_a_killed_node(till, browser, tmp_path):
    with served(till, "--data", tmp_path / "data", "--restart", "on-failure") as console:
        page = Page(browser, f"{console.console_url}#view=operations")
        page.says("form button", "Call ring")
        button = page.find("form button")
        ActionChains(browser).click(button).perform()
        page.says("output", "200")
        second = (
            "arguments[0].dispatchEvent(new MouseEvent('click', {detail: 2, cancelable: true}))"
        )
        browser.execute_script(second, button)
        assert page.texts("output")[0].startswith("200"), "the second click has made a call"

        page.follow("Tables")
        page.until(lambda: page.rows() == [["0", "1"]])
        page.find("tbody tr").click()
        page.says(".why", "total(0, 1)  [stored")
        page.says(".why", "total(0, n + 1) <+- ring() & total(0, n)")
        page.says(".why", "bloomish why --trace run.jsonl")

        with paused(console.process):
            page.says("#outdated", "does not answer")
            page.follow("Overview")
            page.says("#tabs [aria-current]", "Overview")
            assert "Healthy" not in page.find("body").text
            page.follow("Program")
            page.says("#tabs [aria-current]", "Program")
            assert page.texts("#health") == ["Unknown"]
            browser.execute_script("document.body.style.height = '5000px'; scrollTo(0, 3000)")
            assert (
                0
                < page.find("#outdated").rect["y"] - browser.execute_script("return scrollY")
                < 200
            )
        page.find("iframe")

        page.follow("Overview")
        children = psutil.Process(console.process.pid).children()
        next(one for one in children if "till-1" in one.cmdline()).kill()
        page.says(".findings li", "till-1: has been restarted: its process was killed by SIGKILL")
        assert not any("members replace" in text for text in page.texts(".findings li"))
        page.says("td", "till-1 has restarted")


def test_a_view_recovers_and_shows_only_the_program_that_now_has_the_port(till, browser, tmp_path):
    (tmp_path / "ping.py").write_text(PING)
    port = free_port()
    with serving("run", till, "--api", port) as first:
        page = Page(browser, first.console_url)
        page.says("#name", "Till")
    page.says("#outdated", "does not answer")
    page.follow("Program")
    page.says("main .failure", "does not answer")
    with serving("run", tmp_path / "ping.py", "--api", port) as second:
        page.says("#outdated", "Open the address that the command has printed")
        second.log_in()
        for cookie in second.cookies:  # as if the new link were opened in another tab
            browser.add_cookie({"name": cookie.name, "value": cookie.value})
        page.find("iframe")
        page.until(lambda: page.texts("#name") == ["Ping"])
        assert "Operations" not in page.texts("#tabs a")


def test_a_chart_recovers_if_its_library_could_not_be_loaded(till, browser):
    browser.execute_cdp_cmd("Network.enable", {})
    browser.execute_cdp_cmd("Network.setBlockedURLs", {"urls": ["*/plotly.js"]})
    try:
        with served(till) as console:
            page = Page(browser, console.console_url)
            page.says(".plot", "The charts need the server")
            browser.execute_cdp_cmd("Network.setBlockedURLs", {"urls": []})
            page.find(".plot svg")
            page.until(lambda: "The charts need" not in page.find("main").text)
    finally:
        browser.execute_cdp_cmd("Network.setBlockedURLs", {"urls": []})


def test_a_plan_is_folded_and_its_picture_can_be_read(till, browser):
    with served("bloomish.programs.user_names", "--coordinate") as console:
        page = Page(browser, f"{console.console_url}#view=program")
        page.until(page.rows)
        assert sorted(row[0].split()[0] for row in page.rows()) == ["belongs", "claim", "inserted"]
        browser.switch_to.frame(page.find("iframe"))
        page.says("#drawn", "claim")
        texts = "[...document.querySelectorAll('#drawn text')]"
        heights = f"return {texts}.map(e => e.getBoundingClientRect().height)"
        page.until(lambda: min(filter(None, browser.execute_script(heights))) >= 10)
        browser.switch_to.default_content()
