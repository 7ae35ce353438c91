"""Group 0 is restored beside the stores of the other groups, or is left out."""

import re
import shutil

import pytest

from bloomish import connect
from bloomish.runtime.node.safety_checks.forgotten_commits import DebtGuard
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

SOURCE = """
from bloomish import *
item, n, shop, source = variables("item n shop source")

class Shops(Service):
    partition(by="shop", groups=3, place="prefix")
    prices = table(item=Key(str), cents=int).copied(seconds=600)
    stock = counter(shop=str)
    set_price = operation(item=str, cents=int)
    move = operation(source=str, shop=str)
    prices <= [("tea", 1)]
    prices(item, n) <+- set_price(item, n)
    stock.add(source, -1) <+ move(source, shop)
    stock.add(shop, 1) <+ move(source, shop)

cluster = Cluster(s=Shops)
"""
NAMES = ("s0-0", "s1-0", "s2-0")


@pytest.mark.slow
def test_the_other_groups_keep_their_rows_and_the_newest_copy(tmp_path, monkeypatch):
    (target := tmp_path / "shops.py").write_text(SOURCE)
    backup = tmp_path / "all.backup"
    stores = [tmp_path / name / f"{name}.sqlite" for name in NAMES]
    with site_of(tmp_path, target, *NAMES) as site, connect(site.file, timeout=60) as shops:

        def set_price(cents, *names):
            shops.ask("set_price", "tea", cents, timeout=60)
            until(lambda: all(site.rows("prices", name) == [("tea", cents)] for name in names))

        shops.ask("move", "0/a", "1/b", timeout=60)
        set_price(2, *NAMES)
        until(lambda: site.run("backup", backup)[0] == 0)
        shops.ask("move", "1/b", "2/c", timeout=60)
        until(lambda: not any(site.rows("serving.debts", name) for name in 2 * NAMES))
        site.stop("s1-0")
        set_price(3, "s2-0")

    (folder := tmp_path / "new").mkdir()
    with site_of(folder, target, *NAMES, begins=False) as site:

        def restore(*words, data="{node}"):
            return site.run("restore", *words, "--data", folder / data)

        status, said = restore(*stores, data="same/{node}")  # an older copy is no loss
        assert status == 0 and "back in time" not in said, said
        status, said = restore(backup, *stores[1:], "--accept-loss")
        assert status == 2 and 's2 would lose 1 row of prices: prices("tea", 3)' in said, said
        assert "s1 would" not in said and "s1, s2" not in said
        accepts = "--accept-loss", "--accept-torn", "--rewind-copies", "--dry-run"
        _, said = restore(backup, *stores[1:], *accepts)
        assert re.findall(r"^s0  torn .*Z  (.*)  with s2", said, re.M) == [
            'delete prices("tea", 2)',
            'put prices("tea", 3)',
        ]
        status, said = restore(*stores[1:])
        assert status == 2 and "Only prices can be taken from the copy of s2" in said, said
        status, said = restore(stores[2], "--accept-loss")
        assert status == 2 and "add `--empty s0 --empty s1`" in said, said
        status, said = restore(stores[0], stores[2], "--accept-loss")
        assert status == 2 and "add `--empty s1`" in said, said
        assert "both restored and empty" in restore(*stores, "--empty", "s1")[1]
        assert "there is no group s3" in restore(*stores, "--empty", "s3")[1]
        assert "leave out `--empty`" in restore(backup, "--empty", "s1")[1]
        status, said = restore(stores[0], stores[2], "--empty", "s1", "--dry-run")
        assert status == 0 and "all rows of s1 are lost" in said, said
        assert re.findall(r"^(\w+)  torn .*Z  (.*)  with", said, re.M) == [
            ("s1", 'move("0/a", "1/b")'),
            ("s1", 'move("1/b", "2/c")'),
        ]

        status, said = restore(*stores[1:], "--accept-loss")
        assert status == 0 and "the rows of its keys are lost" in said, said
        assert re.findall(r"^(\w+)  torn .*Z  (.*)  with", said, re.M) == [
            ("s0", 'move("0/a", "1/b")')
        ]
        shutil.copytree(folder / "s2-0", folder / "older")
        site.start(*NAMES)
        assert site.rows("prices", "s0-0") == [("tea", 3)]
        site.nodes["s0-0"].ask("move", "0/a", "2/c", timeout=60)
        until(lambda: site.rows("stock", "s2-0") == [("2/c", 2)])
        assert site.rows("stock", "s0-0") == [("0/a", -1)]
        until(lambda: "s0 lacks its part of 1 commit" in site.run("status")[1])
        assert site.run("admin", "commits", "dismiss", "--all")[0] == 0
        until(lambda: site.run("status")[0] == 0)
        assert site.rows("prices", "s1-0") == [("tea", 3)]

        # Without a receipt, s0 would send its part again, and the older disk would catch up.
        until(lambda: not any(site.rows("serving.debts", name) for name in NAMES))
        site.stop("s2-0")
        shutil.rmtree(folder / "s2-0")
        (folder / "older").rename(folder / "s2-0")
        # As if it ran release 0.9.0, or had several replicas.  Otherwise it would stop.
        monkeypatch.setattr(DebtGuard, "on_handshake", lambda *_: "")
        site.start("s2-0")
        finding = "s2 has forgotten its cross-group commits with s0"
        said = until(lambda: finding in (text := site.run("status")[1]) and text)
        assert "BACKUP --group s2" in said
