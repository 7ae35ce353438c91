"""Translates FROM: tables, subqueries, functions and joins."""

from __future__ import annotations

from dataclasses import replace

from sqlglot import exp

from bloomish import ir
from bloomish.readers.sql.builder import Builder
from bloomish.readers.sql.clauses import Clause
from bloomish.readers.sql.conditions import MOST_FRAMES, equal, holds
from bloomish.readers.sql.model import NULL, OTHERS, Frame, Row, Slot, SqlRelation, Value, is_larger
from bloomish.readers.sql.opaque import picked
from bloomish.readers.sql.script import identifier, plain_name
from bloomish.readers.sql.streaming import WINDOWS
from bloomish.readers.sql.values import value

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


def known_clauses(node: exp.Expr, builder: Builder) -> None:
    """Report a clause of a query that the reader does not know."""
    known = _KNOWN.get(type(node), " ".join(node.args)).split()
    for name, found in node.args.items():
        if found and name not in known:
            words = name.strip("_").upper()
            builder.gap(node, f"{words} of {node.key.upper()} is not supported")


def from_clause(select: exp.Select, outer: Frame | None, builder: Builder) -> list[Frame]:
    """Translate FROM and its joins into frames, one for each alternative source of rows."""
    frames = [Frame(outer=outer)]
    from_ = select.args.get("from_")
    for node in (*([from_.this] if from_ else ()), *(select.args.get("laterals") or ())):
        frames = _join(frames, node, exp.Join(), builder)
    for join in select.args.get("joins") or ():
        frames = _join(frames, join.this, join, builder)
    if len({alias for alias, _ in frames[0].columns}) == 1:  # messages need no alias
        for frame in frames:
            for (_, name), found in frame.columns.items():
                if builder.label(found.expr):
                    builder.labels[found.expr] = name
    return frames


def source(node: exp.Expr, left: Frame, builder: Builder) -> list[Frame]:
    """Translate one item of FROM into frames, one for each alternative source of rows.

    A LATERAL item sees the frame `left`.
    """
    if isinstance(node, exp.Final):
        builder.gap(node, "FINAL is not supported")
        node = node.this
    alias = node.alias.lower()
    names = [alias_name.lower() for alias_name in node.alias_column_names]
    if isinstance(node, exp.Subquery) and isinstance(node.this, exp.Table | exp.Subquery):
        frames = source(node.this, left, builder)  # only brackets
        if alias:
            for frame in frames:
                frame.columns = {(alias, name): cell for (_, name), cell in frame.columns.items()}
    else:
        frames = _rows(node, alias, names, left, builder)
    for join in node.args.get("joins") or ():
        frames = _join(frames, join.this, join, builder)
    return frames


def _rows(
    node: exp.Expr, alias: str, names: list[str], left: Frame, builder: Builder
) -> list[Frame]:
    """Translate a table, a subquery or a table function into frames."""
    known_clauses(node, builder)
    outer = left.outer
    match node:
        case exp.Table() if isinstance(node.this, exp.Identifier):
            name = plain_name(node)
            relation = builder.table(name, node)
            alias = alias or name
        case exp.MatchRecognize():
            builder.judged_only(node, "MATCH_RECOGNIZE")
            relation = builder.query(_as_window(node), outer, builder)
        case exp.Subquery() | exp.Query():
            relation = builder.query(node, outer, builder)
        case exp.Values():
            relation = builder.stored(stated(node, left, builder), builder.part("values"))
        case exp.Lateral() if isinstance(node.this, exp.Subquery):
            builder.judged_only(node, "LATERAL")
            relation = builder.query(node.this, left, builder)
            outer = left
        case _:
            relation = _function(node, left, builder)
            outer = left
    # The relation's columns are unknown, and one value, `OTHERS`, stands for its whole row. Give
    # that value to each column that the alias names.
    if names and relation.names == (OTHERS,):
        rows = tuple(replace(row, values=row.values * (len(names) + 1)) for row in relation.rows)
        relation = SqlRelation((*names, OTHERS), rows)
    relation = relation.named(names)
    long = sum(len(row.body) for row in relation.rows) > MOST_LITERALS
    long |= any(is_larger(cell.expr, MOST_PARTS) for row in relation.rows for cell in row.values)
    if relation.distinct or long or len(relation.rows) > MOST_FRAMES:
        relation = builder.stored(relation, builder.part(f"{alias or 'part'}"), outer)
    frames = builder.read(relation, alias or f"#{len(left.columns)}", outer)
    for name, (kind, what) in _VERSIONS.items():
        if (other := node.args.get(name)) is not None:
            word = what.split(" ")[0]
            builder.judged_only(other, word, word)
            clause = Clause(kind, what, builder.places.of(other, word))
            frames = picked(frames, {}, clause, builder, ties=False)
    return frames


