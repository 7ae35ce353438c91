"""Clusters with replies and atomic commits go through edits, restarts and lost disks."""

import io
import shutil
from contextlib import redirect_stdout
from dataclasses import replace

import pytest

from bloomish import BloomishError, OutcomeUnknown, connect
from bloomish.analysis.load_with_coordination import load_with_stored_plan
from bloomish.cli.main import run
from bloomish.runtime.node.safety_checks.plan_handshake import NodeChoices
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.runtime.operate.test_cluster_choices import export, import_rows
from tests.waiting import until

pytestmark = pytest.mark.slow
TALLY = """
from bloomish import *
amount, gate, node, request, total = variables("amount gate node request total")
class Wire(Program):
    add = channel(to=Address, gate=Address, request=str, amount=int)
    done = channel(to=Address, request=str)
class Gate(Wire):
    stores = roster("store")
    put = input(request=str, amount=int)
    answer = output(request=str, ok=bool)
    Wire.add(node, here, request, amount) <~ put(request, amount) & stores(node)
    answer(request, True) <= Wire.done(_, request)
class Store(Wire):
    totals = table(one=Key(int), total=int, durable=True)
    assume("copies", totals)
    totals <= [(0, 0)]
    totals(0, total + amount) <+- Wire.add(_, _, _, amount) & totals(0, total)
    Wire.done(gate, request) <~ Wire.add(_, gate, request, _)
cluster = Cluster(gate=Gate * 2, store=Store * 2)
"""
MOVES = """
from bloomish import *
amount, gate, node, request, total = variables("amount gate node request total")
class Wire(Program):
    debit = channel(to=Address, gate=Address, request=str, amount=int)
    credit = channel(to=Address, request=str, amount=int)
    done = channel(to=Address, request=str, durable=True)
class Gate(Wire):
    stores = roster("store")
    shard = scratch(number=Key(int), node=Address)
    put = input(request=str, amount=int)
    answer = output(request=str, ok=bool)
    assume("together", Wire.debit, Wire.credit)
    shard(index(node), node) <= stores(node)
    Wire.debit(node, here, request, amount) <~ put(request, amount) & shard(0, node)
    Wire.credit(node, request, amount) <~ put(request, amount) & shard(1, node)
    answer(request, True) <= Wire.done(_, request)
class Store(Wire):
    totals = table(one=Key(int), total=int, durable=True)
    assume("varies", totals)
    assume("decides", totals)
    totals <= [(0, 100)]
    covered = Wire.debit(_, gate, request, amount) & totals(0, total) & (total >= amount)
    totals(0, total - amount) <+- covered
    totals(0, total + amount) <+- Wire.credit(_, _, amount) & totals(0, total)
    Wire.done(gate, request) <~ covered
cluster = Cluster(gate=Gate * 2, store=Store * 2)
"""
VARIES = TALLY.replace('"copies"', '"varies"')
APART = MOVES.replace('"together"', '"apart"')
STORES = ("store-0", "store-1")
NODES = (*STORES, "gate-0", "gate-1")


@pytest.fixture
def site(request, tmp_path):
    (file := shared_path(tmp_path, "app.py")).write_text(request.param)
    with site_of(tmp_path, file, *NODES, settings="coordinate = true", begins=False) as site:
        site.found(*NODES)
        put(site, "gate-1")
        yield site


def running(*programs):
    names = {TALLY: "log", MOVES: "commit", VARIES: "queue", APART: "queues"}
    return pytest.mark.parametrize("site", programs, ids=names.get, indirect=True)


def put(site, gate):
    assert site.nodes[gate].ask("put", 1, timeout=30).ok


def edit(site, text):
    site.stop(*NODES)
    site.program.write_text(text)
    site.found(*NODES)


def replace_disk(site, name):
    site.stop(name)
    shutil.rmtree(site.folder / name)
    site.found(name)
    status, said = site.run("members", "replace", name, "--empty")
    assert status == 0, said


def preview(site, text):
    (file := site.folder / "next.py").write_text(text)
    with redirect_stdout(io.StringIO()) as said:
        return run(["check", str(file), "--against", str(site.file)]), said.getvalue()


def export_and_import(site, monkeypatch):
    site.stop(*NODES)
    for name in NODES:
        status, said = import_rows(site, name, export(site, name), monkeypatch)
        assert status == 0, said
    site.found(*NODES)


@running(MOVES)
@pytest.mark.parametrize("lost", ["gate-1", "store-0"])
def test_a_commit_reuses_no_number_after_a_lost_disk(site, lost):
    put(site, "gate-1")
    until(lambda: site.rows("totals", "store-1") == [(0, 102)])
    until(lambda: not site.rows("commit.waiting", "gate-1"))
    site.stop("gate-1")  # so that no copy of a message is under way
    site.found("gate-1")
    replace_disk(site, lost)
    put(site, "gate-1")
    until(lambda: site.rows("totals", "store-1") == [(0, 103)])


@running(TALLY)
def test_a_kept_log_keeps_the_deduplication_of_its_replies(site, monkeypatch):
    status, said = preview(site, VARIES)
    assert status == 0 and "this change of the plan can roll" in said, said
    edit(site, VARIES)
    replace_disk(site, "gate-1")
    put(site, "gate-1")
    export_and_import(site, monkeypatch)
    put(site, "gate-0")
    until(lambda: [site.rows("totals", name) for name in STORES] == [[(0, 3)]] * 2)


