"""Backups and exports bring back a plan that a new cluster would not get."""

import asyncio
import io
import json
import shutil
from contextlib import redirect_stdout

import pytest

from bloomish.cli.main import run
from bloomish.runtime.operate.continuous.follow_loop import run_continuous_backup
from tests.runtime.node.test_one_plan import FREE, LOGGED, OLD, claim
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture
def site(tmp_path):
    """Run a cluster whose registries have a log."""
    (file := shared_path(tmp_path, "names.py")).write_text(LOGGED)
    with site_of(tmp_path, file, *OLD, settings="coordinate = true", begins=False) as site:
        site.found(*OLD)
        claim(site, "desk-0", "ada")
        yield site


def edit_to_need_no_log(site):
    site.stop(*OLD)
    site.program.write_text(FREE)


def with_drop(rule):
    """Return the program with a second channel, and one rule that reads it."""
    wire = "    drop = channel(to=Address, name=str)\nclass Desk(Wire):\n"
    sending = "    Wire.drop(node, name) <~ want(name, '') & registries(node)\nclass Registry"
    reading = (
        f"    drops = table(name=str)\n    dropped = Wire.drop(_, name)\n    {rule}\ncluster ="
    )
    reading = '    assume("apart", Wire.claim, Wire.drop)\n' + reading
    text = LOGGED.replace("class Desk(Wire):\n", wire).replace("class Registry", sending)
    return text.replace("cluster =", reading)


def logs_of(site):
    return [log for name in OLD[:2] for log in site.nodes[name].status()["logs"]]


def lose_all_disks(site):
    site.stop(*site.nodes)
    for name in OLD:
        shutil.rmtree(site.folder / name)


def check_log_goes_on(site):
    claim(site, "desk-0", "bob")
    for name in OLD[:2]:
        assert sorted(site.rows("owners", name)) == [("ada", "desk-0"), ("bob", "desk-0")]
    assert len(logs_of(site)) == 2


def restore(site, source):
    lose_all_disks(site)
    status, said = site.run("restore", source, "--data", site.folder / "{node}")
    assert status == 0, said
    site.found(*OLD)
    check_log_goes_on(site)


def export(site, name):
    with redirect_stdout(io.StringIO()) as text:
        assert run(["data", "export", str(site.folder / name / f"{name}.sqlite")]) == 0
    return text.getvalue()


def import_rows(site, name, text, monkeypatch):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
    return site.run("data", "import", site.folder / name / f"{name}.sqlite")


def test_a_backup_from_before_the_edit_keeps_its_log(site):
    assert site.run("backup", backup := site.folder / "old.backup", "--log-only")[0] == 0
    edit_to_need_no_log(site)
    restore(site, backup)
    assert [path.name for path in site.folder.glob("old.backup*")] == ["old.backup"]


def test_a_backup_from_after_the_edit_keeps_its_log(site):
    edit_to_need_no_log(site)
    site.found(*OLD)
    assert site.run("backup", backup := site.folder / "new.backup")[0] == 0
    restore(site, backup)


def test_a_continuous_backup_follows_a_kept_log(site):
    edit_to_need_no_log(site)
    site.found(*OLD)

    async def follow_until_copied():
        stop, folder = asyncio.Event(), site.folder / "backups"
        await run_continuous_backup(
            str(site.file), folder, 3600, 3600, stop, lambda text: stop.set(), print, log_only=True
        )
        return folder

    restore(site, asyncio.run(follow_until_copied()))


def test_an_import_keeps_a_command_that_a_new_cluster_would_not_order(site, monkeypatch):
    """Both plans have the same tables, so only the choices tell them apart."""
    site.stop(*OLD)
    site.program.write_text(with_drop("owners(name) <- dropped & owners(name, _)"))
    site.found(*OLD)
    until(lambda: all(log["version"] == log["newest"] for log in logs_of(site)))
    site.stop(*OLD)
    site.program.write_text(with_drop("drops(name) <= dropped"))
    for name in OLD[:2]:
        assert import_rows(site, name, export(site, name), monkeypatch)[0] == 0
    site.found(*OLD)
    site.nodes["desk-0"].insert("want", [("cy", "")])
    for name in OLD[:2]:
        until(lambda name=name: ("cy",) in site.rows("drops", name))


def test_an_export_is_restored_with_its_log(site):
    edit_to_need_no_log(site)
    (file := site.folder / "rows.jsonl").write_text(export(site, "registry-0"))
    restore(site, file)


def test_an_import_keeps_the_plan_only_with_the_inserted_rows(site, monkeypatch):
    edit_to_need_no_log(site)
    exports = {name: export(site, name) for name in OLD}
    assert '"choices": {"logs": {"registry": "order"}' in exports["desk-0"]
    for name, text in exports.items():
        assert import_rows(site, name, text, monkeypatch)[0] == 0
    site.found(*OLD)
    check_log_goes_on(site)
    lose_all_disks(site)
    for name in OLD[:2]:
        own = (line for line in exports[name].splitlines() if "." not in json.loads(line)["table"])
        assert import_rows(site, name, "\n".join(own), monkeypatch)[0] == 0
    site.found(*OLD)
    claim(site, "desk-0", "bob")
    assert ("ada", "desk-0") in site.rows("owners", OLD[0])
    assert "keeps the coordination" not in site.run("status")[1]


def test_damaged_choices_are_refused(site, monkeypatch):
    edit_to_need_no_log(site)
    text = export(site, "desk-0").replace('"logs": {', '"lugs": {')
    status, said = import_rows(site, "desk-0", text, monkeypatch)
    assert status == 2 and "the choice 'lugs' is not known" in said
