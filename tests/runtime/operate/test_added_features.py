"""A running cluster gets a further feature as `check --against` says, and keeps its queues."""

import shutil
from contextlib import contextmanager

import pytest

from bloomish.runtime.node.replica.inserted_mechanisms import queue_paths
from bloomish.runtime.store.upgrade import saved_program
from tests.runtime.node.test_edited_plans import preview
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.runtime.operate.test_cluster_choices import export, import_rows
from tests.runtime.operate.test_restart_order import BACK, COUNT, JOIN, source
from tests.waiting import until

pytestmark = pytest.mark.slow

NODES = ("office-0", "office-1", "front-0", "front-1")
THREE = dict.fromkeys("abc", COUNT)
AT_THE_FRONT = (BACK[0], "\n".join(COUNT[2].replace("_, _,", "_,").split("\n")[:-1]), BACK[2])
UNUSED = ("", COUNT[1].split("\n")[3], COUNT[2].split("\n")[1])
EDITS = {
    "before the others": (THREE, {"first": COUNT} | THREE, []),
    "before those of another role": ({"c": COUNT}, {"first": AT_THE_FRONT, "c": COUNT}, []),
    "without the first": (THREE, {"a": UNUSED, "b": COUNT, "c": COUNT}, []),
    "joins two queues": (THREE, THREE | {"wipe": JOIN}, ["Wire.b"]),
}
"""The features before and after, and the commands that must change their queue."""


@contextmanager
def running(folder, features):
    (file := shared_path(folder, "app.py")).write_text(source(features))
    with site_of(folder, file, *NODES, settings="coordinate = true", begins=False) as site:
        site.found(*NODES)
        yield site


def count(site, total):
    site.nodes["front-0"].insert("put_c", [("office-0", 7)])
    until(lambda: site.rows("c_count", "office-0") == [(7, total)])


def stored_queues(site):
    return queue_paths(saved_program(site.folder / "office-0" / "office-0.sqlite"))


@pytest.mark.parametrize("edit", EDITS)
def test_untouched_features_keep_their_queues_in_silence(edit, tmp_path, caplog, monkeypatch):
    old, new, moved = EDITS[edit]
    with running(tmp_path, old) as site:
        count(site, 1)
        status, said = preview(site, source(new))
        moves = [line.split()[2] for line in said.splitlines() if " moves " in line]
        assert (status, moves) == (0, moved), said
        site.stop(*NODES)
        before = stored_queues(site)
        site.program.write_text(source(new))
        site.found(*NODES)
        count(site, 2)
        assert "unlike a new cluster" not in site.run("status")[1]
        site.stop("office-1")
        shutil.rmtree(site.folder / "office-1")
        site.found("office-1")
        site.stop(*NODES)
        after = stored_queues(site)
        assert [label for label, path in after.items() if before.get(label, path) != path] == moved
        assert import_rows(site, "office-0", export(site, "office-0"), monkeypatch)[0] == 0
        assert stored_queues(site) == after
    assert "unlike a new cluster" not in caplog.text
