"""An index on the result of a function calls it once for each row, and changes no outcome."""

import pytest

from bloomish import Key, Program, compile, function, input, output, table, variables
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from tests.runtime.evaluate.test_agreement import needs_engine

pytestmark = needs_engine

CALLED = []
ROWS = [(n, 0, f"the text with the number {n}") for n in range(200)]
key, owner, text, wanted = variables("key owner text wanted")


@function
def shouted(text: str) -> str:
    CALLED.append(text)
    if text == "fails":
        raise ValueError("no such text")
    if text.startswith("faults"):
        raise OSError("no such file")
    return text.upper()


class Texts(Program):
    put, drop = (input(key=int, owner=int, text=str) for _ in "12")
    ask = input(owner=int, wanted=str)
    texts = table(key=Key(int), owner=int, text=str)
    found = output(key=int)
    texts < +put
    texts < -drop
    found(key) <= ask(owner, wanted) & texts(key, owner, text) & (key >= 0) & (
        shouted(text) == wanted
    )


def holding(rows):
    made = compile(Texts)
    node = make_evaluator(made.program, made.externals, which="engine")
    node.insert("put", rows)
    node.tick()
    CALLED.clear()
    return node


def answer(node, number, owner=0):
    node.insert("ask", [(owner, f"THE TEXT WITH THE NUMBER {number}")])
    node.tick()
    return node.contents("found")


def test_the_function_runs_once_for_each_row_that_passes_its_own_tests():
    node = holding([*ROWS, (-1, 0, "is left out")])
    for number in range(10):
        assert answer(node, number) == [(number,)]
        node.save_memory(0, True)  # frees the results of the function
    assert len(CALLED) == len(ROWS) + 10 and "is left out" not in CALLED


def test_the_index_follows_rows_that_come_and_go():
    node = holding(ROWS)
    assert answer(node, 7) == [(7,)]
    node.insert("drop", ROWS[:150])  # so many that the engine numbers the others anew
    node.insert("put", [(900, *ROWS[7][1:])])
    node.tick()
    assert [answer(node, number) for number in (7, 8, 160)] == [[(900,)], [], [(160,)]]


def test_a_row_for_which_the_function_fails_counts_only_if_the_other_literals_match():
    node = holding([*ROWS, *((-n - 1, 1, "other") for n in range(99)), (900, 1, "fails")])
    assert answer(node, 7) == [(7,)]
    with pytest.raises(TickFailed, match="no such text"):
        answer(node, 7, owner=1)


def test_a_fault_of_the_machine_ends_the_index_and_not_the_call():
    node = holding([*((900 + n, 1, f"faults {n}") for n in range(9)), *ROWS])
    assert [answer(node, number) for number in (7, 8)] == [[(7,)], [(8,)]]
    assert sum(one.startswith("faults") for one in CALLED) == 1
