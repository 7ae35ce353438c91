"""What a migration derives, and which ones are refused.  `operations/test_changes.py` runs them."""

import json
import shutil
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest

from bloomish import Key, Program, ProgramError, compile, ir, join, table, variables
from bloomish.cli.main import run
from bloomish.ir.migrations import CLOSING, FINISHED, OUTCOME, VOID, migration_digest
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.step import store_maintenance
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup import BackupReplicas
from bloomish.runtime.operate.restore import restore_groups
from bloomish.runtime.operate.restore_order import RestoreOrder
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.export_import import export_rows, import_rows
from bloomish.runtime.store.lazy_table_loading import LazyRows
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import (
    BATCHES,
    UpgradeRefused,
    check_upgrade,
    open_store,
    replace_store,
    saved_program,
    table_converter,
    upgrade_tables,
)
from bloomish.targets.program_loading import load
from tests.runtime.operate.edits.sites import site_of
from tests.services.test_upgraded_calls import as_stored, started
from tests.waiting import until

HEAD = """
from bloomish import *
g, n, name, email = variables("g n name email")
class Till(Service, offline=True):
"""
OLD_GUESTS = "table(guest=Key(int), name=str, email=str)"
OLD = f"""
    guests = {OLD_GUESTS}
    visits = table(guest=Key(int), number=Key(int))
    add = operation(guest=int, name=str, email=str)
    guests(g, name, email) <+ add(g, name, email)
"""
ROWS = {
    "guests": [(1, "ada", "a@x"), (2, "bob", "b@x"), (3, "ada", "c@x")],
    "visits": [(1, 1), (1, 2), (2, 1)],
}
VISITS = "    visits = table(guest=Key(int), number=Key(int))\n"
SPLIT = f"""{VISITS}
    guests = table(guest=Key(int), name=str)
    contacts = table(guest=Key(int), email=str)
    split = migration(guests={OLD_GUESTS})
    guests(g, name) <+ split.guests(g, name, _)
    contacts(g, email) <+ split.guests(g, _, email)
"""
NAMES, CONTACTS = ([(row[0], row[place]) for row in ROWS["guests"]] for place in (1, 2))


def version(body, folder):
    """Return a service with the tables that a replica would have for it, but not its rules."""
    file = folder / f"version_{len([*folder.glob('*.py')])}.py"
    program = as_stored(HEAD + body, file)
    column = (ir.Column("name", ir.Plain("str")),)
    own = (
        ir.Collection(name, "table", column, True) for name in (FINISHED, CLOSING, OUTCOME, VOID)
    )
    program = replace(program, collections=(*program.collections, *own))
    return Version(program, load(str(file)).programs[0].externals)


def after(body, folder, old=OLD, rows=ROWS):
    before, new = version(old, folder).program, version(body, folder)
    check_upgrade(before, new.program, folder)
    between, tables = new.restored(before, rows)
    found = upgrade_tables(between, new.program, tables, new.values, folder)
    return {name: sorted(some) for name, some in found.items() if some and "." not in name}


@pytest.mark.parametrize(
    ("body", "wanted"),
    [
        (SPLIT, ROWS | {"guests": NAMES, "contacts": CONTACTS}),
        (f"{VISITS}    drop = migration(guests={OLD_GUESTS})", {"visits": ROWS["visits"]}),
        (  # a table that is only read stays, and a counter adds each match
            f"""{OLD}
    stays = counter(name=str)
    regular = scratch(guest=int)
    fill = migration(guests={OLD_GUESTS})
    regular(g) <= visits(g, 2)
    stays.add(name, 1) <+ fill.guests(g, name, _) & visits(g, _)
    stays.add(name, 10) <+ fill.guests(g, name, _) & regular(g)
""",
            ROWS | {"stays": [("ada", 12), ("bob", 1)]},
        ),
        (  # a table that is only written keeps its rows
            f"""{OLD}
    fill = migration(guests={OLD_GUESTS})
    visits(g, 0) <+ fill.guests(g, "bob", _)
""",
            ROWS | {"visits": [(1, 1), (1, 2), (2, 0), (2, 1)]},
        ),
        (  # a migration hands a table to the next one
            f"""{VISITS}
    guests = table(name=Key(str), first=int)
    lowest = scratch(name=str, guest=int)
    one = migration(guests={OLD_GUESTS})
    two = migration(guests=table(guest=Key(int), name=str))
    two.guests(g, name) <+ one.guests(g, name, _)
    lowest(name, min_(g)) <= two.guests(g, name)
    guests(name, g) <+ lowest(name, g)
""",
            ROWS | {"guests": [("ada", 1), ("bob", 2)]},
        ),
    ],
    ids=["split", "drop", "backfill", "insert", "chain"],
)
def test_a_migration_derives_the_new_tables(tmp_path, body, wanted):
    assert after(body, tmp_path) == wanted


