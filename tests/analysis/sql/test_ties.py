# ruff: noqa: E501
"""An order that leaves rows equal picks by chance.

DuckDB confirms it: it gets the same rows in several orders of arrival. Its answers are the same for
each query whose order is unique, and differ for each of the others.
"""

import random
from functools import cache

import duckdb
import pytest

from bloomish.analysis.sql.verdicts import SqlVerdict, check_sql

SCHEMA = """
CREATE TABLE posts (id INT PRIMARY KEY, usr INT, ts INT, score INT, msg TEXT);
CREATE TABLE scores (usr INT, score INT);
CREATE TABLE seats (hall INT, seat INT, guest INT, UNIQUE (hall, seat));
CREATE TABLE mails (mail TEXT UNIQUE, usr INT);
CREATE TABLE orders (id INT, post INT);
CREATE UNIQUE INDEX ids ON orders (id);
"""

BY_CHANCE = {
    "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY usr ORDER BY ts DESC) AS n FROM posts) x WHERE n = 1": "id",
    "SELECT * FROM posts QUALIFY ROW_NUMBER() OVER (PARTITION BY usr ORDER BY ts DESC) = 1": "id",
    "SELECT id, ROW_NUMBER() OVER w AS n FROM posts WINDOW w AS (PARTITION BY usr ORDER BY ts)": "id",
    "SELECT * FROM posts ORDER BY score LIMIT 3": "id",
    "SELECT * FROM posts ORDER BY score OFFSET 3": "id",
    "SELECT * FROM posts ORDER BY ts DESC FETCH FIRST 1 ROW ONLY": "id",
    "SELECT usr, score FROM scores ORDER BY score LIMIT 3": "usr",
    "SELECT * FROM seats ORDER BY hall LIMIT 3": "seat",
    "SELECT DISTINCT ON (usr) * FROM posts ORDER BY usr, ts DESC": "id",
    "SELECT usr, arg_max(msg, ts) AS last FROM posts GROUP BY usr": "id",
    "SELECT array_agg(msg ORDER BY ts) AS texts FROM posts": "id",
    "SELECT string_agg(msg, ',' ORDER BY ts) AS texts FROM posts": "id",
    "SELECT id, list(msg) OVER (PARTITION BY usr ORDER BY ts) AS texts FROM posts": "id",
    "SELECT id, LAG(score) OVER (ORDER BY ts) AS s FROM posts": "id",
    "SELECT id, RANK() OVER (ORDER BY ts), LAG(score) OVER (ORDER BY ts) AS s FROM posts": "id",
    "SELECT id, FIRST_VALUE(id) OVER (PARTITION BY usr ORDER BY ts) AS f FROM posts": "id",
    "SELECT id, NTILE(4) OVER (ORDER BY score) AS n FROM posts": "id",
    "SELECT id, SUM(score) OVER (ORDER BY ts ROWS UNBOUNDED PRECEDING) AS s FROM posts": "id",
    "SELECT o.id, p.msg FROM orders o JOIN posts p ON o.post = p.usr ORDER BY o.id LIMIT 1": "p.id",
    "SELECT o.id, p.msg FROM orders o RIGHT JOIN posts p ON o.post = p.id ORDER BY o.id NULLS FIRST LIMIT 1": "p.id",
    "(SELECT usr, score FROM posts UNION ALL SELECT usr, score FROM scores) ORDER BY score LIMIT 1": "usr",
    "SELECT id, (SELECT msg FROM posts p WHERE p.usr = o.post ORDER BY ts DESC LIMIT 1) AS last FROM orders o": "id",
}
"""Queries, and the column that would make their order unique, if a key says so."""

