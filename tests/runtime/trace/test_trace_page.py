"""The page of a run: what it is made of, and what a real browser shows."""

import json
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any, cast

import pytest
from selenium.webdriver import ActionChains, Keys

from bloomish import ir
from bloomish.cli.book.system_discovery import cluster_of, find_system
from bloomish.cli.main import run
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.simulation.story.play import play
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault, NodeKind
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.trace_recorder import TraceRecorder
from bloomish.runtime.simulation.world.world import World
from bloomish.runtime.trace.diagram_layout import lay_out_diagram
from bloomish.runtime.trace.html_page import render_page
from bloomish.runtime.trace.table_changes import ROWS, TableChanges, generated_collections
from bloomish.runtime.trace.trace import (
    EventRecord,
    Receive,
    Record,
    Replicas,
    RunRecord,
    Send,
    TickRecord,
    read,
    to_line,
)
from bloomish.targets.target_spec import TargetSpec

PROGRAMS = Path(__file__).parents[3] / "programs"


def small() -> list[Record]:
    rows = {"put": [("b", "</x>")]}
    return [
        RunRecord("demo", ("a", "b"), "simulator"),
        TickRecord("a", 1, 0.0, {"go": [(1,)]}, sends=[Send("a>b#1", "b", rows)]),
        EventRecord("partition", "a", 0.5, "a|b"),
        TickRecord("a", 2, 0.7, sends=[Send("a>b#2", "b", {"get": [("b", 2)]})]),
        EventRecord("lost", "a", 0.7, ids=("a>b#2",)),
        EventRecord("heal", "a", 0.9, "a|b"),
        TickRecord("b", 1, 1.0, receives=[Receive("a>b#1", "a", rows)]),
        EventRecord("crashed", "b", 1.5),
        EventRecord("restarted", "b", 2.5),
        TickRecord("b", 1, 2.6, receives=[Receive("a>b#1", "a", rows)]),
    ]


def opened(browser: Any, file: Path, fragment: str = "") -> None:
    browser.get("about:blank")  # a new fragment alone would not load the page again
    browser.get(f"file://{file}{fragment}")
    assert not [entry for entry in browser.get_log("browser") if entry["level"] == "SEVERE"]


def texts(browser: Any, selector: str) -> list[str]:
    return [one.text for one in browser.find_elements("css selector", selector)]


def column(browser: Any, node: str) -> Any:
    """Return the tables of a node, as the page shows them."""
    columns = browser.find_elements("css selector", "section")
    return next(one for one in columns if one.text.startswith(node))


def counts(browser: Any) -> str:
    return str(browser.find_element("id", "counts").text)


