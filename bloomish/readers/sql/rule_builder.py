"""Collects the collections and rules that a SQL text becomes."""

import keyword
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce

from sqlglot import exp

from bloomish import ir
from bloomish.ir import expression_rewriting
from bloomish.ir.errors import ProgramError
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import child_expressions, variables_of, walk_expressions
from bloomish.readers.generated_names import unique_name
from bloomish.readers.source_positions import sql_refusal as refusal
from bloomish.readers.sql.clause_effects import (
    BlamedClause,
    OrderedChoice,
    determination_test,
    truncated_sql,
)
from bloomish.readers.sql.clause_positions import TokenizedSql
from bloomish.readers.sql.query_model import (
    NULL,
    OTHERS,
    Body,
    FromScope,
    QueryBranch,
    SqlRelation,
    SqlValue,
    variables_in,
)
from bloomish.readers.sql.rule_simplification import simplify_rule
from bloomish.readers.sql.script_statements import SqlStatement

ROWID = "rowid"
"""An extra last column for a collection that would otherwise lose duplicate rows."""
Columns = Sequence[tuple[str, ir.PlainName]]


@dataclass
class RuleBuilder:
    """The program so far.

    If `exact` is true, the rules must compute the same rows as SQL, and a clause that cannot be
    translated exactly is an error. Otherwise the rules are only analysed, and never run. Such a
    clause is then modelled as an aggregate over every row that it reads.
    """

    places: TokenizedSql
    exact: bool
    query: Callable[[exp.Expr, FromScope | None, RuleBuilder], SqlRelation]
    find: Callable[[str, exp.Expr, RuleBuilder], SqlRelation]
    """Returns a table or view by its name."""
    collections: list[ir.Collection] = field(default_factory=list)
    rules: list[ir.Rule] = field(default_factory=list)
    facts: list[ir.Facts] = field(default_factory=list)
    ctes: dict[str, SqlRelation] = field(default_factory=dict)
    taken: set[str] = field(default_factory=set)
    keys: dict[str, list[tuple[int, ...]]] = field(default_factory=dict)
    """Maps each collection to its keys, each as the indices of its columns."""
    clauses: dict[str, BlamedClause] = field(default_factory=dict)
    """Maps a helper collection to the SQL clause that it was made for."""
    choices: dict[str, OrderedChoice] = field(default_factory=dict)
    notes: dict[str, tuple[BlamedClause, ...]] = field(default_factory=dict)
    """Maps each rule to its clauses whose result depends on chance or on a clock."""
    gaps: list[BlamedClause] = field(default_factory=list)
    functions: dict[str, None] = field(default_factory=dict)
    """Functions that nothing is known about."""
    lookups: set[str] = field(default_factory=set)
    """The collections in which each lookup finds exactly one row.  So an atom on such a collection
    can be dropped unless its last column is used."""
    beliefs: set[str] = field(default_factory=set)
    """The names of helper atoms that only assert that some values identify a row.  They are removed
    from the final rules."""
    partitions: dict[str, int] = field(default_factory=dict)
    """Maps the collection of a window to the number of leading columns that name its partition."""
    rules_of: dict[str, list[ir.Rule]] = field(default_factory=dict)
    labels: dict[ir.HeadArg, str] = field(default_factory=dict)
    """Maps each variable or computed column to its name in SQL."""
    view: str = "query"
    span: ir.Span = field(default_factory=ir.Span)
    _ordinals: Counter[str] = field(default_factory=Counter)
    _volatile: dict[ir.HeadArg, BlamedClause] = field(default_factory=dict)

    def for_statement(self, statement: SqlStatement, name: str) -> RuleBuilder:
        """Return a builder for one statement, which adds to the same program."""
        places = statement.places
        span = statement.span
        return replace(self, places=places, span=span, view=self.name(name), ctes={}, gaps=[])

    def resolve_table(self, name: str, node: exp.Expr) -> SqlRelation:
        """Return the relation that a name in FROM refers to: a WITH query, a table or a view."""
        return self.ctes.get(name) or self.find(name, node, self)

    # ---------------------------------------------------------------- refusals

    def error_at_node(self, node: exp.Expr, what: str, fix: str = "", *words: str) -> ProgramError:
        """Return an error at a node, or at the nearest of some keywords before it."""
        return refusal(self.places.node_span(node, *words), what, fix)

    def reject_if_exact(self, node: exp.Expr, what: str, *words: str) -> None:
        """Raise an error if the rules must be `exact`, because this clause cannot be translated.

        In `what`, {} stands for the text of the clause.
        """
        if self.exact:
            what = f"{what.format(truncated_sql(node))} cannot be translated into rules"
            fix = "use simpler clauses; `bloomish check` judges all of SQL"
            raise self.error_at_node(node, what, fix, *words)

    def record_unsupported_clause(self, node: exp.Expr, what: str, *words: str) -> None:
        """Record a clause that can be neither translated nor analysed."""
        if self.exact:
            raise self.error_at_node(node, what, "", *words)
        gap = BlamedClause("not analysed", what, self.places.node_span(node, *words))
        self.gaps += [gap] if gap not in self.gaps else []

    # ------------------------------------------------------------------- names

    def name(self, wanted: str) -> str:
        """Return a collection name that is an identifier, and that nothing else has."""
        stem = _to_identifier(wanted)
        number = self._ordinals[f"name {stem}"] = self._ordinals[f"name {stem}"] + 1
        # After 100 equal names, start from the number, to avoid a long search for a free name.
        return unique_name(f"{stem}_{number}" if number > 100 else stem, self.taken)

    def helper_name(self, what: str) -> str:
        """Return a name for a helper of the current view."""
        return self.name(f"{self.view}_{what}")

    def fresh_variable(self, wanted: str, label: str = "") -> ir.Var:
        """Return a variable that no other literal has. `label` is the column that it stands for."""
        stem = _to_identifier(wanted).lower()
        self._ordinals[stem] += 1
        number = self._ordinals[stem]
        name = stem if number == 1 else f"{stem}_{number}"
        if ir.Var(name) in self.labels:
            return self.fresh_variable(f"{stem}_", label)
        self.labels[ir.Var(name)] = label or wanted
        return ir.Var(name)

    # ------------------------------------------------------------------- rules

    def declare_collection(
        self, name: str, columns: Columns, kind: ir.Kind = "scratch", key: Sequence[str] = (),
        nullable: Mapping[str, ir.Plain] | None = None,
    ) -> str:  # fmt: skip
        """Add a collection, and return its name. `nullable` has types of columns with NULL."""
        taken: set[str] = set()
        made = [
            ir.Column(
                unique_name(_to_identifier(column), taken), ir.Plain(type_), column in key,
                nullable=(nullable or {}).get(column),
            )
            for column, type_ in columns
        ]  # fmt: skip
        self.collections.append(ir.Collection(name, kind, tuple(made), span=self.span))
        return name

    def add_rule(
        self, head: str, args: Iterable[ir.HeadArg], body: Iterable[ir.Literal],
        op: ir.Operator = "<=",
    ) -> None:  # fmt: skip
        """Add a rule in a short form, unless it can never derive anything."""
        args = tuple(args)
        body = tuple(body)
        real = tuple(
            literal for literal in body if getattr(literal, "collection", "") not in self.beliefs
        )
        short = simplify_rule(args, real, self.lookups)
        if short is None:
            return
        self._ordinals[f"rule {head}"] += 1
        name = f"{head}_{self._ordinals[f'rule {head}']}"
        used = {literal.collection for literal in short[1] if isinstance(literal, ir.Atom)}
        notes = [self._describe_tie(number, args, body, used) for number in range(len(body))]
        args, body = short
        notes += [
            self._volatile.get(part) for node in (*args, *body) for part in walk_expressions(node)
        ]
        self.notes[name] = tuple(dict.fromkeys(note for note in notes if note))
        if self.exact and not any(map(is_positive, body)):
            body = (ir.Atom(self._single_row_collection(), (ir.Const(1),)), *body)
        self.rules.append(ir.Rule(name, head, args, op, body, "sql", self.span))
        self.rules_of.setdefault(head, []).append(self.rules[-1])

    def with_key(self, relation: SqlRelation, key: Sequence[str]) -> SqlRelation:
        """Return a relation that asserts that `key` identifies its rows.

        The relation is unchanged if it lacks these columns.
        """
        name = f"key {len(self.beliefs)}"
        self.beliefs.add(name)
        self.lookups.add(name)
        self.keys[name] = [tuple(range(len(key)))]
        rows = []
        for row in relation.rows:
            columns = relation.columns(row, key)
            atom = ir.Atom(
                name, (*columns, ir.TupleExpr(tuple(value.expr for value in row.values)))
            )
            rows.append(replace(row, body=(*row.body, atom)) if len(columns) == len(key) else row)
        return replace(relation, rows=tuple(rows), keys=(*relation.keys, tuple(key)))

    def volatile_expression(self, reason: BlamedClause) -> ir.Expr:
        """Return an expression whose value differs on each evaluation."""
        found = ir.Call("sql_volatile", (ir.Const(len(self._volatile)),))
        self._volatile[found] = reason
        return found

    def _single_row_collection(self) -> str:
        """Return a const collection with one row, for rules that read nothing."""
        for facts in self.facts:
            if facts.collection.startswith("sql_one"):
                return facts.collection
        name = self.declare_collection(self.name("sql_one"), [("one", "int")], "const")
        self.facts.append(ir.Facts(name, ((1,),)))
        return name

    # -------------------------------------------------------------------- ties

    def _describe_tie(
        self, number: int, args: tuple[ir.HeadArg, ...], body: Body, used: set[str]
    ) -> BlamedClause | None:
        """If the literal `body[number]` picks rows by an order with ties, describe the tie."""
        atom = body[number]
        choice = self.choices.get(atom.collection) if isinstance(atom, ir.Atom) else None
        if choice is None or not isinstance(atom, ir.Atom) or atom.collection not in used:
            return None
        needed: list[ir.HeadArg] = [*atom.args[choice.order : choice.order + choice.arguments]]
        if choice.by_row:
            needed += args
            for literal in body[number + 1 :]:
                if not isinstance(literal, ir.Atom) or literal.collection not in self.lookups:
                    needed += child_expressions(literal)
        given = [*atom.args[: choice.order], atom.args[-1]]
        picked = variables_of(atom.args[-2])
        before = body[:number]
        left = [
            expr
            for expr in self._undetermined_columns(given, needed, before)
            if variables_of(expr) & picked
        ]
        return (
            choice.tie_clause(self.missing_tiebreak_columns(given, left, before)) if left else None
        )

    def _undetermined_columns(
        self, given: Iterable[ir.HeadArg], needed: Iterable[ir.HeadArg], body: Body
    ) -> list[ir.Expr]:
        """Return the columns that the expressions `needed` use, unless `given` determines them."""
        covers = determination_test(given, body, self.keys)
        found = []
        pending = [*needed]
        while pending:
            arg = pending.pop(0)
            if not covers(arg):
                inner = () if self.column_label(arg) else child_expressions(arg)
                pending = [*inner, *pending]
                found += [] if inner or isinstance(arg, ir.Aggregate) else [arg]
        return found

    def record_ties(self, head: str, ties: Iterable[BlamedClause]) -> None:
        """Record `ties`, the choices that are left to chance, for all rules of a collection."""
        for rule in self.rules_of.get(head, ()):
            self.notes[rule.name] += tuple(dict.fromkeys(ties))

    def missing_tiebreak_columns(
        self, given: Sequence[ir.HeadArg], needed: list[ir.Expr], body: Body
    ) -> list[str]:
        """Return the names of the columns to add to the order `given` so that it has no ties.

        The result is empty if these columns cannot be named.
        """
        added: list[ir.Expr] = []
        for atom in body:
            keys = self.keys.get(atom.collection, ()) if isinstance(atom, ir.Atom) else ()
            if isinstance(atom, ir.Atom) and keys:
                if self._undetermined_columns([*given, *added], atom.args, body):
                    chosen = [atom.args[place] for place in keys[0]]
                    added += self._undetermined_columns([*given, *added], chosen, body)
        left = self._undetermined_columns([*given, *added], needed, body)
        return self.sql_column_names(needed if left else added)

    def column_label(self, expr: ir.HeadArg) -> str:
        """Return the column that an expression stands for, or "" if it is none."""
        match expr:
            case ir.Call("sql_column", (ir.Const(str(name)), _)) if expr not in self.labels:
                return name
        return self.labels.get(expr, "")

    def sql_column_names(self, exprs: Iterable[ir.Expr]) -> list[str]:
        """Return the SQL column names of `exprs`, for a message.

        Return [] if one of them is no column, or if there are more than three.
        """
        labels = list(dict.fromkeys(map(self.column_label, exprs)))
        return labels if "" not in labels and len(labels) < 4 else []

    # ----------------------------------------------------------------- helpers

    def add_helper_collection(
        self,
        name: str,
        rows: Sequence[tuple[Iterable[ir.Literal], Sequence[ir.HeadArg]]],
        columns: Columns,
        outer: FromScope | None = None,
        kind: ir.Kind = "scratch",
    ) -> tuple[str, tuple[ir.Expr, ...]]:
        """Add a collection with the rows of a query.

        Return its name, and the outer values by which a reader selects its rows.

        A subquery with `x = outer.y` gets a first column x, which the reader compares with y. If it
        uses the outer row in any other way, it joins that row.
        """
        around = outer.literals_in_scope() if outer else ()
        mine = variables_in(around)
        found = [(*_split_correlated_equations(tuple(body), mine), head) for body, head in rows]
        selected = {tuple(theirs for theirs, _ in pairs) for pairs, _, _ in found}
        if len(selected) > 1 or any(variables_in((*rest, *head)) & mine for _, rest, head in found):
            used = mine & variables_in(part for body, head in rows for part in (*body, *head))
            row = tuple(ir.Var(name) for name in sorted(used))
            found = [
                ([(variable, variable) for variable in row], (*around, *body), head)
                for body, head in rows
            ]
            selected = {row}
        if not columns and selected in (set(), {()}):  # a collection needs a column
            holds = ir.Const(True)
            found = [([(holds, holds)], rest, head) for _, rest, head in found]
            selected = {(holds,)}
        (compared,) = selected or {()}
        self.declare_collection(
            name,
            [*((f"k{position + 1}", "Any") for position in range(len(compared))), *columns],
            kind,
        )
        for pairs, rest, head in found:
            self.add_rule(name, (*(own for _, own in pairs), *head), rest)
        return name, compared

    def materialize(
        self,
        relation: SqlRelation,
        name: str,
        outer: FromScope | None = None,
        kind: ir.Kind = "scratch",
    ) -> SqlRelation:
        """Store the rows of a relation in a new collection, and return a relation that reads it."""
        cells = zip(*(row.values for row in relation.rows), strict=True)
        values = tuple(map(self._variable_of_common_type, relation.names, cells))
        columns = [
            (column_name, value.column_type)
            for column_name, value in zip(relation.names, values, strict=True)
        ]
        ids: tuple[ir.Expr, ...] = ()
        if self.exact and not relation.distinct and any(row.ids for row in relation.rows):
            columns = [*columns, (ROWID, "Any")]
            ids = (self.fresh_variable(ROWID),)
        rows = []
        for row in relation.rows:
            head = [
                self.widen_to_type(value, column_value.type)
                for value, column_value in zip(row.values, values, strict=True)
            ]
            rows.append((row.body, [*head, *([ir.TupleExpr(row.ids)] if ids else ())]))
        _, compared = self.add_helper_collection(name, rows, columns, outer, kind)
        if len(rows) == 1:
            self.keys[name] = self._row_keys(relation.rows[0], len(compared))
        variables = tuple(value.expr for value in values)
        atom = ir.Atom(name, (*compared, *variables, *ids))
        found = SqlRelation(relation.names, (QueryBranch((atom,), values, ids or variables),))
        return reduce(self.with_key, relation.keys, found)

    def _variable_of_common_type(self, name: str, values: Sequence[SqlValue]) -> SqlValue:
        """Return a variable whose type can hold each of `values`."""
        types = {value.type for value in values if value.expr != NULL}
        type_: ir.PlainName = "float" if types == {"int", "float"} else "Any"
        null = any(value.null for value in values)
        return SqlValue(self.fresh_variable(name), types.pop() if len(types) == 1 else type_, null)

    def widen_to_type(self, value: SqlValue, type_: ir.PlainName) -> ir.Expr:
        """Return `value` for a column of `type_`. As in SQL, an int becomes a float if needed."""
        if not self.exact or (value.type, type_) != ("int", "float"):
            return value.expr
        if isinstance(value.expr, ir.Const):
            return ir.Const(float(value.expr.value))  # type: ignore[arg-type]  # it is an int
        return ir.Call("sql_value", (ir.Const("$1 * 1e0"), ir.TupleExpr((value.expr,))))

    def _row_keys(self, row: QueryBranch, offset: int) -> list[tuple[int, ...]]:
        """Return the keys of a row: the keys of its sources that determine all of its values."""
        shown = [value.expr for value in row.values]
        found = []
        for atom in row.body:
            if not isinstance(atom, ir.Atom):
                continue
            for key in self.keys.get(atom.collection, ()):
                chosen = [atom.args[place] for place in key]
                if all(expr in shown for expr in chosen):
                    if all(map(determination_test(chosen, row.body, self.keys), shown)):
                        found.append(tuple(offset + shown.index(expr) for expr in chosen))
        return found

    def read(self, relation: SqlRelation, alias: str, outer: FromScope | None) -> list[FromScope]:
        """Return a frame for each `QueryBranch` of a relation, with fresh variables."""
        frames = []
        around = variables_in(outer.literals_in_scope()) if outer else frozenset()
        for row in relation.rows:
            new: dict[str, ir.Var] = {}
            for expr in (*row.body, *(value.expr for value in row.values), *row.ids):
                for name in sorted(variables_of(expr) - around - new.keys()):
                    new[name] = self.fresh_variable(self.labels.get(ir.Var(name), name))

            def rename_variable(expr: ir.Expr, new: dict[str, ir.Var] = new) -> ir.Expr | None:
                return new.get(expr.name) if isinstance(expr, ir.Var) else None

            columns = {}
            for name, value in zip(relation.names, row.values, strict=True):
                expr = expression_rewriting.transform_expr(value.expr, rename_variable)
                columns[alias, name] = replace(value, expr=expr)
                if not isinstance(expr, ir.Const):
                    label = f"{alias}.{name}" if alias.strip("#0123456789") else name
                    self.labels[expr] = "" if name == OTHERS else label
            body = [
                expression_rewriting.transform_literal(literal, rename_variable)
                for literal in row.body
            ]
            ids = tuple(
                expression_rewriting.transform_expr(row_id, rename_variable) for row_id in row.ids
            )
            frames.append(FromScope(body, columns, ids, outer))
        return frames

    def merge_frames(self, frames: Sequence[FromScope], what: str) -> FromScope:
        """Merge several frames into one, which reads their rows from a new helper collection."""
        first = frames[0]
        if len(frames) == 1:
            return first
        names = (*(name for _, name in first.columns), *("known" for _ in first.known))
        rows = [
            QueryBranch((*frame.body,), (*frame.columns.values(), *frame.known.values()), frame.ids)
            for frame in frames
        ]
        (row,) = self.materialize(
            SqlRelation(names, (*rows,)), self.helper_name(what), first.outer
        ).rows
        columns = dict(zip(first.columns, row.values, strict=False))
        known = dict(zip(first.known, row.values[len(columns) :], strict=True))
        return first.with_literals(body=[*row.body], columns=columns, known=known, ids=row.ids)


def _to_identifier(wanted: str) -> str:
    letters = (character if f"_{character}".isidentifier() else "_" for character in wanted)
    stem = "".join(letters).strip("_") or "x"
    if not stem.isidentifier():
        return f"t{stem}"
    return f"{stem}_" if keyword.iskeyword(stem) or stem in ("ir", "mro") else stem


def _split_correlated_equations(
    body: Body, outer: frozenset[str]
) -> tuple[list[tuple[ir.Expr, ir.Expr]], Body]:
    """Separate the equations between an outer and an inner value from the other literals."""
    pairs: list[tuple[ir.Expr, ir.Expr]] = []
    rest: list[ir.Literal] = []
    for literal in body:
        sides: tuple[ir.Expr, ...] = ()
        if isinstance(literal, ir.Condition) and isinstance(literal.test, ir.Binary):
            sides = child_expressions(literal.test) if literal.test.op == "==" else ()
        theirs = [expr for expr in sides if variables_of(expr) and variables_of(expr) <= outer]
        own = [expr for expr in sides if not variables_of(expr) & outer]
        if theirs and own:
            pairs.append((theirs[0], own[0]))
        else:
            rest.append(literal)
    return pairs, tuple(rest)