def stated(node: exp.Values, left: Frame, builder: Builder) -> SqlRelation:
    """Return the rows of VALUES."""
    rows: list[Row] = []
    for number, item in enumerate(node.expressions):
        parts = item.expressions if isinstance(item, exp.Tuple) else [item]
        values = tuple(value(part, left, builder) for part in parts)
        if rows and len(values) != len(rows[0].values):
            fix = "give each row as many values as the first"
            raise builder.error(item, "the rows of VALUES differ in length", fix)
        rows.append(Row((), values, (ir.Const(number),)))
    return SqlRelation(tuple(f"col{place}" for place in range(len(rows[0].values))), tuple(rows))


def _function(node: exp.Expr, left: Frame, builder: Builder) -> SqlRelation:
    """Return the rows of a table function.

    They come from a table in its arguments, or are made from the current row.
    """
    builder.judged_only(node, "{} in FROM")
    call = node.find(exp.Anonymous)
    inner = next(
        (table for table in node.find_all(exp.Table) if isinstance(table.this, exp.Identifier)),
        None,
    )
    if inner is None and call is not None and call.name.lower() in WINDOWS and call.expressions:
        inner = exp.to_table(call.expressions[0].sql())
    if inner is not None and inner is not node:  # TUMBLE or another function of streaming SQL
        relation = builder.table(plain_name(inner), inner)
        rows = [replace(row, values=(*row.values, row.values[0])) for row in relation.rows]
        return SqlRelation((*relation.names, OTHERS), tuple(rows))
    if isinstance(node, exp.Table):
        node = node.this or node
    reads = node.key.startswith("read") or node.name.lower().startswith("read_")
    if reads or (not left.columns and left.outer is None and node.find(exp.Column)):
        name = "" if reads else node.name  # a file, or a macro that makes a table of tables
        return builder.table(name or node.sql(), node)
    made = exp.Array(
        expressions=[
            expr.copy() for expr in node.iter_expressions() if not isinstance(expr, exp.TableAlias)
        ]
    )
    return SqlRelation((OTHERS,), (Row((), (value(made, left, builder),)),))


def _as_window(node: exp.MatchRecognize) -> exp.Select:
    """Model MATCH_RECOGNIZE for the analysis as a window function over the ordered rows."""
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


def _merged(left: Frame, right: Frame, hidden: frozenset[Slot] = frozenset()) -> Frame:
    return left.also(
        *right.body, columns=left.columns | right.columns, ids=(*left.ids, *right.ids),
        merged=left.merged | right.merged | hidden,
    )  # fmt: skip


