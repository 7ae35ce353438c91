"""Decides whether windows can keep partial results instead of a table's rows, and in which form.

    total(page, time // 60, count(), max_(size)) <= clicks(_, page, size, time)

This rule cannot tell two rows apart that agree in `page` and `time // 60`.  Those are the *keys*.
Of all rows with the same keys, it needs only some *measures*: their number and greatest size.

A table is a set, so a row that comes twice counts once.  So a row may join a count or a sum
only if no equal row can come later.  Whatever this file cannot prove raises `KeepsRows`.

A row joins at once if the aggregates ignore a repeated value, as `min_` does.  So does a row that
is derived in event-time order from one input or channel, and has all columns or a stated key of its
event.  Any other row needs a time that is finer than its window, and joins when the watermark
passes that time.

- A column that a rule groups by or tests is kept exactly, unless the rule uses only tumbling
  windows of it.  So `time // 60 - back` needs a partial result for each minute, but
  `(time + 5) // 60` one for each time.
- A row with a term beyond ±2³² gets a partial result of its own.  So a sum overflows only if the
  sum of the rows would.
- While rows of more than 250,000 groups wait to join, none joins.  They stay until their windows
  close.

Source: Yan and Larson, "Eager Aggregation and Lazy Aggregation" (VLDB 1995).
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.streams.monotone_time_functions import MonotoneFunction
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.time_order_steps import any_of
from bloomish.analysis.streams.wait_insertion import (
    INT,
    WILD,
    column_variables,
    has_lattice_column,
    make_cast,
)
from bloomish.analysis.streams.window_analysis import (
    ColumnRef,
    TimePath,
    WindowAnalysis,
    WindowedRule,
)
from bloomish.checks.ephemeral_collections import SOURCES
from bloomish.checks.type_relations import ANY
from bloomish.ir.expression_rewriting import transform_expr, transform_head_arg, transform_literal
from bloomish.ir.text import expr_text
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, variables_of

LARGE = 1 << 32
"""A row with a larger term of a sum joins no other row.  So a partial sum cannot overflow before
it has two billion rows, and a whole sum fails only where the sum of the rows would."""
DATETIME = ir.Plain("datetime")


class KeepsRows(Exception):
    """Why the windows need the rows of a table."""


@dataclass(frozen=True)
class PartialForm:
    """The partial results of a table, as expressions over its `column_variables`."""

    keys: Mapping[ir.Expr, ir.Type]
    measures: Mapping[ir.Aggregate, ir.Type]
    stand_ins: Mapping[int, ir.HeadArg]
    """For each column that rules read outside of measures: the key or measure that they get."""
    ripens_by: ColumnRef | None
    """A row joins when this time is behind the watermark.  With None, it joins at once."""


class _Origin(NamedTuple):
    """One way in which a row of an input or a channel leads to a row of a table."""

    event: CollectionName
    copied: frozenset[tuple[int, int]]
    """Pairs of a column of the table, and the column of the event that has the same value."""
    rules: tuple[RuleNode, ...]


def find_partial_form(
    survey: WindowAnalysis, table: CollectionName, ways: Sequence[tuple[WindowedRule, TimePath]]
) -> PartialForm:
    """Return the form for a table that only windows read, in these ways.  May raise KeepsRows."""
    flow = survey.flow
    declared = flow.declared[table]
    if has_lattice_column(declared.columns) or any(column.key for column in declared.columns):
        raise KeepsRows("it has a key or a lattice")
    origins = [*_origins(flow, table, {at: at for at in range(len(declared.columns))}, ())]
    row = column_variables(declared)
    keys: dict[ir.Expr, ir.Type] = {}
    measures: dict[ir.Aggregate, ir.Type] = {}
    for reader in flow.readers[table]:
        windows = [wait.window for wait, _ in ways if wait.stated == reader]
        _add_needs(flow, table, reader, windows, keys, measures)
    if keys.keys() >= {*row}:
        raise KeepsRows("the rules tell all its rows apart")
    stand_ins: dict[int, ir.HeadArg] = {}
    for place, cell in enumerate(row):
        if cell in keys:
            stand_ins[place] = cell
        elif any(cell.name in variables_of(key) for key in keys):  # any of its values would do
            stand_ins[place] = least = ir.Aggregate("min", cell)
            measures[least] = declared.columns[place].type
    summed = {measure.value for measure in measures if measure.kind.is_sum}
    if terms := [cell for cell in row if cell in summed]:
        tests = [ir.Binary(">", term, ir.Const(LARGE)) for term in terms]
        tests += (ir.Binary("<", term, ir.Const(-LARGE)) for term in terms)
        alone = make_cast(ir.TupleExpr(row), ANY), make_cast(ir.Const(0), ANY)
        keys[ir.When(any_of(tests), *alone)] = ANY
    ripens_by = None
    counts_duplicates = any(measure.counts_duplicates for measure in measures)
    if counts_duplicates and not _comes_once(survey, table, origins):
        finer = (path.column for _, path in ways if path.rise != MonotoneFunction())
        if (ripens_by := next(finer, None)) is None:
            raise KeepsRows(
                "an equal row may come until its window closes, and must count once. "
                "Store the time in place of the window"
            )
    # A store compares the form, so the order of the rules must not matter.
    return PartialForm(
        {key: keys[key] for key in sorted(keys, key=repr)},
        {measure: measures[measure] for measure in sorted(measures, key=repr)},
        stand_ins,
        ripens_by,
    )


# -- what the rules need


def measure_for(
    aggregate: ir.Aggregate, atom: ir.Atom, table: ir.Collection
) -> ir.Aggregate | None:
    """Return the measure from which an aggregate over an atom of the table follows, if any."""
    kind = aggregate.kind
    if aggregate.value is None:
        return aggregate if kind.counts else None
    if not isinstance(aggregate.value, ir.Var) or aggregate.value not in atom.args:
        return None
    place = atom.args.index(aggregate.value)
    type_ = table.columns[place].type
    # A group with only None has no extreme, and a sum of floats is rounded only once.
    is_present = isinstance(type_, ir.Plain) and type_.name not in ("Optional", "Any")
    if (kind.merges and is_present) or (kind.is_sum and type_ == INT):
        return ir.Aggregate(aggregate.name, column_variables(table)[place])
    return None


def _add_needs(
    flow: StreamGraph,
    table: CollectionName,
    reader: RuleNode,
    windows: Sequence[ir.Expr],
    keys: dict[ir.Expr, ir.Type],
    measures: dict[ir.Aggregate, ir.Type],
) -> None:
    """Add the keys and the measures that one rule needs.  Its head may lack its window."""
    rule = reader.rule
    declared = flow.declared[table]
    pairs = zip(atoms_of(rule), flow.body_collections(reader), strict=True)
    atom, *others = (atom for atom, name in pairs if name in flow.changing_collections)
    if others or atom.negated:
        raise KeepsRows(f"{rule.name} joins it with rows that change, or negates it")
    cells: dict[ir.Expr, ir.Var] = {}

    def note(part: ir.Expr) -> ir.Expr | None:
        names = [*map(ir.Var, variables_of(part))]
        if len(names) != 1 or names[0] not in cells:
            return None
        key = part if part == names[0] else _bucket(part, flow.expression_type(reader, names[0]))
        if key is not None:
            keys[transform_expr(key, cells.get)] = flow.expression_type(reader, key)
        return key

    for arg, cell, column in zip(
        atom.args, column_variables(declared), declared.columns, strict=True
    ):
        if isinstance(arg, ir.Var) and atom.args.count(arg) == 1:
            cells[arg] = cell
        elif arg != WILD:
            keys[cell] = column.type
    for arg in atom.args:
        if arg not in cells:
            transform_expr(arg, note)
    for literal in rule.body:
        if literal != atom:
            transform_literal(literal, note)
    for value in (*rule.args, *windows):
        if isinstance(value, ir.Aggregate) and (measure := measure_for(value, atom, declared)):
            own = value.value
            measures[measure] = INT if own is None else flow.expression_type(reader, own)
        elif isinstance(value, ir.Aggregate) and value.counts_duplicates:
            text = f"{value.kind.function_name}({expr_text(value.value or WILD)})"
            raise KeepsRows(f"`{text}` in {rule.name} is no count, and no sum of an int column")
        else:
            transform_head_arg(value, note)


def _bucket(value: ir.Expr, type_: ir.Type) -> ir.Expr | None:
    """Return a key that determines a function of one variable, and fails for no row.

    Any other function is left to the rule.  It then fails when its window closes, as it would have.
    """

    def is_distance(part: ir.Expr) -> bool:
        match part:
            case ir.Binary("-", ir.Var(), ir.Const(datetime())) | ir.Method("timestamp", ir.Var()):
                return type_ == DATETIME
        return isinstance(part, ir.Var) and type_ == INT

    match value:
        case ir.Method("date" | "year", ir.Var()) if type_ == DATETIME:
            return value
        case ir.Binary("-", ir.Var(), ir.Binary("%", distance, size)):
            return _bucket(ir.Binary("//", distance, size), type_)
        case ir.Binary("//", distance, ir.Const(int() | timedelta() as length)):
            rises = length > timedelta() if isinstance(length, timedelta) else length > 0
            return value if rises and is_distance(distance) else None
    return None


# -- where the rows come from


def _origins(
    flow: StreamGraph, name: CollectionName, copied: Mapping[int, int], after: tuple[RuleNode, ...]
) -> Iterator[_Origin]:
    """Yield each way from an event to a collection, and on to the table by the rules `after`.

    Raise KeepsRows unless each row needs an event.  Any other row would be derived again.
    """
    declared = flow.declared[name]
    if declared.kind in SOURCES:
        yield _Origin(name, frozenset(copied.items()), after)
        return
    if any(facts.collection == name.name for facts in flow.programs[name.role].facts):
        raise KeepsRows(f"{name.name} has facts")
    for maker in flow.makers[name]:
        rule = maker.rule
        events = (atom for atom in filter(is_positive, rule.body) if flow.is_event(name.role, atom))
        atom = next(events, None)
        if atom is None or maker in after or (after and rule.op != "<="):
            raise KeepsRows(f"{rule.name} derives rows without an event of the same tick")
        source = flow.name(maker.role, atom.collection)
        found = {
            own: atom.args.index(arg)
            for own, place in copied.items()
            if isinstance(arg := rule.args[place], ir.Var) and arg in atom.args
            if flow.declared[source].columns[atom.args.index(arg)].type
            == declared.columns[place].type
        }
        yield from _origins(flow, source, found, (*after, maker))


def _comes_once(survey: WindowAnalysis, table: CollectionName, origins: Sequence[_Origin]) -> bool:
    """Return whether each row of a table is derived in one tick only.

    A queue in the order of time holds equal events as one, and delivers it when no more can come.
    It stores the delivery together with its effects.  So it is enough that a row names its event.
    A timer does not count, because a rule may set it again.
    """
    flow = survey.flow
    queue = survey.queues.get(table.role)
    if queue is None or len({(origin.event, origin.rules[0].rule.op) for origin in origins}) != 1:
        return False
    event = origins[0].event
    is_queued = all(queue.rules.issuperset(origin.rules) for origin in origins)
    if not is_queued or event not in queue.entries or event in queue.timers:
        return False
    names = [column.name for column in flow.declared[event].columns]
    common = frozenset.intersection(*(origin.copied for origin in origins))
    known = {names[place] for _, place in common}
    if not event.role:  # the address of a channel is that of this node
        known.add(names[0])
    stated = [
        assumption
        for role, program in flow.programs.items()
        for assumption in program.assumptions
        if assumption.kind == "fd" and flow.name(role, assumption.collection) == event
    ]
    for assumption in stated * len(stated):
        if known.issuperset(assumption.key):
            known.update(assumption.value)
    return known.issuperset(names)
