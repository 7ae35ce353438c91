"""Puts the rules that depend on order behind a queue, which delivers rows in the order of time.

    prices(item, cents) <+- priced(_, item, cents, time)

becomes

    stream_order.submit(item, (time, 0, "priced", item, cents, time)) <= priced(...)
    stream_order.next_priced(here, ...) <= stream_order.deliver(_, command) & ...
    prices(item, cents) <+- stream_order.next_priced(_, item, cents, time)

`InTimeOrder` in `programs/protocols/streams.py` holds each row until the frontier has passed it.
Commands are ordered as tuples: by time, then by the rank of their entry, then by their values.
If some entries carry a change log, each rank is a pair: see `_tie_breaker`.
"""

from collections.abc import Mapping, Sequence, Set
from dataclasses import replace
from datetime import timedelta

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import replace_rules, role_of
from bloomish.analysis.coordination.order.sharding_analysis import key_columns
from bloomish.analysis.streams.change_log_sequence_numbers import with_sequence_columns
from bloomish.analysis.streams.monotone_time_functions import TIME, MonotoneFunction
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.wait_insertion import (
    STR,
    TIMELY,
    WILD,
    WaitInserter,
    column_variables,
    make_atom,
    make_comparison,
    without_key,
)
from bloomish.analysis.streams.window_analysis import (
    CannotWait,
    ColumnRef,
    TimeOrderQueue,
    WindowAnalysis,
)
from bloomish.ir.expression_rewriting import with_renamed_reads
from bloomish.ir.inserted_waits import COMMAND, LATER, NEXT, ORDER, SHOWN, flatten_name
from bloomish.ir.walk import atoms_of

NEVER = make_atom(f"{ORDER}.never", WILD)


def with_time_columns(queue: TimeOrderQueue, survey: WindowAnalysis) -> TimeOrderQueue:
    """Return a queue with the time column of each entry.  Raise CannotWait if an entry has none."""
    flow = survey.flow
    times = dict[CollectionName, int]()
    for name in queue.entries:
        if timed := sorted(column for column in survey.timed if column.of == name):
            times[name] = min(timed, key=lambda column: survey.time_scale(column).step).place
        elif name not in queue.timers:
            raise CannotWait(
                f"{name.name} has no time with a watermark: {survey.why_untimed(name)}"
            )
    arriving = [ColumnRef(name, place) for name, place in times.items() if name not in queue.timers]
    columns = [flow.declared[column.of].columns[column.place] for column in arriving]
    units = {
        (column.type, survey.time_scale(time_column).unit)
        for column, time_column in zip(columns, arriving, strict=True)
    }
    if len(units) != 1:
        names = " and ".join(column.of.name for column in arriving)
        raise CannotWait(f"the times of {names} have different units")
    for name in queue.entries:
        if name not in times:
            times[name] = _timer_time_column(flow.declared[name], columns[0])
    early = (
        name
        for name in queue.timers
        if not _fires_after_its_cause(survey, ColumnRef(name, times[name]))
    )
    return with_sequence_columns(replace(queue, times=times, early=frozenset(early)), flow)


def _timer_time_column(timer: ir.Collection, like: ir.Column) -> int:
    """Return the time column of a timer whose times come from tables."""
    for place, column in enumerate(timer.columns):
        if column.name in (like.name, "time") and column.type == like.type:
            return place
    raise CannotWait(f"the timer {timer.name} has no time; give it a column `{like.name}`")


def _fires_after_its_cause(survey: WindowAnalysis, timer: ColumnRef) -> bool:
    """Return whether each row of a timer is at least as late as the row that has caused it."""

    def moves_on(rise: MonotoneFunction) -> bool:
        match rise.value:
            case ir.Binary("+", inner, ir.Const(int() | float() | timedelta() as by)):
                is_ahead = by >= timedelta() if isinstance(by, timedelta) else by >= 0
                return is_ahead and moves_on(MonotoneFunction(inner))
        return rise.value == TIME

    return timer in survey.timed and all(
        moves_on(feeder.rise) for feeder in survey.time_sources(timer)
    )


def insert_queue(splice: WaitInserter, queue: TimeOrderQueue) -> None:
    """Let the rules of a role read its entries from a queue.  The caller derives the `frontier`."""
    role = queue.role
    flow = splice.flow
    keys = entry_key_columns(splice.flow, queue)
    splice.embed_module(role, ORDER, "InTimeOrder")
    reads = dict[str, str]()
    heads = dict[str, str]()
    for name in queue.entries:
        declared = flow.local_declaration(role, name)
        source = TIMELY + flatten_name(declared.name) if name.role else declared.name
        reads[source] = delivered = NEXT + flatten_name(declared.name)
        row = column_variables(declared)
        first = 0 if name.role else 1
        if name in queue.timers:
            source = heads[declared.name] = LATER + flatten_name(declared.name)
            splice.scratch(role, source, *without_key(declared.columns))
            splice.add_rule(role, declared.name, row, NEVER, make_atom(source, *row), op="<~")
        label = ir.Const(declared.name)
        rank = _tie_breaker(queue, name, row)
        command = ir.TupleExpr((row[queue.times[name]], rank, label, *row[first:]))
        key = row[keys[declared.name]] if keys else ir.Const(0)
        splice.add_rule(role, f"{ORDER}.submit", [key, command], make_atom(source, *row))
        splice.scratch(role, delivered, *without_key(declared.columns))
        values, body = delivery(declared.name, declared.columns[first:])
        splice.add_rule(role, delivered, values if name.role else [ir.Here(), *values], *body)
    finals = {
        rule_node.rule.head: flow.declared[flow.head_collection(rule_node)]
        for rule_node in flow.rules
        if rule_node in queue.rules
    }
    finals = {name: collection for name, collection in finals.items() if collection.final}
    heads |= {name: SHOWN + flatten_name(name) for name in finals}
    behind = {rule_node.rule.name for rule_node in queue.rules}
    changed = {}
    for rule in role_of(splice.deployed, role).program.rules:
        if rule.name in behind:
            new = with_renamed_reads(rule, reads)
            changed[rule.name] = [
                replace(new, head=heads[rule.head], op="<=") if rule.head in heads else new
            ]
    splice.deployed = replace_rules(splice.deployed, role, changed)
    for output, final in finals.items():  # a final output keeps its rows, as it does for windows
        result_table = ir.Collection(
            heads[output], "table", without_key(final.columns), durable=True
        )
        splice.declare(role, result_table)
        splice.add_rule(
            role,
            output,
            column_variables(final),
            make_atom(result_table.name, *column_variables(final)),
        )


