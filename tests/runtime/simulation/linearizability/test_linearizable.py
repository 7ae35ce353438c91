"""The linearizability checker agrees with a judge that tries every order."""

import random
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bloomish.runtime.simulation.linearizability.history import (
    History,
    HistoryEvent,
    parse_history,
)
from bloomish.runtime.simulation.linearizability.linearizable import (
    HistoryJudgement,
    linearizable,
)
from bloomish.runtime.simulation.linearizability.models import MODELS, InvalidOperation, find_model
from bloomish.runtime.simulation.linearizability.report import (
    judgement_as_json,
    report_lines,
    summary_line,
)
from bloomish.runtime.simulation.linearizability.sequential_consistency import (
    check_sequential_consistency,
)
from tests.runtime.simulation.linearizability.histories import (
    FIRST,
    asked,
    before,
    brute_force,
    brute_force_sequential,
    done,
    history_of,
    simulated,
    written,
)

GOOD = {
    "a read during a write sees the old value": (
        "register",
        "0 write 1\n1 read\n1 ok null\n0 ok",
    ),
    "a read during a write sees the new value": (
        "register",
        "0 write 1\n1 read\n1 ok 1\n0 ok",
    ),
    "two reads during a write, the later sees the new value": (
        "register",
        "0 write 1\n1 read\n1 ok null\n1 read\n1 ok 1\n0 ok",
    ),
    "an object whose fields come in another order is the same": (
        "register",
        "0 write {'a':1,'b':2}\n0 ok\n1 read\n1 ok {'b':2,'a':1}",
    ),
    "a cas that answers with its value has succeeded": (
        "register",
        "0 cas [None, 1]\n0 ok [None, 1]\n1 read\n1 ok 1",
    ),
    "a write of unknown outcome is seen": (
        "register",
        "0 write 1\n0 info\n1 read\n1 ok 1",
    ),
    "a write of unknown outcome is seen late": (
        "register",
        "0 write 1\n0 info\n1 read\n1 ok null\n1 write 2\n1 ok\n1 read\n1 ok 2\n1 read\n1 ok 1",
    ),
    "two writes of unknown outcome take effect in the other order": (
        "register",
        "0 write 1\n0 info\n1 write 2\n1 info\n2 read\n2 ok 2\n2 read\n2 ok 1",
    ),
    "a write of unknown outcome never takes effect": (
        "register",
        "0 write 1\n0 info\n1 read\n1 ok null\n2 read\n2 ok null",
    ),
    "a write that was never answered is one of unknown outcome": (
        "register",
        "0 write 1\n1 read\n1 ok 1",
    ),
    "a write that failed was never there": (
        "register",
        "0 write 1\n0 fail\n1 read\n1 ok null",
    ),
    "a cas of unknown outcome makes another one possible": (
        "register",
        "0 cas [None, 1]\n0 info\n1 cas [1, 2]\n1 ok true\n1 read\n1 ok 2",
    ),
    "a write and a cas of unknown outcome both count": (
        "register",
        "0 write 1\n0 info\n1 cas [None, 1]\n1 info\n"
        "2 read\n2 ok 1\n2 write 2\n2 ok\n2 read\n2 ok 1",
    ),
    "a cas and a write of unknown outcome both count": (
        "register",
        "0 cas [None, 1]\n0 info\n1 write 1\n1 info\n"
        "2 read\n2 ok 1\n2 write 2\n2 ok\n2 read\n2 ok 1",
    ),
    "a read without an answer says nothing": (
        "register",
        "0 read\n0 info\n1 write 1\n1 ok",
    ),
    "the first claim is for ever": (
        "once",
        "0 claim 1\n1 claim 2\n1 ok true\n0 ok false\n2 read\n2 ok 2\n1 claim 2\n1 ok true",
    ),
    "a claim of unknown outcome comes first": (
        "once",
        "0 claim 1\n0 info\n1 claim 2\n1 ok false",
    ),
    "a lock goes round": (
        "lock",
        "0 acquire 0\n0 ok true\n1 acquire 1\n1 ok false\n0 release 0\n0 ok true\n"
        "1 acquire 1\n1 ok true",
    ),
    "a lock is released while another asks for it": (
        "lock",
        "0 acquire 0\n0 ok true\n1 acquire 1\n0 release 0\n1 ok true\n0 ok true",
    ),
    "a release of unknown outcome frees the lock": (
        "lock",
        "0 acquire 0\n0 ok true\n0 release 0\n0 info\n1 acquire 1\n1 ok true",
    ),
    "fencing tokens grow": (
        "lock",
        "0 acquire 'a'\n0 ok 3\n0 release 'a'\n0 ok\n1 acquire 'b'\n1 ok 7",
    ),
    "the first fencing token may be 0": (
        "lock",
        "0 acquire 'a'\n0 ok 0\n1 read\n1 ok 'a'",
    ),
    "the owner of a lock is the process, unless it names another": (
        "lock",
        "7 acquire\n7 ok\n1 read\n1 ok 7\n1 release 7\n1 ok",
    ),
    "an append that only says yes": (
        "list",
        "0 append 1\n0 ok true\n1 append 2\n1 ok [1, 2]\n0 append 3\n0 ok",
    ),
    "appends in the order that the reader saw": (
        "list",
        "0 append 1\n1 append 2\n2 read\n0 ok\n1 ok\n2 ok [2]\n2 read\n2 ok [2, 1]",
    ),
    "an append says what came of it": (
        "text",
        "0 append 'a'\n1 append 'b'\n0 ok 'ba'\n1 ok 'b'",
    ),
    "a counter with an add of unknown outcome": (
        "counter",
        "0 add 5\n0 info\n1 add 1\n1 ok\n1 read\n1 ok 1\n1 read\n1 ok 6",
    ),
    "a set in any order": (
        "set",
        "0 add 1\n1 add 2\n0 ok\n1 ok\n2 read\n2 ok [2, 1]",
    ),
}  # fmt: skip

