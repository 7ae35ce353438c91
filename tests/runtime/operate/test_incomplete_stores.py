"""`restore` and `data export` lose no commit in silence, and `backup` writes where it is told."""

import errno
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from bloomish.cli.main import run
from bloomish.runtime.inspect.query.stopped_store import read_store
from bloomish.runtime.store.errors import store_error
from bloomish.runtime.store.online_copy import CopyWriter
from bloomish.runtime.store.sqlite_database import Database
from bloomish.runtime.store.store import Store
from tests.runtime.operate.edits.sites import site_of

pytestmark = pytest.mark.slow

PROGRAM = """
from bloomish import *

text, = variables("text")

class Notes(Service):
    notes = table(text=Key(str))
    note = operation(text=str, ordered=True)
    notes(text) <+ note(text)

cluster = Cluster(n=Notes * 1)
"""
ALL_NOTES = {"old", "new"}


@pytest.fixture(scope="module")
def disks(tmp_path_factory):
    """Return a folder with a backup, and the data of a node that was `killed` or `stopped`."""
    folder = tmp_path_factory.mktemp("disks")
    (folder / "kept_notes.py").write_text(PROGRAM)
    with site_of(folder, str(folder / "kept_notes.py"), "n-0") as site:
        site.nodes["n-0"].ask("note", "old", timeout=60)
        site.stop("n-0")
        site.start("n-0")
        site.nodes["n-0"].ask("note", "new", timeout=60)
        (folder / "killed").mkdir()
        # The marker comes first, so that it names no commit that the copied journals lack.
        for ending in (".mark", ".1.journal", ".2.journal", ".sqlite-wal", ".sqlite"):
            shutil.copy(folder / "n-0" / f"n-0{ending}", folder / "killed")
        assert site.run("backup", folder / "notes.backup")[0] == 0
    (folder / "n-0").rename(folder / "stopped")
    return folder


