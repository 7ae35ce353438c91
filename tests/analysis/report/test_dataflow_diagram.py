"""The picture: its groups, its page, and the page in a browser."""

import json
from collections import Counter
from html.parser import HTMLParser
from pathlib import Path
from typing import Any

import pytest

from benchmarks.analysis import modules
from bloomish import Program, _, coordinate, input, output, table, variables
from bloomish.analysis.report import dot_diagram, html_diagram
from bloomish.analysis.report.dataflow_diagram import READABLE, Picture, draw_target
from bloomish.cli.main import run
from tests.programs.micro import growing, racing, unsettled

KVS = "bloomish.programs.kvs"
x, y = variables("x y")


@pytest.mark.slow
def test_boxes_are_grouped_by_the_class_that_has_them() -> None:
    picture = draw_target("bloomish.programs.multipaxos")
    groups = {box.id: (box.lane, box.group) for box in picture.boxes}
    assert groups["replica.roll"] == ("replica", "Epochs")
    assert groups["replica.detector.suspect"] == ("replica", "FailureDetector")
    assert groups["replica.log"][1].startswith("Log: ")  # too large for one group
    assert max(Counter(groups.values()).values()) <= READABLE


@pytest.mark.slow
def test_an_inserted_protocol_is_one_box() -> None:
    coordinated = coordinate("bloomish.programs.user_names")
    picture = draw_target(coordinated.deployed.deployment)
    protocols = {box.id: (box.lane, box.title) for box in picture.boxes if box.shape == "protocol"}
    assert sorted(protocols.values()) == [
        ("client", "inserted deduplication"),
        ("client", "inserted delivery"),
        ("client", "inserted queue"),
        ("registry", "inserted deduplication"),
        ("registry", "inserted log"),
    ]
    written = draw_target("bloomish.programs.user_names")
    known = {*protocols, *(box.id for box in written.boxes)}
    added = [box.title for box in picture.boxes if box.id not in known]
    assert added == ["claim, in the log's order"]
    assert {line.source for line in picture.lines} >= {*protocols}
    verdicts = [verdict.collection for verdict in picture.report.verdicts]
    assert verdicts == ["registry.owners", "client.told", "client.owned"]
    assert "inserted log" in html_diagram.render(picture) and "box3d" in dot_diagram.render(picture)


def test_an_empty_program_has_an_empty_picture() -> None:
    class Nothing(Program):
        pass

    page = html_diagram.render(draw_target(Nothing))
    assert "<svg" in page


# ----------------------------------------------------------------------- page


class Structure(HTMLParser):
    """Collects the open tags, and the text of the data element."""

    def __init__(self) -> None:
        super().__init__()
        self.stack: list[str] = []
        self.sources: list[str] = []
        self.data = ""
        self._in_data = False

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        found = dict(attrs)
        self.sources += [v for k, v in attrs if k in ("src", "href") and v]
        self._in_data = found.get("id") == "data"
        if tag not in ("meta", "input", "path", "rect", "link", "br"):
            self.stack.append(tag)

    def handle_endtag(self, tag: str) -> None:
        if tag not in ("path", "rect"):
            assert self.stack.pop() == tag
        self._in_data = False

    def handle_data(self, data: str) -> None:
        if self._in_data:
            self.data += data


def test_the_page_needs_nothing_else() -> None:
    reader = Structure()
    page = html_diagram.render(draw_target(KVS))
    reader.feed(page)
    assert not reader.stack
    assert not reader.sources
    assert "@import" not in page and "url(http" not in page
    data = json.loads(reader.data)
    assert data["boxes"]["rule server store_1"]["points"] == []
    assert data["flags"][0]["path"] == ["Kvs.put", "rule server store_1", "server.store"]


def test_program_text_cannot_leave_its_element() -> None:
    class Tags(Program):
        given = input(text=str)
        kept = table(text=str)
        shown = output(text=str)
        kept("</script><script>alert(1)</script>") <= given(_)
        shown(x) <= kept(x) & (x != "<!--")

    page = html_diagram.render(draw_target(Tags))
    assert "<script>alert" not in page
    assert "<!--" not in page
    reader = Structure()
    reader.feed(page)
    assert "</script>" in json.loads(reader.data)["boxes"]["rule Tags kept_1"]["text"]


@pytest.mark.slow
@pytest.mark.slow
def test_a_statement_that_becomes_several_rules_is_shown_once(tmp_path: Path, capsys: Any) -> None:
    statement = 'notes(x).or_refuse("not yours") <- drop(x) & notes(x, caller())'
    (tmp_path / "shown_once.py").write_text(
        "from bloomish import *\nx = variables('x')\nclass Notes(Service):\n"
        "    notes = table(key=Key(str), user=str)\n    drop = operation(key=str)\n"
        f"    {statement}\n"
    )
    assert run(["show", str(tmp_path / "shown_once.py"), "--format", "html"]) == 0
    data = json.loads(capsys.readouterr().out.split('id="data">')[1].split("</script>")[0])
    assert data["boxes"]["drop"]["text"].splitlines()[1:] == [statement]


