"""`check` prints the classes first, seeks fixes within a budget, and says what each fix costs."""

from datetime import datetime, timedelta

import pytest

from bloomish import (
    Key,
    Service,
    _,
    compile,
    counter,
    notin,
    now,
    operation,
    table,
    timer,
    variables,
)
from bloomish.analysis.check_progress import reporting_progress_to
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.analysis.services.operation_fixes import OperationFixes
from bloomish.cli.check_options import CheckOptions
from bloomish.cli.check_output import render_check_report
from bloomish.runtime.simulation.explain import service_report
from tests.services.random_services import machine_of
from tests.services.visits import notes_of

at, i, k, n = variables("at i k n")
pytestmark = pytest.mark.slow


# fmt: off
class Wall(Service):
    notes = table(id=Key(str))
    stars = table(id=Key(str))
    written = counter()
    sums = table(n=int)
    write = operation(late=True)
    star = operation(id=str)
    add_up = operation()

    notes(i) <+ write.id(i)
    written.add(1) <+ write.id(_)
    star.refuse("unknown") <= star(i) & notin(notes(i))
    stars(i) <+ star(i)
    sums(n) <+ add_up.id(_) & written(n)
# fmt: on


def report(thorough=False):
    whole = service_report.ServiceExplainer(compile(Wall), thorough).full_report()
    return {one.operation.name: one for one in whole.operations}


def test_a_fix_names_the_operation_that_it_would_order():
    assert report()["star"].fixes == ("remove `late=True` from write, and write would be ordered",)


def test_without_steps_the_report_names_the_option_that_finds_the_fix(monkeypatch):
    monkeypatch.setattr(service_report, "FIX_STEPS", 0)
    short, long = report()["star"], report(thorough=True)["star"]
    assert (short.word, short.fixes) == ("ordered", ()) and "--thorough" in short.advice
    assert long.fixes and not long.advice


def test_fixes_are_sought_only_for_the_operation_that_is_asked_about(monkeypatch):
    sought, search = [], OperationFixes.cheapest_fix
    monkeypatch.setattr(
        OperationFixes,
        "cheapest_fix",
        lambda self, one: sought.append(one.name) or search(self, one),
    )
    printed, _ = render_check_report(Wall, CheckOptions("wall.py"))
    classes = [line.split()[:2] for line in printed.splitlines()[1:4]]
    assert classes == [["write", "free"], ["star", "ordered"], ["add_up", "ordered"]]
    assert not sought and "more: bloomish check wall.py --why star" in printed
    printed, _ = render_check_report(Wall, CheckOptions("wall.py", why="star"))
    assert sought == ["star"] and "remove `late=True` from write" in printed


def test_the_search_shows_its_progress():
    shown = []
    with reporting_progress_to(shown.append):
        report()
    assert {"explaining star (1 of 2)", "seeking a fix for add_up (2 of 2)"} <= {*shown}


CLOCK, HOUR = now().to_datetime(), timedelta(hours=1)


@pytest.mark.parametrize(
    "is_over",
    [at <= CLOCK, at + HOUR <= CLOCK, at < CLOCK - HOUR, CLOCK - at > HOUR]
    + [at <= (now() - 60).to_datetime()],
)
def test_a_deadline_as_a_datetime_orders_nothing_and_has_an_index(is_over):
    # fmt: off
    class Leases(Service):
        leases = table(id=Key(str), at=datetime)
        take = operation()
        end = timer(id=str)

        leases(i, CLOCK + HOUR) <+ take.id(i)
        end.due(i) <= leases(i, at) & is_over
        leases(i) <- end(i)
    # fmt: on

    assert plan_service(compile(Leases)).free == {"take"}
    assert not notes_of(Leases)


@pytest.mark.parametrize(("other", "free"), [("b-", {"one", "two"}), ("a-b", set()), ("", set())])
def test_ids_with_two_prefixes_are_free_unless_one_begins_with_the_other(other, free):
    # fmt: off
    class Two(Service):
        rows = table(id=Key(str), k=int)
        one = operation(k=int)
        two = operation(k=int)

        rows("a-" + i, k) <+ one(k) & one.id(i)
        rows(other + i, k) <+ two(k) & two.id(i)
    # fmt: on

    assert plan_service(compile(Two)).free == free
    machine = machine_of(Two)
    again = machine.run(
        machine.state({"rows": [(f"{other}id", 1)]}), machine.decode_call("two", (1,), "id", 0.0)
    )
    assert (again.reason == "repeated") == bool(free)