def delivery(
    label: str, columns: Sequence[ir.Column]
) -> tuple[list[ir.Expr], tuple[ir.Atom, ir.Literal]]:
    """Return the values and the body of the rule that reads an entry's row from its command."""
    is_its_own = make_comparison(ir.Field(COMMAND, 2, STR), "==", ir.Const(label))
    values: list[ir.Expr] = [
        ir.Field(COMMAND, position, column.type) for position, column in enumerate(columns, 3)
    ]
    return values, (make_atom(f"{ORDER}.deliver", WILD, COMMAND), is_its_own)


def _tie_breaker(queue: TimeOrderQueue, entry: CollectionName, row: Sequence[ir.Expr]) -> ir.Expr:
    """Return what orders a row among those of its time.

    That is the rank of its entry.  The entries of one change log share a rank, and a sequence
    number follows it.
    """
    rank = queue.entries.index(entry)
    if not queue.sequences:
        return ir.Const(rank)
    if (own := queue.sequences.get(entry)) is None:
        return ir.Const((rank, 0))
    shared = min(
        queue.entries.index(other)
        for other, sequence in queue.sequences.items()
        if sequence.change_log == own.change_log
    )
    return ir.TupleExpr((ir.Const(shared), row[own.place]))


def describe_ties(queue: TimeOrderQueue) -> str:
    """Return how a queue orders the rows of one entry and one time, for the plan."""
    change_logs = dict.fromkeys(sequence.change_log for sequence in queue.sequences.values())
    if not change_logs:
        return "by the values of the rows, not by their arrival"
    others = "; other rows by their values" if len(queue.sequences) < len(queue.entries) else ""
    return f"the changes of {' and '.join(change_logs)} by their sequence{others}"


def entry_key_columns(flow: StreamGraph, queue: TimeOrderQueue) -> Mapping[str, int]:
    """Return the key column of each entry, if rows with different keys never meet.

    Such rows share a tick.  Only the rules behind the queue, and their views, count for this.
    """
    program = flow.programs[queue.role]
    role = queue.role
    read: Set[CollectionName] = {
        name for rule_node in queue.rules for name in flow.body_collections(rule_node)
    }
    while more := {
        name
        for view in read
        if flow.collection_kind(view) == "scratch"
        for maker in flow.makers[view]
        for name in flow.body_collections(maker)
    }.difference(read):
        read |= more
    views = (
        maker
        for name in read
        if flow.collection_kind(name) == "scratch"
        for maker in flow.makers[name]
    )
    names = {rule_node.rule.name for rule_node in (*queue.rules, *views)}

    def is_only_filled(collection: ir.Collection) -> bool:
        name = flow.name(role, collection.name)
        only_adds = all(maker.rule.op in ("<=", "<+") for maker in flow.makers[name])
        has_key = any(column.key for column in collection.columns)
        return collection.kind == "table" and name not in read and only_adds and not has_key

    def simplify_collection(collection: ir.Collection) -> ir.Collection:
        if key := collection.upsert:  # its sink keeps a table with this key
            columns = (replace(column, key=column.name in key) for column in collection.columns)
            return replace(collection, kind="table", columns=tuple(columns))
        if (
            collection.kind == "scratch"
            and flow.name(role, collection.name) not in flow.changing_collections
        ):
            return replace(collection, kind="const")
        return replace(collection, kind="output") if is_only_filled(collection) else collection

    behind = replace(
        program,
        collections=tuple(map(simplify_collection, program.collections)),
        rules=tuple(rule for rule in program.rules if rule.name in names),
    )
    return key_columns(behind, [flow.local_declaration(role, name).name for name in queue.entries])


def without_queue(program: ir.Program) -> ir.Program:
    """Return a program whose rules read and derive the user's collections again."""
    own = {flatten_name(collection.name): collection for collection in program.collections}

    def named(prefix: str) -> dict[str, ir.Collection]:
        names = (
            collection.name
            for collection in program.collections
            if collection.name.startswith(prefix)
        )
        return {name: own[name.removeprefix(prefix)] for name in names}

    reads = {name: collection.name for name, collection in named(NEXT).items()}
    heads = named(LATER) | named(SHOWN)
    rules = []
    for original in program.rules:
        rule = with_renamed_reads(original, reads)
        if head := heads.get(rule.head):
            op: ir.Operator = "<~" if head.kind == "channel" else "<="
            rules.append(replace(rule, head=head.name, op=op))
        elif not any(body_atom.collection in heads for body_atom in atoms_of(rule)):
            rules.append(rule)
    guards = tuple(guard for guard in program.guards if guard.scope != ORDER)
    return replace(program, rules=tuple(rules), guards=guards)
