"""Histories: written and read back, and what is wrong with a file that is none."""

import io
import json
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner
from hypothesis import given, settings
from hypothesis import strategies as st

from bloomish.cli.main import bloomish
from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.linearizability.edn_parser import read_edn
from bloomish.runtime.simulation.linearizability.history import (
    HistoryEvent,
    HistoryFile,
    HistoryHeader,
    HistoryNote,
    parse_history,
    read_history,
)
from bloomish.runtime.simulation.linearizability.history_formats import InvalidHistory

VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=4),
    lambda inner: st.lists(inner, max_size=3),
    max_leaves=4,
)


@pytest.mark.slow
@given(
    st.lists(
        st.tuples(VALUES, VALUES, VALUES, st.sampled_from(["ok", "fail", "info", ""])), max_size=8
    )
)
@settings(max_examples=50, deadline=None)
def test_what_is_written_is_read(
    operations: list[tuple[object, object, object, str]],
) -> None:
    file = io.StringIO()
    history = HistoryFile(file, HistoryHeader("list", [], {"seed": 7}))
    for process, (key, value, answer, outcome) in enumerate(operations):
        event = HistoryEvent(process * 10, process, "invoke", "append", key, value)
        history.write(replace(event, node=f"node-{process}"))
        if outcome:
            history.write(HistoryEvent(process * 10 + 5, process, outcome, "append", key, answer))  # type: ignore[arg-type]
    history.write(HistoryNote(1_000, "partition a|b begins"))
    found = parse_history(io.StringIO(file.getvalue()))
    assert found.header == HistoryHeader("list", [], {"seed": 7})
    assert [note.text for _, note in found.notes] == ["partition a|b begins"]
    assert len(found.operations) == len(operations)
    for one, (key, value, answer, outcome) in zip(found.operations, operations, strict=True):
        assert (one.key, one.value, one.node) == (key, value, f"node-{one.process}")
        if outcome in ("ok", "fail"):
            assert (one.outcome, one.answer, one.ended) == (outcome, answer, one.began + 5)
        else:
            assert (one.outcome, one.answer, one.end) == ("open", None, None)


def line(process: int, kind: str, f: str = "read", **more: object) -> str:
    return json.dumps({"process": process, "type": kind, "f": f, **more}) + "\n"


