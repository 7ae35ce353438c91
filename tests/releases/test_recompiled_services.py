"""A service whose calls compile to cheaper rules keeps the store and the cursors of 0.8.0."""

import pytest

from bloomish import Refused
from tests.operations.cashbook import until
from tests.releases.old_folders import recorded_cluster
from tests.releases.test_repaired_plans import runs_new_rules

SERVICE = """
from bloomish import *
from bloomish import _
ancestor, folder, parent, size = variables("ancestor folder parent size")
class Folders(Service):
    folders = table(id=Key(int), parent=int | None)
    above = scratch(folder=int, ancestor=int)
    cycle = invariant(folder=int)
    put = operation(id=int, parent=int | None, ordered=True)
    listing = query().returns(id=int, parent=int | None).first(2, by="parent")
    sizes = table(id=Key(int), size=int)
    largest = query().returns(id=int, size=int).first(2, by="-size")

    above(folder, parent) <= folders(folder, parent) & (parent != None)
    above(folder, ancestor) <= (
        above(folder, parent) & folders(parent, ancestor) & (ancestor != None)
    )
    cycle(folder) <= above(folder, folder)
    folders <+- put
    listing.answer(folder, parent) <= listing() & folders(folder, parent)
    sizes(folder, 0) <+- put(folder, _)
    largest.answer(folder, size) <= largest() & sizes(folder, size)
cluster = Cluster(app=Folders * 1)
"""
ROWS = [(1, None), (2, None), (3, None), (4, 1), (5, 4)]
WRITE = f"""
import bloomish
with bloomish.join("cluster.toml", name="app-0", data="app-0") as node:
    for row in {ROWS}:
        node.ask("put", *row, timeout=60)
    print(node.ask("listing", timeout=60).cursor, node.ask("largest", timeout=60).cursor)
"""


@recorded_cluster("0.8.0", SERVICE, "app-0", settings="")
def cursors(old):
    (old.folder / "cursors.txt").write_text(old.python("-c", WRITE))


@pytest.mark.slow
def test_a_cursor_at_none_and_an_invariant_against_cycles_survive_the_update(tmp_path):
    with cursors.site(tmp_path) as site:
        cursor, within_ties = (site.folder / "cursors.txt").read_text().split()
        site.start("app-0")
        until(lambda: runs_new_rules(site.nodes["app-0"]))
        node = site.nodes["app-0"]
        with pytest.raises(Refused, match="cycle"):
            node.ask("put", 1, 5, timeout=60)
        assert [*node.ask("listing", cursor=cursor, timeout=60).rows] == ROWS[2:4]
        assert [*node.ask("largest", cursor=within_ties, timeout=60).rows] == [(3, 0), (4, 0)]
        assert sorted(node.contents("folders")) == ROWS