def _join(lefts: list[Frame], node: exp.Expr, join: exp.Join, builder: Builder) -> list[Frame]:
    """Join the frames `lefts` with the source `node`, and return the joined frames."""
    side, kind, method = (join.text(part).upper() for part in ("side", "kind", "method"))
    side = "" if kind in ("SEMI", "ANTI") else side
    side = "LEFT" if node.args.get("cross_apply") is False else side  # OUTER APPLY
    if method not in ("", "NATURAL", "ASOF"):
        builder.gap(node, f"{method} JOIN is not supported")
    known_clauses(join, builder)
    if isinstance(node, exp.Lateral | exp.Unnest):  # it reads the row of the items to its left
        lefts = [builder.one_frame(lefts, "joined")]
    rights = source(node, lefts[0], builder)
    names = [identifier(column) for column in join.args.get("using") or ()]
    if method == "NATURAL":
        here = {name for _, name in rights[0].columns} - {OTHERS}
        own = (slot for slot in lefts[0].columns if slot not in lefts[0].merged)
        names = [name for _, name in own if name in here]
    hidden = frozenset(slot for slot in rights[0].columns if slot[1] in names)
    frames: list[Frame] = []
    for left in lefts:
        partners = _partners(left, rights, names, join, builder)
        if kind == "SEMI":
            matches = [(partner.body, ()) for partner in partners]
            name, compared = builder.helper(builder.part("match"), matches, (), left)
            frames.append(left.also(ir.Atom(name, compared)))
        elif kind != "ANTI":
            frames += [_merged(left, partner, hidden) for partner in partners]
        if kind == "ANTI" or side in ("LEFT", "FULL"):
            whole = _merged(left, rights[0], hidden)
            frames.append(_alone(left, partners, whole, node, side or kind, builder))
    if side in ("RIGHT", "FULL"):
        for right in rights:
            partners = _partners(right, lefts, names, join, builder)
            whole = _merged(lefts[0], right, hidden)
            frames.append(_alone(right, partners, whole, node, side, builder))
    if method == "ASOF":
        builder.judged_only(node, "ASOF JOIN", "ASOF")
        columns = [*join.args["on"].find_all(exp.Column)] if join.args.get("on") else []
        order = {column.sql(): column for column in (*columns, *map(exp.column, names))}
        span = builder.places.of(node, "ASOF")
        nearest = Clause("top-n", "ASOF JOIN replaces a partner when a nearer one arrives", span)
        frames = picked(frames, order, nearest, builder)
    if len(frames) > MOST_FRAMES:
        return [builder.one_frame(frames, "joined")]
    return frames or [_merged(lefts[0], rights[0]).also(ir.Condition(ir.Const(False)))]


def _partners(
    row: Frame, others: list[Frame], names: list[str], join: exp.Join, builder: Builder
) -> list[Frame]:
    """Return the frames of a join's other side, with the conditions for matching a row."""
    found = []
    for other in others:
        inner = other.also(outer=row)
        for name in names:  # of USING or NATURAL
            column = exp.column(name, quoted=True)
            test = equal(value(column, row, builder), value(column, inner, builder), builder)
            inner.body.append(ir.Condition(test or ir.Const(False), builder.places.of(join.this)))
        on = join.args.get("on")
        found += [inner] if on is None else holds(on, inner, builder)
    return [replace(frame, outer=row.outer) for frame in found]


def _alone(
    row: Frame, partners: list[Frame], whole: Frame, node: exp.Expr, kind: str, builder: Builder
) -> Frame:
    """Return the frame of an outer join's row that has no partner.

    `whole` has all columns and identities of a joined row.
    """
    matches = [(partner.body, ()) for partner in partners]
    name, compared = builder.helper(builder.part("match"), matches, (), row)
    what = f"{kind} JOIN removes a row without a partner when the partner arrives"
    what += f" in {node.alias_or_name}" if kind in ("LEFT", "ANTI") else ""
    builder.clauses[name] = Clause("outer join", what, builder.places.of(node, kind))
    alone = row.also(ir.Atom(name, compared, negated=True))
    if kind == "ANTI":
        return alone
    using = {name for _, name in whole.merged}
    own = {name: value for (_, name), value in row.columns.items() if name in using}
    columns = {
        slot: row.columns.get(slot) or own.get(slot[1]) or Value(NULL, value.type, True)
        for slot, value in whole.columns.items()
    }
    ids = tuple(expr if expr in row.ids else NULL for expr in whole.ids)
    return replace(alone, columns=columns, ids=ids, merged=whole.merged)
