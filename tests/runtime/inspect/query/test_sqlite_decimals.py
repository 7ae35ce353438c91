"""SQL over Decimals gives the amounts that DuckDB gives, or is refused."""

import random
from decimal import Decimal

import duckdb
import pytest

from bloomish import BloomishError, ir
from bloomish.lattices.values import Values
from bloomish.notation.column_types import column_type
from bloomish.runtime.inspect.query import view_evaluation
from bloomish.runtime.inspect.query.sql_select import Select

COLUMNS = {"id": int, "price": Decimal, "rebate": Decimal | None, "n": int, "weight": float}
SALES = ir.Collection(
    "sales", "table", tuple(ir.Column(name, column_type(one)) for name, one in COLUMNS.items())
)
PRICES = ["0.00", "4.50", "100.00", "-7.25", "9.00", "0.10", "4.50", "9007199254740993.01", "50.00"]
REBATES = [None, "4.50", "20.00", "-10.00", None, "0.20", "0.00", "9007199254740993.02", "2.00"]
ROWS = [
    (id, Decimal(price), rebate and Decimal(rebate), id * 7 % 5 * 2, id / 4)
    for id, (price, rebate) in enumerate(zip(PRICES, REBATES, strict=True))
]


def answer(text, rows=ROWS):
    select = Select(text, {"sales": SALES}, Values())
    return [
        tuple(row)
        for row in select.columns_and_rows([one.apply(rows) for one in select.needed], 60)[1]
    ]


@pytest.fixture(scope="module")
def oracle():
    with duckdb.connect(config={"threads": 1}) as db:
        db.execute("SET default_null_order = 'nulls_first_on_asc_last_on_desc'")
        db.execute(
            "CREATE TABLE sales "
            "(id INT, price DECIMAL(24, 2), rebate DECIMAL(24, 2), n INT, weight DOUBLE)"
        )
        db.executemany("INSERT INTO sales VALUES (?, ?, ?, ?, ?)", ROWS)
        # In SQLite, `min` and `max` of two values are NULL if one of them is.
        for name, op in (("smaller", "<"), ("larger", ">")):
            body = f"CASE WHEN a {op} b THEN a WHEN NOT a {op} b THEN b END"
            db.execute(f"CREATE MACRO {name}(a, b) AS {body}")
        yield lambda text: db.execute(text).fetchall()


def agree(oracle, text):
    assert answer(text.replace("smaller", "min").replace("larger", "max")) == oracle(text), text


AMOUNTS = [
    *("({a} + {b})", "({a} - {b})", "({a} * n)", "({a} * 1.5)", "(- {a})", "abs({a})"),
    *("smaller({a}, {b})", "larger({a}, {b})", "nullif({a}, {b})", "coalesce({a}, {b})"),
    *("ifnull({a}, {b})", "round({a} + price, 1)", "floor({a} + price)", "({a} + price) % 4"),
    "CASE WHEN {test} THEN {a} ELSE {b} END",
    "CASE {a} WHEN {b} THEN price WHEN 9 THEN 1 END",
    "(SELECT max(t.price) FROM sales AS t WHERE t.n < sales.n)",
]
TESTS = [
    *(f"{{a}} {op} {{b}}" for op in ("<", "<=", "=", "<>", ">", "IS NOT DISTINCT FROM")),
    *("{a} BETWEEN 2 AND {b}", "{a} IN (0, 4.5, {b})", "{a} IS NULL", "NOT ({a} > {b})"),
    *("{a} IN (SELECT n FROM sales)", "{a} NOT IN (SELECT price FROM sales)"),
]
QUERIES = [
    "SELECT {a} FROM sales WHERE {test} ORDER BY id",
    "SELECT id FROM sales ORDER BY {a} + price DESC, id",
    "SELECT DISTINCT {a} AS x FROM sales ORDER BY x",
    "SELECT sum({a}), min({b}), max({a}), count(DISTINCT {b}) FROM sales",
    "SELECT n, sum({a}) AS s FROM sales GROUP BY n HAVING max({b}) > 4 ORDER BY s, n",
    "SELECT x, count(*) FROM (SELECT {a} AS x FROM sales) GROUP BY x ORDER BY 1",
    *(
        f"SELECT x FROM (SELECT {{a}} AS x FROM sales {op} SELECT {{b}} FROM sales) ORDER BY x"
        for op in ("UNION", "UNION ALL", "EXCEPT", "INTERSECT")
    ),
    "SELECT 9 AS x UNION SELECT n FROM sales UNION SELECT {a} FROM sales ORDER BY 1",
    "WITH t(k, x) AS (SELECT id, {a} FROM sales) "
    "SELECT k, id FROM t JOIN sales ON x = price OR x = n ORDER BY 1, 2",
    "SELECT sum({a}) OVER w, min({b}) OVER w, lag(price + {a}, 1, 3) OVER (ORDER BY id) FROM sales "
    "WINDOW w AS (ORDER BY price, id ROWS 2 PRECEDING) ORDER BY id",
]


def generated(rng, forms, depth):
    def amount():
        if depth and rng.random() < 0.6:
            return generated(rng, AMOUNTS, depth - 1)
        return rng.choice(["price", "price", "rebate", "n", "0", "50", "4.5", "0.1", "-10"])

    form = rng.choice(forms)
    test = generated(rng, TESTS, max(depth - 1, 0)) if "{test}" in form else ""
    return form.format(a=amount(), b=amount(), test=test)


