"""The interpreter by which services are judged does what the reference of services says."""

import pytest

from bloomish import (
    Key,
    Max,
    Service,
    _,
    counter,
    invariant,
    now,
    operation,
    query,
    scratch,
    table,
    timer,
    variables,
)
from bloomish.runtime.simulation.services.machine import Call
from tests.services.random_services import machine_of

k, n, v, x = variables("k n v x")


class Writes(Service):
    plain = table(k=Key(int), v=int)
    high = table(k=Key(int), v=Max(int))
    total = counter()
    notes = table(id=Key(str), at=float)
    shares = scratch(k=int, share=int)
    negative = invariant(n=int)

    insert = operation(k=int, v=int)
    replace = operation(k=int, v=int)
    drop_and_insert = operation(k=int, old=int, v=int)
    two_puts = operation(k=int, v=int)
    merge = operation(k=int, v=int)
    merge_and_drop = operation(k=int)
    add_for_each = operation(n=int)
    divide = operation(n=int).returns(n=int)
    note = operation()
    tidy = timer(k=int)
    top = query().returns(k=int, v=int).first(2, by="-v")
    share = query(k=int).returns(share=int)

    negative(n) <= total(n) & (n < 0)
    shares(k, 12 // v) <= plain(k, v)
    plain(k, v) < +insert(k, v)
    plain(k, v) < +-replace(k, v)
    plain(k, v) < -drop_and_insert(k, v, _)
    plain(k, v) < +drop_and_insert(k, _, v)
    plain(k, v) < +-two_puts(k, v)
    plain(k, 1) < +-two_puts(k, _)
    high(k, v) < +merge(k, v)
    high(k, 1) < +merge_and_drop(k)
    high(k, v) < -merge_and_drop(k) & high(k, v)
    total.add(n) < +add_for_each(n) & plain(_, _)
    divide.refuse("b") <= divide(n) & (n < 0)
    divide.refuse(x) <= divide(n) & (n < 1) & (n != 0) & (x == "a")
    divide.answer(6 // n) <= divide(n)
    notes(x, now()) < +note.id(x)
    tidy.due(k) <= plain(k, 0)
    plain(k, 0) < -tidy(k)
    top.answer(k, v) <= plain(k, v)
    share.answer(n) <= share(k) & shares(k, n)


MACHINE = machine_of(Writes)
BEFORE = {"plain": [(1, 3), (2, 0), (3, 3)], "high": [(1, 5)], "notes": [("old", 0.0)]}


def run(name, *args, id="new"):
    return MACHINE.run(MACHINE.state(BEFORE), Call(name, args, id, 7.0))


@pytest.mark.parametrize(
    ("call", "changed", "rows"),
    [
        (("insert", 1, 3), "plain", [(1, 3), (2, 0), (3, 3)]),
        (("replace", 1, 4), "plain", [(1, 4), (2, 0), (3, 3)]),
        (("drop_and_insert", 1, 3, 4), "plain", [(1, 4), (2, 0), (3, 3)]),
        (("two_puts", 2, 1), "plain", [(1, 3), (2, 1), (3, 3)]),
        (("merge", 1, 2), "high", [(1, 5)]),
        (("merge", 1, 9), "high", [(1, 9)]),
        (("add_for_each", 2), "total", [(6,)]),
        (("note",), "notes", [("new", 7.0), ("old", 0.0)]),
        (("tidy", 2), "plain", [(1, 3), (3, 3)]),
    ],
)
def test_writes(call, changed, rows):
    outcome = run(*call)
    assert (outcome.kind, outcome.state) == ("ok", MACHINE.state(BEFORE | {changed: rows}))


@pytest.mark.parametrize(
    ("call", "reason"),
    [
        (("insert", 1, 4), "plain"),
        (("drop_and_insert", 1, 2, 4), "plain"),
        (("two_puts", 2, 2), "plain"),
        (("merge_and_drop", 8), "high"),  # a blind drop does not look whether the row is there
        (("add_for_each", -1), "negative"),
        (("divide", -1), "b"),
        (("tidy", 1), "not due"),
    ],
)
def test_a_refused_call_changes_nothing(call, reason):
    outcome = run(*call)
    assert (outcome.kind, outcome.reasons) == ("refused", (reason,))
    assert outcome.state == MACHINE.state(BEFORE)


def test_a_minted_id_is_not_used_again():
    assert run("note", id="old").reasons == ("repeated",)


def test_failures():
    assert run("divide", 0).kind == "failed"
    assert run("add_for_each", 1 << 61).kind == "failed"


def test_a_view_that_fails_for_other_rows_leaves_both_answers_open():
    outcome = run("share", 1)
    assert (outcome.rows, outcome.may_fail) == (((4,),), True)


def test_first_sorts_by_its_column_and_then_by_the_row():
    assert run("top").rows == ((1, 3), (3, 3))