DOUBLE = f"""{OLD}
    double = migration(visits=table(guest=Key(int), number=Key(int)))
    visits(g, 2 * n) <+ double.visits(g, n)
"""


def test_a_migration_runs_once(tmp_path):
    assert after(DOUBLE, tmp_path)["visits"] == [(1, 2), (1, 4), (2, 2)]
    assert after(f"{DOUBLE}    more = table(n=int)", tmp_path, old=DOUBLE) == ROWS
    (ran,) = version(DOUBLE, tmp_path).program.service.migrations
    rows = ROWS | {FINISHED: [("double", migration_digest(ran))]}
    assert after(DOUBLE, tmp_path, rows=rows) == ROWS
    with pytest.raises(UpgradeRefused, match="`double` has run already"):
        after(DOUBLE.replace("2 * n", "3 * n"), tmp_path, rows=rows)


@pytest.mark.parametrize(
    ("old", "new", "is_refused"),
    [
        ("2 * n", "3 * n", True),
        ("migration(", f"migration(guests={OLD_GUESTS}, ", True),
        ("(g, n)\n", "(g, n)\n    more = table(n=int)\n    more(n) <+ double.visits(_, n)", True),
        (
            "    visits(g, 2 * n)",
            "    later = migration(visits=table(guest=Key(int), number=Key(int)))\n"
            "    visits(g, n) <+ later.visits(g, n)\n    later.visits(g, 2 * n)",
            False,
        ),
    ],
    ids=["rule", "old table", "new table", "handed on"],
)
def test_a_migration_that_has_run_is_not_changed_in_silence(tmp_path, old, new, is_refused):
    with pytest.raises(UpgradeRefused, match="has run already") if is_refused else nullcontext():
        assert after(DOUBLE.replace(old, new), tmp_path, old=DOUBLE) == ROWS


def test_a_migration_that_has_run_keeps_the_rules_behind_its_scratches(tmp_path):
    old = f"""{OLD}
    fill = migration(guests={OLD_GUESTS})
    known = scratch(guest=int)
    named = scratch(guest=int)
    known(g) <= fill.guests(g, _, _)
    named(g) <= known(g)
    visits(g, 0) <+ named(g)
"""
    with pytest.raises(UpgradeRefused, match="has run already"):
        after(old.replace("(g, 0)", "(g, 9)"), tmp_path, old=old)


PAIRS = "table(guest=Key(int), number=Key(int))"


def pairs(*names):
    """Declare some tables.  "b<a" is the table b, which was a."""
    parts = (one.partition("<") for one in names)
    return "".join(
        f"    {name} = {PAIRS[:-1]}{f', renamed={was!r}' * bool(was)})\n" for name, _, was in parts
    )


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (pairs("a", "b"), pairs("a<b", "b<a")),
        (pairs("a", "b"), pairs("b<a", "c<b")),
        (pairs("a"), pairs("a", "b<a")),
        (pairs("a"), pairs("a", "b<a") + f"    m = migration(a={PAIRS}); a(1, n) <+ m.a(1, n)"),
        (pairs("a"), pairs("a", "b<a") + f"    m = migration(a={PAIRS}); b(1, n) <+ m.a(1, n)"),
    ],
    ids=["swap", "shift", "archive", "migrated old name", "migrated new name"],
)
def test_a_table_cannot_take_the_rows_of_one_that_stays(tmp_path, old, new):
    before, later = version(old, tmp_path).program, version(new, tmp_path)
    with pytest.raises(UpgradeRefused, match="there is still a table"):
        check_upgrade(before, later.program, tmp_path)
    with pytest.raises(UpgradeRefused, match="there is still a table"):
        later.restored(before, {})
    plain = [replace(one, service=None) for one in (before, later.program)]
    path = tmp_path / "node.sqlite"
    replace_store(path, "node", plain[0], later.values, (), {"a": [(1, 1)]}, 0, {})
    with pytest.raises(UpgradeRefused, match="there is still a table"):
        open_store(path, "node", plain[1], later.values)


