"""Translates FROM: tables, subqueries, functions and joins."""

from dataclasses import replace

from sqlglot import exp

from bloomish import ir
from bloomish.readers.sql.clause_effects import BlamedClause
from bloomish.readers.sql.conditions import MOST_FRAMES, frames_with_truth_value, sql_equality
from bloomish.readers.sql.dialect_extensions import WINDOWS
from bloomish.readers.sql.expressions import translate_expression
from bloomish.readers.sql.query_model import (
    NULL,
    OTHERS,
    FromScope,
    QueryBranch,
    Slot,
    SqlRelation,
    SqlValue,
    exceeds_size,
)
from bloomish.readers.sql.rule_builder import RuleBuilder
from bloomish.readers.sql.script_statements import normalized_identifier, normalized_table_name
from bloomish.readers.sql.windows_and_limits import with_pick_condition

MOST_LITERALS = 40
"""A query with more literals than this becomes a collection, so that outer queries do not copy
it."""
MOST_PARTS = 100
"""A query with a larger expression than this also becomes a collection, because each use of a
column copies its expression."""
_KNOWN: dict[type[exp.Expr], str] = {
    exp.Select: "with_ expressions distinct from_ laterals joins where group having windows qualify"
    " order limit offset hint locks operation_modifiers kind",
    exp.Table: "this alias db catalog joins sample version hints only",
    exp.Subquery: "this alias with_ joins sample order limit offset",
    exp.Join: "this on using side kind method",
}
"""The clauses that the reader understands.  Any other clause is reported as a gap, so none is
silently ignored."""


_VERSIONS = {
    "version": ("top-n", "AS OF shows another version of a row if one arrives late"),
    "sample": ("chance", "TABLESAMPLE picks other rows each time"),
}
"""Clauses that read only some rows of a table."""


def report_unknown_clauses(node: exp.Expr, builder: RuleBuilder) -> None:
    """Report a clause of a query that the reader does not know."""
    known = _KNOWN.get(type(node), " ".join(node.args)).split()
    for name, found in node.args.items():
        if found and name not in known:
            words = name.strip("_").upper()
            builder.record_unsupported_clause(
                node, f"{words} of {node.key.upper()} is not supported"
            )


def translate_from(
    select: exp.Select, outer: FromScope | None, builder: RuleBuilder
) -> list[FromScope]:
    """Translate FROM and its joins into frames, one for each alternative source of rows."""
    frames = [FromScope(outer=outer)]
    from_ = select.args.get("from_")
    for node in (*([from_.this] if from_ else ()), *(select.args.get("laterals") or ())):
        frames = _translate_join(frames, node, exp.Join(), builder)
    for join in select.args.get("joins") or ():
        frames = _translate_join(frames, join.this, join, builder)
    if len({alias for alias, _ in frames[0].columns}) == 1:  # messages need no alias
        for frame in frames:
            for (_, name), found in frame.columns.items():
                if builder.column_label(found.expr):
                    builder.labels[found.expr] = name
    return frames


def translate_from_item(node: exp.Expr, left: FromScope, builder: RuleBuilder) -> list[FromScope]:
    """Translate one item of FROM into frames, one for each alternative source of rows.

    A LATERAL item sees the frame `left`.
    """
    if isinstance(node, exp.Final):
        builder.record_unsupported_clause(node, "FINAL is not supported")
        node = node.this
    alias = node.alias.lower()
    names = [alias_name.lower() for alias_name in node.alias_column_names]
    if isinstance(node, exp.Subquery) and isinstance(node.this, exp.Table | exp.Subquery):
        frames = translate_from_item(node.this, left, builder)  # only brackets
        if alias:
            for frame in frames:
                frame.columns = {(alias, name): cell for (_, name), cell in frame.columns.items()}
    else:
        frames = _translate_table_source(node, alias, names, left, builder)
    for join in node.args.get("joins") or ():
        frames = _translate_join(frames, join.this, join, builder)
    return frames