WRONG = {
    "nested too deep": (['{"value": ' + "[" * 100_000 + "\n"], 1, "nested too deep"),
    "a list of numbers": (["[1,\n", "2]\n"], 1, r"not an object or a map: \[1,"),
    "a list without an end": (["[" + line(1, "invoke")], 2, "not JSON"),
    "no EDN": (["{:f :read\n", "{:f}\n"], 2, "not EDN: a key of this map has no value"),
    "an open map": (["\n", "{:f :read\n"], 2, "not EDN: this `{` has no end"),
    "an open vector": (["\n", "[{:f :read}\n"], 2, "not EDN: this list has no end"),
    "an open text": (["{:f :read}\n", '{:f "read}\n'], 2, "not EDN: this text has no end"),
    "a tag of nothing": (["; a remark\n", "#tag\n"], 2, "not EDN: nothing follows here"),
    "closed twice": (["; a remark\n", "{:f ]}\n"], 2, "not EDN: nothing is open that this `]`"),
    "EDN nested too deep": (["{:f " + "[" * 5_000 + "\n"], 1, "nested too deep"),
    "no EDN in a log": (["\n", "started\n", "0 :invoke :read {\n"], 3, "not EDN: this `{` has no"),
    "prose": (["\n", "nothing\n", "happened\n"], 2, "neither JSON, nor EDN, nor a log"),
    "prose later on": ([line(1, "invoke"), "\n", "7\n"], 3, "not an object or a map: 7$"),
    "a time of no number": ([line(1, "invoke", time=1.5)], 1, "`time` is not an integer"),
    "header after a note": (['{"type": "note"}\n', '{"type": "history"}\n'], 2, "only the first"),
    "two headers": (['{"type": "history"}\n'] * 2, 2, "only the first line can"),
    "not JSON": (["{\n"], 1, "not JSON"),
    "no object": (["[1]\n"], 1, r"not an object or a map: \[1\]"),
    "no type": (['{"process": 1, "f": "read"}\n'], 1, "`type` is None; it is one of invoke, ok"),
    "no f": (['{"process": 1, "type": "invoke"}\n'], 1, "`f`, the name of the operation"),
    "no process": (['{"type": "invoke", "f": "read"}\n'], 1, "`process` is missing"),
    "a process of no number": (
        ['{"type": "invoke", "f": "read", "process": true}\n'], 1, "not an integer",
    ),
    "two at once": (
        [line(1, "invoke"), line(1, "invoke")], 2, "not finished its operation of line 1",
    ),
    "nothing under way": (
        [line(1, "invoke"), line(2, "ok")], 2, "ok, but process 2 has not invoked an operation",
    ),
    "alive after info": (
        [line(1, "invoke"), line(1, "info"), line(1, "invoke")], 3,
        "process 1 ended with the info of line 2; its client must go on",
    ),
    "another operation": (
        [line(1, "invoke"), line(1, "ok", "write")], 2, "invoked read in line 1, not write",
    ),
    "another key": (
        [line(1, "invoke", key="x"), line(1, "ok", key="y")], 2, 'is "x" in line 1, here "y"',
    ),
    "time goes back": (
        [line(1, "invoke", time=9), line(1, "ok", time=8)], 2, "its time, 8, is before that",
    ),
    "header in the middle": (
        [line(1, "invoke"), '{"type": "history"}\n'], 2, "only the first line can",
    ),
    "another version": (['{"type": "history", "version": 2}\n'], 1, "version 2 cannot be read"),
}  # fmt: skip


@pytest.mark.parametrize(("lines", "number", "text"), WRONG.values(), ids=WRONG)
def test_what_is_wrong_is_named(lines: list[str], number: int, text: str) -> None:
    with pytest.raises(InvalidHistory, match=text) as fault:
        parse_history(lines, "run.jsonl")
    assert str(fault.value).startswith(f"run.jsonl:{number}: ")


JEPSEN = {
    "EDN": """        ; a remark
        {:index 0, :time 10, :process 0, :type :invoke, :f :write, :value [5 "a"]}
        {:index 1, :time 9,  :process :nemesis, :type :info, :f :start, :value #{"n1" "n2"}}
        #jepsen.history.Op{:process 0, :type :ok, :f :write, :value [5 "a"]} #_ {:left "out"}
        {:process 1, :type :invoke, :f :read, :value [5 nil]}
        {:process 1, :type :ok, :f :read, :value [5 "a"]}
    """,
    "EDN in a vector": """[
        {:process 0, :type :invoke, :f :write, :value [5 "a"]}
        {:process :nemesis, :type :info, :f :start, :value ["n1" "n2"]}
        {:process 0, :type :ok, :f :write, :value [5 "a"]}
        {:process 1, :type :invoke, :f :read, :value [5 nil]}
        {:process 1, :type :ok, :f :read, :value [5 "a"]}
    ]""",
    "a log": """INFO  jepsen.util - 0\t:invoke\t:write\t[5 "a"]
        INFO  jepsen.util - :nemesis\t:info\t:start\t["n1" "n2"]
        INFO  jepsen.core - Worker 1 starting
        INFO  jepsen.util - 0\t:ok\t:write\t[5 "a"]
        1   :invoke :read   [5 nil]
        1   :ok     :read   [5 "a"]
    """,
    "a JSON list": """[
        {"process": 0, "type": "invoke", "f": "write", "value": [5, "a"]},
        {"process": "nemesis", "type": "info", "f": "start", "value": ["n1", "n2"]},
        {"process": 0, "type": "ok", "f": "write", "value": [5, "a"]},
        {"process": 1, "type": "invoke", "f": "read", "value": [5, null]},
        {"process": 1, "type": "ok", "f": "read", "value": [5, "a"]}
    ]""",
}