def test_a_later_version_may_use_the_old_name_of_a_table(tmp_path):
    rows = {"b": [(1, 1)]}
    assert after(pairs("a", "b<a"), tmp_path, old=pairs("b<a"), rows=rows) == rows


def test_a_restore_runs_migrations_in_the_order_in_which_the_cluster_has(tmp_path):
    more = f"    more = migration(visits={PAIRS}); visits(g, n + 1) <+ more.visits(g, n)\n"
    once = after(DOUBLE, tmp_path)
    assert after(DOUBLE + more, tmp_path, DOUBLE, once) == after(DOUBLE + more, tmp_path)
    for old in (DOUBLE, DOUBLE + more):
        with pytest.raises(UpgradeRefused, match="declare it after `double`"):
            after(DOUBLE.replace("    double =", f"{more}    double ="), tmp_path, old)


def test_a_restore_brings_back_no_rows_of_a_dropped_table(tmp_path):
    drop = f"    drop = migration(a={PAIRS})\n"
    with pytest.raises(UpgradeRefused, match="`drop` declares an earlier table a"):
        after(pairs("a", "b") + drop, tmp_path, old=pairs("b") + drop, rows={})


WIDER = OLD.replace("number=Key(int)", "number=Key(float)")
ROUNDS = "has 9007199254740993, which is no value of float"


@pytest.mark.parametrize("declared", ["", "int", "float"])
def test_a_wider_type_rounds_no_stored_number(tmp_path, declared):
    reads = f"""
    numbers = table(guest=int)
    fill = migration(visits=table(guest=Key(int), number=Key({declared})))
    numbers(g) <+ fill.visits(g, _)
"""
    wider = WIDER + reads * bool(declared)
    assert after(wider, tmp_path)["visits"] == ROWS["visits"]
    with pytest.raises(UpgradeRefused, match=ROUNDS):
        after(wider, tmp_path, rows={"visits": [(1, 2**53 + 1)]})


@pytest.mark.slow
def test_a_number_that_is_written_during_an_upgrade_calls_it_off(tmp_path):
    def install(body, *names):
        visit = "    visit = operation(n=int, ordered=True)\n    visits(0, n) <+ visit(n)\n"
        file = tmp_path / "till.py"  # the path is the cluster's name
        file.write_text(f"{HEAD}{body}{visit}cluster = Cluster(till=Till * 2)")
        if names:
            site.install(file)
        for name in names:
            site.stop(name)
            site.start(name)
        return file

    with site_of(tmp_path, install(OLD), "till-0", "till-1") as site:
        site.nodes["till-0"].ask("visit", 1)
        install(WIDER, "till-0")
        site.nodes["till-0"].ask("visit", 2**53 + 1)
        with patch(
            "bloomish.runtime.node.replica.program_versions.check_no_rows_lost"
        ):  # as if it had not got the row yet
            install(WIDER, "till-1")
        until(lambda: ROUNDS in site.run("status")[1])
        assert site.rows("visits") == [(0, 1), (0, 2**53 + 1)]
        install(OLD, "till-1")  # the operator can take it back
        assert site.run("exec", "DELETE FROM visits WHERE number > 1", "--yes")[0] == 0
        install(WIDER, "till-1", "till-0")
        until(lambda: site.nodes["till-0"].collections["visits"].columns[1].type.name == "float")
        assert repr(site.rows("visits")) == "[(0, 1.0)]"


