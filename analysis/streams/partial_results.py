"""Lets windows keep partial results instead of the rows of a table with `assume("unread", ...)`.

    total(page, time // 60, count()) <= clicks(_, page, time)

gets these collections, under the path that reclaims `clicks`:

    rows(time // 60, page, count(), min_(time)) <= clicks(_, page, time)
    ripe        the same, but only of the rows that may join the partial results
    merged      `ripe`, combined with the `partial` results that have the same keys
    partial     a durable table, which takes `merged` in the tick that deletes these rows
    summary     `rows` beside `partial`

The waiting rule then reads `summary`, and sums the counts.  Each row is in `rows` or in `partial`,
so no result depends on when a row joins.  For the words, see `partial_result_forms.py`.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import replace_rules, role_of
from bloomish.analysis.coordination.editing.template_instantiation import unused_variables
from bloomish.analysis.streams.partial_result_forms import (
    KeepsRows,
    PartialForm,
    find_partial_form,
    measure_for,
)
from bloomish.analysis.streams.stream_graph import CollectionName
from bloomish.analysis.streams.wait_insertion import (
    BOOL,
    INT,
    WILD,
    YES,
    WaitInserter,
    column_variables,
    make_atom,
    make_comparison,
)
from bloomish.analysis.streams.window_analysis import ColumnRef, WindowAnalysis, WindowedRule
from bloomish.ir.inserted_waits import (
    ALL_ROWS,
    MERGING,
    STATED,
    is_inserted,
    outermost_path,
    reclaim_module_path,
)
from bloomish.ir.walk import atoms_of

NO = ir.Const(False)
MOST_GROUPS = 250_000
"""While `rows` is larger than this, no row joins.  The tick could exceed the limit of its size."""
DeriveBound = Callable[[str, ColumnRef], None]
"""Fills a scratch with the least value that a column may still get."""


def insert_partial_results(
    splice: WaitInserter,
    survey: WindowAnalysis,
    waits: Sequence[WindowedRule],
    derive_bound: DeriveBound,
) -> dict[CollectionName, str]:
    """Add partial results to the waits.  Map each unread table to why it keeps rows, or ""."""
    outcomes = {
        CollectionName(role, name): ""
        for role, program in splice.flow.programs.items()
        for intent in program.intents
        if intent.kind == "unread"
        for name in intent.collections
    }
    reclaimed = survey.reclaimable_tables(waits) if outcomes else {}
    for table in outcomes:
        try:
            if table not in reclaimed:
                raise KeepsRows("not only windows that close read it")
            form = find_partial_form(survey, table, reclaimed[table])
            builder = _PartialResultBuilder(splice, table, form)
            builder.redirect_readers()
            builder.add_merging(derive_bound)
        except KeepsRows as why:
            outcomes[table] = str(why)
    return outcomes


def _combined(measure: ir.Aggregate, part: ir.Expr) -> ir.Aggregate:
    """Return the aggregate that makes a measure of some rows from the measures of their parts."""
    return ir.Aggregate("sum" if measure.kind.counts else measure.name, part)


class _PartialResultBuilder:
    def __init__(self, splice: WaitInserter, table: CollectionName, form: PartialForm) -> None:
        self._splice = splice
        self._role = table.role
        self._table = splice.flow.declared[table]
        self._form = form
        self._path = reclaim_module_path(table.name)
        self._values: list[ir.HeadArg] = [*form.keys, *form.measures]
        self._keys = [ir.Var(f"key_{number + 1}") for number in range(len(form.keys))]
        self._parts = [ir.Var(f"part_{number + 1}") for number in range(len(form.measures))]
        self._row = [*self._keys, *self._parts]
        types = (*form.keys.values(), *form.measures.values())
        self._columns = tuple(map(ir.Column, (cell.name for cell in self._row), types))
        self._partial = f"{self._path}.partial"
        self._summary = f"{self._path}.summary"

    def _add(
        self, head: str, args: Sequence[ir.HeadArg], *body: ir.Literal, op: ir.Operator = "<="
    ) -> None:
        self._splice.add_rule(self._role, head, args, *body, op=op)

    def _scratch(self, word: str, *first: ir.Column) -> str:
        self._splice.scratch(self._role, name := f"{self._path}.{word}", *first, *self._columns)
        return name

    def _union(self, word: str, new: Sequence[ir.Atom], *condition: ir.Atom) -> str:
        """Return a view with new and stored partial results.  A column keeps equal ones apart."""
        name = self._scratch(word, ir.Column("is_stored", BOOL))
        self._add(name, [NO, *self._row], *new)
        self._add(name, [YES, *self._row], *condition, make_atom(self._partial, *self._row))
        return name

    def _has_room(self, rows: str) -> ir.Atom:
        """Return a literal that holds while a view has at most `MOST_GROUPS` rows."""
        groups, crowded, number = f"{self._path}.groups", f"{self._path}.crowded", ir.Var("number")
        self._splice.scratch(self._role, groups, ir.Column("number", INT))
        self._splice.scratch(self._role, crowded, ir.Column("yes", BOOL))
        self._add(groups, [ir.Aggregate("count")], make_atom(rows, *self._row))
        is_more = make_comparison(number, ">", ir.Const(MOST_GROUPS))
        self._add(crowded, [YES], make_atom(groups, number), is_more)
        return make_atom(crowded, WILD, negated=True)

    def add_merging(self, derive_bound: DeriveBound) -> None:
        """Move the rows that may join into the partial results.

        The three rules that write compute nothing, and all need `merged`.  So a node can suspend
        them only together.
        """
        splice = self._splice
        row = column_variables(self._table)
        stored = make_atom(self._table.name, *row)
        splice.declare(self._role, ir.Collection(self._partial, "table", self._columns, True))
        ripe = rows = self._scratch(ALL_ROWS)
        self._add(rows, self._values, stored)
        self._union("summary", [make_atom(rows, *self._row)])
        has_room = self._has_room(rows)
        is_ripe: list[ir.Literal] = []
        if column := self._form.ripens_by:
            bound, time = f"{self._path}.bound", ir.Var("time")
            splice.scratch(self._role, bound, self._table.columns[column.place])
            derive_bound(bound, column)
            is_ripe = [make_atom(bound, time), make_comparison(row[column.place], "<", time)]
            self._add(ripe := self._scratch("ripe"), self._values, stored, *is_ripe, has_room)
        touched: list[ir.Expr] = [*self._keys, *[WILD] * len(self._parts)]
        new = make_atom(ripe, *self._row), has_room
        both = self._union("both", new, make_atom(ripe, *touched), has_room)
        merged, merging = self._scratch("merged"), f"{self._path}.{MERGING}"
        combined = map(_combined, self._form.measures, self._parts)
        self._add(merged, [*self._keys, *combined], make_atom(both, WILD, *self._row))
        splice.scratch(self._role, merging, ir.Column("yes", BOOL))
        self._add(merging, [YES], make_atom(merged, *[WILD] * len(self._row)))
        old = make_atom(merged, *touched), make_atom(self._partial, *self._row)
        self._add(self._partial, self._row, *old, op="<-")
        self._add(self._partial, self._row, make_atom(merged, *self._row), op="<+")
        self._add(self._table.name, row, make_atom(merging, WILD), stored, *is_ripe, op="<-")

    def redirect_readers(self) -> None:
        """Let the waits read the summary, and reclaim the partial results as they do the rows."""
        splice = self._splice
        program = role_of(splice.deployed, self._role).program
        readers = [
            (rule, atom)
            for rule in program.rules
            for atom in atoms_of(rule)
            if atom.collection == self._table.name
        ]
        for rule, _ in readers:  # a view that is switched off begins with an inserted atom
            first = atoms_of(rule)[0].collection
            if not (is_inserted(program, rule.head) or is_inserted(program, first)):
                raise KeepsRows(f"{rule.name} reads it, and serves no window")
        for rule, atom in readers:
            path = outermost_path(rule.head)
            if rule.head == self._table.name:
                self._add_deletion(rule, atom)
            elif path == self._path:
                own = make_atom(self._partial, *self._stand_ins(atom))
                self._add(rule.head, rule.args, *_with_atom(rule, atom, own))
            elif is_inserted(program, rule.head):
                changed = {rule.name: [self._over_summary(rule, atom)]}
                splice.deployed = replace_rules(splice.deployed, self._role, changed)
                if rule.head == f"{path}.result":
                    self._record(program, rule)

    def _stand_ins(self, atom: ir.Atom) -> list[ir.Expr]:
        """Return the arguments for a partial result that say what an atom says of a row."""
        args = {value: atom.args[place] for place, value in self._form.stand_ins.items()}
        return [args.get(value, WILD) for value in self._values]

    def _add_deletion(self, reclaiming: ir.Rule, atom: ir.Atom) -> None:
        pairs = zip(self._stand_ins(atom), self._row, strict=True)
        row = [own if arg == WILD else arg for arg, own in pairs]
        body = _with_atom(reclaiming, atom, make_atom(self._partial, *row))
        self._add(self._partial, row, *body, op="<-")

    def _over_summary(self, rule: ir.Rule, atom: ir.Atom) -> ir.Rule:
        cells = self._stand_ins(atom)
        names = unused_variables(rule, "part")
        args = [*rule.args]
        for number, arg in enumerate(rule.args):
            if isinstance(arg, ir.Aggregate) and (measure := measure_for(arg, atom, self._table)):
                place = self._values.index(measure)
                if cells[place] == WILD:
                    cells[place] = next(names)
                args[number] = _combined(measure, cells[place])
        body = _with_atom(rule, atom, make_atom(self._summary, WILD, *cells))
        return replace(rule, args=tuple(args), body=body)

    def _record(self, program: ir.Program, rule: ir.Rule) -> None:
        """Keep a waiting rule as it was, but switched off.  `without_waits` needs that."""
        path = outermost_path(rule.head)
        result = next(declared for declared in program.collections if declared.name == rule.head)
        self._splice.declare(self._role, replace(result, name=f"{path}.{STATED}"))
        self._add(f"{path}.{STATED}", rule.args, make_atom(f"{path}.never", WILD), *rule.body)


def _with_atom(rule: ir.Rule, old: ir.Atom, new: ir.Atom) -> tuple[ir.Literal, ...]:
    return tuple(new if literal == old else literal for literal in rule.body)
