"""A backup replaces only a backup that is proved to be of the same cluster."""

import os
import shutil
import sqlite3
from contextlib import ExitStack, closing
from functools import partial
from types import SimpleNamespace
from zipfile import ZipFile

import pytest

from bloomish import join
from bloomish.cli.main import run
from bloomish.programs.log.interface import APPLIED, CONFIGURATION
from bloomish.runtime.node.safety_checks.disk_handshake import NOTE
from bloomish.runtime.operate.backup_rotation import replace_backup
from bloomish.runtime.store.sqlite_database import META
from tests.operations import cashbook
from tests.operations.cashbook import names_of, version
from tests.releases.record import HERE
from tests.releases.scenarios import SCENARIOS
from tests.releases.test_data import cluster_file, unpacked
from tests.runtime.inspect.query.test_ungrouped_columns import SERVICE as NOTES
from tests.runtime.node.group.test_processes import CELL, Pods
from tests.runtime.operate.edits.sites import Site, site_of
from tests.runtime.operate.test_whole_backups import RELAY, RELAYS, restored
from tests.waiting import until

pytestmark = pytest.mark.slow


def replaces(site, backup, *options):
    """Take a backup, and return whether the earlier file is gone.  If not, it is whole."""
    before = backup.read_bytes() if backup.exists() else None
    status, said = site.run("backup", backup, *options)
    assert status == 0, said
    kept = [*backup.parent.glob(f"{backup.name}.kept-*")]
    assert bool(kept) == ("warning: the earlier" in said)
    for path in kept:
        assert path.read_bytes() == before and path.name in said
        path.unlink()
    return not kept


def refuses(site, backup):
    before = backup.read_bytes()
    status, said = site.run("backup", backup)
    return status == 2 and "backup of another cluster" in said and backup.read_bytes() == before


def has_switched(node):
    status = node.status()
    is_newest = all(log["version"] == log["newest"] for log in status["logs"])
    return is_newest and not status["why_not_ready"]


def test_a_backup_of_all_nodes_is_told_from_that_of_another_cluster(tmp_path):
    (program := tmp_path / "relay.py").write_text(RELAY)
    backup, other = tmp_path / "backup", tmp_path / "other"
    with site_of(tmp_path, str(program), *RELAYS) as site:
        assert replaces(site, backup) and replaces(site, backup)
    other.mkdir()
    with site_of(other, str(program), *RELAYS) as site:
        assert refuses(site, backup)
    with restored(tmp_path, str(program), RELAYS) as site:
        assert replaces(site, backup)


def test_a_backup_whose_position_is_unreadable_is_kept(tmp_path):
    with closing(sqlite3.connect(old := tmp_path / "old")) as db, db:
        db.execute(f'CREATE TABLE "{META}" (name, value)')
        db.execute(f'INSERT INTO "{META}" VALUES (?, ?)', (NOTE, '{"disk": "a"}'))
        db.execute(f'CREATE TABLE "{CONFIGURATION}" (value)')
        db.execute(f'CREATE TABLE "{APPLIED}" (value)')  # in the last page
    content = old.read_bytes()
    (new := tmp_path / "new").write_bytes(content)
    old.write_bytes(content[:-4096] + b"x" * 4096)
    assert replace_backup(new, [frozenset("a")], old) == tmp_path / "old.kept-1"


def test_the_last_backup_of_a_lost_disk_stays(tmp_path):
    (program := tmp_path / "relay.py").write_text(RELAY)
    backup = tmp_path / "backup"
    with site_of(tmp_path, str(program), *RELAYS) as site:
        assert replaces(site, backup)
        site.stop("sink-1")
        shutil.rmtree(tmp_path / "sink-1")
        site.start("sink-1")
        assert not replaces(site, backup) and replaces(site, backup)
        os.mkfifo(pipe := tmp_path / "pipe")
        assert site.run("backup", pipe)[0] == 2 and pipe.is_fifo()


def test_groups_are_known_in_a_file_of_an_earlier_release_and_after_regrouping(tmp_path):
    backup = tmp_path / "backup"
    with site_of(tmp_path, version(tmp_path, 2), *names_of(2)) as site:
        assert replaces(site, backup)
    with ZipFile(backup, "a") as archive:
        archive.comment = b""  # release 0.7.0 wrote none
    with cashbook.restored(tmp_path, backup, "--new-salt") as site:
        assert refuses(site, backup)
    with cashbook.restored(tmp_path, backup) as site:
        assert replaces(site, backup)


def test_a_backup_with_commands_that_a_restore_has_lost_stays(tmp_path):
    (program := tmp_path / "notes.py").write_text(NOTES)
    older, newer = tmp_path / "older", tmp_path / "newer"
    with site_of(tmp_path, program, "n-0") as site:
        assert replaces(site, older)
        site.nodes["n-0"].ask("add", "late", timeout=60)
        assert replaces(site, newer)
    (folder := tmp_path / "restored").mkdir()
    with site_of(folder, program, "n-0", begins=False) as site:
        assert site.run("restore", older, "--data", folder / "{node}")[0] == 0
        site.start("n-0")
        assert not replaces(site, newer)
        assert replaces(site, newer)
        assert replaces(site, older)


def test_a_file_that_proves_nothing_gets_another_name(tmp_path):
    backup = tmp_path / "backup"
    with site_of(tmp_path, version(tmp_path), "book-0") as site:
        assert replaces(site, backup)
        with closing(sqlite3.connect(backup)) as db:
            db.executescript("""UPDATE "-bloomish" SET value = '{' WHERE name = 'disks'""")
        assert not replaces(site, backup) and replaces(site, backup)


@pytest.mark.parametrize(("release", "has_salt"), [("0.7.0", True), ("0.1.0-format3", False)])
def test_the_file_of_an_earlier_release_is_replaced_unless_a_restore_has_lost_the_proof(
    tmp_path, release, has_salt
):
    scenario = SCENARIOS["key_values"]
    folder = unpacked(HERE / release, "key_values-stopped", tmp_path)
    file, backup = cluster_file(scenario, folder), tmp_path / "backup"

    def back_up(data, times):
        with ExitStack() as stack:
            nodes = [stack.enter_context(join(file, name=one, data=data)) for one in scenario.nodes]
            # The switch to this release restarts each replica, which can end a backup.
            until(lambda: all(map(has_switched, nodes)))
            site = SimpleNamespace(file=file, folder=tmp_path)
            site.run = partial(Site.run, site)
            return [replaces(site, backup) for _ in range(times)]

    shutil.copy(folder / "replica-0.sqlite", backup)
    assert back_up(folder, 2) == [True, True]
    assert run(["restore", str(backup), "--cluster", str(file), "--data", f"{tmp_path}/new"]) == 0
    assert back_up(tmp_path / "new", 2) == [has_salt, True]


def test_a_backup_of_replicated_nodes_is_told_from_that_of_another_cluster(
    tmp_path, capsys, monkeypatch
):
    program, backup = CELL.replace("ROLE", "replicated(Cell, 1)"), tmp_path / "backup"
    with Pods(tmp_path, capsys, monkeypatch, program, ("cell-0-0",), "") as pods:
        pods.start("cell-0-0")
        assert pods.run("found")[0] == 0
        assert replaces(pods, backup) and replaces(pods, backup)
        pods.lose("cell-0-0")
        assert pods.run("restore", backup, "--send")[0] == 0
        pods.says("healthy")
        assert replaces(pods, backup)
        pods.lose("cell-0-0")
        assert pods.run("found")[0] == 0 and refuses(pods, backup)