def _translate_table_source(
    node: exp.Expr, alias: str, names: list[str], left: FromScope, builder: RuleBuilder
) -> list[FromScope]:
    """Translate a table, a subquery or a table function into frames."""
    report_unknown_clauses(node, builder)
    outer = left.outer
    match node:
        case exp.Table() if isinstance(node.this, exp.Identifier):
            name = normalized_table_name(node)
            relation = builder.resolve_table(name, node)
            alias = alias or name
        case exp.MatchRecognize():
            builder.reject_if_exact(node, "MATCH_RECOGNIZE")
            relation = builder.query(_match_recognize_as_window(node), outer, builder)
        case exp.Subquery() | exp.Query():
            relation = builder.query(node, outer, builder)
        case exp.Values():
            relation = builder.materialize(
                translate_values(node, left, builder), builder.helper_name("values")
            )
        case exp.Lateral() if isinstance(node.this, exp.Subquery):
            builder.reject_if_exact(node, "LATERAL")
            relation = builder.query(node.this, left, builder)
            outer = left
        case _:
            relation = _translate_table_function(node, left, builder)
            outer = left
    # The relation's columns are unknown, and one value, `OTHERS`, stands for its whole row. Give
    # that value to each column that the alias names.
    if names and relation.names == (OTHERS,):
        rows = tuple(replace(row, values=row.values * (len(names) + 1)) for row in relation.rows)
        relation = SqlRelation((*names, OTHERS), rows)
    relation = relation.with_column_names(names)
    long = sum(len(row.body) for row in relation.rows) > MOST_LITERALS
    long |= any(exceeds_size(cell.expr, MOST_PARTS) for row in relation.rows for cell in row.values)
    if relation.distinct or long or len(relation.rows) > MOST_FRAMES:
        relation = builder.materialize(relation, builder.helper_name(f"{alias or 'part'}"), outer)
    frames = builder.read(relation, alias or f"#{len(left.columns)}", outer)
    for name, (kind, what) in _VERSIONS.items():
        if (other := node.args.get(name)) is not None:
            word = what.split(" ")[0]
            builder.reject_if_exact(other, word, word)
            clause = BlamedClause(kind, what, builder.places.node_span(other, word))
            frames = with_pick_condition(frames, {}, clause, builder, ties=False)
    return frames


def translate_values(node: exp.Values, left: FromScope, builder: RuleBuilder) -> SqlRelation:
    """Return the rows of VALUES."""
    rows: list[QueryBranch] = []
    for number, item in enumerate(node.expressions):
        parts = item.expressions if isinstance(item, exp.Tuple) else [item]
        values = tuple(translate_expression(part, left, builder) for part in parts)
        if rows and len(values) != len(rows[0].values):
            fix = "give each row as many values as the first"
            raise builder.error_at_node(item, "the rows of VALUES differ in length", fix)
        rows.append(QueryBranch((), values, (ir.Const(number),)))
    return SqlRelation(tuple(f"col{place}" for place in range(len(rows[0].values))), tuple(rows))


def _translate_table_function(node: exp.Expr, left: FromScope, builder: RuleBuilder) -> SqlRelation:
    """Return the rows of a table function.

    They come from a table in its arguments, or are made from the current row.
    """
    builder.reject_if_exact(node, "{} in FROM")
    call = node.find(exp.Anonymous)
    inner = next(
        (table for table in node.find_all(exp.Table) if isinstance(table.this, exp.Identifier)),
        None,
    )
    if inner is None and call is not None and call.name.lower() in WINDOWS and call.expressions:
        inner = exp.to_table(call.expressions[0].sql())
    if inner is not None and inner is not node:  # TUMBLE or another function of streaming SQL
        relation = builder.resolve_table(normalized_table_name(inner), inner)
        rows = [replace(row, values=(*row.values, row.values[0])) for row in relation.rows]
        return SqlRelation((*relation.names, OTHERS), tuple(rows))
    if isinstance(node, exp.Table):
        node = node.this or node
    reads = node.key.startswith("read") or node.name.lower().startswith("read_")
    if reads or (not left.columns and left.outer is None and node.find(exp.Column)):
        name = "" if reads else node.name  # a file, or a macro that makes a table of tables
        return builder.resolve_table(name or node.sql(), node)
    made = exp.Array(
        expressions=[
            expr.copy() for expr in node.iter_expressions() if not isinstance(expr, exp.TableAlias)
        ]
    )
    return SqlRelation((OTHERS,), (QueryBranch((), (translate_expression(made, left, builder),)),))


def _match_recognize_as_window(node: exp.MatchRecognize) -> exp.Select:
    """Model MATCH_RECOGNIZE for the analysis as a window function over the sorted rows."""
    by = node.args.get("partition_by") or []
    order = node.args.get("order")
    spec = exp.WindowSpec(kind="ROWS", start="UNBOUNDED", end="CURRENT ROW")
    called = exp.Anonymous(this="MATCH_RECOGNIZE")
    window = exp.Window(this=called, partition_by=by, order=order, spec=spec)
    shown = [
        exp.alias_(window.copy(), measure.this.alias) for measure in node.args.get("measures") or ()
    ]
    return exp.select(*shown, "*").from_(node.this)


# --------------------------------------------------------------------------- joins


def _merge_frames(
    left: FromScope, right: FromScope, hidden: frozenset[Slot] = frozenset()
) -> FromScope:
    return left.with_literals(
        *right.body, columns=left.columns | right.columns, ids=(*left.ids, *right.ids),
        merged=left.merged | right.merged | hidden,
    )  # fmt: skip