def test_a_log_that_switches_without_a_trial_tells_of_a_rounded_number(tmp_path, caplog):
    old, new = as_stored(HEAD + OLD, tmp_path / "old.py"), version(WIDER, tmp_path)
    convert = table_converter(old, new.program, new.values, new.switched, tmp_path)
    assert convert({"visits": [(1, 2**53 + 1)]})["visits"] == [(1, 2.0**53)]
    assert "rounds numbers in the column `number`" in caplog.text and ROUNDS not in caplog.text


LATER = f"""{VISITS}
    members = table(guest=Key(int), full=str, level=int)
    stays = table(guest=Key(int), nights=int)
    one = migration(guests={OLD_GUESTS})
    two = migration(
        people=table(guest=Key(int), name=str),
        nights=table(guest=Key(int), n=int),
    )
    three = migration(
        persons=table(guest=Key(int), full=Renamed(str, "name"), vip=Default(int, 3), renamed="all")
    )
    two.people(g, name) <+ one.guests(g, name, _)
    stays(g, n) <+ two.nights(g, n)
    three.persons(g, name) <+ two.people(g, name)
    members(g, name, n + 1) <+ three.persons(g, name, n)
"""


@pytest.mark.parametrize(
    ("stored", "rows"),
    [
        (OLD, ROWS),
        (f"{VISITS}    all = table(guest=Key(int), name=str)\n", {"all": NAMES}),
    ],
    ids=["before all", "between"],
)
def test_a_backup_goes_through_the_changes_between_migrations(tmp_path, stored, rows):
    old, new = version(stored, tmp_path).program, version(LATER, tmp_path)
    ran = new.program.service.migrations[: 2 * ("all" in rows)]
    old = replace(old, service=replace(old.service, migrations=ran))
    between, tables = new.restored(old, rows)
    found = upgrade_tables(between, new.program, tables, new.values, tmp_path)
    assert sorted(found["members"]) == [(*row, 4) for row in NAMES] and not [*found["stays"]]


@pytest.mark.parametrize(
    ("declared", "why"),
    [
        (OLD_GUESTS.replace("str)", "str, vip=bool)"), r"drop.guests has a new .*Default\(bool"),
        (OLD_GUESTS.replace("name=", "full="), r"`full=Renamed\(str"),
        (OLD_GUESTS.replace(", email=str", ""), r"migration\(guests=table\(.*email=str"),
    ],
)
def test_a_restore_names_what_a_later_migration_lacks(tmp_path, declared, why):
    new = version(f"{VISITS}    drop = migration(guests={declared})", tmp_path)
    with pytest.raises(UpgradeRefused, match=f"(?s){why}"):
        new.restored(version(OLD, tmp_path).program, ROWS)


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("guest=int, n=int", "n=int, guest=int", "answer column `guest` of add has moved"),
        ("guest=int, n=int", "id=int, n=int", ""),
        ("by='guest'", "by='n'", "split by another column"),
    ],
)
def test_a_backup_keeps_its_meaning_in_a_later_version(tmp_path, old, new, why):
    body = """
    partition(by='guest', groups=2)
    visits = table(guest=Key(int), n=Key(int))
    rooms = table(n=Key(int))
    add = operation(guest=int).returns(guest=int, n=int)
    """
    before, later = version(body, tmp_path).program, version(body.replace(old, new), tmp_path)
    with pytest.raises(UpgradeRefused, match=why) if why else nullcontext():
        assert later.restored(before, {BATCHES: [(True,)]})[0] is before


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("contacts(g, email) <+", "contacts(0, email) <+", "the migration `split` fails.*contacts"),
        ("contacts(g, email) <+", "contacts(1 // (g - 2), email) <+", "`split` fails.*zero"),
        ("email=str))", "mail=str))", r"write `guests=table\(guest=Key\(int\), name=str, email"),
        ("(guests=table", "(gone=table(n=int), guests=table", "gone, which the data lacks"),
        ("    guests(g, name) <+ split.guests(g, name, _)", "", "the column `email` of guests is"),
    ],
)
def test_a_migration_that_does_not_fit_the_data_is_refused(tmp_path, old, new, why):
    with pytest.raises(UpgradeRefused, match=f"(?s){why}"):
        after(SPLIT.replace(old, new), tmp_path)