BAD = {
    "a stale read": (
        "register",
        "0 write 1\n0 ok\n0 write 2\n0 ok\n1 read\n1 ok 1",
        6,
    ),
    "a lost write": (
        "register",
        "0 write 1\n0 ok\n1 read\n1 ok null",
        4,
    ),
    "a value out of nowhere": (
        "register",
        "0 write 1\n0 ok\n1 read\n1 ok 7",
        4,
    ),
    "a write that failed is seen": (
        "register",
        "0 write 1\n0 fail\n1 read\n1 ok 1",
        4,
    ),
    "a write of unknown outcome is seen and gone again": (
        "register",
        "0 write 1\n0 info\n1 read\n1 ok 1\n1 read\n1 ok null",
        6,
    ),
    "a write of unknown outcome is seen before it was invoked": (
        "register",
        "1 read\n1 ok 1\n0 write 1\n0 info",
        2,
    ),
    "two reads during a write see it come and go": (
        "register",
        "0 write 1\n1 read\n1 ok 1\n2 read\n2 ok null\n0 ok",
        5,
    ),
    "two cas from the same value": (
        "register",
        "0 cas [None, 1]\n1 cas [None, 2]\n0 ok true\n1 ok true",
        4,
    ),
    "a cas that had to swap and did not": (
        "register",
        "0 write 1\n0 ok\n0 cas [1, 2]\n0 ok false",
        4,
    ),
    "true is not 1": (
        "register",
        "0 write 1\n0 ok\n1 read\n1 ok true",
        4,
    ),
    "two have claimed it": (
        "once",
        "0 claim 1\n1 claim 2\n1 ok true\n0 ok true",
        4,
    ),
    "a claim that nobody was before": (
        "once",
        "0 claim 1\n0 ok false\n1 claim 2\n1 ok true",
        2,
    ),
    "two hold the lock": (
        "lock",
        "0 acquire 0\n0 ok true\n1 acquire 1\n1 ok true",
        4,
    ),
    "a lock that nobody holds is refused": (
        "lock",
        "0 acquire 0\n0 ok false",
        2,
    ),
    "released by another": (
        "lock",
        "0 acquire 0\n0 ok true\n1 release 1\n1 ok true",
        4,
    ),
    "a fencing token that does not grow": (
        "lock",
        "0 acquire 'a'\n0 ok 3\n0 release 'a'\n0 ok\n1 acquire 'b'\n1 ok 3",
        6,
    ),
    "a fencing token while another holds the lock": (
        "lock",
        "0 acquire 'a'\n0 ok 3\n1 acquire 'b'\n1 ok 4",
        4,
    ),
    "a turn without a fencing token does not make the last one forgotten": (
        "lock",
        "0 acquire\n0 ok 3\n0 release\n0 ok\n1 acquire\n1 ok\n1 release\n1 ok\n2 acquire\n2 ok 2",
        10,
    ),
    "a claim of unknown outcome replaces another": (
        "once",
        "0 claim 1\n0 ok true\n1 claim 2\n1 info\n2 read\n2 ok 2",
        6,
    ),
    "an append answers with a list that lacks an earlier item": (
        "list",
        "0 append 1\n0 ok\n0 append 2\n0 ok [2]",
        4,
    ),
    "two readers disagree about the order": (
        "list",
        "0 append 1\n1 append 2\n2 read\n3 read\n2 ok [1]\n3 ok [2]\n0 ok\n1 ok",
        6,
    ),
    "an append that is lost": (
        "list",
        "0 append 1\n0 ok\n0 append 2\n0 ok\n1 read\n1 ok [2]",
        6,
    ),
    "counted twice": (
        "counter",
        "0 add 1\n0 ok\n1 read\n1 ok 2",
        4,
    ),
    "two adds have one sum, which is what was added": (
        "counter",
        "0 add 1\n1 add 1\n0 ok 1\n1 ok 1",
        4,
    ),
    "an append answers with itself alone": (
        "text",
        "0 append 'a'\n0 ok 'a'\n0 append 'b'\n0 ok 'b'",
        4,
    ),
    "a fencing token does not grow, and is the owner's number": (
        "lock",
        "0 acquire 2\n0 ok 5\n0 release 2\n0 ok\n0 acquire 2\n0 ok 2",
        6,
    ),
    "a lock that its owner cannot release": (
        "lock",
        "0 acquire\n0 ok\n0 release\n0 ok false",
        4,
    ),
    "a write of unknown outcome takes effect twice": (
        "register",
        "0 write 1\n0 info\n1 read\n1 ok 1\n1 write 2\n1 ok\n1 read\n1 ok 1",
        8,
    ),
    "a member that is gone": (
        "set",
        "0 add 1\n0 ok\n1 read\n1 ok []",
        4,
    ),
}  # fmt: skip


