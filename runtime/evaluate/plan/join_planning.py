"""The join plans of one rule: the steps that the engine runs.

A rule gets one plan for each way in which it runs: in full, driven by the changes of one literal,
and backward from its head.  `join_order.py` decides which literal comes next, and where a plan
forks.  The order in which a user writes the literals does not decide the cost:

- A plan begins at the change, or at the event, such as a call.  It then prefers a lookup by key.
- If several atoms can be looked up, the plan has a branch for each.  For every match, the engine
  compares how many rows these lookups would find, and takes a branch if it finds less than half as
  many.  So a popular user does not make a search for triangles quadratic.  The index of a branch is
  built only once a lookup can find more than 32 rows.  In a recursion, and for a large change of a
  view, that limit is 4 rows.
- A query that stops after its first rows has such branches, too.  One reads a table in order, and
  the others begin with a table that it joins.
- A sum or a difference of ints is solved for its terms.  So either side of
  `reading(at, x) & reading(at + 1, y)` finds the other by key.
- A column that other rows bound, as in `(at <= t) & (t < at + 5)`, is read from a sorted index,
  once a lookup can find more than 32 rows.  The branches of a plan compare such ranges, too.
- That index may be sorted by a value that the engine computes from each row, or by the hash of such
  values.  So it also serves `email.lower() == name`, and finds the rows behind a computed column of
  the head.
- A sorted index has None first, and tells texts apart by their first 256 bytes.  The texts with one
  prefix are a range of it.
- A call or an event that only asks whether a range has a row stops at the first row that passes its
  comparisons.
- The rows of an event are sorted only if more than 16 matches may look them up, because that index
  serves one tick.
- If a tick replaces a row by one that the rule cannot tell from it, the rule joins neither.  In
  `total(t, n) & (n > 100) & tickets(id, t)`, a total that rises from 101 to 102 reads no tickets.
- A rule with three or more atoms that reads its own recursion twice is split, as Andersen's rules
  for loads and stores are.  Two of its atoms get a hidden view, so that equal partial results join
  the rest only once.  A rule that computes values is not split.

Each literal of a rule has its own plan, which runs when that literal gets new rows.  No result
depends on the plan.  If several matches, aggregate groups or keys of a rule fail, the engine
reports the error whose message sorts first.  So all replicas give a failed call the same reason.
In a `Program`, the engine compares at most 128 failures.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import islice
from typing import Literal, NamedTuple

from bloomish import ir
from bloomish.ir.service_structure import TIMED
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import as_assignment, evaluation_order, is_positive
from bloomish.ir.walk import LEAVES, mentions, variables_of
from bloomish.runtime.evaluate.plan.expression_encoding import (
    ANY,
    MOMENTARY,
    has_exact_equality,
    is_lookup_argument,
)
from bloomish.runtime.evaluate.plan.head_values import (
    column_never_converts,
    columns_without_conversion,
)
from bloomish.runtime.evaluate.plan.join_order import (
    alternative_atoms,
    equated_expression,
    known_bounds,
    rank_literal,
)
from bloomish.runtime.evaluate.plan.linear_comparisons import (
    EXACT,
    PREFIX,
    ShiftedComparison,
    overflow_free_range,
)
from bloomish.runtime.evaluate.plan.page_order import (
    is_event,
    may_precede_scan,
    may_reorder_page,
    may_stop,
    ready_scan,
    scan_order,
    scan_place,
    solved_bounds,
)
from bloomish.runtime.evaluate.plan.plan_types import (
    DELTA,
    PRIMARY,
    SCAN,
    AtomStep,
    Bound,
    BoundPlan,
    Data,
    EachStep,
    ForkStep,
    HintStep,
    Order,
    Step,
    TestStep,
    TwinPlan,
    ValueStep,
)
from bloomish.runtime.evaluate.plan.range_predicates import column_variable, head_variable
from bloomish.runtime.evaluate.plan.range_scans import (
    candidate_ranges,
    range_column,
    solve_for_variable,
    witness_tests,
)
from bloomish.runtime.evaluate.plan.rule_planning_context import PlannedRule

WIDEST = 16
"""The most columns that an index may have."""
BRANCHES = (3, 1)
"""The most branches of a fork in the main steps of a plan, and of a fork within a branch."""


def full_steps(planned: PlannedRule) -> list[Step]:
    """Return the steps that find all matches of the body."""
    return _JoinPlanBuilder(planned).full_join_steps()


def delta_steps(planned: PlannedRule, driver: int) -> list[Step]:
    """Return the steps that find the matches with a changed row of one literal."""
    return _JoinPlanBuilder(planned).run(driver)


def twin_plan(planned: PlannedRule, driver: int, steps: Sequence[Step]) -> TwinPlan | None:
    """Return how to find the changes of a literal that cancel, if its `steps` read many rows."""
    atom = planned.literals[driver]
    source = planned.rule.source
    reads = (step.access for step in steps if isinstance(step, AtomStep) and step.kind == "rows")
    if not is_positive(atom) or all(access in (DELTA, PRIMARY) for access in reads):
        return None
    if not all(isinstance(arg, LEAVES) for arg in atom.args):
        return None
    if source and mentions(source, *MOMENTARY):
        return None
    others = {place: literal for place, literal in enumerate(planned.literals) if place != driver}
    tests = [
        place
        for place, literal in others.items()
        if isinstance(literal, ir.Condition) and variables_of(literal) <= variables_of(atom)
    ]
    rest = (
        *planned.rule.args,
        *(literal for place, literal in others.items() if place not in tests),
    )
    needed = frozenset[str]().union(*map(variables_of, rest))
    columns = [column for column, arg in enumerate(atom.args) if variables_of(arg) & needed]
    if all(column in columns or isinstance(arg, ir.Const) for column, arg in enumerate(atom.args)):
        return None
    return TwinPlan(columns, _JoinPlanBuilder(planned).plan_filter(driver, tests))


def head_lookup_plan(planned: PlannedRule, width: int) -> BoundPlan:
    """Return the plan that asks whether a head row is derived, given its first columns."""
    rule = planned.rule
    start = planned.allocate_registers(planned.relations[rule.head].arity)
    steps = _JoinPlanBuilder(planned)
    same_form = columns_without_conversion(planned)
    for place, arg in enumerate(rule.args[:width]):
        assert not isinstance(arg, ir.Aggregate)
        if isinstance(arg, ir.Var) and (
            same_form[place]
            or (arg.name in planned.ranged and column_never_converts(rule.head_types[place]))
        ):
            steps.bind_variable(arg, start + place)
        else:
            name = head_variable(place)
            type_ = None if rule.raw else rule.head_types[place]
            if name in planned.predicate_variables:
                steps.bind_variable(ir.Var(name), start + place)
            steps.defer_comparison(start + place, arg, type_, name)
    return BoundPlan(width, start, steps.run())


def has_single_derivation(planned: PlannedRule) -> bool:
    """Return whether a head row determines its body rows, so that it has only one derivation."""
    pairs = zip(planned.rule.args, columns_without_conversion(planned), strict=True)
    shown = {arg for arg, in_form in pairs if in_form}
    return all(
        arg in shown or isinstance(arg, ir.Const) or (isinstance(arg, ir.Wild) and atom.negated)
        for atom in planned.literals
        if isinstance(atom, ir.Atom)
        for arg in atom.args
    )


def shown_columns(planned: PlannedRule, literal: int, key: int) -> list[int] | None:
    """Return the columns of a positive atom that the head copies, if they include its `key`."""
    rule = planned.rule
    atom, relation = rule.body[literal]
    if not isinstance(atom, ir.Atom) or atom.negated or rule.raw or planned.is_recursive:
        return None
    head = {*zip(rule.args, rule.head_types, strict=True)}
    types = planned.column_types(atom, relation)
    shown = [
        place
        for place, (arg, type_) in enumerate(zip(atom.args, types, strict=True))
        if isinstance(arg, ir.Var)
        and (arg, type_) in head
        and all(form == type_ for other, form in planned.forms if other == arg)
    ]
    return shown if shown[:key] == [*range(key)] else None


def has_exact_deltas(planned: PlannedRule) -> bool:
    """Return whether the delta plans tell exactly which matches came and went.

    The plan of a negated atom takes its variables from a changed row.  If an equation assigns such
    a variable, `==` must mean identical values.  Otherwise 1.0 would seem to block a match with 1.
    """
    return not planned.is_recursive and all(
        arg.name in planned.ranged
        or (has_exact_equality(type_) and planned.rule.types.get(arg.name) == type_)
        for atom, relation in planned.rule.body
        if isinstance(atom, ir.Atom) and atom.negated
        for arg, type_ in zip(atom.args, planned.column_types(atom, relation), strict=True)
        if isinstance(arg, ir.Var)
    )


class _IndexLookup(NamedTuple):
    """How the rows of an atom are found: see AtomStep."""

    access: int
    columns: list[int]
    key: list[Data]
    checks: list[tuple[int, Data]]


class _JoinPlanBuilder:
    """Builds one join plan."""

    def __init__(self, planned: PlannedRule) -> None:
        self._planned = planned
        self._bound: set[str] = set()
        self._steps: list[Step] = []
        self._is_full = False
        """Whether the plan finds all matches."""
        self._is_in_loop = False
        """Whether the next step may run several times."""
        self._has_read_many = False
        """Whether an earlier step may have read many stored rows."""
        self._is_ordered = True
        """Whether the plan follows the advice to read atoms in order, and to stop early."""
        self._may_scan_first = True
        """Whether a branch may still move the ordered scan before another atom."""
        self._later: list[tuple[int, ir.Expr, ir.Type | None, str | None]] = []

    def full_join_steps(self) -> list[Step]:
        """Return the steps that find all matches."""
        self._is_full = True
        return self.run()

    def run(self, driver: int | None = None) -> list[Step]:
        """Return the steps of the whole body; `driver` is the literal whose changes it follows."""
        planned = self._planned
        done: tuple[int, ...] = ()
        if driver is not None:
            self._emit_atom(driver, driven=True)
            # A changed row of a negated atom does not prove that no row matches, so test the atom,
            # too.
            done = (driver,) if is_positive(planned.literals[driver]) else ()
        return self._add_remaining_literals(done, () if planned.stop_after else BRANCHES)

    def plan_filter(self, driver: int, tests: Sequence[int]) -> list[Step]:
        """Return the steps that apply some conditions to the changed rows of a literal."""
        self._emit_atom(driver, driven=True)
        for place in tests:
            self._emit_literal(place)
        return self._steps

    def _add_remaining_literals(self, done: Sequence[int], widths: Sequence[int]) -> list[Step]:
        """Add the literals that are not `done`.  `widths` limits the forks: see `BRANCHES`."""
        planned = self._planned
        places = evaluation_order(
            planned.literals_for_ordering,
            partial(rank_literal, planned, is_ordered=self._is_ordered),
            self._bound,
            done,
        )
        atoms = [place for place in places if is_positive(planned.literals[place])]
        for number, place in enumerate(places):
            self._emit_ready_comparisons()
            has_choice = place in atoms[:-1] or len(planned.range_limits[place]) > 1
            may_fork = (widths and has_choice) or self._is_page()
            before = self._branch_plan() if may_fork else None
            self._emit_literal(place)
            usual = self._steps[-1]
            if isinstance(usual, AtomStep) and self._may_read_many(usual):
                joined, waiting = (*done, *places[:number]), places[number:]
                if before and self._is_page():
                    others = before._page_branches(joined, waiting, usual)
                    self._insert_fork([*islice(others, BRANCHES[0])])
                elif before:
                    others = before._alternative_branches(joined, waiting, usual, widths[1:])
                    self._insert_fork([*islice(others, widths[0])])
                self._has_read_many = True
        self._emit_ready_comparisons(all_rows=True)
        return self._steps

    def _is_page(self) -> bool:
        """Return whether the plan stops early, and may have the forks of `page_order.py`."""
        return bool(BRANCHES) and self._is_ordered and may_reorder_page(self._planned)

    def _page_branches(
        self, done: Sequence[int], waiting: Sequence[int], usual: AtomStep
    ) -> Iterator[list[Step]]:
        """Yield other orders for a rule that stops early.  `usual` reads the first `waiting`."""
        planned = self._planned
        if usual.order and usual.order.first:
            if (values := scan_place(planned)) in waiting[1:]:  # few values have many ties
                branch = self._branch_plan()
                branch._emit_atom(values)
                yield branch._add_remaining_literals((*done, values), ())
            yield from self._unordered_branches(done, waiting, usual)
            return
        scan = ready_scan(planned, waiting[1:], self._bound)
        call = next((place for place in done if is_event(planned, place)), None)
        if self._may_scan_first and scan is not None and call is not None:
            # The engine judges a branch by the size of its first step.  This one reads the call
            # again, so it is taken as soon as the usual step has more than a few rows.
            branch = self._branch_plan()
            branch._may_scan_first = False
            branch._emit_atom(call)
            yield from branch._scan_first(done, waiting, scan)

    def _scan_first(
        self, done: Sequence[int], waiting: Sequence[int], scan: int
    ) -> Iterator[list[Step]]:
        """Yield the steps that run an ordered scan in place of the first atom that is `waiting`."""
        before = self._branch_plan()
        self._emit_atom(scan)
        usual = self._steps[-1]
        assert isinstance(usual, AtomStep)
        if not (usual.order and usual.order.first):
            return
        rival, *rest = waiting
        branches = []
        if may_precede_scan(self._planned, rival, before._bound):
            branch = before._branch_plan()
            branch._emit_atom(rival)
            branches.append(branch._add_remaining_literals((*done, rival), ()))
        rivals = [scan, *(place for place in (rest if branches else waiting) if place != scan)]
        branches += before._unordered_branches(done, rivals, usual)
        self._insert_fork(branches[: BRANCHES[0]])
        yield self._add_remaining_literals((*done, scan), ())

    def _unordered_branches(
        self, done: Sequence[int], waiting: Sequence[int], usual: AtomStep
    ) -> Iterator[list[Step]]:
        """Yield steps that find all matches from another range or table, and then only by keys.

        For the best posts of the last hour, an ordered scan would pass most older posts.
        """
        planned = self._planned
        own = waiting[0]
        ordered = planned.literals[own]
        assert isinstance(ordered, ir.Atom) and usual.order
        for rival in (own, *alternative_atoms(planned, own, waiting, self._bound)):
            branch = self._branch_plan()
            branch._is_ordered = False
            branch._emit_atom(rival)
            atom, first = planned.literals[rival], branch._steps[-1]
            assert isinstance(atom, ir.Atom) and isinstance(first, AtomStep)
            by = atom.args[first.order.column :][:1] if first.order else None
            is_narrower = len(first.columns) > len(usual.columns)
            is_same_range = by in (None, (ordered.args[usual.order.column],))
            if atom.order and is_same_range and not is_narrower:
                continue  # it reads the same rows as the ordered scan
            start = len(branch._steps)
            steps = branch._add_remaining_literals((*done, rival), ())
            later = (step for step in steps[start:] if isinstance(step, AtomStep))
            if not any(map(self._may_read_many, later)):
                yield steps

    def _insert_fork(self, branches: list[list[Step]]) -> None:
        """Put a fork before the last step.

        The engine compares lookups, so the values that a branch looks up are computed before it.
        """
        starts = [
            next(index for index, step in enumerate(branch) if isinstance(step, AtomStep))
            for branch in branches
        ]
        values = [
            step for branch, start in zip(branches, starts, strict=True) for step in branch[:start]
        ]
        tails = [branch[start:] for branch, start in zip(branches, starts, strict=True)]
        if branches:
            self._steps[-1:-1] = [*values, ForkStep("fork", tails)]

    def _branch_plan(self) -> _JoinPlanBuilder:
        """Return a plan that begins where this one ends."""
        other = _JoinPlanBuilder.__new__(_JoinPlanBuilder)  # `copy` takes five times as long
        vars(other).update(vars(self))
        other._bound = {*self._bound}
        other._later = [*self._later]
        other._steps = []
        return other

    def _is_full_scan(self, step: AtomStep) -> bool:
        """Return whether a step reads all rows of a stored relation."""
        return step.access == SCAN and not self._planned.relations[step.relation].ephemeral

    def _may_read_many(self, step: AtomStep) -> bool:
        """Return whether a step reads stored rows that another order of the atoms could spare.

        A scan that only starts a view is not worth a fork, because an index reads all rows too.
        """
        if step.kind != "rows" or not step.binds:
            return False
        if self._planned.relations[step.relation].ephemeral or step.access == PRIMARY:
            return False
        return step.access != SCAN or self._planned.rule.each_tick or not self._is_full

    def _alternative_branches(
        self, done: Sequence[int], waiting: Sequence[int], usual: AtomStep, widths: Sequence[int]
    ) -> Iterator[list[Step]]:
        """Yield the remaining steps for each atom that could run in place of the `usual` step.

        The atom of that step is its own rival if it has a second range.

        A scan of stored rows is no rival of a lookup.  It is mostly a table of one row, such as a
        setting, which narrows nothing and would only cost another index.  In a call, it is a rival
        if it bounds that lookup.  A lookup by a computed value is a rival only while there are few
        matches, because each of them computes that value.
        """
        planned = self._planned
        own = waiting[0]
        choices = [(rival, 0) for rival in alternative_atoms(planned, own, waiting, self._bound)]
        if usual.order and len(candidate_ranges(planned, own, self._bound, usual.columns)) > 1:
            choices.append((own, 1))
        for rival, choice in choices:
            branch = self._branch_plan()
            branch._emit_atom(rival, choice=choice)
            branch._has_read_many = True
            *values, first = branch._steps
            assert isinstance(first, AtomStep)
            if self._has_read_many and any(isinstance(step, ValueStep) for step in values):
                continue
            takes_scans = not usual.columns and (planned.rule.each_tick or usual.order)
            found = branch._bound - self._bound
            gives_bound = any(limit.needs & found for limit in planned.range_limits[own])
            if takes_scans or (gives_bound and planned.is_of_call) or not self._is_full_scan(first):
                yield branch._add_remaining_literals((*done, rival), widths)

    def bind_variable(self, variable: ir.Var, register: int) -> None:
        """Take a variable's value from a register; if it is bound already, compare the two."""
        if variable.name in self._bound:
            self._emit_equality(register, variable, None)
        else:
            self._emit_let(variable.name, ("reg", register), [])

    def defer_comparison(
        self, register: int, expr: ir.Expr, type_: ir.Type | None, source: str | None = None
    ) -> None:
        """Compare a register with an expression as soon as the expression's variables are bound."""
        self._later.append((register, expr, type_, source))

    def _emit_ready_comparisons(self, all_rows: bool = False) -> None:
        waiting = []
        for register, expr, type_, source in self._later:
            if variables_of(expr) <= self._bound and (all_rows or not mentions(expr, ir.Random)):
                self._emit_equality(register, expr, type_, source)
            else:
                waiting.append((register, expr, type_, source))
        self._later = waiting

    def _emit_equality(
        self, register: int, expr: ir.Expr, type_: ir.Type | None, source: str | None = None
    ) -> None:
        planned = self._planned
        form = None if type_ is None else planned.type_data(type_)
        value = planned.compile(expr)
        self._steps.append(
            ValueStep("same", register, value, form, planned.registers_read(expr), source)
        )

    def _emit_let(self, name: str, value: Data, uses: list[int]) -> None:
        self._steps.append(
            ValueStep("let", self._planned.variable_register(name), value, None, uses)
        )
        self._bound.add(name)

    # ------------------------------------------------------------- literals

    def _emit_literal(self, place: int) -> None:
        planned = self._planned
        literal, relation = planned.rule.body[place]
        if isinstance(literal, ir.Atom):
            if literal.negated:
                self._emit_negation(place, literal, relation)
            else:
                self._emit_atom(place)
        elif isinstance(literal, ir.Each):
            self._emit_each(place, literal)
        elif (pair := as_assignment(literal, self._bound)) is not None:
            name, value = pair
            self._emit_let(name, planned.compile(value), planned.registers_read(value))
        else:
            test = planned.compile(literal.test)
            self._steps.append(TestStep("test", test, planned.registers_read(literal.test), place))

    def _emit_atom(self, place: int, driven: bool = False, choice: int = 0) -> None:
        """Add the step that reads an atom.  `choice` says which of its ranges to read."""
        planned = self._planned
        atom, relation = planned.rule.body[place]
        assert isinstance(atom, ir.Atom)
        spec = planned.relations[relation]
        types = planned.column_types(atom, relation)
        known: dict[int, Data] = {}
        binds: list[tuple[int, int]] = []
        equal: list[tuple[int, int]] = []
        first: dict[str, int] = {}
        for column, arg in enumerate(atom.args):
            if planned.needs_all_values and is_positive(atom):
                binds.append((column, planned.row_value_register(place, column)))
            if isinstance(arg, ir.Wild):
                continue
            if isinstance(arg, ir.Var) and arg.name not in self._bound:
                if arg.name in first:
                    equal.append((first[arg.name], column))
                    continue
                first[arg.name] = column
                if not driven:
                    value = equated_expression(planned, arg, types[column], self._bound)
                    if value is not None:
                        known[column] = self._argument_operand(value, types[column])
                    elif equation := solve_for_variable(planned, place, arg, self._bound):
                        known[column] = self._known_side_operand(equation)
                binds.append((column, planned.variable_register(arg.name)))
            elif is_lookup_argument(arg, self._bound):
                known[column] = self._argument_operand(arg, types[column])
            else:
                first[name := column_variable(place, column)] = column
                binds.append((column, planned.variable_register(name)))
                self.defer_comparison(planned.variable_register(name), arg, types[column], name)
        # Reading the rows of an event once is quicker than building an index for them.
        read_once = planned.rule.each_tick and spec.ephemeral and not self._is_in_loop
        in_order = None
        if not (driven or read_once):
            # A rule that stops early must keep the compiler's order.  Other rules prefer a range.
            in_order = self._choose_order(place, known) if planned.stop_after else None
            in_order = in_order or self._choose_range(place, relation, known, choice)
            in_order = in_order or self._choose_order(place, known)
        if in_order is not None and not in_order.first:
            tests = witness_tests(planned, place, self._bound)
            in_order = in_order._replace(witness_tests=tuple(map(planned.compile, tests)))
        self._bound |= first.keys()
        if driven or read_once:
            lookup = _IndexLookup(DELTA if driven else SCAN, [], [], list(known.items()))
        elif in_order is not None:
            columns = sorted(known)
            index = planned.ensure_index(relation, columns)
            lookup = _IndexLookup(index, columns, [known[column] for column in columns], [])
        else:
            lookup = _choose_lookup(planned, relation, known)
        self._is_in_loop |= bool(binds) or planned.rule.grouping is not None
        ordered = relation in planned.stratum and spec.kind == "view"
        self._atom_step("rows", place, relation, ordered, lookup, binds, equal, in_order)

    def _choose_order(self, place: int, known: dict[int, Data]) -> Order | None:
        """Return how to read an atom in sorted order, if requested and if fewer rows are read."""
        planned = self._planned
        atom, relation = planned.rule.body[place]
        assert isinstance(atom, ir.Atom)
        advice = scan_order(planned, atom, self._bound)
        spec = planned.relations[relation]
        if advice is None or spec.ephemeral or not (planned.rule.each_tick and self._is_ordered):
            return None
        by_key = known.keys() >= set(range(spec.key))
        if by_key or advice.column in known or len(known) > WIDEST:
            return None
        stop = planned.stop_after if may_stop(planned, atom, advice, self._bound) else None
        found = known_bounds(planned, atom.args[advice.column], self._bound)
        if self._is_page() and self._has_read_many:
            solved = solved_bounds(planned, place, advice, self._bound)
            if any(comparison.shift is not None for comparison in solved):
                return None  # a page cannot begin within a shifted range, so read all of that range
            found += solved
        if not (found or stop):
            return None
        begin = stop and (advice.begin if advice.breaks_ties else stop.start)
        start = self._argument_operand(ir.Var(begin), ANY) if begin else None
        first = stop.rows if stop else 0
        has_value = ir.Condition(ir.Binary("!=", atom.args[advice.column], ir.Const(None)))
        prefixes = [
            ir.Condition(ir.Method(PREFIX, comparison.value, (comparison.known,)))
            for comparison in found
            if comparison.op == PREFIX
        ]
        solves = tuple(
            index
            for index, literal in enumerate(planned.literals)
            if literal in (has_value, *prefixes)
        )
        order = Order(
            advice.column,
            advice.descending,
            first,
            start=start,
            # Few ties need no sorted index.  But a call in the log must not depend on an index.
            is_lazy=advice.breaks_ties and planned.rule.name.startswith(TIMED),
            solves=solves,
            skips_none=has_value in planned.literals,
        )
        return self._add_bounds(order, found, planned.column_types(atom, relation)[advice.column])

    def _choose_range(
        self, place: int, relation: int, known: dict[int, Data], choice: int
    ) -> Order | None:
        """Return how to read only a range of an atom's rows, if it has limits."""
        planned = self._planned
        by_key = known.keys() >= set(range(planned.relations[relation].key))
        if by_key or len(known) > WIDEST:
            return None
        if not (ranges := candidate_ranges(planned, place, self._bound, known)):
            return None
        limits, is_hashed, _ = ranges[choice]
        column, tests = range_column(planned, place, ranges[choice])
        atom = planned.literals[place]
        solves = (*tests, *(limit.source for limit in limits))
        is_asked_for = isinstance(atom, ir.Atom) and atom.order and atom.order.column == column
        order = Order(column, is_lazy=not is_asked_for, solves=solves)
        lazy = relation if order.is_lazy else None
        comparisons = [limit.comparison for limit in limits]
        if is_hashed:
            return order._replace(
                equal=tuple(
                    self._known_side_operand(comparison, lazy) for comparison in comparisons
                )
            )
        return self._add_bounds(order, comparisons, limits[0].type, lazy)

    def _add_bounds(
        self,
        order: Order,
        found: Sequence[ShiftedComparison],
        type_: ir.Type,
        lazy: int | None = None,
    ) -> Order:
        """Add the bounds that comparisons put on a value of this type.

        For `lazy`, see `_known_side_operand`.
        """
        shifts = [comparison.shift for comparison in found if comparison.shift is not None]
        is_exact = without_none(type_) in EXACT and not shifts
        strict = ("<", ">")
        ends = [
            (
                comparison.op,
                Bound(
                    self._known_side_operand(comparison, lazy),
                    is_exact and comparison.op in strict,
                    comparison.shift or 0.0,
                    comparison.op == PREFIX,
                ),
            )
            for comparison in found
        ]
        return order._replace(
            least=tuple(end for op, end in ends if "<" not in op),
            most=tuple(end for op, end in ends if ">" not in op),
            safe=overflow_free_range(type_, shifts) if shifts else None,
            reads_ties=not is_exact and any(comparison.op in strict for comparison in found),
        )

    def _known_side_operand(self, comparison: ShiftedComparison, lazy: int | None = None) -> Data:
        """Return a register or constant with the known side of a comparison.

        If `lazy` names a relation, the engine skips the computation while that has few rows.
        """
        planned = self._planned
        known = comparison.known
        if isinstance(known, LEAVES):
            return self._argument_operand(known, ANY)
        register = planned.allocate_registers()
        value = planned.compile(known)
        amount = planned.compile(comparison.amount) if comparison.amount else None
        self._steps.append(
            HintStep("hint", register, value, amount, planned.registers_read(known), lazy)
        )
        return ("reg", register)

    def _emit_negation(self, place: int, atom: ir.Atom, relation: int) -> None:
        planned = self._planned
        types = planned.column_types(atom, relation)
        known = {
            column: self._argument_operand(arg, types[column])
            for column, arg in enumerate(atom.args)
            if not isinstance(arg, ir.Wild)
        }
        lookup = _choose_lookup(planned, relation, known)
        self._atom_step("absent", place, relation, False, lookup, [], [])

    def _atom_step(
        self,
        kind: Literal["rows", "absent"],
        place: int,
        relation: int,
        ordered: bool,
        lookup: _IndexLookup,
        binds: list[tuple[int, int]],
        equal: list[tuple[int, int]],
        in_order: Order | None = None,
    ) -> None:
        same = relation in self._planned.stratum
        access, columns, key, checks = lookup
        found = (access, columns, key, binds, checks, equal, in_order)
        self._steps.append(AtomStep(kind, place, relation, same, ordered, *found))

    def _emit_each(self, place: int, literal: ir.Each) -> None:
        planned = self._planned
        binds: list[tuple[int, int]] = []
        same: list[tuple[int, Data]] = []
        equal: list[tuple[int, Data]] = []
        first: set[str] = set()
        for at, item in enumerate(literal.items):
            if planned.needs_all_values:
                binds.append((at, planned.row_value_register(place, at)))
            if isinstance(item, ir.Wild):
                continue
            if isinstance(item, ir.Var) and item.name not in self._bound | first:
                first.add(item.name)
                binds.append((at, planned.variable_register(item.name)))
            elif isinstance(item, ir.Const):
                equal.append((at, planned.compile(item)))
            elif isinstance(item, ir.Var):
                same.append((at, planned.compile(item)))
            else:
                register = planned.allocate_registers()
                binds.append((at, register))
                self.defer_comparison(register, item, ANY)
        source = planned.compile(literal.source)
        uses = planned.registers_read(literal.source)
        width = len(literal.items)
        self._steps.append(EachStep("each", place, source, width, binds, same, equal, uses))
        self._bound |= first
        self._is_in_loop = True

    def _argument_operand(self, arg: ir.Expr, type_: ir.Type) -> Data:
        """Return a register or constant with a known argument, converted to its column's type."""
        planned = self._planned
        if isinstance(arg, ir.Var):
            return ("reg", planned.variable_register(arg.name))
        if isinstance(arg, ir.Const):
            return planned.typed_constant(arg.value, type_)
        register = planned.allocate_registers()
        form = planned.type_data(type_)
        value = planned.compile(arg)
        self._steps.append(ValueStep("let", register, value, form, planned.registers_read(arg)))
        return ("reg", register)


def _choose_lookup(planned: PlannedRule, relation: int, known: dict[int, Data]) -> _IndexLookup:
    """Choose how to find the rows with known values in some columns."""
    spec = planned.relations[relation]
    columns: list[int] = []
    if known.keys() >= set(range(spec.key)) and spec.key <= WIDEST:
        access = PRIMARY
        columns = list(range(spec.key))
    elif known:
        columns = sorted(known)[:WIDEST]
        access = planned.ensure_index(relation, columns)
    else:
        access = SCAN
    checks = [(column, value) for column, value in known.items() if column not in columns]
    return _IndexLookup(access, columns, [known[column] for column in columns], checks)
