"""Composed queries for distinct values and for absent rows have the answers that SQLite finds."""

import random
import sqlite3
from contextlib import closing

import pytest

from bloomish.analysis.services.compiler.query_rewriting import with_rewritten_queries
from bloomish.ir.service_structure import Written
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.random_services import loaded
from tests.services.visits import Visits

SOURCE = """\
from bloomish import *

a, b, k, o, x = variables("a b k o x")

class Rows(Service):
    t, u = (table(k=Key(int), a=int, b=int, o=int | None) for name in "tu")
    put_t, put_u = (operation(k=int, a=int, b=int, o=int | None) for name in "tu")
    drop = operation(k=int)
    t <+- put_t
    u <+- put_u
    t(k) <- drop(k)
"""


def some_test(chance):
    """Return a condition in the notation, and in SQL."""
    column, other = chance.choice("kab"), chance.choice("xxab12")
    if chance.random() < 0.7:
        return (f"({column} {chance.choice(('<', '>=', '>', '!=', '=='))} {other})",) * 2
    value = chance.choice(("x", "None"))
    sql = f"({column} = {other} OR o IS {value.replace('None', 'NULL')})"
    return f"either({column} == {other}, o == {value})", sql


def some_body(chance, name, least_tests):
    """Return a body over one table, and the same as the FROM and WHERE of SQL."""
    table = chance.choice("tu")
    tests = [some_test(chance) for _ in range(least_tests + chance.randrange(2))]
    body = " & ".join((f"{name}(x)", f"{table}(k, a, b, o)", *(test for test, _ in tests)))
    return body, " AND ".join((f"FROM {table}, given WHERE 1", *(test for _, test in tests)))


def some_query(chance, name):
    """Return the lines of a query, and its SQL."""

    def type_of(column):
        return "int | None" if column == "o" else "int"

    shown = chance.choice("kabo")
    lines = [f"{name} = query(x=int).returns(v={type_of(shown)})"]
    body, sql = some_body(chance, name, 0)
    for scratch in (f"{name}_{number}" for number in range(chance.randrange(3))):
        columns = chance.sample("kabo", chance.choice((1, 1, 2)))
        declared = ", ".join(f"{column}={type_of(column)}" for column in columns)
        lines.append(f"{scratch} = scratch({declared})")
        renamed = ", ".join(f"{column} AS inner_{column}" for column in columns)
        selects = []
        for _ in range(chance.choice((1, 1, 2))):
            inner, inner_sql = some_body(chance, name, 1)
            lines.append(f"{scratch}({', '.join(columns)}) <= {inner}")
            selects.append(f"SELECT {renamed} {inner_sql}")
        args = {column: chance.choice(column * 4 + "kabx1_") for column in columns}
        joins = "".join(f" AND inner_{c} IS {arg}" for c, arg in args.items() if arg != "_")
        atom, is_negated = f"{scratch}({', '.join(args.values())})", chance.random() < 0.8
        body += f" & notin({atom})" if is_negated else f" & {atom}"
        matches = f"SELECT 1 FROM ({' UNION '.join(selects)}) WHERE 1{joins}"
        sql += f" AND {'NOT ' * is_negated}EXISTS ({matches})"
    lines.append(f"{name}.answer({shown}) <= {body}")
    return lines, f"WITH given(x) AS (SELECT ?) SELECT {shown} {sql}"


def some_service(chance):
    queries = {name: some_query(chance, name) for name in map("ask{}".format, range(8))}
    text = "".join(f"    {line}\n" for lines, _ in queries.values() for line in lines)
    return loaded(SOURCE + text, "Rows"), queries


def compare(seed, evaluator):
    def some_row(key):
        return key, chance.randrange(6), chance.randrange(6), chance.choice((None, 1, 2, 3))

    chance = random.Random(seed)
    service, queries = some_service(chance)
    size = chance.choice((6, 12, 90))
    tables = {"t": [*map(some_row, range(size))], "u": [*map(some_row, range(6))]}
    visits = Visits(service)
    node = visits.start(tables, evaluator)
    with closing(sqlite3.connect(":memory:")) as database:
        for table, rows in tables.items():
            database.execute(f"CREATE TABLE {table} (k PRIMARY KEY, a, b, o)")
            database.executemany(f"INSERT INTO {table} VALUES (?, ?, ?, ?)", rows)
        for name, (lines, sql) in [*queries.items()] * (20 if evaluator == "engine" else 2):
            table, row = chance.choice("tu"), some_row(chance.randrange(size))
            gone, given = (chance.randrange(size),), (chance.randrange(6),)
            node.run(visits.inputs([(f"put_{table}", row)]))
            node.run(visits.inputs([("drop", gone)]))
            database.execute(f"REPLACE INTO {table} VALUES (?, ?, ?, ?)", row)
            database.execute("DELETE FROM t WHERE k = ?", gone)
            answer = f"{visits.path(name)}answer"
            node.run(visits.inputs([(name, given)]), [answer])
            found = {row[1:] for row in node.seen[1][answer]}
            assert found == {*database.execute(sql, given)}, (seed, lines, given)


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", ["reference", pytest.param("engine", marks=needs_engine)])
@pytest.mark.parametrize("seed", range(3))
def test_composed_queries_equal_those_of_sqlite(seed, evaluator):
    compare(seed, evaluator)


@pytest.mark.campaign
def test_many_composed_queries_equal_those_of_sqlite(many_seeds):
    for seed in many_seeds:
        compare(seed, "engine")


def test_the_composed_queries_meet_each_rewriting():
    services = (Written(some_service(random.Random(seed))[0].ir) for seed in range(3))
    rules = repr([with_rewritten_queries(service).program.rules for service in services])
    assert [mark for mark in (".counts'", ".or1'", "__reader'") if mark not in rules] == []