UNIQUE = [
    "SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY usr ORDER BY ts DESC, id) AS n FROM posts) x WHERE n = 1",
    "SELECT usr, ts FROM posts QUALIFY ROW_NUMBER() OVER (PARTITION BY usr ORDER BY ts DESC) = 1",
    "SELECT id, ROW_NUMBER() OVER w AS n FROM posts WINDOW w AS (PARTITION BY usr ORDER BY id)",
    "SELECT * FROM posts ORDER BY score, id LIMIT 3",
    "SELECT score FROM posts ORDER BY score LIMIT 3",
    "SELECT usr, score FROM scores ORDER BY score, usr LIMIT 3",
    "SELECT * FROM seats ORDER BY hall, seat LIMIT 3",
    "SELECT * FROM seats WHERE hall = 1 ORDER BY seat LIMIT 3",
    "SELECT * FROM mails ORDER BY mail LIMIT 3",
    "SELECT * FROM orders ORDER BY id LIMIT 3",
    "SELECT DISTINCT ON (usr) * FROM posts ORDER BY usr, ts DESC, id",
    "SELECT DISTINCT ON (usr) usr, ts FROM posts ORDER BY usr, ts DESC",
    "SELECT usr, arg_max(msg, (ts, id)) AS last FROM posts GROUP BY usr",
    "SELECT array_agg(msg ORDER BY ts, id) AS texts FROM posts",
    "SELECT array_agg(msg ORDER BY msg) AS texts FROM posts",
    "SELECT list_sort(list(score)) AS all_scores FROM posts",
    "SELECT usr, any_value(usr) AS same FROM posts GROUP BY usr",
    "SELECT id, first(msg) AS only FROM posts GROUP BY id",
    "SELECT p.id, s.guest FROM posts p ASOF JOIN seats s ON p.usr = s.hall AND p.id >= s.seat",
    "SELECT id, LAG(score) OVER (ORDER BY ts, id) AS s FROM posts",
    "SELECT id, FIRST_VALUE(score) OVER (ORDER BY score) AS f FROM posts",
    "SELECT id, RANK() OVER (ORDER BY score) AS r, SUM(score) OVER (ORDER BY ts) AS s FROM posts",
    "SELECT id, SUM(score) OVER (ORDER BY ts ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING) AS s FROM posts",
    "SELECT usr, COUNT(*) AS n FROM posts GROUP BY usr ORDER BY n DESC, usr LIMIT 1",
    "SELECT o.id, p.msg FROM orders o JOIN posts p ON o.post = p.id ORDER BY o.id LIMIT 1",
    "SELECT * FROM (SELECT o.id, p.msg FROM orders o LEFT JOIN posts p ON o.post = p.id) x ORDER BY id LIMIT 1",
    "(SELECT usr FROM posts UNION SELECT usr FROM scores) ORDER BY usr LIMIT 2",
    "SELECT MAX(score) AS best FROM posts LIMIT 1",
]


def judged(query: str) -> SqlVerdict:
    (verdict,) = check_sql(f"{SCHEMA}CREATE VIEW v AS {query};").verdicts
    return verdict


@cache
def databases() -> list[duckdb.DuckDBPyConnection]:
    """Return databases that got the same rows in different orders."""
    rows = {
        "posts": [(n, n % 2, n % 3, n % 3, chr(97 + n)) for n in range(12)],
        "scores": [(n, n % 2) for n in range(8)],
        "seats": [(n % 2, n, n % 3) for n in range(8)],
        "mails": [(chr(97 + n), n % 2) for n in range(8)],
        "orders": [(n, n % 2) for n in range(4)],
    }
    found = []
    for seed in range(8):
        chance = random.Random(seed)
        connection = duckdb.connect()
        connection.execute(SCHEMA)
        for table, content in rows.items():
            shuffled = chance.sample(content, len(content))
            connection.execute(f"INSERT INTO {table} VALUES {str(shuffled)[1:-1]}")
        found.append(connection)
    return found


def answers(query: str) -> set[str]:
    """Return the different answers of these databases."""
    return {repr(sorted(one.execute(query).fetchall(), key=repr)) for one in databases()}


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(("query", "column"), BY_CHANCE.items())
def test_equal_rows_need_coordination(query: str, column: str) -> None:
    verdict = judged(query)
    assert (verdict.verdict, verdict.reasons[0].kind) == ("needs coordination", "tie")
    assert verdict.reasons[0].fix.startswith(f"also order by {column}, which")
    assert len(answers(query)) > 1


@pytest.mark.slow(quick=8)
@pytest.mark.parametrize("query", UNIQUE)
def test_a_unique_order_needs_none(query: str) -> None:
    assert judged(query).verdict in ("append-only", "retracting")
    assert len(answers(query)) == 1


@pytest.mark.parametrize(
    "query",
    [
        "SELECT id, list(msg) OVER (PARTITION BY usr) AS texts FROM posts",
        "SELECT p.id, s.guest FROM posts p ASOF JOIN seats s ON p.ts >= s.hall",
    ],
)
def test_nothing_orders_the_rows(query: str) -> None:
    assert judged(query).verdict == "needs coordination"
    assert len(answers(query)) > 1


def test_groups_tie_too() -> None:
    verdict = judged("SELECT usr, COUNT(*) AS n FROM posts GROUP BY usr ORDER BY n DESC LIMIT 1")
    assert verdict.verdict == "needs coordination"
    assert verdict.reasons[0].fix.startswith("also order by usr, which")


def test_rows_of_different_tables_may_share_a_key() -> None:
    both = "SELECT id, score FROM posts UNION ALL SELECT id, post FROM orders"
    verdict = judged(f"SELECT * FROM ({both}) x ORDER BY id LIMIT 5")
    assert verdict.verdict == "needs coordination"
    assert verdict.reasons[0].fix.startswith("also order by score, which")


def test_an_unknown_aggregate_need_not_pick() -> None:
    assert (
        judged("SELECT usr, my_total(score) AS n FROM posts GROUP BY usr").verdict == "retracting"
    )
    picks = judged("SELECT usr, my_first(score) AS n FROM posts GROUP BY usr")
    assert picks.reasons[0].kind == "tie"
