"""Runs one rule backwards: given a part of its head, it finds the matches of its body.

The literals run in the order in which they are written, as far as their variables allow.  So the
first one that fails is the one that a reader of the rule expects.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from functools import cached_property
from typing import Any, NamedTuple, Protocol

from bloomish import ir
from bloomish.checks.ephemeral_collections import SOURCES
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.stratification import compute_strata
from bloomish.checks.type_relations import TEXTS
from bloomish.ir.python_references import Externals
from bloomish.ir.value_order import order_key
from bloomish.ir.variable_binding import (
    as_assignment,
    binding_patterns,
    generated_variables,
    is_positive,
    ranges_over_rows,
)
from bloomish.ir.walk import atoms_of, group_by_columns, mentions, variables_of
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.reference.body_matching import distinct_element_rows
from bloomish.runtime.evaluate.reference.expressions import (
    Compiled,
    EvaluationFailure,
    ExpressionCompiler,
    FailedValue,
    TickEnvironment,
    compute_aggregate,
    distinct_values,
    keyed_hash,
    truth_value,
    values_equal,
)
from bloomish.runtime.evaluate.reference.relation import CollectionSchema
from bloomish.runtime.inspect.why.row_patterns import (
    OPEN,
    Pattern,
    cell_text,
    is_same_value,
    pattern_key,
    project_pattern,
)

Match = list[Any]
"""A flat list: first the earliest failure or None, then the value of each variable, then the values
of the rows that the body has matched.
"""


class AtomReader(Protocol):
    """The state in which a rule runs."""

    node: str
    now: float
    tick: int
    failures: dict[str, str]
    """Why some matches could not be computed, by rule."""

    def read(self, atom: ir.Atom, pattern: Pattern) -> Iterable[Row]:
        """Return the rows of an atom's collection that match a pattern."""


class DerivedRow(NamedTuple):
    """A row of a head, and the match that derives it.

    For an aggregate, these are all matches of the group.
    """

    row: Row
    matches: Sequence[Match]


class FailedMatch(NamedTuple):
    """A partial match that has failed.

    `held` has the positions of the literals that hold, and `place` is the position of the literal
    that fails.  If `place` is None, some value could not be computed.
    """

    held: Sequence[int]
    place: int | None
    match: Match


class SourceRules:
    """The rules of a program, as its user wrote them."""

    def __init__(
        self,
        program: ir.Program,
        externals: Externals,
        rosters: Mapping[str, Sequence[str]] | None = None,
        seed: int = 0,
    ) -> None:
        self.program = program
        self._externals = externals
        self.values = Values(program.lattices, externals.lattices)
        self.schemas = {
            collection.name: CollectionSchema(collection, self.values)
            for collection in program.collections
        }
        self.rosters = {
            collection.name: [(node,) for node in (rosters or {}).get(collection.role, ())]
            for collection in program.collections
            if collection.kind == "roster"
        }
        self.moment = TickEnvironment(
            "", seed, {name: len(rows) for name, rows in self.rosters.items()}
        )
        self.expressions = ExpressionCompiler(program, externals, self.values, self.moment)
        self.checker = RuleChecker(program, self.values)
        service = program.service if program.service and not program.service.source else None
        self.operations = (
            {operation.name: operation for operation in service.operations} if service else {}
        )
        self.counters = {counter.name for counter in service.counters} if service else set()
        self.named = {rule.name: RuleMatcher(rule, self) for rule in program.rules}
        self._writers: dict[str, list[RuleMatcher]] = {}
        for matcher in self.named.values():
            self._writers.setdefault(self.target_collection(matcher.rule), []).append(matcher)
        self.cycles: dict[str, frozenset[str]] = {}
        """For each recursive collection: the collections that are mutually recursive with it."""
        for group in map(frozenset, compute_strata(program)):
            rules = (matcher.rule for name in group for matcher in self.writing_rules(name, "<="))
            if any(atom.collection in group for rule in rules for atom in atoms_of(rule)):
                self.cycles |= dict.fromkeys(group, group)

    def for_program(self, program: ir.Program) -> SourceRules:
        """Return the rules of a service that has more views than this one."""
        return SourceRules(program, self._externals, seed=self.moment.seed)

    @cached_property
    def protocol_collections(self) -> dict[str, str]:
        """The collections that only the rules of an embedded protocol write, each with its path."""
        paths = sorted({guard.scope for guard in self.program.guards} - {""}, reverse=True)
        inner = {
            name: path for path in paths for name in self.schemas if name.startswith(f"{path}.")
        }
        own = {"", *(rule.span.file for rule in self.program.rules if rule.head not in inner)}
        written = {rule.head for rule in self.program.rules if rule.span.file in own}
        return {name: path for name, path in inner.items() if name not in written}

    def target_collection(self, rule: ir.Rule) -> str:
        """Return the collection that a rule changes: a counter for `counter.add`."""
        counter = rule.head.removesuffix(".add")
        return counter if counter in self.counters else rule.head

    def writing_rules(self, name: str, *operators: ir.Operator) -> list[RuleMatcher]:
        """Return the rules that change a collection with one of these operators."""
        return [matcher for matcher in self._writers.get(name, ()) if matcher.rule.op in operators]

    def format_row(self, name: str, pattern: Pattern) -> str:
        """Return a row or a pattern as people write it: `sold("gig", _)`."""
        return f"{name}({', '.join(map(cell_text, pattern, self.schemas[name].types))})"

    def kind(self, name: str) -> ir.Kind:
        """Return the kind of a collection."""
        return self.schemas[name].collection.kind

    def wildcard_pattern(self, name: str) -> Pattern:
        """Return the pattern that all rows of a collection match."""
        return (OPEN,) * len(self.schemas[name].types)

    def merge_rows(self, name: str, rows: Iterable[Row]) -> dict[Hashable, Row]:
        """Return rows as a collection holds them: with lattices, one for each key."""
        schema = self.schemas[name]
        held: dict[Hashable, Row] = {}
        for row in rows:
            key = pattern_key(project_pattern(row, schema.key_places) if schema.merged else row)
            values = list(held.get(key, row))
            for place, merge in schema.merged:
                values[place] = merge(values[place], row[place])
            held[key] = tuple(values)
        return held

    def key_column_positions(self, name: str) -> Sequence[int]:
        """Return the columns of the key.  The key of a counter may be empty."""
        schema = self.schemas[name]
        return range(len(schema.types) - 1) if name in self.counters else schema.key_places