@pytest.mark.parametrize("text", JEPSEN.values(), ids=JEPSEN)
def test_histories_of_jepsen_are_read_as_they_are(text: str) -> None:
    history = parse_history(io.StringIO(text))
    write, read = history.operations
    assert (write.key, write.value, write.answer, write.outcome) == (5, "a", None, "ok")
    assert (read.key, read.value, read.answer, read.lines) == (5, None, "a", "lines 5-6")
    assert [note.text for _, note in history.notes] == ["nemesis start ['n1', 'n2']"]


@pytest.mark.parametrize(
    ("f", "value", "answer", "fields", "kept"),
    [
        ("add", 1, 1, {"index": 0}, None),
        ("add", 1, 1, {}, 1),
        ("add", 1, 2, {"index": 0}, 2),
        ("read", 1, 1, {"index": 0}, 1),
        ("claim", 0, False, {"index": 0}, False),
    ],
)
def test_only_an_update_of_jepsen_answers_with_an_echo(
    f: str, value: int, answer: int, fields: dict[str, int], kept: object
) -> None:
    lines = [line(0, "invoke", f, value=value, **fields), line(0, "ok", f, value=answer)]
    assert parse_history(lines).operations[0].answer is kept


@pytest.mark.parametrize(
    "lines",
    [
        [line(0, "invoke", "cas", value=[1, None])],
        [line(0, "invoke", value=[1, None]), line(1, "invoke", value=[1, 2])],
        [line(0, "invoke", value=[1, None]), line(1, "invoke", "write", value=[1, 2, 3])],
        [line(0, "invoke", value=[1, None]), line(1, "invoke", "write", value="ab")],
        [line(0, "invoke", value=[1, None]), line(1, "invoke", "write", value=[1, 2], key="x")],
    ],
)
def test_not_every_pair_begins_with_a_key(lines: list[str]) -> None:
    first = parse_history(lines).operations[0]
    assert (first.key, first.value) == (None, [1, None])


def test_what_a_file_looks_like(tmp_path: Path) -> None:
    path = tmp_path / "run.jsonl"
    with HistoryFile.at(path, HistoryHeader("text", "é")) as file:
        file.write(HistoryEvent(1, 0, "invoke", "read"))
        file.write(HistoryNote(1, "crash"))
        file.write(HistoryEvent(3, 0, "info", "read", error="timeout"))
    event = {"process": 0, "f": "read", "value": None}
    assert [json.loads(text) for text in path.read_bytes().splitlines()] == [
        {"type": "history", "version": 1, "model": "text", "initial": "é"},
        {**event, "time": 1, "type": "invoke"},
        {"time": 1, "type": "note", "text": "crash"},
        {**event, "time": 3, "type": "info", "error": "timeout"},
    ]
    found = read_history(path)
    assert (found.name, found.notes) == (str(path), ((3, HistoryNote(1, "crash")),))
    assert found.operations[0].node == ""


def test_values_of_edn() -> None:
    text = r"""(nil true -3N 1.5M 1/2 :a/b sym \x "q\"\n" #{1} {1 2} #inst "1985" #_ 4)"""
    values = [value for _, value in read_edn(text)]
    assert values == [
        None, True, -3, 1.5, "1/2", "a/b", "sym", "x", 'q"\n', [1], {"1": 2}, "1985",
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "values"),
    [("; only a remark", []), ("##Inf 1", ["##Inf", 1]), ("{:a [1 #_ 2 3]}", [{"a": [1, 3]}])],
)
def test_what_edn_leaves_out(text: str, values: list[object]) -> None:
    assert [value for _, value in read_edn(text)] == values