@pytest.mark.parametrize(("kind", "text"), GOOD.values(), ids=GOOD)
def test_good(kind: str, text: str) -> None:
    history = written(text)
    assert linearizable(history, find_model(kind)).verdict == "yes"
    assert brute_force(history.operations, kind)
    assert check_sequential_consistency(history, find_model(kind)).verdict == "yes"


@pytest.mark.parametrize(("kind", "text", "line"), BAD.values(), ids=BAD)
def test_bad(kind: str, text: str, line: int) -> None:
    """The reported answer is the last one of the shortest beginning without a valid order."""
    history = written(text)
    judgement = linearizable(history, find_model(kind))
    assert judgement.verdict == "no"
    assert not brute_force(history.operations, kind)
    (judged,) = judgement.keys
    assert judged.contradiction is not None
    assert judged.contradiction.operation.end == line
    assert list(report_lines(judgement))


def test_what_is_said_of_a_stale_read() -> None:
    text = "0 write.x 1\n0 ok\n2 write.x 2\n0 write.x 3\n0 ok\n1 read.x\n1 ok 1\n3 write.x 4\n3 ok"
    judgement = linearizable(written(text), find_model("register"))
    assert summary_line(judgement, judgement.verdict, "linearizable", "register").startswith(
        "not linearizable: 5 operations on 1 register, 1 with unknown outcome; "
    )
    assert list(report_lines(judgement)) == [
        'key "x": no order of the operations explains all answers',
        "  no valid order exists up to line 7; one exists up to the previous answer",
        "  this answer does not fit:",
        "    process 1: read -> 1  (lines 6-7)",
        "  other operations that could have taken effect before it:",
        "    process 2: write 2 -> outcome unknown  (line 3)",
        "  a valid order up to there leaves the state 2:",
        "    process 0: write 1 -> ok  (lines 1-2)",
        "    process 0: write 3 -> ok  (lines 4-5)",
        "    process 2: write 2 -> outcome unknown  (line 3)",
        "  a valid order up to there leaves the state 3:",
        "    process 0: write 1 -> ok  (lines 1-2)",
        "    process 0: write 3 -> ok  (lines 4-5)",
    ]


