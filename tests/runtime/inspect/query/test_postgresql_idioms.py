"""The spelling that an error offers for a statement of PostgreSQL gives PostgreSQL's result."""

import pytest

from bloomish import BloomishError
from bloomish.runtime.inspect.query.postgresql_idioms import refuse_postgresql
from bloomish.runtime.inspect.query.sqlite_dialect import parse_statements, statement_text
from tests.runtime.inspect.query.test_casts import TABLE, are_same, server  # noqa: F401
from tests.runtime.inspect.query.test_types import answer

EXPRESSIONS = [
    *("word ILIKE 't%'", "word NOT ILIKE '%A'", "n::text || 'x'", "stamp::date", "price::int > 99"),
    *("day > DATE '2030-01-01'", "seen - INTERVAL '90 minutes'", "took > INTERVAL '1 day 2 hours'"),
    *("seen + INTERVAL '1 month'", "seen - INTERVAL '1 year'", "took < INTERVAL '09:30:00'"),
    *(f"extract({field} FROM seen)" for field in ("year", "month", "day", "hour", "dow", "doy")),
    *(
        "date_part('minute', seen)",
        "seen < now() + INTERVAL '900 years'",
        "to_char(day, 'YYYY-MM')",
    ),
    *(f"date_trunc('{unit}', seen)::date" for unit in ("year", "month", "week", "day")),
    *("date_trunc('hour', seen)", "concat(word, '-', n, day)::text", "left(word, 2)"),
    *("right(word, 2)", "starts_with(word, 'T')", "greatest(n, id)", "least(day, seen::date)"),
    *("n = ANY (ARRAY[2, 10])", "n <> ALL (ARRAY[2, 10])", "id = ANY (SELECT 2 UNION SELECT 3)"),
    *("position('e' IN word)", "char_length(word)", "substring(word FROM 2 FOR 1)"),
    "word::text || n * 2",
]
DISTINCT_ON = [
    "SELECT DISTINCT ON (n) n, id FROM t ORDER BY n DESC, seen DESC, id LIMIT 3",
    "SELECT DISTINCT ON (1) id % 3 AS id, id AS n FROM t ORDER BY 1, t.n, t.id OFFSET 1",
    "SELECT DISTINCT ON (a.day) a.id, b.id FROM t a JOIN t b USING (n) ORDER BY a.day, 1, 2 DESC",
]
QUERIES = [
    *(f"SELECT {expression} FROM t ORDER BY id" for expression in EXPRESSIONS),
    *DISTINCT_ON,
    "SELECT DISTINCT ON (flag) * FROM t ORDER BY flag, price DESC, id",
    "SELECT n, bool_or(flag), length(string_agg(word, ',')) FROM t GROUP BY n ORDER BY n",
    "SELECT id FROM t ORDER BY day, id FETCH FIRST 20 ROWS ONLY",
]


def as_in_sqlite(rows):
    """SQLite gives 0 or 1 for a test."""
    return [[int(cell) if isinstance(cell, bool) else cell for cell in row] for row in rows]


def fix(text):
    with pytest.raises(BloomishError, match="SQLite cannot read") as caught:
        refuse_postgresql(text, [text], {"t": TABLE})
    return caught.value.fix


@pytest.mark.slow
def test_the_offered_spelling_agrees_with_postgresql(server):  # noqa: F811
    rows, ask = server
    wrong = []
    for text in QUERIES:
        spelled = fix(text).partition("write: ")[2]
        if not are_same(as_in_sqlite(answer(spelled, TABLE, rows)), as_in_sqlite(ask(text))):
            wrong.append(spelled)
    assert not wrong


@pytest.mark.slow
def test_exec_takes_distinct_on_as_it_is(server):  # noqa: F811
    rows, ask = server
    for text in DISTINCT_ON:
        text = text.replace("FROM t ORDER", "FROM t WHERE n + x > -9 AND seen > '2000-01-01' ORDER")
        text = text.replace("USING (n)", "USING (n, day)")
        ours = answer(statement_text(*parse_statements(text)), TABLE, rows)
        assert are_same(ours, ask(text)), text


@pytest.mark.parametrize(
    ("expression", "advice"),
    [
        ("word ~ '^T'", "LIKE or GLOB"),
        ("to_char(day, 'Mon YYYY')", "numbers but no names"),
        ("age(day)", "subtract the times"),
        ("percentile_cont(0.5) WITHIN GROUP (ORDER BY n)", "For a median"),
    ],
)
def test_an_idiom_without_a_spelling_gets_advice(expression, advice):
    assert advice in fix(f"SELECT {expression} FROM t")


@pytest.mark.parametrize(
    "text", ["SELECT word FROM t", "SELECT wrod FROM t WHERE word ILIKE 'a'", "SELECT 1; SELECT 2"]
)
def test_no_spelling_is_offered_for_another_mistake(text):
    assert refuse_postgresql(text, [text], {"t": TABLE}) is None
