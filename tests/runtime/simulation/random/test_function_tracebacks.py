"""A test that fails shows the whole exception of a function that has raised."""

import pytest

from bloomish import (
    Cluster,
    Failed,
    Program,
    Service,
    function,
    input,
    query,
    simulate,
    table,
    variables,
)

crop = variables("crop")


def month_of(name):
    try:
        return {"kale": 4}[name]
    except KeyError as fault:
        raise ValueError(f"no crop {name}") from fault


@function
def sowing_month(name: str) -> int:
    return month_of(name)


class Garden(Service):
    month = query(crop=str).returns(month=int)
    month.answer(sowing_month(crop)) <= month(crop)


class Bed(Program):
    sow = input(crop=str)
    months = table(month=int)
    months(sowing_month(crop)) <= sow(crop)


def asks(run):
    with pytest.raises(Failed):
        run.ask("one-0", "month", "okra")
    run.ask("one-0", "month", "leek")


def inserts(run):
    run.insert("one-0", "sow", ("leek",))
    run.go(1)
    assert run.rows("one-0", "months")


@pytest.mark.slow
@pytest.mark.parametrize(("program", "test"), [(Garden, asks), (Bed, inserts)])
def test_a_failed_test_has_the_traceback_of_the_function(program, test):
    with pytest.raises(AssertionError) as caught:
        simulate(Cluster(one=program * 1), seeds=1, faults="none")(test)()
    (note,) = caught.value.__cause__.__notes__
    assert note.startswith("In this run, sowing_month('leek') has raised:")
    assert note.endswith("ValueError: no crop leek") and "in month_of" in note
    assert "KeyError: 'leek'" in note or program is Garden
