"""SQL knows the types of our columns: it selects the rows that DuckDB selects, or is refused."""

import random
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from uuid import UUID

import duckdb
import pytest

from bloomish import BloomishError, ir
from bloomish.lattices.values import Values
from bloomish.notation.column_types import column_type
from bloomish.runtime.inspect.query.sql_select import Select
from bloomish.runtime.inspect.query.sqlite_dialect import parse_statements, statement_text


class Size(Enum):
    SMALL = "s"
    LARGE = "l"


def at(hour, microsecond=0):
    return datetime(2030, 1, 31, hour, 0, 0, microsecond, UTC)


# For each type: its name in DuckDB, some values, and some constants that both dialects read.
TYPES = {
    int: ("INT", [-3, 2, 10], ["2", "'2'", "'10'", "2.5"]),
    float: ("DOUBLE", [-0.5, 2.0, 10.25], ["2", "'2'", "'10.25'"]),
    str: ("TEXT", ["", "10", "2"], ["''", "'2'"]),
    bool: ("BOOL", [False, True], ["'true'", "'f'", "'yes'", "TRUE"]),
    bytes: ("BLOB", [b"\0", b"ab", b"\xff"], ["'ab'", r"'\xff'"]),
    Decimal: ("DECIMAL(9, 2)", [*map(Decimal, ("-1.00", "2.50", "10.00"))], ["'2.5'", "10"]),
    date: ("DATE", [date(2029, 12, 31), date(2030, 1, 31)], ["'2030-01-31'", "'2030/01/01'"]),
    datetime: (
        "TIMESTAMP",
        [at(0), at(8), at(8, 500_000), at(15)],
        ["'2030-01-31 08:00:00'", "'2030-01-31T12:00:00Z'", "'2030-01-31'"],
    ),
    timedelta: (
        "INTERVAL",
        [timedelta(hours=9), timedelta(hours=10), timedelta(days=2)],
        ["'10:00:00'", "'9:30:00'"],
    ),
    UUID: ("UUID", [UUID(int=10), UUID(int=11 << 100)], [f"'{UUID(int=10).hex.upper()}'"]),
}
VALUES = [
    *("{c}", "{c}", "coalesce({a}, {b})", "nullif({a}, {b})", "coalesce({a}, {k})"),
    *("CASE WHEN id % 2 = 0 THEN {a} ELSE {b} END", "(SELECT max(u.a) FROM t AS u)"),
    "(SELECT min(u.b) FROM t AS u WHERE u.id > t.id)",
]
TESTS = [
    *(f"{{a}} {op} {other}" for op in ("<", "=", "!=", ">=") for other in ("{k}", "{b}")),
    *("{k} < {a}", "{a} IN ({k})", "{a} NOT IN ({k}, {k})", "{a} BETWEEN {k} AND {b}"),
    "CASE {a} WHEN {k} THEN TRUE ELSE FALSE END",
]
QUERIES = [
    "SELECT id FROM t WHERE {test} ORDER BY id",
    "SELECT id FROM t WHERE {a} IS NOT NULL ORDER BY {a}, id",
    "SELECT id % 3 FROM t GROUP BY 1 HAVING max(coalesce(a, b)) > {k} ORDER BY 1",
    "WITH w(n, x) AS (SELECT id, {a} FROM t) SELECT n FROM w WHERE x != {k} ORDER BY n",
    "SELECT id FROM (SELECT * FROM (SELECT id, {a} AS x FROM t)) WHERE x < {k} ORDER BY 1",
]


def table(**columns):
    return ir.Collection(
        "t", "table", tuple(ir.Column(name, column_type(one)) for name, one in columns.items())
    )


def answer(text, collection, rows):
    select = Select(text, {"t": collection}, Values())
    return [
        tuple(row)
        for row in select.columns_and_rows([one.apply(rows) for one in select.needed], 60)[1]
    ]


def generated(chance, constants):
    def value(depth):
        form = chance.choice(VALUES) if depth else "{c}"
        a, b = (value(depth - 1) if f"{{{one}}}" in form else "" for one in "ab")
        return form.format(a=a, b=b, c=chance.choice("ab"), k=chance.choice(constants))

    parts = {"a": value(2), "b": value(1), "k": chance.choice(constants)}
    return chance.choice(QUERIES).format(test=chance.choice(TESTS).format(**parts), **parts)


