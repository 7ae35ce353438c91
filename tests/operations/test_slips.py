"""An operator errs: a wrong folder, a foreign cluster, a full disk, or a kill at any step.

No command may lose a file that it was not asked to replace.  An output that a command replaces is
the old one or the new one afterwards, and never a part of either.
"""

import errno
import io
import json
import os
import re
import shutil
from contextlib import redirect_stdout, suppress
from copy import copy
from functools import partial
from pathlib import Path

import pytest

from bloomish import BloomishError
from bloomish.cli.main import run
from bloomish.runtime.network.tls import Credentials
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.export import kubernetes
from bloomish.runtime.store.transfer import export_rows
from tests.operations.cashbook import Following, restored, until, version, words
from tests.runtime.operate.continuous.test_continuous import brisk, pay
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_whole_backups import RELAY, RELAYS

__all__ = ["brisk"]
pytestmark = pytest.mark.slow


class Killed(BaseException):
    pass


FAULTS = pytest.mark.parametrize(
    "fault", [OSError(errno.ENOSPC, "No space left on device"), Killed()], ids=["full", "killed"]
)


def each_fault(fault, folder, command, every=1):
    """Run a command with a fault at its first step in a folder, then at its second, and so on.

    `command` gets the number of that step.  Yield it after each run, also after the successful one.
    A command that writes many files in the same way may get a fault only at `every` few steps.
    """

    def step(function, first, *more):
        path = Path(f"/proc/self/fd/{first}" if isinstance(first, int) else first)
        if path.resolve().is_relative_to(folder) and next(left, None) is None:
            if function is write:
                write(first, more[0][: len(more[0]) // 2])
            raise copy(fault)
        return function(first, *more)

    sync, rename, write = os.fsync, os.replace, Path.write_bytes
    for steps in range(0, 200, every):
        left, status = iter(range(steps)), None
        with pytest.MonkeyPatch.context() as patch, suppress(Killed):
            patch.setattr(os, "fsync", partial(step, sync))
            patch.setattr(os, "replace", partial(step, rename))
            patch.setattr(Path, "write_bytes", lambda path, content: step(write, path, content))
            status = command(steps)[0]
        yield steps
        if status == 0:
            assert steps > 1
            return
    pytest.fail("the command never succeeds")


NOTES = '''"""A program that begins with a docstring, as its output then does."""
from bloomish import Program, table
class Notes(Program):
    notes = table(text=str)
'''


def command(*words, given=""):
    """Run a command with this standard input.  Return its exit status and its output."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(given.encode())))
        with redirect_stdout(io.StringIO()) as text:
            return run([*map(str, words)]), text.getvalue()


def files(folder):
    return {one: one.read_bytes() for one in folder.rglob("*") if one.is_file()}


@pytest.fixture
def kept(tmp_path):
    """Return a folder with what an operator keeps: a store, backups, and a continuous backup."""
    (folder := tmp_path / "kept").mkdir()
    with site_of(folder, version(tmp_path), "book-0") as site:
        with Following(site, folder / "backups") as backup:
            pay(site, "old")
            backup.now()
        assert site.run("backup", folder / "nightly.backup")[0] == 0
    return folder


def test_a_wrong_folder_or_a_foreign_cluster_costs_no_file(kept, tmp_path):
    before = files(kept)
    (other := tmp_path / "other").mkdir()
    with site_of(other, version(tmp_path), "book-0") as site:
        pay(site, "foreign")
        for path in (one for one in before if before[one]):
            assert site.run("backup", path)[0] == 2, path
        assert "backup of another cluster" in site.run("backup", kept / "nightly.backup")[1]
        assert site.run("node", "book-0", "--trace", kept / "cluster.toml")[0] == 2
        assert site.run("restore", kept / "backups", "--data", kept / "book-0")[0] == 2
        assert site.run("export", "kubernetes", kept, "--insecure")[0] == 2
        with pytest.raises(BloomishError, match="backup of another cluster"):
            with Following(site, kept / "backups", keep=0.001) as backup:
                backup.now()
        assert files(kept) == before
        for folder in (kept, kept / "book-0"):
            with Following(site, folder, keep=0.001) as backup:
                backup.now()
            assert site.run("certificates", folder)[0] == 0
            assert site.run("export", "systemd", folder, "--insecure")[0] == 0
    assert files(kept).items() >= before.items()
    with restored(tmp_path, kept / "nightly.backup") as site:
        assert site.run("backup", kept / "nightly.backup")[0] == 0


def test_an_export_that_was_cut_short_is_not_imported(kept, monkeypatch):
    store, file, pieces = kept / "book-0" / "book-0.sqlite", kept / "cluster.toml", []
    with monkeypatch.context() as patch:
        patch.setattr("bloomish.cli.data.write_data", pieces.append)
        command("data", "export", store)
    whole = "".join(pieces)
    interrupted = ["".join(pieces[:count]) for count in (1, len(pieces) // 2, len(pieces) - 1)]
    lines = whole.splitlines(keepends=True)
    for given in (*interrupted, lines[0], "".join(lines[:-1])):
        assert command("data", "import", store, "--cluster", file, given=given)[0] == 2
    assert command("data", "export", store) == (0, whole)
    assert command("data", "import", store, "--cluster", file, given=whole)[0] == 0


def test_no_command_takes_rows_from_a_foreign_cluster_or_a_foreign_store(kept, tmp_path):
    store, file = kept / "book-0" / "book-0.sqlite", kept / "cluster.toml"
    stored = command("data", "export", store)
    before = files(kept)
    (other := tmp_path / "other").mkdir()
    (rows := tmp_path / "rows.csv").write_text("account,word,cents\n1,foreign,99\n")
    with site_of(other, version(tmp_path), "book-0") as site:
        pay(site, "foreign")
        paid = site.rows("payments")
        for words_ in (
            ("restore", kept / "nightly.backup", "--send"),
            ("restore", kept / "nightly.backup", "--data", other / "{node}"),
            ("members", "remove", "book-0", "--force"),
            ("load", "payments", rows),
            ("exec", "DELETE FROM payments WHERE owner = 'ann'", "--yes"),
            ("drop-hidden", "payments"),
        ):
            assert site.run(*words_)[0] in (1, 2), words_
        for words_ in ("repair --from book-0", "drop-hidden --all", "give-up 1", "reset-time"):
            assert site.run(*words_.split())[0] in (0, 1, 2), words_
        assert site.rows("payments") == paid
    status, exported = command("data", "export", other / "book-0" / "book-0.sqlite")
    assert status == 0 and "foreign" in exported
    for path in before:
        for given in (exported, ""):
            assert command("data", "import", path, "--cluster", file, given=given)[0] == 2, path
    (tmp_path / "notes.py").write_text(NOTES)
    for path in (store, file, kept / "nightly.backup"):
        assert command("coordinate", tmp_path / "notes.py", "-o", path)[0] == 2, path
    for _ in range(2):  # its own output is replaced
        assert command("coordinate", tmp_path / "notes.py", "-o", tmp_path / "out.py")[0] == 0
    assert command("new", kept)[0] == 2
    after = files(kept)
    assert after.keys() >= before.keys() and command("data", "export", store) == stored
    assert all(after[path] == before[path] for path in before if path.parent != store.parent)


@FAULTS
def test_a_fault_at_any_step_of_a_backup_or_a_restore_costs_no_file(kept, tmp_path, fault):
    nightly, before = kept / "nightly.backup", files(kept)
    del before[nightly]
    shutil.copytree(kept / "book-0", tmp_path / "site" / "book-0")

    with site_of(tmp_path / "site", version(tmp_path), "book-0") as site:
        pay(site, "new")
        last = nightly.read_bytes()
        for _ in each_fault(fault, kept, lambda _: site.run("backup", nightly)):
            if nightly.read_bytes() != last:
                last = nightly.read_bytes()
                with restored(tmp_path, nightly) as new:
                    assert words(new) == ["new", "old"]
    before[nightly] = nightly.read_bytes()
    for _ in each_fault(
        fault, kept, lambda n: site.run("restore", nightly, "--data", kept / f"{n}")
    ):
        assert files(kept).items() >= before.items()


@FAULTS
def test_nor_at_any_step_of_a_backup_of_all_nodes(tmp_path, fault):
    (program := tmp_path / "relay.py").write_text(RELAY)
    (kept := tmp_path / "kept").mkdir()
    backup, rows = kept / "backup", {}

    def restore(folder):
        return site.run("restore", backup, "--data", folder / "{node}")

    def sent_in(folder):
        lines = export_rows(folder / "source-0" / "source-0.sqlite", TABLES, None)
        return sum(json.loads(line).get("table") == "sent" and '"row"' in line for line in lines)

    with site_of(tmp_path, str(program), *RELAYS) as site:
        site.nodes["source-0"].insert("put", [(1,)])
        assert site.run("backup", backup)[0] == 0
        site.nodes["source-0"].insert("put", [(2,)])
        for steps in each_fault(fault, kept, lambda _: site.run("backup", backup)):
            assert restore(folder := tmp_path / f"checked {steps}")[0] == 0
            rows[steps] = sent_in(folder)
    assert {*rows.values()} == {1, 2} and sorted(rows.values()) == [*rows.values()]

    for path in files(tmp_path / "source-0"):
        assert not path.stat().st_size or site.run("backup", path)[0] == 2
    (tmp_path / "source-0").rename(tmp_path / "aside")  # now only the last nodes are in the way
    before = files(tmp_path)
    status, said = restore(tmp_path)
    assert status == 2 and "overwrites nothing" in said and files(tmp_path) == before
    for _ in each_fault(fault, kept, lambda steps: restore(kept / f"{steps}")):
        assert files(tmp_path).items() >= before.items()


@FAULTS
def test_certificates_and_exports_can_be_repeated_after_any_fault(tmp_path, fault, monkeypatch):
    # So many exports would take minutes with the real wheel and real syncs.
    monkeypatch.setattr(kubernetes, "own_wheel", lambda: ("bloomish-0-py3-none-any.whl", b"wheel"))
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)
    (program := tmp_path / "relay.py").write_text(RELAY)
    settings = '[tls]\nfolder = "certificates"'
    with site_of(tmp_path, str(program), "source-0", settings=settings, begins=False) as site:
        for steps in each_fault(
            fault, tmp_path, lambda n: site.run("certificates", tmp_path / f"{n}")
        ):
            folder = tmp_path / f"{steps}"
            while (done := site.run("certificates", folder))[0]:
                (folder / re.search(r"Or remove (\S+),", done[1])[1]).unlink()
            assert Credentials.of(folder, "source-0").days_left() > 1000

        folder = folder.rename(tmp_path / "certificates")
        (folder / "ca.pem.new").write_text("mine")
        before = {path: one for path, one in files(folder).items() if path.suffix != ".pem"}
        for _ in each_fault(fault, folder, lambda _: site.run("certificates", folder, "--renew")):
            assert files(folder).items() >= before.items()
            assert Credentials.of(folder, "source-0").days_left() > 1000

        def export(name):
            return site.run("export", "kubernetes", tmp_path / f"export {name}")

        assert export("old")[0] == 0
        with (tmp_path / "export old" / "Dockerfile").open("a") as file:
            file.write("RUN mine\n")
        before = files(tmp_path / "export old")
        for _ in each_fault(fault, tmp_path, lambda _: export("old"), every=4):
            assert files(tmp_path / "export old") == before
        for steps in each_fault(fault, tmp_path, export, every=4):
            assert export(steps)[0] == 0


@FAULTS
def test_an_import_leaves_the_old_rows_or_the_new_ones(tmp_path, fault, monkeypatch):
    (program := tmp_path / "relay.py").write_text(RELAY)
    with site_of(tmp_path, str(program), *RELAYS) as site:
        site.nodes["source-0"].insert("put", [(1234567,)])
        until(lambda: site.rows("got", "sink-0"))
    store, found = tmp_path / "sink-0" / "sink-0.sqlite", set()

    def exported(path):
        return "\n".join(export_rows(path, TABLES, None))

    def imported(text, path=store):
        monkeypatch.setattr("bloomish.cli.data.input_lines", lambda: iter(text.splitlines()))
        return site.run("data", "import", path)

    old, before = exported(store), files(tmp_path)
    for text, path in [
        (exported(tmp_path / "source-0" / "source-0.sqlite"), store),
        ("", store),
        (old, shutil.copy(program, tmp_path / "sink-1.sqlite")),
        (old, shutil.copy(program, store.with_suffix(".jsonl"))),
    ]:
        assert imported(text, path)[0] == 2
        assert path == store or path.read_text() == RELAY
    assert exported(store) == old
    assert files(tmp_path).keys() >= before.keys()
    new = old.replace("1234567", "7654321")

    def into_a_copy(steps):
        return imported(new, shutil.copytree(store.parent, tmp_path / f"{steps}") / store.name)

    for steps in each_fault(fault, tmp_path, into_a_copy):
        # This process may still hold the locks that a killed one would have lost.
        left = shutil.copytree(tmp_path / f"{steps}", tmp_path / f"{steps} left") / store.name
        found.add(exported(left))
        assert imported(new, left)[0] == 0 and exported(left) == new
    assert found == {old, new}
