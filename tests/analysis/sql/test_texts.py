# ruff: noqa: E501
"""SQL as people have it: models of dbt, and what streaming databases add."""

from pathlib import Path

import pytest

from bloomish.analysis.sql.input_files import read_sql_files
from bloomish.analysis.sql.verdicts import check_sql, check_sql_texts

STAGING = """{{ config(materialized='view') }}
with source as (select * from {{ source('shop', 'raw_orders') }})
select id as order_id, at from source
"""
INCREMENTAL = """{{
    config(materialized='incremental', unique_key='order_id')
}}
select {{ dbt_utils.surrogate_key(['order_id', 'at']) }} as key, o.*
from {{ ref('orders') }} o
{%- if is_incremental() %}
where at > (select max(at) from {{ this }})
{%- endif %}
"""


@pytest.mark.slow
def test_models_of_dbt() -> None:
    found = check_sql_texts([("models/daily.sql", INCREMENTAL), ("models/orders.sql", STAGING)])
    verdicts = {verdict.name: verdict for verdict in found.verdicts}
    assert verdicts["orders"].verdict == "append-only"
    assert [reason.kind for reason in verdicts["daily"].reasons] == ["late", "overwrite"]
    assert verdicts["daily"].reasons[0].span.line == 7
    assert [name for name, _ in found.assumed] == ["shop.raw_orders"]
    assert found.functions == ()


def test_what_dbt_has_written_or_installed_is_left_out(tmp_path: Path) -> None:
    project = tmp_path / "shop"
    for name in ("models/a", "models/target/b", "target/run/a", "dbt_packages/utils/c"):
        file = project / f"{name}.sql"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(STAGING)
    assert len(read_sql_files([str(tmp_path)])) == 4
    (project / "dbt_project.yml").touch()
    models = str(project / "models" / "a.sql"), str(project / "models" / "target" / "b.sql")
    assert [name for name, _ in read_sql_files([str(tmp_path)])] == list(models)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("config", "verdict"),
    [
        ("materialized='table'", "retracting"),
        ("materialized='incremental'", "needs coordination"),
        ("materialized='incremental', unique_key=['day']", "retracting"),
        ("materialized='incremental', incremental_strategy='insert_overwrite'", "retracting"),
    ],
)
def test_how_a_model_is_stored_matters(config: str, verdict: str) -> None:
    text = f"{{{{ config({config}) }}}} select day, count(*) as n from t group by day"
    assert check_sql(text, "m.sql").verdicts[0].verdict == verdict


def test_macros() -> None:
    text = """select {{ dbt_utils.star(from=ref('t')) }}, {{ dbt.current_timestamp() }} as at
        from {{ dbt_utils.union_relations(relations=[ref('t'), ref('u')]) }}
        where '{{ target.name }}' = 'prod' and day > '{{ var('start') }}'"""
    found = check_sql(text, "m.sql")
    assert [reason.kind for reason in found.verdicts[0].reasons] == ["clock"]
    assert [name for name, _ in found.assumed] == ["t", "u"]


def test_variables_of_a_shell() -> None:
    text = "INSERT INTO ${to} SELECT x FROM db_${env}.t WHERE x > ${lowest} AND y = '${z}'"
    (verdict,) = check_sql(text).verdicts
    assert (verdict.name, verdict.verdict) == ("to", "append-only")
    assert verdict.assumed == ("db___env_.t",)


def test_a_template_that_cannot_be_read() -> None:
    (verdict,) = check_sql("select 1\n{% if %}", "m.sql").verdicts
    assert "this template cannot be read" in verdict.gaps[0].what
    assert verdict.gaps[0].span.line == 2


BIDS = """CREATE TABLE bids (item STRING, price INT, at TIMESTAMP(3), WATERMARK FOR at AS at - INTERVAL '5' SECOND)
WITH ('connector' = 'kafka');
CREATE TABLE best (item STRING, price INT, PRIMARY KEY (item) NOT ENFORCED) WITH ('connector' = 'upsert-kafka');
CREATE SOURCE rates FROM KAFKA CONNECTION k (TOPIC 'rates') FORMAT JSON ENVELOPE UPSERT;
"""


