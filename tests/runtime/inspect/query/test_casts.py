"""Casts and functions keep the types of columns: they give PostgreSQL's result, or are refused."""

import asyncio
import random
import re
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import NamedTuple
from uuid import UUID

import pytest

from benchmarks import postgres
from bloomish import BloomishError
from bloomish.ir.scalars import BY_CLASS
from bloomish.lattices.values import Values
from bloomish.runtime.inspect.query.sql_select import Select
from bloomish.runtime.inspect.query.sqlite_dialect import parse_statements, statement_text
from tests.pages import ROOT
from tests.runtime.inspect.query.test_types import ROWS, THINGS, answer, at, table
from tests.runtime.operate.edits.sites import site_of

LAST_INSTANT = datetime(2029, 12, 31, 23, 59, 59, 999_900, UTC)
COLUMNS = {
    "n": ("bigint", int, [-3, 0, 2, 10, 2030]),
    "x": ("float8", float, [-0.25, 2.0, 10.25]),
    "price": ("numeric", Decimal, [*map(Decimal, ("-1.25", "2", "10.10"))]),
    "word": ('text COLLATE "C"', str, ["", "10", "2", "Tea"]),
    "stamp": ("text", str, ["2030-01-31", "2030-01-31 08:00:00", "2030-01-31T15:00:00Z"]),
    "flag": ("bool", bool, [False, True]),
    "day": ("date", date, [date(2029, 12, 31), date(2030, 1, 31), date(2030, 2, 1)]),
    "seen": ("timestamptz", datetime, [LAST_INSTANT, at(0), at(8), at(8, 500_000), at(15)]),
    "took": ("interval", timedelta, [timedelta(hours=h) for h in (-1, 9, 10, 48)]),
    "code": ("uuid", UUID, [UUID(int=10), UUID(int=11 << 100)]),
}
TABLE = table(id=int, **{name: kind | None for name, (_, kind, _) in COLUMNS.items()})
# For each type: the expressions without parts, and those with parts.  A pair has the text for
# SQLite and the text for PostgreSQL.
GRAMMAR = {
    "int": (
        ["n", "id", "CAST('12' AS INTEGER)"],
        [
            *("<int> + <int>", "<int> * 2", "abs(<int>)", "length(<text>)", "<int> % 7"),
            *("CAST(<bool> AS INTEGER)", "CAST(CAST(<int> AS TEXT) AS INTEGER)", "<int> / 2"),
            *("CAST(floor(<float>) AS INTEGER)", "CAST(round(<decimal>) AS BIGINT)"),
            ("CAST(strftime('%m', <day>) AS INTEGER)", "CAST(extract(month FROM <day>) AS INT)"),
        ],
    ),
    "float": (["x"], ["CAST(<int> AS DOUBLE PRECISION)", "<float> * 2", "ceil(<float>)"]),
    "decimal": (
        ["price", "CAST('2.50' AS NUMERIC)"],
        ["CAST(<int> AS NUMERIC)", "round(<decimal>, 1)", "<decimal> * <int>", "abs(<decimal>)"],
    ),
    "text": (
        ["word"],
        [
            *("CAST(<int> AS TEXT)", "CAST(<day> AS TEXT)", "CAST(<uuid> AS VARCHAR)"),
            *("CAST(flag AS TEXT)", "word || flag", "upper(<text>)", "substr(<text>, 1, 4)"),
            *("<text> || <text>", "replace(<text>, '0', 'o')"),
            ("strftime('%Y-%m', <day>)", "to_char(<day>, 'YYYY-MM')"),
        ],
    ),
    "bool": (
        ["flag", "CAST('yes' AS BOOLEAN)"],
        ["CAST(CAST(<int> AS INTEGER) AS BOOLEAN)", "CAST(CAST(flag AS TEXT) AS BOOLEAN)"],
    ),
    "day": (
        ["day", "CAST('2030-01-31' AS DATE)", "CAST(stamp AS DATE)"],
        [
            "CAST(<time> AS DATE)",
            "date(<time>)",
            "CAST(<day> AS DATE)",
            "CAST(<day> || '' AS DATE)",
        ],
    ),
    "time": (
        ["seen", "CAST('2030-01-31 08:00' AS TIMESTAMP)", "CAST(stamp AS TIMESTAMPTZ)"],
        [
            *("CAST(<day> AS TIMESTAMP)", "CAST(<time> AS TIMESTAMP WITH TIME ZONE)"),
            *("<time> + <span>", "CAST(CAST(<time> AS TEXT) AS TIMESTAMPTZ)"),
        ],
    ),
    "span": (
        ["took", "CAST('10:00:00' AS INTERVAL)", "CAST('2 days' AS INTERVAL)"],
        ["<time> - <time>", "<span> * 2", "<span> + <span>", "CAST(<span> || '' AS INTERVAL)"],
    ),
    "uuid": (["code"], ["CAST(upper(CAST(<uuid> AS TEXT)) AS UUID)"]),
}
ONLY_IN_EXEC = {
    "day": ["DATE '2030-01-31'", "<time>::date", "CAST(<day> + INTERVAL '1 month' AS DATE)"],
    "time": [
        *("<time> - INTERVAL '90 minutes'", "<day> + INTERVAL '8 hours'"),
        *("<time> + INTERVAL '1' YEAR", "TIMESTAMP '2030-01-31 08:00:00'"),
    ],
}
CHOICES = ["coalesce(<>, <>)", "nullif(<>, <>)", "CASE WHEN id % 2 = 0 THEN <> ELSE <> END"]
CONSTANTS = {
    **dict.fromkeys(("int", "float", "decimal"), ("2", "'10'", "2.5")),
    "text": ("'2'", "'2030-01'", "'true'"),
    "bool": ("'true'", "FALSE"),
    "day": ("'2030-01-31'", "seen"),
    "time": ("'2030-01-31 08:00:00'", "'2030-01-31'", "day"),
    "span": ("'10:00:00'",),
    "uuid": (f"'{UUID(int=10).hex.upper()}'",),
}
QUERIES = [
    "SELECT id FROM t WHERE <> {op} {constant} ORDER BY id",
    "SELECT id FROM t WHERE <> {op} <> ORDER BY id",
    "SELECT id FROM t WHERE <> NOT IN (SELECT <> FROM t WHERE id = 3) ORDER BY id",
    "SELECT id, <> AS v FROM t ORDER BY id",
    "SELECT id FROM (SELECT id, <> AS v FROM t) AS s WHERE v IS NOT NULL ORDER BY v, id",
    "SELECT min(id), count(*) FROM t GROUP BY <> ORDER BY 1",
]


