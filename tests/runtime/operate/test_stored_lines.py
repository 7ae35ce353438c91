"""The lines `forgets`, `bounded` and `without_proof` hold after an edit, and after a restore."""

import shutil

import pytest

from bloomish.runtime.store.upgrade import saved_program
from tests.releases.test_repaired_plans import runs_new_rules
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

SOURCE = """
from bloomish import *
from bloomish import _
node, who, n = variables("node who n")
class Wire(Program):
    news = channel(to=Address, n=int)
class Board(Wire):
    boards, screens, score = roster("board"), roster("screen"), input(who=str, n=int)
    tell = channel(to=Address, who=str, n=int)
    scores, cache = table(who=str, n=int), table(n=int)
    assume("copies", scores)
    tell(node, who, n) <~ score(who, n) & boards(node)
    scores(who, n) <= tell(_, who, n)
    cache(n) <= score(_, n)
    Wire.news(node, n) <~ score(_, n) & screens(node)
    # new: assume("forgets", cache); assume("bounded", Wire.news)
    # new: top = output(place=Key(int), who=str); top(index(n), who) <= scores(who, n)
class Screen(Wire):
    shown = output(n=int)
    shown(n) <= Wire.news(_, n)
cluster = Cluster(board=Board * 2, screen=Screen)
# new: cluster = cluster.without_proof("ties do not matter")
"""
NAMES = BOARD, OTHER, SCREEN = "board-0", "board-1", "screen-0"


@pytest.mark.slow
def test_the_lines_hold_after_an_edit_and_after_a_restore(tmp_path, caplog):
    def score(number):
        """Check that only the cache has forgotten the earlier scores."""
        site.nodes[BOARD].insert("score", [("ann", number)])
        until(lambda: len(site.rows("scores", OTHER)) == number)
        assert site.rows("cache", BOARD) == [(number,)]

    def loss_of_news():
        collections = saved_program(tmp_path / BOARD / f"{BOARD}.sqlite").collections
        return next(one.loss for one in collections if one.name == "news")

    (file := tmp_path / "boards.py").write_text(SOURCE)
    with site_of(tmp_path, file, *NAMES, settings="coordinate = true") as site:
        score(1)
        site.stop(BOARD)
        assert not loss_of_news()
        file.write_text(SOURCE.replace("# new: ", ""))
        site.found(BOARD)
        for name in (OTHER, SCREEN):
            site.stop(name)
            site.found(name)
        until(lambda: all(runs_new_rules(site.nodes[name]) for name in (BOARD, OTHER)))
        score(2)
        status, said = site.run("backup", backup := tmp_path / "all.zip")
        assert status == 0, said
        site.stop(*NAMES)
        for name in NAMES:
            shutil.rmtree(tmp_path / name, ignore_errors=True)
        status, said = site.run("restore", backup, "--data", tmp_path / "{node}")
        assert status == 0, said
        site.found(*NAMES)
        score(3)
        assert "not proved: board.top" in caplog.text and site.run("status")[0] == 0
    assert loss_of_news() == "bounded"
