"""What each incremental strategy of dbt does with the rows of a model's query.

`append` adds all of them in each run. `merge` replaces one stored row for each key. `delete+insert`
and `insert_overwrite` delete all stored rows of each key or partition that the query gives, and so
the query must give all of these again. `microbatch` does that for the latest spans of time.
"""

from dataclasses import replace

from sqlglot import exp, parse_one
from sqlglot.errors import SqlglotError

from bloomish import ir
from bloomish.analysis.sql.write_statements import (
    UpsertClause,
    WriteAnalysis,
    judge_key_conflicts,
    without_not_exists_test,
)
from bloomish.readers.sql.clause_effects import BlamedClause, determination_test
from bloomish.readers.sql.dbt.rendered_model import DbtModel
from bloomish.readers.sql.query_model import OTHERS, SqlRelation
from bloomish.readers.sql.rule_builder import RuleBuilder
from bloomish.readers.sql.script_statements import SqlStatement

_AS_TABLE = "materialize it as a table"
_FIXED = {
    "snapshot": ("moment", "a snapshot records the rows that it sees when it runs", ""),
    "microbatch": (
        "late",
        "a run only computes the latest batches again, so rows that arrive later are lost",
        "raise `lookback` above the delay of late rows, or backfill with --event-time-start",
    ),
}
"""Strategies that depend on when they run, whatever their query is."""


def judge_incremental_model(
    found: SqlRelation, model: DbtModel, statement: SqlStatement, target: str, builder: RuleBuilder
) -> tuple[SqlRelation, WriteAnalysis]:
    """Judge how dbt stores the rows of a query, like `write_statements.judge_key_conflicts`."""
    storage = model.storage
    span = statement.span
    tree = statement.tree
    if storage.strategy in _FIXED:
        kind, what, fix = _FIXED[storage.strategy]
        return found, WriteAnalysis("refresh", (BlamedClause(kind, what, span, fix),))
    key = _unique_key_columns(storage.key, found, tree, builder)
    tests = [without_not_exists_test(row, target, builder) for row in found.rows]
    removed = {literal for row in found.rows for literal in row.body} - {
        literal for row, _ in tests for literal in row.body
    }
    reads = sum(table.name.lower() == model.name for table in tree.find_all(exp.Table))
    reads_stored = reads > len(
        {literal.collection for literal in removed if isinstance(literal, ir.Atom)}
    )
    if storage.strategy == "append":
        rows, write = judge_key_conflicts(
            found, UpsertClause(tree, (), "key race", "append"), target, span, builder
        )
        write = _judge_append(write, model, span, all(denied for _, denied in tests), reads_stored)
    else:
        # A dbt test may say that the table's key is unique. That also holds for the query's rows
        # only if the query returns all rows in each run.
        unique = not reads and any(
            {*model_key} <= {*key} for model_key in model.keys.get(model.name, ())
        )
        rivals = "overwrite" if storage.strategy == "merge" and not unique else ""
        made = UpsertClause(tree, key, rivals, "replace" if key else "refresh")
        rows, write = judge_key_conflicts(found, made, target, span, builder)
        write = _judge_replace(write, found, key, model, span, target, builder)
    if reads_stored:
        what = "the query reads rows that earlier runs have stored"
        write = replace(write, otherwise=BlamedClause("repeat", what, span, _AS_TABLE))
    return rows, write


def _unique_key_columns(
    written: list[str], found: SqlRelation, tree: exp.Expr, builder: RuleBuilder
) -> tuple[str, ...]:
    """Return the columns in the expressions of a key."""
    names: list[str] = []
    for text in written:
        try:
            names += [column.name.lower() for column in parse_one(f"({text})").find_all(exp.Column)]
        except SqlglotError:
            names.append(text.strip('`"[]').lower())
    if OTHERS not in found.names:
        for name in names:
            if name not in found.names:
                builder.record_unsupported_clause(
                    tree, f"rows are replaced by {name}, but the query has no such column"
                )
    return tuple(dict.fromkeys(names))


def _judge_append(
    write: WriteAnalysis, model: DbtModel, span: ir.Span, missing: bool, filters: bool
) -> WriteAnalysis:
    """Judge the strategy `append`.

    `missing` says that the query gives only the rows that the table lacks. `filters` says that it
    reads the stored rows.
    """
    (key, *_) = model.keys.get(model.name) or [["id"]]
    names = ", ".join(key)
    test = f"{f'({names})' if key[1:] else names} NOT IN (SELECT {names} FROM {{{{ this }}}})"
    add = f"add the rows that are missing: WHERE {test}"
    keyed = f"set a `unique_key` and a strategy that replaces rows, or {_AS_TABLE}"
    write = replace(write, fixes={"late": add, "latch": keyed})
    if missing or filters:
        return write
    what = "each run appends all rows of the query again"
    return replace(write, clauses=(*write.clauses, BlamedClause("repeat", what, span, keyed)))


def _judge_replace(
    write: WriteAnalysis, found: SqlRelation, key: tuple[str, ...], model: DbtModel, span: ir.Span,
    target: str, builder: RuleBuilder,
) -> WriteAnalysis:  # fmt: skip
    """Judge a strategy that replaces stored rows."""
    storage = model.storage
    clauses = [*write.clauses]
    group = f"of each {', '.join(key)}" if key else "of the table"
    advice = f"select all rows {group} that may have changed, and not only the new ones"
    if storage.strategy != "merge":
        for row in found.rows:
            row, denied = without_not_exists_test(row, target, builder)
            covers = determination_test(found.columns(row, key), row.body, builder.keys)
            if denied and (storage.coarse or not all(map(covers, denied))):
                what = (
                    f"{storage.strategy} deletes the stored rows {group}, but the query leaves "
                    "them out"
                )
                clauses.append(BlamedClause("partial", what, span, advice))
            elif denied and storage.strategy == "insert_overwrite":
                what = (
                    "a stored partition is never written again, so rows that arrive late are lost"
                )
                clauses.append(BlamedClause("late", what, span, advice))
    if storage.some_rows:
        what = (
            "a stored row outside `incremental_predicates` is not replaced, and so it is repeated"
        )
        clauses.append(BlamedClause("repeat", what, span, "remove the predicates"))
    fixes = {"latch": _AS_TABLE} | ({} if storage.strategy == "merge" else {"late": advice})
    how = "append" if storage.some_columns else write.how  # the other columns keep old values
    assumes = () if clauses else write.assumes
    return replace(
        write, how=how, clauses=tuple(dict.fromkeys(clauses)), fixes=fixes, assumes=assumes
    )