def test_a_header_the_key_of_an_answer_and_the_value_of_a_fault_may_be_missing() -> None:
    file = io.StringIO()
    history = HistoryFile(file)
    history.write(HistoryEvent(1, 0, "invoke", "read", "x"))
    history.write(HistoryEvent(2, 0, "ok", "read", value=5))
    fault = '{"process": "nemesis", "type": "info", "f": "stop"}'
    found = parse_history([*file.getvalue().splitlines(), fault])
    assert [(one.key, one.answer, one.begin) for one in found.operations] == [("x", 5, 1)]
    assert [note.text for _, note in found.notes] == ["nemesis stop"]


def test_a_last_line_that_was_cut_off_is_left_out() -> None:
    (one,) = parse_history([line(1, "invoke"), '{"process": 1, "ty']).operations
    assert one.outcome == "open"


def test_a_last_line_that_was_cut_off_within_a_character_is_left_out(tmp_path: Path) -> None:
    file = tmp_path / "cut.jsonl"
    whole = line(1, "invoke", "write", value=1).encode()
    file.write_bytes(whole + '{"process": 2, "value": "é'.encode()[:-1])
    assert [one.process for one in read_history(file).operations] == [1]
    whole = whole.replace(b"write", "writé".encode())
    file.write_bytes(whole + '{"process": 2, "value": "é'.encode()[:-1])
    assert [one.process for one in read_history(file).operations] == [1]
    file.write_bytes(whole + b'{"process": 2, "value": "\xe9"}\n')
    with pytest.raises(BloomishError, match=r"cut.jsonl:2: this line is not UTF-8"):
        read_history(file)


def test_a_byte_order_mark_is_no_part_of_the_first_line(tmp_path: Path) -> None:
    file = tmp_path / "marked.jsonl"
    file.write_bytes(b"\xef\xbb\xbf" + line(1, "invoke").replace("\n", "\r\n").encode())
    assert [one.process for one in read_history(file).operations] == [1]
    file.write_bytes(line(1, "invoke").encode() + b"\xef\xbb\xbf" + line(2, "invoke").encode())
    assert [one.process for one in read_history(file).operations] == [1, 2]


def test_the_order_of_jepsen_counts_and_not_its_clocks() -> None:
    lines = [line(1, "invoke", time=9, index=0), line(1, "ok", time=8, index=1)]
    assert [(one.began, one.ended) for one in parse_history(lines).operations] == [(9, 9)]


def test_a_clock_may_begin_before_zero() -> None:
    found = parse_history([line(1, "invoke", time=-5), line(1, "ok", time=-3)])
    assert [(one.began, one.ended) for one in found.operations] == [(-5, -3)]


def test_a_file_that_is_not_there(tmp_path: Path) -> None:
    with pytest.raises(BloomishError, match="none.jsonl"):
        read_history(tmp_path / "none.jsonl")


# ----------------------------------------------------------------- the verb


def judged(folder: Path, lines: list[str], *options: str) -> tuple[int, str]:
    """Exit status and output of `bloomish history`."""
    path = folder / "run.jsonl"
    path.write_text("".join(lines))
    result = CliRunner().invoke(bloomish, ["history", str(path), *options], standalone_mode=False)
    if isinstance(result.exception, BloomishError):
        return 2, str(result.exception)
    assert result.exception is None, result.output
    return int(result.return_value), result.output


STALE = [
    line(0, "invoke", "write", value=1), line(0, "ok", "write"),
    line(1, "invoke"), line(1, "ok", value=None),
]  # fmt: skip


