"""A dry run refuses what its command refuses, and changes nothing."""

import json

import pytest

from tests.operations.cashbook import version
from tests.operations.slips import files
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

pytestmark = pytest.mark.slow


def both(site, *words):
    """Return the status and the output of a command, after a dry run with the same status."""
    before = site.run("members", "list")
    dry = site.run(*words, "--dry-run")
    assert site.run("members", "list") == before
    real = site.run(*words)
    assert dry[0] == real[0], (dry, real)
    assert real[0] == 0 or dry[1].splitlines()[-1] == real[1].splitlines()[-1]
    return real


def test_a_change_of_members(tmp_path):
    with site_of(tmp_path, version(tmp_path), "book-0", "book-1", "book-2") as site:
        until(lambda: site.run("status")[0] == 0)
        assert "leave out `--empty`" in both(site, "members", "replace", "book-1", "--empty")[1]
        site.stop("book-2")
        assert "only on its own disk" in both(site, "members", "remove", "book-2")[1]
        (tmp_path / "book-2").rename(tmp_path / "lost")
        site.start("book-2")
        assert "with another disk" in both(site, "members", "add", "book-2")[1]
        assert both(site, "members", "replace", "book-2")[0] == 0
        assert both(site, "members", "remove", "book-2")[0] == 0


def test_a_dead_replica_of_a_partitioned_service_is_removed_without_force(tmp_path):
    names = ("book0-0", "book0-1", "book0-2", "book1-0")
    with site_of(tmp_path, version(tmp_path, groups=2), *names) as site:
        until(lambda: site.run("status")[0] == 0)
        site.stop("book0-2")
        assert both(site, "members", "remove", "book0-2")[0] == 0
        assert "book0-2" not in site.run("members", "list")[1]


def test_a_restore(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with site_of(tmp_path, version(tmp_path), "book-0") as site:
        assert site.run("backup", "whole")[0] == 0
        site.stop("book-0")
        (tmp_path / "cut").write_bytes((tmp_path / "whole").read_bytes()[:50_000])
        before = files(tmp_path)
        for options in ((), ("--data", "new/{node}")):
            status, said = site.run("restore", "whole", *options, "--dry-run", "--format=json")
            summary = json.loads(said.splitlines()[-1])
            assert status == 0 and summary == {"would_tear": 0, "dry_run": True}
        for words in (("whole", "--data", "{node}"), ("cut", "--data", "new")):
            refusal = site.run("restore", *words, "--dry-run")
            assert refusal[0] == 2 and refusal == site.run("restore", *words)
        assert files(tmp_path) == before and not (tmp_path / "new").exists()
