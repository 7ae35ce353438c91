"""How commands are arranged in turns: by rules of their own, and the same in both evaluators."""

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloomish import Any as AnyValue
from bloomish import Program, input, scratch, variables
from bloomish.notation.program import compile
from bloomish.programs.log.rounds import LARGEST, batched, batched_by_sender
from bloomish.runtime.evaluate.native_evaluator import NativeEvaluator
from bloomish.runtime.evaluate.reference.evaluator import ReferenceEvaluator

Queue = tuple[tuple[Any, Any], ...]

queue, slot = variables("queue slot")


class Batching(Program):
    asked = input(queue=AnyValue, slot=int)
    batch = scratch(batch=AnyValue, by_sender=AnyValue)

    batch(batched(queue, slot), batched_by_sender(queue, slot)) <= asked(queue, slot)


def arranged(queue: Queue, slot: int = 0) -> list[list[Any]]:
    """Return the turns of a queue."""
    count, turns, _ = batched(tuple(sorted(queue)), slot)
    assert [number for number, _ in turns] == list(range(count))
    return [list(commands) for _, commands in turns]


def test_commands_with_different_keys_share_a_turn() -> None:
    queue = (("a", (1,)), ("b", (2,)), ("c", (1,)), ("d", (3,)), ("e", (1,)))
    assert arranged(queue) == [["a", "b", "d"], ["c"], ["e"]]


def test_a_command_waits_for_all_its_keys() -> None:
    queue = (("a", (1,)), ("b", (1,)), ("b", (2,)), ("c", (2, 4)), ("d", (3,)))
    assert arranged(queue) == [["a", "d"], ["b"], ["c"]]


def test_a_command_that_may_touch_anything_is_alone() -> None:
    queue = (("a", (1,)), ("b", ()), ("c", (2,)), ("d", ()))
    assert arranged(queue) == [["a"], ["b"], ["c"], ["d"]]


def test_what_does_not_fit_is_left_and_other_slots_begin_elsewhere() -> None:
    large = "x" * (LARGEST // 2)
    queue = tuple(((n, large), (n,)) for n in range(9))
    batches = [batched(queue, slot) for slot in range(9)]
    taken = [{command for _, turn in turns for command in turn} for _, turns, _ in batches]
    assert [len(commands) for commands in taken] == [1] * 9
    for commands, (_, _, left) in zip(taken, batches, strict=True):
        assert {command for command, _ in left} | commands == {command for command, _ in queue}
    assert len(set().union(*taken)) >= 3


def test_a_senders_later_command_never_gets_an_earlier_turn() -> None:
    a1, a2, a3, b1 = ("a", 1), ("a", 2), ("a", 3), ("b", 1)
    queue = ((a1, ("k",)), (a2, ("k",)), (a3, ("l",)), (b1, ("m",)))
    assert batched_by_sender(queue, 0) == (2, ((0, (a1, b1)), (1, (a2, a3))), ())


def test_a_full_batch_begins_with_the_first_command_of_each_sender_in_turn() -> None:
    large = "x" * (LARGEST // 2)
    numbered = [("a", 1), ("a", 2), ("a", 3), ("a", 4), ("b", 1), ("c", 1), ("c", 2)]
    queue = tuple(((*command, large), ()) for command in numbered)
    turns = [batched_by_sender(queue, slot)[1] for slot in range(3)]
    assert [command[:2] for ((_, (command,)),) in turns] == [("a", 1), ("b", 1), ("c", 1)]


keys = st.one_of(st.integers(0, 3), st.just(1.0), st.booleans(), st.tuples(st.integers(0, 1)))
queues = st.dictionaries(st.integers(0, 9), st.sets(keys), min_size=1)


@pytest.mark.slow
@given(queues, st.integers(0, 9))
def test_no_turn_has_two_commands_with_a_common_key(all_keys: dict[int, set[Any]], n: int) -> None:
    queue = tuple((command, tuple(all_keys[command])) for command in sorted(all_keys))
    turns = [turn for _, turn in batched(queue, n)[1]]
    assert sorted(command for turn in turns for command in turn) == sorted(all_keys)
    place = {command: number for number, turn in enumerate(turns) for command in turn}
    for one in all_keys:
        for other in all_keys:
            alone = not (all_keys[one] and all_keys[other])
            if one < other and (alone or all_keys[one] & all_keys[other]):
                assert place[one] < place[other]


@pytest.mark.slow
@pytest.mark.parametrize("large", [False, True])
@given(queues, st.integers(0, 9))
def test_the_engine_arranges_them_in_the_same_way(
    large: bool, all_keys: dict[int, set[Any]], n: int
) -> None:
    text = "x" * (LARGEST // 3) if large else ""
    senders = [0, 0, "a", "a", "a", "b", "c", "c", "c", "c"]
    queue = tuple(
        ((senders[c], c, text), tuple(sorted(all_keys[c], key=repr))) for c in sorted(all_keys)
    )
    made = compile(Batching)
    results = []
    evaluators: list[Callable[..., Any]] = [NativeEvaluator, ReferenceEvaluator]
    for make in evaluators:
        evaluator = make(made.program, made.externals)
        evaluator.insert("asked", [(queue, n)])
        evaluator.tick()
        results.append(evaluator.contents("batch"))
    assert results[0] == results[1] != []
