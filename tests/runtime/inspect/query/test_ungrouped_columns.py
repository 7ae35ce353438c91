"""A column that SQLite takes from an arbitrary row is found, and no other one."""

import random
import sqlite3
from contextlib import closing
from datetime import date
from decimal import Decimal

import pytest

from bloomish import ir
from bloomish.lattices.values import Values
from bloomish.runtime.inspect.query.sql_select import Select
from tests.runtime.inspect.query.test_types import answer, table
from tests.runtime.operate.edits.sites import site_of

COLUMNS = {"users": "id city age", "orders": "id buyer amount", "tags": "id tag"}
TABLES = {
    name: ir.Collection(
        name,
        "table",
        tuple(
            ir.Column(column, ir.Plain("int"), key=column == "id" and name != "tags")
            for column in columns.split()
        ),
    )
    for name, columns in COLUMNS.items()
}


def found(text):
    return Select(text, TABLES, Values()).ungrouped


@pytest.mark.parametrize(
    "text",
    [
        "SELECT id, count(*) FROM users GROUP BY city",
        "SELECT id, total(age) FROM users",
        "SELECT id, json_group_array(age) FROM users",
        "SELECT id, min(age), max(age) FROM users",
        "SELECT * FROM users GROUP BY city",
        "SELECT age FROM users GROUP BY age / 10",
        "SELECT max(age, 1) FROM users GROUP BY city",
        "SELECT city FROM users GROUP BY city HAVING age > 1",
        "SELECT city FROM users GROUP BY city ORDER BY age",
        "SELECT tag FROM tags GROUP BY id",
        "SELECT city, sum(age) OVER () FROM users GROUP BY city",
        "SELECT (SELECT count(*) FROM orders WHERE buyer = users.id) FROM users GROUP BY city",
        "SELECT amount FROM users u JOIN orders o ON buyer = u.id GROUP BY u.id",
        "SELECT 1 FROM tags WHERE id IN (SELECT id FROM users GROUP BY city HAVING count(*) > 1)",
        "WITH w AS (SELECT * FROM orders) SELECT amount FROM w GROUP BY buyer",
        "SELECT 1 UNION SELECT age FROM users GROUP BY city",
        "SELECT age FROM users WHERE age = 1 OR age = 2 GROUP BY city",
        "SELECT age FROM orders LEFT JOIN users u ON u.id = buyer AND amount > 1 GROUP BY buyer",
        "SELECT value FROM users, json_each('[1, 2]') GROUP BY users.id",
        "SELECT DISTINCT city FROM users ORDER BY age LIMIT 1",
    ],
)
def test_a_column_from_an_arbitrary_row_is_found(text):
    assert "is neither grouped nor determined by the groups" in found(text)


@pytest.mark.parametrize(
    "text",
    [
        "SELECT City, count(*) AS n FROM Users GROUP BY city HAVING n > 1 ORDER BY n, 1",
        "SELECT age / 10 AS decade, count(*) FROM users GROUP BY decade",
        "SELECT (age / 10) * 10, count(*) FILTER (WHERE id > 1) FROM users GROUP BY age / 10",
        "SELECT lower(city), count(*) FROM users GROUP BY 1 ORDER BY lower(city)",
        "SELECT * FROM users GROUP BY id",
        "SELECT age, count(*) FROM users WHERE age = 3",
        "SELECT city, count(*) FROM users WHERE id = 3",
        "SELECT id, max(age), count(*) FROM users GROUP BY city",
        "SELECT u.*, sum(amount) FROM users u LEFT JOIN orders ON buyer = u.id GROUP BY u.id",
        "SELECT city, sum(amount) FROM orders JOIN users u ON buyer = u.id GROUP BY buyer",
        "SELECT city, sum(amount) FROM orders LEFT JOIN users u ON buyer = u.id GROUP BY buyer",
        "SELECT id, city, count(tag) FROM users JOIN tags USING (id) GROUP BY id",
        "SELECT id, city, count(tag) FROM users LEFT JOIN tags USING (id) GROUP BY id",
        "SELECT city, rank() OVER (ORDER BY sum(age)), sum(sum(age)) OVER () FROM users GROUP BY 1",
        "SELECT id, sum(age) OVER (PARTITION BY city) FROM users",
        "SELECT id, (SELECT sum(amount) FROM orders WHERE buyer = users.id) FROM users",
        "SELECT (SELECT count(*) + age FROM orders) FROM users",
        "SELECT city, (SELECT count(*) FROM users WHERE age > 1) FROM users GROUP BY city",
        "SELECT 1 WHERE EXISTS (SELECT * FROM users GROUP BY city HAVING count(*) > 1)",
        "SELECT n, count(*) FROM users JOIN (SELECT buyer, count(*) AS n FROM orders GROUP BY 1) "
        "ON buyer = id GROUP BY id",
        "WITH w AS (SELECT count(*) AS n FROM users) SELECT n, count(*) FROM w, users GROUP BY age",
        "WITH w AS (SELECT * FROM users) SELECT city FROM w GROUP BY id",
        "SELECT value, count(*) FROM users, json_each('[1, 2]') GROUP BY value",
        "SELECT count(*) FROM (SELECT id, id FROM users), (SELECT 1)",
        "SELECT DISTINCT city FROM users ORDER BY city LIMIT 1",
    ],
)
def test_a_column_that_the_groups_determine_is_not(text):
    assert found(text) is None


