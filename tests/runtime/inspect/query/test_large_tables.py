"""`count(*)` and `IN` need no copy of a table."""

import pytest

from bloomish.runtime.client.errors import QueryTooBig
from bloomish.runtime.evaluate import native_evaluator
from bloomish.runtime.evaluate.row_selection import Selection
from bloomish.runtime.node.clients import incremental_reads
from tests.runtime.operate.edits.sites import site_of

pytestmark = pytest.mark.slow
ROWS, SOME = 20_000, ", ".join(map(str, range(0, 18_000, 60)))


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with site_of(tmp_path_factory.mktemp("large"), "library.py:library", "replica-0") as site:
        site.load(authors="author,name,born\n" + "\n".join(f"{n},a,{n}" for n in range(ROWS)))
        yield site


def number(site, query):
    status, text = site.run("query", query, "--format", "csv")
    assert status == 0, text
    return int(text.split()[1])


def test_a_table_that_is_too_big_to_copy_can_be_counted_and_read_by_keys(site, monkeypatch):
    monkeypatch.setattr(native_evaluator, "WORK", 150_000)
    assert "too big" in site.run("query", "SELECT sum(born) FROM authors")[1]
    assert number(site, "SELECT count(*) FROM authors") == ROWS
    assert number(site, f"SELECT count(*) FROM authors WHERE author IN ({SOME}, -1)") == 300
    assert number(site, "SELECT sum(author) FROM authors WHERE born IN (7, 9, 12)") == 28
    assert site.run("exec", f"DELETE FROM authors WHERE author IN ({SOME})", "--yes")[0] == 0
    assert number(site, "SELECT count(*) FROM authors") == ROWS - 300


def test_a_query_that_is_too_big_is_known_by_its_kind(site, monkeypatch):
    monkeypatch.setattr(incremental_reads, "ANSWER_MAXIMUM", 100)
    monkeypatch.setattr(incremental_reads.TooBigToAnswer, "__str__", lambda self: "other words")
    with pytest.raises(QueryTooBig):
        site.nodes["replica-0"].selected([Selection("authors")])
