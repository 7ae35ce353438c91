"""Unused values are freed, snapshots share state, and failures leave nothing behind."""

import pytest

from bloomish import (
    Address,
    Key,
    Program,
    SetUnion,
    _,
    channel,
    function,
    input,
    output,
    table,
    variables,
)
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import Evaluator, RowRefused, TickFailed
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator

pytestmark = pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")

key, value, text = variables("key value text")


class Passing(Program):
    message = channel(to=Address, text=str)
    found = output(text=str)

    found(text) <= message(_, text) & (text == "never sent")


class Store(Program):
    put = input(key=str, value=str)
    kept = table(key=Key(str), value=str)
    seen = table(key=Key(str), values=SetUnion(str))

    kept(key, value) <+- put(key, value)  # fmt: skip
    seen(key, {value}) <= put(key, value)


def evaluator(program: type[Program]):  # type: ignore[no-untyped-def]
    made = compile(program)
    node = make_evaluator(made.program, made.externals, which="engine")
    node.tick()
    return node


@pytest.mark.slow
def test_strings_that_nobody_keeps_are_forgotten() -> None:
    node = evaluator(Passing)
    for start in range(0, 300_000, 5_000):
        rows = [("node-0", f"a string sent once: {n}") for n in range(start, start + 5_000)]
        node.insert("message", rows)
        node.tick()
    assert node.engine.interned < 60_000


@pytest.mark.slow
def test_overwritten_values_are_forgotten_and_kept_ones_are_not() -> None:
    node = evaluator(Store)
    for n in range(60_000):
        node.insert("put", [("the same key", f"value number {n % 30_000 if n < 10 else 'last'}")])
        node.tick()
    assert node.contents("kept") == [("the same key", "value number last")]
    ((_key, values),) = node.contents("seen")
    assert len(values) == 11


@pytest.mark.slow(quick=True)
def test_long_values_are_forgotten_sooner() -> None:
    passing, store = evaluator(Passing), evaluator(Store)
    for n in range(3_000):
        passing.insert("message", [("node-0", f"{n:50000}")])
        store.insert("put", [("k", str(n))])
        passing.tick()
        store.tick()
        store.contents("seen")  # leaves a copy of the whole set behind
    assert passing.engine.interned < 100
    assert store.engine.interned < 500


def test_a_snapshot_serves_an_equally_made_evaluator() -> None:
    one, other = evaluator(Store), evaluator(Store)
    one.insert("put", [("a longer key", "a longer value"), ("k", "v")])
    one.tick()
    one.tick()
    one.insert("put", [("waiting for a tick", "v")])
    other.insert("put", [("something else", "entirely")])
    other.tick()
    other.restore(one.snapshot())
    assert other.fingerprint() == one.fingerprint()
    assert other.arrivals() == one.arrivals()
    assert other.contents("seen") == one.contents("seen")
    one.tick()
    other.tick()
    assert other.fingerprint() == one.fingerprint()


def test_events_are_over_whatever_snapshot_a_node_goes_on_from() -> None:
    one, other = evaluator(Store), evaluator(Store)
    one.insert("put", [("k", "v")])
    one.tick()
    with_event = one.snapshot()
    one.insert("put", [("k", "w")])
    one.tick()
    one.tick()
    without = one.snapshot()
    for node in (one, other):
        node.restore(with_event)
        assert node.contents("put") == [("k", "v")]
        node.tick()
        assert node.contents("put") == []
    one.restore(with_event)
    one.restore(without)
    assert one.contents("put") == []


class Founded(Program):
    kept = table(key=int, durable=True)
    kept <= [(1,)]


def test_a_node_with_a_new_disk_has_its_first_facts_again() -> None:
    made = compile(Founded)
    node = make_evaluator(made.program, which="engine")
    fresh = node.snapshot()
    node.load({"kept": [(2,)]})
    node.tick()
    assert node.contents("kept") == [(2,)]
    node.restore(fresh)
    node.tick()
    assert node.contents("kept") == [(1,)]


def test_a_failed_tick_changes_nothing_and_says_who_and_what() -> None:
    node = evaluator(Store)
    node.insert("put", [("k", "first")])
    node.tick()
    node.tick()
    before = node.fingerprint()
    node.insert("put", [("k", "one"), ("k", "two")])
    arrivals = node.arrivals()
    with pytest.raises(TickFailed) as caught:
        node.tick()
    assert caught.value.rule == "kept_1"
    assert {row for _collection, row in caught.value.rows} == {("k", "one"), ("k", "two")}
    assert "key conflict in kept" in str(caught.value)
    assert node.arrivals() == arrivals
    node.set_arrivals([])
    assert node.fingerprint() == before
    assert node.contents("kept") == [("k", "first")]


