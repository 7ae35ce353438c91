"""`make site` builds a site without broken links, which works offline and below any path.

The tests of the playground follow each other, so that its Python starts once for all of them.
"""

import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from http import HTTPStatus
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from io import BytesIO
from pathlib import Path
from threading import Thread
from typing import Any, ClassVar
from urllib.request import urlopen
from zipfile import ZipFile

import pytest

from bloomish.cli.book.system_discovery import list_systems
from tests.pages import ROOT

# Any test may be the one that builds the site.
pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(400),
    pytest.mark.skipif(shutil.which("npm") is None, reason="the site needs npm"),
]

PLAYED = "hello_world or_set reliable_broadcast two_phase_set exercise_overdrawn counter raft"
SHOWN_AS_SOURCE = ("bloomish/programs/", "bloomish/analysis/coordination/templates/")
AFTER_TIMERS = "requestAnimationFrame(() => setTimeout(arguments[0], 200))"
"""Sortable follows the mouse with timers.  They fire before this one, however slow the page is."""
PATIENT = """{
    const usual = setTimeout;
    window.setTimeout = (act, time, ...more) => usual(act, time >= 60000 ? 600000 : time, ...more);
}"""
REQUESTS = "return performance.getEntriesByType('resource').map(one => one.name)"
SHOWS = """
    const [selector, text] = arguments;
    return [...document.querySelectorAll(selector)]
        .some(one => one.checkVisibility() && one.innerText.includes(text));
"""


class Files(SimpleHTTPRequestHandler):
    sent: ClassVar[list[str]] = []
    """The names of the files that the browser has not taken from its cache."""

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        if code == HTTPStatus.OK:
            self.sent.append(self.path.rpartition("/")[2])

    def log_message(self, format: str, *args: object) -> None:
        """Say nothing: pytest would print it."""


def build(folder: Path, **variables: str) -> None:
    """Build the site as `make site` does, but without `--quiet`, which hides broken links."""
    command = ("-m", "mkdocs", "build", "--config-file", "website/mkdocs.yml")
    environment = {**os.environ, "NO_MKDOCS_2_WARNING": "1", **variables}
    done = subprocess.run(
        [sys.executable, *command, "--site-dir", str(folder)],
        cwd=ROOT, env=environment, capture_output=True, text=True,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.fixture(scope="module")
def site(shared_folder: Path) -> Iterator[str]:
    """Serve a draft of the site below a path: all pages, and the systems that tests play."""
    folder, unfinished = shared_folder / "site", shared_folder / "unfinished site"
    with (shared_folder / "site.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            build(unfinished / "some/path", SITE_SYSTEMS=PLAYED, SITE_COLOURS="false")
            unfinished.rename(folder)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Files, directory=str(folder))) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/some/path"
        server.shutdown()


@pytest.fixture
def browser(browser: Any) -> Iterator[Any]:
    """Keep pages from giving up their Python, which may be slow on a busy machine."""
    added = browser.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": PATIENT})
    yield browser
    browser.execute_cdp_cmd("Page.removeScriptToEvaluateOnNewDocument", added)


def errors(browser: Any) -> list[str]:
    """Return the errors of the page, without requests that it repeats.

    Browsers give up requests when a network is added, as other tests do.
    """
    severe = [one["message"] for one in browser.get_log("browser") if one["level"] == "SEVERE"]
    return [message for message in severe if "ERR_NETWORK_CHANGED" not in message]


def until(browser: Any, selector: str, text: str) -> None:
    """Wait until an element that matches the selector holds a text."""
    from selenium.webdriver.support.ui import WebDriverWait

    WebDriverWait(browser, 240, poll_frequency=0.25).until(
        lambda browser: browser.execute_script(SHOWS, selector, text)
    )


@pytest.mark.campaign
@pytest.mark.timeout(1_800)
def test_the_whole_site_has_all_systems_and_colours(tmp_path: Path) -> None:
    build(tmp_path)
    written = {file.stem for file in (tmp_path / "assets/playground").glob("*.json")}
    assert written >= {one.name for one in list_systems() if one.has_file("system")}
    assert '<span class="k">class</span>' in (tmp_path / "docs/tutorial/program.html").read_text()


def test_a_system_of_the_book_stands_beside_its_program(browser: Any, site: str) -> None:
    browser.get(f"{site}/programs/book/index.html")
    browser.find_element("link text", "Lamport clock").click()
    until(browser, "h1", "Lamport")
    assert "class" in browser.find_element("css selector", ".beside .code").text
    link = browser.find_element("link text", "Play with it").get_property("href")
    assert link == f"{site}/playground.html#lamport_clock"
    assert not errors(browser)


def test_coding_assistants_find_a_summary(site: str) -> None:
    with urlopen(f"{site}/llms.txt") as page:
        assert b"bloomish check app.py" in page.read()


def test_the_notebook_is_a_page_with_its_outputs(site: str) -> None:
    with urlopen(f"{site}/docs/tutorial/notebook.html") as page:
        assert "one log of Multi-Paxos" in page.read().decode()