def expanded(chance, form, kind, depth, more):
    """Return a form with an expression in each gap, for SQLite and for PostgreSQL."""
    ours, theirs = (form, form) if isinstance(form, str) else form
    for gap in re.findall(r"<\w*>", ours):
        own = gap[1:-1] or kind
        leaves, branches = GRAMMAR[own]
        forms = [*branches, *branches, *more.get(own, ()), *CHOICES, *leaves] if depth else leaves
        one, other = expanded(chance, chance.choice(forms), own, depth - 1, more)
        collation = ' COLLATE "C"' * (own == "text")
        ours, theirs = ours.replace(gap, f"({one})", 1), theirs.replace(gap, f"({other})", 1)
        theirs = theirs.replace(f"({other})", f"(({other}){collation})", 1) if collation else theirs
    return ours, theirs


def is_same(ours, theirs):
    if isinstance(theirs, UUID):
        theirs = UUID(str(theirs))
    if isinstance(theirs, datetime):
        theirs = theirs.replace(tzinfo=UTC)
    if isinstance(ours, str) and type(theirs) in BY_CLASS:
        ours = BY_CLASS[type(theirs)].read(ours)
    return ours == theirs and isinstance(ours, bool) == isinstance(theirs, bool)


def are_same(ours, theirs):
    cells = (zip(*pair, strict=True) for pair in zip(ours, theirs, strict=False))
    return len(ours) == len(theirs) and all(is_same(*pair) for row in cells for pair in row)


