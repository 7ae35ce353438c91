"""A real gap in the times passes, and a wrong time does not."""

import pytest

from bloomish.runtime.input.timestamp_outliers import OutlierFilter

WRONG = 10**12


def sorted_out(times, bound=10):
    jumps = OutlierFilter(bound)
    decided = [(one.time, is_real) for time in times for one, is_real in jumps.add_row(time, None)]
    return [t for t, is_real in decided if is_real], [t for t, is_real in decided if not is_real]


@pytest.mark.parametrize("places", [[0], [1], [50], [50, 51], [20, 60, 100]], ids=str)
def test_wrong_times_are_set_aside_wherever_they_are(places):
    times = [WRONG + n if n in places else n for n in range(300)]
    assert sorted_out(times) == ([t for t in times if t < WRONG], [WRONG + n for n in places])


def test_a_row_is_set_aside_only_by_the_hundredth_row_behind_it():
    assert sorted_out([0, 1, WRONG, *[2] * 99])[1] == []
    assert sorted_out([0, 1, WRONG, *[2] * 100])[1] == [WRONG]


def test_a_real_gap_passes_in_the_order_of_its_rows():
    assert sorted_out([0, 1, 505, 500]) == ([0, 1], [])
    assert sorted_out([0, 1, 505, 500, 503]) == ([0, 1, 505, 500, 503], [])


def test_a_wrong_time_behind_a_real_gap_stays_held():
    assert sorted_out([0, 1, 500, WRONG, 501, *[502] * 100]) == (
        [0, 1, 500, 501, *[502] * 100],
        [WRONG],
    )


def test_a_held_row_passes_when_the_stream_has_reached_it():
    assert sorted_out([0, 1, 15, 8, 14, 16]) == ([0, 1, 8, 14, 16, 15], [])


def test_without_a_bound_no_row_is_held():
    assert sorted_out([0, WRONG], float("inf")) == ([0, WRONG], [])
