# ruff: noqa: E501
"""Verdicts on SQL views, and the clause to blame."""

import pytest

from bloomish.analysis.sql.verdicts import SqlReport, SqlVerdict, check_sql, check_sql_texts
from bloomish.ir.errors import BloomishError

TABLES = """
-- bloomish: const
CREATE TABLE agents (id INTEGER PRIMARY KEY, name TEXT);
CREATE TABLE votes (agent INTEGER, ballot INTEGER);
CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER, amount DOUBLE);
CREATE TABLE payments (order_id INTEGER, amount DOUBLE);
CREATE TABLE stock (
    item INTEGER, -- bloomish: changing
    n INTEGER
);
"""
LINES = TABLES.count("\n")

APPEND = [
    "SELECT * FROM orders",
    "SELECT id, amount * 2 AS twice FROM orders WHERE amount > 3",
    "SELECT o.id, p.amount FROM orders o JOIN payments p ON p.order_id = o.id",
    "SELECT DISTINCT customer FROM orders",
    "SELECT id FROM orders UNION ALL SELECT order_id FROM payments",
    "SELECT id FROM orders INTERSECT SELECT order_id FROM payments",
    "SELECT id FROM orders WHERE EXISTS (SELECT 1 FROM payments p WHERE p.order_id = orders.id)",
    "SELECT id FROM orders WHERE id IN (SELECT order_id FROM payments)",
    "SELECT id FROM orders WHERE id = ANY (SELECT order_id FROM payments)",
    "SELECT id FROM orders o SEMI JOIN payments p ON o.id = p.order_id",
    # a quorum threshold is not flagged
    "SELECT ballot FROM votes GROUP BY ballot HAVING COUNT(DISTINCT agent) >= 2",
    "SELECT ballot FROM votes GROUP BY ballot HAVING 2 <= COUNT(*) AND MAX(agent) > 1",
    "SELECT customer FROM (SELECT customer, COUNT(*) AS n FROM orders GROUP BY customer) c WHERE n > 3",
    "SELECT customer FROM orders GROUP BY customer HAVING NOT COUNT(*) < 3",
    "SELECT id FROM orders WHERE amount < (SELECT MAX(amount) FROM payments)",
    "SELECT customer FROM orders GROUP BY customer HAVING MIN(amount) < 1",
    # negation and aggregates over constant tables
    "SELECT ballot FROM votes WHERE agent NOT IN (SELECT id FROM agents)",
    "SELECT COUNT(*) AS n FROM agents",
    "SELECT v.ballot, a.name FROM votes v LEFT JOIN agents a ON a.id = v.agent",
    "SELECT id, ROW_NUMBER() OVER (ORDER BY id) AS n FROM agents",
    "SELECT * FROM agents ORDER BY id LIMIT 1",
    # every agent has voted
    "SELECT DISTINCT b.ballot FROM votes b WHERE NOT EXISTS (SELECT 1 FROM agents a WHERE NOT EXISTS"
    " (SELECT 1 FROM votes v WHERE v.agent = a.id AND v.ballot = b.ballot))",
    # an outer join whose WHERE needs the partner
    "SELECT o.id FROM orders o LEFT JOIN payments p ON p.order_id = o.id WHERE p.amount > 2",
    "WITH RECURSIVE r(a, b) AS (SELECT agent, ballot FROM votes UNION SELECT r.a, v.ballot FROM r"
    " JOIN votes v ON v.agent = r.b) SELECT * FROM r",
    "SELECT id, CASE WHEN amount > 1 THEN 'big' ELSE 'small' END AS size FROM orders",
    "SELECT * FROM (VALUES (1), (2)) AS w(x)",
    "SELECT id FROM agents WHERE name = 'now'",
]