@pytest.fixture(scope="module")
def server():
    """Return the rows, and what asks a real PostgreSQL that has them."""
    chance = random.Random(0)
    rows = [(n, *(chance.choice([*one[2], None]) for one in COLUMNS.values())) for n in range(24)]
    with asyncio.Runner() as runner:
        serving = postgres.servers(1, standby=False)
        _, (db,) = runner.run(serving.__aenter__())
        try:
            columns = ", ".join(f"{name} {one[0]}" for name, one in COLUMNS.items())
            runner.run(db.execute(f"SET TIME ZONE 'UTC'; CREATE TABLE t (id int, {columns})"))
            runner.run(db.copy_records_to_table("t", records=rows))
            yield rows, lambda text: runner.run(db.fetch(text))
        finally:
            runner.run(serving.__aexit__(None, None, None))


@pytest.mark.slow
@pytest.mark.parametrize("count", [80, pytest.param(300, marks=pytest.mark.campaign)])
@pytest.mark.parametrize("command", ["query", "exec"])
def test_generated_statements_agree_with_postgresql(server, command, count):
    (rows, ask), chance = server, random.Random(command)
    for _ in range(count):
        kind, op = chance.choice([*GRAMMAR]), chance.choice(["<", "=", "!=", ">="])
        form = chance.choice(QUERIES).format(op=op, constant=chance.choice(CONSTANTS[kind]))
        ours, theirs = expanded(chance, form, kind, 2, ONLY_IN_EXEC if command == "exec" else {})
        text = statement_text(*parse_statements(ours)) if command == "exec" else ours
        assert are_same(answer(text, TABLE, rows), ask(theirs)), ours


@pytest.mark.slow
def test_no_cast_or_function_takes_a_time_for_a_number(server):
    import asyncpg

    rows, ask = server
    targets = "INTEGER REAL NUMERIC BOOLEAN DATE TIMESTAMP TIME INTERVAL UUID JSON BYTEA MONEY"
    forms = [f"CAST({{}} AS {target})" for target in targets.split()]
    forms += [f"{name}({{}})" for name in "round floor ceil sign sqrt ln sin date".split()]
    forms += ["mod({}, 2)", "power({}, 2)", "{} & 1", "NOT {}", "CASE WHEN {} THEN 1 END"]
    for column in ("day", "seen", "took", "code"):
        for text in (f"SELECT {form.format(column)} FROM t ORDER BY id" for form in forms):
            try:
                ours = answer(text, TABLE, rows)
            except BloomishError as refusal:
                assert "\n  help: " in str(refusal)
                continue
            try:
                assert are_same(ours, ask(text)), text
            except asyncpg.PostgresError:
                pytest.fail(f"only PostgreSQL refuses {text}")


REFUSED = "an error"
LATE = "CAST('2030-01-31T23:00:00Z' AS TIMESTAMPTZ)"
NOON = "(SELECT min(day) + CAST('PT12H' AS INTERVAL) FROM t)"
DIFFERENCES = [
    ("CAST(2.7 AS INTEGER)", 2, 3),
    ("CAST('12 kg' AS INTEGER)", 12, REFUSED),
    ("CAST('coffee' AS VARCHAR(3))", "coffee", "cof"),
    (f"CAST({LATE} AS DATE)", "2030-01-31", date(2030, 2, 1)),
    ("CAST(CAST('P1DT9H' AS INTERVAL) AS TEXT)", "P1DT9H", "1 day 09:00:00"),
    ("CAST(CAST(2 AS REAL) AS TEXT)", "2.0", "2"),
    ("round(CAST(2.5 AS REAL))", 3.0, 2.0),
    ("(SELECT sum(CAST(id AS BIGINT)) / count(*) FROM t)", 11, 11.5),
    ("'1' || 3 * 2", 26, "16"),
    ("(SELECT 1 UNION ALL SELECT 2)", 1, REFUSED),
    ("450 * 1.1 > 495", True, False),
    ("(SELECT count(*) FROM (SELECT 1 UNION SELECT 2 INTERSECT SELECT 2) AS s)", 1, 2),
    ("1 / 0", None, REFUSED),
    ("CAST(5.5 AS REAL) % 2", 1.0, REFUSED),
    ("(SELECT max(day) - min(day) FROM t)", "P32D", 32),
    (NOON, "2029-12-31", datetime(2029, 12, 31, 12)),
    ("'A' LIKE 'a'", True, False),
    (r"'50%' LIKE '50\%'", False, True),
    ("round(45, -1)", 45, 50),
    ("substr('tea', -2)", "ea", "tea"),
    ("(SELECT x FROM (SELECT 1 AS x UNION SELECT NULL) AS s ORDER BY x LIMIT 1)", None, 1),
    ("max(1, NULL)", None, REFUSED),
    ("date('2030-01-31', '+1 month')", "2030-03-03", REFUSED),
]
"""An example for each row of the guide's table, with its value here and in PostgreSQL."""
BY_LOCALE = 2
"""The rows on case and on the order of texts have no example: they need a server with a locale."""


