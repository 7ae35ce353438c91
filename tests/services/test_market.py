"""The calls of `market.py` equal SQLite's, and read no more rows of larger tables."""

import pytest

from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.market import CALLS, SIZES, grows, market_with, work_of
from tests.services.visits import Visits, notes_of

READS_A_WHOLE_GROUP = {"threads": "mails", "top_of_a_day": "orders", "no_block_either_way": "items"}
"""These pages read all rows of one user or day, so they grow with these rows."""


@needs_engine
@pytest.mark.slow
def test_no_call_grows_and_only_pages_that_cannot_stop_have_a_likely_note():
    service = market_with(CALLS)
    visits = Visits(service)
    small, large = (work_of(visits, CALLS, size) for size in SIZES)
    assert [name for name in CALLS if grows(small[name][0], large[name][0])] == []
    likely = {note.operations[0]: note.table for note in notes_of(service) if note.is_likely}
    assert likely == READS_A_WHOLE_GROUP
