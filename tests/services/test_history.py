"""No version of a service runs on rows that mean something else to it."""

import json
import shutil
from contextlib import contextmanager

import pytest

from bloomish import ProgramError
from bloomish.cli.main import run
from bloomish.ir.errors import BloomishError
from bloomish.ir.migrations import (
    FINISHED,
    PAST,
    RETIRED,
    migration_digest,
    new_migrations,
    service_rules_digest,
)
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.node.replica.program_versions import open_version
from bloomish.runtime.store.migration_history import misreading_reasons
from bloomish.runtime.store.upgrade import UpgradeRefused, check_upgrade
from tests.operations.slips import despite_kills
from tests.runtime.operate.edits.sites import shared_path, site_of
from tests.services.test_upgraded_calls import as_stored
from tests.waiting import until

EUROS = """
from bloomish import *
ref, n = variables("ref n")
class Bank(Service):
    paid = table(ref=Key(str), amount=int)
    pay = operation(ref=str, euros=int, ordered=True)
    paid(ref, n) <+ pay(ref, n)
"""
UNDECLARED = EUROS.replace("paid(ref, n) <+", "paid(ref, n * 100) <+")
MIGRATION = """    to_cents = migration(paid=table(ref=Key(str), amount=int))
    paid(ref, n * 100) <+ to_cents.paid(ref, n)
"""
RETIRE = '    retire_migrations("to_cents")\n'
CENTS, RETIRING = UNDECLARED + MIGRATION, UNDECLARED + RETIRE
UNDONE = EUROS + RETIRE + MIGRATION.replace("to_cents", "to_euros").replace("*", "//")
FLOATS = EUROS.replace("=int", "=float")
RAN_BEFORE = "this version ran before the migration `to_cents`"
WARNING = "the migration `to_cents`, which the running version lacks"


class Bank:
    """A cluster whose operator installs versions."""

    def __init__(self, site, file, replicas):
        self.site, self.file, self._replicas = site, file, replicas

    def write(self, source, file=None):
        (file or self.file).write_text(f"{source}cluster = Cluster(bank=Bank * {self._replicas})\n")

    def restart(self, *names):
        for name in names:
            self.site.stop(*{name} & self.site.nodes.keys())
            self.site.start(name)

    def install(self, source, *names):
        """Start these replicas, or all, with a version, and wait until they run it."""
        self.write(source)
        self.restart(*(names or [*self.site.nodes]))
        for node in self.site.nodes.values():
            until(lambda node=node: runs_its_newest(node))

    def refusal(self, source, name="bank-0"):
        self.write(source)
        with pytest.raises(BloomishError) as caught:
            self.restart(name)
        return str(caught.value)

    def against(self, source, old, capsys):
        """Return the status and the report of `check --against`."""
        self.write(source, new := self.file.with_name(f"new_{abs(hash(source))}.py"))
        capsys.readouterr()
        status = run(["check", str(new), "--against", str(old), "--format", "json"])
        return status, json.loads(capsys.readouterr().out)

    def restore(self, source, backup):
        self.write(source)
        shutil.rmtree(folder := self.site.folder / "restored", ignore_errors=True)
        return self.site.run("restore", backup, "--data", folder)


def runs_its_newest(node):
    status = node.status()
    (log,) = status["logs"]
    return log["version"] == log["newest"] and not status["why_not_ready"]


@contextmanager
def bank_of(folder, source, *names, replicas=1, begins=True):
    file = shared_path(folder, "bank.py")
    with site_of(folder, file, *(names or ["bank-0"]), begins=False) as site:
        bank = Bank(site, file, replicas)
        bank.write(source)
        if begins:
            site.found(*(names or ["bank-0"]))
        yield bank


@pytest.fixture
def program(tmp_path):
    return lambda source: as_stored(source, tmp_path / f"v{len([*tmp_path.glob('*.py')])}.py")