# query, kind of the reason, its text
RETRACTING = [
    ("SELECT customer, COUNT(*) AS n FROM orders GROUP BY customer", "aggregate", "COUNT(*)"),
    ("SELECT COUNT(*) FROM orders", "aggregate", "COUNT(*)"),
    ("SELECT SUM(amount) FROM orders", "aggregate", "SUM(amount)"),
    ("SELECT customer FROM orders GROUP BY customer HAVING COUNT(*) = 3", "threshold", ""),
    ("SELECT customer FROM orders GROUP BY customer HAVING COUNT(*) < 3", "threshold", ""),
    ("SELECT customer FROM orders GROUP BY customer HAVING SUM(amount) > 3", "threshold", ""),
    ("SELECT id FROM orders WHERE amount > (SELECT MAX(amount) FROM payments)", "threshold", "amount >"),
    (
        "SELECT id FROM orders o WHERE NOT EXISTS (SELECT 1 FROM payments p WHERE p.order_id = o.id)",
        "negation",
        "NOT EXISTS",
    ),
    ("SELECT id FROM orders WHERE id NOT IN (SELECT order_id FROM payments)", "negation", "NOT IN"),
    ("SELECT id FROM orders WHERE id > ALL (SELECT order_id FROM payments)", "negation", "id > ALL"),
    ("SELECT id FROM orders EXCEPT SELECT order_id FROM payments", "negation", "EXCEPT"),
    ("SELECT id FROM orders o ANTI JOIN payments p ON o.id = p.order_id", "outer join", "ANTI"),
    ("SELECT o.id, p.amount FROM orders o LEFT JOIN payments p ON p.order_id = o.id", "outer join", "LEFT"),
    ("SELECT a.id, v.ballot FROM agents a LEFT JOIN votes v ON v.agent = a.id", "outer join", "LEFT"),
    ("SELECT a.id FROM (agents a LEFT JOIN votes v ON v.agent = a.id)", "outer join", "LEFT"),
    ("SELECT a.id FROM votes x JOIN ((agents a LEFT JOIN votes v ON v.agent = a.id)) ON TRUE", "outer join", "LEFT"),
    ("SELECT * FROM votes v FULL JOIN agents a ON a.id = v.agent", "outer join", "FULL"),
    ("SELECT id, RANK() OVER (PARTITION BY customer ORDER BY amount) AS r FROM orders", "window", "RANK"),
    ("SELECT * FROM orders ORDER BY amount DESC, id LIMIT 3", "top-n", "LIMIT 3"),
    ("SELECT DISTINCT ON (customer) * FROM orders ORDER BY customer, amount, id", "top-n", "DISTINCT"),
    ("SELECT item FROM stock WHERE n > 0", "changing table", "CREATE TABLE stock"),
    ("SELECT id, EXISTS (SELECT 1 FROM payments p WHERE p.order_id = id) AS paid FROM orders", "", ""),
    ("SELECT DISTINCT n FROM (SELECT customer, COUNT(*) AS n FROM orders GROUP BY customer) c", "", ""),
    ("SELECT ballot FROM votes v WHERE v.agent NOT IN (SELECT agent FROM votes w WHERE w.ballot > 1)", "negation", "NOT IN"),
]  # fmt: skip

COORDINATION = [
    ("SELECT * FROM orders LIMIT 3", "tie", "LIMIT 3"),
    ("SELECT id, ROW_NUMBER() OVER (PARTITION BY customer) AS n FROM orders", "tie", "ROW_NUMBER"),
    ("SELECT ANY_VALUE(amount) FROM orders", "tie", "ANY_VALUE"),
    ("SELECT STRING_AGG(name, ',') FROM agents", "tie", "STRING_AGG"),
    ("SELECT id, CURRENT_TIMESTAMP AS seen FROM orders", "clock", "CURRENT_TIMESTAMP"),
    ("SELECT id FROM orders WHERE date('now') > '2020-01-01'", "clock", "'now'"),
    ("SELECT id FROM orders WHERE 'today'::date > '2020-01-01'", "clock", "'today'"),
    ("SELECT id FROM orders WHERE amount > RANDOM()", "chance", ""),
    ("SELECT * FROM orders TABLESAMPLE 10%", "chance", "TABLESAMPLE"),
    ("SELECT DISTINCT ON (customer) * FROM orders", "tie", "DISTINCT"),
]


def one(query: str) -> SqlVerdict:
    report = check_sql(f"{TABLES}CREATE VIEW v AS\n{query};\n", "views.sql")
    (verdict,) = report.verdicts
    return verdict


