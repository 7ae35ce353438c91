"""Which columns follow the time of a stream, which rules wait, and which rows can go.

Take any value of a column, and any stream row that helps to derive or to prevent that value.  The
column is *timed* if the value is always a non-decreasing function of a timed column of that row.
No rule on the way may delay a row, delete one, or read anything else that changes.  Then a bound on
the times still to come is a bound on the values that can still change.

Rows are held in *bases*: inputs, channels and tables.  Scratches only show the rows of bases.

If a rule has several windows, such as a day and an hour, it waits for the one that closes first.
The plan prints that window under `windows`.

A rule is refused in these cases, each with what the author can do:

- The window is computed by a function or with `%` alone, or rows of any later time can change a
  result.  Use one of the window types.
- A rule reads a table that changes without a watermark.  Make the table a const, or give its input
  a time.
- A rule aggregates or joins the rows of a channel or an input.  Store the rows in a table first.
- A rule delays the stream's rows, or reads the clock.  Use the time of the row.
- A waiting rule reads a table whose rows are replaced or deleted.  Look the rows up when each row
  of the stream arrives, and store what you find with that row.

The last case has one exception: a `<+-` is allowed if the window is part of the table's key, as for
a counter of each minute.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field, replace
from functools import cache, cached_property, partial
from operator import attrgetter
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.streams.bounded_time_differences import ordered_columns
from bloomish.analysis.streams.monotone_time_functions import MonotoneFunction, as_monotone_function
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.window_latency import TimeScale, estimated_delay, function_time_scale
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.checks.watermark_lookup import is_time_type
from bloomish.ir.text import expr_text
from bloomish.ir.walk import atoms_of, mentions

NO_TIME = "there is no time in "
KEEP_TIME = (
    "Keep the time, or a window such as `time // 60`, in a column of each collection on the way "
    "from the input, and of"
)
AT_THE_END = (
    "For one result at the end of all input, replace the watermark by `done = input(yes=bool)` "
    'and `assume("ends", done)`'
)
LOOK_UP = "look it up in the rule that takes each row of the stream from its channel or input"
SINGLE_WINDOW = ir.Const(0)
"""The window of a rule that has only one."""


class CannotWait(Exception):
    """Why a rule cannot wait for its windows."""

    dullness = 0
    """Of several reasons, the least dull one is shown."""


class MixesWindows(CannotWait):
    """A value is not computed from the time alone."""

    dullness = 1


class NoTime(CannotWait):
    """A collection or a rule has no time.  Each column that is not a window gives this reason."""

    dullness = 2


class NoTimeWithAdvice(NoTime):
    """A `NoTime` that already says how to keep the time."""


class ColumnRef(NamedTuple):
    of: CollectionName
    place: int


class TimePath(NamedTuple):
    """Says that a value depends on stored or arriving rows only through `rise(column)`."""

    column: ColumnRef
    rise: MonotoneFunction


class TimedRead(NamedTuple):
    """Says that a value in a rule is `rise(column)` for the rows that one atom reads."""

    position: int
    """The place of the atom in the body."""
    atom: ir.Atom
    column: ColumnRef
    rise: MonotoneFunction
    makers: tuple[TimeDerivation, ...]
    """For a view: how its rules compute the column.  Empty if the view reads itself here."""


class TimeDerivation(NamedTuple):
    """How a value in a rule follows from the atoms that read the stream, and from the bases."""

    stated: RuleNode
    value: ir.Expr
    reads: tuple[TimedRead, ...]
    paths: tuple[TimePath, ...]


@dataclass(frozen=True)
class WindowedRule:
    """A rule that emits its rows window by window."""

    stated: RuleNode
    window: ir.Expr
    trace: TimeDerivation | None = field(default=None, compare=False)
    """None if the window is `SINGLE_WINDOW`."""

    @property
    def window_paths(self) -> tuple[TimePath, ...]:
        """How the window follows from the tables that the rule reads."""
        return self.trace.paths if self.trace else ()

    @property
    def reads_across_all_windows(self) -> list[RuleNode]:
        """The rule of each atom on the way whose rows matter to all later windows."""
        return [*_endless_reads(self.trace)] if self.trace else []


def _endless_reads(trace: TimeDerivation) -> Iterator[RuleNode]:
    for read in trace.reads:
        if read.rise.is_endless:
            yield trace.stated
        for maker in read.makers:
            yield from _endless_reads(maker)


class SequenceColumn(NamedTuple):
    """The column of an entry that has the sequence numbers of a change log."""

    change_log: str
    place: int


@dataclass(frozen=True)
class TimeOrderQueue:
    """Delivers the rows of a role's `entries` in the order of time: see `time_order_queue.py`."""

    role: str
    entries: tuple[CollectionName, ...]
    """The inputs and channels, in the order that their rows have at equal times."""
    timers: frozenset[CollectionName]
    """The entries that the rules behind the queue send to their own node."""
    rules: frozenset[RuleNode]
    """The rules that a delivered row triggers, and those that store or send what it changes."""
    times: Mapping[CollectionName, int] = field(default_factory=dict, compare=False)
    """The time column of each entry; empty until a first analysis has found them."""
    early: frozenset[CollectionName] = frozenset()
    """The timers whose rows may have an earlier time than their causes."""
    sequences: Mapping[CollectionName, SequenceColumn] = field(default_factory=dict, compare=False)
    """The entries that carry the rows of a change log."""


