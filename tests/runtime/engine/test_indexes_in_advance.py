"""Large tables get their indexes before a rule reads them, and that changes no result."""

import time

import pytest

from bloomish import (
    Key,
    Program,
    _,
    argmax,
    compile,
    function,
    input,
    min_,
    notin,
    output,
    scratch,
    sum_,
    table,
    variables,
)
from bloomish.runtime.evaluate import local_fault_classification
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.local_fault_classification import NOTE_BYTES, FunctionMonitor
from bloomish.runtime.evaluate.plan import plan_types
from tests.runtime.evaluate import playing
from tests.runtime.evaluate.randomprograms import Features, case
from tests.runtime.evaluate.test_agreement import agree, needs_engine

pytestmark = needs_engine

LARGE = 600
CALLED = []
ACTIONS = {}
at, end, key, owner, start, text, wanted = variables("at end key owner start text wanted")


@function
def doubled(number: int) -> int:
    CALLED.append(number)
    ACTIONS.get("each", abs)(number)
    return 2 * number


# fmt: off
class Notes(Program):
    put = input(key=int, owner=int, at=int, text=str)
    notes = table(key=Key(int), owner=int, at=int, text=str, durable=True)
    notes <+- put
    oldest = scratch(owner=Key(int), at=int)
    oldest(owner, min_(at)) <= notes(_, owner, at, _)
    times = scratch(at=int)
    times(at) <= notes(_, _, at, _)

    between = input(start=int, end=int)
    named = input(text=str)
    halved = input(at=int)
    found = output(key=int)
    found(key) <= between(start, end) & notes(key, _, at, _) & (start <= at) & (at < end)
    found(key) <= named(wanted) & notes(key, _, _, text) & (text.lower() == wanted)
    found(key) <= halved(start) & notes(key, 0, at, _) & (doubled(at) == start)

    add_up = input(owner=int)
    total, twice = (output(owner=int, at=int) for _ in "12")
    total(owner, sum_(at)) <= add_up(owner) & notes(_, owner, at, _)
    add_twice = input(owner=int)
    twice(owner, sum_(doubled(at))) <= add_twice(owner) & notes(_, owner, at, _)
    newest = input(owner=int)
    found(argmax(key, by=at)) <= newest(owner) & notes(key, owner, at, _)
    urgent = input(owner=int)
    found(argmax(key, by=at)) <= urgent(owner) & notes(key, owner, at, "urgent")
    unused = input(text=str)
    found(0) <= unused(text) & notin(notes(_, 1, 1, text))
# fmt: on


def notes(keys, shift=0):
    return [(number, number % 3, number + shift, f"Note {number}") for number in keys]


def started(rows, for_views=True, note=None):
    made = compile(Notes)
    node = make_evaluator(made.program, made.externals, which="engine")
    if note:
        node.stopwatch.run_in_advance = FunctionMonitor(1.0, note).run_in_advance
    node.load({"notes": rows})
    node.index_in_advance(LARGE, for_views)
    CALLED.clear()
    node.tick()
    return node


def put(node, rows):
    node.insert("put", rows)
    node.tick()
    node.tick()


def answer(node, question, *row, shown="found"):
    """Return the answer to a question, and how many rows the rules have read for it."""
    before = node.visited().total()
    node.insert(question, [row])
    node.tick()
    return node.contents(shown), node.visited().total() - before


def require_no_index_is_built(node):
    built = node.engine.built_indexes()
    assert answer(node, "between", 5, 7)[0] == [(5,), (6,)]
    assert answer(node, "named", "note 8")[0] == [(8,)]
    put(node, notes([0], shift=9_000))  # the oldest note of its owner
    assert (0, 3) in node.contents("oldest")
    assert built and node.engine.built_indexes() == built


def test_the_first_tick_after_a_restart_builds_the_indexes_of_events_and_of_views():
    require_no_index_is_built(started(notes(range(LARGE))))


def test_a_table_gets_its_indexes_when_it_has_grown_large():
    node = started(notes(range(50)))
    assert node.engine.built_indexes() == []
    for first in range(50, LARGE + 100, 100):
        put(node, notes(range(first, first + 100)))
    require_no_index_is_built(node)


def test_without_views_only_the_indexes_of_events_are_built():
    node = started(notes(range(LARGE)), for_views=False)
    assert ("notes", [], True) in node.engine.built_indexes()
    assert ("notes", [2], False) not in node.engine.built_indexes()
    assert ("notes", [2], False) in started(notes(range(LARGE))).engine.built_indexes()


