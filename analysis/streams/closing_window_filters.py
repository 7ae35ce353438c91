"""Lets a waiting rule, and the views on the way to it, compute only the windows that close.

    sums(time // 60, sum_(a), sum_(b)) <= rows(a, b, time)
    rate(minute, a / b) <= sums(minute, a, b)

The division may fail on a half-filled minute, or on what a deletion has left of a closed one.  So
the waiting rule reads a copy of `sums`, whose rule has one more literal, the *guard*:

    view_sums(time // 60, sum_(a), sum_(b)) <= wanted(time) & rows(a, b, time)
    result(minute, a / b) <= view_sums(minute, a, b)

`wanted` has rows only in a tick in which the rule's bound rises.  It then has the times that belong
to a window between the old bound and the new one.  No row of such a time can still come, and none
has been deleted.  A view that all later windows read keeps its complete rows in a table.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import count

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import replace_rules, role_of
from bloomish.analysis.coordination.editing.template_instantiation import unused_variables
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.streams.monotone_time_functions import MonotoneFunction, choice_names
from bloomish.analysis.streams.stream_graph import CollectionName
from bloomish.analysis.streams.wait_insertion import (
    BOOL,
    WILD,
    YES,
    WaitInserter,
    column_variables,
    make_atom,
    make_cast,
    make_comparison,
    wait_path,
    wildcard_atom,
    without_key,
)
from bloomish.analysis.streams.window_analysis import (
    CannotWait,
    ColumnRef,
    TimeDerivation,
    TimedRead,
    WindowedRule,
)
from bloomish.ir.expression_rewriting import with_renamed_reads
from bloomish.ir.inserted_waits import flatten_name, is_inserted
from bloomish.ir.text import TextWriter
from bloomish.ir.variable_binding import generated_variables, is_positive, possible_assignments
from bloomish.ir.walk import atoms_of, variables_of

COPY = "view_"
"""The name prefix of a view's copy."""
COMPLETE_PREFIX = "complete_"
"""The name prefix of the table with a view's complete rows."""
FIRST = ir.Var("is_first")
OLD = ir.Var("old_bound")
NEW = ir.Var("new_bound")


class GuardedWaitInserter(WaitInserter):
    """Inserts waits whose rules see only whole windows."""

    def derive_results(self, wait: WindowedRule) -> None:
        self.embed_module(wait.stated.role, wait_path(wait), "Spans")
        _WindowGuardBuilder(self, wait).insert()

    def list_windows(self, wait: WindowedRule) -> None:
        role = wait.stated.role
        name = f"{wait_path(wait)}.windows"
        self.scratch(
            role, name, ir.Column("window", self.flow.expression_type(wait.stated, wait.window))
        )
        for window, body in _WindowGuardBuilder(self, wait).possible_windows(
            wait.trace, MonotoneFunction()
        ):
            self.add_rule(role, name, [window], *body)

    def disable_copied_views(self, waits: Sequence[WindowedRule]) -> None:
        """Switch off each view that is read only through its copies.  Its rules stay, as a record.

        A view that a live output reads goes on showing open windows.
        """
        for role, copied in self.copied.items():
            program = role_of(self.deployed, role).program
            idle = set(copied)
            while needed := idle & {
                body_atom.collection
                for rule in program.rules
                if rule.head not in idle
                for body_atom in atoms_of(rule)
            }:
                idle -= needed
            never = make_atom(
                f"{next(wait_path(wait) for wait in waits if wait.stated.role == role)}.never", WILD
            )
            rules = (rule for rule in program.rules if rule.head in idle)
            changed = {rule.name: [replace(rule, body=(never, *rule.body))] for rule in rules}
            self.deployed = replace_rules(self.deployed, role, changed)


