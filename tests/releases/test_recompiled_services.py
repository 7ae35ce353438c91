"""A service whose calls compile to cheaper rules keeps the store and the cursors of 0.8.0."""

import subprocess
import sys
import time

import pytest

from benchmarks.embedded import free_ports
from bloomish import NodeUnavailable, Refused, join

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
with bloomish.join("cluster.toml", name="app-0", data="data") as node:
    for row in {ROWS}:
        node.ask("put", *row, timeout=60)
    print(node.ask("listing", timeout=60).cursor, node.ask("largest", timeout=60).cursor)
"""


def runs_new_rules(node):
    try:
        (log,) = node.status()["logs"]
    except NodeUnavailable:  # the node is switching
        return False
    return log["version"] == log["newest"]


@pytest.mark.slow
def test_a_cursor_at_none_and_an_invariant_against_cycles_survive_the_update(release_at, tmp_path):
    (port,) = free_ports(1)
    (tmp_path / "folders.py").write_text(SERVICE)
    file = tmp_path / "cluster.toml"
    file.write_text(f'program = "folders.py"\n[nodes]\napp-0 = "127.0.0.1:{port}"\n')
    released = release_at("78deb7d6")
    command = [sys.executable, "-c", WRITE]
    cursors = subprocess.check_output(command, cwd=tmp_path, env=released, text=True)
    cursor, within_ties = cursors.split()
    with join(file, name="app-0", data=tmp_path / "data") as node:
        while not runs_new_rules(node):
            time.sleep(0.2)
        with pytest.raises(Refused, match="cycle"):
            node.ask("put", 1, 5, timeout=60)
        assert [*node.ask("listing", cursor=cursor, timeout=60).rows] == ROWS[2:4]
        assert [*node.ask("largest", cursor=within_ties, timeout=60).rows] == [(3, 0), (4, 0)]
        assert sorted(node.contents("folders")) == ROWS