@pytest.mark.slow
def test_a_version_from_before_a_migration_is_refused_everywhere(tmp_path, capsys):
    before, after, export = (tmp_path / name for name in ("before", "after", "rows.jsonl"))
    with bank_of(tmp_path, EUROS) as bank:
        site = bank.site
        site.nodes["bank-0"].ask("pay", "tea", 4)
        assert site.run("backup", before)[0] == 0
        bank.install(CENTS)
        assert site.run("backup", after)[0] == 0
        for old in (site.file, after):
            status, report = bank.against(EUROS, old, capsys)
            assert status == 1 and RAN_BEFORE in report["refused"][0]
        for _ in range(2):
            assert RAN_BEFORE in (said := bank.refusal(EUROS)) and "retire_migrations" in said
        assert run(["data", "export", str(tmp_path / "bank-0" / "bank-0.sqlite")]) == 0
        export.write_text(capsys.readouterr().out)
        for backup in (after, export):
            status, said = bank.restore(EUROS, backup)
            assert status and RAN_BEFORE in said
        status, said = bank.restore(RETIRING, before)
        assert status and "which the rows have not been through" in said
        assert bank.restore(EUROS, before)[0] == bank.restore(RETIRING, after)[0] == 0

        bank.install(UNDONE, "bank-0")  # the fix
        assert site.rows("paid") == [("tea", 4)] and WARNING not in site.run("status")[1]
        assert "ran before the migration `to_euros`" in bank.refusal(CENTS)


@pytest.mark.slow
def test_a_restore_that_migrates_remembers_the_version_of_the_backup(tmp_path):
    with bank_of(tmp_path, EUROS) as bank:
        bank.site.run("backup", tmp_path / "backup")
        bank.site.stop("bank-0")
        assert bank.restore(CENTS, tmp_path / "backup")[0] == 0
        shutil.rmtree(tmp_path / "bank-0")
        (tmp_path / "restored").rename(tmp_path / "bank-0")
        assert RAN_BEFORE in bank.refusal(EUROS)


@pytest.mark.slow
def test_an_unknown_version_runs_with_a_warning_until_it_is_accepted(tmp_path, capsys):
    with bank_of(tmp_path, EUROS) as bank:
        site = bank.site
        bank.install(CENTS)
        bank.write(CENTS, source := tmp_path / "cents.py")
        for old in (site.file, source):
            status, report = bank.against(UNDECLARED, old, capsys)
            assert (status, report["missing_migrations"]) == (1, ["to_cents"])
            assert not report["refused"] and bank.against(RETIRING, old, capsys)[0] == 0
        bank.install(UNDECLARED)
        assert WARNING in site.run("status")[1]
        assert site.run("admin", "accept-version") == (
            0,
            "bank: this version may lack `to_cents`\n",
        )
        assert site.run("admin", "accept-version") == (0, "bank: there is nothing to accept\n")
        bank.restart("bank-0")
        assert WARNING not in site.run("status")[1]
        assert bank.against(UNDECLARED, site.file, capsys)[0] == 0
        bank.install(UNDECLARED + "    more = table(n=int)\n")
        assert WARNING in site.run("status")[1]
        for source in (RETIRING, CENTS):
            bank.install(source + "    more = table(n=int)\n")
            assert WARNING not in site.run("status")[1]


@pytest.mark.slow
def test_each_group_remembers_and_accepts(tmp_path):
    split, names = '    partition(by="ref", groups=2)\n', ("bank0-0", "bank1-0")
    with bank_of(tmp_path, EUROS + split, *names) as bank:
        bank.install(CENTS + split)
        assert all(RAN_BEFORE in bank.refusal(EUROS + split, name) for name in names)
        bank.install(UNDECLARED + split, *names)
        assert WARNING in bank.site.run("status")[1]
        bank.site.stop(names[1])
        assert "no node of bank1 is ready" in bank.site.run("admin", "accept-version")[1]
        assert (
            "choose among bank0, bank1"
            in bank.site.run("admin", "accept-version", "--group=bank")[1]
        )
        assert bank.site.run("admin", "accept-version", "--group=bank0")[0] == 0
        assert WARNING not in bank.site.run("status")[1]
        bank.install(UNDECLARED + split, names[1])
        despite_kills("admin", "accept-version", "--cluster", bank.site.file)
        assert WARNING not in bank.site.run("status")[1]


@pytest.mark.slow
@pytest.mark.parametrize(
    "new, step",
    [(CENTS, "the migration `to_cents`"), (FLOATS, "the type of `paid.amount`")],
    ids=["a migration", "a wider type"],
)
def test_a_new_group_does_not_begin_behind_a_step_that_group_0_waits_to_take(tmp_path, new, step):
    split, names = '    partition(by="ref", groups=2)\n', ("bank0-0", "bank1-0")
    with bank_of(tmp_path, EUROS + split, *names, begins=False) as bank:
        bank.site.found(names[0])
        bank.write(new + split)
        bank.restart(names[0])
        with pytest.raises(BloomishError, match=f"from the one that bank0 runs by {step}"):
            bank.site.found(names[1])
        bank.site.nodes.pop(names[1], None)
        bank.write(EUROS + split)
        bank.site.found(names[1])
        bank.install(new + split, names[1])


