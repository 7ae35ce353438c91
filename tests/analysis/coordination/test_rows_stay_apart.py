"""Rows that only share a tick or a trigger keep their own effects."""

import pytest

from bloomish import coordinate, simulate
from tests.analysis.audit.programs import REPAIRED, bank, cluster

pytestmark = pytest.mark.slow


def rows_after(text, collection, rows, *nodes):
    """Insert some rows in one tick of the client, and return the table `value` of some nodes."""
    found = []

    @simulate(cluster(text), coordinate=True, seeds=1, faults="none")
    def play(run):
        run.insert("client-0", collection, *rows)
        run.quiet()
        found.extend(sorted(run.rows(node, "value")) for node in nodes)

    play()
    return found


@pytest.mark.parametrize(
    ("name", "total"), [("a relay makes equal rows", 3), ("two inputs become one FIFO message", 6)]
)
def test_each_row_of_a_tick_counts(name, total):
    text, _ = REPAIRED[name]
    assert rows_after(text, "put", [(1, 1), (2, 2), (3, 3)], "server-0") == [[(0, total)]]


def test_a_refusal_aborts_no_message_that_is_apart():
    text = bank(
        "value(k, n - v) <+- c(_, k, v) & value(k, n) & (n >= v); "
        "value(k, n + v) <+- answer(_, k, v) & value(k, n)",
        "c(x, 0, k) <~ move(x, _, k, _); answer(y, 1, k) <~ move(_, y, k, _); "
        'assume("together", a, b); assume("apart", c, answer)',
    )
    first, second = rows_after(
        text, "move", [("server-0", "server-1", 50, 1)], "server-0", "server-1"
    )
    assert first == [(0, 9), (1, 0)]  # the debit of 50 is refused, and that of 1 is taken
    assert second == [(0, 10), (1, 51)]


def test_a_part_that_may_divide_by_zero_gets_a_commit():
    text = """  server:
    seen(k, 12 // v) <+ a(_, k, v)
  worker:
    seen(k, v) <+ b(_, k, v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x); b(x, k, v) <~ put(k, v) & workers(x)
    assume("together", a, b)
"""
    made = coordinate(cluster(text), log="contract")
    assert made.status == 0
    assert [insertion.mechanism for insertion in made.plan.insertions] == ["atomic commit"]
