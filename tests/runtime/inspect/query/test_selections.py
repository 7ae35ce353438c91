"""Both evaluators select the rows that plain Python selects."""

import operator
import random

import pytest

from bloomish import Key, Max, Program, input, output, table, variables
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.evaluate.row_selection import Comparison, Selection, SelectionTooBig

n, name, price, top = variables("n name price top")
OPERATORS = {
    "==": operator.eq, "!=": operator.ne, "<": operator.lt,
    "<=": operator.le, ">": operator.gt, ">=": operator.ge,
}  # fmt: skip


# fmt: off
class Items(Program):
    put = input(n=int, name=str, price=float)
    drop = input(name=str)
    noise = input(name=str)
    items = table(n=Key(int), name=str, price=float)
    best = table(name=Key(str), top=Max(int))
    dropped = output(n=int)

    items(n, name, price) <= put(n, name, price)
    items(n, name, price) <- drop(name) & items(n, name, price)  # makes an index on `name`
    dropped(n) <= drop(name) & items(n, name, price)
    best(name, None) <= drop(name) & (name == "z")
    best(name, n) <= put(n, name, price) & (n > 100)
# fmt: on


def drawn(dice):
    names = ["a", "b", "é", *(f"a rather long name {number}" for number in range(9))]
    number = dice.choice([dice.randrange(-2000, 2000), 2**62 + dice.randrange(9)])
    return (number, dice.choice(names), dice.randrange(-30, 30) / 10)


def found(steps):
    return sorted(row for step in steps for row in step)


@pytest.mark.slow
def test_random_selections(make):
    dice, node = random.Random(1), make(Items)
    rows = {row[0]: row for row in (drawn(dice) for _ in range(3000))}
    node.insert("put", list(rows.values()))
    node.tick()
    node.insert("drop", [("b",)])
    node.tick()
    node.tick()
    left, sizes = sorted(row for row in rows.values() if row[1] != "b"), set()
    for _ in range(200):
        like = dice.choice([drawn(dice), dice.choice(left)])
        columns = [dice.randrange(3) for _ in range(dice.randrange(4))]
        tests = [Comparison(c, dice.choice([*OPERATORS, "==", "=="]), like[c]) for c in columns]
        limit = dice.choice([None, None, 0, 1, 7, 600])
        wanted = [row for row in left if all(OPERATORS[op](row[c], v) for c, op, v in tests)]
        (steps,) = node.select([Selection("items", tuple(tests), limit)])
        assert found(steps) == wanted[:limit], (tests, limit)
        sizes.add(len(wanted))
    assert {0, 1, len(left)} <= sizes


@pytest.mark.parametrize(
    ("op", "value", "names"),
    [("<", 500, ["a"]), (">=", None, []), ("==", None, ["z"]), ("!=", 200, ["z"])],
)
def test_none_is_neither_less_nor_greater(make, op, value, names):
    node = make(Items)
    node.insert("put", [(200, "a", 0.0)])
    node.insert("drop", [("z",)])
    node.tick()
    (steps,) = node.select([Selection("best", (Comparison(1, op, value),))])
    assert [row[0] for row in found(steps)] == names


@pytest.mark.slow
def test_later_ticks_change_no_selection(make):
    node, rows = make(Items), [(number, f"the long name {number}", 0.1) for number in range(9)]
    node.insert("put", rows)
    node.tick()
    (steps,) = node.select([Selection("items", (Comparison(1, ">", "the long name 3 of no row"),))])
    node.insert("drop", [(row[1],) for row in rows])
    for turn in range(12 if node.name == "engine" else 2):  # the engine frees unused values
        node.tick()
        node.insert("noise", [(f"another long name {turn} {n}",) for n in range(20_000)])
    assert node.contents("items") == []
    assert found(steps) == rows[4:]


@pytest.mark.parametrize("then", ["changes", "compaction", "restore", "end"])
def test_a_whole_table_stays_as_it_was_when_it_was_selected(make, then):
    node, rows = make(Items), [(number, f"the long name {number}", 0.1) for number in range(9)]
    empty = node.snapshot()

    def change(added, dropped):
        node.insert("put", added)
        node.insert("drop", [(row[1],) for row in dropped])
        for _ in range(3):
            node.tick()
            node.save_memory(0, True)  # frees the values that no row has any more

    change(rows, rows[:1])
    (steps,) = node.select([Selection("items")])
    change([(20, "a name that comes later", 0.2)], rows[1:2])
    if then == "end":
        node.keep_only(set())
    elif then != "changes":
        node.restore(empty) if then == "restore" else change([], rows)
        change([(30 + number, f"another long name {number}", 0.3) for number in range(9)], [])
    assert found(steps) == rows[1:]


def test_the_selections_of_a_request_share_their_work(make, monkeypatch):
    node = make(Items)
    node.insert("put", [(number, str(number % 50), 0.0) for number in range(1000)])
    node.tick()
    whole = Selection("items")
    monkeypatch.setattr("bloomish.runtime.evaluate.native_evaluator.WORK", 15_000)
    monkeypatch.setattr("bloomish.runtime.evaluate.reference.evaluator.WORK", 16_000)
    assert len(found(*node.select([whole]))) == 1000
    with pytest.raises(SelectionTooBig):
        node.select([whole, Selection("best")])


@pytest.mark.skipif(not is_engine_built(), reason="only the engine uses indexes")
@pytest.mark.parametrize("make", ["engine"], indirect=True)
def test_the_key_an_index_and_a_limit_save_work(make, monkeypatch):
    node = make(Items)
    node.insert("put", [(number, str(number % 50), 0.0) for number in range(1000)])
    node.tick()
    node.insert("drop", [("nothing",)])
    node.tick()
    monkeypatch.setattr("bloomish.runtime.evaluate.native_evaluator.WORK", 500)
    assert found(*node.select([Selection("items", (Comparison(0, "==", 7),))])) == [(7, "7", 0.0)]
    assert len(found(*node.select([Selection("items", (Comparison(1, "==", "7"),))]))) == 20
    assert len(found(*node.select([Selection("items", (), 5)]))) == 5
    with pytest.raises(SelectionTooBig):
        node.select([Selection("items", (Comparison(2, "==", 1.0),), 5)])
