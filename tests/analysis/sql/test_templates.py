# ruff: noqa: E501
"""Checking a template runs nothing, ends soon, and never trusts what it cannot know."""

import re

import pytest

from bloomish.analysis.sql.verdicts import check_sql, check_sql_texts
from bloomish.ir.errors import ProgramError
from bloomish.readers.sql import read_sql
from bloomish.readers.sql.dbt import render_subprocess
from tests.analysis.sql.projects import worst

REFUSED = {
    "{{ ref.__globals__.__builtins__.open('made', 'w') }}": "may not use the attribute __globals__",
    "{{ ''.__class__.__mro__ }}": "may not use the attribute __class__",
    "{{ '{0.__func__}'.format(ref) }}": "may not use the attribute __func__",
    "{{ target._find }}": "may not use the attribute _find",
    "{% include 'other.sql' %}": "cannot be read",
    "{{ 1 // 0 }}": "division",
    "{{ {}['a']['b'] + 1 }}": "cannot be read",
    "{% for i in range(10**9) %}{% endfor %}": "Range too big",
    "{% for i in range(99999) %}{{ 'x' * 999 }}{% endfor %}": "limit of 1,000,000 characters",
    "{{ 'x' * 10**11 }}": "limit of 1,500 MB",
    "{% macro f() %}{{ f() }}{% endmacro %}{{ f() }}": "limit of nested macros",
    "{{ exceptions.raise_compiler_error('no') }}": "raises an error: no",
    "{{ total('x') }}": "the macro total is not known",
    "{{ tools.total('x') | upper }}": "the macro tools.total is not known",
    "{% for c in adapter.get_columns_in_relation(this) %}{% endfor %} 1": "adapter.get_columns_in_relation",
    "'{{ run_query('select 1').columns[0].values()[0] }}' {{ '' }}": "result of a query",
    "1 {% if target.name == 'dev' %} + 1 {% endif %}": "target.name is not known",
    "1 {% if (target.name ~ '_x') | lower == 'dev_x' %} + 1 {% endif %}": "decides a branch",
    "1 {% if target.name[4:].startswith('a') %} + 1 {% endif %}": "decides a branch",
    "1 {% if var('x') | int > 3 %} + 1 {% endif %}": r"var\('x'\) is not known",
    "1 {% if var('x') is none %} + 1 {% endif %}": "decides a branch",
    "1 {% if 'a' in [var('x')] %} + 1 {% endif %}": "decides a branch",
    "1 {% for i in range(var('x')) %} + 1 {% endfor %}": "decides a branch",
    "{{ 'sum(x)' if env_var('TOTAL', '') else 'x' }}": "env_var",
    "{{ {'a': 'sum(x)'}[var('x')] }}": "decides",
    "{{ {'a': 'sum(x)'}.get(target.name, 'x') }}": "decides",
    "{{ ('sum(' ~ var('x') ~ ') y').split()[0] }}": "is not known",
    "1 {% if undefined_here %} + 1 {% endif %}": "undefined_here is not known",
}
JUDGED = {
    "{{ var('n') + 1 }}": "",
    "'{{ run_started_at.strftime('%Y')[:2] }}' {{ '' }}": "clock",
    "{{ modules.datetime.date.today() - modules.datetime.timedelta(1) }}": "clock",
    "'{{ modules.datetime.date(2020, 1, 1) }}' {{ '' }}": "",
    "{{ config(schema='a' if target.name == 'prod' else 'b') }} x": "",
    "{% set unused = unknown() %} x -- {{ unknown() }}\n": "",
    "{% for c in 'abc' %}{% if c == 'b' %}{% break %}{% endif %}sum({{ c }}){% endfor %}": "aggregate",
    "{% macro f(c) %}{{ return('sum(' ~ c ~ ')') }}{% endmacro %}{{ f('x') }}": "aggregate",
    "{{ dbt.listagg('x') }}": "tie",
    "{{ dbt.dateadd('day', 1, dbt.current_timestamp()) }}": "clock",
    "sum(x) filter (where '{{ target.name }}' in ('prod')) {{ '' }}": "aggregate",
}


@pytest.fixture(scope="module")
def found(tmp_path_factory):
    folder, parts = tmp_path_factory.mktemp("templates"), [*REFUSED, *JUDGED]
    (folder / "jinja2.py").write_text("open('made', 'w')")
    texts = [(f"m{n}.sql", f"select {one} as a from t") for n, one in enumerate(parts)]
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        verdicts = {one.name: one for one in check_sql_texts(texts).verdicts}
    assert [one.name for one in folder.iterdir()] == ["jinja2.py"]
    return {one: worst(verdicts[f"m{n}"]) for n, one in enumerate(parts)}


@pytest.mark.parametrize("part", REFUSED)
def test_not_analysed(part, found) -> None:
    assert re.match(f"not analysed: .*({REFUSED[part]})", found[part]), found[part]


@pytest.mark.parametrize("part", JUDGED)
def test_judged(part, found) -> None:
    assert found[part] == JUDGED[part]


@pytest.mark.slow
def test_a_template_without_end_leaves_the_others_their_verdicts(monkeypatch) -> None:
    monkeypatch.setattr(render_subprocess, "TEMPLATE_SECONDS", 0.5)
    good = "select a from {{ ref('t') }}"
    texts = [("a.sql", good), ("b.sql", "select {{ 9 ** (9 ** 9) }}"), ("c.sql", good)]
    assert {one.name: worst(one) for one in check_sql_texts(texts).verdicts} == {
        "a": "",
        "b": "not analysed: this template takes longer than the limit of 0.5 seconds",
        "c": "",
    }


@pytest.mark.parametrize(
    "text", ["Dear {{ name }}, pay ${sum}", "{{1,2},{3,4}}", "{% x", "a\nGO\n\\b"]
)
def test_a_literal_stays_as_it_is_written(text: str) -> None:
    script = f"CREATE TABLE t (s TEXT PRIMARY KEY); -- {{{{\nINSERT INTO t VALUES ('{text}');"
    assert read_sql(script).program.facts[0].rows == ((text,),)
    assert check_sql(f"{script} SELECT s FROM t").status == 0


def test_running_a_template_is_as_safe() -> None:
    with pytest.raises(ProgramError, match="may not use the attribute"):
        read_sql("select {{ ref.__globals__ }}")