def test_the_first_total_is_one_lookup_and_follows_the_writes():
    node = started(notes(range(LARGE)))
    put(node, notes([1], shift=1_000))
    rows, read = answer(node, "add_up", 1, shown="total")
    assert rows == [(1, sum(range(1, LARGE, 3)) + 1_000)] and read < 5


@pytest.mark.parametrize("stored", [LARGE, 0])
def test_no_first_write_reads_a_large_group(stored):
    node = started(notes(range(stored)))
    for first in range(stored, LARGE + 100 * (not stored), 50):
        put(node, notes(range(first, first + 50)))
    before = node.visited().total()
    put(node, notes([0], shift=9_000))  # the oldest note of its owner becomes the newest
    assert node.visited().total() - before < 30
    assert (0, 3) in node.contents("oldest") and answer(node, "newest", 0)[0] == [(0,)]


def test_totals_are_kept_while_they_are_empty():
    node = started([(number, 1, number, "done") for number in range(LARGE)])
    for _turn in range(2):
        put(node, [(number, 1, number, "urgent") for number in range(100)])
        rows, read = answer(node, "urgent", 1)
        assert rows == [(99,)] and read < 5
        put(node, [(number, 1, number, "done") for number in range(100)])
        assert answer(node, "urgent", 1)[0] == []


def test_a_total_that_overflows_fails_only_the_tick_that_asks_for_it():
    node = started([*notes(range(LARGE)), *((-n, 7, 2**62, "") for n in (1, 2))])
    assert answer(node, "add_up", 0, shown="total")[0] == [(0, sum(range(0, LARGE, 3)))]
    with pytest.raises(TickFailed, match="overflow"):
        answer(node, "add_up", 7)


def require_no_row_is_ranked(node):
    CALLED.clear()
    assert answer(node, "halved", 12)[0] == [(6,)] and CALLED == [6]


def test_an_index_on_a_function_of_the_user_is_built_in_advance():
    require_no_row_is_ranked(started(notes(range(LARGE // 4))))


def test_a_slow_function_gets_only_a_slice_of_each_later_tick(monkeypatch):
    node = started(notes(range(LARGE)))
    monkeypatch.setitem(ACTIONS, "each", lambda _: time.sleep(0.001))
    CALLED.clear()
    put(node, notes(range(LARGE, LARGE + 150)))
    assert 0 < len(CALLED) < 50
    for _turn in range(50):
        node.tick()
    require_no_row_is_ranked(node)


def test_a_function_that_hangs_in_advance_is_left_to_the_rules(monkeypatch):
    def hang(number):
        while number == 9:
            pass

    monkeypatch.setattr(local_fault_classification, "IN_ADVANCE", 0.1)
    monkeypatch.setitem(ACTIONS, "each", hang)
    node = started(notes(range(LARGE)), note=bytearray(NOTE_BYTES))
    put(node, notes(range(LARGE, 2 * LARGE)))
    assert CALLED == [0, 3, 6, 9]
    monkeypatch.delitem(ACTIONS, "each")
    assert answer(node, "halved", 18)[0] == [(9,)]
    require_no_row_is_ranked(node)


def test_a_function_that_has_ended_a_process_in_advance_does_not_end_the_next(monkeypatch):
    note, left = bytearray(NOTE_BYTES), []
    monkeypatch.setitem(ACTIONS, "each", lambda _: left.append(bytearray(note)))
    started(notes(range(LARGE)), note=note)
    node = started(notes(range(LARGE)), note=left[0])
    assert CALLED == [] and answer(node, "halved", 12)[0] == [(6,)]
    require_no_row_is_ranked(started(notes(range(LARGE)), note=left[0]))


def test_a_compaction_ranks_no_row_again():
    node = started(notes(range(LARGE)))
    for shift in range(1, 15):  # twice as many replaced rows as the table has
        put(node, notes(range(1, 300, 3), shift))
    CALLED.clear()
    assert answer(node, "halved", 1_080)[0] == [(540,)] and CALLED == [540]
    assert answer(node, "between", 15, 16)[0] == [(1,), (15,)]


@pytest.mark.slow
@pytest.mark.parametrize("few", [0, plan_types.FEW])
def test_random_programs_agree_if_every_relation_counts_as_large(few, monkeypatch):
    def eager(*given, **options):
        node = make_evaluator(*given, **options)
        node.index_in_advance(0, True)
        return node

    monkeypatch.setattr(playing, "make_evaluator", eager)
    monkeypatch.setattr(plan_types, "FEW", few)
    for seed in range(8000, 8015):
        agree(case(seed, Features(views=seed % 4 > 0)))
