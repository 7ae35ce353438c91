"""Finds the steps of a plan that may read many rows which do not reach the result.

A step that finds many rows is fine if each of them gives a row of the result.  It is *waste* if a
later step may drop the rows, or if the head may merge them.  The rows of an event are followed
through further rules, until they reach a result.

The engine fixes some waste by itself, and that is left out here: it keeps totals, the summaries of
large groups, and the matches of a computed column.  See `native_evaluator.py`.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Literal, Protocol

from bloomish.runtime.evaluate.cost.cardinality import (
    Cardinalities,
    implied_registers,
    registers_read,
    step_column_values,
)
from bloomish.runtime.evaluate.plan.plan_types import (
    DELTA,
    AggregateColumn,
    AtomStep,
    Data,
    DeltaPlan,
    EachStep,
    ForkStep,
    HintStep,
    Order,
    RulePlan,
    Source,
    Step,
    TestStep,
    ValueStep,
)

Why = Literal[
    "test", "inequality", "comparison", "negation", "join", "ties", "bound", "aggregate", "repeats",
    "unused", "search", "recursion", "traversal", "rebuild", "lattice", "ranks", "collect", "copy",
    "nothing", "unchanged",
]  # fmt: skip
_ORDERING = ("<", "<=", ">", ">=")


@dataclass(eq=False)
class WastedRead:
    """Rows of a stored relation that a rule reads, and why they may not reach the result."""

    rule: RulePlan
    relation: int
    step: AtomStep | None = None
    """The step that reads the rows, unless the engine does so in a way of its own."""
    driver: int | None = None
    """In a maintained rule: the relation whose change makes the rule read."""
    why: Why = "unused"
    other: int | None = None
    """The relation that the rows are joined with, or tested against."""
    is_local: bool = False
    """Whether it depends only on stored rows which rows are dropped, and not on the event."""
    has_fork: bool = False
    """Whether the engine begins with another lookup if that finds fewer rows."""
    reached: set[int] = field(default_factory=set)
    """The events that have a row for each of the rows."""

    is_needed: bool = False
    """Whether the rows have turned out to reach the result, so that they are no waste after all."""

    @property
    def stops_early(self) -> bool:
        """Whether the step reads in order, and only until the rule has enough rows."""
        return bool(self.step and self.step.order and self.step.order.first)


@dataclass
class _WideStep:
    """A step with many rows, while no later step has dropped any of them."""

    place: int
    wastes: list[WastedRead]
    varying: set[int]
    """The registers that differ between its rows."""
    in_range: set[int] = field(default_factory=set)
    """The registers whose bounds an earlier rule has applied."""
    is_certain: bool = False
    """Whether each row has a match, so that no later step drops it."""

    def record_drop(self, why: Why, other: int | None = None, is_local: bool = False) -> None:
        """Note why the rows may not reach the result, unless there is a reason already."""
        for waste in self.wastes:
            if waste.why in ("unused", "ties", "bound"):
                waste.why = why
                waste.other = other
                waste.is_local = is_local


class EventRoles(Protocol):
    """Says what the events of a plan are for."""

    def is_wanted_by_user(self, relation: int) -> bool:
        """Return whether the user asks for its rows."""

    def is_demanded(self, relation: int) -> bool:
        """Return whether it has only rows that the rule which reads it has asked for."""

    def is_changed_table(self, relation: int) -> bool:
        """Return whether it has the requested rows of a table, as they are after a call."""

    def has_only_matches(self, relation: int) -> bool:
        """Return whether each of its rows is known to have a match in the rule that reads it."""


def find_wasted_reads(sizes: Cardinalities, roles: EventRoles) -> Iterator[WastedRead]:
    """Yield all waste of a plan, and the reads of events that are needed."""
    plan = sizes.plan
    events = _EventFlow(sizes, roles)
    for stratum in plan.strata:
        for number in stratum.rules:
            rule = plan.rules[number]
            if any(delta.same for delta in rule.deltas):
                yield from _recursion_waste(sizes, rule)
            if not rule.each_tick:
                yield from _wasted_reads_of_view(sizes, rule, stratum.recursive)
            elif rule.copies is None or plan.relations[rule.copies].ephemeral:
                events.trace_rule(rule)
            elif not sizes.has_few_rows(rule.copies, ()):
                yield WastedRead(rule, rule.copies, why="copy")
    for waste in events.wastes:
        is_result_row = waste.why != "bound" and any(map(roles.is_wanted_by_user, waste.reached))
        waste.is_needed = is_result_row or (waste.stops_early and waste.why == "unused")
        yield waste


def _recursion_waste(sizes: Cardinalities, rule: RulePlan) -> Iterator[WastedRead]:
    head = sizes.plan.relations[rule.head]
    stored = [relation for relation in rule.reads if not sizes.plan.relations[relation].ephemeral]
    large = [
        relation
        for relation in stored
        if not sizes.has_few_rows(relation, ()) and sizes.can_change(relation)
    ]
    loses = head.kind == "view" and sizes.can_lose_match(rule)
    if large and (loses or rule.each_tick):
        of_view: Why = "rebuild" if head.merges or rule.aggregate else "recursion"
        read = min(large, key=lambda relation: relation == rule.head)
        yield WastedRead(rule, read, why="traversal" if rule.each_tick else of_view)


def _wasted_reads_of_view(
    sizes: Cardinalities, rule: RulePlan, is_recursive: bool
) -> Iterator[WastedRead]:
    """Yield the waste of a rule that follows the changes of its body."""
    deltas = [delta for delta in rule.deltas if sizes.can_change(delta.relation)]
    columns = rule.aggregate.columns if rule.aggregate else []
    joins = [_wasted_reads_of_delta_join(sizes, rule, delta, columns) for delta in deltas]
    yield from (waste for join in joins for waste in join.wastes if waste.why != "unused")
    if rule.bound is None or not deltas:
        return
    head = sizes.plan.relations[rule.head]
    width = rule.bound.width
    group = sizes.bounded_values(rule.full, sizes.distinguishing_values(rule)[:width])
    large = [
        step.relation
        for place, step in enumerate(rule.full)
        if isinstance(step, AtomStep) and step.kind == "rows" and place not in group.places
    ]
    if large and rule.aggregate and columns[0].kind.ranks and not rule.aggregate.cut:
        yield WastedRead(rule, large[0], why="ranks")
    elif large and any(column.kind.collects for column in columns):
        yield WastedRead(rule, large[0], why="collect")
    elif head.kind != "view" or not sizes.can_lose_match(rule):
        return
    elif large and head.merges:
        yield WastedRead(rule, large[0], why="lattice")
    elif not columns or not all(one.kind.is_running and one.counts_duplicates for one in columns):
        # To keep the matches of a rule is cheap only if they can be counted, and if they are few.
        positive = (join for delta, join in zip(deltas, joins, strict=True) if not delta.negated)
        are_many = all(join.wastes for join in positive) or any(join.skips for join in joins)
        if are_many or is_recursive or not rule.counts_changes:
            for waste in _JoinAnalysis(sizes, rule, rule.bound.steps, None).wastes:
                if waste.why != "unused" or (columns and not rule.counts_changes):
                    yield WastedRead(rule, waste.relation, waste.step, why="search")


def _wasted_reads_of_delta_join(
    sizes: Cardinalities, rule: RulePlan, delta: DeltaPlan, aggregates: Sequence[AggregateColumn]
) -> _JoinAnalysis:
    """Return the join for a change of one literal, with the reasons for its waste."""
    join = _JoinAnalysis(sizes, rule, delta.steps, delta.relation)
    given = sizes.distinguishing_values(rule)
    start, change = next(
        (index, step) for index, step in enumerate(delta.steps) if isinstance(step, AtomStep)
    )
    if aggregates:
        given += (value for _, value in step_column_values(change))
    places = sizes.bounded_values(delta.steps, given).places
    # A match may derive a row that the view has already, or leave an extreme as it was.
    counts = any(column.counts_duplicates or column.kind.ranks for column in aggregates)
    changes_results = rule.aggregate is None or (counts and not rule.aggregate.cut)
    # Another row of the changed relation may have the same matches, or replace this one.
    is_covered = rule.aggregate is None and start not in places and not delta.negated
    for many in join.open:
        if not changes_results or many.place not in places:
            many.record_drop("aggregate" if aggregates else "repeats")
        elif is_covered or _update_may_cancel_out(
            sizes, rule, delta, change, delta.steps[many.place]
        ):
            many.record_drop("unchanged", delta.relation)
    return join


def _update_may_cancel_out(
    sizes: Cardinalities, rule: RulePlan, delta: DeltaPlan, change: AtomStep, step: Step
) -> bool:
    """Return whether a row may be replaced by one that differs neither for a step nor the head.

    The engine notices that by itself if the rows are twins, or block the same matches.
    """
    assert isinstance(step, AtomStep)
    hashed = step.order.equal if step.order else ()
    values = [*(arg.value for arg in rule.args), *step.key, *hashed]
    shown = set[int]().union(*(implied_registers(value, set()) for value in values))
    seen = {
        column for column, value in step_column_values(change) if registers_read(value) <= shown
    }
    needed = {*range(sizes.plan.relations[change.relation].arity)}
    if delta.negated:
        needed = {column for column, _ in step_column_values(change)}
    elif delta.twins:
        needed = {*delta.twins.columns}
    return not needed <= seen and sizes.may_replace_rows(change.relation)


class _EventFlow:
    """Follows the rows that events read, from rule to rule."""

    def __init__(self, sizes: Cardinalities, roles: EventRoles) -> None:
        self._sizes = sizes
        self.roles = roles
        self.wastes: list[WastedRead] = []
        self.carried: dict[int, list[WastedRead]] = {}
        """For each event: the reads for whose rows it has a row."""
        self.varying: dict[int, set[int]] = {}
        """For each event: the columns that have many values."""
        self._copied: dict[tuple[int, int], set[tuple[int, int]]] = {}
        """For each column of an event: the columns of earlier events from which it is copied."""

    def column_sources(self, relation: int, column: int) -> set[tuple[int, int]]:
        """Return a column of an event, and those from which it is copied."""
        return {(relation, column), *self._copied.get((relation, column), ())}

    def value_sources(self, value: Data, steps: Sequence[Step]) -> set[tuple[int, int]]:
        """Return the columns of events from which some steps take a value as it is."""
        relations = self._sizes.plan.relations
        atoms = (step for step in steps if isinstance(step, AtomStep) and step.kind == "rows")
        return {
            source
            for step in atoms
            for column, cell in step_column_values(step)
            if cell == value and relations[step.relation].ephemeral
            for source in self.column_sources(step.relation, column)
        }

    def is_narrowed_to_range(self, relation: int) -> bool:
        """Return whether an event has only the stored rows in the range that its reader wants."""
        reads = (waste.step for waste in self.carried.get(relation, ()))
        return self.roles.is_changed_table(relation) and all(read and read.order for read in reads)

    def _constant_values(self, steps: Sequence[Step]) -> Iterator[Data]:
        """Yield what steps read from those columns of an event in which all its rows agree."""
        for step in steps:
            if isinstance(step, AtomStep) and step.kind == "rows" and step.relation in self.varying:
                cells = step_column_values(step)
                yield from (one for at, one in cells if at not in self.varying[step.relation])

    def trace_rule(self, rule: RulePlan) -> None:
        """Add the reads of a rule, and pass on to its head those that it does not drop."""
        sizes = self._sizes
        shown = self._sizes.distinguishing_values(rule)
        steps = full = _steps_for_large_tables(sizes, rule.full)
        given = shown
        for number in (*rule.more, *(rule.totals.ended if rule.totals else ())):
            self.trace_rule(sizes.plan.rules[number])
        if rule.totals is not None:
            reading = sizes.plan.rules[rule.totals.reading]
            plain = sizes.distinguishing_values(reading)[: len(shown)]
            # The engine uses totals only while each row of the result comes from one total.
            if (
                _atom_step_positions(reading.full)
                <= sizes.bounded_values(reading.full, plain).places
            ):
                steps = reading.full
                given = plain
                keeping = sizes.plan.rules[rule.totals.keeping]
                # The engine keeps no empty totals.
                if any(step.kind != "let" for step in keeping.full[1:]):
                    self.wastes.append(WastedRead(rule, keeping.reads[0], why="nothing"))
        if rule.aggregate is not None and steps is full:
            lists = (column.value for column in rule.aggregate.columns if column.kind.collects)
            given = [*given, *(rule.args[place].value for place in lists)]
        join = _JoinAnalysis(sizes, rule, steps, None, self)
        self.wastes += join.wastes
        for column, value in enumerate(given):
            self._copied.setdefault((rule.head, column), set()).update(
                self.value_sources(value[-1] if value[0] == "conform" else value, steps)
            )
        if not join.open:
            return
        places = sizes.bounded_values(steps, given).places
        same = sizes.bounded_values(steps, self._constant_values(steps)).registers
        varying = {place for place, value in enumerate(given) if not registers_read(value) <= same}
        self.varying.setdefault(rule.head, set()).update(varying)
        # An event gets only its first ranks from totals.  Without these, it ranks all rows.
        ranks_all = bool(rule.aggregate and rule.aggregate.cut) and steps is full
        for many in join.open:
            if many.wastes[0].stops_early:
                continue
            if ranks_all or many.place not in places:
                many.record_drop("aggregate" if rule.aggregate else "repeats")
                continue
            if steps is not full and sizes.has_few_rows(rule.head, ()):  # one total for each row
                self.wastes = [waste for waste in self.wastes if waste not in many.wastes]
                continue
            self.carried.setdefault(rule.head, []).extend(many.wastes)
            for waste in many.wastes:
                waste.reached.add(rule.head)


def _steps_for_large_tables(sizes: Cardinalities, steps: list[Step]) -> list[Step]:
    """Return the steps of a join with the branch that a page takes once a lookup has many rows.

    That branch begins with an event: see `plan/page_order.py`.
    """
    for place, step in enumerate(steps):
        match step:
            case ForkStep(branches=[[AtomStep(binds=[]) as first, *rest]]):
                if sizes.plan.relations[first.relation].ephemeral:
                    return [*steps[:place], *rest]
    return steps


def _atom_step_positions(steps: Sequence[Step]) -> set[int]:
    return {
        index
        for index, step in enumerate(steps)
        if isinstance(step, AtomStep) and step.kind == "rows"
    }


class _JoinAnalysis:
    """Goes through the steps of one join.

    `wastes` has its reads of many stored rows, and `open` the steps whose rows reach the head.
    """

    def __init__(
        self,
        sizes: Cardinalities,
        rule: RulePlan,
        steps: Sequence[Step],
        driver: int | None,
        events: _EventFlow | None = None,
    ) -> None:

        def as_it_counts(step: Step) -> Step:
            """Ignore a range over an event: the reads that fill the event have happened anyway."""
            if not isinstance(step, AtomStep) or not sizes.plan.relations[step.relation].ephemeral:
                return step
            return (
                step
                if events and events.is_narrowed_to_range(step.relation)
                else step._replace(order=None)
            )

        steps = [*map(as_it_counts, steps)]
        self._sizes = sizes
        self._rule = rule
        self._steps = steps
        self._driver = driver
        self._events = events
        self._has_filtered = False
        self.wastes: list[WastedRead] = []
        self.open: list[_WideStep] = []
        self.skips = False
        """Whether a step matches many rows, but reads only the first."""
        for place, step in enumerate(steps):
            match step:
                case ForkStep() if not self.open and any(map(self._reads_few_rows, step.branches)):
                    break  # the engine takes that branch, unless the next step has few rows, too
                case AtomStep():
                    self._visit_atom(place, step)
                case TestStep(literal=source) | ValueStep(source=source) if (
                    self._is_range_already_applied(source, place)
                ):
                    self._has_filtered = True
                case TestStep():
                    self._visit_test(step.test)
                case ValueStep(kind="same"):
                    self._visit_test(("binary", "==", ("reg", step.register), step.value))
                case ValueStep() | HintStep():
                    self._propagate_registers({step.register}, registers_read(step.value))
                case EachStep():
                    self._propagate_registers(
                        {register for _, register in step.binds}, {*step.uses}
                    )
                    if step.same or step.equal:
                        self._visit_test(("each", step.source, step.same))

    def _reads_few_rows(self, branch: Sequence[Step]) -> bool:
        """Return whether a branch of a call's rule reads few rows, however large the tables are."""
        return self._rule.each_tick and not any(
            isinstance(step, EachStep)
            or (isinstance(step, AtomStep) and step.kind == "rows" and self._matches_many(step))
            for step in branch
        )

    def _is_range_already_applied(self, source: Source | None, place: int) -> bool:
        """Return whether an earlier step has read only the range in which a comparison holds."""
        orders = (step.order for step in self._steps[:place] if isinstance(step, AtomStep))
        return any(order and source in order.solves for order in orders)

    def _propagate_registers(self, made: set[int], used: set[int]) -> None:
        for many in self.open:
            if many.varying & used:
                many.varying |= made

    def _note_filtering_step(self, why: Why, used: set[int], other: int | None = None) -> None:
        """Note that a step which reads the registers `used` may drop any match."""
        for many in self.open:
            if not many.is_certain:
                many.record_drop(why, other, is_local=bool(used) and used <= many.varying)
        self.open[:] = (many for many in self.open if many.is_certain)

    def _visit_test(self, test: Data) -> None:
        if test[0] == "not" and test[1][:2] == ("binary", "=="):
            test = ("binary", "!=", *test[1][2:])
        used = registers_read(test)
        tested = [many for many in self.open if many.varying & used]
        self._has_filtered = True
        if not tested or all(self._drops_few_rows(many, test) for many in tested):
            return  # a test of other values repeats what a lookup has ensured
        op = test[1] if test[0] == "binary" else ""
        self._note_filtering_step(
            "inequality" if op == "!=" else "comparison" if _is_inequality(test) else "test", used
        )

    def _drops_few_rows(self, many: _WideStep, test: Data) -> bool:
        """Return whether a test drops only few rows of a step, or only those at a range's end."""
        step = self._steps[many.place]
        assert isinstance(step, AtomStep)
        is_bound = _is_inequality(test) or test[0] != "binary"  # or a prefix
        if is_bound and many.varying & registers_read(test) <= many.in_range:
            return True
        if test[0] != "binary":
            return False
        _, op, left, right = test
        ranks = [
            value
            for column, value in step_column_values(step)
            if self._sizes.has_rank_limit(step.relation, column)
        ]
        if registers_read(test) == registers_read(ranks):
            return True  # the relation has only the first ranks
        if self._rule.lenient and op in _ORDERING and step.order and step.order.most:
            # The compiler has solved a test of a `due` rule, such as `now() - at > 60`, for `at`.
            own = {register for column, register in step.binds if column == step.order.column}
            if any(
                registers_read(test) == own | self._origin_registers(bound.value)
                for bound in step.order.most
            ):
                return True
        for own, other, is_left in ((left, right, True), (right, left, False)):
            column = next(
                (
                    position
                    for position, value in step_column_values(step)
                    if value == _without_constant(own)
                ),
                None,
            )
            if column is None or many.varying & registers_read(other):
                continue
            if op == "!=":
                return self._sizes.has_few_rows(step.relation, {*step.columns, column})
            order = step.order
            is_upper = ("<" in op) == is_left
            if op in _ORDERING and order and order.column == column:
                ends = order.most if is_upper else order.least
                if any(
                    self._origin_registers(end.value) == self._origin_registers(other)
                    for end in ends
                ):
                    return True
        return False

    def _origin_registers(self, value: Data) -> set[int]:
        """Return the registers of rows from which a value is computed."""
        found = registers_read(value)
        for step in reversed(self._steps):
            if isinstance(step, (ValueStep, HintStep)) and step.kind != "same":
                if step.register in found:
                    found = found - {step.register} | registers_read(step.value)
        return found

    def _visit_atom(self, place: int, step: AtomStep) -> None:
        if step.access == DELTA:
            return
        is_event = self._sizes.plan.relations[step.relation].ephemeral
        used = registers_read([step.key, step.checks])
        has_filtered = self._has_filtered
        if is_event and not any(many.varying & used for many in self.open):
            pass  # such as a lookup by the id of the call
        elif step.kind == "absent":
            if not (is_event and self._negation_drops_few_rows(step)):
                self._note_filtering_step("negation", used, step.relation)
        elif self._may_find_nothing(step) and not self._always_matches(place, step):
            self._note_filtering_step("join", used, step.relation)
        self._has_filtered |= not is_event or bool(step.kind == "absent" or step.checks)
        self._propagate_registers({register for _, register in step.binds}, used)
        if step.kind == "absent" or not self._matches_many(step):
            return
        if not self._reads_all_matches(place, step):
            self.skips = True
        elif is_event:
            self._read_event(place, step, has_filtered)
        else:
            self._read_stored(place, step)

    def _negation_drops_few_rows(self, step: AtomStep) -> bool:
        """Return whether a negated event has few rows, each of which drops few of the rows read."""
        used = registers_read([step.key, step.checks])
        for many in self.open:
            read = self._steps[many.place]
            assert isinstance(read, AtomStep)
            columns = {
                column
                for column, value in step_column_values(read)
                if registers_read(value) <= used
            }
            if not self._sizes.has_few_rows(read.relation, {*read.columns, *columns}):
                return False
        return self._sizes.has_few_rows(step.relation, ())

    def _may_find_nothing(self, step: AtomStep) -> bool:
        """Return whether a step may find no row in large tables."""
        is_lookup = bool(step.columns or step.checks or step.order)
        return is_lookup or self._sizes.may_be_empty(step.relation)

    def _always_matches(self, place: int, step: AtomStep) -> bool:
        """Return whether a lookup finds a row for each match so far."""
        relations = self._sizes.plan.relations
        wanted = [*zip(step.columns, step.key, strict=True)]
        order = step.order
        if (
            step.checks
            or step.equal
            or (order and (order.least or order.most or order.equal or order.skips_none))
        ):
            return False
        source, columns = self._sizes.projection(step.relation)
        for earlier in self._steps[:place]:
            if isinstance(earlier, AtomStep) and earlier.kind == "rows":
                row = [*step_column_values(earlier)]
                names = (earlier.relation, step.relation)
                earlier_source, earlier_columns = self._sizes.projection(earlier.relation)
                cells = [(earlier_columns[column], value) for column, value in row]
                if earlier_source == source and all(
                    (columns[column], value) in cells for column, value in wanted
                ):
                    return True
                for *tables, pairs in self._sizes.tables.references:
                    theirs = [
                        (to, value) for of, to in pairs for position, value in row if position == of
                    ]
                    if tables == [relations[relation].name for relation in names]:
                        if all(cell in theirs for cell in wanted):
                            return True
        return False

    def _matches_many(self, step: AtomStep) -> bool:
        columns = {*step.columns}
        if step.order and self._sizes.short_range_anchor(step, self._steps):
            columns.add(step.order.column)
        return not self._sizes.has_few_rows(step.relation, columns)

    def _reads_all_matches(self, place: int, step: AtomStep) -> bool:
        """Return whether a step reads all rows that it matches.  Otherwise the first is enough."""
        if step.order and step.order.witness_tests and not step.equal:
            # A test that the range does not imply may drop many rows before one passes.
            if len(step.order.witness_tests) <= len({*step.order.solves}):
                return self._reads_its_bound(step, step.order)
        later = registers_read([self._steps[place + 1 :], [arg.value for arg in self._rule.args]])
        later |= {
            later_step.register
            for later_step in self._steps[place + 1 :]
            if isinstance(later_step, ValueStep)
        }
        needs_values = any(register in later for _, register in step.binds)
        return needs_values or bool(step.equal) or self._rule.aggregate is not None

    def _open_wide_step(self, place: int, step: AtomStep, found: list[WastedRead]) -> _WideStep:
        varying = {register for column, register in step.binds if column not in step.columns}
        many = _WideStep(place, found, varying)
        self.open.append(many)
        return many

    def _read_stored(self, place: int, step: AtomStep) -> None:
        has_fork = place > 0 and isinstance(self._steps[place - 1], ForkStep)
        waste = WastedRead(self._rule, step.relation, step, self._driver, has_fork=has_fork)
        self.wastes.append(waste)
        many = self._open_wide_step(place, step, [waste])
        if step.order and waste.stops_early:
            if not self._sizes.has_few_rows(step.relation, {*step.columns, step.order.column}):
                many.record_drop("ties")
        if step.order and self._reads_its_bound(step, step.order):
            many.record_drop("bound")
        if step.equal or step.checks:
            self._note_filtering_step("test", many.varying)

    def _reads_its_bound(self, step: AtomStep, order: Order) -> bool:
        """Return whether a step may read many rows that equal a bound which they must not equal.

        Beside a range with two ends, the rows at one end count as few.
        """
        if (order.least and order.most) or not order.reads_ties:
            return False
        column = {order.column} if self._sizes.order_column_type(step) else set()
        return not self._sizes.has_few_rows(step.relation, {*step.columns, *column})

    def _read_event(self, place: int, step: AtomStep, has_filtered: bool) -> None:
        if self._events is None or not (found := self._events.carried.get(step.relation)):
            return
        events = self._events
        tested = [*zip(step.columns, step.key, strict=True), *step.checks]
        if step.equal or events.varying[step.relation] & {column for column, _ in tested}:
            return
        # All rows of the event have been computed, but the join may end before it reads them.
        finds_them = not has_filtered and all(
            events.column_sources(step.relation, column)
            & events.value_sources(value, self._steps[:place])
            for column, value in tested
        )
        if finds_them or events.roles.is_demanded(step.relation):
            many = self._open_wide_step(place, step, found)
            many.is_certain = events.roles.has_only_matches(step.relation)
            for column, register in step.binds:
                sources = events.column_sources(step.relation, column)
                if any(events.roles.has_only_matches(source) for source, _ in sources):
                    many.in_range.add(register)


def _without_constant(value: Data) -> Data:
    match value:
        case ("binary", "+" | "-", inner, ("const", _)) | ("binary", "+", ("const", _), inner):
            found: Data = inner
            return found
    return value


def _is_inequality(test: object) -> bool:
    """Return whether a condition is a comparison such as `<`, or combines one with others."""
    match test:
        case ("binary", "and" | "or", *parts) | ("not", *parts):
            return any(map(_is_inequality, parts))
        case ("binary", op, *_):
            return op in _ORDERING
    return False
