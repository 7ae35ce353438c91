"""Rewrites the rules of a service so that they run for each call, on the state before or after it.

A view that is not kept is computed on demand: only the rows that a call reads (Bancilhon, Maier,
Sagiv, Ullman, "Magic Sets and Other Strange Ways to Implement Logic Programs", PODS 1986).  Each
literal gets its own copy of the view.  So the result is stratified if the service is.

A computed column does not narrow the view if it is a `float`, a `bool` or optional.  If a page
shows a view with several rules, the call computes it for all matches, unless the rules are an
`or_zero` or a default with `notin`.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import count, product

from bloomish import ir
from bloomish.analysis.services.compiler.aggregate_deltas import (
    delta_match_bodies,
    has_plain_key,
    is_incremental_aggregate,
    key_arguments,
    written_key_atoms,
)
from bloomish.analysis.services.compiler.base_and_pending_state import (
    ChangeScratches,
    StateCollections,
)
from bloomish.analysis.services.compiler.index_selection import (
    inline_view,
    with_deadline_scan,
    with_index_scan,
    with_named_keys,
)
from bloomish.analysis.services.compiler.multi_column_sort import VALUES
from bloomish.analysis.services.compiler.predicate_pushdown import (
    pushdown_conditions,
    range_literals,
)
from bloomish.analysis.services.compiler.program_builder import (
    CALL,
    INT,
    NOW,
    WILD,
    ProgramBuilder,
    Scratch,
    fresh_variables,
    make_atom,
    negated_atom,
    tuple_fields,
    without_keys,
)
from bloomish.analysis.services.compiler.transitive_closure import (
    TransitiveClosure,
    transitive_closure,
)
from bloomish.analysis.services.compiler.union_of_lookups import Lookups, Union
from bloomish.analysis.services.compiler.view_keys import key_bodies
from bloomish.analysis.services.compiler.view_materialization import (
    ViewProperties,
    has_fallible_computation,
)
from bloomish.ir import expression_rewriting
from bloomish.ir.early_termination import ordered_atom_indices
from bloomish.ir.service_structure import (
    AFTER,
    DUE,
    FAILING,
    IN_RANGE,
    KEYS,
    MATCHES,
    SORT_KEY,
    Written,
    has_sort_key,
    part_name,
)
from bloomish.ir.variable_binding import binding_patterns, is_positive
from bloomish.ir.walk import (
    LEAVES,
    aggregate_kinds,
    atoms_of,
    is_ranking,
    mentions,
    variables_of,
    walk_expressions,
)

Own = Callable[[ir.Atom], Sequence[ir.Literal] | None]
"""Returns what replaces an atom that belongs to the call; None for an atom about the state."""


def _replace_now(expr: ir.Expr) -> ir.Expr | None:
    return NOW if isinstance(expr, ir.Now) else None


def _mask_unbound_arguments(literal: ir.Literal, known: set[str]) -> ir.Literal:
    """Return an atom with `_` for each computed argument that needs a variable not in `known`."""
    if not is_positive(literal):
        return literal
    args = (
        arg if isinstance(arg, ir.Var) or variables_of(arg) <= known else ir.Wild()
        for arg in literal.args
    )
    return replace(literal, args=tuple(args))


def per_call_head(rule: ir.Rule) -> tuple[ir.HeadArg, ...]:
    """Return a rule's head arguments, adapted to the result of `BodyRewriter.rewrite_body`."""
    return tuple(
        _rank_per_call(expression_rewriting.transform_head_arg(arg, _replace_now))
        for arg in rule.args
    )


def _rank_per_call(arg: ir.HeadArg) -> ir.HeadArg:
    """Make an `index` aggregate rank the rows of each call separately.

    Other aggregates need no change, because the call's id in the head already groups them.
    """
    if not isinstance(arg, ir.Aggregate) or not arg.kind.ranks:
        return arg
    if arg.by is None:
        return replace(arg, by=CALL)
    per = arg.by.items if isinstance(arg.by, ir.TupleExpr) else (arg.by,)
    return replace(arg, by=ir.TupleExpr((CALL, *per)))