@pytest.mark.slow
def test_the_differences_that_the_guide_lists_are_real(server):
    import asyncpg

    def value(ask, text, refusal):
        try:
            return ask(f"SELECT {text}")[0][0]
        except refusal:
            return REFUSED

    def here(query):
        return answer(query, TABLE, rows)

    rows, ask = server
    page = (ROOT / "docs/reference/queries.md").read_text()
    section = page.split("### Where PostgreSQL differs")[1]
    table = next(part for part in section.split("\n\n") if part.startswith("| statement"))
    assert table.count("\n| ") == len(DIFFERENCES) + BY_LOCALE
    ask("SET TIME ZONE 'Europe/Berlin'")
    try:
        found = [
            (text, value(here, text, BloomishError), value(ask, text, asyncpg.PostgresError))
            for text, _, _ in DIFFERENCES
        ]
    finally:
        ask("SET TIME ZONE 'UTC'")
    assert [one for one in found if one not in DIFFERENCES] == []


@pytest.mark.parametrize(
    "test",
    [
        *("strftime('%Y', day) > 2030", "strftime('%s', seen) < unixepoch() - 60", "took"),
        *("substr(day, 1, 4) IN (2029, 2030)", "seen > strftime('%s', 'now')", "tags + 1"),
        *("printf('%s %d', id, day) = ''", "julianday(took) > 1", "CAST(size AS DATE) < day"),
        *("CAST(id AS DATE) < day", "CAST('8:00' AS TIME) > ''", "to_char(day, 'YYYY') = ''"),
        "id IN (SELECT count(*) OVER (ORDER BY day RANGE 1 PRECEDING) FROM t)",
        "id IN (SELECT 1 FROM (SELECT strftime('%Y', day) AS year FROM t) WHERE year > 2029)",
        "EXISTS (SELECT 1 FROM json_each(tags) WHERE \"on\" != 'maybe')",
    ],
)
def test_what_would_lose_a_type_is_refused(test):
    with pytest.raises(BloomishError, match="\n  help: "):
        answer(f"SELECT id FROM t WHERE {test}", THINGS, ROWS)


@pytest.mark.parametrize(
    ("test", "ids"),
    [
        ("strftime('%Y', day) = '2030'", [2]),
        ("strftime('%d', day) = id", [1]),
        ("strftime('%Y', 'now') > '2000' AND date('now') > '2000' AND date() > '2000'", [1, 2]),
        ("datetime('now') > '2000' AND julianday('now') > 0 AND time('now') < '25'", [1, 2]),
        ("day >= strftime('%Y-%m', '2030-01-15')", [2]),
        ("substr(seen, 1, 10) = '2030-01-31' AND seen LIKE '2030-%'", [1]),
        ("printf('%d %s', id, day) = '2 2030-01-31'", [2]),
        ("datetime(seen, '+1 hour') = '2030-01-31 09:00'", [1]),
        ("'2030-01-31 ' || '08:00' = seen", [1]),
        ("CASE day WHEN date(seen) THEN 0 WHEN '2030-01-31' THEN 1 END", [2]),
        ("day IN (VALUES (CAST('2030-01-31 10:00' AS DATE)))", [2]),
        ("round(id * 1.5) < '3'", [1]),
        ("json_array_length(tags) = 2 AND tags ->> 0 = 'a'", [1]),
    ],
)
def test_what_keeps_its_type_is_answered(test, ids):
    assert answer(f"SELECT id FROM t WHERE {test}", THINGS, ROWS) == [(one,) for one in ids]


