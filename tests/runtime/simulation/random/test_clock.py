"""A test reads the simulated clock with `run.now`, and chooses its `start`."""

from datetime import UTC, date, datetime, timedelta, timezone

import pytest

from bloomish import (
    BloomishError,
    Cluster,
    Program,
    Service,
    input,
    now,
    operation,
    output,
    query,
    simulate,
    table,
    timer,
    variables,
)

due, n = variables("due n")
NEW_YEAR = datetime(2031, 1, 1, 1, 0, 0, 250_001, tzinfo=timezone(timedelta(hours=1)))
MOMENT = timedelta(milliseconds=10)


class Stamps(Program):
    event = input(n=int)
    stamped = output(n=int, at=datetime)

    stamped(n, now().to_datetime()) <= event(n)


class Reminders(Service):
    waiting = table(due=datetime)
    add = operation(due=datetime)
    ring = timer(due=datetime)
    left = query().returns(due=datetime)

    waiting(due) < +add(due)
    ring.due(due) <= waiting(due) & (due <= now().to_datetime())
    waiting(due) < -ring(due)
    left.answer(due) <= waiting(due)


@pytest.mark.parametrize(
    ("start", "expected"),
    [(None, datetime(2023, 11, 14, 22, 13, 20, tzinfo=UTC)), (NEW_YEAR, NEW_YEAR)],
)
def test_the_rules_of_a_program_read_the_time_of_the_run(start, expected):
    @simulate(Stamps, seeds=2, faults="none", start=start)
    def stamp(run):
        assert run.now == expected and run.now.tzinfo is UTC
        run.go(1.5)
        run.jump(timedelta(days=400))
        assert run.now == expected + timedelta(days=400, seconds=1.5)
        before = run.now
        run.insert("stamps-0", "event", (1,))
        run.go(MOMENT.total_seconds())
        ((_, stamped),) = run.outputs("stamps-0", "stamped")
        assert before <= stamped <= run.now == before + MOMENT

    stamp()


@pytest.mark.slow
@pytest.mark.parametrize("year", [1971, 2030, 2199])
def test_a_timer_fires_by_the_chosen_clock(year):
    start = datetime(year, 1, 1, tzinfo=UTC)

    @simulate(Cluster(app=Reminders * 3), seeds=2, faults="restart=1", start=start)
    def remind(run):
        ada = run.acting_as("ada")
        run.quiet()
        for days in (1, 3):
            ada.ask("app-0", "add", start + timedelta(days=days))
        run.jump(timedelta(days=2))
        assert ada.now == run.now and run.now.date() == date(year, 1, 3)
        assert ada.ask("app-1", "left", latest=True).rows == [(start + timedelta(days=3),)]

    remind()


def test_a_failure_says_how_to_repeat_its_start():
    @simulate(Stamps, seeds=1, faults="none", start=NEW_YEAR)
    def fail(run):
        raise AssertionError("wrong")

    with pytest.raises(AssertionError) as failure:
        fail()
    assert str(failure.value).endswith(
        'start=datetime.fromisoformat("2031-01-01 00:00:00.250001+00:00"))'
    )


@pytest.mark.parametrize(
    ("start", "words"),
    [
        (datetime(2030, 1, 1), "not a datetime with a time zone"),
        (date(2030, 1, 1), "not a datetime with a time zone"),
        (1_900_000_000, "not a datetime with a time zone"),
        (datetime(1969, 1, 1, tzinfo=UTC), "not in 1971 to 2199"),
        (datetime(2200, 1, 1, tzinfo=UTC), "not in 1971 to 2199"),
    ],
)
def test_a_start_that_names_no_usable_moment_is_refused(start, words):
    with pytest.raises(BloomishError, match=words):
        simulate(Stamps, seeds=1, start=start)(lambda run: None)()