GROUPS = """
    partition(by='guest', groups=2)
    visits = table(guest=Key(str), host=Key(str))
    total = counter()
    add = operation(guest=str, host=str)
    visits(g, name) <+ add(g, name)
"""
TURNED = "table(host=Key(str), guest=Key(str))"
COUNTED = "\n    total.add(1) <+ add(_, _)"


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("", GROUPS + COUNTED, "add reads or writes other partition keys"),
        (COUNTED, GROUPS, "other partition keys"),
        ("", GROUPS + "    visits(name, g) <+ add(g, name)", "other partition keys"),
        ("", GROUPS.replace("visits(g, name)", "visits(name, g)"), "other partition keys"),
        (COUNTED, GROUPS.replace("visits(g, name)", "visits(name, g)") + COUNTED, ""),
        ("", GROUPS.replace("guest=str", "who=Renamed(str, 'guest')"), ""),
        (
            "",
            GROUPS.replace("guest=str, ", "").replace(
                "(g, name) <+ add(g, ", "(caller(), name) <+ add("
            ),
            "",
        ),
        (
            "",
            GROUPS.replace(
                "Key(str), host=Key(str)",
                "Key(Renamed(str, 'host')), host=Key(Renamed(str, 'guest'))",
            ),
            "visits is split by another column",
        ),
        (
            "",
            f"""    partition(by='host', groups=2); visits = {TURNED}
    turn = migration(visits={TURNED}); visits(name, g) <+ turn.visits(name, g)""",
            "visits is split by another column",
        ),
    ],
    ids=["unsplit", "no unsplit", "more", "other", "group 0", "name", "caller", "swap", "migrated"],
)
def test_rows_and_remembered_answers_stay_in_their_groups(tmp_path, old, new, why):
    before, later = version(GROUPS + old, tmp_path).program, version(new, tmp_path)
    with pytest.raises(UpgradeRefused, match=why) if why else nullcontext():
        check_upgrade(before, later.program, tmp_path)
    with pytest.raises(UpgradeRefused, match=why) if why else nullcontext():
        assert later.restored(before, {BATCHES: [(True,)]})[0] is before


def test_a_refusal_names_the_migration_that_would_help(tmp_path):
    with pytest.raises(UpgradeRefused) as refused:
        after(f"{VISITS}    guests = table(guest=Key(int), name=str)", tmp_path)
    assert f"`migration(guests={OLD_GUESTS})`" in str(refused.value)


def test_the_rules_of_an_earlier_release_cannot_try_a_migration(tmp_path):
    old = as_stored(HEAD + OLD, tmp_path / "old.py")
    with pytest.raises(UpgradeRefused, match="first upgrade to this release without"):
        check_upgrade(old, version(SPLIT, tmp_path).program, tmp_path)


@pytest.mark.parametrize(
    ("rule", "why"),
    [
        ("contacts(g, formatted('{}', now())) <+ split.guests(g, _, _)", "reads `now"),
        ("contacts(g, caller()) <+ split.guests(g, _, _)", "reads `caller"),
        ("contacts(g, email) <+- split.guests(g, _, email)", "can only derive rows"),
        ("visits(g, 0) <+ split.guests(g, _, _) & visits(g, _)", "reads and writes `visits`"),
        ("split.guests(g, 'a', 'b') <+ split.guests(g, _, _)", "gone when it has run"),
        ("split.guests(g, 'a', 'b') <+ ask(g)", "gone when it has run|outside any call"),
        ("ask.refuse('no') <= ask(g) & split.guests(g, _, _)", "outside any call"),
        ("ask.refuse('no') <= split.guests(_, _, _)", "cannot derive `ask.refuse`"),
        ("partition(by='guest', groups=2); visits(1, g) <+ split.guests(g, _, _)", "SRV31"),
        (
            "partition(by='guest', groups=2); contacts(g, email) <+ split.guests(g, _, email) "
            "& notin(visits(1, 1))",
            "SRV31",
        ),
    ],
)
def test_a_migration_depends_only_on_the_stored_rows_of_its_group(tmp_path, rule, why):
    with pytest.raises(ProgramError, match=why):
        version(f"{SPLIT}    ask = operation(guest=int)\n    {rule}", tmp_path)