class _WindowGuardBuilder:
    """Inserts the guarded rules of one wait."""

    def __init__(self, splice: WaitInserter, wait: WindowedRule) -> None:
        self._splice = splice
        self._flow = splice.flow
        self._wait = wait
        self._role = wait.stated.role
        self._path = wait_path(wait)
        self._copies: dict[object, str] = {}
        self._retained: dict[str, MonotoneFunction] = {}
        self._numbers = count(1)
        self._never = make_atom(f"{self._path}.never", WILD)

    def insert(self) -> None:
        """Derive the rule's `result`, and let the bound stand still while that is suspended."""
        wait = self._wait
        result = f"{self._path}.result"
        if wait.trace:
            self._derive_guarded(result, wait.trace, MonotoneFunction())
            self._record_window_reads()
        else:
            self._derive_single_window(
                result,
                wait.stated,
                self._closing_window_atom(wait.window, [], [], MonotoneFunction()),
            )
        head = self._flow.declared[self._flow.head_collection(wait.stated)]
        failing = f"{self._path}.failing"
        self._splice.add_rule(self._role, failing, [YES], self._never, wildcard_atom(result, head))

    def _record_window_reads(self) -> None:
        """Record which rows each window needs, so that a store can refuse another version."""
        writer = TextWriter()
        rows = set()
        retained_views = [(rise, name, True) for name, rise in self._retained.items()]
        bases = [
            (path.rise, path.column.of.name, path.rise.is_endless)
            for path in self._wait.window_paths
        ]
        for rise, table, is_endless in (*bases, *retained_views):
            own = rise.apply_to(ir.Var("time"), choice_names())
            text = " & ".join([writer.expr(own.value), *map(writer.format_literal, own.choices)])
            rows.add((table, text, is_endless))
        facts = ir.Facts(f"{self._path}.reads", tuple(sorted(rows)))
        self._splice.add_facts_or_assumptions(self._role, facts=(facts,))

    # -- copies of views

    def _declare_copy(self, key: object, view: CollectionName) -> str:
        declared = self._flow.declared[view]
        stem = f"{self._path}.{COPY}{flatten_name(view.name)}"
        names = (stem if number == 1 else f"{stem}_copy{number}" for number in count(1))
        name = self._copies[key] = next(
            column_name for column_name in names if column_name not in self._copies.values()
        )
        self._splice.scratch(self._role, name, *declared.columns)
        self._splice.copied.setdefault(self._role, {})[view.name] = None
        facts = (replace(view_facts, collection=name) for view_facts in self._facts(view))
        self._splice.add_facts_or_assumptions(self._role, facts=tuple(facts))
        return name

    def _facts(self, view: CollectionName) -> list[ir.Facts]:
        return [
            facts
            for facts in self._flow.programs[self._role].facts
            if facts.collection == view.name
        ]

    def _add_rule(self, head: str, rule: ir.Rule) -> None:
        self._splice.add_rule(self._role, head, rule.args, *rule.body, span=rule.span)

    def _derive_single_window(self, head: str, rule_node: RuleNode, guard: ir.Atom) -> None:
        """Derive `head` by a rule that has a single window.  All its views get the same guard."""
        flow = self._flow
        views = {}
        for name in flow.body_collections(rule_node):
            if flow.collection_kind(name) == "scratch" and name in flow.changing_collections:
                if name not in self._copies:
                    copy = self._declare_copy(name, name)
                    for maker in flow.makers[name]:
                        self._derive_single_window(copy, maker, guard)
                views[name.name] = self._copies[name]
        rule = with_renamed_reads(rule_node.rule, views)
        self._add_rule(head, replace(rule, body=(guard, *rule.body)))

    def _derive_guarded(self, head: str, trace: TimeDerivation, outer: MonotoneFunction) -> None:
        """Derive `head` by a rule whose rows belong to the windows `outer(trace.value)`."""
        body = [*trace.stated.rule.body]
        more = list[ir.Literal]()
        for read in trace.reads:
            if not self._is_view(read):
                continue
            rise = outer.compose_after(read.rise.first_windows_function)
            name = self._closing_windows_view(read, rise)
            if read.rise.is_endless:
                name, lacking = self._accumulate_copy(read.column, rise, name)
                more.append(lacking)
            body[read.position] = replace(read.atom, collection=name)
        if not any(map(self._reads_guarded_copy, trace.reads)):
            names = sorted(variables_of(trace.value))
            binders = _time_binding_literals(trace, body)
            typed = [
                ir.Column(
                    column_name, self._flow.expression_type(trace.stated, ir.Var(column_name))
                )
                for column_name in names
            ]
            body.insert(0, self._window_guard_atom(trace, typed, binders, outer))
        self._add_rule(head, replace(trace.stated.rule, body=(*body, *dict.fromkeys(more))))

    def _is_view(self, read: TimedRead) -> bool:
        return self._flow.collection_kind(read.column.of) == "scratch"

    def _reads_guarded_copy(self, read: TimedRead) -> bool:
        """Return whether an atom reads a copy that has only rows for which its rule is wanted."""
        is_exact = not (read.rise.choices or read.rise.is_endless or read.atom.negated)
        return is_exact and self._is_view(read) and not self._facts(read.column.of)

    def _closing_windows_view(self, read: TimedRead, rise: MonotoneFunction) -> str:
        """Return a view with the rows that belong to the closing windows, by `rise`."""
        if (key := (read.column, rise)) not in self._copies:
            name = self._declare_copy(key, read.column.of)
            for maker in read.makers:
                self._derive_guarded(name, maker, rise)
        return self._copies[key]

    def _accumulate_copy(
        self, column: ColumnRef, rise: MonotoneFunction, copy: str
    ) -> tuple[str, ir.Atom]:
        """Return a table with all rows that a copy has had, and a literal that its readers need.

        The literal always holds.  It suspends the reader together with the copy.
        """
        splice = self._splice
        role = self._role
        declared = self._flow.declared[column.of]
        name = copy.replace(f".{COPY}", f".{COMPLETE_PREFIX}", 1)
        failing = copy.replace(f".{COPY}", ".failing_", 1)
        row = column_variables(declared)
        if name not in self._retained:
            self._retained[name] = rise
            table = ir.Collection(name, "table", without_key(declared.columns), durable=True)
            splice.declare(role, table)
            splice.add_rule(role, name, row, make_atom(copy, *row))
            splice.scratch(role, failing, ir.Column("yes", BOOL))
            splice.add_rule(role, failing, [YES], self._never, wildcard_atom(copy, declared))
            splice.retained_views[column.of] = None
        return name, make_atom(failing, WILD, negated=True)

    # -- guards

    def _window_guard_atom(
        self,
        trace: TimeDerivation,
        columns: Sequence[ir.Column],
        binders: Sequence[ir.Literal],
        outer: MonotoneFunction,
    ) -> ir.Atom:
        """Return a guard on the variables of a rule's time, which are the `columns`.

        The times in a table are grouped by window, so that a new bound scans only the windows.
        """
        splice = self._splice
        role = self._role
        own = [ir.Var(column.name) for column in columns]
        tables = {read.atom.collection for read in trace.reads if not self._is_view(read)}
        if not any(is_positive(literal) and literal.collection in tables for literal in binders):
            return self._closing_window_atom(trace.value, columns, binders, outer)
        if outer.choices:
            value = trace.value
            type_ = self._flow.expression_type(trace.stated, trace.value)
        else:
            value = outer.apply_to(trace.value, iter(())).value
            type_ = self._window_type
            outer = MonotoneFunction()
        number = next(self._numbers)
        group = next(unused_variables(trace.stated.rule, "group"))
        times, groups, wanted = (
            f"{self._path}.{suffix}_{number}" for suffix in ("times", "groups", "wanted")
        )
        column = ir.Column(group.name, type_)
        splice.scratch(role, groups, column)
        due = self._closing_window_atom(group, [column], [make_atom(groups, group)], outer)
        if own == [value]:
            splice.add_rule(role, groups, own, *binders)
            return make_atom(due.collection, value)
        splice.scratch(role, times, column, *columns)
        splice.scratch(role, wanted, *columns)
        splice.add_rule(role, times, [value, *own], *binders)
        splice.add_rule(role, groups, [group], make_atom(times, group, *[WILD] * len(own)))
        splice.add_rule(role, wanted, own, due, make_atom(times, group, *own))
        return make_atom(wanted, *own)

    @property
    def _window_type(self) -> ir.Type:
        return self._flow.expression_type(self._wait.stated, self._wait.window)

    def _closing_window_atom(
        self,
        value: ir.Expr,
        columns: Sequence[ir.Column],
        binders: Sequence[ir.Literal],
        rise: MonotoneFunction,
    ) -> ir.Atom:
        """Return an atom with the matches of `binders` for which a window of `value` closes."""
        splice = self._splice
        role = self._role
        name = f"{self._path}.due_{next(self._numbers)}"
        taken = {variable for part in (value, *binders) for variable in variables_of(part)}
        first, old, new = (_fresh_variable(variable, taken) for variable in (FIRST, OLD, NEW))
        windows = rise.apply_to(
            value, (n for number in count(1) if (n := f"choice_{number}") not in taken)
        )
        span = make_atom(f"{self._path}.span", first, old, new)
        is_closed = make_comparison(windows.value, "<", make_cast(new, self._window_type))
        is_new = make_comparison(
            first, "or", ir.Binary(">=", windows.value, make_cast(old, self._window_type))
        )
        own: list[ir.Expr] = [ir.Var(column.name) for column in columns] or [YES]
        columns = columns or [ir.Column("yes", BOOL)]
        splice.scratch(role, name, *columns)
        if windows.choices:  # the first of the windows must be closed, and the last must be new
            complete = make_atom(f"{name}_complete", *own)
            splice.scratch(role, complete.collection, *columns)
            splice.add_rule(
                role, complete.collection, own, span, *binders, *windows.choices, is_closed
            )
            splice.add_rule(role, name, own, span, complete, *windows.choices, is_new)
        else:
            splice.add_rule(role, name, own, span, *binders, is_closed, is_new)
        return make_atom(name, *own)

    # -- rounds

    def possible_windows(
        self, trace: TimeDerivation | None, outer: MonotoneFunction
    ) -> Iterator[tuple[ir.Expr, Sequence[ir.Literal]]]:
        """Yield the value and body of rules that list each round in which a rule may have rows.

        They compute nothing but the round.  Raise CannotWait if that is not possible.
        """
        begun = [make_atom(f"{self._path}.given", WILD)]
        if trace is None:
            yield self._wait.window, begun
            return
        near = (read for read in trace.reads if not (read.atom.negated or read.rise.is_endless))
        if read := next((view_read for view_read in near if self._is_view(view_read)), None):
            rise = outer.compose_after(read.rise)
            for maker in read.makers:
                yield from self.possible_windows(maker, rise)
            for facts in self._facts(read.column.of):
                for row in facts.rows:
                    yield _apply_round_function(rise, ir.Const(row[read.column.place])), begun
            return
        binders = _time_binding_literals(trace, trace.stated.rule.body)
        views = {view_read.atom.collection for view_read in trace.reads if self._is_view(view_read)}
        if any(is_positive(literal) and literal.collection in views for literal in binders):
            raise CannotWait(f"the round of {trace.stated.rule.name} is known only afterwards")
        yield _apply_round_function(outer, trace.value), binders or begun