def random_query(chance):
    sources = [
        "users",
        "orders",
        "tags",
        "(SELECT buyer AS id, count(*) AS n FROM orders GROUP BY 1)",
    ]
    picked = dict(zip("abc", chance.choices(sources, k=chance.randint(1, 3)), strict=False))
    columns = []
    joined = ""

    def tests():
        pairs = (chance.sample([*columns, "1"], 2) for _ in range(chance.randint(1, 2)))
        return chance.choice([" AND "] * 5 + [" OR "]).join(f"{a} = {b}" for a, b in pairs)

    for alias, source in picked.items():
        columns += [f"{alias}.{name}" for name in COLUMNS.get(source, "id n").split()]
        join = chance.choice(["JOIN", "LEFT JOIN", "LEFT JOIN", "FULL JOIN"])
        joined += f" {join} {source} {alias} ON {tests()}" if joined else f"{source} {alias}"
    where = f"WHERE {tests()}" if chance.random() < 0.3 else ""
    keys = ", ".join(chance.sample(columns, chance.randint(1, 2)))
    return chance.choice(columns), f"FROM {joined} {where} GROUP BY {keys}"


@pytest.mark.slow
def test_a_column_that_passes_has_one_value_in_each_group():
    chance = random.Random(0)
    passed = 0
    with closing(sqlite3.connect(":memory:")) as db:
        for name, columns in COLUMNS.items():
            db.execute(f"CREATE TABLE {name} ({columns.replace(' ', ', ')})")
            others = len(columns.split()) - 1
            keys = chance.choices(range(4), k=9) if name == "tags" else range(7)
            rows = {(key, *chance.choices(range(3), k=others)) for key in keys}
            db.executemany(f"INSERT INTO {name} VALUES (?{', ?' * others})", rows)
        for _ in range(400):
            column, rest = random_query(chance)
            if not found(f"SELECT {column} {rest}"):
                passed += 1
                counts = db.execute(f"SELECT count(DISTINCT quote({column})) {rest}").fetchall()
                assert {*counts} <= {(1,)}, f"SELECT {column} {rest}"
    assert passed > 100


def test_beside_a_lone_max_the_row_has_that_value_in_the_order_of_its_type():
    rows = [(1, Decimal(9), date(2030, 3, 1)), (2, Decimal(10), date(2030, 1, 1))]
    things = table(id=int, price=Decimal, day=date)
    for order in (rows, rows[::-1]):
        assert answer("SELECT id, max(price) FROM t", things, order)[0][0] == 2
        assert answer("SELECT id, max(day) FROM t", things, order)[0][0] == 1


SERVICE = """
from bloomish import *

class Notes(Service):
    notes = table(id=Key(str))
    add = operation(id=str)
    notes <+ add

cluster = Cluster(n=Notes)
"""


@pytest.mark.slow
def test_query_warns_and_exec_refuses(tmp_path):
    (tmp_path / "notes.py").write_text(SERVICE)
    with site_of(tmp_path, tmp_path / "notes.py", "n-0") as site:
        assert site.run("exec", "INSERT INTO notes VALUES ('a'), ('b')", "--yes")[0] == 0
        grouped = "SELECT id FROM notes GROUP BY length(id)"
        status, text = site.run("query", grouped)
        assert status == 0
        assert "warning: `id` is neither grouped" in text
        status, text = site.run("exec", f"DELETE FROM notes WHERE id IN ({grouped})", "--yes")
        assert status == 2
        assert "such as `min(id)`" in text
        assert site.rows("notes") == [("a",), ("b",)]

        for command, statement in (
            ("query", "SELECT id FROM notes WHERE id ILIKE 'A'"),
            ("exec", "DELETE FROM notes WHERE id = ANY (ARRAY['a'])"),
        ):
            status, text = site.run(command, statement)
            assert status == 2
            status, text = site.run(command, text.partition("write: ")[2])
            assert status == 0
            assert "1 row" in text