def test_all_that_was_under_way_is_shown() -> None:
    text = "0 write 1\n0 ok\n2 write 2\n3 write 4\n1 read\n1 ok 7\n3 ok"
    lines = list(report_lines(linearizable(written(text), find_model("register"))))
    begin = lines.index("  other operations that could have taken effect before it:")
    assert lines[begin + 1 : begin + 3] == [
        "    process 2: write 2 -> outcome unknown  (line 3)",
        "    process 3: write 4 -> ok  (lines 4-7)",
    ]


def test_the_states_before_a_wrong_list_are_shown() -> None:
    wrong = written(BAD["two readers disagree about the order"][1])
    lines = report_lines(linearizable(wrong, find_model("list")))
    assert any("a valid order up to there leaves the state [" in line for line in lines)


def test_a_long_report_says_how_much_it_leaves_out() -> None:
    text = "".join(f"0 write {n}\n0 ok\n" for n in range(8))
    text += "".join(f"{n} cas [7, {n}]\n" for n in range(10, 23)) + "1 read\n1 ok 'wrong'"
    judgement = linearizable(written(text), find_model("register"))
    lines = list(report_lines(judgement))
    assert lines[16:20] == [
        "    process 21: cas [7, 21] -> outcome unknown  (line 28)",
        "    and 1 more",
        "  a valid order up to there leaves the state 10:",
        "    ... (3 earlier operations)",
    ]
    assert len(lines) == 18 + 3 * 8  # three orders, and six operations of each


def test_a_refusal_is_not_shown_as_a_success() -> None:
    """Python takes false for 0."""
    lines = report_lines(linearizable(written("1 acquire 0\n1 ok false"), find_model("lock")))
    assert list(lines)[3:] == [
        "    process 1: acquire 0 -> false  (lines 1-2)",
        "  other operations that could have taken effect before it:",
        "    none",
        "  a valid order up to there leaves the state free:",
    ]


def test_the_judgement_as_data() -> None:
    text = "0 add.x 1\n0 ok 1\n1 add.x 0\n0 read.x\n0 ok 2\n0 read.y\n0 ok 0\n2 add.y 1\n2 fail"
    judgement = replace(linearizable(written(text), find_model("counter")), seconds=0.12345)
    first = {"process": 0, "f": "add", "value": 1, "answer": 1, "outcome": "ok", "lines": [1, 2]}
    lost = {"process": 1, "f": "add", "value": 0, "answer": None, "outcome": "open", "lines": [3]}
    wrong = {**first, "f": "read", "value": None, "answer": 2, "lines": [4, 5]}
    ends = [{"state": "1", "placed": 1, "last": [first]}]
    trouble = {"line": 5, "operation": wrong, "beside": [lost], "dead_ends": ends}
    assert judgement_as_json(judgement, "linearizable", "counter") == {
        "property": "linearizable", "model": "counter", "verdict": "no",
        "operations": 4, "open": 1, "states": 1, "seconds": 0.123,
        "keys": [
            {"key": "x", "verdict": "no", "operations": 3, "open": 1, "trouble": trouble},
            {"key": "y", "verdict": "yes", "operations": 1, "open": 0},
        ],
    }  # fmt: skip


def test_of_a_long_value_the_beginning_and_the_end_are_shown() -> None:
    text = f"0 write '{'a' * 50}{'b' * 50}'\n0 ok\n1 read\n1 ok 1"
    lines = list(report_lines(linearizable(written(text), find_model("register"))))
    assert lines[0] == "no order of the operations explains all answers"  # there are no keys
    short = f'"{"a" * 14} ... {"b" * 29}"'
    assert lines[-1] == f"    process 0: write {short} -> ok  (lines 1-2)"


def test_each_key_is_judged_by_itself() -> None:
    text = "0 write.x 1\n0 ok\n0 write.y 2\n0 ok\n1 read.x\n1 ok 1\n1 read.y\n1 ok 1"
    judgement = linearizable(written(text), find_model("register"))
    assert [(one.key, one.verdict) for one in judgement.keys] == [("x", "yes"), ("y", "no")]
    assert judgement.verdict == "no"
    text = "0 write.x 1\n0 ok\n0 read.y\n1 read.x\n1 ok 7\n0 ok 7"
    lines = list(report_lines(linearizable(written(text), find_model("register"))))
    assert lines[0] == 'key "x": no order of the operations explains all answers'
    assert lines[-1] == 'key "y": no valid order exists either, from line 6 on'


