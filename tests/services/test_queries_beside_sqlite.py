"""Ordinary queries have the rows that SQLite finds, and read no more rows of larger tables."""

import sqlite3
from contextlib import closing

import pytest

from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.random_services import loaded
from tests.services.visits import Visits, notes_of

SOURCE = """\
from bloomish import *

a, b, c, k, n, x = variables("a b c k n x")

class Ledger(Service):
    pays = table(id=Key(int), payer=int, payee=int, cents=int)
    users = table(id=Key(int), name=int)
    banks = table(id=int)
    pay = operation(id=int, payer=int, payee=int, cents=int)
    pays <+ pay
    h = scratch(one=int, other=int)
    ask = query(x=int).returns(one=int, other=int){first}
    {rules}
"""
DAYS = "SELECT id / 10, {} FROM pays GROUP BY 1"
QUERIES = {
    "days": ("ask.answer(k // 10, sum_(c)) <= pays(k, _, _, c)", DAYS.format("sum(cents)")),
    "sums of days": (
        "h(k // 10, sum_(c)) <= pays(k, _, _, c); ask.answer(k, n) <= h(k, n)",
        DAYS.format("sum(cents)"),
    ),
    "counts of days": (
        "h(k // 10, count()) <= pays(id=k); ask.answer(k, n) <= h(k, n)",
        DAYS.format("count(*)"),
    ),
    "leaderboard with names": (
        "h(b, sum_(c)) <= pays(_, _, b, c); ask.answer(c, n) <= users(b, n) & h(b, c)",
        "SELECT sum(cents), name FROM pays JOIN users ON users.id = payee GROUP BY payee",
    ),
    "best of a short range": (
        "ask.answer(c, k) <= ask(x) & pays(k, _, _, c) & (k < x)",
        "SELECT cents, id FROM pays WHERE id < 9",
    ),
    "best of a long range": (
        "ask.answer(c, k) <= ask(x) & pays(k, _, _, c) & (k > x)",
        "SELECT cents, id FROM pays WHERE id > 9",
    ),
    "best of a small table": (
        "ask.answer(c, k) <= pays(k, _, _, c) & banks(k)",
        "SELECT cents, id FROM pays JOIN banks USING (id)",
    ),
    "either column": (
        "ask.answer(c, k) <= ask(x) & pays(k, a, b, c) & either(a == x, b == x)",
        "SELECT cents, id FROM pays WHERE payer = 9 OR payee = 9",
    ),
    "no row in a range": (
        "heard = scratch(id=int); heard(a) <= ask(x) & pays(k, a, _, _) & (k >= x); "
        "ask.answer(a, 0) <= ask(_) & banks(a) & notin(heard(a))",
        "SELECT id, 0 FROM banks WHERE id NOT IN (SELECT payer FROM pays WHERE id >= 9)",
    ),
}


def service_with(rules, first=".first(2, by='-one')"):
    return loaded(SOURCE.format(rules=rules.replace("; ", "\n    "), first=first), "Ledger")


def in_sqlite(tables, query):
    columns = {"pays": "id, payer, payee, cents", "users": "id, name", "banks": "id"}
    with closing(sqlite3.connect(":memory:")) as database:
        for name, rows in tables.items():
            database.execute(f"CREATE TABLE {name} ({columns[name]})")
            database.executemany(
                f"INSERT INTO {name} VALUES ({','.join('?' * len(rows[0]))})", rows
            )
        return database.execute(f"{query} ORDER BY 1 DESC, 2 LIMIT 2").fetchall()


@needs_engine
@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", QUERIES)
def test_a_query_is_right_and_does_not_grow(name):
    rules, query = QUERIES[name]
    visits, work = Visits(service_with(rules)), []
    ranks = f"{visits.path('ask')}ranks"
    for size in (400, 1600):
        tables = {
            "pays": [(k, 2 + k % 4, k // 2, 7 * k) for k in range(size)],
            "users": [(k, -k) for k in range(size)],
            "banks": [(k,) for k in range(6)],
        }
        node = visits.start(tables)
        work.append(min(node.run(visits.inputs([("ask", (9,))]), [ranks]).total() for _ in "123"))
        found = [row for _, rank, row in node.seen[1][ranks] if rank < 2]
        assert found == in_sqlite(tables, query) != []
    assert work[0] == work[1]


def test_a_join_with_a_single_row_has_no_note():
    rules = (
        "h(0, argmin(k, by=c)) <= pays(k, _, _, c); ask.answer(k, a) <= pays(k, a, _, _) & h(_, k)"
    )
    assert not notes_of(service_with(rules, first=""))


@needs_engine
def test_a_page_of_a_join_costs_the_writes_nothing():
    rules = "h(k, n) <= pays(k, a, _, _) & users(a, n); ask.answer(k, n) <= h(k, n)"
    assert "h" not in Visits(service_with(rules)).names


def test_a_page_makes_no_replica_keep_a_join_of_many_rows_with_many():
    rules = (
        "paired = scratch(k=int, n=int); paired(k, n) <= pays(k, a, _, _) & pays(n, _, a, _); "
        "h(k, a) <= pays(k, a, _, _) & notin(paired(k, _)); ask.answer(k, x) <= ask(x) & h(k, x)"
    )
    assert "paired" not in Visits(service_with(rules)).names


def test_the_note_on_a_timeline_names_the_table_that_a_large_one_reads():
    (note,) = notes_of(service_with("ask.answer(c, a) <= ask(x) & pays(_, a, _, c) & users(a, x)"))
    assert "reads pays in order" in note.text and not note.is_likely


@needs_engine
@pytest.mark.slow
@pytest.mark.parametrize("payee", ["_", "x"])
def test_distinct_values_are_read_once(payee):
    rules = "payers = query(x=int).returns(id=int); "
    rules += f"payers.answer(a) <= payers(x) & pays(_, a, {payee}, _)"
    service = service_with(rules)
    visits = Visits(service)
    node = visits.start({"pays": [(k, k % 3, 9, 0) for k in range(900)]})
    answer = f"{visits.path('payers')}answer"
    work = [node.run(visits.inputs([("payers", (9,))]), [answer]).total() for _ in range(20)]
    assert work[-1] < 20 and [row[1] for row in node.seen[1][answer]] == [0, 1, 2]
    assert not notes_of(service)