@pytest.mark.slow
@pytest.mark.parametrize("kind", TYPES, ids=lambda one: one.__name__)
def test_generated_comparisons_agree_with_duckdb(kind):
    name, values, constants = TYPES[kind]
    cells = [None, *values]
    rows = [(n, *pair) for n, pair in enumerate((a, b) for a in cells for b in cells)]
    collection, chance = table(id=int, a=kind | None, b=kind | None), random.Random(1)
    with duckdb.connect(config={"threads": 1}) as db:
        db.execute(f"CREATE TABLE t (id INT, a {name}, b {name})")
        plain = [[v.replace(tzinfo=None) if type(v) is datetime else v for v in r] for r in rows]
        db.executemany("INSERT INTO t VALUES (?, ?, ?)", plain)
        for _ in range(40):
            text = generated(chance, constants)
            assert answer(text, collection, rows) == db.execute(text).fetchall(), text


THINGS = table(
    id=int, on=bool, day=date, seen=datetime | None, took=timedelta, size=Size, tags=list[str]
)
ROWS = [
    (1, True, date(2029, 5, 1), at(8), timedelta(hours=9), "s", ("a", "b")),
    (2, False, date(2030, 1, 31), None, timedelta(days=1), "l", ()),
]


@pytest.mark.parametrize(
    ("test", "ids"),
    [
        ("day >= '2030'", [2]),
        ("day < '2030-01'", [1]),
        ("day < '2030-01-31 12:00'", [1, 2]),
        ("day < seen", [1]),
        ("seen > '2030-01-31 07'", [1]),
        ("size = 'LARGE'", [2]),
        ("size > 'm'", [1]),
        ("\"on\" != ('true')", [2]),
        ('day = (SELECT "max(day)" FROM (SELECT max(day) FROM t))', [2]),
        ("""tags != '["a","b"]'""", [2]),
        ("coalesce(seen, 'never') = 'never'", [2]),
        ("seen + 'PT1H' = '2030-01-31 09:00'", [1]),
        ("seen - '2030-01-31' < took", [1]),
        ("(id, day) = ('2', '31.01.2030')", [2]),
        ("day < date('now', '+500 years') AND \"on\" IS TRUE", [1]),
    ],
)
def test_a_constant_is_read_as_a_cell(test, ids):
    assert answer(f"SELECT id FROM t WHERE {test}", THINGS, ROWS) == [(one,) for one in ids]


@pytest.mark.parametrize(
    "test",
    [
        *("\"on\" != 'maybe'", "id != 'one'", "day != '2030'", "day > 2030-01-31", "took > 60"),
        *("seen > 1700000000", "size != 'm'", "tags != 'a'", "day + 1 > day", "seen < took"),
        "id IN (SELECT sum(day) FROM t)",
    ],
)
def test_a_test_that_cannot_fit_is_refused(test):
    with pytest.raises(BloomishError, match=r"cannot be comp(ared|uted).*\n  help: "):
        answer(f"SELECT id FROM t WHERE {test}", THINGS, ROWS)


def test_a_value_keeps_its_type_through_functions_and_aggregates():
    text = 'SELECT max("on"), sum(took), avg(took), max(took), min(coalesce(tags, tags)) FROM t'
    (row,) = answer(text, THINGS, ROWS)
    assert row == (True, "P1DT9H", "PT16H30M", "P1D", ["a", "b"]) and row[0] is True


def test_the_items_of_in_are_looked_up():
    select = Select("SELECT * FROM t WHERE id IN (2, '7') AND size = 'l'", {"t": THINGS}, Values())
    assert [one.tests for one in select.needed] == [((0, "in", {2, 7}), (5, "==", "l"))]


@pytest.mark.parametrize(
    "cell",
    ["mod(370.5, 360)", "CAST('2030-01-31' AS DATE)", "2 NOT IN (1) = 5", "CAST(0.1 AS DECIMAL)"]
    + ["CAST('12' AS BLOB)"],
)
def test_a_statement_that_is_written_back_means_the_same(cell):
    (tree,) = parse_statements(f"SELECT {cell}")
    assert repr(answer(statement_text(tree), THINGS, [])) == repr(
        answer(f"SELECT {cell}", THINGS, [])
    )
