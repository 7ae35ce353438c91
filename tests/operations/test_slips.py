"""An operator errs: a wrong folder, a foreign cluster, a full disk, or a kill at any step.

No command may lose a file that it was not asked to replace.  An output that a command replaces is
the old one or the new one afterwards, and never a part of either.
"""

import errno
import io
import itertools
import os
import shutil
from contextlib import redirect_stdout, suppress
from functools import partial
from pathlib import Path

import pytest

from bloomish import BloomishError
from bloomish.cli.main import run
from tests.operations.cashbook import Following, restored, version, words
from tests.runtime.operate.continuous.test_continuous import brisk, pay
from tests.runtime.operate.edits.sites import site_of

__all__ = ["brisk"]
pytestmark = pytest.mark.slow


class Killed(BaseException):
    pass


FAULTS = pytest.mark.parametrize(
    "fault", [OSError(errno.ENOSPC, "No space left on device"), Killed()], ids=["full", "killed"]
)


def files(folder):
    return {one: one.read_bytes() for one in folder.rglob("*") if one.is_file()}


def command(*words, given=""):
    """Run a command with this standard input.  Return its exit status and its output."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(given.encode())))
        with redirect_stdout(io.StringIO()) as text:
            return run([*map(str, words)]), text.getvalue()


def with_fault(folder, fault, steps, work):
    """Let a command fail at one of its steps in a folder.  Return whether it had fewer steps.

    A write that fails has written half of its bytes.  After a kill, no step has any effect.
    """
    left, has_failed = iter(range(steps)), []

    def failing(function):
        def step(target, *more, **options):
            path = Path(f"/proc/self/fd/{target}" if isinstance(target, int) else target)
            if not path.resolve().is_relative_to(folder) or next(left, None) is not None:
                return function(target, *more, **options)
            if isinstance(fault, OSError) and function.__name__ == "unlink":
                return function(target, *more, **options)
            if function.__name__.startswith("write") and not has_failed:
                function(target, more[0][: len(more[0]) // 2])
            has_failed.append(True)
            raise fault

        return step

    with pytest.MonkeyPatch.context() as patch, suppress(Killed):
        for name in ("fsync", "replace", "unlink"):
            patch.setattr(os, name, failing(getattr(os, name)))
        for name in ("write_bytes", "write_text"):
            patch.setattr(Path, name, failing(getattr(Path, name)))
        status, said = work()
        assert status == 0 or has_failed, said
    assert steps < 100
    return not has_failed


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
        for path in before.keys() - {kept / "nightly.backup"}:
            if before[path]:
                assert site.run("backup", path)[0] == 2, path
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
        for steps in itertools.count():
            last = nightly.read_bytes()
            is_done = with_fault(kept, fault, steps, partial(site.run, "backup", nightly))
            if nightly.read_bytes() != last:
                with restored(tmp_path, nightly) as new:
                    assert words(new) == ["new", "old"]
            if is_done:
                break
        assert steps > 1
    before[nightly] = nightly.read_bytes()
    for steps in itertools.count():
        restore = partial(site.run, "restore", nightly, "--data", kept / f"restored {steps}")
        if with_fault(kept, fault, steps, restore):
            break
    assert steps > 1 and files(kept).items() >= before.items()


@FAULTS
def test_a_fault_at_any_step_of_an_import_leaves_the_old_rows_or_the_new_rows(kept, fault):
    store, file = kept / "book-0" / "book-0.sqlite", kept / "cluster.toml"
    edited = command("data", "export", store)[1].replace('"old"', '"new"')
    seen = set()
    for steps in itertools.count():
        used = shutil.copytree(store.parent, kept / f"used {steps}")
        words_ = "data", "import", used / store.name, "--cluster", file
        is_done = with_fault(kept, fault, steps, partial(command, *words_, given=edited))
        left = shutil.copytree(used, kept / f"left {steps}")  # without this process's locks
        status, now = command("data", "export", left / store.name)
        payments = [line for line in now.splitlines() if '"payments"' in line and '"row"' in line]
        assert status == 0 and len(payments) == 1, steps
        seen.add('"new"' in payments[0])
        if is_done:
            break
    assert seen == {False, True}


NOTES = '''"""A program that begins with a docstring, as its output then does."""
from bloomish import Program, table
class Notes(Program):
    notes = table(text=str)
'''
WRITERS = {
    "certificates": "certificates out --cluster cluster.toml",
    "a renewal": "certificates out --cluster cluster.toml --renew",
    "export": "export systemd out --insecure --cluster cluster.toml",
    "coordinate": "coordinate notes.py -o out/coordinated.py",
}


@FAULTS
@pytest.mark.parametrize("name", WRITERS)
def test_a_command_that_has_failed_at_any_step_does_its_work_when_it_is_repeated(
    tmp_path, monkeypatch, fault, name
):
    """Each try begins with a file of the user, and then with the output of an earlier run, too."""
    monkeypatch.chdir(tmp_path)
    text = f'program = "{version(tmp_path)}"\n[nodes]\nbook-0 = "127.0.0.1:7001"\n'
    (tmp_path / "cluster.toml").write_text(text)
    (tmp_path / "notes.py").write_text(NOTES)
    out, work = tmp_path / "out", partial(command, *WRITERS[name].split())
    for is_first in (True, False) if name != "a renewal" else (False,):
        for steps in itertools.count():
            shutil.rmtree(out, ignore_errors=True)
            out.mkdir()
            (out / "notes.txt").write_text("mine")
            assert is_first or command(*WRITERS[name].removesuffix(" --renew").split())[0] == 0
            before = files(out)
            is_done = with_fault(out, fault, steps, work)
            assert all(is_whole(path) for path in before), steps
            for key in out.glob("*.key"):
                if not key.with_suffix(".pem").exists():
                    assert work()[0] == 2 and key not in before  # the error says to remove it
                    key.unlink()
            assert work()[0] == 0, steps
            assert all(is_whole(path) for path in files(out) if not path.name.startswith(".")), (
                steps
            )
            kept = (path for path in before if name != "a renewal" or path.suffix != ".pem")
            assert all(path.read_bytes() == before[path] for path in kept), steps
            if is_done:
                break
        assert steps or not is_first


def is_whole(path):
    """Return whether a file ends as such files do."""
    text = path.read_text()
    if path.suffix in (".pem", ".key"):
        return "-----END" in text
    return text == "mine" or text.endswith("\n")