def test_the_navigation_has_every_system_and_every_page(browser: Any, site: str) -> None:
    browser.get(f"{site}/docs/index.html")
    script = "return [...document.querySelectorAll('.md-nav--primary a')].map(one => one.href)"
    links = browser.execute_script(script)
    listed = [link.split("/")[-2] for link in links if "/book/chapter" in link]
    assert listed == [system.name for system in list_systems()]
    for page in (ROOT / "docs").glob("*/*.md"):
        assert f"{site}/{page.relative_to(ROOT).with_suffix('.html')}" in links


def test_search_finds_a_page_without_another_host(browser: Any, site: str) -> None:
    browser.get(f"{site}/docs/index.html")
    browser.find_element("css selector", ".md-search__input").send_keys("vector clock")
    until(browser, ".md-search-result__link", "vector")
    assert [name for name in browser.execute_script(REQUESTS) if not name.startswith(site)] == []
    assert not errors(browser)


def press(browser: Any, label: str) -> None:
    """Press the first button with this label, wherever it is."""
    from selenium.common import StaleElementReferenceException
    from selenium.webdriver.support.ui import WebDriverWait

    def pressed(browser: Any) -> bool:
        button = browser.find_element("xpath", f"//button[text()='{label}']")
        browser.execute_script("arguments[0].scrollIntoView({block: 'center'})", button)
        button.click()
        return True

    # The page draws its buttons anew when a result arrives.
    WebDriverWait(browser, 30, ignored_exceptions=[StaleElementReferenceException]).until(pressed)


def marked_lines(browser: Any) -> list[str]:
    """Return the lines of the program that are marked red."""
    script = "return [...document.querySelectorAll(arguments[0])].map(one => one.textContent)"
    return list(browser.execute_script(script, ".program .editor .odd"))


def write(browser: Any, label: str, text: str) -> None:
    """Write a text in the place of what a field holds."""
    field = browser.find_element("css selector", f"textarea[aria-label='{label}']")
    browser.execute_script(
        "arguments[0].value = arguments[1]; arguments[0].dispatchEvent(new Event('input'))",
        field, text,
    )  # fmt: skip


def text_of(browser: Any, label: str) -> str:
    field = browser.find_element("css selector", f"textarea[aria-label='{label}']")
    return str(field.get_property("value"))


