"""A new operation behind a log, a queue or a commit needs no full stop, and moves no other."""

import shutil

import pytest

from bloomish.runtime.node.replica.inserted_mechanisms import durable_modules
from bloomish.runtime.store.upgrade import saved_program
from tests.releases.test_repaired_plans import runs_new_rules
from tests.runtime.node.test_edited_plans import preview
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

OLD = """
from bloomish import *
name, node, user = variables("name node user")
class Wire(Program):
    claimed = channel(to=Address, name=str, user=str)
    # new: released = channel(to=Address, name=str)
class Gateway(Wire):
    masters = roster("master")
    claim = input(name=str, user=str)
    Wire.claimed(node, name, user) <~ claim(name, user) & masters(node)
    # new: release = input(name=str)
    # new: Wire.released(node, name) <~ release(name) & masters(node)
class Master(Wire):
    owners = table(name=Key(str), user=str, durable=True)
    assume("copies", owners)
    owners(name, user) <+ Wire.claimed(_, name, user) & notin(owners(name, _))
    # new: owners(name) <- Wire.released(_, name)
cluster = Cluster(gateway=Gateway, master=Master * 3)
"""
NEW = OLD.replace("# new: ", "")
GATEWAY, MASTERS = "gateway-0", ("master-0", "master-1", "master-2")


@pytest.mark.slow
def test_its_first_command_waits_until_the_log_has_switched(tmp_path, caplog):
    def has_owners(*names):
        until(lambda: [name for name, _ in sorted(site.rows("owners", "master-0"))] == [*names])

    (file := tmp_path / "owners.py").write_text(OLD)
    with site_of(tmp_path, file, GATEWAY, *MASTERS, settings="coordinate = true") as site:
        site.nodes[GATEWAY].insert("claim", [("a", "ann")])
        has_owners("a")
        status, said = preview(site, NEW)
        assert status == 0 and "Wire.released: restart the receivers first" in said, said
        assert "cannot roll" not in said
        file.write_text(NEW)
        for name in MASTERS[:2]:
            site.stop(name)
            site.found(name)
        site.nodes[GATEWAY].insert("claim", [("b", "bob")])
        has_owners("a", "b")
        site.stop("master-2", GATEWAY)  # the others have a majority, but cannot switch yet
        site.start(GATEWAY)
        site.nodes[GATEWAY].insert("release", [("a",)])
        until(lambda: "once all replicas have the new rules" in caplog.text)
        site.start("master-2")
        until(lambda: all(runs_new_rules(site.nodes[name]) for name in MASTERS))
        has_owners("b")


QUEUED = """
from bloomish import *
amount, node, total = variables("amount node total")
class Wire(Program):
    added = channel(to=Address, amount=int)
    # new: scaled = channel(to=Address, amount=int)
class Gate(Wire):
    stores = roster("store")
    old = input(amount=int)
    Wire.added(node, amount) <~ old(amount) & stores(node)
    # new: new = input(amount=int)
    # new: Wire.scaled(node, amount) <~ new(amount) & stores(node)
class Store(Wire):
    totals = table(one=Key(int), total=int, durable=True)
    assume("varies", totals)
    totals <= [(0, 100)]
    totals(0, total + amount) <+- Wire.added(_, amount) & totals(0, total)
    # new: totals(0, total * amount) <+- Wire.scaled(_, amount) & totals(0, total)
cluster = Cluster(gate=Gate, store=Store * 2)
"""
COMMITTED = """
from bloomish import *
amount, node, total = variables("amount node total")
class Wire(Program):
    moved = channel(to=Address, amount=int)
    # new: scaled = channel(to=Address, amount=int)
class Gate(Wire):
    stores = roster("store")
    shard = scratch(number=Key(int), node=Address)
    shard(index(node), node) <= stores(node)
    old = input(amount=int)
    assume("together", Wire.moved)
    Wire.moved(node, -amount) <~ old(amount) & shard(0, node)
    Wire.moved(node, amount) <~ old(amount) & shard(1, node)
    # new: new = input(amount=int)
    # new: assume("together", Wire.scaled)
    # new: Wire.scaled(node, amount) <~ new(amount) & shard(0, node)
    # new: Wire.scaled(node, amount + 1) <~ new(amount) & shard(1, node)
class Store(Wire):
    totals = table(one=Key(int), total=int, durable=True)
    assume("varies", totals)
    assume("decides", totals)
    totals <= [(0, 100)]
    totals(0, total + amount) <+- Wire.moved(_, amount) & totals(0, total) & (total + amount >= 0)
    # new: totals(0, total * amount) <+- Wire.scaled(_, amount) & totals(0, total) & (total > 0)
cluster = Cluster(gate=Gate, store=Store * 2)
"""
GATE, STORES = "gate-0", ("store-0", "store-1")