def test_a_number_and_its_text_are_two_keys() -> None:
    lines = (
        '{"process": 0, "type": "invoke", "f": "write", "key": 1, "value": 5}',
        '{"process": 0, "type": "ok", "f": "write", "key": 1, "value": 5}',
        '{"process": 0, "type": "invoke", "f": "read", "key": "1", "value": null}',
        '{"process": 0, "type": "ok", "f": "read", "key": "1", "value": null}',
    )
    judgement = linearizable(parse_history(lines), find_model("register"))
    assert [(one.key, one.verdict) for one in judgement.keys] == [(1, "yes"), ("1", "yes")]


@pytest.mark.parametrize("judge", [linearizable, check_sequential_consistency])
def test_the_order_that_is_found_explains_all(judge: Callable[..., HistoryJudgement]) -> None:
    events = simulated("register", random.Random(1), 200, 5)
    if judge is check_sequential_consistency:
        events = late(events, random.Random(1))
        assert linearizable(history_of(events), find_model("register")).verdict == "no"
    history = history_of(events)
    (judged,) = judge(history, find_model("register")).keys
    state: object = find_model("register").first(None)
    for one in judged.order:
        effect = find_model("register").operation_effect(one)
        assert effect is not None
        state = effect.after(state)
        assert state is not None
    completed = [one for one in history.operations if one.outcome == "ok"]
    assert {one.begin for one in completed} <= {one.begin for one in judged.order}


@pytest.mark.slow
def test_a_limit_is_unknown_never_a_pass() -> None:
    """There are many concurrent writes, and reads of values that nobody wrote."""
    text = "".join(f"{n} write {n}\n" for n in range(12))
    text += "".join(f"{n} ok\n" for n in range(12)) + "0 read\n0 ok 77"
    history = written(text)
    for limits in ({"states": 100}, {"seconds": 0.0}):
        judgement = linearizable(history, find_model("register"), **limits)  # type: ignore[arg-type]
        assert judgement.verdict == "unknown"
        assert "limit" in next(report_lines(judgement))
        assert (
            check_sequential_consistency(history, find_model("register"), **limits).verdict
            == "unknown"
        )  # type: ignore[arg-type]
    assert linearizable(history, find_model("register")).verdict == "no"


@pytest.mark.parametrize("judge", [linearizable, check_sequential_consistency])
@pytest.mark.parametrize(
    ("kind", "text"),
    [
        ("set", "0 add 1\n1 add 2\n2 add 3\n0 ok\n1 ok\n2 ok\n0 read\n0 ok [7]"),
        ("list", BAD["two readers disagree about the order"][1]),
    ],
)
def test_a_limit_may_end_the_search_anywhere(
    judge: Callable[..., HistoryJudgement], kind: str, text: str
) -> None:
    """The search for a good explanation has the same limit, and may end without one."""
    verdicts = []
    for states in range(60):
        judgement = judge(written(text), find_model(kind), states=states)
        verdicts.append(judgement.verdict)
        assert judgement.states <= states + 3
        assert list(report_lines(judgement))
    assert verdicts == sorted(verdicts, reverse=True)
    assert set(verdicts) == {"unknown", "no"}


def test_concurrent_reads_need_no_search() -> None:
    """There are 2^30 ways to place some of them first."""
    text = "".join(f"{n} read\n" for n in range(30)) + "".join(f"{n} ok null\n" for n in range(30))
    judgement = linearizable(written(text + "0 read\n0 ok 7"), find_model("register"))
    assert judgement.verdict == "no"
    assert judgement.states < 100


def test_an_operation_that_the_model_does_not_have() -> None:
    with pytest.raises(
        InvalidOperation, match="line 1: a lock has no operation 'write'; it has: ac"
    ):
        linearizable(written("0 write 1\n0 ok"), find_model("lock"))
    with pytest.raises(
        InvalidOperation, match="lines 1-2: cas of a register cannot have the value 1"
    ):
        linearizable(written("0 cas 1\n0 ok"), find_model("register"))