@pytest.mark.parametrize("query", APPEND)
def test_append_only(query: str) -> None:
    verdict = one(query)
    assert verdict.verdict == "append-only", verdict.reasons
    assert verdict.mode in ("Const", "Grow")
    assert not verdict.reasons


@pytest.mark.parametrize(("query", "kind", "text"), RETRACTING)
def test_retracting(query: str, kind: str, text: str) -> None:
    verdict = one(query)
    assert (verdict.verdict, verdict.mode) == ("retracting", "Flux")
    assert verdict.reasons
    if kind:
        assert verdict.reasons[0].kind == kind
        assert verdict.reasons[0].span.text.startswith(text)
        if kind != "changing table":
            assert verdict.reasons[0].span.line == LINES + 2


@pytest.mark.parametrize(("query", "kind", "text"), COORDINATION)
def test_needs_coordination(query: str, kind: str, text: str) -> None:
    verdict = one(query)
    assert (verdict.verdict, verdict.mode) == ("needs coordination", "Nondet")
    assert kind in [reason.kind for reason in verdict.reasons]
    assert any(reason.span.text.startswith(text) for reason in verdict.reasons)


def report(text: str) -> SqlReport:
    return check_sql(TABLES + text, "views.sql")


def kinds(verdict: SqlVerdict) -> list[str]:
    return [reason.kind for reason in verdict.reasons]


def by_name(text: str) -> dict[str, str]:
    return {v.name: v.verdict for v in report(text).verdicts}


def test_a_table_keeps_what_a_view_takes_back() -> None:
    found = report(
        "CREATE VIEW unpaid AS SELECT id FROM orders EXCEPT SELECT order_id FROM payments;\n"
        "CREATE TABLE reminders (id INTEGER);\n"
        "INSERT INTO reminders SELECT id FROM unpaid;\n"
        "CREATE VIEW reminded AS SELECT * FROM reminders;\n"
    )
    assert [(v.name, v.verdict) for v in found.verdicts] == [
        ("unpaid", "retracting"),
        ("reminders", "needs coordination"),
        ("reminded", "needs coordination"),
    ]
    assert kinds(found.verdicts[1]) == ["latch", "negation"]
    assert found.status == 1


def test_what_only_grows_may_be_inserted() -> None:
    text = (
        "CREATE TABLE big (id INTEGER);\nINSERT INTO big SELECT id FROM orders WHERE amount > 9;\n"
    )
    assert by_name(text) == {"big": "append-only"}
    assert report(text).status == 0


LATE = "SELECT id, customer FROM orders WHERE id > (SELECT MAX(id) FROM m)"


