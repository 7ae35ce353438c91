"""What the statements that fill a table do with the rows of their query.

A view follows its query. A table keeps what a statement has put into it: rows that the query takes
back later stay. If there is already a row with the same key, one of the two wins, and the order of
arrival decides which, unless both are equal.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Literal as OneOf

from sqlglot import exp

from bloomish import ir
from bloomish.ir.walk import variables_of
from bloomish.readers.sql.clause_effects import BlamedClause, determination_test
from bloomish.readers.sql.expressions import PARAMETERS
from bloomish.readers.sql.query_model import NULL, OTHERS, QueryBranch, SqlRelation, SqlValue
from bloomish.readers.sql.rule_builder import RuleBuilder
from bloomish.readers.sql.script_statements import SqlStatement, column_name, normalized_table_name
from bloomish.readers.sql.table_definitions import SqlColumn, TableDefinition

WriteKind = OneOf["append", "replace", "refresh", "once"]
"""Whether a statement adds rows, replaces rows by their key, replaces all of them, or runs once."""
CALLS = TableDefinition("calls_of_it", (SqlColumn(OTHERS),))
"""The arguments with which a program calls a statement."""
_RISING = (exp.Greatest, exp.Least, exp.And, exp.Or, exp.BitwiseAnd, exp.BitwiseOr)


@dataclass(frozen=True)
class WriteAnalysis:
    """How a statement fills its table, and the problems that this causes whatever the query is.

    `keys` names a collection with the keys of the rows. `assumes` lists undeclared facts about the
    data on which the verdict relies.
    """

    how: WriteKind
    clauses: tuple[BlamedClause, ...] = ()
    keys: str = ""
    assumes: tuple[str, ...] = ()
    keeps_keys: frozenset[str] = frozenset()
    """The kinds of clauses that change rows of this query, but never retract a key."""
    otherwise: BlamedClause | None = None
    """The problem to report for this write, unless a clause of its query is a more exact cause."""
    fixes: Mapping[str, str] = field(default_factory=dict)
    """Maps a kind of clause to the advice that fits this way of filling a table."""


@dataclass(frozen=True)
class UpsertClause:
    """The query of a statement, and what the statement does if there is a row with the same key."""

    query: exp.Expr
    key: tuple[str, ...]
    rivals: str
    how: WriteKind


def parse_upsert(tree: exp.Insert | exp.Merge, key: tuple[str, ...]) -> UpsertClause:
    """Read INSERT and MERGE alike. `key` is the primary key of the table."""
    if isinstance(tree, exp.Merge):
        return _parse_merge(tree)
    if tree.args.get("with_"):
        tree.expression.set("with_", tree.args["with_"])
    conflict = tree.args.get("conflict")
    replaces = str(tree.args.get("alternative") or "").upper() == "REPLACE"
    if conflict is None:
        return UpsertClause(tree.expression, key, *_key_conflict_behaviour((), key, replaces))
    named = tuple(map(column_name, conflict.args.get("conflict_keys") or ()))
    versions = _compared_versions(conflict.args.get("where"))
    key = named or key
    updates = conflict.expressions
    rivals = _key_conflict_behaviour(updates, key, bool(updates), versions)
    return UpsertClause(tree.expression, key, *rivals)


def fill_parameters(tree: exp.Insert) -> None:
    """Turn the parameters of an upsert into columns of a table that gains a row with each call."""
    query = tree.expression
    upserts = tree.args.get("conflict") or tree.args.get("alternative")
    parameters = [*query.find_all(*PARAMETERS)] if upserts and query is not None else []
    if isinstance(query, exp.Values):
        query = exp.Select(expressions=query.expressions[0].expressions)
    if not parameters or not isinstance(query, exp.Select):
        return
    for number, parameter in enumerate(parameters):
        parameter.replace(exp.column(f"p{number}", table=CALLS.name, quoted=True))
    others = [
        exp.Join(this=from_clause.this, kind="CROSS")
        for from_clause in [query.args.get("from_")]
        if from_clause
    ]
    query.set("joins", [*others, *(query.args.get("joins") or ())])
    tree.set("expression", query.from_(exp.to_table(CALLS.name)))


def _parse_merge(tree: exp.Merge) -> UpsertClause:
    target = tree.this.alias_or_name.lower()

    def is_own(node: exp.Expr) -> bool:
        return isinstance(node, exp.Column) and node.table.lower() == target

    columns = {
        column_name(using): exp.column(using.name) for using in tree.args.get("using_cond") or ()
    }
    for test in (tree.args.get("on") or exp.null()).find_all(exp.EQ):
        for own, other in ((test.this, test.expression), (test.expression, test.this)):
            if is_own(own):
                columns[column_name(own)] = other
    key = tuple(columns)
    updates: list[exp.Expr] = []
    versions: set[str] = set()
    removes = mirrors = whole = False
    for when in tree.args["whens"].expressions:
        then = when.args["then"]
        match then:
            case exp.Insert(this=exp.Tuple(expressions=names)):
                columns |= zip(map(column_name, names), then.expression.expressions, strict=False)
            case exp.Insert():
                whole = True
            case exp.Update():
                where = then.args.get("where")
                updates += [child for child in then.iter_expressions() if child is not where] or [
                    exp.Star()
                ]
                versions |= _compared_versions(when.args.get("condition"))
                versions |= _compared_versions(where)
            case exp.Var(name="DELETE"):
                mirrors |= bool(when.args.get("source"))
                removes |= not when.args.get("source")
    for expr in updates:
        if isinstance(expr, exp.Star):
            whole = True
        elif not any(map(is_own, expr.expression.find_all(exp.Column))):
            columns.setdefault(column_name(expr.this), expr.expression)
    shown = [exp.alias_(column.copy(), name, quoted=True) for name, column in columns.items()]
    stars = [exp.Star()] if whole or not shown else []
    query = exp.Select(expressions=[*shown, *stars]).from_(tree.args["using"].copy())
    query.set("with_", tree.args.get("with_"))
    source = tree.args["using"].alias_or_name.lower()
    rivals, how = _key_conflict_behaviour(updates, key, bool(updates), versions, source)
    return UpsertClause(query, key, "removal" if removes else rivals, "refresh" if mirrors else how)


def _compared_versions(node: exp.Expr | None) -> set[str]:
    """Return the columns that a condition requires to be greater, or less, in the new row."""
    match node:
        case exp.Where() | exp.Paren():
            return _compared_versions(node.this)
        case exp.And():
            return _compared_versions(node.this) | _compared_versions(node.expression)
        case exp.Or():  # such as `t.version IS NULL OR t.version < excluded.version`
            sides = [side for side in node.flatten() if not isinstance(side, exp.Is)]
            return set.intersection(*map(_compared_versions, sides)) if sides else set()
        case exp.GT() | exp.GTE() | exp.LT() | exp.LTE() if isinstance(node.this, exp.Column):
            return {column_name(node.this)} if node.this.name == node.expression.name else set()
    return set()


def judge_key_conflicts(
    found: SqlRelation, made: UpsertClause, target: str, span: ir.Span, builder: RuleBuilder
) -> tuple[SqlRelation, WriteAnalysis]:
    """Return what a statement does with rows that have equal keys.

    Also return the query's rows, without any test that the target table lacks them (see
    `without_not_exists_test`).
    """
    rows = []
    clauses = []
    assumes = []
    keys = []
    how = made.how
    keeps = {"window", *(() if _may_be_anti_join(made.query) else ["outer join"])}
    for row_source in found.rows:
        row, denied = without_not_exists_test(row_source, target, builder)
        rows.append(row)
        key = found.columns(row, made.key)
        keys.append(QueryBranch(row.body, tuple(map(SqlValue, key))))
        keeps -= {"window"} if _window_selects_keys(row, key, builder) else set()
        keeps -= {"outer join"} if NULL in key else set()
        rivalries = [(key, made.key, made.rivals)]
        if denied:  # such a row is stored once, and never computed again
            same = made.how == "append" or all(
                map(determination_test(key, row.body, builder.keys), denied)
            )
            rivalries = [
                (denied, (*builder.sql_column_names(denied),), "key race"),
                *(() if same else rivalries),
            ]
            how = "append" if how == "replace" else how
        for values, columns, kind in rivalries:
            names = ", ".join(columns or made.key or ("key",))
            always = kind in ("merge", "repeat", "removal")
            if not values or not kind or (not always and _key_determines_row(values, row, builder)):
                continue
            if kind == "key race" and _has_unknown_key(row, builder):
                assumes.append(f"there is one row for each {names}")
            else:
                what, fix = _RIVALS[kind]
                kind = "overwrite" if kind == "removal" else kind
                clauses.append(BlamedClause(kind, what.format(names), span, fix))
    named = ""
    if how != "append" and all(key_row.values for key_row in keys):
        named = builder.helper_name("keys")
        columns = tuple(f"k{position}" for position in range(len(keys[0].values)))
        builder.materialize(SqlRelation(columns, tuple(keys)), named)
    said = (tuple(dict.fromkeys(clauses)), named, tuple(dict.fromkeys(assumes)))
    return replace(found, rows=tuple(rows)), WriteAnalysis(how, *said, frozenset(keeps))


def _may_be_anti_join(query: exp.Expr) -> bool:
    """Return whether a query may be an anti-join, which keeps only the rows without a partner."""
    tests = (
        test for where in query.find_all(exp.Where) for test in where.find_all(exp.Is, exp.Coalesce)
    )
    asks = any(
        not isinstance(test.parent, exp.Not) and not test.args.get("negate") for test in tests
    )
    return any(join.kind == "ANTI" or (asks and join.side) for join in query.find_all(exp.Join))


def _window_selects_keys(row: QueryBranch, key: Sequence[ir.Expr], builder: RuleBuilder) -> bool:
    """Return whether a window function decides which keys appear in the result.

    The harmless case is that it only picks one row for each key.
    """
    tests = [literal for literal in row.body if isinstance(literal, ir.Condition)]
    deciding = frozenset().union(*map(variables_of, (*tests, *key)))
    for atom in row.body:
        if isinstance(atom, ir.Atom) and variables_of(atom.args[-1]) & deciding:
            if (size := builder.partitions.get(atom.collection)) is not None:
                others = (literal for literal in row.body if literal is not atom)
                if not all(map(determination_test(atom.args[:size], others, builder.keys), key)):
                    return True
    return False


_RIVALS = {
    "merge": ("a greater value replaces the row of each {}, with the same result in any order", ""),
    "repeat": (
        "the new value is added to the stored one, so rows that are read twice count twice",
        "compute the total from all rows, and replace the stored one",
    ),
    "overwrite": (
        "of several rows with the same {}, the one that arrives last stays",
        "replace a row only by a newer one: compare a version or a time in the condition",
    ),
    "removal": (
        "of several rows with the same {}, the one that arrives last may delete the row",
        "mark rows as deleted, and replace a row only by a newer one",
    ),
    "key race": (
        "of several rows with the same {}, the one that arrives first stays",
        "keep all rows, and choose one when you read them",
    ),
}
"""What happens to rows with the same key, and what to do about it."""


def _key_conflict_behaviour(
    updates: Sequence[exp.Expr],
    key: tuple[str, ...],
    replaces: bool,
    versions: Collection[str] = (),
    source: str = "excluded",
) -> tuple[str, WriteKind]:
    """Return what a statement does with a second row for a key, and how it fills its table.

    An update happens only if one of the `versions` is newer.  `source` names the new row.
    """
    effects = {_classify_assignment(expr, key, source) for expr in updates}
    stores_version = any(
        not isinstance(update, exp.EQ) or column_name(update.this) in versions for update in updates
    )
    if versions and stores_version:  # a sum would depend on which versions came too late
        return "overwrite" if "repeat" in effects else "merge", "replace"
    if effects == {"merge"}:
        return "merge", "replace"
    if "repeat" in effects:
        return "repeat", "replace"
    return ("overwrite", "replace") if replaces else ("key race", "append")


def _classify_assignment(update: exp.Expr, key: tuple[str, ...], source: str) -> str:
    """Classify what an assignment in SET does to the stored row.

    `x = GREATEST(x, y)` is a "merge", `x = x + y` is a "repeat", and `x = y` is an "overwrite".
    """
    if not isinstance(update, exp.EQ):
        return "overwrite"
    changed = column_name(update.this)
    new = update.expression.unnest()
    stored = (column for column in new.find_all(exp.Column) if column.table.lower() != source)
    reads_itself = changed in map(column_name, stored)
    if changed in key or (reads_itself and isinstance(new, _RISING)):
        return "merge"
    return "repeat" if reads_itself and isinstance(new, exp.Add | exp.Sub) else "overwrite"


def _key_determines_row(key: Sequence[ir.Expr], row: QueryBranch, builder: RuleBuilder) -> bool:
    """Return whether `key` determines all values of `row`, so that equal keys mean equal rows."""
    covers = determination_test(key, row.body, builder.keys)
    return all(covers(value.expr) for value in row.values)


def without_not_exists_test(
    row: QueryBranch, target: str, builder: RuleBuilder
) -> tuple[QueryBranch, list[ir.Expr]]:
    """Remove a row's test that the target table lacks it, such as `NOT EXISTS`.

    Return the new row, and the values that the test compares.
    """

    def is_whole_table(part: ir.Literal) -> bool:
        match part:
            case ir.Condition(ir.Unary("not", ir.Binary("==", _, ir.Const(None)))):
                return True
        return isinstance(part, ir.Atom) and part.collection == target

    retained: list[ir.Literal] = []
    denied: list[ir.Expr] = []
    for literal in row.body:
        if isinstance(literal, ir.Atom) and literal.negated:
            read = [
                body_literal
                for rule in builder.rules_of.get(literal.collection, ())
                for body_literal in rule.body
            ]
            if any(isinstance(body_literal, ir.Atom) for body_literal in read) and all(
                map(is_whole_table, read)
            ):
                denied += literal.args
                continue
        retained.append(literal)
    return replace(row, body=tuple(retained)), denied


def _has_unknown_key(row: QueryBranch, builder: RuleBuilder) -> bool:
    """Return whether a row comes from a table without a known key."""
    read = [
        literal.collection
        for literal in row.body
        if isinstance(literal, ir.Atom) and not literal.negated
    ]
    return sum(not builder.keys.get(read_name) for read_name in read) > len(
        builder.beliefs.intersection(read)
    )


def full_refresh_deletions(statements: Sequence[SqlStatement]) -> dict[int, exp.Expr]:
    """Return the DELETE or TRUNCATE before an INSERT into the same table, by the INSERT's id.

    Together they refresh the table, or a part of it.
    """
    found: dict[int, exp.Expr] = {}
    deleted: dict[str, exp.Expr] = {}
    for statement in statements:
        tree = statement.tree
        if isinstance(tree, exp.Delete | exp.TruncateTable):
            deleted[changed_table(tree)] = tree
        elif isinstance(tree, exp.Insert) and normalized_table_name(tree.this) in deleted:
            found[id(tree)] = deleted.pop(normalized_table_name(tree.this))
    return found


def changed_table(tree: exp.Expr) -> str:
    """Return the table whose rows a DELETE, UPDATE or TRUNCATE changes."""
    return normalized_table_name(tree.this or (tree.expressions or tree.args["tables"])[0])


def judge_full_refresh(deletion: exp.Expr, span: ir.Span) -> WriteAnalysis:
    """Judge an INSERT after a DELETE.

    A part of the table that the DELETE spares misses rows that arrive late.
    """
    where = deletion.args.get("where")
    if where is None or not where.find(exp.GT, exp.GTE, exp.LT, exp.LTE, exp.Between):
        return WriteAnalysis("refresh")
    shown = where.this.sql()
    what = f"only rows with {shown} are refreshed, so rows that arrive late for others are lost"
    fix = "refresh each group with new rows: DELETE ... WHERE day IN (SELECT day FROM new_rows)"
    return WriteAnalysis("refresh", (BlamedClause("late", what, span, fix),))
