"""A store is rewritten only for a row of the user that is gone, when nothing holds it any more."""

import time
from pathlib import Path

import pytest

from bloomish import Key, Service, erase_within, operation, table
from bloomish.ir.errors import ProgramError
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.node.step import store_maintenance
from bloomish.runtime.store import secure_erase
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.edits.test_feeds import careless_sqlite, secrets_in  # noqa: F401
from tests.waiting import until

SERVICE = """
from bloomish import *
id, text = variables("id text")

class Diary(Service):
    notes = table(id=Key(int), text=str)
    put = operation(id=int, text=str).returns(text=str)
    drop = operation(id=int)
    notes(id, text) <+- put(id, text)
    put.answer(text) <= put(id, text)
    notes(id, text) <- drop(id) & notes(id, text)
    {}

cluster = Cluster(replica=Diary * 1)
"""
QUIET = 1.0
"""Longer than an erasure takes to begin."""


@pytest.fixture
def rewrites(monkeypatch, careless_sqlite):  # noqa: F811
    found, rewrite = [], secure_erase.rewrite
    monkeypatch.setattr(store_maintenance, "ERASE_DELAY", 0.3)
    monkeypatch.setattr(store_maintenance, "TIDY_DELAY", 0.05)
    monkeypatch.setattr(secure_erase, "rewrite", lambda *both: found.append(rewrite(*both)) or "")
    return found


def diary(folder: Path, line: str = ""):
    (folder / "diary.py").write_text(SERVICE.format(line))
    return site_of(folder, str(folder / "diary.py"), "replica-0")


def ask(site, *call, **more):
    return site.nodes["replica-0"].ask(*call, **more)


def restart(site):
    site.stop("replica-0")
    site.start("replica-0")


@pytest.mark.slow
def test_inserts_rewrite_nothing_even_if_their_changes_and_answers_expire(tmp_path, rewrites):
    with diary(tmp_path, "remember(hours=1e-4); change_feed(notes, hours=1e-4)") as site:
        for number in range(2):
            ask(site, "put", number, "new", idempotency_key=f"{number}")
            until(lambda: not site.rows("serving.changes") + site.rows("serving.answers"))
            time.sleep(QUIET)
            restart(site)
        ask(site, "put", 2, "new")
        time.sleep(QUIET)
        assert not rewrites
        ask(site, "put", 2, "replaced")
        until(lambda: rewrites)


@pytest.mark.slow
def test_a_row_in_the_feed_is_erased_once_when_its_change_has_expired(tmp_path, rewrites):
    with diary(tmp_path, "change_feed(notes, hours=3 / 3600)") as site:
        site.load(notes="id,text\n1,secret000001\n2,secret000002")
        ask(site, "drop", 1)
        time.sleep(QUIET)
        restart(site)
        ask(site, "put", 3, "")
        until(lambda: rewrites)
        assert "secret000001" not in repr(site.rows("serving.changes")), "the feed still has it"
        until(lambda: secrets_in(tmp_path / "replica-0") == {2})
        time.sleep(QUIET)
        assert len(rewrites) == 1


@pytest.mark.slow
@pytest.mark.parametrize("end", ["stop", "crash"])
def test_a_restart_forgets_no_erasure(tmp_path, rewrites, monkeypatch, end):
    with diary(tmp_path, "remember(hours=2 / 3600)") as site:
        site.load(notes="id,text\n1,secret000001")
        ask(site, "put", 2, "secret000002", idempotency_key="key")
        with monkeypatch.context() as patch:
            if end == "crash":
                patch.setattr(store_maintenance.StoreMaintenance, "_save_removals", lambda *_: None)
            ask(site, "drop", 1)
            ask(site, "drop", 2)
            site.stop("replica-0")
        assert 2 in secrets_in(tmp_path / "replica-0")
        site.start("replica-0")
        until(lambda: not secrets_in(tmp_path / "replica-0"))


@pytest.mark.slow
def test_a_service_may_state_a_longer_time_which_status_proposes(tmp_path, rewrites):
    with diary(tmp_path, "erase_within(hours=1)") as site:
        ask(site, "put", 1, "old")
        ask(site, "drop", 1)
        time.sleep(QUIET)
        status = site.nodes["replica-0"].status()
        assert not rewrites and status["erasure_bytes"] == 0
    (warning,) = (
        one
        for one in assess_health({"replica-0": status | {"erasure_bytes": 32 * 10**9}}).warnings
        if "erase" in one
    )
    assert "32.0 GB in the last hour" in warning and "erase_within(hours=24)" in warning


@pytest.mark.parametrize("hours", [0.1, -1, "24", float("nan")])
def test_a_time_below_ten_minutes_is_refused(hours):
    with pytest.raises(ProgramError, match="at least ten minutes"):

        class Hasty(Service):
            notes = table(id=Key(int))
            put = operation(id=int)
            erase_within(hours=hours)


@pytest.mark.slow
def test_what_a_migration_leaves_out_is_erased(tmp_path, rewrites):
    migrated = """
from bloomish import *
from bloomish import _
id, text = variables("id text")
class Diary(Service):
    notes = table(id=Key(int))
    brief = migration(notes=table(id=Key(int), text=str))
    notes(id) <+ brief.notes(id, _)
cluster = Cluster(replica=Diary * 1)
"""
    lines, data = (f"{n},{f'secret{n:06}' * 100}\n" for n in range(30)), tmp_path / "replica-0"
    with diary(tmp_path) as site:
        assert site.load(notes="id,text\n" + "".join(lines))[0] == 0
        site.stop("replica-0")
        assert len(secrets_in(data)) == 30
        (tmp_path / "diary.py").write_text(migrated)
        site.start("replica-0")
        until(lambda: not secrets_in(data))
        assert site.rows("notes") == [(number,) for number in range(30)]


@pytest.mark.slow
def test_status_shows_an_overdue_erasure_until_the_disk_has_room(tmp_path, monkeypatch):
    monkeypatch.setattr(store_maintenance, "ERASE_DELAY", 0.3)
    monkeypatch.setattr(store_maintenance, "TIDY_DELAY", 0.05)
    monkeypatch.setattr(secure_erase, "COPIES", 10**15)
    with diary(tmp_path) as site:
        ask(site, "put", 1, "secret")
        assert site.run("exec", "DELETE FROM notes", "--yes")[0] == 0
        until(lambda: "is overdue: the disk has no room" in site.run("status")[1])
        monkeypatch.setattr(secure_erase, "COPIES", 3)
        until(lambda: "overdue" not in site.run("status")[1])
    assert not [*tmp_path.rglob("*.erasing*")]