@pytest.mark.parametrize(
    ("statement", "kind"),
    [
        # only what is new is read
        (f"INSERT INTO m {LATE}", "late"),
        (f"INSERT INTO m (id, customer) {LATE}", "late"),
        (
            "INSERT INTO m SELECT id, customer FROM orders WHERE id > COALESCE((SELECT MAX(id) FROM m), 0)",
            "late",
        ),
        (
            "WITH l AS (SELECT MAX(id) AS t FROM m) INSERT INTO m SELECT id, customer FROM orders, l WHERE id > t",
            "late",
        ),
        (f"INSERT INTO m SELECT *, now() AS loaded FROM ({LATE}) x", "late"),
        # only what is missing is added
        ("INSERT INTO m SELECT id, customer FROM orders WHERE id NOT IN (SELECT id FROM m)", ""),
        (
            "INSERT INTO m SELECT id, customer FROM orders o WHERE NOT EXISTS (SELECT 1 FROM m WHERE m.id = o.id)",
            "",
        ),
        (
            "INSERT INTO m SELECT o.id, o.customer FROM orders o LEFT JOIN m ON m.id = o.id WHERE m.id IS NULL",
            "",
        ),
        (
            "INSERT INTO m SELECT id, customer FROM orders WHERE customer NOT IN (SELECT customer FROM m)",
            "key race",
        ),
        # rows with the same key
        ("INSERT INTO m SELECT id, customer FROM orders ON CONFLICT (id) DO NOTHING", ""),
        ("INSERT INTO m SELECT customer, id FROM orders ON CONFLICT (id) DO NOTHING", "key race"),
        (
            "INSERT INTO m SELECT customer, id FROM orders ON CONFLICT (id) DO UPDATE SET customer = excluded.customer",
            "overwrite",
        ),
        (
            "INSERT INTO m SELECT customer, id FROM orders ON CONFLICT (id) DO UPDATE SET customer = GREATEST(m.customer, excluded.customer)",
            "merge",
        ),
        (
            "INSERT INTO m SELECT customer, id FROM orders ON CONFLICT (id) DO UPDATE SET customer = m.customer + excluded.customer",
            "repeat",
        ),
        *(
            (
                f"INSERT INTO m SELECT customer, id FROM orders ON CONFLICT (id) DO UPDATE {rest}",
                kind,
            )
            for rest, kind in (
                ("SET customer = GREATEST(excluded.customer, 0)", "overwrite"),
                ("SET customer = excluded.customer + 1", "overwrite"),
                ("SET customer = excluded.customer WHERE excluded.customer > m.customer", "merge"),
                ("SET customer = excluded.customer WHERE excluded.id > m.id", "overwrite"),
                (
                    "SET customer = excluded.customer "
                    "WHERE excluded.customer > m.customer OR m.id = 1",
                    "overwrite",
                ),
            )
        ),
        ("INSERT OR REPLACE INTO keyed SELECT customer, id FROM orders", "overwrite"),
        (
            "MERGE INTO m USING orders o ON m.id = o.id WHEN NOT MATCHED THEN INSERT (id, customer) VALUES (o.id, o.customer)",
            "",
        ),
        (
            "MERGE INTO m USING orders o ON m.id = o.customer WHEN MATCHED THEN UPDATE SET customer = o.id",
            "overwrite",
        ),
        (
            "MERGE INTO m USING orders o ON m.id = o.customer WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *",
            "overwrite",
        ),
        (
            "MERGE INTO m USING orders o ON (m.id = o.customer) WHEN MATCHED THEN UPDATE SET customer = o.id, amount = o.amount WHERE o.amount > m.amount",
            "merge",
        ),
        (
            "MERGE INTO m USING orders USING (id) WHEN MATCHED THEN UPDATE BY NAME WHEN NOT MATCHED THEN INSERT BY NAME",
            "",
        ),
        (
            "MERGE INTO m USING orders o ON m.id = o.customer WHEN MATCHED AND o.amount > m.amount THEN UPDATE SET customer = o.id, amount = o.amount",
            "merge",
        ),
        ("INSERT INTO keyed SELECT customer, id FROM orders", "key race"),
        ("INSERT INTO keyed SELECT id, customer FROM orders", ""),
        # totals are replaced by better ones
        (
            "MERGE INTO m USING (SELECT customer, COUNT(*) AS n FROM orders GROUP BY customer) o ON m.id = o.customer WHEN MATCHED THEN UPDATE SET customer = o.n WHEN NOT MATCHED THEN INSERT (id, customer) VALUES (o.customer, o.n)",
            "aggregate",
        ),
        (
            "WITH n AS (SELECT customer, COUNT(*) AS n FROM orders GROUP BY customer) MERGE INTO m USING n ON m.id = n.customer WHEN MATCHED THEN UPDATE SET customer = n.n WHEN NOT MATCHED BY SOURCE THEN DELETE",
            "aggregate",
        ),
        (
            "MERGE INTO m USING orders o ON m.id = o.id WHEN MATCHED AND o.amount = 0 THEN DELETE WHEN NOT MATCHED THEN INSERT (id) VALUES (o.id)",
            "overwrite",
        ),
        # what a program calls with other arguments each time
        (
            "INSERT INTO m VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET customer = excluded.customer",
            "overwrite",
        ),
        (
            "INSERT INTO m VALUES (%s, %s) ON CONFLICT (id) DO UPDATE SET customer = GREATEST(m.customer, excluded.customer)",
            "merge",
        ),
        (
            "INSERT INTO m SELECT * FROM unnest($1, $2) ON CONFLICT (id) DO UPDATE SET customer = excluded.customer",
            "overwrite",
        ),
        # the table is made anew
        ("DELETE FROM m; INSERT INTO m SELECT id, COUNT(*) FROM orders GROUP BY id", "aggregate"),
        (
            "DELETE FROM m WHERE id IN (SELECT id FROM orders); INSERT INTO m SELECT id, customer FROM orders",
            "",
        ),
        (
            "DELETE FROM m WHERE id > 7; INSERT INTO m SELECT id, customer FROM orders WHERE id > 7",
            "late",
        ),
        ("INSERT INTO m SELECT id, COUNT(*) FROM orders GROUP BY id", "latch"),
        ("DELETE FROM m WHERE id > 7", "moment"),
        ("UPDATE m SET customer = 3", "moment"),
        ("CREATE TABLE n AS SELECT * FROM orders", "moment"),
        ("CREATE OR REPLACE TABLE n AS SELECT * FROM orders", ""),
        ("CREATE TABLE n AS SELECT * FROM agents", ""),
    ],
)
def test_statements_that_fill_tables(statement: str, kind: str) -> None:
    tables = (
        "CREATE TABLE m (id INT, customer INT); CREATE TABLE keyed (id INT PRIMARY KEY, x INT);"
    )
    (verdict,) = report(f"{tables}\n{statement};").verdicts
    assert kinds(verdict)[:1] == ([kind] if kind else [])


