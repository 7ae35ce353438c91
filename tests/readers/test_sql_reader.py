"""SQL files as programs: tables, inserted rows, and rejected statements."""

import pytest

from bloomish import check
from bloomish.ir.errors import ProgramError
from bloomish.readers.sql import read_sql
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.targets.program_loading import load
from tests.readers.sql_oracle import ROWS, SCHEMA, ours, theirs


def test_tables_by_their_declaration() -> None:
    program = read_sql(
        "CREATE TABLE s (x INTEGER, id INTEGER PRIMARY KEY);\n"
        "-- bloomish: const\nCREATE TABLE c (a TEXT PRIMARY KEY);\n"
        "-- bloomish: changing\nCREATE TABLE d (a TEXT NOT NULL);\n"
    ).program
    kinds = {c.name: c.kind for c in program.collections}
    assert kinds == {
        "s": "table", "insert_s": "input", "c": "const",
        "d": "table", "insert_d": "input", "delete_d": "input",
    }  # fmt: skip
    columns = {c.name: [(k.name, k.key) for k in c.columns] for c in program.collections}
    assert columns["s"] == [("id", True), ("x", False)]
    assert columns["d"] == [("a", False), ("rowid", False)]
    assert program.notation == "sql"


def test_views_follow_what_the_host_inserts() -> None:
    compiled = read_sql(
        "-- bloomish: changing\nCREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER NOT NULL);\n"
        "CREATE VIEW v AS SELECT a, COUNT(*) AS n FROM t GROUP BY a;\n"
    )
    evaluator = make_evaluator(compiled.program, compiled.externals)
    evaluator.tick()
    evaluator.insert("insert_t", [(1, 7), (2, 7), (3, 8)])
    evaluator.tick()
    assert evaluator.contents("v") == [(7, 2), (8, 1)]
    evaluator.insert("delete_t", [(2, 7)])
    evaluator.tick()
    evaluator.tick()
    assert evaluator.contents("v") == [(7, 1), (8, 1)]


def test_insert_select_is_a_rule_that_stands() -> None:
    script = (
        SCHEMA + ROWS + "CREATE TABLE w (k INTEGER, x INTEGER);\n"
        "INSERT INTO w SELECT k, x FROM u;\nINSERT INTO w (k) SELECT a FROM t;\n"
        "CREATE VIEW v AS SELECT * FROM w;\n"
    )
    assert ours(script, ["v"]) == theirs(script, ["v"])


def test_an_insert_may_leave_columns_to_their_defaults() -> None:
    script = (
        "CREATE TABLE w (k INTEGER PRIMARY KEY, a TEXT NOT NULL DEFAULT 'new'::text, "
        "b INTEGER DEFAULT -1, c DOUBLE DEFAULT (2), d BOOLEAN DEFAULT TRUE, e TEXT);\n"
        "CREATE TABLE x (k INTEGER PRIMARY KEY, n INTEGER DEFAULT 7);\n"
        "INSERT INTO w (k) VALUES (1);\nINSERT INTO w (k, b) VALUES (2, 3), (3, NULL);\n"
        "INSERT INTO x (k) SELECT k FROM w;\n"
        "CREATE VIEW v AS SELECT * FROM w;\nCREATE VIEW y AS SELECT * FROM x;\n"
    )
    assert ours(script, ["v", "y"]) == theirs(script, ["v", "y"])


def test_the_rows_of_clients_keep_the_primary_key() -> None:
    """Then nothing races for a key, as `bloomish check` says of SQL."""
    compiled = read_sql(
        "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER);\nINSERT INTO t VALUES (1, 2);\n"
        "CREATE VIEW v AS SELECT a FROM t;\n"
    )
    assert not check(compiled.program, explore=False).needs_coordination


def test_views_over_views() -> None:
    script = (
        SCHEMA + ROWS + "CREATE VIEW v AS SELECT a FROM t;\n"
        "CREATE VIEW w(x, n) AS SELECT a, COUNT(*) FROM v GROUP BY a;\n"
        "CREATE VIEW z AS SELECT v.a, w.n FROM v JOIN w ON v.a = w.x;\n"
    )
    assert ours(script, ["v", "w", "z"]) == theirs(script, ["v", "w", "z"])


def test_a_target(tmp_path: object) -> None:
    path = tmp_path / "views.sql"  # type: ignore[operator]
    path.write_text("CREATE TABLE t (a INTEGER PRIMARY KEY);\nCREATE VIEW v AS SELECT a FROM t;")
    (compiled,) = load(str(path)).programs
    assert compiled.program.name == "Views"