@pytest.mark.slow
@pytest.mark.parametrize("count", [60, pytest.param(1500, marks=pytest.mark.campaign)])
def test_generated_queries(oracle, count):
    rng = random.Random(count)
    for _ in range(count):
        agree(oracle, generated(rng, QUERIES, 2))


@pytest.mark.parametrize(
    "text",
    [
        "WITH RECURSIVE t(k, s) AS (SELECT 0, CAST(0 AS DECIMAL(30, 2)) UNION ALL "
        "SELECT k + 1, s + price FROM t JOIN sales ON id = k) SELECT s FROM t ORDER BY s",
        "SELECT id FROM sales WHERE (price, id) > (4.5, 1) ORDER BY id",
        "SELECT id FROM sales WHERE price AND NOT rebate",
        "SELECT price || ' EUR', CAST(price AS TEXT) AS t FROM sales ORDER BY t",
        "SELECT price * weight, sqrt(abs(price)) FROM sales WHERE price > weight AND id < 7",
        "SELECT a.id FROM sales a JOIN (SELECT n AS price FROM sales) USING (price)",
        "SELECT id FROM sales NATURAL JOIN (SELECT 9 AS price)",
        "SELECT * FROM (VALUES (5), (4.5)) UNION SELECT price FROM sales ORDER BY 1",
        "WITH t(a) AS (VALUES (9), (4.5)) SELECT id FROM sales JOIN t ON a = price ORDER BY id",
        "SELECT id FROM sales WHERE price IN (VALUES (9), (4.5)) ORDER BY id",
        "SELECT id, price - 5 AS x FROM sales ORDER BY abs(x), id",
        "SELECT sum(price) OVER (ORDER BY id ROWS BETWEEN 2 PRECEDING AND 1 PRECEDING) FROM sales",
        "SELECT sum(price) FILTER (WHERE id > 2) OVER (ORDER BY id) FROM sales",
        "SELECT sign(price), ceil(price), CAST(price AS DECIMAL(30, 1)) FROM sales ORDER BY id",
        "SELECT id FROM sales s WHERE EXISTS (SELECT * FROM sales WHERE n > s.price) ORDER BY id",
        "SELECT count(*), count(rebate), sum(price) FROM sales WHERE id > 99",
    ],
)
def test_rarer_queries(oracle, text):
    agree(oracle, text)


@pytest.mark.parametrize(
    ("text", "cells"),
    [
        ("SELECT avg(price) FROM sales WHERE id IN (1, 7)", [Decimal("4503599627370498.755")]),
        ("SELECT price / 0, price / 8 FROM sales WHERE id = 4", [None, Decimal("1.125")]),
        ("SELECT CAST(price AS INT), iif(price, price, 1) FROM sales WHERE id = 3", [-7, -7.25]),
        (
            'SELECT "max(n * price)" > 5, +"n+1" '
            "FROM (SELECT max(n * price), n+1 FROM sales WHERE id = 0)",
            [0, 1],
        ),
        ("SELECT id, max(price) FROM sales WHERE id < 7", [2, 100]),
        ("SELECT group_concat(DISTINCT price) FROM sales WHERE id IN (1, 6)", ["4.50"]),
        ("SELECT json_object('p', price) FROM sales WHERE id = 1", ['{"p":"4.50"}']),
        ("SELECT json_group_array(price) FROM sales WHERE id = 1", ['["4.50"]']),
        ("SELECT sum(CAST(value AS DECIMAL)) FROM json_each('[0.1, \"0.2\"]')", [Decimal("0.3")]),
        ("SELECT price + 1 FROM (SELECT * FROM sales, json_each('[1]')) LIMIT 1", [1]),
        ("SELECT column1 * price FROM (VALUES (0.1)), sales WHERE id = 4", [Decimal("0.9")]),
        (
            "WITH RECURSIVE t(k, s) AS (SELECT 0, 0 UNION ALL SELECT k + 1, s + price "
            "FROM t JOIN sales ON id = k WHERE k < 3) SELECT max(s), min(s) FROM t",
            [Decimal("104.5"), 0],
        ),
    ],
)
def test_what_only_sqlite_has(text, cells):
    assert answer(text) == [tuple(cells)]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("SELECT printf('%.2f', price) FROM sales", "`PRINTF` takes no Decimal"),
        ("SELECT rowid FROM sales WHERE id = 4", "ROWID is prohibited"),
        ("SELECT price & 1 FROM sales", "takes no Decimal"),
        ("SELECT count(*) OVER (ORDER BY price RANGE 5 PRECEDING) FROM sales", "AS REAL"),
        ("SELECT 1 FROM sales WHERE (id, 9) IN (SELECT id, price FROM sales)", "one column"),
        ("SELECT coalesce(rebate, 'none') FROM sales", "'none' is not a Decimal"),
    ],
)
def test_what_cannot_be_exact_is_refused(text, said):
    with pytest.raises(BloomishError, match=said):
        answer(text)


def test_an_answer_has_a_limit_of_bytes(monkeypatch):
    monkeypatch.setattr(view_evaluation, "MOST_BYTES", 10_000)
    assert len(answer("SELECT hex(zeroblob(100)) FROM sales")) == len(ROWS)
    with pytest.raises(BloomishError, match="the query is too big"):
        answer("SELECT hex(zeroblob(100)) FROM sales AS a, sales AS b")