def test_the_status_says_what_came_out(tmp_path: Path) -> None:
    assert judged(tmp_path, STALE[:3])[0] == 0
    status, said = judged(tmp_path, STALE)
    assert status == 1
    assert said.startswith("not linearizable: 2 operations on 1 register; ")
    assert "process 1: read -> null  (lines 3-4)" in said
    assert judged(tmp_path, STALE, "--consistency", "sequential")[0] == 0
    assert judged(tmp_path, [*STALE[:2], *STALE], "--states", "1")[0] == 3
    status, said = judged(tmp_path, STALE, "--model", "lock")
    assert status == 2
    assert "run.jsonl: line 1: a lock has no operation 'write'; it has: acquire, release" in said
    assert judged(tmp_path, STALE, "--initial", "{")[0] == 2
    assert judged(tmp_path, ["nonsense\n"])[0] == 2


@pytest.mark.parametrize(
    ("gaps", "seen", "status"), [("   ", None, 1), ("   ", 1, 0), ("\n \n", None, 1)]
)
def test_events_that_share_a_line_keep_their_order(
    gaps: str, seen: int | None, status: int, tmp_path: Path
) -> None:
    events = [*STALE[:3], line(1, "ok", value=seen)]
    listed = (f"{event.strip()},{gap}" for event, gap in zip(events[:3], gaps, strict=True))
    assert judged(tmp_path, ["[", *listed, events[3], "]"])[0] == status


def test_an_invocation_overlaps_with_an_answer_later_in_its_line(tmp_path: Path) -> None:
    lines = [
        "{:process 0, :type :invoke, :f :write, :value 1}\n",
        "{:process 1, :type :invoke, :f :read} {:process 0, :type :ok, :f :write}\n",
        "{:process 1, :type :ok, :f :read, :value nil}\n",
    ]
    assert judged(tmp_path, lines)[0] == 0


def test_the_operations_say_what_it_is_of(tmp_path: Path) -> None:
    lines = [line(0, "invoke", "acquire"), line(0, "ok", "acquire")]
    assert judged(tmp_path, lines)[1].startswith("linearizable: 1 operation on 1 lock")
    status, said = judged(tmp_path, [*lines, line(0, "invoke", "add", value=1)])
    assert status == 2 and "a register has no operation 'acquire'" in said
    assert said.endswith("help: write --model lock")


def test_the_file_says_what_it_is_of(tmp_path: Path) -> None:
    header = '{"type": "history", "version": 1, "model": "text", "initial": "a"}\n'
    lines = [header, line(1, "invoke"), line(1, "ok", value="a")]
    assert judged(tmp_path, lines)[0] == 0
    assert judged(tmp_path, lines, "--initial", '""')[0] == 1
    status, said = judged(tmp_path, lines, "--initial", "7")
    assert (status, said) == (2, f"{tmp_path / 'run.jsonl'}: a text cannot start as 7")


def test_a_model_that_there_is_not_is_named_with_the_file(tmp_path: Path) -> None:
    deep = 500_000
    said = {
        '{"type": "history", "model": "queue"}\n': ":1: no model 'queue'; there are register, once",
        '{"type": "history", "model": "counter", "initial": "x"}\n': 'counter cannot start as "x"',
        f'{{"process": 1, "type": "invoke", "f": "write", "value": {"[" * deep + "]" * deep}}}\n': (
            "nested too deep"
        ),
    }
    for header, text in said.items():
        status, told = judged(tmp_path, [header, line(2, "invoke"), line(2, "ok")])
        assert (status, "run.jsonl:" in told, text in told) == (2, True, True), told
    assert judged(tmp_path, ['{"type": "history", "model": null}\n', line(1, "invoke")])[0] == 3


def test_as_data(tmp_path: Path) -> None:
    status, said = judged(tmp_path, STALE, "--format", "json")
    assert status == 1
    data = json.loads(said)
    assert (data["verdict"], data["model"], data["operations"]) == ("no", "register", 2)
    trouble = data["keys"][0]["trouble"]
    assert trouble["line"] == 4
    assert trouble["operation"]["lines"] == [3, 4]
    assert trouble["dead_ends"][0]["state"] == "1"