class RuleMatcher:
    """One rule.  Its expressions are compiled when they are first needed."""

    def __init__(self, rule: ir.Rule, rules: SourceRules) -> None:
        self.rule = rule
        self.rules = rules
        self.head = rules.schemas[rule.head]
        self.aggregates = {
            place: arg for place, arg in enumerate(rule.args) if isinstance(arg, ir.Aggregate)
        }
        self._compiled: dict[int, Compiled] = {}
        self._orders: dict[Hashable, list[int]] = {}

    @cached_property
    def variable_slots(self) -> dict[str, int]:
        """The place of each variable in a match."""
        return {name: slot for slot, name in enumerate(sorted(variables_of(self.rule)), start=1)}

    @cached_property
    def variable_types(self) -> Mapping[str, ir.Type]:
        """The type of each variable."""
        return self.rules.checker.infer_variable_types(self.rule)

    @cached_property
    def _literal_slices(self) -> dict[int, slice]:
        """For each atom and each `each` in the body: the slice of a `Match` with its values."""
        spans = {}
        start = len(self.variable_slots) + 1
        for place, literal in enumerate(self.rule.body):
            if ranges_over_rows(literal):
                spans[place] = slice(start, start := start + len(_literal_arguments(literal)))
        return spans

    @cached_property
    def _uses_random(self) -> bool:
        return mentions(self.rule, ir.Random)

    @cached_property
    def _width(self) -> int:
        return max(
            (span.stop for span in self._literal_slices.values()),
            default=len(self.variable_slots) + 1,
        )

    @cached_property
    def group_columns(self) -> list[int]:
        """The head columns that a single match determines: no aggregates and no lattices."""
        types = self.head.types
        return [
            position
            for position in group_by_columns(self.rule.args)
            if not isinstance(types[position], ir.Lattice)
        ]

    @cached_property
    def names_its_group(self) -> bool:
        """Whether a head row determines its group, so that `start` excludes all other groups."""
        return all(
            isinstance(arg, ir.Aggregate)
            or (place in self.group_columns and isinstance(arg, ir.Const))
            or (
                place in self.group_columns
                and self._is_copied_to_column(arg, self.head.types[place])
            )
            for place, arg in enumerate(self.rule.args)
        )

    def _is_copied_to_column(self, arg: ir.Expr, column: ir.Type) -> bool:
        """Return whether an argument is a variable whose value goes into a column as it is."""
        type_ = self.variable_types.get(arg.name) if isinstance(arg, ir.Var) else None
        return type_ == column or (type_ in TEXTS and column in TEXTS)

    def foreign_protocol_of_atom(self, atom: ir.Atom) -> str:
        """Return the path of the protocol that the atom reads, if the rule is outside of it."""
        protocols = self.rules.protocol_collections
        return "" if self.rule.head in protocols else protocols.get(atom.collection, "")

    def value(self, state: AtomReader, expr: ir.Expr, match: Match) -> Any:
        """Return the value of one of the rule's expressions; raise Failure."""
        if id(expr) not in self._compiled:  # not by equality, for which 1 and 1.0 are the same
            trail = range(len(self.variable_slots) + 1, self._width)
            self._compiled[id(expr)] = self.rules.expressions.compile(
                expr, self.variable_slots, self.variable_types, self.rule.name, trail
            )
        moment = self.rules.moment
        moment.node = state.node
        moment.now = state.now
        moment.tick = state.tick
        return self._compiled[id(expr)](tuple(match))

    def is_bound(self, expr: ir.HeadArg, match: Match) -> bool:
        """Return whether a match has values for all variables of an expression."""
        if isinstance(expr, ir.Var):
            return match[self.variable_slots[expr.name]] is not OPEN
        if isinstance(expr, ir.Wild | ir.Aggregate):
            return False
        if self._uses_random and mentions(
            expr, ir.Random
        ):  # `random()` depends on all rows of the body
            return OPEN not in match[len(self.variable_slots) + 1 :]
        return all(match[self.variable_slots[name]] is not OPEN for name in variables_of(expr))

    def matched_row(self, place: int, match: Match) -> Row:
        """Return the row that a match has for a literal."""
        return tuple(match[self._literal_slices[place]])

    def row_pattern(
        self, state: AtomReader, name: str, args: Sequence[Any], match: Match
    ) -> Pattern:
        """Return `args` of an atom or a head as a pattern, with the values that `match` gives."""
        pattern = []
        for arg, type_ in zip(args, self.rules.schemas[name].types, strict=True):
            value = OPEN
            if self.is_bound(arg, match):
                try:
                    value = self.value(state, arg, match)
                    value = self.rules.values.conform(type_)(value)
                except EvaluationFailure, ValueTypeError:
                    pass
            pattern.append(value)
        return tuple(pattern)

    # ---------------------------------------------------------------- from the head to a match

    def empty_match(self) -> Match:
        """Return the match in which nothing has a value yet."""
        return [None, *[OPEN] * (self._width - 1)]

    def bind_head(self, pattern: Pattern, exactly: bool = False) -> Match | None:
        """Return the variable values that a pattern implies; None if the head cannot match it.

        With `exactly`, the match itself must also supply the value of an aggregate such as `max`,
        or of a `Max` or `Min` column.
        """
        wanted = []
        for place, (arg, type_) in enumerate(zip(self.rule.args, self.head.types, strict=True)):
            if exactly and isinstance(type_, ir.Lattice) and type_.name in ("Max", "Min"):
                type_ = type_.args[0]
            elif place not in self.group_columns and not exactly:
                continue
            if isinstance(arg, ir.Aggregate):
                arg = arg.value if arg.kind.picks and arg.value else ir.Wild()
            if not isinstance(type_, ir.Lattice):
                wanted.append((arg, type_, pattern[place]))
        return self.bind_arguments(wanted)

    def bind_arguments(self, wanted: Iterable[tuple[ir.Expr, ir.Type, Any]]) -> Match | None:
        """Return a match that gives each argument in `wanted` its value; None if none can."""
        match = self.empty_match()
        rest = list(wanted)
        for arg, type_, value in rest:
            if value is OPEN:
                continue
            if isinstance(arg, ir.Const):
                if not is_same_value(self.rules.values.conform(type_)(arg.value), value):
                    return None
            elif isinstance(arg, ir.TupleExpr) and isinstance(type_, ir.TupleOf):
                rest += zip(arg.items, type_.items, value, strict=False)
            elif isinstance(arg, ir.Var) and self._is_copied_to_column(arg, type_):
                slot = self.variable_slots[arg.name]
                if match[slot] is not OPEN and not is_same_value(match[slot], value):
                    return None
                match[slot] = value
        return match

    # ---------------------------------------------------------------- the body

    def extend_matches(
        self,
        state: AtomReader,
        start: Match | None,
        stopped: Callable[[FailedMatch], None] | None = None,
        without: AbstractSet[int] = frozenset(),
    ) -> Iterator[Match]:
        """Yield the matches that extend `start`.  Call `stopped` for each partial match that fails.

        Skip the literals at the positions `without`, and the literals that depend on them.
        """
        if start is None:
            return
        known = frozenset(
            name for name, slot in self.variable_slots.items() if start[slot] is not OPEN
        )
        if (key := (known, frozenset(without))) not in self._orders:
            self._orders[key] = self._order_literals(set(known), without)
        order = self._orders[key]

        def extend(depth: int, match: Match) -> Iterator[Match]:
            if depth == len(order) and match[0] is None:
                yield match
                return
            stuck = True
            if depth == len(order):
                state.failures.setdefault(self.rule.name, str(match[0]))
            else:
                for more in self._match_literal(state, order[depth], match):
                    stuck = False
                    yield from extend(depth + 1, more)
            if stuck and stopped is not None:
                stopped(
                    FailedMatch(order[:depth], order[depth] if depth < len(order) else None, match)
                )

        yield from extend(0, start)

    def _order_literals(self, known: set[str], without: AbstractSet[int]) -> list[int]:
        """Return the literals in written order, but with scans of collections last."""
        body = self.rule.body
        order = list[int]()
        waiting = [place for place in range(len(body)) if place not in without]
        while True:
            ranging = [place for place in waiting if ranges_over_rows(body[place])]
            ready = {
                place: binds
                for place in waiting
                if not (ranging and place not in ranging and mentions(body[place], ir.Random))
                for needs, binds in reversed(binding_patterns(body[place]))
                if needs <= known
            }
            if not ready:
                return order
            later = frozenset[str]().union(*(generated_variables(body[place]) for place in ranging))
            place = min(ready, key=lambda place: self._literal_cost(body[place], known, later))
            known |= ready[place]
            waiting.remove(place)
            order.append(place)

    def _literal_cost(self, literal: ir.Literal, known: set[str], later: AbstractSet[str]) -> int:
        if is_positive(literal):
            args = [arg for arg in literal.args if not isinstance(arg, ir.Const)]
            narrow = any(
                not isinstance(arg, ir.Wild) and variables_of(arg) <= known for arg in args
            )
            event = self.rules.kind(literal.collection) in SOURCES
            return 0 if narrow or event or not args else 1
        name, value = as_assignment(literal, known) or ("", ir.Wild())
        if name in later:  # `==` treats 1 and 1.0 as equal, but a column does not
            type_ = self.rules.expressions.expression_type(value, self.variable_types)
            return 0 if type_ == self.variable_types.get(name) and not has_any(type_) else 2
        return 0

    def _match_literal(self, state: AtomReader, place: int, match: Match) -> Iterator[Match]:
        """Yield the matches that agree with one more literal.

        A match keeps a failure, because a later literal may still exclude the match.
        """
        literal = self.rule.body[place]
        rows: Iterable[Row]
        try:
            if isinstance(literal, ir.Condition):
                yield from self._match_condition(state, literal, match)
                return
            if isinstance(literal, ir.Each):
                rows = distinct_element_rows(
                    self.value(state, literal.source, match), len(literal.items)
                )
                pattern: Pattern = (OPEN,) * len(literal.items)
            else:
                pattern = self.row_pattern(state, literal.collection, literal.args, match)
                rows = state.read(literal, pattern)
            for row in rows:
                more = self._extend_match(state, literal, pattern, row, match)
                if more is not None and not ranges_over_rows(literal):
                    return
                if more is not None:
                    more[self._literal_slices[place]] = row
                    yield more
            if not ranges_over_rows(literal):
                yield match
        except EvaluationFailure as failure:
            failed = [match[0] or failure, *match[1:]]
            for name in variables_of(literal):
                if failed[self.variable_slots[name]] is OPEN:
                    failed[self.variable_slots[name]] = FailedValue(failure)
            yield failed

    def _match_condition(
        self, state: AtomReader, literal: ir.Condition, match: Match
    ) -> Iterator[Match]:
        known = {name for name, slot in self.variable_slots.items() if match[slot] is not OPEN}
        if (pair := as_assignment(literal, known)) is not None:
            more = list(match)
            more[self.variable_slots[pair[0]]] = self.value(state, pair[1], match)
            yield more
        elif truth_value(self.value(state, literal.test, match)):
            yield match

    def _extend_match(
        self,
        state: AtomReader,
        literal: ir.Atom | ir.Each,
        pattern: Pattern,
        row: Row,
        match: Match,
    ) -> Match | None:
        """Return the match with the values of a row; None if they contradict it."""
        more = list(match)
        compared = []
        for place, arg in enumerate(_literal_arguments(literal)):
            if isinstance(arg, ir.Var) and more[self.variable_slots[arg.name]] is OPEN:
                more[self.variable_slots[arg.name]] = row[place]
            elif pattern[place] is OPEN and not isinstance(arg, ir.Wild):
                compared.append((place, arg))
        for place, arg in compared:
            if isinstance(literal, ir.Each):
                agree = values_equal if isinstance(arg, ir.Const) else is_same_value
                value = self.value(state, arg, more)
            else:
                agree = is_same_value
                value = self.row_pattern(state, literal.collection, literal.args, more)
                value = self.value(state, arg, more) if value[place] is OPEN else value[place]
            if not agree(row[place], value):
                return None
        return more

    # ---------------------------------------------------------------- the head

    def derive_rows(self, state: AtomReader, matches: Iterable[Match]) -> Iterator[DerivedRow]:
        """Yield the row of each match or, with aggregates, the row of each group."""
        groups: dict[Hashable, list[tuple[Match, list[Any]]]] = {}
        for match in matches:
            try:
                values = [self._evaluate_argument(state, arg, match) for arg in self.rule.args]
            except EvaluationFailure as failure:
                state.failures.setdefault(self.rule.name, str(failure))
                continue
            if self.aggregates:
                groups.setdefault(pattern_key(self._group_values(values)), []).append(
                    (match, values)
                )
            else:
                yield from self._derived_row(state, values, [match])
        ranks = self._index_ranks([values for group in groups.values() for _, values in group])
        for group in groups.values():
            try:
                totals = self._aggregate_values([values for _, values in group])
            except EvaluationFailure as failure:
                state.failures.setdefault(self.rule.name, str(failure))
                continue
            representatives = group if ranks else group[:1]
            for match, values in representatives:
                known = totals | {
                    place: ranks[place][pattern_key(values[place])] for place in ranks
                }
                row = [known.get(place, value) for place, value in enumerate(values)]
                yield from self._derived_row(
                    state, row, [match] if ranks else [group_match for group_match, _ in group]
                )

    def _evaluate_argument(self, state: AtomReader, arg: ir.HeadArg, match: Match) -> Any:
        if not isinstance(arg, ir.Aggregate):
            return self.value(state, arg, match)
        return tuple(expr and self.value(state, expr, match) for expr in (arg.value, arg.by))

    def _group_values(self, values: Sequence[Any]) -> Row:
        return tuple(value for place, value in enumerate(values) if place not in self.aggregates)

    def _aggregate_values(self, group: Sequence[Sequence[Any]]) -> dict[int, Any]:
        named = [self.rule.head, self.rule.name, *self._group_values(group[0])]
        return {
            place: len(group)
            if arg.value is None
            else compute_aggregate(
                arg.name,
                [values[place] for values in group],
                lambda value: keyed_hash(self.rules.moment.seed, [*named, value]),
            )
            for place, arg in self.aggregates.items()
            if not arg.kind.ranks
        }

    def _index_ranks(self, rows: Sequence[Sequence[Any]]) -> dict[int, dict[Hashable, int]]:
        """Return for each `index(v, per=g)` the rank of each pair (v, g)."""
        ranks: dict[int, dict[Hashable, int]] = {}
        for place, arg in self.aggregates.items():
            if not arg.kind.ranks:
                continue
            ranks[place] = {}
            sizes: dict[Hashable, int] = {}
            for pair in distinct_values([values[place] for values in rows]):
                ranks[place][pattern_key(pair)] = rank = sizes.get(order_key(pair[1]), 0)
                sizes[order_key(pair[1])] = rank + 1
        return ranks

    def _derived_row(
        self, state: AtomReader, values: list[Any], matches: list[Match]
    ) -> Iterator[DerivedRow]:
        try:
            yield DerivedRow(self.head.row(values), matches)
        except ValueTypeError as misfit:
            # A lattice's bottom (None) in a plain column derives no row, and is no failure.
            if None not in values:
                state.failures.setdefault(self.rule.name, str(misfit))


def _literal_arguments(literal: ir.Literal) -> tuple[ir.Expr, ...]:
    assert not isinstance(literal, ir.Condition)
    return literal.items if isinstance(literal, ir.Each) else literal.args
