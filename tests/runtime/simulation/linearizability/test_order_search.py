"""The searches for an order take short cuts without losing one, and blame the right answer."""

import random
from collections.abc import Callable

import pytest

from bloomish.runtime.simulation.linearizability.history import HistoryEvent
from bloomish.runtime.simulation.linearizability.linearizable import (
    Contradiction,
    HistoryJudgement,
    linearizable,
)
from bloomish.runtime.simulation.linearizability.models import find_model
from bloomish.runtime.simulation.linearizability.report import operation_text
from bloomish.runtime.simulation.linearizability.sequential_consistency import (
    check_sequential_consistency,
)
from tests.runtime.simulation.linearizability.histories import (
    before,
    brute_force,
    brute_force_sequential,
    history_of,
    simulated,
    written,
)

Judge = Callable[..., HistoryJudgement]
BOTH = pytest.mark.parametrize("judge", [linearizable, check_sequential_consistency])


def contradiction(judge: Judge, kind: str, text: str) -> Contradiction:
    (judged,) = judge(written(text), find_model(kind)).keys
    assert judged.contradiction is not None
    return judged.contradiction


@pytest.mark.parametrize(
    ("kind", "there", "back", "changed", "first"),
    [
        ("counter", "add 1", "add -1", "1", "0"),
        ("set", "add 1", "remove 1", "[1]", "[]"),
        ("register", "cas [null, 1]", "cas [1, null]", "1", "null"),
        ("lock", "acquire 5", "release 5", "5", "null"),
    ],
)
def test_a_late_reader_sees_a_state_go_and_come_back(
    kind: str, there: str, back: str, changed: str, first: str
) -> None:
    reads = f"1 read\n1 ok {changed}\n1 read\n1 ok {first}\n"
    for text, expected in ((reads, "yes"), (reads * 2, "no")):
        history = written(f"0 {there}\n0 ok\n0 {back}\n0 ok\n{text}")
        assert linearizable(history, find_model(kind)).verdict == "no"
        assert check_sequential_consistency(history, find_model(kind)).verdict == expected
        assert brute_force_sequential(history.operations, kind) == (expected == "yes")


# ----------------------------------------------------------------- short cuts


@BOTH
def test_orders_that_lead_to_the_same_state_go_on_as_one(judge: Judge) -> None:
    """Seven additions have 5,040 orders, but only 128 subsets."""
    text = "".join(f"{n} add {n}\n" for n in range(7)) + "".join(f"{n} ok\n" for n in range(7))
    history = written(text + "0 read\n0 ok [9]")
    assert judge(history, find_model("set"), states=500).verdict == "no"


@BOTH
def test_an_unknown_outcome_that_changes_nothing_needs_no_search(judge: Judge) -> None:
    history = written("".join(f"{n} remove {n}\n" for n in range(20)) + "20 read\n20 ok [9]")
    assert judge(history, find_model("set"), states=10).verdict == "no"


def test_the_keys_of_a_linearizable_history_are_never_searched_together() -> None:
    history = written("0 write.x 1\n0 ok\n0 write.y 1\n0 ok")
    judgement = check_sequential_consistency(history, find_model("register"))
    assert [(one.key, one.verdict) for one in judgement.keys] == [("x", "yes"), ("y", "yes")]


def test_one_stale_read_does_not_make_the_search_long() -> None:
    """All other answers came in a valid order, so the search never has to go back."""
    chance = random.Random(0)
    events = [HistoryEvent(0, 100 + n, "invoke", "write", None, 9) for n in range(3)]
    alone = simulated("register", chance, 100, 1, unknown=0)
    for invoked, answered in zip(alone[::2], alone[1::2], strict=True):
        process = chance.randrange(8)
        events += (
            HistoryEvent(0, process, one.type, one.f, None, one.value)
            for one in (invoked, answered)
        )
    events += (HistoryEvent(0, 8, "invoke", "read"), HistoryEvent(0, 8, "ok", "read"))
    history, model = history_of(events), find_model("register")
    stronger = linearizable(history, model)
    judgement = check_sequential_consistency(history, model, states=10_000)
    assert (stronger.verdict, judgement.verdict) == ("no", "yes")
    assert judgement.states - stronger.states == 101


# ----------------------------------------------------------------- blame


def test_a_limit_never_blames_an_answer_that_fits() -> None:
    text = "".join(f"0 append {n}\n0 ok\n" for n in range(3))
    history = written(text + "0 read\n0 ok [0, 1, 2]\n0 read\n0 ok [0, 1]\n0 append 3\n0 ok")
    blamed = set()
    for states in range(25):
        (judged,) = linearizable(history, find_model("list"), states=states).keys
        if judged.contradiction is not None:
            blamed.add(judged.contradiction.operation.end or 0)
    assert min(blamed) == 10
    assert brute_force(before(history, 10), "list") and not brute_force(before(history, 11), "list")


@pytest.mark.parametrize("kind", ["register", "lock"])
def test_a_read_without_an_answer_is_no_part_of_an_explanation(kind: str) -> None:
    assert contradiction(linearizable, kind, "0 read\n1 read\n1 ok 7").concurrent == ()


def test_an_answer_that_repeats_the_value_is_shown_as_a_success() -> None:
    blamed = contradiction(linearizable, "register", "0 cas [1, 2]\n0 ok [1, 2]").operation
    assert "cas [1, 2] -> ok" in operation_text(blamed)


@pytest.mark.parametrize(
    ("text", "line", "others"),
    [
        ("0 read\n0 ok 7\n0 read\n0 ok null", 2, []),
        ("0 read\n1 read\n1 ok 7\n0 ok 8", 3, [4]),
        ("0 write.y 2\n0 ok\n0 read.x\n0 ok null\n0 read.y\n0 ok null", 6, [2]),
    ],
    ids=["not a later read that fits", "the earliest answer", "the read of the written key"],
)
def test_which_answer_is_not_sequentially_consistent(
    text: str, line: int, others: list[int]
) -> None:
    found = contradiction(check_sequential_consistency, "register", text)
    assert (found.operation.end, [one.end for one in found.concurrent]) == (line, others)