def test_rows_that_do_not_fit_are_refused_whole() -> None:
    node = evaluator(Store)
    with pytest.raises(RowRefused, match="put.value"):
        node.insert("put", [("k", "fits"), ("k", 1)])
    with pytest.raises(RowRefused, match="rows go into an input"):
        node.insert("kept", [("k", "v")])
    assert node.arrivals() == []


class Shown(Program):
    put = input(key=int, value=str)
    drop = input(key=int)
    message = input(text=str)
    kept = table(key=Key(int), value=str)
    shown = output(key=int, value=str)

    kept(key, value) <+ put(key, value)  # fmt: skip
    kept(key, value) <- kept(key, value) & drop(key)  # fmt: skip
    shown(key, value) <= kept(key, value)


def litter(node: Evaluator) -> None:
    """Insert many values that are used only once, so that the next tick starts to free memory."""
    node.insert("message", [(f"a string sent once: {number}",) for number in range(60_000)])


def test_a_snapshot_keeps_its_values_while_others_come_and_go() -> None:
    node = evaluator(Shown)
    rows = [(number, f"a value of the past: {number}") for number in range(1_000)]
    node.insert("put", rows)
    node.tick()
    node.tick()
    snapshot, state = node.snapshot(), node.fingerprint()
    node.insert("drop", [(number,) for number, _value in rows])
    node.tick()
    node.tick()
    for _tick in range(2):
        litter(node)
        node.tick()
    node.restore(snapshot)
    assert node.fingerprint() == state
    assert node.contents("kept") == rows


class Gathering(Program):
    put = input(value=str)
    message = input(text=str)
    all_of_them = table(key=Key(int), values=SetUnion(str))

    all_of_them(1, {value}) <+ put(value)  # fmt: skip


def test_a_value_that_only_the_next_tick_holds_is_kept() -> None:
    node = evaluator(Gathering)
    for value in ("one long text", "another long text"):
        node.insert("put", [(value,)])
        node.tick()
    litter(node)
    node.tick()
    assert node.contents("all_of_them") == [(1, {"one long text", "another long text"})]


class Forwarding(Program):
    put = input(value=str)
    message = input(text=str)
    told = channel(to=Address, value=str)

    told("node-1", value) <~ put(value)  # fmt: skip


def test_a_value_that_only_waits_to_be_sent_is_kept() -> None:
    node = evaluator(Forwarding)
    node.insert("put", [("one long text",)])
    node.tick()
    node.tick()
    litter(node)
    node.tick()
    assert [row for _peer, _wire, row in node.sends()] == [("node-1", "one long text")]


def test_what_a_tick_takes_back_is_shown_before_it_is_forgotten() -> None:
    node = evaluator(Shown)
    rows = [(number, f"a value to be deleted: {number}") for number in range(20_000)]
    node.insert("put", rows)
    node.tick()
    node.tick()
    node.insert("drop", [(number,) for number, _value in rows])
    node.tick()
    litter(node)
    assert node.tick().removed == {"shown": rows}


@function
def text_of(value: int, key: int) -> str:
    return f"{value}, {key}, and more"


class Counting(Program):
    """Shows new values in each of many ticks that follow each other."""

    begin = input(key=int)
    step = table(key=Key(int), value=int)
    each = table(key=int)
    shown = output(value=str)

    each <= [(number,) for number in range(1_000)]
    step(0, 0) <+ begin(_)  # fmt: skip
    step(0, value + 1) <+- step(0, value) & (value < 100)  # fmt: skip
    shown(text_of(value, key)) <= step(0, value) & each(key)


@pytest.mark.slow
def test_a_series_shows_all_values_though_there_are_many() -> None:
    node = evaluator(Counting)
    node.insert("begin", [(0,)])
    shown = [row for tick in node.series(0.0, 200, 60.0).shown for row in tick.added["shown"]]
    assert sorted(shown) == sorted(
        (text_of(value, key),) for value in range(101) for key in range(1_000)
    )


class Replaced(Program):
    put = input(key=int, value=str)
    kept = table(key=Key(int), value=str)

    kept(key, value) <+- put(key, value)  # fmt: skip


@pytest.mark.slow
def test_a_node_that_saves_memory_keeps_few_unused_values() -> None:
    def replace(first: int, end: int, text: str) -> int:
        node.insert("put", [(n, text and f"{text} {n}") for n in range(first, end)])
        for _tick in range(3):
            node.series(0.0, 1, 1.0)
        return int(node.engine.interned)

    node = evaluator(Replaced)
    replace(0, 100_000, "the first text")
    node.save_memory(3, False)
    counts = [replace(n, n + 2_000, "the second text") for n in range(0, 100_000, 2_000)]
    assert max(counts) < 150_000
    assert replace(0, 90_000, "") >= 100_000
    node.save_memory(3, True)
    assert replace(0, 0, "") < 10_100
    assert (99_999, "the second text 99999") in node.contents("kept")