@pytest.mark.slow
def test_a_node_migrates_and_its_old_store_restores_into_the_new_version(tmp_path):
    one = "\ncluster = Cluster(till=Till * 1)\n"
    with started(tmp_path, "old.py", HEAD + OLD + one) as node:
        for row in ROWS["guests"]:
            node.ask("add", *row)
        node.decided()
    backup = tmp_path / "old.backup"
    backup.write_bytes((tmp_path / "till-0.sqlite").read_bytes())
    conflict = SPLIT.replace("contacts(g, email) <+", "contacts(0, email) <+")
    with started(tmp_path, "wrong.py", HEAD + conflict + one) as node:
        until(lambda: node.status()["service"]["migration_problem"])
        assert node.ask("add", 4, "cy", "d@x").id and len(node.contents("guests")) == 4
        taking = ["backup", f"{tmp_path}/off", "--cluster", f"{tmp_path}/cluster.toml"]
        assert run(taking) == 0
    with started(tmp_path, "new.py", HEAD + SPLIT + one) as node:
        until(lambda: node.status()["logs"][0]["version"] == node.status()["logs"][0]["newest"])
        assert node.contents("contacts") == [*CONTACTS, (4, "d@x")]

    def restore(folder: Path, backup: Path = backup):
        replicas = BackupReplicas.from_cluster_file(ClusterFile.read(tmp_path / "cluster.toml"))
        restore_groups(
            RestoreOrder([backup], replicas.groups), {"till-0": folder / "till-0.sqlite"}
        )

    restore(tmp_path / "restored")
    with join(tmp_path / "cluster.toml", name="till-0", data=tmp_path / "restored") as node:
        assert (node.contents("guests"), node.contents("contacts")) == (NAMES, CONTACTS)
    program = saved_program(store := tmp_path / "till-0.sqlite")
    lines = [*export_rows(store, TABLES), json.dumps({"table": VOID, "row": {"yes": True}})]
    import_rows(store, program, TABLES, lines)
    with started(tmp_path, "new.py", HEAD + SPLIT + one):
        assert run(taking) == 2  # a replica without tables must not replace the last backup
    restore(tmp_path / "later", tmp_path / "off")
    with join(tmp_path / "cluster.toml", name="till-0", data=tmp_path / "later") as node:
        assert node.contents("contacts") == [*CONTACTS, (4, "d@x")]
    (tmp_path / "bare.py").write_text(HEAD + SPLIT.partition("    split =")[0] + one)
    file = tmp_path / "cluster.toml"
    file.write_text(file.read_text().replace("new.py", "bare.py"))
    with pytest.raises(StoreError, match=r"migration\(guests=table"):
        restore(tmp_path / "refused")


@pytest.mark.slow
def test_an_ordinary_restart_converts_nothing(tmp_path):
    one = "\ncluster = Cluster(till=Till * 1)\n"
    for number, body in enumerate((OLD, SPLIT)):
        with started(tmp_path, f"first_{number}.py", HEAD + body + one) as node:
            until(lambda: (log := node.status()["logs"][0])["version"] == log["newest"])
        with patch.object(Store, "rewrite_for_program") as rewrite:
            with started(tmp_path, f"moved_{number}.py", f"# a comment\n{HEAD}{body}{one}") as node:
                node.decided()
        assert not rewrite.called


KINDS = """
    from decimal import Decimal
    kinds = table(guest=Key(int), price=Decimal, pair=(str, int), any=Any, n=int)
    kinds(g, Decimal("1.10"), (name, 2**62), name, 1) <+ add(g, name, email)
"""