def test_the_help_for_late_rows_names_the_key() -> None:
    (verdict,) = report(
        f"CREATE TABLE m (id INTEGER, customer INTEGER);\nINSERT INTO m {LATE};"
    ).verdicts
    assert verdict.reasons[0].fix.endswith("WHERE id NOT IN (SELECT id FROM m)")


def test_adding_what_is_missing_is_safe_through_a_view_too() -> None:
    text = (
        "CREATE TABLE done (id INTEGER);\n"
        "CREATE VIEW open_ AS SELECT id FROM orders EXCEPT SELECT id FROM done;\n"
        "INSERT INTO done SELECT id FROM open_;\n"
    )
    assert by_name(text) == {"open_": "retracting", "done": "append-only"}


def test_views_over_views_blame_the_clause_where_it_stands() -> None:
    found = report(
        "CREATE VIEW c AS SELECT customer, COUNT(*) AS n FROM orders GROUP BY customer;\n"
        "CREATE VIEW d AS SELECT customer FROM c WHERE n = 3;\n"
        "CREATE VIEW e AS SELECT customer, n FROM c;\n"
        "CREATE VIEW f AS SELECT customer FROM c;\n"
    )
    verdicts = {v.name: v for v in found.verdicts}
    assert verdicts["d"].verdict == "retracting"
    assert verdicts["e"].reasons[0].span.line == LINES + 1
    assert verdicts["f"].verdict == "append-only"


def test_one_clause_that_is_not_known_does_not_hide_the_rest() -> None:
    found = report(
        "CREATE VIEW a AS SELECT nothing FROM orders;\n"
        "CREATE VIEW b AS SELECT FROM WHERE;\n"
        "CREATE VIEW c AS SELEC id FROM orders;\n"
        "FROB tables;\n"
        "CREATE VIEW d AS SELECT * FROM orders;\n"
    )
    assert [v.verdict for v in found.verdicts] == ["not analysed"] * 4 + ["append-only"]
    assert [v.gaps[0].span.line - LINES for v in found.verdicts[:4]] == [1, 2, 3, 4]
    assert found.status == 2


def test_what_reads_a_view_that_is_not_analysed() -> None:
    found = report(
        "CREATE VIEW a AS SELECT id, nothing.x FROM orders;\n"
        "CREATE VIEW b AS SELECT id FROM a;\n"
        "CREATE VIEW c AS SELECT id, COUNT(*) FROM a GROUP BY id;\n"
    )
    assert [v.verdict for v in found.verdicts] == ["not analysed", "append-only", "retracting"]
    assert found.verdicts[1].assumed == ("a",)