@pytest.mark.parametrize(
    ("statement", "verdict"),
    [
        ("INSERT INTO best SELECT item, MAX(price) FROM bids GROUP BY item", "retracting"),
        ("CREATE SINK s AS SELECT item FROM bids WITH (connector = 'kafka')", "append-only"),
        ("CREATE VIEW v AS SELECT TUMBLE_START(at, INTERVAL '1' HOUR) AS h FROM bids GROUP BY TUMBLE(at, INTERVAL '1' HOUR)", "append-only"),
        ("CREATE VIEW v AS SELECT window_start, COUNT(*) AS n FROM TUMBLE(bids, at, INTERVAL '1' HOUR) GROUP BY window_start EMIT ON WINDOW CLOSE", "needs coordination"),
        ("CREATE VIEW v AS SELECT window_start, item FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(at), INTERVAL '1' HOUR))", "append-only"),
        ("CREATE VIEW v AS SELECT b.item, r.rate FROM bids b JOIN rates FOR SYSTEM_TIME AS OF b.at AS r ON r.item = b.item", "retracting"),
        ("CREATE VIEW v AS SELECT item FROM bids WHERE mz_now() <= at + INTERVAL '5 min'", "needs coordination"),
        ("BEGIN STATEMENT SET; INSERT INTO best SELECT `item`, price FROM bids; END", "append-only"),
        ("CREATE TEMPORARY TABLE copied WITH ('connector' = 'faker') LIKE bids (EXCLUDING OPTIONS); SELECT * FROM bids", "append-only"),
        ("INSERT INTO best SELECT item, COUNT(*) FROM bids GROUP BY item, SESSION(at, INTERVAL '1' HOUR)", "needs coordination"),
        ("SELECT * FROM bids MATCH_RECOGNIZE (PARTITION BY item ORDER BY at MEASURES LAST(UP.price) AS top PATTERN (UP+) DEFINE UP AS UP.price > 1)", "needs coordination"),
        ("CREATE VIEW v AS SELECT item FROM bids; CREATE SINK s FROM v WITH (connector = 'kafka') FORMAT PLAIN", "append-only"),
        ("CREATE STREAM s AS SELECT item FROM bids WHERE price > 3 EMIT CHANGES", "append-only"),
        ("CREATE TABLE s AS SELECT item, COUNT(*) AS n, WINDOWSTART AS at FROM bids WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY item EMIT CHANGES", "retracting"),
        ("CREATE OR REFRESH STREAMING TABLE s (CONSTRAINT c EXPECT (price > 0)) AS SELECT item FROM STREAM(LIVE.bids)", "append-only"),
        ("CREATE OR REFRESH STREAMING TABLE s AS SELECT item FROM STREAM read_files('/x')", "append-only"),
        ("CREATE VIEW v AS WITH MUTUALLY RECURSIVE r(a text, b text) AS (SELECT a, b FROM e UNION SELECT r.a, e.b FROM r, e WHERE r.b = e.a) SELECT * FROM r", "append-only"),
    ],
)  # fmt: skip
def test_streaming_sql(statement: str, verdict: str) -> None:
    found = check_sql(f"{BIDS}{statement};")
    assert [one.verdict for one in found.verdicts] == [verdict], found.verdicts[0].gaps


def test_statements_of_sql_server_end_with_go() -> None:
    found = check_sql("SELECT id FROM t\nGO\nSELECT TOP 3 id FROM t\ngo\n", "", "tsql")
    assert [(one.verdict, one.span.line) for one in found.verdicts] == [
        ("append-only", 1),
        ("needs coordination", 3),
    ]


def test_an_aggregate_with_an_order_and_a_limit() -> None:
    text = "SELECT id, ARRAY_AGG(x ORDER BY at LIMIT 1) AS x FROM t GROUP BY id"
    (reason, *_) = check_sql(text, "", "bigquery").verdicts[0].reasons
    assert reason.what == "rows with equal at are picked by chance"


@pytest.mark.parametrize(
    ("dialect", "text", "gaps"),
    [
        ("clickhouse", "SELECT * FROM t FINAL", ["FINAL is not supported"]),
        ("clickhouse", "SELECT x FROM t ARRAY JOIN list AS x", []),
        ("duckdb", "SELECT MAP {t.k: t.v} FROM t", []),
        (
            "duckdb",
            "SELECT DATE_DIFF('X''); --', CAST('2020-01-01' AS TIMESTAMP), DATE '2020-01-02')",
            [],
        ),
        ("bigquery", "SELECT DATETIME_ADD(DATETIME(x), INTERVAL 1 MONTH) FROM t", []),
    ],
)
def test_other_additions(dialect: str, text: str, gaps: list[str]) -> None:
    (verdict,) = check_sql(text, "", dialect).verdicts
    assert [gap.what for gap in verdict.gaps] == gaps


def test_queries_of_several_files_say_where_they_are() -> None:
    both = "SELECT 1 AS x;\nSELECT 2 AS x"
    found = check_sql_texts([("a/one.sql", both), ("a/two.sql", both)])
    assert found.verdicts[1].name == "query at line 2 of one.sql"
