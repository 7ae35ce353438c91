"""Composed queries, pages and deletions have the results that SQLite finds."""

import random
import sqlite3
from contextlib import closing, nullcontext

import pytest

from bloomish.analysis.services.compiler.sort_keys import with_sort_keys
from bloomish.ir.service_structure import Written
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.growing import switched_off
from tests.services.random_services import loaded
from tests.services.test_composed_pages import page
from tests.services.visits import Visits

SOURCE = """\
from bloomish import *

a, b, k, n, o, x, xs, y = variables("a b k n o x xs y")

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
    rules = repr([with_sort_keys(service).program.rules for service in services])
    assert [mark for mark in (".counts'", ".or1'", "__reader'") if mark not in rules] == []


# -- joins, unions and views under a page, a sum or a deletion

ALTERNATIVES = {
    "a == x": "a = :x",
    "b == y": "b IS :y",
    "o == y": "o IS :y",
    "o == None": "o IS NULL",
    "b == 2": "b = 2",
    "y == None": ":y IS NULL",
    "x == 0": ":x = 0",
    "k < x": "k < :x",
    "a >= y": "a >= :y",
    "a == x + 1": "a = :x + 1",
    "(a == x) & (b == 1)": "a = :x AND b = 1",
    "one_of(k, xs)": "k IN xs",
    "one_of(o, xs)": "o IN xs",
}
"""Conditions, and their SQL."""
JOINS = {
    "u(a, 1, _, _)": "EXISTS (SELECT 1 FROM u WHERE u.k = t.a AND u.a = 1)",
    "u(_, x, b, _)": "EXISTS (SELECT 1 FROM u WHERE u.a = :x AND u.b = t.b)",
    "u(k, _, _, _)": "k IN (SELECT k FROM u)",
    "notin(u(_, a, b, _))": "NOT EXISTS (SELECT 1 FROM u WHERE u.a = t.a AND u.b = t.b)",
}
VIEWS = {
    "{0}(a, sum_(b)) <= u(_, a, b, _)": "SELECT a, sum(b) FROM u GROUP BY a",
    "{0}(k // 2, count()) <= u(k, _, _, _)": "SELECT k / 2, count(*) FROM u GROUP BY 1",
    "{0}(a, max_(o)) <= u(_, a, b, o) & (b * 2 > 3)": (
        "SELECT a, max(o) FROM u WHERE b > 1 AND o IS NOT NULL GROUP BY a"
    ),
    "{0}(k, a * b) <= u(k, a, b, _) & (a != 1)": "SELECT k, a * b FROM u WHERE a != 1",
    "{0}(k, count()) <= t(k, _, _, _) & or_zero(u(_, k, _, _))": (
        "SELECT k, (SELECT count(*) FROM u WHERE u.a = t.k) FROM t"
    ),
    "{0}(k, a) <= u(k, a, 1, _); {0}(k, 7) <= t(k, _, _, _) & notin(u(k, _, 1, _))": (
        "SELECT k, a FROM u WHERE b = 1 "
        "UNION SELECT k, 7 FROM t WHERE k NOT IN (SELECT k FROM u WHERE b = 1)"
    ),
}
"""The rules of a view with a key and a number, and its SQL."""
PARAMETERS = "x=int, y=int | None, xs=list[int]"


def some_matches(chance, name):
    """Return the lines of a view, a body, and the WITH and the FROM of its SQL."""
    lines, literals, tests = [], [f"{name}(x, y, xs)", "t(k, a, b, o)"], ["1"]
    view = "SELECT 0, 0"
    for _ in range(chance.randrange(3)):
        chosen = chance.sample([*ALTERNATIVES], chance.choice((1, 2, 2, 3)))
        literals.append(f"{'either' * (len(chosen) > 1)}({', '.join(chosen)})")
        tests.append(f"({' OR '.join(map(ALTERNATIVES.get, chosen))})")
    if chance.random() < 0.5:
        literals.append(chance.choice([*JOINS]))
        tests.append(JOINS[literals[-1]])
    if chance.random() < 0.6:
        rules, view = chance.choice([*VIEWS.items()])
        lines = [f"of_{name} = scratch(key=Key(int), n=int)", rules.format(f"of_{name}")]
        key = chance.choice("kab")
        more = chance.sample((f"{key} > x", f"{key} <= x + 2", "n != 2"), chance.randrange(3))
        literals += (f"of_{name}({key}, n)", *map("({})".format, more))
        tests += (f"key = {key}", *(test.replace("x", ":x") for test in more))
    else:
        literals.append("(n == 0)")
    return lines, " & ".join(literals), view, f"FROM t, v WHERE {' AND '.join(tests)}"


def some_call(chance, name):
    """Return the lines of a call, its kind, and its SQL."""
    lines, body, view, matches = some_matches(chance, name)
    kind = chance.choice(("page", "page", "rows", "sum", "deletion"))
    query = f"{name} = query({PARAMETERS}).returns(v=int, k=int, n=int)"
    if kind == "page":
        value, sign = chance.choice("kab"), chance.choice(("", "-"))
        lines += (f"{query}.first(2, by='{sign}v')", f"{name}.answer({value}, k, n) <= {body}")
        sql = f"SELECT DISTINCT {value}, k, n {matches} ORDER BY {sign}{value}, k"
    elif kind == "rows":
        lines += (query, f"{name}.answer(a, b, n) <= {body}")
        sql = f"SELECT DISTINCT a, b, n {matches} ORDER BY 1, 2, 3"
    elif kind == "sum":
        body = body.replace(" & u(_, x, b, _)", "")  # a sum would count its rows
        matches = matches.replace(JOINS["u(_, x, b, _)"], "1")
        lines += (query, f"{name}.answer(a, count(), sum_(n)) <= {body}")
        sql = f"SELECT a, count(*), sum(n) {matches} GROUP BY a ORDER BY a"
    else:
        lines += (f"{name} = operation({PARAMETERS})", f"t(k, a, b, o) <- {body}")
        sql = f"SELECT DISTINCT k {matches} ORDER BY k"
    return lines, kind, f"WITH v(key, n) AS ({view}) {sql}"


def result_of(visits, node, name, kind, args):
    """Return the rows of a call, from all its pages.  A deletion only gives its keys."""
    found, start = [], (None, None)
    while kind == "page" and (more := page(visits, node, name, *args, *start)):
        found += more
        start = more[-1][0], more[-1]
    if kind != "page":
        result = visits.path(name) + ("t.drop" if kind == "deletion" else "answer")
        node.run(visits.inputs([(name, args)], writes=False), [result])
        found = [row[1:] for row in node.seen[1][result]]
    return found


def compare_calls(seed):
    chance = random.Random(f"calls/{seed}")
    calls = {name: some_call(chance, name) for name in map("call{}".format, range(8))}
    lines = (line.replace("; ", "\n    ") for lines, _, _ in calls.values() for line in lines)
    visits = Visits(loaded(SOURCE + "".join(f"    {line}\n" for line in lines), "Rows"))
    tables = {
        name: [
            (key, chance.randrange(6), chance.randrange(4), chance.choice((None, 1, 2, 3)))
            for key in range(chance.choice((4, 12, 45)))
        ]
        for name in "tu"
    }
    with switched_off("") if seed % 2 else nullcontext():
        node = visits.start(tables)
    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE xs (item)")
        for table, rows in tables.items():
            database.execute(f"CREATE TABLE {table} (k PRIMARY KEY, a, b, o)")
            database.executemany(f"INSERT INTO {table} VALUES (?, ?, ?, ?)", rows)
        for name, (lines, kind, sql) in [*calls.items()] * 4:
            given = {"x": chance.randrange(5), "y": chance.choice((None, 1, 2))}
            items = tuple(chance.choices(range(6), k=chance.randrange(4)))
            database.execute("DELETE FROM xs")
            database.executemany("INSERT INTO xs VALUES (?)", zip(items))
            found = result_of(visits, node, name, kind, (*given.values(), items))
            if kind == "deletion":  # a blind one also names keys that have no row
                found = [row for row in found if row[0] < len(tables["t"])]
            assert found == database.execute(sql, given).fetchall(), (seed, lines, given, items)


@needs_engine
@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_composed_calls_equal_those_of_sqlite(seed):
    compare_calls(seed)


@pytest.mark.campaign
def test_many_composed_calls_equal_those_of_sqlite(many_seeds):
    for seed in many_seeds:
        compare_calls(seed)
