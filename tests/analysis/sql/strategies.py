# ruff: noqa: E501
"""Incremental models: the kind of their worst reason, their settings and their query."""

ROWS = "select id, day, n from {{ source('raw', 'events') }}"
COUNTS = "select day, count(*) as n from {{ source('raw', 'events') }}"
UNPAID = "select e.id from {{ source('raw', 'events') }} e left join {{ source('raw', 'paid') }} p on p.id = e.id"
TOP = "select * from (select id, day, row_number() over (%s order by n desc, id) as r from {{ source('raw', 'events') }}) where r = 1"


def later(test: str) -> str:
    return f" {{% if is_incremental() %}} where {test} {{% endif %}} "


NEWER = later("day > (select max(day) from {{ this }})")
MISSING = later("id not in (select id from {{ this }})")
NEW_DAYS = later("day not in (select day from {{ this }})")
APPEND = "incremental_strategy='append'"
MERGE = "incremental_strategy='merge', unique_key="
REPLACE = "incremental_strategy='delete+insert', unique_key="

ON_DUCKDB = {
    "all_again": ("repeat", "", ROWS),
    "newer": ("late", "", ROWS + NEWER),
    "older": ("repeat", "", ROWS + later("day <= (select max(day) from {{ this }})")),
    "missing": ("", "", ROWS + MISSING),
    "missing_not_null": ("", "", ROWS + later("id not in (select id from {{ this }} where id is not null)")),
    "missing_of_some": ("latch", "", ROWS + later("id not in (select id from {{ this }} where day > 1)")),
    "one_side_missing": ("repeat", "", f"{ROWS}{MISSING} union all {ROWS}"),
    "counts": ("latch", "", f"{COUNTS} group by day"),
    "append_ignores_the_key": ("latch", f"{APPEND}, unique_key='day'", f"{COUNTS} group by day"),
    "default_with_key": ("", "unique_key='day'", ROWS),
    "merge_rows": ("", f"{MERGE}'id'", ROWS),
    "merge_newer": ("late", f"{MERGE}'id'", ROWS + NEWER),
    "merge_missing": ("", f"{MERGE}'id'", ROWS + MISSING),
    "merge_counts": ("aggregate", f"{MERGE}['day']", f"{COUNTS} group by day"),
    "merge_new_days": ("latch", f"{MERGE}'day'", f"{COUNTS}{NEW_DAYS} group by day"),
    "merge_some_columns": ("latch", f"{MERGE}'day', merge_exclude_columns=['n']", "select day, count(*) as n, 1 as one from {{ source('raw', 'events') }} group by day"),
    "replace_counts": ("aggregate", f"{REPLACE}'day'", f"{COUNTS} group by day"),
    "replace_missing_ids": ("", f"{REPLACE}'id'", ROWS + MISSING),
    "replace_days_by_missing": ("partial", f"{REPLACE}'day'", ROWS + MISSING),
    "replace_newer": ("late", f"{REPLACE}'day'", ROWS + NEWER),
    "replace_some": ("repeat", f"{REPLACE}'id', incremental_predicates=['day > 1']", ROWS),
    "replace_joined": ("outer join", f"{REPLACE}'id'", UNPAID.replace("e.id from", "e.id, p.id as paid from")),
    "replace_unpaid": ("latch", f"{REPLACE}'id'", f"{UNPAID} where p.id is null"),
    "replace_best_of_day": ("window", f"{REPLACE}'day'", TOP % "partition by day"),
    "replace_best": ("latch", f"{REPLACE}'id'", TOP % ""),
    "always_anew": ("aggregate", "full_refresh=true", f"{COUNTS} group by day"),
}  # fmt: skip
OVERWRITE = "incremental_strategy='insert_overwrite'"
ELSEWHERE = {
    "overwrite_all": ("", OVERWRITE, ROWS),
    "overwrite_all_by_missing": ("partial", OVERWRITE, ROWS + MISSING),
    "overwrite_days": ("aggregate", f"{OVERWRITE}, partition_by={{'field': 'day'}}", f"{COUNTS} group by day"),
    "overwrite_days_by_missing": ("partial", f"{OVERWRITE}, partition_by='day'", ROWS + MISSING),
    "overwrite_new_days": ("late", f"{OVERWRITE}, partition_by='day'", ROWS + NEW_DAYS),
    "overwrite_newer": ("late", f"{OVERWRITE}, partition_by='day'", ROWS + NEWER),
    "batches": ("late", "incremental_strategy='microbatch', event_time='day'", ROWS),
    "merge_days": ("overwrite", f"{MERGE}'day'", ROWS),
    "merge_by_a_hash": ("aggregate", f"{MERGE}'k'", "select {{ dbt_utils.generate_surrogate_key(['day', 'n']) }} as k, count(*) as c from {{ source('raw', 'events') }} group by day, n"),
}  # fmt: skip
"""Models that dbt-duckdb cannot run."""

SOURCES = """
version: 2
sources:
  - name: raw
    schema: main
    tables:
      - {name: events, columns: [{name: id, data_tests: [unique]}]}
      - {name: paid, columns: [{name: id, data_tests: [unique]}]}
"""


def project(models: dict[str, tuple[str, str, str]]) -> dict[str, str]:
    """Return the files of a project on DuckDB."""
    return {
        "dbt_project.yml": "name: shop\nprofile: shop\nmodels: {shop: {+materialized: incremental}}\nflags: {send_anonymous_usage_stats: false}",
        "profiles.yml": "shop: {target: dev, outputs: {dev: {type: duckdb, path: shop.duckdb}}}",
        "models/sources.yml": SOURCES,
        **{f"models/{name}.sql": f"{{{{ config({config}) }}}}\n" * bool(config) + query for name, (_, config, query) in models.items()},
    }  # fmt: skip