def test_fields_of_a_column() -> None:
    found = check_sql(
        "CREATE TABLE t (item STRUCT(a INT, b STRUCT(c INT)));\n"
        "SELECT item.a, t.item.a, item.b.c, COUNT(*) FILTER (WHERE item.a > 1) FROM t GROUP BY ALL;\n"
        "SELECT row.id.s FROM elsewhere;\n"
    )
    assert [v.verdict for v in found.verdicts] == ["retracting", "append-only"]


def test_an_order_by_a_name_of_the_select_list() -> None:
    text = "SELECT x, COUNT(*) AS n FROM elsewhere GROUP BY x HAVING n > 1 ORDER BY n"
    assert [v.verdict for v in check_sql(text).verdicts] == ["retracting"]


def test_migrations() -> None:
    found = check_sql("""
        CREATE TABLE t (id INT);
        ALTER TABLE t ADD COLUMN x INT;
        ALTER TABLE t ENABLE ROW LEVEL SECURITY;
        DROP POLICY IF EXISTS p ON t;
        CREATE FUNCTION f() RETURNS TABLE(id INT) AS $$ SELECT 1; $$ LANGUAGE sql;
        SELECT x FROM t;
    """)
    assert [v.verdict for v in found.verdicts] == ["append-only"]


def test_a_table_that_is_made_anew_follows_its_query() -> None:
    made = "CREATE TABLE made AS SELECT customer, COUNT(*) AS n FROM orders GROUP BY customer"
    assert report(f"DROP TABLE IF EXISTS made; {made}").verdicts[0].verdict == "retracting"
    assert report(made).verdicts[0].verdict == "needs coordination"


def test_what_nothing_declares_is_assumed_aloud() -> None:
    found = check_sql(
        "CREATE VIEW v AS SELECT x FROM elsewhere WHERE x NOT IN (SELECT y FROM other);\n"
        "CREATE VIEW w AS SELECT id, foo(n) FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY ts) n FROM elsewhere);\n"
        "CREATE VIEW x AS SELECT id FROM (SELECT *, ROW_NUMBER() OVER (ORDER BY ts) n FROM elsewhere);\n"
    )
    assert [name for name, _ in found.assumed] == ["elsewhere", "other"]
    assert found.functions == ("foo",)
    assert [v.verdict for v in found.verdicts] == [
        "retracting",
        "needs coordination",
        "append-only",
    ]
    assert found.verdicts[2].assumed == ("elsewhere",)


def test_files_may_use_each_others_views() -> None:
    found = check_sql_texts(
        [
            ("models/late.sql", "SELECT id FROM daily WHERE n < 3"),
            ("models/daily.sql", "SELECT id, COUNT(*) AS n FROM shop.orders GROUP BY id"),
            ("schema.sql", "CREATE TABLE shop.orders (id INTEGER);"),
        ]
    )
    assert {v.name: (v.verdict, v.span.file) for v in found.verdicts} == {
        "late": ("retracting", "models/late.sql"),
        "daily": ("retracting", "models/daily.sql"),
    }
    assert found.assumed == ()


def test_a_statement_may_be_ignored() -> None:
    text = "-- bloomish: ignore\nCREATE VIEW v AS SELECT * FROM orders LIMIT 1;\nCREATE VIEW w AS SELECT id FROM v;"
    assert by_name(text) == {"w": "needs coordination"}


@pytest.mark.parametrize(
    "dialect", ["postgres", "mysql", "sqlite", "snowflake", "bigquery", "spark"]
)
def test_dialects(dialect: str) -> None:
    text = "CREATE VIEW v AS SELECT a, COUNT(*) AS n FROM t GROUP BY a"
    assert check_sql(text, "v.sql", dialect).verdicts[0].verdict == "retracting"


@pytest.mark.parametrize("remark", ["", "-- bloomish: dialect=mysql\n"])
def test_a_text_may_name_its_dialect_or_leave_it_out(remark: str) -> None:
    found = check_sql(f"{remark}CREATE VIEW v AS SELECT `a` FROM `t` LIMIT 3, 4;")
    assert found.verdicts[0].reasons[0].kind == "tie"