@running(TALLY)
def test_a_new_node_refuses_a_plan_that_lacks_a_choice_of_its_peers(site, monkeypatch):
    edit(site, VARIES)
    monkeypatch.setattr(NodeChoices, "has_other_steps", lambda *_: False)  # no peer has a record
    monkeypatch.setattr("bloomish.runtime.node.replica.adopted_plan.earlier_plans", lambda *_: ())
    monkeypatch.setattr(
        "bloomish.runtime.node.replica.adopted_plan.load_with_stored_plan",
        lambda spec, kept: load_with_stored_plan(spec, replace(kept, deduplicated=frozenset())),
    )
    with pytest.raises(BloomishError, match="keeps other mechanisms"):
        replace_disk(site, "gate-1")


@running(MOVES)
def test_a_kept_commit_says_that_its_parts_now_take_effect_alone(site):
    status, said = preview(site, APART)
    assert status == 0 and "atomic commit for Wire.credit: these rows may now take effect" in said
    edit(site, APART)
    assert "no transaction for Wire.credit, Wire.debit, so each" in site.run("status")[1]
    site.nodes["gate-0"].insert("put", [("not covered", 1_000)])
    until(lambda: site.rows("totals", "store-1") == [(0, 1_101)])


@running(APART)
def test_queues_give_way_to_a_commit_as_check_says_and_are_exported(site, monkeypatch):
    until(lambda: site.rows("totals", "store-1") == [(0, 101)])
    status, said = preview(site, MOVES)
    assert status == 0 and "cannot roll" in said and "refused" not in said, said
    edit(site, MOVES)
    assert preview(site, MOVES)[0] == 0
    put(site, "gate-0")
    export_and_import(site, monkeypatch)
    put(site, "gate-0")
    until(lambda: site.rows("totals", "store-1") == [(0, 103)])


FORGETFUL = TALLY.replace("class Gate(Wire):", 'class Gate(Wire):\n    assume("forgets", Wire.add)')


@pytest.mark.parametrize(
    ("site", "total"), [(TALLY, 11), (FORGETFUL, 6)], ids=["kept", "forgets"], indirect=["site"]
)
def test_decided_does_not_return_for_a_row_that_a_restart_may_have_lost(site, total):
    site.stop(*STORES)
    with connect("gate-0", cluster=site.file, timeout=60) as gate:
        gate.insert("put", [("lost", 5)])
        site.stop("gate-0")
        site.found("gate-0", *STORES)
        with pytest.raises(OutcomeUnknown, match="gate-0 has been restarted"):
            gate.decided()
        gate.insert("put", [("again", 5)])
        gate.decided()
    until(lambda: site.rows("totals", "store-0") == [(0, total)])


ROLES = """
from bloomish import *
amount, node, total = variables("amount node total")
class Wire(Program):
    debit = channel(to=Address, amount=int)
    credit = channel(to=Address, amount=int)
    fee = channel(to=Address, amount=int)
class Gate(Wire):
    sources, targets, banks = roster("source"), roster("target"), roster("bank")
    put = input(amount=int)
    assume("together", Wire.debit, Wire.credit, Wire.fee)
    Wire.debit(node, amount) <~ put(amount) & sources(node)
    Wire.credit(node, amount) <~ put(amount) & targets(node)
    Wire.fee(node, amount) <~ put(amount) & banks(node)
class Account(Wire):
    totals = table(one=Key(int), total=int, durable=True)
    totals <= [(0, 100)]
class Source(Account):
    Account.totals(0, total - amount) <+- (
        Wire.debit(_, amount) & Account.totals(0, total) & (total >= amount)
    )
    assume("decides", Account.totals)
class Target(Account):
    Account.totals(0, total + amount) <+- Wire.credit(_, amount) & Account.totals(0, total)
class Bank(Account):
    Account.totals(0, total + 1) <+- Wire.fee(_, _) & Account.totals(0, total)
cluster = Cluster(gate=Gate, source=Source, target=Target, bank=Bank)
"""
ALL_APART = ROLES.replace('"together"', '"apart"')
ONE_APART = ROLES.replace(", Wire.fee)", ')\n    assume("apart", Wire.fee)')
ACCOUNTS = ("source-0", "target-0", "bank-0")


@pytest.mark.parametrize(
    ("edited", "has_notes"),
    [
        (ALL_APART.replace("total + amount", "amount + total"), True),
        (ONE_APART, True),
        (ALL_APART, False),
    ],
    ids=["all apart", "one apart", "stores of 0.9.0"],
)
def test_all_roles_keep_the_same_commit(edited, has_notes, tmp_path, monkeypatch):
    def move(expected):
        site.found("gate-0", *ACCOUNTS)
        site.nodes["gate-0"].insert("put", [(5,)])
        until(lambda: [site.rows("totals", name)[0][1] for name in ACCOUNTS] == expected)
        site.stop("gate-0", *ACCOUNTS)

    if not has_notes:
        monkeypatch.setattr("bloomish.runtime.node.startup.record_choices", lambda *_: None)
    (file := shared_path(tmp_path, "app.py")).write_text(ROLES)
    names = ("gate-0", *ACCOUNTS)
    with site_of(tmp_path, file, *names, settings="coordinate = true", begins=False) as site:
        move([95, 105, 101])
        file.write_text(edited)
        move([90, 110, 102])
        if has_notes:
            for name in names:
                assert import_rows(site, name, export(site, name), monkeypatch)[0] == 0
            move([85, 115, 103])