def has_totals(site, *totals, names=STORES):
    until(lambda: [site.rows("totals", name) for name in names] == [[(0, n)] for n in totals])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "advice", "rolled", "scaled"),
    [
        (QUEUED, "restart the receivers first", (106, 106), (212, 212)),
        (COMMITTED, "among them the coordinator first", (94, 106), (188, 318)),
    ],
    ids=["queue", "commit"],
)
def test_a_new_channel_rolls_with_rows_on_their_way(source, advice, rolled, scaled, tmp_path):
    (file := tmp_path / "totals.py").write_text(source)
    with site_of(tmp_path, file, GATE, *STORES, settings="coordinate = true") as site:
        status, said = preview(site, new := source.replace("# new: ", ""))
        assert status == 0 and advice in said and "cannot roll" not in said, said
        file.write_text(new)
        for name in STORES:
            site.stop(name)
            site.nodes[GATE].insert("old", [(1,)])
            site.found(name)
            site.nodes[GATE].insert("old", [(2,)])
        has_totals(site, *rolled)
        site.stop(GATE)
        site.found(GATE)
        site.nodes[GATE].insert("new", [(2,)])
        has_totals(site, *scaled)
        assert site.run("status")[0] == 0


@pytest.mark.slow
def test_a_participant_with_the_old_rules_aborts_a_new_transaction(tmp_path):
    (file := tmp_path / "totals.py").write_text(COMMITTED)
    with site_of(tmp_path, file, GATE, *STORES, settings="coordinate = true") as site:
        file.write_text(COMMITTED.replace("# new: ", ""))
        site.stop("store-0", GATE)
        site.found("store-0", GATE)
        site.nodes[GATE].insert("new", [(2,)])
        site.nodes[GATE].insert("old", [(1,)])
        until(lambda: not site.rows("commit.waiting", GATE))
        has_totals(site, 99, 101)


FEATURES = """
from bloomish import *
amount, node, total = variables("amount node total")
class Wire(Program):
    # new: to_bank = channel(to=Address, amount=int)
    to_store = channel(to=Address, amount=int, durable=True)
class Gate(Wire):
    banks, stores = roster("bank"), roster("store")
    # new: new = input(amount=int)
    # new: Wire.to_bank(node, amount) <~ new(amount) & banks(node)
    old = input(amount=int)
    Wire.to_store(node, amount) <~ old(amount) & stores(node)
    ASSUME
class Account(Wire):
    totals = table(one=Key(int), total=int, durable=True)
    totals <= [(0, 100)]
    assume(KIND, totals)
class Bank(Account):
    pass
    # new: Account.totals(0, 2 * total + amount) <+- Wire.to_bank(_, amount) & Account.totals(0, total) & (total > amount)
class Store(Account):
    Account.totals(0, 2 * total + amount) <+- Wire.to_store(_, amount) & Account.totals(0, total) & (total > amount)
cluster = Cluster(bank=Bank * 2, gate=Gate, store=Store * 2)
"""  # noqa: E501
TOGETHER = 'assume("together", Wire.to_store)\n    # new: assume("together", Wire.to_bank)'
BANKS = ("bank-0", "bank-1")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "added", "lines", "kind"),
    [("order", "order_bank", "", '"copies"'), ("commit", "commit_to_bank", TOGETHER, '"decides"')],
    ids=["log", "commit"],
)
def test_a_feature_at_another_role_takes_no_stored_path(path, added, lines, kind, tmp_path):
    def paths(name):
        program = saved_program(tmp_path / name / f"{name}.sqlite")
        return {one for one in durable_modules(program) if one.startswith(path)}

    source, names = FEATURES.replace("ASSUME", lines).replace("KIND", kind), (*BANKS, GATE, *STORES)
    (file := tmp_path / "features.py").write_text(source)
    with site_of(tmp_path, file, *names, settings="coordinate = true") as site:
        status, said = preview(site, new := source.replace("# new: ", ""))
        assert status == 0 and "moves" not in said, said
        site.stop(*STORES)
        site.nodes[GATE].insert("old", [(1,)])
        site.stop(*BANKS, GATE)
        file.write_text(new)
        site.found(*names)
        site.nodes[GATE].insert("new", [(2,)])
        has_totals(site, 202, 202, 201, 201, names=(*BANKS, *STORES))
        until(lambda: site.run("status")[0] == 0)  # both logs have one identity
        assert not any("kept_plan" in node.status() for node in site.nodes.values())
        site.stop(GATE)
        shutil.rmtree(tmp_path / GATE)
        site.found(GATE)
        assert site.run("members", "replace", GATE, "--empty")[0] == 0
        site.nodes[GATE].insert("old", [(3,)])
        has_totals(site, 405, 405)
    assert (paths("store-0"), paths("bank-0")) == ({path}, {added})