@pytest.mark.parametrize(
    ("kind", "text"),
    [
        ("register", "0 cas 'ab'\n0 ok true"),
        ("register", "0 cas {'a': 1, 'b': 2}\n0 ok true"),
        ("register", "0 cas [null, 2]\n0 ok 7"),
        ("once", "0 claim 'ada'\n0 ok true\n1 claim 'bob'\n1 ok 'ada'"),
        ("once", "0 claim null\n0 ok true"),
        ("lock", "0 acquire 'ada'\n0 ok 'bob'"),
        ("lock", "0 release 'ada'\n0 ok 3"),
        ("list", "0 append 1\n0 ok 1"),
        ("list", "0 append 'a'\n0 ok\n0 read\n0 ok 'a'"),
        ("counter", "0 add 1e300\n0 ok"),
    ],
)
def test_a_value_or_an_answer_that_makes_no_sense_is_refused(kind: str, text: str) -> None:
    """Such an answer must neither count as a yes nor be ignored."""
    with pytest.raises(InvalidOperation, match=r"lines \d-\d: \w+ of a \w+ cannot have the value"):
        linearizable(written(text), find_model(kind))


# ----------------------------------------------------------------- sequential consistency


def test_a_stale_read_of_another_process_is_sequentially_consistent() -> None:
    history = written(BAD["a stale read"][1])
    assert check_sequential_consistency(history, find_model("register")).verdict == "yes"
    assert linearizable(history, find_model("register")).verdict == "no"


def test_its_own_write_a_process_must_see() -> None:
    """The report blames the read, although the search already refuses the write before it."""
    text = "0 write.x 1\n0 ok\n0 write.y 2\n0 ok\n0 read.x\n0 ok 1\n0 read.y\n0 ok null\n"
    text += "1 read.x\n1 ok 7\n2 write.x 3\n2 fail\n2 read.x"
    judgement = check_sequential_consistency(written(text), find_model("register"))
    assert [(one.key, one.operations, one.open) for one in judgement.keys] == [(None, 6, 1)]
    assert list(report_lines(judgement))[3:] == [
        "    process 0: read -> null  (lines 7-8)",
        "  other operations that could have taken effect before it:",
        "    process 0: write 2 -> ok  (lines 3-4)",
        "    process 1: read -> 7  (lines 9-10)",
        '  a valid order up to there leaves the state "x": 1; "y": null:',
        "    process 0: write 1 -> ok  (lines 1-2)",
    ]


@pytest.mark.parametrize("judge", [linearizable, check_sequential_consistency])
def test_an_object_begins_with_its_initial_value(judge: Callable[..., HistoryJudgement]) -> None:
    for kind, initial in {"register": 5, "lock": "ada", "set": [1], "list": [1, 2]}.items():
        history = written(f"0 read\n0 ok {initial!r}")
        assert judge(history, find_model(kind), initial).verdict == "yes"
        assert judge(history, find_model(kind)).verdict == "no"
    stale = written("0 write 1\n0 ok\n1 read\n1 ok 5")
    assert check_sequential_consistency(stale, find_model("register"), 5).verdict == "yes"


def test_sequential_consistency_does_not_compose() -> None:
    """Each of two registers is sequentially consistent, both together are not (Takada)."""
    text = "0 write.x 1\n0 ok\n1 write.y 1\n1 ok\n0 read.y\n0 ok null\n1 read.x\n1 ok null"
    whole = written(text)
    for key in ("x", "y"):
        part = History(tuple(one for one in whole.operations if one.key == key))
        assert check_sequential_consistency(part, find_model("register")).verdict == "yes"
    assert check_sequential_consistency(whole, find_model("register")).verdict == "no"


@pytest.mark.parametrize("first", ["null", "1"])
def test_a_value_may_come_back(first: str) -> None:
    """Process 1 reads a value, then another one, and then the first one again."""
    text = f"0 write {first}\n0 ok\n" if first != "null" else ""
    text += f"0 write 2\n0 ok\n2 write {first}\n2 ok\n"
    text += "".join(f"1 read\n1 ok {value}\n" for value in (first, 2, first, first))
    assert linearizable(written(text), find_model("register")).verdict == "no"
    assert check_sequential_consistency(written(text), find_model("register")).verdict == "yes"


# ----------------------------------------------------------------- at random

KINDS = st.sampled_from(sorted(MODELS))
SEEDS = st.integers(0, 1 << 32)


@pytest.mark.slow
@given(KINDS, SEEDS, st.integers(1, 60), st.integers(1, 6))
@settings(max_examples=150, deadline=None)
def test_what_one_place_does_is_linearizable(
    kind: str, seed: int, operations: int, clients: int
) -> None:
    events = simulated(kind, random.Random(seed), operations, clients, ("x", "y"))
    judgement = linearizable(history_of(events), find_model(kind), INITIAL.get(kind))
    assert judgement.verdict == "yes"


INITIAL: dict[str, object] = {"text": "", "counter": 0}


