"""A partitioned service is restored from the store of one stopped replica of each group."""

import shutil

import pytest

from tests.operations import cashbook
from tests.operations.cashbook import names_of, version
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_repartitioning import everywhere, pay_all
from tests.waiting import until


@pytest.mark.slow
def test_the_stores_are_restored_unless_they_have_half_of_a_commit(tmp_path, monkeypatch):
    monkeypatch.setattr(cashbook, "KEYS", {})
    target, names = version(tmp_path, groups=2), names_of(2)
    first, second = (tmp_path / name / f"{name}.sqlite" for name in names)
    with site_of(tmp_path, target, *names) as site:
        site.stop(names[0])
        shutil.copytree(first.parent, tmp_path / "early")
        site.start(names[0])
        pay_all(site, 0)
        until(lambda: site.run("backup", tmp_path / "backup")[0] == 0)  # all commits have ended
        rows = everywhere(site, "payments")
        site.stop(*names)

    (folder := tmp_path / "new").mkdir()
    with site_of(folder, target, *names, begins=False) as site:
        for stores, why in (
            ((first,), "its backup or a replica's store: add those of book1"),
            ((first, first), "for each of book0, book1"),
            ((tmp_path / "early" / first.name, second), "that has come furthest"),
        ):
            status, said = site.run("restore", *stores, "--data", folder / "{node}")
            assert status == 2 and why in said, said
        status, said = site.run("restore", second, first, "--data", folder / "{node}")
        assert status == 0, said
        site.start(*names)
        assert everywhere(site, "payments") == rows != []
        pay_all(site, 1)
