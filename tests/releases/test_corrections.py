"""Data that release 0.6.0 wrote gets the corrections of later releases."""

import shutil
from pathlib import Path

import pytest

from bloomish.ir.json import from_json, serialize_program
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.upgrade import saved_note, saved_program
from tests.releases.old_folders import recorded, recorded_cluster
from tests.runtime.client.service.test_calls import until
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


def stopping_helpers(store):
    rules = saved_program(store).rules
    return [rule.name for rule in rules if rule.stop_after and ".wanted" in rule.head]


@recorded_cluster("0.6.0", Path(box_office.__file__).read_text(), "office-0", settings="")
def early_helpers(old):
    with old.nodes("office-0") as nodes:
        nodes["office-0"].ask("buy", "x", "ada", timeout=60)


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_store_whose_helpers_stop_early_gets_the_right_rules(tmp_path):
    with early_helpers.site(tmp_path) as site:
        store = site.folder / "office-0" / "office-0.sqlite"
        # Until the log switches, the replicas must agree.  So the old rules stay as they were.
        text = saved_note(store, PROGRAM)
        assert stopping_helpers(store) and serialize_program(from_json(text)) == text
        site.start("office-0")
        node = site.nodes["office-0"]
        until(lambda: runs_its_newest(node))
        assert [node.ask("buy", "x", "bob").rows for _ in range(3)] == [[(1,)], [(2,)], [(3,)]]
    assert not stopping_helpers(store)


def pay_under(old, *sources):
    with bank_of(old.folder, EUROS, begins=False) as bank:
        for number, source in enumerate(sources):
            bank.write(source)
            with old.nodes("bank-0") as nodes:
                until(lambda: runs_its_newest(nodes["bank-0"]))
                nodes["bank-0"].ask("pay", f"tea {number}", 4, timeout=60)


@recorded("0.6.0")
def euros(old):
    pay_under(old, EUROS)


@recorded("0.6.0")
def lost_migration(old):
    pay_under(old, EUROS, CENTS, UNDECLARED)


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_version_in_an_old_store_or_backup_is_remembered_at_a_migration(tmp_path):
    with bank_of(folder := euros.unpacked(tmp_path), EUROS, begins=False) as bank:
        assert bank.restore(CENTS, folder / "bank-0" / "bank-0.sqlite")[0] == 0
        bank.install(CENTS, "bank-0")
        assert bank.site.rows("paid") == [("tea 0", 400)]
        assert RAN_BEFORE in bank.refusal(EUROS)
        shutil.rmtree(folder / "bank-0")
        (folder / "restored").rename(folder / "bank-0")
        assert RAN_BEFORE in bank.refusal(EUROS)


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_an_old_store_that_has_lost_its_migration_opens_with_a_warning(tmp_path):
    with bank_of(lost_migration.unpacked(tmp_path), EUROS, begins=False) as bank:
        bank.install(UNDECLARED, "bank-0")
        assert WARNING in bank.site.run("status")[1]
        bank.install(RETIRING)
        assert WARNING not in bank.site.run("status")[1]
        assert bank.site.rows("paid") == [(f"tea {n}", 400) for n in range(3)]
