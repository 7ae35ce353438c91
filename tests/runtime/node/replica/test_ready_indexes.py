"""However a replica has got its rows, no call builds an index."""

import logging

import pytest

from bloomish.runtime.node import node
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.runtime.node.replica.test_large_snapshots import installs
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_large_backups import THREE
from tests.waiting import until

pytestmark = [pytest.mark.slow, needs_engine]
BOARD = """
from bloomish import *
author, long, n, text = variables("author long n text")

@function
def short(text: str) -> str:
    return text.rstrip("x")

class Board(Service):
    posts = table(id=Key(int), author=int, text=str)
    drop = operation(id=int, ordered=True)
    posts(n) <- drop(n)
    latest = query(author=int).returns(id=int).first(2, by="-id")
    latest.answer(n) <= latest(author) & posts(n, author, _)
    # more

cluster = Cluster(replica=Board * 3)
"""
SEARCH = """search = query(text=str).returns(id=int)
    search.answer(n) <= search(text) & posts(n, _, long) & (short(long) == text)"""
BY_AUTHOR, BY_TEXT = ([1], True), ([], True)


@pytest.fixture
def at_start(monkeypatch):
    """Return for each replica the indexes of the posts, as they were when it last became ready."""
    found, begin = {}, node.Node.begin

    def noting(self):
        begin(self)
        built = self.evaluator.engine.built_indexes()
        found[self.address] = [
            (columns, order) for name, columns, order in built if name == "posts"
        ]

    monkeypatch.setattr(node, "INDEXED_IN_ADVANCE", 1_000)
    monkeypatch.setattr(node.Node, "begin", noting)
    return found


def fill(site):
    lines = "".join(f"{n},{n % 7},{n:x<100}\n" for n in range(3_000))
    assert site.load(posts=f"id,author,text\n{lines}")[0] == 0


def test_indexes_are_ready_after_a_restart_and_after_an_upgrade(tmp_path, at_start):
    (tmp_path / "first.py").write_text(BOARD)
    (tmp_path / "second.py").write_text(BOARD.replace("# more", SEARCH))
    with site_of(tmp_path, str(tmp_path / "first.py"), "replica-0") as site:
        fill(site)
        site.stop("replica-0")
        site.found("replica-0")
        until(lambda: at_start["replica-0"] == [BY_AUTHOR])
        site.stop("replica-0")
        site.install(str(tmp_path / "second.py"))
        site.start("replica-0")
        until(lambda: sorted(at_start["replica-0"]) == [BY_TEXT, BY_AUTHOR])
        replica = site.nodes["replica-0"]
        assert replica.ask("latest", 3, timeout=30).rows == [(2_999,), (2_992,)]
        assert replica.ask("search", "5", timeout=30).rows == [(5,)]


def test_indexes_are_ready_after_a_snapshot(tmp_path, at_start, caplog):
    caplog.set_level(logging.INFO, "bloomish")
    (tmp_path / "board.py").write_text(BOARD)
    with site_of(tmp_path, str(tmp_path / "board.py"), *THREE) as site:
        site.stop("replica-2")
        fill(site)
        site.nodes["replica-0"].ask("drop", 2_999, timeout=30)
        ((slot, _),) = site.rows("serving.order.log.current")
        until(lambda: all(site.rows("serving.order.log.floor", n) >= [(slot,)] for n in site.nodes))
        site.start("replica-2")
        until(lambda: installs(caplog) and at_start["replica-2"] == [BY_AUTHOR])
        assert site.nodes["replica-2"].ask("latest", 3, timeout=30).rows == [(2_992,), (2_985,)]
