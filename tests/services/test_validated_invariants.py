"""A refused call seeks no old violation, unless a stored row may have escaped the invariant."""

import shutil
from contextlib import contextmanager

import pytest

from bloomish import Refused
from bloomish.analysis.services.compiler.validated_invariants import invariants_to_validate
from bloomish.ir.json import from_json, to_json
from bloomish.ir.service_structure import VALIDATED, Written
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.export_import import export_rows, import_rows
from bloomish.runtime.store.upgrade import saved_program
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.random_services import loaded
from tests.services.test_history import bank_of
from tests.services.visits import Visits
from tests.waiting import until

UNCHECKED = """
from bloomish import *
a, b, c, d, i, j, n, room = variables("a b c d i j n room")
class Bank(Service):
    stays = table(id=Key(int), room=int, start=int, end=int)
    notes = table(n=int)
    book = operation(id=int, room=int, start=int, end=int, ordered=True)
    stays(id=i, room=room, start=a, end=b) <+- book(i, room, a, b)
"""
CHECKED = f"""{UNCHECKED}    overlap = invariant(room=int)
    overlap(room) <= (
        stays(id=i, room=room, start=a, end=b) & stays(id=j, room=room, start=c, end=d)
        & (i != j) & (a < d) & (c < b)
    )
"""
LONGER = """    longer = migration(stays=table(id=Key(int), room=int, start=int, end=int))
    stays(i, room, a, b + 1) <+ longer.stays(i, room, a, b)
"""
OF_NOTES = """    doubled = migration(notes=table(n=int))
    notes(n * 2) <+ doubled.notes(n)
"""


def books(bank, *stay):
    try:
        bank.site.nodes["bank-0"].ask("book", *stay)
    except Refused:
        return False
    return True


@contextmanager
def with_stays(folder):
    with bank_of(folder, CHECKED, "bank-0") as bank:
        assert books(bank, 1, 1, 0, 5) and books(bank, 2, 1, 5, 9) and books(bank, 3, 2, 0, 5)
        assert_validated(bank)
        yield bank


def assert_validated(bank):
    assert not books(bank, 8, 1, 1, 2)
    assert [row[0] for row in bank.site.rows(VALIDATED)] == ["overlap"]


def assert_only_the_first_room_is_excused(bank):
    first, room, start, end = min(bank.site.rows("stays"))
    assert books(bank, first, room, start + 1, end)
    assert not books(bank, 8, 1, 1, 2) and not books(bank, 9, 2, 1, 2)
    assert not bank.site.rows(VALIDATED)


def refusal_work(visits, size, operation, arguments, validated=()):
    """Return how many rows a refused call reads, if the first room has `size` stays."""
    tables = {"stays": [(n, 1, n, n + 1) for n in range(size)]}
    node = visits.start(tables | ({VALIDATED: validated} if validated else {}))
    call = visits.inputs([(operation, arguments)], writes=False)
    violation = f"{visits.path(operation)}violation"
    work = min(node.run(call, [violation]).total() for _ in range(8))
    assert node.seen[1][violation]
    return work


@needs_engine
@pytest.mark.slow
def test_a_refusal_reads_as_many_rows_of_a_larger_table(tmp_path):
    with with_stays(tmp_path) as bank:
        validated = bank.site.rows(VALIDATED)
    visits = Visits(loaded(CHECKED, "Bank"))
    work = [refusal_work(visits, n, "book", (-1, 1, n - 1, n), validated) for n in (200, 800)]
    assert work[0] == work[1]


@pytest.mark.slow
def test_other_columns_and_tables_may_change(tmp_path):
    with with_stays(tmp_path) as bank:
        bank.install(CHECKED.replace("end=int)", "end=int, paid=Default(int, 0))") + OF_NOTES)
        assert_validated(bank)


@pytest.mark.slow
@pytest.mark.parametrize(
    "source", [CHECKED + LONGER, CHECKED.replace(" < ", " <= ")], ids=["migrated", "stricter"]
)
def test_violations_from_an_upgrade_are_excused(tmp_path, source):
    with with_stays(tmp_path) as bank:
        bank.install(source)
        assert_only_the_first_room_is_excused(bank)


@pytest.mark.slow
@pytest.mark.parametrize(
    "between", [UNCHECKED, CHECKED.replace("(i != j)", "(i > j + 99)")], ids=["none", "weaker"]
)
def test_violations_from_a_version_in_between_are_excused(tmp_path, between):
    with with_stays(tmp_path) as bank:
        bank.install(between)
        assert books(bank, 4, 1, 0, 5)
        bank.install(CHECKED)
        assert_only_the_first_room_is_excused(bank)


