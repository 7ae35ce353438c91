"""The interpreter by which services are judged does what the reference of services says."""

import pytest

from bloomish.runtime.simulation.services.reference_machine import MachineCall
from tests.services.programs.writes import Writes
from tests.services.random_services import machine_of

MACHINE = machine_of(Writes)
BEFORE = {"plain": [(1, 3), (2, 0), (3, 3)], "high": [(1, 5)], "notes": [("old", 0.0)]}


def run(name, *args, id="new"):
    return MACHINE.run(MACHINE.state(BEFORE), MachineCall(name, args, id, 7.0))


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
    assert (outcome.kind, outcome.reason) == ("refused", reason)
    assert outcome.state == MACHINE.state(BEFORE)


def test_a_minted_id_is_not_used_again():
    assert run("note", id="old").reason == "repeated"


def test_failures():
    assert run("divide", 0).kind == "failed"
    assert run("add_for_each", 1 << 61).kind == "failed"


def test_a_view_that_fails_for_other_rows_leaves_both_answers_open():
    outcome = run("share", 1)
    assert (outcome.rows, outcome.may_fail) == (((4,),), True)


def test_first_sorts_by_its_column_and_then_by_the_row():
    assert run("top").rows == ((1, 3), (3, 3))