@pytest.mark.slow
@pytest.mark.parametrize("is_written", [False, True], ids=["crash before", "crash after"])
def test_a_node_goes_on_from_memory_while_it_writes_its_new_tables(
    tmp_path, monkeypatch, is_written
):
    async def copy_files():
        """Run in the thread of the node, so that it moves no rows between its files meanwhile."""
        for file in tmp_path.glob("till-0.*"):
            shutil.copy(file, crashed)

    monkeypatch.setattr(store_maintenance, "TIDY_DELAY", 0.0 if is_written else 1000.0)
    one, long = "\ncluster = Cluster(till=Till * 1)\n", "a name that needs more than a word"
    with started(tmp_path, "old.py", HEAD + OLD + KINDS + one) as node:
        node.ask("add", 1, long, "a@x")
        node.decided()
        (kind,) = node.contents("kinds")
    body = f"""{SPLIT}
    add = operation(guest=int, name=str, email=str, ordered=True)
    contacts(g, email) <+- add(g, _, email)
    {KINDS.replace("n=int)", "n=int | None, more=Default((str, bool), ('x' * 20, True)))")}"""
    with started(tmp_path, "new.py", HEAD + body + one) as node:
        until(lambda: node.status()["logs"][0]["version"] == node.status()["logs"][0]["newest"])
        assert node.contents("kinds") == [(*kind, ("x" * 20, True))]
        node.ask("add", 1, long, "b@x")
        node.ask("add", 2, "bob", "c@x")
        until(lambda: (node._node.upkeep.store._new_tables is None) == is_written)
        wanted = {name: node.contents(name) for name in ("guests", "contacts", "kinds")}
        (crashed := tmp_path / "crashed").mkdir()
        node._thread.start(copy_files()).result()
    assert wanted["guests"] == [(1, long)] and wanted["contacts"] == [(1, "b@x"), (2, "c@x")]
    if not is_written:
        with pytest.raises(StoreError, match="in the middle of an upgrade"):
            [*export_rows(crashed / "till-0.sqlite", TABLES)]
    for data in (crashed, tmp_path):
        with join(tmp_path / "cluster.toml", name="till-0", data=data) as node:
            node.ask("add", 2, "bob", "c@x")
            assert {name: node.contents(name) for name in wanted} == wanted


@pytest.mark.slow
def test_a_table_that_a_migration_only_reads_keeps_its_rows_under_a_new_name(tmp_path):
    one, renamed = "\ncluster = Cluster(till=Till * 1)\n", f'{OLD_GUESTS[:-1]}, renamed="guests")'
    with started(tmp_path, "old.py", HEAD + OLD + one) as node:
        node.ask("add", 1, "ada", "a@x")
        node.decided()
    body = f"""{VISITS}
    people = {renamed}
    contacts = table(guest=Key(int), email=str)
    copy = migration(people={renamed})
    contacts(g, email) <+ copy.people(g, _, email)"""
    for _start in range(2):
        with started(tmp_path, "new.py", HEAD + body + one) as node:
            until(lambda: (log := node.status()["logs"][0])["version"] == log["newest"])
            assert node.contents("people") == [(1, "ada", "a@x")]
            assert node.contents("contacts") == [(1, "a@x")]


def test_an_evaluator_takes_the_rows_that_another_one_has_committed():
    class Swap(Program):
        rows = table(key=Key(str), value=int, durable=True)
        key, value = variables("key value")
        rows <= [("the first long key", 1), ("the second long key", 2)]
        rows(key, 3) < +-rows(key, 2)

    program = compile(Swap).program
    old, new = make_evaluator(program), make_evaluator(program)
    old.tick()
    committed = [("the first long key", 1), ("the second long key", 3)]
    rows = LazyRows(lambda: [committed] * (old.name != "engine"))
    new.load({"rows": rows.with_memory_copy(old, program.collections[0])})
    new.tick()
    assert new.contents("rows") == committed != old.contents("rows")