class TimeSource(NamedTuple):
    """A source of a column's values: an input, a channel, a rule's window, or a queue."""

    role: str
    source: ColumnRef | WindowedRule | TimeOrderQueue
    rise: MonotoneFunction


class WindowAnalysis:
    """Finds the timed columns and the waiting rules of a stream.

    `stream` has the collections of the stream, and `marked` the input columns with a watermark.

    Rules may also read the `settled` collections, which do not change while the stream runs.  Only
    the columns in `allowed` may be timed, if it is given.

    With `is_narrow`, it finds simpler waits, which a store may keep and a plan may fall back to.
    It takes the first window of a rule, and knows only the intervals whose two ends are stated.
    """

    def __init__(
        self,
        flow: StreamGraph,
        stream: Set[CollectionName],
        marked: Set[ColumnRef] = frozenset(),
        settled: Set[CollectionName] = frozenset(),
        allowed: Set[ColumnRef] | None = None,
        is_narrow: bool = False,
        queues: Sequence[TimeOrderQueue] = (),
    ) -> None:
        self.queues = {queue.role: queue for queue in queues}
        self._ordered = {rule for queue in queues for rule in queue.rules}
        self.flow = flow
        self.stream = stream
        self._settled = settled
        self._has_watermarks = bool(marked)
        self._is_narrow = is_narrow
        self._rise = cache(self._find_monotone_function)
        self._implied = cache(self._implied_time_order)
        bases = [name for name in stream if flow.collection_kind(name) in ("table", "channel")]
        self.timed = set(marked) | {
            ColumnRef(name, place)
            for name in bases
            for place, column in enumerate(flow.declared[name].columns)
            if is_time_type(column.type) and (allowed is None or ColumnRef(name, place) in allowed)
        }
        self._why_not: dict[CollectionName, CannotWait] = {}
        """For each base: the most informative reason why one of its columns is not timed."""
        # A rule chooses its window among the timed columns.  So first remove all columns that are
        # untimed whatever the windows are.
        while lost := self._disproved_columns(marked, by_window=False) or self._disproved_columns(
            marked, True
        ):
            self.timed.difference_update(lost)

    # -- waiting rules

    @cached_property
    def irrevocable_rules(self) -> list[RuleNode]:
        """The rules that read a stream's stored rows, and whose results cannot be taken back."""
        rules = (rule_node for rule_node in self.flow.rules if rule_node not in self._ordered)
        return [
            rule_node
            for rule_node in rules
            if self.has_irrevocable_result(rule_node) and self._reads_stream(rule_node)
        ]

    def has_irrevocable_result(self, rule_node: RuleNode) -> bool:
        """Return whether a rule turns state into rows that cannot be taken back."""
        head = self.flow.declared[self.flow.head_collection(rule_node)]
        lasts = head.kind in ("table", "channel") or head.final
        return lasts and rule_node.rule.op != "<-" and not self.flow.reads_event(rule_node)

    def windowed_rule_for(self, rule_node: RuleNode) -> WindowedRule:
        """Return how a sink waits.  Raise CannotWait if it has no window.

        Every window is right.  The best one lets rows be deleted, and closes first.
        """
        rule = rule_node.rule
        reasons = []
        found = []
        candidates = [arg for arg in rule.args if not isinstance(arg, ir.Aggregate)]
        if not mentions(rule, ir.Aggregate):
            candidates += (arg for atom in atoms_of(rule) if not atom.negated for arg in atom.args)
        self.check_arrival_independence(rule_node)
        for window in dict.fromkeys(candidates):
            if not mentions(window, ir.Wild) and is_time_type(
                self.flow.expression_type(rule_node, window)
            ):
                try:
                    found.append(
                        WindowedRule(rule_node, window, self._derive_time(rule_node, window, ()))
                    )
                except CannotWait as why:
                    reasons.append(why)
        if found:
            return (
                found[0] if self._is_narrow or len(found) == 1 else min(found, key=self._wait_cost)
            )
        best = _most_specific_reason(reasons) or NoTime(f"{NO_TIME}the head of {rule.name}")
        if best.dullness and (advice := self._dropped_time_advice(rule_node, set())):
            raise NoTime(advice)
        if isinstance(best, NoTime) and not isinstance(best, NoTimeWithAdvice):
            raise NoTimeWithAdvice(f"{best}. {KEEP_TIME} {rule.head}. {AT_THE_END}")
        raise best

    def _dropped_time_advice(self, reader: RuleNode, seen: set[CollectionName]) -> str:
        """Return advice for the first view before a rule that has a time, and does not keep it."""
        flow = self.flow
        for view in flow.body_collections(reader):
            if view in seen or view not in self.stream or flow.collection_kind(view) != "scratch":
                continue
            seen.add(view)
            for maker in flow.makers[view]:
                if advice := self._dropped_time_advice(maker, seen):
                    return advice
                values = [arg for arg in maker.rule.args if not isinstance(arg, ir.Aggregate)]
                read = (
                    arg for atom in atoms_of(maker.rule) if not atom.negated for arg in atom.args
                )
                times = [
                    expr
                    for expr in read
                    if isinstance(expr, ir.Var) and self.is_bounded_by_time(maker, expr)
                ]
                if times and not any(self.is_bounded_by_time(maker, value) for value in values):
                    return (
                        f"{NO_TIME}{view.name}, so rows of any later time may change it. Give "
                        f"{view.name} a column for `{times[0].name}` of {maker.rule.name}, or for "
                        f"a window of it. In {reader.rule.name}, join on that column, too"
                    )
        return ""

    def is_bounded_by_time(self, rule_node: RuleNode, value: ir.Expr) -> bool:
        """Return whether a bound on the times to come is a bound on a value in a rule."""
        try:
            return is_time_type(self.flow.expression_type(rule_node, value)) and bool(
                self._derive_time(rule_node, value, ()).paths
            )
        except CannotWait:
            return False

    def _wait_cost(self, wait: WindowedRule) -> tuple[int, float]:
        return len(wait.reads_across_all_windows), estimated_delay(
            [self._path_scale(path, ()) for path in wait.window_paths]
        )

    def time_scale(self, column: ColumnRef) -> TimeScale:
        """Return how a timed column follows the time of the inputs."""
        return self._path_scale(TimePath(column, MonotoneFunction()), ())

    def why_untimed(self, name: CollectionName) -> str:
        """Return why no column of a table or a channel is timed."""
        return str(self._why_not.get(name, f"{NO_TIME}its columns"))

    def _path_scale(self, path: TimePath, above: tuple[ColumnRef, ...]) -> TimeScale:
        """Return how a value follows the time of the inputs."""
        column = path.column
        sources = list[TimeScale]()
        if self.flow.collection_kind(column.of) != "input" and column not in above:
            with suppress(CannotWait):
                sources = [
                    self._path_scale(TimePath(feeder.source, feeder.rise), (*above, column))
                    for feeder in self.time_sources(column, by_window=False)
                    if isinstance(feeder.source, ColumnRef)
                ]
        return function_time_scale(
            path.rise, max(sources, key=attrgetter("step"), default=TimeScale())
        )

    def rules_unable_to_wait(self) -> Iterator[tuple[RuleNode, str]]:
        """Yield each rule that would need to wait and cannot, with the reason."""
        for rule_node in self.flow.rules:
            try:
                if rule_node in self.irrevocable_rules:
                    self.windowed_rule_for(rule_node)
                elif self._reads_stream(rule_node) and mentions(rule_node.rule, ir.Aggregate):
                    self.check_arrival_independence(rule_node)
            except CannotWait as why:
                yield rule_node, str(why)

    def waiting_rules(self) -> list[WindowedRule]:
        """Return the sinks that can wait."""
        hindered = {rule_node for rule_node, _ in self.rules_unable_to_wait()}
        return [
            self.windowed_rule_for(rule_node)
            for rule_node in self.irrevocable_rules
            if rule_node not in hindered
        ]

    # -- timed columns

    def time_sources(self, column: ColumnRef, by_window: bool = True) -> list[TimeSource]:
        """Return the sources of the values in a column of a table or channel.

        May raise CannotWait.

        Unless `by_window` is set, a sink counts as a rule that does not wait.
        """
        flow = self.flow
        found = list[TimeSource]()
        declared = flow.declared[column.of]
        if declared.kind == "channel" and not flow.makers[column.of]:
            raise CannotWait(f"{column.of} comes from outside the cluster, without a watermark")
        for maker in flow.makers[column.of]:
            rule = maker.rule
            is_sink = maker in self.irrevocable_rules
            # A rule replaces only rows of its own window if that window is part of the key.
            stays_in_window = declared.columns[column.place].key and (
                is_sink or maker in self._ordered
            )
            replaces = rule.op == "<+-" and not stays_in_window
            if rule.op == "<-" or replaces:
                raise CannotWait(
                    f"{rule.name} deletes or replaces rows of {declared.name}, so {LOOK_UP}"
                )
            value = self._head_value(maker, column)
            if is_sink and by_window:
                wait = self.windowed_rule_for(maker)
                if (rise := self._rise(maker, value, wait.window)) is None:
                    raise self._mixed_windows_error(maker, value, "its window")
                found.append(TimeSource(maker.role, wait, rise))
            else:
                found += (
                    TimeSource(maker.role, *path)
                    for path in self._derive_time(maker, value, ()).paths
                )
        silent = {maker.role for maker in flow.makers[column.of]} - {
            feeder.role for feeder in found
        }
        if silent and self._has_watermarks and declared.kind == "channel":
            raise CannotWait(f"{min(silent)} sends on {column.of}, and has no watermark")
        return found

    def _disproved_columns(self, marked: Set[ColumnRef], by_window: bool) -> list[ColumnRef]:
        """Return the columns that are still in `timed`, but turn out not to be timed."""
        lost = []
        for column in sorted(self.timed - marked):
            try:
                self.time_sources(column, by_window)
            except CannotWait as why:
                known = self._why_not.get(column.of, why)
                self._why_not[column.of] = _most_specific_reason([known, why]) or why
                lost.append(column)
        return lost

    def _reads_stream(self, rule_node: RuleNode) -> bool:
        return not self.stream.isdisjoint(self.flow.body_collections(rule_node))

    def _head_value(self, rule_node: RuleNode, column: ColumnRef) -> ir.Expr:
        """Return the expression that a rule puts into a column, if it may be a time."""
        value = rule_node.rule.args[column.place]
        declared = self.flow.declared[column.of]
        own = declared.columns[column.place]
        if (
            isinstance(value, ir.Aggregate)
            or self.flow.expression_type(rule_node, value) != own.type
        ):
            raise NoTime(f"{NO_TIME}{own.name} of {declared.name}")
        return value

    def _derive_time(
        self, rule_node: RuleNode, value: ir.Expr, above: tuple[ColumnRef, ...]
    ) -> TimeDerivation:
        """Return how a value in a rule follows from timed columns.

        `above` has the columns that the recursion has already visited.
        """
        self.check_arrival_independence(rule_node)
        for rank in rule_node.rule.args:
            if not isinstance(rank, ir.Aggregate):
                continue
            groups = rank.by.items if isinstance(rank.by, ir.TupleExpr) else (rank.by,)
            if rank.kind.ranks and value not in groups and self._reads_stream(rule_node):
                raise CannotWait(
                    f"{rule_node.rule.name} ranks the rows of all windows; give `index` a `per`"
                )
        reads = []
        paths = list[TimePath]()
        faults = list[tuple[ir.Atom, CannotWait]]()
        for position, atom in self._stream_atoms(rule_node):
            try:
                column, rise, makers, below = self._time_through_atom(rule_node, value, atom, above)
            except CannotWait as why:
                faults.append((atom, why))
                continue
            reads.append(TimedRead(position, atom, column, rise, makers))
            # The complete rows of a view are kept, so the rows below it need not be.
            is_retained = rise.is_endless and self.flow.collection_kind(column.of) == "scratch"
            for base, inner in below:
                outer = rise.first_windows_function if is_retained and base not in above else rise
                paths.append(TimePath(base, outer.compose_after(inner)))
        is_ordered = rule_node in self._ordered
        if is_ordered and not (reads or faults):
            raise NoTime(f"{NO_TIME}{rule_node.rule.name}, which no row triggers")
        if not is_ordered or not reads:
            for atom, fault in faults:
                if reads and fault.dullness:
                    raise CannotWait(
                        f"in {rule_node.rule.name}, it mixes windows: rows of {atom.collection} "
                        f"of any later time may change the result for `{expr_text(value)}`. Give "
                        f"{atom.collection} a column for the time, if it has none. Read it with "
                        f"`{expr_text(value)}` there, or with a time that a condition keeps from "
                        "being later"
                    )
                raise fault
        return TimeDerivation(rule_node, value, tuple(reads), tuple(dict.fromkeys(paths)))

    def _stream_atoms(self, rule_node: RuleNode) -> Iterator[tuple[int, ir.Atom]]:
        """Yield the atoms whose rows have times.  Behind a queue, only the delivered row counts."""
        flow = self.flow
        for position, atom in enumerate(rule_node.rule.body):
            if (
                isinstance(atom, ir.Atom)
                and flow.name(rule_node.role, atom.collection) in self.stream
            ):
                is_delivered = not atom.negated and flow.is_event(rule_node.role, atom)
                if is_delivered or rule_node not in self._ordered:
                    yield position, atom

    def _time_through_atom(
        self, rule_node: RuleNode, value: ir.Expr, atom: ir.Atom, above: tuple[ColumnRef, ...]
    ) -> tuple[ColumnRef, MonotoneFunction, tuple[TimeDerivation, ...], list[TimePath]]:
        """Return the atom's column that a value follows, the function, and its paths to tables."""
        reasons = []
        rises = []
        name = self.flow.name(rule_node.role, atom.collection)
        queue = self.queues.get(rule_node.role)
        for place, column in enumerate(self.flow.declared[name].columns):
            if queue and (queue.times.get(name, place) != place or name in queue.early):
                continue
            if is_time_type(column.type) and (
                rise := self._rise(rule_node, value, atom.args[place])
            ):
                rises.append((ColumnRef(name, place), rise))
        for timed, rise in sorted(rises, key=lambda pair: pair[1].is_endless):
            try:
                return timed, rise, *self._paths_to_base_columns(timed, above)
            except CannotWait as why:
                reasons.append(why)
        raise _most_specific_reason(reasons) or self._mixed_windows_error(
            rule_node, value, f"a time in {atom.collection}"
        )

    def _paths_to_base_columns(
        self, column: ColumnRef, above: tuple[ColumnRef, ...]
    ) -> tuple[tuple[TimeDerivation, ...], list[TimePath]]:
        """Return how the rules of a view compute a column, and how it follows from the bases."""
        kind = self.flow.collection_kind(column.of)
        name = self.flow.declared[column.of].name
        if column in self.timed or column in above:
            return (), [TimePath(column, MonotoneFunction())]
        if kind in ("table", "channel", "input"):
            if (known := self._why_not.get(column.of)) is not None:
                raise copy(known)  # without its old traceback
            raise NoTime(f"{NO_TIME}the columns of {name} that it reads")
        if kind != "scratch":
            raise CannotWait(f"a rule reads the {kind} {name}; derive both from one scratch")
        makers = []
        for maker in self.flow.makers[column.of]:
            if maker.rule.op != "<=":
                raise CannotWait(f"{maker.rule.name} delays its rows by a tick; write `<=`")
            makers.append(
                self._derive_time(maker, self._head_value(maker, column), (*above, column))
            )
        paths = [path for maker in makers for path in maker.paths]
        if any(path.column == column and path.rise != MonotoneFunction() for path in paths):
            raise CannotWait(f"the recursion of {name} leads from one window into another")
        return tuple(makers), [path for path in paths if path.column != column]

    def _find_monotone_function(
        self, rule_node: RuleNode, value: ir.Expr, time: ir.Expr
    ) -> MonotoneFunction | None:
        def is_constant(atom: ir.Atom) -> bool:
            return (
                self.flow.name(rule_node.role, atom.collection)
                not in self.flow.changing_collections
            )

        type_of = partial(self.flow.expression_type, rule_node)
        implied = () if self._is_narrow else self._implied(rule_node)
        rule = replace(rule_node.rule, body=(*rule_node.rule.body, *implied))
        return as_monotone_function(rule, value, time, is_constant, type_of, self._is_narrow)

    def _implied_time_order(self, rule_node: RuleNode) -> list[ir.Condition]:
        """Return the order of two times that a rule reads from a view, if the view ensures it."""
        flow = self.flow
        found = []
        for atom, name in zip(
            atoms_of(rule_node.rule), flow.body_collections(rule_node), strict=True
        ):
            has_facts = any(
                facts.collection == name.name for facts in flow.programs[rule_node.role].facts
            )
            if (
                atom.negated
                or has_facts
                or name not in self.stream
                or flow.collection_kind(name) != "scratch"
            ):
                continue
            orders = [
                ordered_columns(maker.rule, partial(flow.expression_type, maker))
                for maker in flow.makers[name]
            ]
            for low, high in sorted(set.intersection(*orders)):
                if isinstance(atom.args[low], ir.Var) and isinstance(atom.args[high], ir.Var):
                    found.append(ir.Condition(ir.Binary("<=", atom.args[low], atom.args[high])))
        return found

    def _mixed_windows_error(self, rule_node: RuleNode, value: ir.Expr, time: str) -> CannotWait:
        return MixesWindows(
            f"it mixes windows: in {rule_node.rule.name}, `{expr_text(value)}` is not computed "
            f"from {time} by +, -, * and // with constants"
            + (". Write that arithmetic in place of the call" if mentions(value, ir.Call) else "")
        )

    def check_arrival_independence(self, rule_node: RuleNode) -> None:
        """Raise CannotWait if the rows of a rule depend on when other rows arrive."""
        flow = self.flow
        rule = rule_node.rule
        if rule_node in self._ordered:
            return
        if is_volatile(rule):
            raise CannotWait(f"{rule.name} asks for the clock or for chance")
        pairs = zip(atoms_of(rule), flow.body_collections(rule_node), strict=True)
        changing = [(atom, name) for atom, name in pairs if name in flow.changing_collections]
        for atom, name in changing:
            if name not in self.stream and name not in self._settled:
                raise CannotWait(
                    f"{rule.name} reads {atom.collection}, which changes without a watermark. Make "
                    "it a const. Or give its input a time, insert it where the watermark is, and "
                    f"{LOOK_UP}"
                )
        events = [atom for atom, _ in changing if flow.is_event(rule_node.role, atom)]
        if events and (len(changing) > 1 or events[0].negated or mentions(rule, ir.Aggregate)):
            raise CannotWait(
                f"{rule.name} sees only the rows of {events[0].collection} that come in one tick; "
                "store them in a table first"
            )

    # -- reclaiming

    def readers_outliving_windows(
        self, table: CollectionName, waits: Iterable[WindowedRule]
    ) -> list[RuleNode]:
        """Return the rules that need the rows of a table for longer than their windows are open."""
        flow = self.flow
        windowed = {wait.stated for wait in waits if wait.window_paths}

        def is_view(rule_node: RuleNode) -> bool:
            return flow.collection_kind(flow.head_collection(rule_node)) == "scratch"

        views = sorted(flow.downstream_collections([table], is_view))
        readers = dict.fromkeys(reader for name in views for reader in flow.readers[name])
        return [reader for reader in readers if not is_view(reader) and reader not in windowed]

    def reclaimable_tables(
        self, waits: Sequence[WindowedRule]
    ) -> dict[CollectionName, list[tuple[WindowedRule, TimePath]]]:
        """Map each table that only these `waits` need, for a while, to its paths to them."""
        found: dict[CollectionName, list[tuple[WindowedRule, TimePath]]] = {}
        for wait in waits:
            for path in wait.window_paths:
                found.setdefault(path.column.of, []).append((wait, path))
        return {
            name: ways
            for name, ways in found.items()
            if not any(path.rise.is_endless for _, path in ways)
            if not self.readers_outliving_windows(name, waits)
        }


def _most_specific_reason(reasons: list[CannotWait]) -> CannotWait | None:
    """Return the first of the least dull reasons."""
    return min(reasons, key=attrgetter("dullness"), default=None)
