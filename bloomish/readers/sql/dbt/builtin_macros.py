"""Stand-ins for the macros of dbt itself, and for the most common ones of dbt_utils.

Their SQL need not compute the same values as the real macros, but it gains and loses rows in the
same way. Most stand-ins become a call of a function whose name begins with `dbt_`, because only
their arguments matter to a verdict.
"""

from collections.abc import Callable
from typing import Any

Macros = dict[str, Callable[..., Any]]
_TYPES = {
    "string": "text", "timestamp": "timestamp", "float": "float", "numeric": "numeric",
    "bigint": "bigint", "int": "int", "boolean": "boolean",
}  # fmt: skip


def _argument_sql(value: Any) -> str:
    """Return an argument of a macro as SQL: a text is usually an expression."""
    if isinstance(value, list | tuple):
        return ", ".join(map(_argument_sql, value)) or "null"
    return "null" if value is None else str(value).strip() or "''"


def _sql_function_macro(
    name: str, most: int | None = None, unit: int | None = None
) -> Callable[..., str]:
    """Return a macro that calls a SQL function with at most its first `most` arguments.

    `unit` is the index of an argument that names a unit of time, if there is one.
    """

    def macro(*args: Any, **named: Any) -> str:
        given = [*enumerate(args), *named.items()][:most]
        shown = (
            f"'{value}'" if key in (unit, "datepart") else _argument_sql(value)
            for key, value in given
        )
        return f"{name}({', '.join(shown)})"

    return macro


def _scalar_macros(names: str, most: int | None = None, unit: int | None = None) -> Macros:
    return {name: _sql_function_macro(f"dbt_{name}", most, unit) for name in names.split()}


def _constant_macro(text: str) -> Callable[..., str]:
    return lambda *_, **__: text


def _cast(field: Any, type: Any) -> str:
    return f"dbt_cast({field})"


def _surrogate_key(field_list: Any, *more: Any) -> str:
    fields = field_list if isinstance(field_list, list | tuple) else [field_list, *more]
    return f"dbt_surrogate_key({', '.join(map(str, fields))})"


def _listagg(
    measure: Any, delimiter_text: Any = "','", order_by_clause: Any = "", limit_num: Any = None
) -> str:
    return f"array_agg({measure} {order_by_clause or ''})"


def _date_spine(datepart: Any, start_date: Any, end_date: Any) -> str:
    return f"select dbt_dates({start_date}, {end_date}) as date_{datepart}"


def _star(*args: Any, **named: Any) -> str:
    alias = named.get("relation_alias") or (args[1] if args[1:] else "")
    return f"{alias}.*" if alias else "*"


def _union_relations(relations: Any, *_: Any, where: Any = None, **__: Any) -> str:
    test = f" where {where}" if where else ""
    return f"({' union all '.join(f'select * from {relation}{test}' for relation in relations)})"


def _deduplicate(relation: Any, partition_by: Any, order_by: Any) -> str:
    number = f"row_number() over (partition by {partition_by} order by {order_by})"
    return f"select * from (select *, {number} as dbt_row from {relation}) ranked where dbt_row = 1"


DBT: Macros = {
    **_scalar_macros("dateadd date_trunc", unit=0),
    **_scalar_macros("last_day", unit=1),
    **_scalar_macros("datediff", unit=2),
    **_scalar_macros("date hash concat length position replace"),
    **_scalar_macros("right split_part cast_bool_to_text array_append array_concat equals"),
    **_scalar_macros("array_construct", 1),
    **{f"type_{name}": _constant_macro(text) for name, text in _TYPES.items()},
    **{name: _sql_function_macro(name) for name in ("any_value", "bool_or")},
    **{name: _constant_macro(name) for name in ("except", "intersect")},
    **{
        f"current_timestamp{ending}": _constant_macro("current_timestamp")
        for ending in ("", "_backcompat", "_in_utc", "_in_utc_backcompat")
    },
    "cast": _cast,
    "safe_cast": _cast,
    "listagg": _listagg,
    "string_literal": lambda value: f"'{value}'",
    "escape_single_quotes": lambda expression: str(expression).replace("'", "''"),
    "date_spine": _date_spine,
    "generate_series": lambda upper_bound: f"select dbt_up_to({upper_bound}) as generated_number",
    "should_full_refresh": lambda: False,
    "set_sql_header": _constant_macro(""),
}

UTILS: Macros = {
    **DBT,  # older versions of dbt_utils had these
    **_scalar_macros("safe_divide safe_add safe_subtract width_bucket"),
    **_scalar_macros("get_url_host get_url_path get_url_parameter", 1),
    "generate_surrogate_key": _surrogate_key,
    "surrogate_key": _surrogate_key,
    "star": _star,
    "union_relations": _union_relations,
    "deduplicate": _deduplicate,
    "group_by": lambda count: (
        f"group by {', '.join(str(position + 1) for position in range(count))}"
    ),
}
"""These macros take precedence over an installed dbt_utils, some of whose macros ask the database
for columns."""