def _with_named_groups(rule: ir.Rule, places: Sequence[int]) -> ir.Rule:
    """Move the computation of some head columns into the body, so that calls can bind them."""
    args = [*rule.args]
    tests = []
    for place in places:
        if not isinstance(arg := args[place], ir.Aggregate) and has_fallible_computation(arg):
            args[place] = name = ir.Var(f"group__{place}")
            tests.append(ir.Condition(ir.Binary("==", name, arg)))
    return replace(rule, args=tuple(args), body=(*rule.body, *tests)) if tests else rule


def _is_existence_test(
    rule: ir.Rule, literal: ir.Atom, places: Sequence[int], known: set[str]
) -> bool:
    """Return whether a rule only asks if an atom has a row with the values in some `places`."""
    uses = Counter(expr for expr in walk_expressions(rule) if isinstance(expr, ir.Var))
    return (literal.negated or not aggregate_kinds(rule)) and all(
        arg == WILD or (isinstance(arg, ir.Var) and uses[arg] == 1 and arg.name not in known)
        for place, arg in enumerate(literal.args)
        if place not in places
    )


def _reads_distinct_values(literal: ir.Literal) -> bool:
    """Return whether a literal reads a view of `multi_column_sort.py`, in either state."""
    name = literal.collection if isinstance(literal, ir.Atom) else ""
    return VALUES in name and not has_sort_key(name)


def _only_columns(atom: ir.Atom, places: Sequence[int]) -> ir.Atom:
    """Return a positive atom with the arguments in some `places`, and `_` for all others."""
    args = (arg if place in places else WILD for place, arg in enumerate(atom.args))
    return ir.Atom(atom.collection, tuple(args))


def current_call_atom(rows: Scratch, literal: ir.Atom) -> ir.Atom:
    """Return an atom that reads the rows of the current call in a scratch."""
    return replace(rows(CALL, *literal.args), negated=literal.negated)