def _apply_round_function(rise: MonotoneFunction, value: ir.Expr) -> ir.Expr:
    if rise.choices:
        raise CannotWait("a round does not rise by a constant")
    return rise.apply_to(value, iter(())).value


def _fresh_variable(variable: ir.Var, taken: set[str]) -> ir.Var:
    return (
        variable
        if variable.name not in taken
        else _fresh_variable(ir.Var(f"{variable.name}_"), taken)
    )


def _time_binding_literals(trace: TimeDerivation, body: Sequence[ir.Literal]) -> list[ir.Literal]:
    """Return few literals that bind the variables of a rule's time, to their values and to more.

    Atoms over rows near the time are preferred, because they have the fewest rows.
    """
    ranks = {read.position: 2 if read.rise.is_endless else 0 for read in trace.reads}
    ordered = [
        body[place] for place in sorted(range(len(body)), key=lambda index: ranks.get(index, 1))
    ]

    def binding(name: str, above: frozenset[str]) -> list[ir.Literal] | None:
        ways: list[tuple[ir.Literal, frozenset[str]]] = []
        for binder in ordered:
            if is_positive(binder) and name in generated_variables(binder):
                return [binder]
            if isinstance(binder, ir.Each) and name in generated_variables(binder):
                ways.append((binder, variables_of(binder) - generated_variables(binder)))
            elif isinstance(binder, ir.Condition):
                ways += (
                    (binder, variables_of(expr))
                    for assigned, expr in possible_assignments(binder.test)
                    if assigned == name
                )
        for way in ways:
            if not way[1].isdisjoint({name, *above}):
                continue
            binder, needs = way
            parts = [binding(other, above | {name}) for other in sorted(needs)]
            if None not in parts:
                return [*(literal for part in parts for literal in part or ()), binder]
        return None

    names = sorted(variables_of(trace.value))
    found = [
        *dict.fromkeys(literal for name in names for literal in binding(name, frozenset()) or ())
    ]
    used = {
        ir.Var(variable)
        for literal in found
        if not is_positive(literal)
        for variable in variables_of(literal)
    }
    used |= {*map(ir.Var, names)}
    return [
        replace(
            literal,
            args=tuple(
                arg if arg in used or isinstance(arg, ir.Const) else WILD for arg in literal.args
            ),
        )
        if is_positive(literal)
        else literal
        for literal in found
    ]


def without_guards(program: ir.Program, rule: ir.Rule, views: dict[str, str]) -> ir.Rule:
    """Return a guarded rule as its author wrote it.  `views` maps copies to their originals."""
    body = with_renamed_reads(rule, views).body
    own = (
        literal
        for literal in body
        if not (isinstance(literal, ir.Atom) and is_inserted(program, literal.collection))
    )
    return replace(rule, body=tuple(own))


def original_views(program: ir.Program) -> dict[str, str]:
    """Map each copy of a view, and each table with the complete rows of one, to that view."""
    views = {
        flatten_name(collection.name): collection.name
        for collection in program.collections
        if collection.kind == "scratch"
    }
    found = {}
    for collection in program.collections:
        if not is_inserted(program, collection.name):
            continue
        name = collection.name
        own = name.partition(".")[2]
        for prefix in (COPY, COMPLETE_PREFIX):
            if not own.startswith(prefix):
                continue
            stem = own.removeprefix(prefix)
            if view := views.get(stem) or views.get(stem.rpartition("_copy")[0]):
                found[name] = view
    return found