@pytest.mark.slow
def test_a_group_that_an_upgrade_adds_may_begin_before_its_migration(tmp_path):
    split = '    partition(by="ref", groups={}, place="prefix")\n'
    with bank_of(tmp_path, EUROS + split.format(2), "bank0-0", "bank1-0") as bank:
        bank.site.add("bank2-0")
        bank.site.install(bank.file)
        bank.write(CENTS + split.format(3))
        bank.site.found("bank2-0")
        bank.install(CENTS + split.format(3), "bank0-0", "bank1-0")


@pytest.mark.slow
def test_a_replica_learns_the_past_versions_from_a_snapshot(tmp_path):
    with bank_of(tmp_path, EUROS, "bank-0", "bank-1", "bank-2", replicas=3, begins=False) as bank:
        site = bank.site
        site.found("bank-0", "bank-1", "bank-2")
        site.nodes["bank-0"].ask("pay", "tea", 4)
        bank.install(CENTS)
        site.stop("bank-2")
        shutil.rmtree(tmp_path / "bank-2")
        site.start("bank-2")
        assert site.run("members", "replace", "bank-2")[0] == 0
        until(lambda: site.rows("paid", "bank-2") == [("tea", 400)])
        assert site.rows(PAST, "bank-2") == site.rows(PAST, "bank-1") == site.rows(PAST) != []
        assert RAN_BEFORE in bank.refusal(EUROS, "bank-2")


@pytest.mark.slow
def test_an_offer_from_before_the_switch_does_not_outlast_it(tmp_path):
    """A replica offers the migration, and is rolled back while the others decide the switch."""
    with bank_of(tmp_path, EUROS) as bank:
        bank.site.stop("bank-0")
        store, versions = tmp_path / "bank-0" / "bank-0.sqlite", []
        for source in (CENTS, EUROS):
            bank.write(source)
            versions.append(load_node_program(ClusterFile.read(bank.site.file), "bank-0")[1])
            open_version(store, "bank-0", versions[-1])[1].close()
        for demanded in (versions[0].name, ""):
            with pytest.raises(UpgradeRefused, match=RAN_BEFORE):
                open_version(store, "bank-0", versions[1], demanded)


def test_the_mark_of_a_version_has_only_the_rules_of_the_user(program):
    same = [
        EUROS + MIGRATION,
        EUROS + RETIRE,
        EUROS.replace("    paid =", "    # Sums.\n    paid ="),
    ]
    # Stores keep this value, so no release may change it.
    assert {service_rules_digest(program(one)) for one in (EUROS, *same)} == {"c10809f628837a9e"}
    others = [UNDECLARED, EUROS + "    more = table(n=int)", EUROS.replace(", ordered=True", "")]
    assert len({service_rules_digest(program(one)) for one in (EUROS, *others)}) == 4


def test_a_retired_migration_never_runs_again(program, tmp_path):
    old, new = program(RETIRING), program(CENTS)
    check_upgrade(old, new, tmp_path)
    assert not new_migrations(old, new)
    for mark in (migration_digest(new.service.migrations[0]), RETIRED):
        assert not any(misreading_reasons(old, new, {FINISHED: [("to_cents", mark)]}))
    (refusal,) = misreading_reasons(old, new, {FINISHED: [("to_cents", "of other rules")]})
    assert "has run already" in refusal


@pytest.mark.parametrize(
    ("source", "why"),
    [
        (CENTS + RETIRE, "retired, but still declared"),
        (EUROS + "    retire_migrations()", "takes the names"),
        (EUROS + "    retire_migrations(['a'])", "takes the names"),
        (EUROS.split("    pay")[0].replace("Service", "Program") + RETIRE, "belongs in a service"),
    ],
    ids=["declared", "nothing", "list", "program"],
)
def test_a_wrong_retirement_is_an_error(program, source, why):
    with pytest.raises(ProgramError, match=why):
        program(source)


def test_retirements_add_up(program):
    base = RETIRING.replace("Bank(", "Base(") + '    retire_migrations("b")\n'
    source = f'{base}class Bank(Base):\n    retire_migrations("a")\ncluster = Cluster(bank=Bank)\n'
    assert program(source).service.retired == ("a", "b", "to_cents")
