"""A stored subclass of `State` can take `QuickPuts` on, and can get backups from before that."""

import shutil

import pytest

from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

SHOP = """
from bloomish import Cluster, Program, use
from bloomish.programs.state import Map, QuickPuts, State
class Maps(Program):
    map = use(Map)
class Shop({}):
    pass
cluster = Cluster(replica=Shop * 3)
"""
NODES = ("replica-0", "replica-1", "replica-2")


@pytest.mark.slow
@pytest.mark.sample("Maps")  # to coordinate the other structures takes most of the time
@pytest.mark.parametrize("plain", ["Maps", "State"])
def test_puts_of_both_kinds_survive_an_upgrade_and_a_restore(tmp_path, plain):
    quick = f"QuickPuts, {plain}"
    file, items = tmp_path / "shop.py", {}
    file.write_text(SHOP.format(plain))
    with site_of(tmp_path, file, *NODES, settings="coordinate = true") as site:

        def put(key, is_quick):
            node = site.nodes[NODES[0]]
            until(lambda: node.status() and ("unextended" in node.collections) == is_quick)
            node.map("flags").put(key, 1)
            items[key] = 1
            assert node.map("flags").items() == items

        def install(bases, backup=None):
            site.stop(*NODES)
            file.write_text(SHOP.format(bases))
            if backup:
                for name in NODES:
                    shutil.rmtree(tmp_path / name)
                assert site.run("restore", tmp_path / backup, "--data", tmp_path / "{node}")[0] == 0
            site.start(*NODES)

        put("plain", False)
        assert site.run("backup", tmp_path / "plain")[0] == 0
        install(quick, "plain")
        put("restored", True)
        assert site.run("backup", tmp_path / "quick")[0] == 0
        install(plain, "quick")
        put("plain again", False)
        install(quick)
        put("upgraded", True)
        install(plain)
        put("rolled back", False)