@pytest.fixture(scope="module")
def lost_write(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Draw the story in which a primary answers before its backups have the write."""
    system = find_system("synchronous_replication")
    cluster = cluster_of(system.target("broken"))
    file = tmp_path_factory.mktemp("page") / "story.html"
    file.write_text(render_page(lay_out_diagram(play(system.stories(cluster)[0], cluster).records)))
    return file


def test_layout() -> None:
    picture = lay_out_diagram(small())
    assert picture.nodes == ["a", "b"]
    assert picture.moments == [
        0.0,
        0.5,
        0.7,
        0.9,
        1.0,
        1.5,
        2.5,
        2.6,
    ]
    # The first message came twice, the second never.
    assert [arrow[:4] for arrow in picture.arrows] == [[0, 0, 1, 4], [0, 0, 1, 7], [0, 2, 1, -1]]
    assert picture.downs == [[1, 5, 6, "crashed"]] and picture.cuts == [[1, 3, "a|b"]]
    assert picture.ticks[0][3] == "inserted go(1)"


def test_the_page_cannot_be_broken_by_what_rows_hold() -> None:
    text = render_page(lay_out_diagram(small()))
    assert "</x>" not in text and text.count("</script>") == 2
    data = re.search(r'<script id="data" type="application/json">(.*?)</script>', text, re.DOTALL)
    assert data is not None and '"</x>"' in json.loads(data[1])["arrows"][0][5]


@pytest.mark.parametrize("fault", ["restart", "losedisk"])
def test_the_changes_add_up_to_what_nodes_hold(fault: NodeKind) -> None:
    cluster, recorder = cluster_of(find_system("raft").target()), TraceRecorder()
    node = "node-0"
    faults = [NodeFault(fault, node, SECOND, 2 * SECOND)]
    world = World(cluster, planned=faults, recorder=recorder)
    for moment in (SECOND // 2, 3 * SECOND):
        world.at(moment, world.insert, node, "propose", [(f"at {moment}",)])
    world.run(4 * SECOND)
    picture = lay_out_diagram(recorder.records)
    held: dict[int, set[int]] = {}
    for _, who, collection, added, removed in picture.changes:
        if picture.nodes[who] != node:
            continue
        if collection < 0:
            held.clear()
            continue
        held[collection] = (held.get(collection, set()) - set(removed)) | set(added)
    tables = [c.name for c in cluster.member(node).program.collections if c.kind == "table"]
    assert len(world.rows(node, "log")) > 1
    for name in tables:
        # The same rows, as the page writes them.
        rows = lay_out_diagram(
            [TickRecord(node, 1, 0.0, added={name: world.rows(node, name)})]
        ).rows
        numbers = held.get(picture.collections.index(name), ()) if rows else ()
        assert sorted(rows) == sorted(picture.rows[row] for row in numbers), name


def test_a_dedalus_program_has_no_tables_and_yet_a_state(tmp_path: Path) -> None:
    program, record = str(PROGRAMS / "dedalus/broadcast_retry.ded"), tmp_path / "run.jsonl"
    assert (
        run(
            [
                "sim",
                "--no-coordinate",
                program,
                "--nodes",
                "a,b,c",
                "--seed",
                "1",
                "--trace",
                str(record),
            ]
        )
        == 0
    )
    with record.open("rb") as lines:
        assert "log" in lay_out_diagram(read(lines)).collections


def test_replicas_that_agree_again_are_no_finding() -> None:
    def told(node: str, time: float, *rows: int) -> TickRecord:
        return TickRecord(node, 1, time, added={"known": [(row,) for row in rows]})

    first = RunRecord("x", ("a", "b"), "simulator", replicas=[Replicas("known", ("a", "b"), True)])
    agreeing: list[Record] = [first, told("a", 1.0, 1), told("b", 2.0, 1)]
    assert lay_out_diagram(agreeing).findings == []
    [[moment, _, text, is_violation]] = lay_out_diagram([*agreeing, told("a", 3.0, 2, 3)]).findings
    assert (moment, is_violation) == (2, True) and "known" in text
    # A node that has crashed for good cannot catch up.
    crashed = EventRecord("crashed", "b", 2.5)
    assert lay_out_diagram([*agreeing, crashed, told("a", 3.0, 2, 3)]).findings == []
    # A restarted node has lost what its first tick does not bring back.
    restarted = EventRecord("restarted", "b", 2.6)
    [[moment, *_]] = lay_out_diagram([*agreeing, crashed, restarted]).findings
    assert moment == 3


def test_a_table_that_has_grown_too_large_is_followed_no_longer() -> None:
    class Growing:
        rows: Sequence[tuple[int]] = [(1,), (2,)]

        def contents(self, collection: str) -> Sequence[tuple[int]]:
            assert collection == "known"
            return self.rows

    table = ir.Collection("known", "table", (ir.Column("row", ir.Plain("int")),))
    changes, node = TableChanges(ir.Program("x", (table,), ())), Growing()
    assert changes.since_last_tick(cast(Evaluator, node)) == (
        {"known": [(1,), (2,)]},
        {"known": []},
    )
    node.rows = [(2,), (3,)]
    assert changes.since_last_tick(cast(Evaluator, node)) == ({"known": [(3,)]}, {"known": [(1,)]})
    node.rows = [(row,) for row in range(ROWS + 1)]
    assert changes.since_last_tick(cast(Evaluator, node)) == ({}, {})
    assert changes.too_large == ["known"]
    assert changes.since_last_tick(cast(Evaluator, node)) == ({}, {})
    assert changes.too_large == []


@pytest.mark.slow
def test_the_page_opens_at_the_violation_and_shows_the_tables(
    browser: Any, lost_write: Path
) -> None:
    opened(browser, lost_write)
    finding = browser.find_element("id", "finding").text
    assert "invariant violated: write_lost(2)" in finding
    assert browser.find_element("id", "moment").text.startswith("1.10")
    opened(browser, lost_write, "#at=8")
    assert texts(column(browser, "client-0"), ".table li")[:2] == ["1", "2"]
    assert texts(column(browser, "backup-0"), ".table li") == ['1, "milk"']
    assert texts(column(browser, "backup-0"), ".columns") == ["number, value"]
    assert "crashed" in column(browser, "primary-0").text


@pytest.mark.slow
def test_the_page_opens_after_the_heartbeats(browser: Any, tmp_path: Path) -> None:
    beats = [TickRecord("a", n, n / 10, {"beat": [(n,)]}) for n in range(1, 400)]
    asked = TickRecord("b", 1, 30.05, {"put": [(1,)]}, sends=[Send("b>a#1", "a", {"go": [("a",)]})])
    records = [RunRecord("x", ("a", "b"), "simulator", inputs=("put",)), *beats, asked]
    (file := tmp_path / "beats.html").write_text(render_page(lay_out_diagram(records)))
    opened(browser, file)
    assert browser.find_element("id", "moment").text == "30.050000 s"
    assert browser.execute_script("return x(chosen.moment) < size.width / 2")


@pytest.mark.slow
def test_steps_show_what_changes_and_how_replicas_differ(browser: Any, lost_write: Path) -> None:
    opened(browser, lost_write, "#at=0.1")
    assert texts(browser, ".table li") == []
    seen = []
    for _ in range(4):
        browser.find_element("css selector", "body").send_keys(Keys.ARROW_RIGHT)
        seen.append([texts(column(browser, f"backup-{one}"), ".table li") for one in (0, 1)])
    milk = '1, "milk"'
    # One backup has the row before the other one.
    assert [["lacks " + milk], [milk]] in seen or [[milk], ["lacks " + milk]] in seen
    assert seen[-1] == [[milk], [milk]]
    assert not browser.find_elements("css selector", ".table .differs")


@pytest.mark.slow
def test_a_click_on_a_point_shows_its_moment(browser: Any, lost_write: Path) -> None:
    opened(browser, lost_write)
    canvas = browser.find_element("id", "canvas")
    # The tick at which the client learns that its second write is done.
    where = """
        const [moment, node] = run.changes.filter(one => run.collections[one[2]] === "done").at(-1);
        return [x(moment) - size.width / 2, y(node) - size.height / 2];
    """
    right, down = browser.execute_script(where)
    ActionChains(browser).move_to_element_with_offset(canvas, right, down).click().perform()
    assert browser.find_element("id", "moment").text.startswith("1.10")
    assert texts(column(browser, "client-0"), ".table .added") == ["2"]


@pytest.mark.slow
def test_steps_follow_a_text(browser: Any, lost_write: Path) -> None:
    opened(browser, lost_write, "#text=bread&at=0")
    seen = []
    for _ in range(3):
        browser.find_element("css selector", "body").send_keys(Keys.ARROW_RIGHT)
        seen.append(texts(browser, ".happened li"))
    assert 'inserted put(2, "bread")' in seen[0]
    assert '← client-0: write("client-0", 2, "bread")' in seen[1]
    assert '→ backup-0: copy("primary-0", 2, "bread") (lost)' in seen[1]
    assert not any("bread" in row for row in texts(column(browser, "backup-0"), ".table li"))


@pytest.mark.slow
def test_tables_are_compared_on_request(browser: Any, lost_write: Path) -> None:
    opened(browser, lost_write)
    assert texts(browser, ".table .differs") == []
    opened(browser, lost_write, "#at=0.1025")  # one backup has the write

    def click_store() -> None:
        column(browser, "backup-0").find_element("css selector", "h3 button").click()

    differing = texts(browser, ".table .differs")
    assert differing
    click_store()
    assert texts(browser, ".table .differs") == []
    click_store()
    assert texts(browser, ".table .differs") == differing


# Records where texts are really drawn, and returns the pairs that overlap, and how many there are.
OVERLAPS = """
    const boxes = [], fill = pen.fillText;
    pen.fillText = function (text, left, middle, most = Infinity) {
      const box = pen.measureText(text), width = Math.min(box.width, most);
      boxes.push([text, left, left + width, middle - box.actualBoundingBoxAscent,
                  middle + box.actualBoundingBoxDescent]);
      fill.apply(pen, arguments);
    };
    draw();
    pen.fillText = fill;
    const pairs = boxes.flatMap((a, i) => boxes.slice(i + 1)
      .filter(b => a[1] < b[2] && b[1] < a[2] && a[3] < b[4] && b[3] < a[4])
      .map(b => a[0] + " | " + b[0]));
    return [pairs, boxes.length];
"""


@pytest.mark.slow
def test_texts_in_the_diagram_never_overlap(browser: Any, lost_write: Path) -> None:
    opened(browser, lost_write)
    drawn = []
    for change in ("", "zoom(3, 700);", "zoom(0.1, 700);", "whole();", "zoom(2, 300);"):
        pairs, count = browser.execute_script(change + OVERLAPS)
        assert pairs == []
        drawn.append(count)
    assert max(drawn) > 30


@pytest.mark.slow
def test_a_simulated_run_can_be_filtered(browser: Any, tmp_path: Path) -> None:
    record, file = tmp_path / "run.jsonl", tmp_path / "run.html"
    lock = str(PROGRAMS / "first_come_lock.py")
    assert run(["sim", "--no-coordinate", lock, "--seed", "1", "--trace", str(record)]) == 0
    assert run(["trace", str(record)]) == 0
    opened(browser, file)
    everything = re.fullmatch(
        r"6 nodes, \d+ ticks, (\d+) of \1 messages(, \d+ lost)?", counts(browser)
    )
    assert everything is not None
    opened(browser, file, "#collection=Lock.acquire")
    some = re.search(r"(\d+) of (\d+) messages", counts(browser))
    assert some is not None and 0 < int(some[1]) < int(some[2])
    opened(browser, file, "#text=nothing-like-this")
    assert " 0 of " in counts(browser)


@pytest.mark.campaign
def test_25_nodes_and_ten_thousand_messages(browser: Any, tmp_path: Path) -> None:
    nodes = tuple(f"node-{number}" for number in range(25))
    same = [Replicas("said", nodes, True)]
    records: list[Record] = [RunRecord("big", nodes, "simulator", replicas=same)]
    for number in range(10_000):
        sender, receiver = nodes[number % 25], nodes[(number * 7 + 1) % 25]
        rows = {"say": [(receiver, number)]}
        name, time = f"{sender}>{receiver}#{number}", number / 100
        records.append(TickRecord(sender, number, time, sends=[Send(name, receiver, rows)]))
        arrival = [Receive(name, sender, rows)]
        added = {"said": [(number % 500,)]}
        records.append(TickRecord(receiver, number, time + 0.005, receives=arrival, added=added))
    record, file = tmp_path / "big.jsonl", tmp_path / "big.html"
    record.write_text("".join(to_line(one) + "\n" for one in records))
    assert run(["trace", str(record), "-o", str(file)]) == 0
    assert file.stat().st_size < 8_000_000
    opened(browser, file)
    assert "10,000 of 10,000 messages" in counts(browser)
    assert len(browser.find_elements("css selector", "section")) == 25
    pairs, count = browser.execute_script(OVERLAPS)
    assert pairs == [] and count > 25
    # Every node has a line in view.
    assert browser.execute_script("return y(24) < size.height")


@pytest.mark.parametrize("text", ["not json\n", '{"kind":"run","version":99}\n'])
def test_what_is_no_trace_is_refused(
    text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "x.jsonl").write_text(text)
    assert run(["trace", str(tmp_path / "x.jsonl")]) == 2
    assert "not a trace: line 1" in capsys.readouterr().err
    assert run(["trace", str(tmp_path / "none.jsonl")]) == 2


@pytest.mark.slow
def test_the_tables_of_protocols_are_folded_away_below_the_own_ones(
    browser: Any, tmp_path: Path
) -> None:
    added = {"log.slots": [(1,)], "owners": [("tea",)]}
    start = RunRecord("x", ("a",), "simulator", inner=("log.slots",))
    records = [*read(map(to_line, [start, TickRecord("a", 1, 0.1, added=added)]))]
    (file := tmp_path / "folded.html").write_text(render_page(lay_out_diagram(records)))
    opened(browser, file, "#at=1")
    assert texts(browser, ".table li") == ['"tea"']
    assert texts(browser, ".fold") == ["show 1 table of protocols"]
    browser.find_element("css selector", ".fold").click()
    assert texts(browser, ".table li") == ['"tea"', "1"]


@pytest.mark.slow
def test_all_that_coordination_adds_counts_as_inner() -> None:
    plain, ordered = (
        load_cluster(TargetSpec("bloomish.programs.user_names", one)) for one in (False, True)
    )
    names = {one.name for _, one in ordered.collections("table", "output")}
    own = {one.name for _, one in plain.collections("table", "output")}
    assert (
        names - {*generated_collections([(one.node, one.program) for one in ordered.members])}
        == own
    )