@pytest.mark.slow
def test_only_an_edited_import_ends_the_validation(tmp_path):
    with with_stays(tmp_path) as bank:
        for end, check in ((5, assert_validated), (7, assert_only_the_first_room_is_excused)):
            bank.site.stop("bank-0")
            (store,) = tmp_path.glob("bank-0/*.sqlite")
            lines = [
                line.replace('"end": 5', f'"end": {end}') for line in export_rows(store, TABLES)
            ]
            import_rows(store, saved_program(store), TABLES, lines)
            bank.site.start("bank-0")
            check(bank)


@pytest.mark.slow
def test_a_restored_cluster_stays_validated(tmp_path):
    with with_stays(tmp_path) as bank:
        assert bank.site.run("backup", tmp_path / "backup")[0] == 0
        bank.site.stop("bank-0")
        shutil.rmtree(tmp_path / "bank-0")
        assert bank.site.run("restore", tmp_path / "backup", "--data", tmp_path / "bank-0")[0] == 0
        bank.site.start("bank-0")
        assert_validated(bank)


@pytest.mark.slow
def test_a_new_replica_takes_the_validation_from_its_snapshot(tmp_path):
    names = ("bank-0", "bank-1", "bank-2")
    with bank_of(tmp_path, CHECKED, *names, replicas=3, begins=False) as bank:
        site = bank.site
        site.found(*names)
        assert books(bank, 1, 1, 0, 5)
        site.stop("bank-2")
        shutil.rmtree(tmp_path / "bank-2")
        site.start("bank-2")
        assert site.run("members", "replace", "bank-2")[0] == 0
        until(lambda: site.rows("stays", "bank-2"))
        assert site.rows(VALIDATED, "bank-2") == site.rows(VALIDATED) != []


@pytest.mark.parametrize(
    ("rules", "is_validated"),
    [
        ("wrong(room) <= stays(_, room, a, b) & (b < a)", True),
        ("wrong(room) <= stays(_, room, a, _) & stays(_, room, c, _) & (a != c)", True),
        ("wrong(room) <= stays(i, room, _, _) & stays(j, room, _, _) & (i != j)", False),
        ("wrong(room) <= stays(i, room, a, _) & stays(j, room, a, _) & (i != j)", True),
        ("wrong(room) <= stays(_, room, a, _) & notin(notes(a))", True),
        ("wrong(room) <= stays(room=room) & notin(notes(room))", False),
        ("wrong(room) <= stays(i, room, _, _) & notes(n) & (i != n)", True),
        ("wrong(i) <= stays(i, _, a, b) & (b < a)", False),
        ("h(room, count()) <= stays(room=room); wrong(room) <= h(room, n) & (n > 3)", False),
        ("h(room, count()) <= stays(room=room); wrong(0) <= h(_, n) & (n > 3)", True),
        ("notes <= [(1,)]; wrong(0) <= notes(n) & notin(stays(room=n))", False),
    ],
)
def test_validation_needs_many_derivations_and_an_empty_start(rules, is_validated):
    lines = f"wrong = invariant(n=int); h = scratch(room=int, n=int); {rules}".split("; ")
    service = loaded(UNCHECKED + "".join(f"    {line}\n" for line in lines), "Bank")
    assert invariants_to_validate(Written(service.ir)) == ["wrong"] * is_validated


def test_constraints_need_no_validation_with_or_without_source_locations():
    constraints = """\
    guests = table(hotel=Key(int), id=Key(int), mail=str | None, stay=int | None)
    taken = unique(guests, "mail", within="hotel", ignore_case=True)
    shared = unique(guests, "stay")
    of_stay = reference(guests, "stay", to=stays)
"""
    program = loaded(f"from bloomish import reference, unique{CHECKED}{constraints}", "Bank").ir
    for source in (program, from_json(to_json(program, spans=False))):
        assert invariants_to_validate(Written(source)) == ["overlap"]


@needs_engine
@pytest.mark.slow
def test_an_index_lookup_is_cheap_without_validation():
    rules = """\
    note = operation(n=int)
    notes <+ note
    wrong = invariant(n=int)
    wrong(room) <= stays(room=room) & notes(room)
"""
    service = loaded(UNCHECKED + rules, "Bank")
    assert not invariants_to_validate(Written(service.ir))
    visits = Visits(service)
    assert refusal_work(visits, 200, "note", (1,)) == refusal_work(visits, 800, "note", (1,))
