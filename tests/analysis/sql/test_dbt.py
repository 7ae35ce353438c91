# ruff: noqa: E501
"""dbt projects are read as dbt reads them."""

import json
import os
from pathlib import Path

import pytest

from bloomish.cli.main import run
from tests.analysis.sql.projects import judged, worst, write

FROM = "from {{ source('raw', 'orders') }}"
SHOP = {
    "dbt_project.yml": """
name: shop
model-paths: [sql]
vars:
  totals: true
  kinds: [a, b]
  table: "{{ ref('sums') }}"
  shop: {scoped: 'sum(n)'}
  tools: {how: max}
dispatch: [{macro_namespace: tools, search_order: [shop, tools]}]
models:
  shop:
    +materialized: table
    logs:
      materialized: incremental
      as_view: {+materialized: view}
    old: {+enabled: "{{ var('keep_old', false) }}"}
    by_target: {+materialized: "{{ 'incremental' if target.name == 'prod' else 'view' }}"}
""",
    "sql/properties.yaml": """
sources:
  - name: raw
    tables:
      - name: orders
        columns: [{name: id, tests: [not_null, unique]}, {name: n, tests: [{unique: {config: {where: n > 1}}}]}]
      - name: lines
        data_tests: [{dbt_utils.unique_combination_of_columns: {arguments: {combination_of_columns: [a, b]}}}]
models:
  - {name: by_properties, config: {materialized: incremental}}
  - {name: overruled, config: {materialized: incremental}}
  - {name: staged, columns: [{name: nr, data_tests: [unique]}]}
  - {name: plan, latest_version: 1, versions: [{v: 1}, {v: 2}]}
""",
    "macros/all.sql": """
{# {% macro total(c) %}{{ c }}{% endmacro %} #}
{% test positive(model) %} select 1 {% endtest %}
{%- macro total(c) -%} {{ return(inner(c)) }} {%- endmacro %}
{% macro inner(c) %}sum({{ c }}){% endmacro %}
{% macro default__pick(c) %}any_value({{ c }}){% endmacro %}
{% macro appended() %}{{ config(materialized='incremental') }}{% endmacro %}
{% macro broken() %}{% if %}{% endmacro %}
""",
    "dbt_packages/tools/dbt_project.yml": "name: tools\nvars: {how: abs}",
    "dbt_packages/tools/macros/m.sql": """
{% macro pick(c) %}{{ adapter.dispatch('pick', 'tools')(c) }}{% endmacro %}
{% macro default__pick(c) %}{{ c }}{% endmacro %}
{% macro most(c) %}max({{ c }}){% endmacro %}
""",
    "dbt_packages/tools/models/theirs.sql": "select {{ var('how') }}(n) as n from t",
    "tests/singular.sql": "select * from t limit 1",
    "analyses/idea.sql": "select * from t limit 1",
    "sql/python.py": "def model(dbt, session): ...",
    "sql/old/gone.sql": "select * from t limit 1",
    "sql/switched_off.sql": "{{ config(enabled=false) }} select {{ 1 / 0 }}",
    "snapshots/s.sql": f"{{% snapshot history %}} select * {FROM} {{% endsnapshot %}}",
}
MODELS = {
    "orders": ("aggregate", f"select count(*) as n {FROM}"),
    "source_of_that_name": ("", f"select id {FROM}"),
    "hidden_by_with": ("aggregate", "with orders as (select 1 as n) select n from {{ ref('orders') }}"),
    "sums": ("aggregate", f"select {{{{ total('n') }}}} as n {FROM}"),
    "of_package": ("aggregate", f"select {{{{ tools.most('n') }}}} {FROM}"),
    "dispatched": ("tie", f"select {{{{ tools.pick('n') }}}} {FROM}"),
    "model_of_package": ("aggregate", "select n from {{ ref('tools', 'theirs') }}"),
    "branch": ("aggregate", f"select {{{{ 'sum(n)' if var('totals', false) else 'n' }}}} {FROM}"),
    "loop": ("", f"select {{% for k in var('kinds') %}}{{{{ k }}}}, {{% endfor %}} n {FROM}"),
    "scoped": ("aggregate", f"select {{{{ var('scoped') }}}} {FROM}"),
    "table_in_var": ("aggregate", "select n from {{ var('table') }}"),
    "logs/deep/plain": ("repeat", "select a from t"),
    "logs/as_view": ("", "select a from t"),
    "by_properties": ("repeat", "select a from t"),
    "by_macro": ("late", "select a from t {% if is_incremental() %} where a > (select max(a) from {{ this }}) {% endif %}{{ appended() }}"),
    "overruled": ("", "{{ config(materialized='view') }} select a from t {% if is_incremental() %} limit 1 {% endif %}"),
    "old/revived": ("", "{{ config(enabled=true) }} select a from t"),
    "by_tested_key": ("top-n", f"select * {FROM} order by n, id limit 3"),
    "by_partly_tested": ("tie", f"select * {FROM} order by n limit 3"),
    "by_combination": ("top-n", "select * from {{ source('raw', 'lines') }} order by a, b limit 3"),
    "staged": ("", "select x as nr, y from t"),
    "by_key_of_model": ("top-n", "select y from {{ ref('staged') }} order by nr limit 3"),
    "key_after_join": ("tie", "select u.z from {{ ref('staged') }} s join u on u.y = s.y order by nr limit 3"),
    "plan_v1": ("aggregate", "select count(*) as n from t"),
    "plan_v2": ("", "select n from t"),
    "latest_plan": ("aggregate", "select n from {{ ref('plan') }}"),
    "other_plan": ("", "select n from {{ ref('plan', v=2) }}"),
    "granted": ("", "{{ config(post_hook='{% if target.name %} grant select on {{ this }} to x {% endif %}') }} select a from t"),
    "hooked": ("not analysed: a hook", "{{ config(post_hook='delete from {{ this }} where a < 1') }} select a from t"),
    "hooked_macro": ("not analysed: a hook", "{{ config(pre_hook='{{ unknown(this) }}') }} select a from t"),
    "spine": ("clock", "select date_day from ({{ dbt_utils.date_spine('day', '1', dbt.dateadd('day', 1, 'current_date')) }}) s"),
    "column_named_day": ("aggregate", "select {{ dbt.date_trunc('month', 'day') }} from (select max(d) as day from t) m"),
    "by_target": ("not analysed: target.name", "select a from t"),
    "custom": ("not analysed: the materialization", "{{ config(materialized='mine') }} select a from t"),
    "bad_macro": ("not analysed: this template cannot", "select {{ broken() }}"),
    "nothing": ("not analysed: this model is not one SELECT", "{# later #}"),
}  # fmt: skip


