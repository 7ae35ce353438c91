"""Everyday calls give SQLite's answers, and visit as many rows in larger tables."""

from contextlib import closing

import pytest

from benchmarks.everyday_sql import CALLS, filled_database
from benchmarks.programs.everyday import Everyday
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.visits import Visits


def costs(visits, size):
    """Return the rows that each call visits, once the engine has built its state."""
    node = visits.start({})
    node.run(visits.inputs([("fill", (tuple(range(size)),))]))
    found = {}
    with closing(filled_database(size)) as database:
        for name, (args, statement) in CALLS.items():
            answer, ranks = (visits.path(name) + part for part in ("answer", "ranks"))
            for _ in range(3):
                work = node.run(visits.inputs([(name, args)]), {answer, ranks} & visits.names)
            found[name] = work.total()
            rows = {row[1:] for row in node.seen[1].get(answer, ())}
            if ranks in visits.names:
                rows = {row for _, rank, row in node.seen[1][ranks] if rank < 5}
            assert rows == {*database.execute(statement, args)}, name
    return found


@needs_engine
@pytest.mark.slow
def test_no_call_grows():
    visits = Visits(Everyday)
    small, large = (costs(visits, size) for size in (200, 800))
    assert [name for name in CALLS if large[name] > 1.2 * small[name]] == []