def mutated(events: list[HistoryEvent], chance: random.Random) -> list[HistoryEvent]:
    """Exchange two answers, or move an event."""
    changed = list(events)
    answers = [place for place, one in enumerate(changed) if one.type == "ok"]
    if len(answers) > 1 and chance.random() < 0.8:
        place, other = chance.choice(answers), chance.choice(answers)
        if changed[place].f == changed[other].f:
            changed[place] = replace(changed[place], value=changed[other].value)
    elif len(changed) > 1:
        place = chance.randrange(len(changed) - 1)
        first, second = changed[place], changed[place + 1]
        if first.process != second.process:
            changed[place], changed[place + 1] = second, first
    return changed


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize("kind", MODELS)
def test_a_model_accepts_only_what_its_object_answers(kind: str) -> None:
    """One process does the operations, so the model alone decides."""
    chance = random.Random(kind)
    for _ in range(40):
        state, text = FIRST[kind], ""
        for _ in range(5):
            f, value = asked(kind, chance)
            other = done(kind, FIRST[kind], f, value)[1]
            state, answer = done(kind, state, f, value)
            text += f"0 {f} {value!r}\n0 ok "
            for said in (answer, not answer if isinstance(answer, bool) else other):
                verdict = linearizable(written(text + repr(said)), find_model(kind)).verdict
                assert verdict == ("yes" if said == answer else "no"), text + repr(said)
            text += f"{answer!r}\n"


def doubtful(kind: str, keys: Sequence[str]) -> Iterator[History]:
    """Yield short histories.  Many of them are barely right or barely wrong."""
    chance = random.Random(kind)
    for number in range(300 if kind == "register" else 60):
        events = simulated(kind, chance, chance.randint(3, 6), chance.randint(2, 3), keys, 0.25)
        for _ in range(chance.randrange(4)):
            events = mutated(events, chance)
        yield history_of(late(events, chance) if number % 2 else events)


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize("kind", MODELS)
def test_it_agrees_with_every_permutation(kind: str) -> None:
    model, verdicts = find_model(kind), set()
    for history in doubtful(kind, ["x"]):
        (found,) = linearizable(history, model).keys
        verdicts.add(found.verdict)
        assert (found.verdict == "yes") == brute_force(history.operations, kind), history
        if found.contradiction is not None:  # no shorter beginning is wrong
            last = found.contradiction.operation.end or 0
            assert brute_force(before(history, last), kind), history
            assert not brute_force(before(history, last + 1), kind), history
    assert verdicts == {"yes", "no"}


@pytest.mark.parametrize("kind", MODELS)
def test_sequential_agrees_with_every_permutation(kind: str) -> None:
    model = find_model(kind)
    for history in doubtful(kind, ["x", "x", "x", "y"]):
        found = check_sequential_consistency(history, model).verdict
        assert (found == "yes") == brute_force_sequential(history.operations, kind), history


@pytest.mark.slow
@given(SEEDS, st.integers(1, 25), st.integers(1, 4))
@settings(max_examples=100, deadline=None)
def test_who_is_late_is_sequentially_consistent_all_the_same(
    seed: int, operations: int, clients: int
) -> None:
    """One object does the operations, but each process has a clock of its own."""
    chance = random.Random(seed)
    events = late(simulated("register", chance, operations, clients, ("x", "y")), chance)
    assert check_sequential_consistency(history_of(events), find_model("register")).verdict == "yes"


def late(events: list[HistoryEvent], chance: random.Random) -> list[HistoryEvent]:
    """Delay processes, each by itself."""
    lanes: dict[int, list[HistoryEvent]] = {}
    for one in events:
        lanes.setdefault(one.process, []).append(one)
    mixed = []
    while lanes:
        process = chance.choice(list(lanes))
        mixed.append(lanes[process].pop(0))
        if not lanes[process]:
            del lanes[process]
    return mixed


# ----------------------------------------------------------------- speed


@pytest.mark.slow
def test_thousands_of_operations_take_seconds() -> None:
    for kind in MODELS:
        keys = [f"k{n}" for n in range(10)]
        events = simulated(kind, random.Random(kind), 3_000, 10, keys, unknown=0.002)
        started = time.process_time()
        judgement = linearizable(history_of(events), find_model(kind), INITIAL.get(kind))
        assert judgement.verdict == "yes"
        assert time.process_time() - started < 6, kind
