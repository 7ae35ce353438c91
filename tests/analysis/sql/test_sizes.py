# ruff: noqa: E501
"""Large statements give small programs, and what exceeds a limit is told so."""

import tracemalloc

import pytest

from bloomish.analysis.sql.combined_program import SqlProject
from bloomish.analysis.sql.text_report import render_sql_report
from bloomish.analysis.sql.verdicts import check_sql
from bloomish.ir.walk import walk_expressions
from bloomish.readers.sql import read_sql
from bloomish.readers.sql.script_statements import read_script
from bloomish.readers.sql.token_tree import parse_words
from bloomish.runtime.evaluate.evaluators import make_evaluator
from tests.analysis.sql.projects import worst

T = "CREATE TABLE t (a INT PRIMARY KEY, b INT NOT NULL);"


def chained(step: str, size: int) -> str:
    steps = ", ".join(f"s{n + 1} AS ({step.replace('$', f's{n}')})" for n in range(size))
    return f"WITH s0 AS (SELECT * FROM t), {steps} SELECT * FROM s{size}"


SHAPES = {
    "cases": lambda n: chained("SELECT a, CASE WHEN b > 9 THEN b - 1 ELSE b END AS b FROM $", n),
    "mixed": lambda n: chained("SELECT a + b AS a, a - b AS b FROM $", n),
    "self joins": lambda n: chained("SELECT x.a, y.b FROM $ x JOIN $ y ON x.a = y.a", n),
    "unions": lambda n: chained("SELECT * FROM $ UNION ALL SELECT * FROM $", n),
    "alternatives": lambda n: (
        "SELECT a FROM t WHERE "
        + " AND ".join(f"(a = {k} OR a IN (SELECT b + {k} FROM t))" for k in range(n))
    ),
}


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("shape", SHAPES)
def test_the_program_grows_as_the_text_does(shape: str) -> None:
    def parts(size: int) -> int:
        rules = SqlProject([read_script(T + SHAPES[shape](size))]).builder.rules
        return sum(1 for rule in rules for _ in walk_expressions(rule))

    assert parts(40) < 3 * parts(20)


def test_a_long_chain_runs() -> None:
    compiled = read_sql(
        f"{T} INSERT INTO t VALUES (1, 100); CREATE VIEW v AS {SHAPES['cases'](30)}"
    )
    node = make_evaluator(compiled.program, compiled.externals)
    node.tick()
    assert [row[:2] for row in node.contents("v")] == [(1, 70)]


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(
    "text",
    [
        "SELECT a FROM t WHERE " + " OR ".join(f"a = {n}" for n in range(600)),
        f"SELECT a FROM t WHERE a IN ({', '.join(map(str, range(1500)))})",
        " UNION ALL ".join(["SELECT 1"] * 520),
        "SELECT " + "(" * 100 + "a" + ")" * 100 + " FROM t",
        "SELECT " + " + ".join(["a"] * 450) + " FROM t",
    ],
    ids=["or", "in", "union", "brackets", "sum"],
)
def test_within_the_limits(text: str) -> None:
    assert [*map(worst, check_sql(T + text).verdicts)] == [""]


@pytest.mark.slow
def test_a_long_chain_of_views_in_any_order() -> None:
    views = (f"CREATE VIEW v{n} AS SELECT a FROM v{n + 1};" for n in range(300))
    found = check_sql("".join(views) + "CREATE VIEW v300 AS SELECT count(*) AS a FROM t")
    assert {*map(worst, found.verdicts)} == {"aggregate"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "limit"),
    [
        ("SELECT " + "(" * 101 + "a" + ")" * 101, "100 brackets"),
        ("SELECT " + " - ".join(["a"] * 600), "500 levels"),
        ("SELECT " + "NOT " * 3000 + "a", "500 levels"),
        (
            "SELECT a AS x0" + "".join(f", x{n} + x{n} AS x{n + 1}" for n in range(40)),
            "5,000 parts",
        ),
    ],
    ids=["brackets", "difference", "not", "names"],
)
def test_beyond_a_limit(text: str, limit: str) -> None:
    beyond, other = check_sql(f"{T} {text} FROM t; SELECT a FROM t").verdicts
    assert f"limit of {limit}" in worst(beyond)
    assert worst(other) == ""


def test_closing_a_bracket_takes_no_memory_for_the_brackets_around_it() -> None:
    """A copy of all open levels for each bracket would take quadratic time."""
    parse_words("()", "postgres")  # compiles the pattern
    peaks = []
    for closed in (0, 1):
        tracemalloc.start()
        parse_words("(" * 5_000 + ")" * closed, "postgres")
        peaks.append(tracemalloc.get_traced_memory()[1])
        tracemalloc.stop()
    assert peaks[1] - peaks[0] < 5_000


def test_names_stay_text_in_the_report() -> None:
    report = check_sql('CREATE VIEW "a\x1b[2J\nb ²" AS SELECT "\x07" FROM t LIMIT 1')
    assert render_sql_report(report).startswith("a\\u001b[2j\\nb ²  depends on chance\n")
    assert "\x07" not in render_sql_report(report)


@pytest.mark.parametrize(
    ("query", "kind"),
    [
        ("SELECT (SELECT x FROM UNNEST(tags) u(x) ORDER BY x LIMIT 1) FROM s", ""),
        ("SELECT (SELECT count(*) FROM UNNEST(tags) u(x) WHERE x > id) FROM s", ""),
        ("SELECT id FROM s WHERE NOT EXISTS (SELECT 1 FROM UNNEST(tags) u(x) WHERE x = 1)", ""),
        ("SELECT (SELECT x FROM UNNEST(tags) u(x) LIMIT 1) FROM s", "subquery"),
        ("SELECT (SELECT max(x + random()) FROM UNNEST(tags) u(x)) FROM s", "chance"),
        ("SELECT (SELECT count(*) FROM UNNEST(tags) u(x) JOIN s z ON z.id = x) FROM s", "aggregate"),
        ("SELECT (SELECT max(x) FROM UNNEST(l) u(x)) FROM (SELECT [count(*)] AS l FROM s)", "aggregate"),
    ],
)  # fmt: skip
def test_a_subquery_over_arrays_of_its_own_row(query: str, kind: str) -> None:
    assert worst(check_sql(f"CREATE TABLE s (id INT, tags INT[]); {query}").verdicts[0]) == kind
