"""An operator errs: a wrong folder, a foreign cluster, a full disk, or a kill at any step.

No command may lose a file that it was not asked to replace.  An output that a command replaces is
the old one or the new one afterwards, and never a part of either.
"""

import errno
import itertools
import os
import shutil
from contextlib import suppress
from pathlib import Path

import pytest

from bloomish import BloomishError
from tests.operations.cashbook import Following, restored, version, words
from tests.runtime.operate.continuous.test_continuous import brisk, pay
from tests.runtime.operate.edits.sites import site_of

__all__ = ["brisk"]
pytestmark = pytest.mark.slow


class Killed(BaseException):
    pass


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


@pytest.mark.parametrize("fault", [OSError(errno.ENOSPC, "No space left on device"), Killed()])
def test_a_fault_at_any_step_of_a_backup_or_a_restore_costs_no_file(kept, tmp_path, fault):
    nightly, before, sync, rename = kept / "nightly.backup", files(kept), os.fsync, os.replace
    del before[nightly]
    shutil.copytree(kept / "book-0", tmp_path / "site" / "book-0")

    def with_fault(site, steps, *command):
        """Run a command that fails at one step.  Return whether it had fewer steps."""
        left = iter(range(steps))

        def step(function, descriptor, *more):
            path = Path(f"/proc/self/fd/{descriptor}" if function is sync else descriptor)
            if path.resolve().is_relative_to(kept) and next(left, None) is None:
                raise fault
            function(descriptor, *more)

        with pytest.MonkeyPatch.context() as patch, suppress(Killed):
            patch.setattr(os, "fsync", lambda descriptor: step(sync, descriptor))
            patch.setattr(os, "replace", lambda old, new: step(rename, old, new))
            return site.run(*command)[0] == 0
        return False

    with site_of(tmp_path / "site", version(tmp_path), "book-0") as site:
        pay(site, "new")
        for steps in itertools.count():
            last = nightly.read_bytes()
            is_done = with_fault(site, steps, "backup", nightly)
            if nightly.read_bytes() != last:
                with restored(tmp_path, nightly) as new:
                    assert words(new) == ["new", "old"]
            if is_done:
                break
            assert steps < 100
        assert steps > 1
    before[nightly] = nightly.read_bytes()
    for steps in itertools.count():
        if with_fault(site, steps, "restore", nightly, "--data", kept / f"restored {steps}"):
            break
        assert steps < 100
    assert steps > 1 and files(kept).items() >= before.items()