@pytest.mark.parametrize(
    ("query", "what", "text"),
    [
        ("SELECT a FROM t ORDER BY a LIMIT 2", "LIMIT", "LIMIT 2"),
        ("SELECT ROW_NUMBER() OVER (ORDER BY k) FROM u", "a window function", "ROW_NUMBER"),
        ("SELECT STRING_AGG(s, ',') FROM t", "the aggregate", ""),
        ("SELECT SUM(DISTINCT b) FROM t", "the aggregate", "SUM"),
        ("SELECT DISTINCT ON (a) a, id FROM t", "DISTINCT ON", "DISTINCT"),
        ("SELECT a FROM t GROUP BY ROLLUP (a)", "ROLLUP", "GROUP BY"),
        ("SELECT a, b FROM t GROUP BY a", "neither grouped nor aggregated", "b"),
        ("SELECT (SELECT x FROM u) FROM t", "may have several rows", ""),
        ("SELECT a FROM t WHERE (b IN (SELECT x FROM u)) IS NULL", "IN as a value", ""),
        ("SELECT a FROM t WHERE a = 'x'", "combines int with str", "a = 'x'"),
        ("SELECT a FROM t WHERE a", "not a condition", "a"),
        ("SELECT a + 0.1 FROM t", "exact decimals", "a + 0.1"),
        ("SELECT CAST(s AS INTEGER) FROM t", "CAST(s AS INT)", "CAST"),
        ("SELECT a FROM t EXCEPT ALL SELECT k FROM u", "EXCEPT ALL", "EXCEPT"),
        ("SELECT * FROM t ASOF JOIN u ON t.a >= u.k", "ASOF", ""),
        ("SELECT * FROM t, LATERAL (SELECT k FROM u WHERE u.k = t.a) l", "LATERAL", ""),
        ("SELECT k FROM t, u, t AS t2 WHERE id = 1", "several tables have", "id"),
        ("SELECT nothing FROM t", "reads no table with a column", "nothing"),
        ("SELECT * FROM elsewhere", "there is no table or view elsewhere", "elsewhere"),
        ("SELECT id FROM t WHERE s LIKE 'a!%' ESCAPE '!'", "ESCAPE", ""),
        ("SELECT foo(a) FROM t", "FOO(a)", "foo(a)"),
        ("SELECT a FROM t TABLESAMPLE 10%", "SAMPLE", ""),
        ("SELECT a FROM t WHERE b BETWEEN SYMMETRIC 2 AND 1", "SYMMETRIC", ""),
    ],
)
def test_refused_with_the_clause(query: str, what: str, text: str) -> None:
    with pytest.raises(ProgramError) as caught:
        read_sql(f"{SCHEMA}CREATE VIEW v AS\n{query};", "views.sql")
    assert what in str(caught.value)
    assert caught.value.span.line == SCHEMA.count("\n") + 2
    assert caught.value.span.text.startswith(text)


@pytest.mark.parametrize(
    ("statement", "what"),
    [
        ("CREATE TABLE x (a DECIMAL(10, 2))", "DECIMAL"),
        ("CREATE TABLE x (a FLOAT)", "write DOUBLE"),
        ("CREATE TABLE x (a TIMESTAMP)", "TIMESTAMP"),
        ("CREATE TABLE x (a INTEGER, b INTEGER GENERATED ALWAYS AS (a + 1))", "AS (a + 1) cannot"),
        (
            "CREATE TABLE x (a INTEGER, b TEXT DEFAULT now()); INSERT INTO x (a) VALUES (1)",
            "b has the DEFAULT NOW(), which is no constant",
        ),
        ("CREATE TABLE x AS SELECT * FROM t", "CREATE TABLE"),
        ("UPDATE t SET a = 1", "UPDATE"),
        ("DELETE FROM t", "DELETE"),
        ("INSERT INTO t VALUES (1, NULL, 2, 'x')", "is NOT NULL, but"),
        ("INSERT INTO t VALUES (1, 'x', 2, 'x')", "a is int, but"),
        ("INSERT INTO t VALUES (1, 2)", "2 values for 4 columns"),
        ("INSERT INTO t SELECT k, x, x, 'a' FROM u", "can give NULL"),
        ("INSERT INTO t VALUES (1, 1, 1, 'x') ON CONFLICT DO NOTHING", "CONFLICT"),
        ("CREATE VIEW t AS SELECT 1", "there is already"),
    ],
)
def test_refused_statements(statement: str, what: str) -> None:
    with pytest.raises(ProgramError) as caught:
        read_sql(f"{SCHEMA}{statement};", "views.sql")
    assert what in str(caught.value)


def test_other_dialects_get_verdicts_only() -> None:
    with pytest.raises(ProgramError, match="the dialect mysql cannot run"):
        read_sql("SELECT 1", "v.sql", "mysql")


def test_a_column_that_may_be_null_keeps_its_declared_type() -> None:
    program = read_sql("CREATE TABLE t (id INT PRIMARY KEY, zip TEXT, vip BOOLEAN)").program
    for collection in program.collections:
        declared = [one.nullable and one.nullable.name for one in collection.columns]
        assert declared == [None, "str", "bool"]