def drag(browser: Any, message: Any, right: int, down: int) -> None:
    """Drag a message by a number of pixels."""
    from selenium.webdriver import ActionChains

    browser.execute_script("arguments[0].scrollIntoView({block: 'center'})", message)
    ActionChains(browser, duration=0).click_and_hold(message).perform()
    for _ in range(5):
        ActionChains(browser, duration=0).move_by_offset(right // 5, down // 5).perform()
        browser.execute_async_script(AFTER_TIMERS)
    ActionChains(browser).release().perform()
    browser.execute_async_script(AFTER_TIMERS)


def test_visitors_delay_a_word_and_see_the_rooms_differ(browser: Any, site: str) -> None:
    """The first picture is there at once; then the simulator runs in the browser."""
    browser.get(f"{site}/index.html")
    until(browser, "#service .waited", "refused: taken")
    until(browser, ".conclusion", "differ")
    button = "#hello section:nth-child({}) li button"
    browser.find_element("css selector", button.format(2)).click()
    until(browser, ".conclusion", "by luck")
    browser.find_element("css selector", button.format(3)).click()
    until(browser, ".conclusion", "differ")
    assert "World!Hello" in browser.find_element("css selector", "#hello section.odd").text
    press(browser, "a set")
    until(browser, ".conclusion", "whatever you delay")
    assert [name for name in browser.execute_script(REQUESTS) if not name.startswith(site)] == []
    assert not errors(browser)


def test_the_playground_is_ready_soon_on_a_warm_load(browser: Any, site: str) -> None:
    """The browser fetches no large file again, compiles no module, and imports no analysis."""
    is_warm = browser.current_url.startswith((f"{site}/index.html", f"{site}/playground.html"))
    for _ in range(1 if is_warm else 2):
        browser.get("about:blank")
        Files.sent.clear()
        browser.get(f"{site}/playground.html")
        until(browser, "#play[data-ready]", "")
    assert not {"pyodide.asm.wasm", "python_stdlib.zip", "bloomish.zip"}.intersection(Files.sent)

    with urlopen(f"{site}/assets/playground/bloomish.zip") as archive:
        files = ZipFile(BytesIO(archive.read())).namelist()
    sources = [name for name in files if name.endswith(".py")]
    assert sources and all(name.startswith(SHOWN_AS_SOURCE) for name in sources)

    player = ROOT / "website/pages/assets/playground/player.py"
    command = [sys.executable, "-c", f"{player.read_text()}\nprint(*sys.modules)"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    imported = subprocess.check_output(command, env=environment, text=True).split()
    assert not {"bloomish.analysis.check_pipeline", "networkx", "z3"}.intersection(imported)


def test_visitors_change_a_service_and_its_calls(browser: Any, site: str) -> None:
    browser.get(f"{site}/playground.html#cinema")
    until(browser, "#service li", "review is free")
    write(browser, "calls", '0.5 replica-0 review("good")\n0.6 replica-1 buy("B7", "di")')
    until(browser, "#service tbody:not(.outdated)", "B7")
    until(browser, "#service li", "review is free")
    write(browser, "service", text_of(browser, "service").replace("sold(seat, _)", "gone(seat, _)"))
    until(browser, "#service .odd", "gone")
    assert not errors(browser)


def test_visitors_break_a_system_of_the_book_and_see_the_rule_to_blame(
    browser: Any, site: str
) -> None:
    browser.get(f"{site}/playground.html#or_set")
    until(browser, ".conclusion", "as told")
    press(browser, "with one rule changed")
    until(browser, ".conclusion.odd", "shows nothing")
    until(browser, ".blame", "what has changed")
    assert any("notin(known(item, _, True))" in line for line in marked_lines(browser))
    program = text_of(browser, "program")
    write(browser, "program", program.replace("items(item) <= known(", "items(item) <= unknown("))
    until(browser, ".conclusion.odd", "DEC")
    until(browser, ".blame", "system.py, line")
    deletion = "known(item, tag, gone) <- remove(item) & known(item, tag, gone)\n    items(item) <="
    write(browser, "program", program.replace("items(item) <=", deletion))
    until(browser, ".legend", "yellow")
    press(browser, "as it is")
    until(browser, ".conclusion", "as told")
    until(browser, "#play details", "none needs coordination")
    until(browser, "#play details", "The playground has no solver")
    write(browser, "story", "0.1 nobody add(1)")
    until(browser, ".conclusion.odd", "there is no node nobody")
    assert not errors(browser)


def test_replicas_that_differ_turn_red_and_so_does_the_rule_to_blame(
    browser: Any, site: str
) -> None:
    browser.get(f"{site}/playground.html#hello_world")
    until(browser, ".conclusion.odd", "The replicas differ in text")
    until(browser, "#play section .odd", "World!Hello")
    assert ["text(1, before" in line for line in marked_lines(browser)] == [True]
    assert not errors(browser)


def test_a_program_that_never_ends_is_stopped(browser: Any, site: str) -> None:
    """The page waits a minute; here, it waits a second."""
    hasty = """
        const patient = window.patient = setTimeout;
        window.setTimeout = (act, time, ...more) => patient(act, Math.min(time, 1000), ...more);
    """
    browser.get(f"{site}/playground.html#reliable_broadcast")
    until(browser, "#play details", "1 verdict")
    browser.execute_script(hasty)
    program = text_of(browser, "program")
    write(browser, "program", f"{program}\nwhile True:\n    pass\n")
    until(browser, ".conclusion.odd", "takes too long")
    browser.execute_script("window.setTimeout = window.patient")
    write(browser, "program", program)
    until(browser, ".conclusion", "as told")
    assert not errors(browser)


def test_visitors_drag_messages_to_another_time_or_off_the_picture(browser: Any, site: str) -> None:
    browser.get(f"{site}/playground.html#two_phase_set")
    messages = "section:nth-child(2) ol li"
    until(browser, messages, "tell(item=")
    until(browser, ".program details pre", "\n")  # the verdict, which moves what is below it
    first, second = browser.find_elements("css selector", messages)[:2]
    drag(browser, first, 0, second.rect["y"] - first.rect["y"] + 20)
    assert "\ndelay " in text_of(browser, "story")
    until(browser, ".conclusion", ".")
    drag(browser, browser.find_element("css selector", messages), 0, -300)
    assert "\ndrop " in text_of(browser, "story")
    until(browser, "section:nth-child(2)", "lost on the way")
    press(browser, "deliver")
    assert "\ndrop " not in text_of(browser, "story")
    assert not errors(browser)


def test_visitors_solve_an_exercise(browser: Any, site: str) -> None:
    browser.get(f"{site}/playground.html#exercise_overdrawn")
    until(browser, ".conclusion.odd", "overdrawn")
    assert not browser.find_elements("css selector", ".program .editor .odd")
    press(browser, "the solution")
    until(browser, ".conclusion", "as told")
    until(browser, ".replay", "exercise_overdrawn.solution")
    press(browser, "space-time diagram")
    browser.switch_to.frame(browser.find_element("css selector", "#play iframe"))
    until(browser, "h1", "exercise_overdrawn")
    browser.switch_to.default_content()
    assert not errors(browser)


def test_the_program_stands_beside_the_run_with_colours_and_names(browser: Any, site: str) -> None:
    browser.get(f"{site}/playground.html#counter")
    until(browser, ".run li", "up=")
    program, run = (browser.find_element("css selector", one).rect for one in (".program", ".run"))
    assert program["x"] + program["width"] <= run["x"] and max(program["y"], run["y"]) < 400
    assert browser.find_elements("css selector", ".program .editor .keyword")
    until(browser, ".table-counts th", "owner")
    browser.get(f"{site}/playground.html#raft")
    until(browser, "button[aria-pressed=true]", "space-time diagram")
    diagram = browser.find_element("css selector", "#play iframe")
    assert diagram.is_displayed()
    browser.switch_to.frame(diagram)
    until(browser, ".columns", "i, t, text")
    browser.switch_to.default_content()
