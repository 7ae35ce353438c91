"""`restore` migrates a backup of another mode, and `data import` strands no row in one."""

import io
import json
import shutil
import subprocess
import sys
from contextlib import ExitStack, redirect_stdout
from zipfile import ZipFile

import pytest

from bloomish import connect
from bloomish.cli.main import run
from bloomish.runtime.operate.backup_files import NODES
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.migration.support import migrate
from tests.runtime.operate.migration.test_migrate import (
    COORDINATED,
    MODES,
    NAMES,
    SERVERS,
    SOURCE,
    WEB,
    add,
    set_mode,
    set_new_mode,
    stopped_site,
)

pytestmark = pytest.mark.slow


def lose_stores(site, names=NAMES):
    for name in names:
        shutil.rmtree(site.folder / name)


def backup_of(site, names=NAMES):
    """Return a backup of the stopped nodes.  `bloomish backup` would let their rows arrive."""
    with ZipFile(backup := site.folder / "all.backup", "w") as archive:
        archive.writestr(NODES, json.dumps({"format": 1, "nodes": names, "rosters": {}}))
        for name in names:
            archive.write(site.folder / name / f"{name}.sqlite", f"{name}.sqlite")
    lose_stores(site)
    return backup


def export_of(site, name):
    with redirect_stdout(rows := io.StringIO()):
        assert run(["data", "export", str(site.folder / name / f"{name}.sqlite")]) == 0
    return rows.getvalue()


def restore(site, backup, *options):
    return site.run("restore", backup, "--data", site.folder / "{node}", *options)


@pytest.mark.sample("to a log", "from a log")
@MODES
def test_a_row_on_its_way_in_a_backup_acts_once_in_another_mode(old, new, logs, tmp_path):
    with stopped_site(tmp_path, old) as site:
        backup = backup_of(site)
        set_new_mode(site, new)
        assert restore(site, backup, "--dry-run")[0] == 0 and not [*tmp_path.rglob("*.sqlite")]
        status, said = restore(site, backup)
        assert status == 0, said
        site.found(*NAMES)
        add(site, 1, 3, 123)
        assert len(site.nodes[SERVERS[0]].status()["logs"]) == logs


def test_migrated_stores_are_sent_to_waiting_nodes(tmp_path):
    with stopped_site(tmp_path, "") as site, ExitStack() as stack:
        backup = backup_of(site)
        set_mode(site, COORDINATED)
        for name in NAMES:
            words = ["node", name, "--cluster", site.file, "--data", tmp_path / name]
            command = [sys.executable, "-m", "bloomish", *words, "--wait-for-founding"]
            stack.callback(stack.enter_context(subprocess.Popen(command)).kill)
        status, said = site.run("restore", backup, "--send")
        assert status == 0, said
        for name in NAMES:
            site.nodes[name] = stack.enter_context(connect(name, cluster=site.file, timeout=60))
        add(site, 1, 3, 123)


def test_the_export_of_a_replica_is_restored_without_its_log(tmp_path):
    with stopped_site(tmp_path, COORDINATED) as site:
        (export := tmp_path / "rows.jsonl").write_text(export_of(site, SERVERS[0]))
        lose_stores(site)
        set_mode(site, "")
        status, said = restore(site, export)
        assert status == 0, said
        site.found(*NAMES)
        add(site, 1, 3, 13)


def test_a_restore_drops_no_message_for_a_node_that_its_backup_lacks(tmp_path):
    with stopped_site(tmp_path, "") as site:
        backup = backup_of(site, (WEB, SERVERS[0]))
        set_mode(site, COORDINATED)
        status, said = restore(site, backup)
        assert status == 2 and "web-0 still has 1 row in -outbox" in said
        assert not [*tmp_path.rglob("*.sqlite")]


def test_a_node_of_the_backup_is_migrated_into_a_group(tmp_path):
    members = [f"{WEB}-{number}" for number in range(3)]
    with stopped_site(tmp_path, COORDINATED) as site:
        backup = backup_of(site)
    (program := tmp_path / "group.py").write_text(SOURCE.replace("=Web,", "=replicated(Web, 3),"))
    with site_of(tmp_path, str(program), *members, *SERVERS, begins=False) as site:
        status, said = restore(site, backup)
        assert status == 0, said
    assert all((tmp_path / member / f"{WEB}.sqlite").exists() for member in members)
    assert '{"key": 1, "total": 12}' in export_of(site, SERVERS[0])


@pytest.mark.parametrize(
    ("old", "new"), [("", COORDINATED), (COORDINATED, "")], ids=["to a log", "from a log"]
)
def test_an_import_leaves_another_mode_to_the_migration(old, new, tmp_path, monkeypatch):
    def take(name):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(exports[name].encode())))
        return site.run("data", "import", tmp_path / name / f"{name}.sqlite")

    with stopped_site(tmp_path, old) as site:
        exports = {name: export_of(site, name) for name in NAMES}
        lose_stores(site)
        set_mode(site, new)
        status, said = take(WEB)
        assert status == 2 and "the mode that wrote it" in said and "leave out" not in said
        set_mode(site, old)
        assert [take(name)[0] for name in NAMES] == [0, 0, 0]
        set_mode(site, new)
        migrate(site)
        site.found(*NAMES)
        add(site, 1, 3, 123)