@dataclass(frozen=True)
class BodyRewriter:
    """Rewrites rule bodies to read `state`, for the calls of one operation.

    With `changes`, the bodies read the state after each call.  The names of new collections begin
    with `path`.  The calls come from the `Evaluation` that is embedded at `evaluation`.  If
    `keeps` is False, a read never makes the replica keep a view up to date.
    """

    out: ProgramBuilder
    service: Written
    views: ViewProperties
    state: StateCollections
    path: str
    evaluation: str
    changes: Mapping[str, ChangeScratches] = field(default_factory=dict)
    keeps: bool = True

    @property
    def clock(self) -> str:
        """The collection that holds `now()`."""
        return f"{self.evaluation}.now"

    def for_state_after(self, changes: Mapping[str, ChangeScratches]) -> BodyRewriter:
        """Return a reader of the state after each call."""
        return replace(self, path=part_name(self.path, AFTER), changes=changes)

    def is_changed(self, collection: str) -> bool:
        """Return whether the call may have changed a table or a view."""
        return not self.service.base_tables(collection).isdisjoint(self.changes)

    def walked_closure(self, name: str) -> TransitiveClosure | None:
        """Return a view as a transitive closure, unless this read can use the kept view."""
        if self.keeps and not self.is_changed(name):
            return None
        return transitive_closure(self.service, self.views, name)

    def _has_monotone_demand(self, literal: ir.Atom) -> bool:
        """Return whether a recursion may decide which rows of an atom are computed."""
        name = literal.collection
        return not (
            literal.negated or self.views.is_view(name) or self.service.has_lattice_columns(name)
        )

    def rewrite_body(
        self, rule: ir.Rule, *start: ir.Literal, own: Own = lambda literal: None
    ) -> list[ir.Literal]:
        """Return the body of a rule for one call.  `start` or `own` must bind the call's id."""
        done = [*start, *([make_atom(self.clock, NOW)] if mentions(rule, ir.Now) else [])]
        recursive: list[ir.Literal] = []
        waiting: list[ir.Atom] = []
        written_before: dict[ir.Atom, list[ir.Literal]] = {}
        for original in rule.body:
            literal = expression_rewriting.transform_literal(original, _replace_now)
            if not isinstance(literal, ir.Atom):
                done.append(literal)
            elif (replaced := own(literal)) is not None:
                in_cycle = literal.collection in self.views.recursive_component(rule.head)
                (recursive if in_cycle else done).extend(replaced)
            elif self.is_changed(literal.collection) or (
                self.views.is_view(literal.collection)
                and not (self.keeps and literal.collection.startswith(VALUES))
            ):
                waiting.append(literal)
                written_before.setdefault(literal, list(done))
            else:
                done.append(replace(literal, collection=self.state.name(literal.collection)))
        is_walk = (
            bool(recursive and waiting)
            and any(variables_of(literal) - {CALL.name} for literal in start)
            and not any(
                map(self.service.has_lattice_columns, self.views.recursive_component(rule.head))
            )
            and all(map(self._has_monotone_demand, waiting))
            and not any(map(has_fallible_computation, rule.body))
        )
        if is_walk:  # each step asks only for the rows at the nodes that it has reached
            done += recursive
            recursive = []
        while waiting:
            before, known = self._runnable_literals(done)
            places = {
                waiting_atom: self._bound_columns(waiting_atom, before, known)
                for waiting_atom in waiting
            }
            best = max(
                waiting,
                key=lambda waiting_atom: (not waiting_atom.negated, len(places[waiting_atom])),
            )
            # A computation can fail, so the literals written to its left must filter its arguments
            # first.
            if any(map(has_fallible_computation, (best, *before))):
                earlier = waiting[: waiting.index(best)]
                best = next(
                    (
                        earlier_atom
                        for earlier_atom in earlier
                        if variables_of(earlier_atom) <= known
                    ),
                    best,
                )
                before, _ = self._runnable_literals(done, guards=written_before[best])
            waiting.remove(best)
            bound = set[str]().union(*map(variables_of, start))
            is_test = (
                not is_walk
                and best.collection in self.changes
                and _is_existence_test(rule, best, places[best], bound)
            )
            others = [*done, *waiting, *recursive]
            narrowed = self._filtered_table_atom(best, places[best], before, others, rule)
            done.append(
                narrowed
                or self._kept_view_atom(best, places[best], before, done, rule)
                or self._view_in_range_atom(best, places[best], before, done, rule)
                or self._rewrite_atom(best, places[best], before, rule, is_test)
            )
            for guards in written_before.values():
                guards.append(done[-1])
        return done + recursive

    def _runnable_literals(
        self, body: Sequence[ir.Literal], guards: Sequence[ir.Literal] = ()
    ) -> tuple[list[ir.Literal], set[str]]:
        """Return the literals that can run from the call's values alone, and the variables bound.

        Scans of whole tables are left out.  A test is left out too if it might fail on a row that
        the rest of the body excludes, unless the test is among the `guards`.
        """
        known = {CALL.name}
        found = []
        rest = list(body)
        while True:
            for place, literal in enumerate(
                _mask_unbound_arguments(literal, known) for literal in rest
            ):
                ways = [way for way in binding_patterns(literal) if way.needs <= known]
                binds = bool(ways and ways[0].binds - known)
                if ways and (literal in guards or self._narrows_demand(literal, known, binds)):
                    known |= ways[0].binds
                    found.append(literal)
                    del rest[place]
                    break
            else:
                return found, known

    def _narrows_demand(self, literal: ir.Literal, known: set[str], binds: bool) -> bool:
        if not is_positive(literal):
            return binds or not has_fallible_computation(literal)
        if literal.order is not None and not known >= {*literal.order.after}:
            return False  # its bound comes from a view that is still to be read
        return literal.collection == self.clock or any(
            not isinstance(arg, ir.Wild) and variables_of(arg) <= known for arg in literal.args
        )

    def _bound_columns(
        self, literal: ir.Atom, before: list[ir.Literal], known: set[str]
    ) -> list[int]:
        """Return the columns of an atom whose values are known before it is read.

        Only the rows with these values need to be computed.
        """
        name = literal.collection
        columns = self.service.collections[name].columns
        if closure := self.walked_closure(name):
            places = [closure.start, 1 - closure.start]
        elif self.views.is_view(name):
            places = self.views.selectable_columns(name)
        else:
            places = [
                position
                for position, column in enumerate(columns)
                if not isinstance(column.type, ir.Lattice)
            ]
        bound = [
            place
            for place in places
            if not isinstance(arg := literal.args[place], ir.Wild)
            and variables_of(arg) <= known
            and self.out.fits_column(arg, without_keys(columns)[place], before)
        ]
        return bound[:1] if closure else bound

    def _kept_view_atom(
        self,
        literal: ir.Atom,
        places: list[int],
        before: list[ir.Literal],
        done: list[ir.Literal],
        rule: ir.Rule,
    ) -> ir.Atom | None:
        """Return an atom over a view that the replica keeps, if that suits this read."""
        name = literal.collection
        views = self.views
        if self.keeps and not self.is_changed(name) and views.view_never_fails(name):
            # Computing on demand only the rows that this rule reads would scan the whole ordered
            # table.
            is_scan = rule.stop_after is not None and bool(ordered_atom_indices(before))
            if (
                not places
                or (literal.order is not None and views.can_be_indexed(name))
                or views.is_worth_materializing(name)
                or (is_scan and views.has_linear_size(name))
            ):
                return replace(literal, collection=self.state.name(name))
        return self._ranked_sums_atom(literal, places, before, done, rule)

    def _key_range(
        self, literal: ir.Atom, places: list[int], before: list[ir.Literal], done: list[ir.Literal]
    ) -> tuple[list[int], list[ir.Literal], list[ir.Expr]]:
        """Return the columns that select a view's rows, and the `range_literals` for them.

        If the literals in `done` give no range, these columns are only the known `places`.
        """
        known = self._runnable_literals(before, guards=before)[1]
        free = [
            place
            for place in self.views.selectable_columns(literal.collection)
            if isinstance(arg := literal.args[place], ir.Var) and arg.name not in known
        ]
        keys = _only_columns(literal, [*places, *free])
        found, bounds = range_literals(keys, done, known) if free else ([], [])
        return sorted([*places, *free]) if found else places, found, bounds

    def _view_in_range_atom(
        self,
        literal: ir.Atom,
        places: list[int],
        before: list[ir.Literal],
        done: list[ir.Literal],
        rule: ir.Rule,
    ) -> ir.Atom | None:
        """Return an atom over the rows of a view whose keys are in a range, if the rule has one.

        `done` has the literals that are rewritten.  If a bound of the range fails, the call
        computes all rows, because that failure counts only if the rest of the rule matches.
        """
        name = literal.collection
        if literal.negated or rule.stop_after or not self.keeps or self.is_changed(name):
            return None
        if self.views.recursive_component(rule.head):
            return None
        places, found, bounds = self._key_range(literal, places, before, done)
        keys = _only_columns(literal, places)
        bodies = found and key_bodies(self.service, self.views, keys, f"key{len(self.out.rules)}")
        if not bodies:
            return None
        columns = without_keys(self.service.collections[name].columns[place] for place in places)
        counted = self.out.add_per_call_scratch(
            f"{self.path}.{name}.{IN_RANGE}", (*columns, ir.Column("rows", INT))
        )
        row = [literal.args[place] for place in places]
        # With a count, the engine keeps the keys as totals once a range has many rows.
        is_counted = aggregate_kinds(self.views.rules(name)[0]) and not any(map(is_positive, found))
        number = ir.Aggregate("count") if is_counted else ir.Const(1)
        ways: list[tuple[list[ir.Literal], ir.HeadArg]] = [(found, number)]
        if bounds:
            failed = self._failure_atom(f"{self.path}.{name}", bounds, before, rule)
            ways = [([negated_atom(failed), *found], number), ([failed], ir.Const(1))]
        for body, (tests, rows) in product(bodies, ways):
            finding = ir.Rule("", name, (), "<=", tuple(body), span=rule.span)
            self.out.add_rule(
                counted(CALL, *row, rows), *self.rewrite_body(finding, *before, *tests), source=rule
            )
        wanted = self.out.add_per_call_scratch(f"{self.path}.{name}.{KEYS}", columns)
        self.out.add_rule(wanted(CALL, *row), counted(CALL, *row, WILD), source=rule)
        return current_call_atom(self._compute_view_on_demand(name, wanted, places), literal)

    def _failure_atom(
        self, path: str, values: Sequence[ir.Expr], before: Sequence[ir.Literal], rule: ir.Rule
    ) -> ir.Atom:
        """Return an atom that matches if a value fails.  A sort key is None then."""
        column = ir.Column(SORT_KEY, ir.Plain("Optional", ir.Plain("bool")))
        tried = self.out.add_per_call_scratch(f"{path}.{SORT_KEY}", (column,))
        is_computed = ir.Binary("!=", ir.TupleExpr(tuple(values)), ir.Const(None))
        self.out.add_rule(tried(CALL, is_computed), *before, source=rule)
        return tried(CALL, ir.Const(None))

    def _rewrite_atom(
        self,
        literal: ir.Atom,
        places: list[int],
        before: list[ir.Literal],
        rule: ir.Rule,
        is_test: bool,
    ) -> ir.Atom:
        name = literal.collection
        columns = self.service.collections[name].columns
        wanted = self._demand_scratch(literal, places, before, rule)
        if self.views.is_view(name):
            return current_call_atom(self._compute_view_on_demand(name, wanted, places), literal)
        has_key = {*places} >= {*range(self.service.key_size(name))}
        if is_test and not has_key and not self.service.has_lattice_columns(name):
            args = (*(literal.args[place] for place in places), WILD)
            return current_call_atom(
                self._present_values_scratch(name, wanted, places, rule),
                replace(literal, args=args),
            )
        row = fresh_variables("v", len(columns))
        demand = wanted(CALL, *(row[place] for place in places))
        return current_call_atom(self._table_after_call(name, row, demand, (), rule), literal)

    def _demand_scratch(
        self, literal: ir.Atom, places: list[int], before: Sequence[ir.Literal], rule: ir.Rule
    ) -> Scratch:
        """Return a scratch with the values that each call looks up in some columns of an atom."""
        columns = self.service.collections[literal.collection].columns
        shown = without_keys(columns[place] for place in places)
        wanted = self.out.add_per_call_scratch(f"{self.path}.{literal.collection}.wanted", shown)
        self.out.add_rule(
            wanted(CALL, *(literal.args[position] for position in places)), *before, source=rule
        )
        return wanted

    def _ranked_sums_atom(
        self,
        literal: ir.Atom,
        places: list[int],
        before: list[ir.Literal],
        done: list[ir.Literal],
        rule: ir.Rule,
    ) -> ir.Atom | None:
        """Return an atom over kept sums, if a rule ranks the sums of many groups, or tests them.

        If one of the wanted sums has failed, the call computes it again, and so it fails.  A sum
        whose key is outside the rule's range is not wanted.
        """
        name = literal.collection
        views = self.views
        is_scan = rule.stop_after is not None and (ordered_atom_indices(before) or not places)
        if not self.keeps or not (literal.order or is_scan or is_ranking(rule)):
            return None
        if self.is_changed(name) or not views.can_be_ranked(name):
            return None
        if (place := views.fallible_sum_column(name)) is None:
            return None
        every, known = self.state.materialized_sums(name, place)
        if any(map(_reads_distinct_values, before)):  # these lack the groups whose sums fail
            before = [other for other in before if not _reads_distinct_values(other)]
            before, bound = self._runnable_literals(before, guards=before)
            places = self._bound_columns(literal, before, bound)
        others = [
            replace(other, order=None) if isinstance(other, ir.Atom) else other
            for other in done
            if not _reads_distinct_values(other)
        ]
        places, in_range, _ = self._key_range(literal, places, before, others)
        args = [*_only_columns(literal, places).args]
        args[place] = ir.Const(None)
        body = [*before, make_atom(every, *args), *in_range]
        failing = replace(self, path=part_name(self.path, FAILING))
        wanted = failing._demand_scratch(literal, places, body, rule)
        failing._compute_view_on_demand(name, wanted, places)
        return replace(literal, collection=known)

    def _filtered_table_atom(
        self,
        literal: ir.Atom,
        places: list[int],
        before: list[ir.Literal],
        others: list[ir.Literal],
        rule: ir.Rule,
    ) -> ir.Atom | None:
        """Return an atom over a changed table that has only the stored rows which pass some tests.

        Return None if no test narrows these rows: see `predicate_pushdown.py`.
        """
        name = literal.collection
        service = self.service
        if literal.negated or name not in self.changes or service.has_lattice_columns(name):
            return None
        if {*places} >= {*range(service.key_size(name))}:
            return None
        known = self._runnable_literals(before, guards=before)[1]
        given = [
            position
            for position, arg in enumerate(literal.args)
            if arg != WILD and variables_of(arg) <= known
        ]
        tests = pushdown_conditions(literal, others, before, known)
        if not tests or given != places:
            return None
        columns = without_keys(service.collections[name].columns)
        unnamed = zip(fresh_variables("column__", len(columns)), literal.args, strict=True)
        row = [
            arg
            if isinstance(arg, ir.Var)
            and position not in places
            and arg not in literal.args[:position]
            else variable
            for position, (variable, arg) in enumerate(unnamed)
        ]
        tested = frozenset[str]().union(*map(variables_of, tests))
        all_types = self.out.variable_types([*others, literal], service.collections)
        types = self.out.variable_types(before, service.collections)
        passed = [ir.Column(variable, types[variable]) for variable in sorted(tested & known)]
        types |= {arg.name: column.type for arg, column in zip(row, columns, strict=True)}
        # Another literal may narrow the type of a variable, and a test may need that type.
        if any(
            types[variable] != all_types[variable] or isinstance(types[variable], ir.Lattice)
            for variable in tested
        ):
            return None
        values = [ir.Var(column.name) for column in passed]
        shown = (*(columns[place] for place in places), *passed)
        wanted = self.out.add_per_call_scratch(f"{self.path}.{name}.wanted", shown)
        head = wanted(CALL, *(literal.args[place] for place in places), *values)
        self.out.add_rule(head, *before, source=rule)
        demand = wanted(CALL, *(row[place] for place in places), *values)
        return current_call_atom(self._table_after_call(name, row, demand, tests, rule), literal)

    def _compute_view_on_demand(self, view: str, wanted: Scratch, places: list[int]) -> Scratch:
        copies = {
            name: self.out.add_per_call_scratch(
                f"{self.path}.{name}", self.service.collections[name].columns
            )
            for name in self.views.recursive_component(view) or [view]
        }

        def own(literal: ir.Atom) -> list[ir.Literal] | None:
            rows = copies.get(literal.collection)
            return None if rows is None else [current_call_atom(rows, literal)]

        closure = self.walked_closure(view) if places else None
        for name, rows in copies.items():
            for rule in closure.rules_from(places[0]) if closure else self.views.rules(name):
                if not places and name.endswith(f".{DUE}"):
                    rule = with_deadline_scan(self.service, rule)
                rule = _with_named_groups(rule, places)
                demand = self._demand_atom(wanted, [rule.args[place] for place in places])
                self._add_demanded_rules(self.inline_aggregate_views(rule), rows, demand, own)
        return copies[view]

    def _add_demanded_rules(self, rule: ir.Rule, rows: Scratch, demand: ir.Atom, own: Own) -> None:
        """Add the rules that derive into `rows` what a view's rule gives for a `demand`."""
        given = variables_of(demand) - {CALL.name}
        union = Union([rule])
        if not self.is_changed(rule.head):
            union = Lookups(self.service, self.views, rule, given).as_union(rule)
        if union.matches is not None:
            scratch, reading = union.matches
            found = self.out.add_per_call_scratch(f"{self.path}.{scratch.name}", scratch.columns)
            body = self.rewrite_body(reading, own=lambda atom: [current_call_atom(found, atom)])
            self.out.add_rule(rows(CALL, *per_call_head(reading)), *body, source=rule)
            rows = found
        for part in union.rules:
            part = with_index_scan(self.service, self.views, part, given)
            matches = (
                self._aggregate_matches_atom(part, demand)
                if union.matches is None and is_incremental_aggregate(self.views, part)
                else None
            )
            body = [matches] if matches else self.rewrite_body(part, demand, own=own)
            self.out.add_rewritten_rule(part, rows(CALL, *per_call_head(part)), body)

    def inline_aggregate_views(self, rule: ir.Rule) -> ir.Rule:
        """Inline the views of an aggregate that this read cannot keep, so that it gets totals."""
        if not is_incremental_aggregate(self.views, rule):
            return rule
        for number in count():
            places = (
                place
                for place, literal in enumerate(rule.body)
                if is_positive(literal) and (self.is_changed(literal.collection) or not self.keeps)
            )
            opened = (
                inline_view(self.service, self.views, rule, position, str(number))
                for position in places
            )
            if (found := next(filter(None, opened), None)) is None:
                break
            rule = found
        return rule

    def _aggregate_matches_atom(self, rule: ir.Rule, demand: ir.Atom) -> ir.Atom | None:
        """Return an atom with the matches of an aggregate after the call.

        See `aggregate_deltas.py`.

        Return None if the rule reads no changed group, or if its matches cannot be split.
        """
        service = self.service
        given = variables_of(demand)
        if any(
            body_atom.order and body_atom.collection not in self.changes
            for body_atom in atoms_of(rule)
        ):
            return None  # an ordered index serves this rule
        body = (
            replace(literal, order=None) if isinstance(literal, ir.Atom) else literal
            for literal in rule.body
        )
        rule, keys = with_named_keys(service, replace(rule, body=tuple(body), stop_after=None))
        written = [
            body_atom for body_atom in atoms_of(rule) if body_atom.collection in self.changes
        ]
        # An atom that has one row for the whole group needs no split.
        single = [
            written_atom
            for written_atom in written
            if all(isinstance(arg, LEAVES) for arg in written_atom.args)
            and WILD not in (key := key_arguments(service, written_atom))
            and variables_of(written_atom if written_atom.negated else ir.TupleExpr(key)) <= given
        ]
        changed = [written_atom for written_atom in written if written_atom not in single]
        if not changed or not self._can_use_aggregate_deltas(rule, changed):
            return None
        row = [*map(ir.Var, sorted(keys.union(*map(variables_of, rule.args))))]
        if (columns := self._columns_of_variables(rule, row, demand)) is None:
            return None
        head = self.out.add_per_call_scratch(f"{self.path}.{rule.head}.{MATCHES}", columns)(
            CALL, *row
        )
        start = self.rewrite_body(replace(rule, body=tuple(single)), demand)
        rule = replace(rule, body=tuple(literal for literal in rule.body if literal not in single))

        def derive(writes: Sequence[ir.Atom], rest: ir.Rule, stored: Sequence[ir.Atom]) -> None:
            def own(literal: ir.Atom) -> list[ir.Literal] | None:
                name = self.state.name(literal.collection) if literal in stored else None
                return None if name is None else [replace(literal, collection=name)]

            self.out.add_rule(head, *self.rewrite_body(rest, *writes, *start, own=own), source=rule)

        touched = (
            written_key_atoms(service, self.changes[changed_atom.collection], changed_atom)
            for changed_atom in changed
        )
        derive(
            [negated_atom(touched_atom) for atoms in touched for touched_atom in atoms],
            rule,
            changed,
        )
        for writes, rest, stored in delta_match_bodies(service, self.changes, rule, changed):
            derive(writes, rest, stored)
        return head

    def _can_use_aggregate_deltas(self, rule: ir.Rule, changed: Sequence[ir.Atom]) -> bool:
        """Return whether `aggregate_deltas.py` finds the same matches and failures as `rule`."""
        views = [
            body_atom.collection
            for body_atom in atoms_of(rule)
            if self.views.is_view(body_atom.collection)
        ]
        # To read a view or a second changed table, a further rule computes which rows are wanted.
        # It has only some of the literals, so it could fail where the whole rule does not.
        is_risky = bool(views or changed[1:]) and any(map(has_fallible_computation, rule.body))
        return (
            not is_risky
            and not mentions(rule, ir.Each, ir.Now)
            and all(
                self.views.view_never_fails(view) and not self.is_changed(view) for view in views
            )
            and all(has_plain_key(self.service, rule, changed_atom) for changed_atom in changed)
        )

    def _columns_of_variables(
        self, rule: ir.Rule, row: Sequence[ir.Var], demand: ir.Atom
    ) -> list[ir.Column] | None:
        """Return columns that take the values of some variables unchanged, or None."""
        stored = [
            literal
            for literal in rule.body
            if not (isinstance(literal, ir.Atom) and literal.negated)
        ]
        types = self.out.variable_types([demand, *rule.body], self.service.collections)
        if types != self.out.variable_types([demand, *stored], self.service.collections):
            return None  # the type of a negated atom's column may exclude values, such as None
        columns = [ir.Column(variable.name, types[variable.name]) for variable in row]
        return None if any(isinstance(column.type, ir.Lattice) for column in columns) else columns

    def _present_values_scratch(
        self, table: str, wanted: Scratch, places: list[int], rule: ir.Rule
    ) -> Scratch:
        """Return the wanted values that some row of a table has after the call, and a number."""
        columns = self.service.collections[table].columns
        changes = self.changes[table]
        shown = (*without_keys(columns[place] for place in places), ir.Column("rows", INT))
        present = self.out.add_per_call_scratch(f"{self.path}.{table}.present", shown)
        row = fresh_variables("v", len(columns))
        values = tuple(row[place] for place in places)
        demand = wanted(CALL, *values)
        some = [variable if variable in values else WILD for variable in row]
        if changes.masked is not None:  # only a count tells quickly whether a row is left
            counting = ir.Rule("", table, values, "<=", (make_atom(table, *some),), span=rule.span)
            matches = self._aggregate_matches_atom(counting, demand)
            assert matches is not None
            self.out.add_rule(present(CALL, *values, ir.Aggregate("count")), matches, source=rule)
            return present
        head = present(CALL, *values, ir.Const(1))
        self.out.add_rule(head, demand, make_atom(self.state.name(table), *some), source=rule)
        if changes.rows is not None:
            self.out.add_rule(head, demand, changes.rows(CALL, *some))
        return present

    def _demand_atom(self, wanted: Scratch, args: Sequence[ir.HeadArg]) -> ir.Atom:
        """Return an atom that binds `args` to the values in the scratch `wanted`.

        If an argument is a tuple, each of its items is bound.
        """
        if not any(isinstance(arg, ir.TupleExpr) for arg in args):
            return wanted(CALL, *args)
        row = fresh_variables("v", len(args))
        columns = self.out.collections[wanted.name].columns[1:]
        parts: list[tuple[ir.HeadArg, ir.Expr, ir.Column]] = []
        for arg, value, column in zip(args, row, columns, strict=True):
            if isinstance(arg, ir.TupleExpr) and isinstance(column.type, ir.TupleOf):
                items = [ir.Column(column.name, item_type) for item_type in column.type.items]
                parts += zip(arg.items, tuple_fields(value, items), items, strict=True)
            else:
                parts.append((arg, value, column))
        flat = self.out.add_per_call_scratch(
            f"{wanted.name}_items", [column for _, _, column in parts]
        )
        self.out.add_rule(flat(CALL, *(value for _, value, _ in parts)), wanted(CALL, *row))
        return flat(CALL, *(arg for arg, _, _ in parts))

    def _table_after_call(
        self,
        table: str,
        row: Sequence[ir.Var],
        demand: ir.Atom,
        tests: Sequence[ir.Literal],
        rule: ir.Rule,
    ) -> Scratch:
        """Return the rows that a table has after the call, if they match `demand` and `tests`."""
        columns = self.service.collections[table].columns
        changes = self.changes[table]
        after = self.out.add_per_call_scratch(f"{self.path}.{table}", without_keys(columns))
        key = row[: self.service.key_size(table)]
        stays = () if changes.masked is None else (negated_atom(changes.masked(CALL, *key)),)
        stored = make_atom(self.state.name(table), *row)
        self.out.add_rule(after(CALL, *row), demand, stored, *stays, *tests, source=rule)
        if changes.rows is not None:
            self.out.add_rule(
                after(CALL, *row), demand, changes.rows(CALL, *row), *tests, source=rule
            )
        return after
