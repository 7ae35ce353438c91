"""Editing a function is an ordinary upgrade: the old code runs until the switch."""

import subprocess
import sys
from contextlib import suppress
from itertools import count

import pytest

from bloomish import Refused, RequestFailed, connect
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.services.test_history import bank_of
from tests.waiting import until

TAGS = """
from bloomish import *
from bloomish import _
import spelling
a, b, ref = variables("a b ref")
@function
def plain(text: str) -> str:
    return spelling.SYNONYMS.get(text, text)
class Bank(Service):
    tags = table(ref=Key(str), stored=str)
    shown = scratch(plain=str, ref=str)
    twice = invariant(plain=str)
    tag = operation(ref=str)
    find = query(plain=str).returns(ref=str)
    tags(ref, plain(ref)) <+ tag(ref)
    shown(plain(ref), ref) <= tags(ref, _)
    twice(ref) <= shown(ref, a) & shown(ref, b) & (a < b)
    find.answer(ref) <= find(a) & shown(a, ref)
"""
LOWER = TAGS.replace("get(text, text)", "get(text, text).lower()")
THREE = ("bank-0", "bank-1", "bank-2")


@pytest.fixture
def synonyms(tmp_path):
    """Write the module that the function reads.  The next start imports it anew."""

    def write(text):
        shared_path(tmp_path, "bank.py").with_name("spelling.py").write_text(f"SYNONYMS = {text}\n")
        sys.modules.pop("spelling", None)

    write("{}")
    return write


@pytest.mark.slow
def test_three_replicas_change_a_function_at_one_place_of_the_log(tmp_path, capsys, synonyms):
    with bank_of(tmp_path, TAGS, *THREE, replicas=3) as bank:
        site = bank.site

        def ask(name, *call):
            return site.nodes[name].ask(*call, timeout=60).rows

        for ref in ("Tea", "tea"):
            ask("bank-0", "tag", ref)
        # `check` reads the store of a follower, which may get a call after its answer.
        until(lambda: all(len(site.rows("tags", name)) == 2 for name in THREE))
        status, report = bank.against(LOWER, site.file, capsys)
        assert (status, report["edited_functions"], report["functions"]) == (1, ["plain"], [])
        assert report["violations"] == {"twice": 1}

        bank.write(LOWER)
        for name, ref in (("bank-0", "Rum"), ("bank-1", "Gin"), ("bank-0", "Ale")):
            bank.restart(name)
            ask(name, "tag", ref)
            assert ask(name, "find", ref) == [(ref,)]
        bank.install(LOWER, "bank-2")
        with pytest.raises(Refused, match="twice"):
            ask("bank-1", "tag", "RUM")
        ask("bank-2", "tag", "Port")
        kept = [(ref, ref) for ref in ("Ale", "Gin", "Rum", "Tea", "tea")]
        for name in THREE:
            until(lambda name=name: site.rows("tags", name) == sorted([*kept, ("Port", "port")]))
            assert ask(name, "find", "tea") == [("Tea",), ("tea",)]
            assert ask(name, "find", "Rum") == []

        # Only a dict of another module changes.  A restore needs no old code.
        assert site.run("backup", tmp_path / "before")[0] == 0
        synonyms("{'Chai': 'tea', 'Grog': 'water'}")
        bank.restart("bank-0")
        ask("bank-0", "tag", "Chai")
        bank.install(LOWER, "bank-1", "bank-2")
        ask("bank-0", "tag", "Grog")
        assert {("Chai", "chai"), ("Grog", "water")} < {*site.rows("tags")}
        assert ask("bank-0", "find", "tea") == [("Chai",), ("Tea",), ("tea",)]
        assert bank.restore(TAGS, tmp_path / "before")[0] == 0


@pytest.mark.slow
def test_a_rollback_may_also_undo_an_edit_but_needs_the_stored_code(tmp_path, synonyms):
    wider = LOWER + "    more = table(n=int)\n"
    with bank_of(tmp_path, TAGS) as bank:
        bank.site.nodes["bank-0"].ask("tag", "Tea", timeout=60)
        bank.install(wider)
        (archive,) = (
            one for one in tmp_path.glob("bank-0/*.zip") if running_version(bank) in one.name
        )
        code = archive.read_bytes()
        archive.unlink()
        assert "plain, and that code cannot be loaded" in bank.refusal(TAGS)
        archive.write_bytes(code)
        bank.install(TAGS, "bank-0")
        assert bank.site.nodes["bank-0"].ask("find", "Tea", timeout=60).rows == [("Tea",)]


def running_version(bank):
    return bank.site.nodes["bank-0"].status()["logs"][0]["version"]


GROUPS = """
from bloomish import *
a, b, n = variables("a b n")
@function
def fee(amount: int) -> int:
    return 1
class Bank(Service):
    partition(by="account", groups=2)
    balance = counter(account=int)
    transfer = operation(source=int, target=int, amount=int)
    balance.add(a, -n - fee(n)) <+ transfer(a, b, n)
    balance.add(b, n + fee(n)) <+ transfer(a, b, n)
"""


@pytest.mark.slow
def test_a_commit_between_groups_runs_with_the_code_of_one_group(tmp_path):
    with bank_of(tmp_path, GROUPS, "bank0-0", "bank1-0") as bank:
        for fee, updated in ((1, "bank0-0"), (10, "bank0-0"), (10, "bank1-0")):
            bank.install(GROUPS.replace("return 1", f"return {fee}"), updated)
            for account in range(1, 9):
                bank.site.nodes[updated].ask("transfer", 0, account, 0, timeout=60)

        def balances():
            return dict(row for name in bank.site.nodes for row in bank.site.rows("balance", name))

        until(lambda: len(balances()) == 9 and sum(balances().values()) == 0)
        assert {balances()[account] for account in range(1, 9)} <= {12, 21}


DOOR = """
from bloomish import *
n = variables("n")
@function
def price(n: int) -> int:
    return n
class Door(Program):
    scan = input(visitor=int)
    paid = table(visitor=int, price=int, durable=True)
    paid(n, price(n)) <= scan(n)
cluster = Cluster(door=replicated(Door, 1))
"""


@pytest.mark.slow
def test_a_replicated_node_of_a_program_takes_an_edit(tmp_path):
    (file := tmp_path / "door.py").write_text(DOOR)
    with site_of(tmp_path, file, "door-0-0", begins=False) as site:
        words = ["node", "door-0-0", f"--cluster={site.file}", f"--data={tmp_path / 'data'}"]

        def prices_after(visitor):
            with suppress(RequestFailed), connect("door-0", cluster=site.file, timeout=60) as door:
                door.insert("scan", [(visitor,)])
                return dict(door.contents("paid"))
            return {}  # the switch has broken the connection

        visitors = count(1)
        for factor in (1, 10):
            file.write_text(DOOR.replace("return n", f"return n * {factor}"))
            with subprocess.Popen([sys.executable, "-m", "bloomish", *words]) as member:
                try:
                    while (prices := prices_after(last := next(visitors))).get(
                        last
                    ) != last * factor:
                        assert member.poll() is None
                finally:
                    member.terminate()
            assert prices[min(prices)] == min(prices)