@pytest.fixture(autouse=True)
def command(disks, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("BLOOMISH_CLUSTER", str(disks / "cluster.toml"))

    def command(text):
        status = run(text.split())
        return status, capsys.readouterr()

    return command


def rescue(folder, *endings):
    for ending in (".sqlite", *endings):
        shutil.copy(folder / f"n-0{ending}", ".")


def as_of_an_earlier_release(path):
    with closing(sqlite3.connect(path)) as db:
        db.executescript("""DELETE FROM "-bloomish" WHERE name = 'closed'""")


def restored_notes():
    return {text for (text,) in read_store(Path("new/n-0.sqlite"))[2]["notes"]}


@pytest.mark.parametrize(
    "endings, missing",
    [
        ((), "n-0.sqlite-wal, n-0.1.journal, n-0.2.journal, n-0.mark"),
        ((".mark", ".sqlite-wal"), "n-0.1.journal, n-0.2.journal"),
    ],
)
def test_a_part_of_a_store_is_restored_only_if_the_loss_is_accepted(
    disks, command, endings, missing
):
    rescue(disks / "killed", *endings)
    status, said = command("restore n-0.sqlite --data new")
    assert status == 2 and f"Missing beside it: {missing}\n" in said.err
    assert "`--accept-loss`" in said.err and not Path("new").exists()
    status, said = command("restore n-0.sqlite --data new --accept-loss")
    assert status == 0 and "the loss is accepted" in said.err
    assert restored_notes() == {"old"}


def test_another_name_does_not_hide_that_files_are_missing(disks, command):
    shutil.copy(disks / "killed/n-0.sqlite", "monday.backup")
    status, said = command("restore monday.backup --data new")
    assert status == 2 and "n-0.1.journal" in said.err


@pytest.mark.parametrize("source", ["killed", "link", "stopped", "backup", "earlier backup"])
def test_a_complete_source_is_restored_without_a_warning(disks, command, source):
    if source == "killed":
        shutil.copytree(disks / "killed", ".", dirs_exist_ok=True)
    elif source == "link":
        Path("n-0.sqlite").symlink_to(shutil.copytree(disks / "killed", "data") + "/n-0.sqlite")
    elif source == "stopped":
        rescue(disks / "stopped")
    else:
        shutil.copy(disks / "notes.backup", ".")
    if source == "earlier backup":
        as_of_an_earlier_release("notes.backup")
    name = "notes.backup" if "backup" in source else "n-0.sqlite"
    status, said = command(f"restore {name} --data new")
    assert (status, said.err) == (0, "") and restored_notes() == ALL_NOTES


def test_a_lone_store_of_an_earlier_release_is_restored_with_a_warning(disks, command):
    rescue(disks / "killed")
    as_of_an_earlier_release("n-0.sqlite")
    status, said = command("restore n-0.sqlite --data new")
    assert status == 0 and restored_notes() == {"old"}
    assert "latest acknowledged commits are missing" in said.err and "n-0.1.journal" in said.err


def test_missing_files_are_named_if_nothing_is_left_without_them(disks, command):
    with site_of(Path.cwd(), str(disks / "kept_notes.py"), "n-0") as site:
        site.nodes["n-0"].ask("note", "new", timeout=60)
        rescue(Path("n-0"))
    as_of_an_earlier_release("n-0.sqlite")
    status, said = command("restore n-0.sqlite --data new")
    assert status == 2 and "n-0.1.journal" in said.err


def test_an_export_does_not_make_a_part_of_a_store_look_complete(disks, command):
    rescue(disks / "killed")
    status, said = command("data export n-0.sqlite")
    assert status == 2 and not said.out and "n-0.1.journal" in said.err
    status, said = command("data export n-0.sqlite --accept-loss")
    assert status == 0 and '"old"' in said.out and '"node": "n-0"' in said.out
    assert command("restore n-0.sqlite --data new")[0] == 2


def test_a_restore_onto_a_full_disk_leaves_no_store(disks, command, monkeypatch):
    move = shutil.move

    def move_until_full(source, target):
        if "n-1" in target.name:
            raise OSError(errno.ENOSPC, "No space left on device")
        move(source, target)

    Path("two.toml").write_text((disks / "cluster.toml").read_text() + '\nn-1 = "127.0.0.1:1"')
    restore = f"restore {disks}/notes.backup --cluster two.toml --data new/{{node}}"
    with monkeypatch.context() as patch:
        patch.setattr(shutil, "move", move_until_full)
        status, said = command(restore)
    assert status == 74 and not said.out and "cannot write new/n-1/n-1.sqlite" in said.err
    assert not any(path.is_file() for path in Path("new").rglob("*"))
    assert command(restore)[0] == 0


def test_a_restore_whose_draft_fills_the_disk_names_no_node(disks, command, monkeypatch, caplog):
    def no_space(store):
        raise store_error(store.path, OSError(errno.ENOSPC, "No space left on device"))

    monkeypatch.setattr(Store, "empty_journals", no_space)
    status, said = command(f"restore {disks}/notes.backup --data new")
    assert status == 74 and "cannot write new" in said.err
    assert "start the node again" not in said.err + caplog.text


def test_a_backup_goes_where_a_link_leads_and_survives_a_full_disk(disks, tmp_path, monkeypatch):
    def no_space(*arguments):
        raise OSError(errno.ENOSPC, "No space left on device")

    link, backup = Path("latest"), Path("mounted/notes.backup")
    link.symlink_to(backup)
    with site_of(tmp_path, str(disks / "kept_notes.py"), "n-0") as site:
        status, said = site.run("backup", link)
        assert status == 74 and "cannot write latest, a link to mounted/notes.backup" in said
        backup.parent.mkdir()
        for text in ALL_NOTES:
            site.nodes["n-0"].ask("note", text, timeout=60)
            assert site.run("backup", link)[0] == 0
        assert (
            link.is_symlink() and len(read_store(Path(shutil.copy(backup, ".")))[2]["notes"]) == 2
        )
        content = backup.read_bytes()
        for owner, method in ((CopyWriter, "write"), (Database, "take")):
            with monkeypatch.context() as patch:
                patch.setattr(owner, method, no_space)
                status, said = site.run("backup", link)
            assert status == 74 and said.startswith("bloomish: cannot write latest"), said
            assert [*backup.parent.iterdir()] == [backup] and backup.read_bytes() == content