def test_show_prints_the_page(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["show", KVS, "--format", "html"]) == 0
    assert capsys.readouterr().out.startswith("<!doctype html>")
    assert run(["check", KVS, "--format", "html"]) == 1
    assert capsys.readouterr().out.startswith("<!doctype html>")


# -------------------------------------------------------------------- browser


def opened(browser: Any, picture: Picture, folder: Path) -> None:
    file = folder / "picture.html"
    file.write_text(html_diagram.render(picture))
    browser.get(f"file://{file}")
    errors = [entry for entry in browser.get_log("browser") if entry["level"] == "SEVERE"]
    assert not errors


def box(browser: Any, id: str) -> Any:
    return browser.find_element("css selector", f'.box[data-id="{id}"]')


@pytest.mark.slow
def test_hovering_shows_the_blame_path_and_clicking_the_source(
    browser: Any, tmp_path: Path
) -> None:
    from selenium.webdriver import ActionChains

    opened(browser, draw_target(KVS), tmp_path)
    assert "needs coordination" in browser.find_element("css selector", "aside").text
    assert "flagged" in box(browser, "rule server store_1").get_attribute("class")
    ActionChains(browser).move_to_element(box(browser, "client.answer")).perform()
    blamed = {
        one.get_attribute("data-id") for one in browser.find_elements("css selector", ".box.blamed")
    }
    assert blamed >= {"Kvs.put", "rule server store_1", "server.store", "client.answer"}
    assert "Kvs.ack" not in blamed
    assert len(browser.find_elements("css selector", ".line.blamed")) >= 5
    ActionChains(browser).click(box(browser, "rule server store_1")).perform()
    side = browser.find_element("css selector", "aside").text
    assert "store(key, argmax(value, by=request)) <+- Kvs.put(_, _, request, key, value)" in side
    assert "kvs.py:" in side and "overwrite" in side and "order matters: per (key)" in side


OVERLAPS = """
const boxes = placed.boxes;
return boxes.filter((a, i) => boxes.some((b, j) => i < j
  && Math.abs(a.x - b.x) < (a.width + b.width) / 2 - 0.01
  && Math.abs(a.y - b.y) < (a.height + b.height) / 2 - 0.01)).map((box) => box.id);
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "target", [growing.M19, unsettled.M25, racing.M40slots, KVS, "bloomish.programs.multipaxos"]
)
def test_the_picture_opens_whole_and_no_box_lies_on_another(
    browser: Any, tmp_path: Path, target: Any
) -> None:
    opened(browser, draw_target(target), tmp_path)
    assert browser.execute_script(OVERLAPS) == []
    assert browser.execute_script(OUT_OF_VIEW) == []
    if browser.execute_script("return isLarge"):  # the whole is too small to read
        browser.find_element("css selector", ".verdicts li").click()
    assert browser.find_element("css selector", ".box text").rect["height"] >= 9


OUT_OF_VIEW = """
    const frame = document.getElementById("sheet").getBoundingClientRect();
    return [...drawn.keys()].filter((id) => {
        const box = drawn.get(id).getBoundingClientRect();
        return box.left < frame.left || box.right > frame.right
            || box.top < frame.top || box.bottom > frame.bottom;
    });
"""


@pytest.mark.slow
@pytest.mark.parametrize("cart", ["destructive", "disorderly"])
def test_the_picture_opens_with_the_whole_path_to_blame(
    browser: Any, tmp_path: Path, cart: str
) -> None:
    opened(browser, draw_target(f"bloomish.programs.cart:{cart}"), tmp_path)
    assert browser.execute_script(OUT_OF_VIEW) == []
    assert browser.find_element("css selector", ".box.collection text").rect["height"] >= 9


@pytest.mark.campaign
def test_a_large_program_is_opened_part_by_part(browser: Any, tmp_path: Path) -> None:
    opened(browser, draw_target("bloomish.programs.multipaxos"), tmp_path)
    assert len(browser.find_elements("css selector", ".box")) < 40
    browser.find_element("id", "fit").click()
    box(browser, "replica/Versions").click()
    assert "switch" in box(browser, "replica.switch").get_attribute("textContent")
    assert browser.execute_script(OVERLAPS) == []
    browser.execute_script("toggle('replica/Versions')")
    assert not browser.find_elements("css selector", '.box[data-id="replica.switch"]')


@pytest.mark.slow
def test_a_program_of_300_rules_can_be_searched(browser: Any, tmp_path: Path) -> None:
    opened(browser, draw_target(modules(300)), tmp_path)
    frame = browser.find_element("id", "sheet").rect
    find = browser.find_element("id", "find")
    find.send_keys("lonely17")
    assert browser.find_elements("css selector", ".box.closed.found")
    find.send_keys("\n")
    after = box(browser, "lonely17").rect
    assert after["height"] > 20  # near enough to be read
    assert frame["x"] < after["x"] < frame["x"] + frame["width"]
    assert frame["y"] < after["y"] < frame["y"] + frame["height"]
