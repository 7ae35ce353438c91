"""A service of 0.11.0 keeps its free calls, until an edit says which of them stay."""

import io
import re
import shutil
from contextlib import redirect_stdout
from functools import partial

import pytest

from bloomish import BloomishError, NodeUnavailable
from bloomish.cli.main import run
from bloomish.earlier_releases.kept_calls import KEPT
from bloomish.ir.service_structure import PENDING_CALLS
from bloomish.runtime.node.startup import NodeOptions
from bloomish.runtime.store.upgrade import saved_program
from tests.operations.cashbook import until
from tests.releases.old_folders import recorded_cluster
from tests.releases.test_repaired_plans import runs_new_rules
from tests.runtime.operate.edits.sites import site_of

pytestmark = pytest.mark.slow
SERVICE = """
from bloomish import *
account, n = variables("account n")
class Bank(Service):
    balance = counter(account=str)
    deposit = operation(account=str, amount=int)
    statement = query(account=str).returns(balance=int)

    balance.add(account, n) <+ deposit(account, n)
    statement.answer(n) <= statement(account) & balance(account, n)
cluster = Cluster(bank=Bank * 3)
"""
NODES = ("bank-0", "bank-1", "bank-2")


@recorded_cluster("0.11.0", SERVICE, *NODES, settings="# coordinate")
def deposits(old):
    with old.nodes(*NODES) as nodes:
        nodes["bank-0"].ask("deposit", "ada", 5, timeout=60)
        nodes["bank-0"].decided()


def start_all(site):
    site.start(*NODES)
    for name in NODES:
        until(lambda name=name: runs_new_rules(site.nodes[name]))


def deposit_alone(site, name):
    """Return the balance after a deposit at a replica whose peers have just stopped."""
    node = site.nodes[name]
    node.ask("statement", "ada", latest=True, timeout=60)
    site.stop(*(other for other in NODES if other != name))
    node.ask("deposit", "ada", 1, timeout=2)
    return node.ask("statement", "ada").rows[0].balance


def test_an_unchanged_service_answers_alone_also_after_a_disk_is_replaced(tmp_path):
    with deposits.site(tmp_path) as site:
        start_all(site)
        site.stop(*NODES)
        shutil.rmtree(site.folder / "bank-2")
        site.start(*reversed(NODES))
        until(lambda: site.run("members", "replace", "bank-2")[0] == 0)
        assert deposit_alone(site, "bank-2") == 6


@pytest.mark.parametrize("sends", [False, True], ids=["folders", "sent"])
def test_an_unchanged_service_answers_alone_after_a_restore(tmp_path, monkeypatch, sends):
    with deposits.site(tmp_path) as site:
        start_all(site)
        assert site.run("backup", tmp_path / "bank.backup")[0] == 0
        site.stop(*NODES)
        for name in NODES:
            shutil.rmtree(site.folder / name)
        if sends:
            waiting = partial(NodeOptions, waits_for_founding=True)
            monkeypatch.setattr("bloomish.runtime.node.startup.NodeOptions", waiting)
            site.start(*NODES)
        target = ["--send"] if sends else ["--data", site.folder / "{node}"]
        status, said = site.run("restore", tmp_path / "bank.backup", *target)
        assert status == 0, said
        site.start(*() if sends else NODES)
        assert deposit_alone(site, "bank-2") == 6


def export(site, name, is_old):
    """Return the export of a replica, and delete its store.  Release 0.11.0 wrote no `KEPT`."""
    with redirect_stdout(rows := io.StringIO()):
        assert run(["data", "export", str(site.folder / name / f"{name}.sqlite")]) == 0
    shutil.rmtree(site.folder / name)
    assert KEPT in rows.getvalue()
    return re.sub(f', "{KEPT}": "\\w*"', "", rows.getvalue()) if is_old else rows.getvalue()


def import_all(site, monkeypatch, exports):
    for name, text in exports.items():
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
        status, said = site.run("data", "import", site.folder / name / f"{name}.sqlite")
        assert status == 0, said


@pytest.mark.sample("import-old", "restore-new")
@pytest.mark.parametrize("is_old", [True, False], ids=["old", "new"])
@pytest.mark.parametrize("way", ["import", "restore"])
def test_an_export_keeps_the_free_calls(way, is_old, tmp_path, monkeypatch):
    with deposits.site(tmp_path) as site:
        start_all(site)
        assert deposit_alone(site, "bank-2") == 6
        site.stop("bank-2")
        exports = {name: export(site, name, is_old) for name in NODES}
        assert PENDING_CALLS in exports["bank-2"]
        if way == "import":
            import_all(site, monkeypatch, exports)
        else:
            (path := tmp_path / "bank.jsonl").write_text(exports["bank-2"])
            status, said = site.run("restore", path, "--data", site.folder / "{node}")
            assert status == 0 and "lacks 1 free call" in said
        site.start(*NODES)
        balance = 6 if way == "import" else 5
        until(lambda: site.rows("balance", "bank-0") == [("ada", balance)])
        assert deposit_alone(site, "bank-0") == balance + 1


def test_an_export_keeps_no_call_whose_word_an_edit_has_removed(tmp_path, monkeypatch):
    (offline := tmp_path / "offline.py").write_text(
        SERVICE.replace("Service", "Service, offline=True")
    )
    (ordered := tmp_path / "ordered.py").write_text(SERVICE)
    with site_of(tmp_path, str(offline), "bank-0") as site:
        site.nodes["bank-0"].ask("deposit", "ada", 5)
        site.nodes["bank-0"].decided()
        until(lambda: not site.rows(PENDING_CALLS))
        site.stop("bank-0")
        exports = {"bank-0": export(site, "bank-0", is_old=False)}
        site.install(str(ordered))
        import_all(site, monkeypatch, exports)
    assert not saved_program(tmp_path / "bank-0" / "bank-0.sqlite").service.free


def test_the_first_edit_must_choose(tmp_path, capsys):
    edited = SERVICE.replace("    balance.add", "    notes = table(text=str)\n    balance.add")
    with deposits.site(tmp_path) as site:
        start_all(site)
        assert run(["check", str(site.program), "--against", str(site.file)]) == 0
        assert "deposit" not in capsys.readouterr().out
        site.program.write_text(edited)
        assert run(["check", str(site.program), "--against", str(site.file)]) == 1
        assert "a replica answers deposit alone" in capsys.readouterr().out
        site.stop(*NODES)
        with pytest.raises(BloomishError, match="declare each with `offline=True`"):
            site.start("bank-0")

        site.program.write_text(edited.replace("amount=int", "amount=int, ordered=True"))
        start_all(site)
        with pytest.raises(NodeUnavailable):
            deposit_alone(site, "bank-0")