@pytest.mark.parametrize(
    ("text", "what"),
    [
        ("-- bloomish: constant\nCREATE TABLE t (a INT);", "means nothing"),
        ("-- bloomish: const\nCREATE VIEW v AS SELECT 1;", "is about a table"),
        ("CREATE VIEW v AS SELECT 1;\n-- bloomish: ignore", "no statement follows"),
        ("SELECT 'open", "not SQL"),
    ],
)
def test_wrong_input(text: str, what: str) -> None:
    found = check_sql_texts([("views.sql", text), ("good.sql", "CREATE VIEW v AS SELECT 1 AS x;")])
    assert [one.verdict for one in found.verdicts] == ["append-only", "not analysed"]
    (gap,) = found.verdicts[1].gaps
    assert what in gap.what
    assert (gap.span.file, gap.span.line > 0) == ("views.sql", True)


def test_a_constant_table_is_not_filled() -> None:
    (verdict,) = report("INSERT INTO agents SELECT id, 'x' FROM orders;").verdicts
    assert "declared `bloomish: const`" in verdict.gaps[0].what


def test_an_unknown_dialect() -> None:
    with pytest.raises(BloomishError, match="no SQL dialect 'cobol'"):
        check_sql("SELECT 1", "", "cobol")


def test_a_dump_declares_keys_and_owners_afterwards() -> None:
    found = check_sql("""
        CREATE TABLE public.users (id integer NOT NULL, mail text, seen integer);
        ALTER TABLE public.users OWNER TO postgres;
        ALTER TABLE ONLY public.users ALTER COLUMN id SET DEFAULT nextval('ids'::regclass);
        SELECT pg_catalog.setval('ids', 1, false);
        ALTER TABLE ONLY public.users ADD CONSTRAINT pkey PRIMARY KEY (id);
        ALTER TABLE ONLY public.users ADD CONSTRAINT mails UNIQUE (mail);
        REVOKE ALL ON public.users FROM bob;
        CREATE VIEW latest AS SELECT * FROM public.users ORDER BY seen DESC, id LIMIT 3;
        CREATE VIEW first_mails AS SELECT * FROM public.users ORDER BY mail LIMIT 3;
    """)
    assert [verdict.verdict for verdict in found.verdicts] == ["retracting", "retracting"]
    assert found.status == 0


@pytest.mark.parametrize("wrong", ["SELECT 1 UNION SELECT 2, 3", "SELECT .5.", "''"])
def test_a_wrong_statement_does_not_refuse_the_rest(wrong: str) -> None:
    found = check_sql(f"{wrong};\nSELECT 1").verdicts
    assert [verdict.verdict for verdict in found] == ["not analysed", "append-only"]


@pytest.mark.parametrize(
    "text",
    [
        "SELECT * FROM `a-b.region-us.INFORMATION_SCHEMA.JOBS`",
        "SELECT LOWER(1), 'a' LIKE 5, CAST('x' AS DOUBLE)",
        "SELECT TRIM('x' FROM 'xax')",
        "SELECT a, b FROM t GROUP BY ALL",
        "SELECT a, COUNT(*) FILTER (WHERE FALSE) AS n FROM t GROUP BY a",
        "SELECT * FROM t GROUP BY 1",
        "-- bloomish: ignore\nCREATE VIEW v AS SELECT 1; INSERT INTO v SELECT 2",
    ],
)
def test_whatever_people_write_gets_a_verdict(text: str) -> None:
    assert [one.verdict for one in check_sql(text).verdicts] == ["append-only"]


def test_who_is_to_blame_if_counted_rows_disappear() -> None:
    often = "SELECT customer FROM orders GROUP BY customer HAVING COUNT(*) > 9"
    found = report(f"CREATE VIEW often AS {often};\nDELETE FROM orders WHERE amount = 0")
    assert [one.what for one in found.verdicts[0].reasons] == ["DELETE changes rows of orders"]


def test_a_delete_that_names_its_table_first() -> None:
    (verdict,) = check_sql("DELETE shop.orders AS o WHERE o.id = 1", "", "bigquery").verdicts
    assert (verdict.what, verdict.name) == ("delete", "shop.orders")