@pytest.fixture(scope="module")
def shop(tmp_path_factory) -> Path:
    models = {f"sql/{name}.sql": text for name, (_, text) in MODELS.items()}
    return write(tmp_path_factory.mktemp("shop"), SHOP | models)


@pytest.fixture(scope="module")
def verdicts(shop):
    return judged(shop)


@pytest.mark.parametrize("name", MODELS)
def test_model(name, verdicts) -> None:
    found, expected = worst(verdicts[name.split("/")[-1]]), MODELS[name][0]
    assert found.startswith(expected) if "not analysed" in expected else found == expected


def test_only_the_enabled_models_of_the_project_get_verdicts(verdicts) -> None:
    assert verdicts.keys() - {one.split("/")[-1] for one in MODELS} == {"python", "history"}
    assert worst(verdicts["history"]) == "moment"
    assert "Python" in worst(verdicts["python"])


@pytest.mark.slow
def test_one_model_is_read_with_its_project_and_those_that_it_reads(shop, capsys) -> None:
    assert run(["check", str(shop / "sql" / "table_in_var.sql")]) == 0
    printed = capsys.readouterr().out
    assert "table_in_var  may take rows back" in printed
    assert "sums.sql:1:8: SUM(n) changes" in printed
    assert "1 checked" in printed


@pytest.mark.slow
def test_a_clause_has_its_line_in_the_template(tmp_path: Path) -> None:
    text = """{# one
        two #}
        {% if false %}
        skipped
        {% endif -%}
        select
        {% for n in range(9) %}
          a as a{{ n }},
        {% endfor %}
          b
        from t
        limit 1"""
    assert judged(write(tmp_path, {"m.sql": text}))["m"].reasons[0].span.line == 12


@pytest.mark.slow
def test_settings_that_are_not_yaml(tmp_path: Path, capsys) -> None:
    write(
        tmp_path,
        {"dbt_project.yml": "name: p", "models/a.sql": "select 1", "models/s.yml": "a:\n- ["},
    )
    assert run(["check", str(tmp_path)]) == 2
    assert "s.yml:3: this is not YAML" in capsys.readouterr().out


@pytest.mark.slow
def test_the_manifest_says_what_the_files_leave_open(tmp_path: Path) -> None:
    branch = (
        "select {{ 'sum(n)' if target.name == 'prod' else 'n' }} as n from {{ source('raw', 't') }}"
    )
    models = {
        "compiled": (branch, "view", 'select sum(n) as n from "db"."raw"."t"'),
        "edited": (branch, "view", "select n from t"),
        "first_run": (branch + "{% if is_incremental() %}{% endif %}", "incremental", "select n from t"),
        "asks": ("select n from t where n = {{ run_query('x') }}", "view", "select n from t where n = 3"),
        "stored": ("select n from t", "incremental", ""),
        "macro": ("select {{ tools.total('n') }} from t", "view", ""),
    }  # fmt: skip
    nodes = {
        f"model.p.{name}": {
            "resource_type": "model", "name": name, "original_file_path": f"models/{name}.sql",
            "raw_code": raw, "config": {"materialized": how}, "compiled_code": compiled,
            "relation_name": f'"db"."main"."{name}"', "depends_on": {"nodes": ["source.p.raw.t"]},
        }
        for name, (raw, how, compiled) in models.items()
    }  # fmt: skip
    source = {"source_name": "raw", "name": "t", "relation_name": '"db"."raw"."t"'}
    macro = {"package_name": "tools", "name": "total", "macro_sql": "{% macro total(c) %}sum({{ c }}){% endmacro %}"}  # fmt: skip
    manifest = {"nodes": nodes, "sources": {"source.p.raw.t": source}, "macros": {"m": macro}}
    files = {f"models/{name}.sql": raw for name, (raw, _, _) in models.items()}
    files["models/edited.sql"] += " where n > 0"
    write(
        tmp_path,
        {"dbt_project.yml": "name: p", **files, "target/manifest.json": json.dumps(manifest)},
    )
    found = judged(tmp_path)
    assert {name: worst(one)[:12] for name, one in found.items()} == {
        "compiled": "aggregate", "stored": "repeat", "macro": "aggregate",
        **dict.fromkeys(("edited", "first_run", "asks"), "not analysed"),
    }  # fmt: skip
    assert found["compiled"].assumed == ("raw.t",)
    os.utime(tmp_path / "target" / "manifest.json", (0, 0))
    assert worst(judged(tmp_path)["stored"]) == ""