class Line(NamedTuple):
    price: Decimal
    paid: bool
    waits: list[timedelta]


def test_a_value_inside_json_keeps_its_type():
    lines, rows = table(line=Line), [((Decimal(3), True, (timedelta(hours=9),)),)]
    for test in ("line ->> 'paid' != 'true'", "json_extract(line, '$.waits[0]') > 'PT10H'"):
        assert answer(f"SELECT 1 FROM t WHERE {test}", lines, rows) == []
    with pytest.raises(BloomishError, match="AS DECIMAL"):
        answer("SELECT 1 FROM t WHERE line ->> 'price' > 5", lines, rows)


@pytest.mark.parametrize(
    "text",
    [
        *('SELECT "dya" FROM t', 'SELECT id FROM t ORDER BY "dya"', 'SELECT max("dya") FROM t'),
        *("SELECT id FROM t WHERE \"dya\" != '2030-01-31'", 'SELECT id FROM t WHERE "dya" = "x"'),
        'SELECT id FROM t WHERE "dya" IS NOT NULL',
        'SELECT "dya" FROM t JOIN t AS u USING (id), json_each(t.tags)',
        'SELECT "dya" FROM (SELECT day FROM (SELECT day, id AS dya FROM t))',
    ],
)
def test_a_quoted_name_that_is_no_column_is_an_error(text):
    with pytest.raises(BloomishError, match="no such column: dya"):
        answer(text, THINGS, ROWS)


@pytest.mark.parametrize(
    "test",
    ['size = "l"', '"on" != "true"', 'size IN ("l")', 'CASE size WHEN "l" THEN 1 END']
    + ['upper(size) LIKE "L%"', 'day > "2030"'],
)
def test_a_quoted_name_beside_a_column_is_a_text_with_a_warning(test):
    text = f'SELECT "ID" AS "n" FROM t WHERE {test} ORDER BY "n"'
    (warning,) = Select(text, {"t": THINGS}, Values()).warnings
    assert "is no column, so it is read as a text" in warning
    assert answer(text, THINGS, ROWS) == [(2,)]


SERVICE = """
from datetime import datetime
from bloomish import *

class Visits(Service):
    visits = table(id=Key(int), at=datetime | None)
    add = operation(id=int, at=datetime | None)
    visits <+ add

cluster = Cluster(replica=Visits * 1)
"""


@pytest.mark.slow
def test_exec_deletes_by_date_and_stores_the_current_time(tmp_path):
    (program := tmp_path / "visits.py").write_text(SERVICE)
    with site_of(tmp_path, str(program), "replica-0") as site:
        began = datetime.now(UTC).replace(microsecond=0)
        for statement in (
            "INSERT INTO visits VALUES (1, '2020-01-05 10:00'), (2, '2020-12-24'), (3, NULL)",
            "DELETE FROM visits WHERE CAST(at AS DATE) < DATE '2020-12-01'",
            "UPDATE visits SET at = CURRENT_TIMESTAMP WHERE at IS NULL",
            "DELETE FROM visits WHERE id = 3 AND at < CURRENT_TIMESTAMP - INTERVAL '1 hour'",
        ):
            status, said = site.run("exec", statement, "--yes")
            assert status == 0, said
        times = dict(site.rows("visits"))
        assert times.keys() == {2, 3} and times[2] == datetime(2020, 12, 24, tzinfo=UTC)
        assert began <= times[3] <= datetime.now(UTC)
        status, said = site.run("exec", 'DELETE FROM visits WHERE at > "2020"', "--yes")
        assert status == 2 and "no such column" in said
        status, said = site.run("query", 'SELECT id FROM visits WHERE at > "2021"')
        assert status == 0 and 'warning: "2021" is no column' in said
