"""Data that release 0.6.0 wrote gets the corrections of later releases."""

import shutil
from contextlib import contextmanager

import pytest

from bloomish import connect
from bloomish.ir.json import from_json, serialize_program
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.upgrade import saved_note, saved_program
from tests.runtime.client.service.test_calls import until
from tests.runtime.operate.edits.sites import site_of
from tests.services.programs import box_office
from tests.services.test_history import (
    CENTS,
    EUROS,
    RAN_BEFORE,
    RETIRING,
    UNDECLARED,
    WARNING,
    bank_of,
    runs_its_newest,
)

COMMIT = "0e9b53a9"


@pytest.fixture(scope="module")
def released(nodes_of):
    return nodes_of(COMMIT)


@contextmanager
def old_node(site, name, start_node):
    """Run a node of a site with the old release, and yield a connection to it."""
    with start_node(name, site.file, site.folder / name) as process:
        try:
            with connect(site.file, timeout=120) as node:
                yield node
        finally:
            process.terminate()


def stopping_helpers(store):
    rules = saved_program(store).rules
    return [rule.name for rule in rules if rule.stop_after and ".wanted" in rule.head]


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_store_whose_helpers_stop_early_gets_the_right_rules(tmp_path, released):
    store = tmp_path / "office-0" / "office-0.sqlite"
    with site_of(tmp_path, box_office.__file__, "office-0", begins=False) as site:
        with old_node(site, "office-0", released) as node:
            node.ask("buy", "x", "ada", timeout=60)
        # Until the log switches, the replicas must agree.  So the old rules stay as they were.
        text = saved_note(store, PROGRAM)
        assert stopping_helpers(store) and serialize_program(from_json(text)) == text
        site.start("office-0")
        node = site.nodes["office-0"]
        until(lambda: runs_its_newest(node))
        assert [node.ask("buy", "x", "bob").rows for _ in range(3)] == [[(1,)], [(2,)], [(3,)]]
    assert not stopping_helpers(store)


def write_old_store(bank, released, *sources):
    for source in sources:
        bank.write(source)
        with old_node(bank.site, "bank-0", released) as node:
            until(lambda: runs_its_newest(node))
            node.ask("pay", f"tea {sources.index(source)}", 4, timeout=60)


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_version_in_an_old_store_or_backup_is_remembered_at_a_migration(tmp_path, released):
    with bank_of(tmp_path, EUROS, begins=False) as bank:
        write_old_store(bank, released, EUROS)
        assert bank.restore(CENTS, tmp_path / "bank-0" / "bank-0.sqlite")[0] == 0
        bank.install(CENTS, "bank-0")
        assert bank.site.rows("paid") == [("tea 0", 400)]
        assert RAN_BEFORE in bank.refusal(EUROS)
        shutil.rmtree(tmp_path / "bank-0")
        (tmp_path / "restored").rename(tmp_path / "bank-0")
        assert RAN_BEFORE in bank.refusal(EUROS)


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_an_old_store_that_has_lost_its_migration_opens_with_a_warning(tmp_path, released):
    with bank_of(tmp_path, EUROS, begins=False) as bank:
        write_old_store(bank, released, EUROS, CENTS, UNDECLARED)
        bank.install(UNDECLARED, "bank-0")
        assert WARNING in bank.site.run("status")[1]
        bank.install(RETIRING)
        assert WARNING not in bank.site.run("status")[1]
        assert bank.site.rows("paid") == [(f"tea {n}", 400) for n in range(3)]