def _translate_join(
    lefts: list[FromScope], node: exp.Expr, join: exp.Join, builder: RuleBuilder
) -> list[FromScope]:
    """Join the frames `lefts` with the source `node`, and return the joined frames."""
    side, kind, method = (join.text(part).upper() for part in ("side", "kind", "method"))
    side = "" if kind in ("SEMI", "ANTI") else side
    side = "LEFT" if node.args.get("cross_apply") is False else side  # OUTER APPLY
    if method not in ("", "NATURAL", "ASOF"):
        builder.record_unsupported_clause(node, f"{method} JOIN is not supported")
    report_unknown_clauses(join, builder)
    if isinstance(node, exp.Lateral | exp.Unnest):  # it reads the row of the items to its left
        lefts = [builder.merge_frames(lefts, "joined")]
    rights = translate_from_item(node, lefts[0], builder)
    names = [normalized_identifier(column) for column in join.args.get("using") or ()]
    if method == "NATURAL":
        here = {name for _, name in rights[0].columns} - {OTHERS}
        own = (slot for slot in lefts[0].columns if slot not in lefts[0].merged)
        names = [name for _, name in own if name in here]
    hidden = frozenset(slot for slot in rights[0].columns if slot[1] in names)
    frames: list[FromScope] = []
    for left in lefts:
        partners = _matching_frames(left, rights, names, join, builder)
        if kind == "SEMI":
            matches = [(partner.body, ()) for partner in partners]
            name, compared = builder.add_helper_collection(
                builder.helper_name("match"), matches, (), left
            )
            frames.append(left.with_literals(ir.Atom(name, compared)))
        elif kind != "ANTI":
            frames += [_merge_frames(left, partner, hidden) for partner in partners]
        if kind == "ANTI" or side in ("LEFT", "FULL"):
            merged = _merge_frames(left, rights[0], hidden)
            frames.append(_unmatched_row_frame(left, partners, merged, node, side or kind, builder))
    if side in ("RIGHT", "FULL"):
        for right in rights:
            partners = _matching_frames(right, lefts, names, join, builder)
            merged = _merge_frames(lefts[0], right, hidden)
            frames.append(_unmatched_row_frame(right, partners, merged, node, side, builder))
    if method == "ASOF":
        builder.reject_if_exact(node, "ASOF JOIN", "ASOF")
        columns = [*join.args["on"].find_all(exp.Column)] if join.args.get("on") else []
        order = {column.sql(): column for column in (*columns, *map(exp.column, names))}
        span = builder.places.node_span(node, "ASOF")
        nearest = BlamedClause(
            "top-n", "ASOF JOIN replaces a partner when a nearer one arrives", span
        )
        frames = with_pick_condition(frames, order, nearest, builder)
    if len(frames) > MOST_FRAMES:
        return [builder.merge_frames(frames, "joined")]
    return frames or [
        _merge_frames(lefts[0], rights[0]).with_literals(ir.Condition(ir.Const(False)))
    ]


def _matching_frames(
    row: FromScope, others: list[FromScope], names: list[str], join: exp.Join, builder: RuleBuilder
) -> list[FromScope]:
    """Return the frames of a join's other side, with the conditions for matching a row."""
    found = []
    for other in others:
        inner = other.with_literals(outer=row)
        for name in names:  # of USING or NATURAL
            column = exp.column(name, quoted=True)
            test = sql_equality(
                translate_expression(column, row, builder),
                translate_expression(column, inner, builder),
                builder,
            )
            inner.body.append(
                ir.Condition(test or ir.Const(False), builder.places.node_span(join.this))
            )
        on = join.args.get("on")
        found += [inner] if on is None else frames_with_truth_value(on, inner, builder)
    return [replace(frame, outer=row.outer) for frame in found]


def _unmatched_row_frame(
    row: FromScope,
    partners: list[FromScope],
    joined_scope: FromScope,
    node: exp.Expr,
    kind: str,
    builder: RuleBuilder,
) -> FromScope:
    """Return the frame of an outer join's row that has no partner.

    `joined_scope` has all columns and identities of a joined row.
    """
    matches = [(partner.body, ()) for partner in partners]
    name, compared = builder.add_helper_collection(builder.helper_name("match"), matches, (), row)
    what = f"{kind} JOIN removes a row without a partner when the partner arrives"
    what += f" in {node.alias_or_name}" if kind in ("LEFT", "ANTI") else ""
    builder.clauses[name] = BlamedClause("outer join", what, builder.places.node_span(node, kind))
    alone = row.with_literals(ir.Atom(name, compared, negated=True))
    if kind == "ANTI":
        return alone
    using = {name for _, name in joined_scope.merged}
    own = {name: value for (_, name), value in row.columns.items() if name in using}
    columns = {
        slot: row.columns.get(slot) or own.get(slot[1]) or SqlValue(NULL, value.type, True)
        for slot, value in joined_scope.columns.items()
    }
    ids = tuple(expr if expr in row.ids else NULL for expr in joined_scope.ids)
    return replace(alone, columns=columns, ids=ids, merged=joined_scope.merged)
