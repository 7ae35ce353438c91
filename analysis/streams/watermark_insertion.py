"""Inserts the marks, the frontiers and the waits for the watermarks of a deployment.

A watermark is a bound on the times that an input will get.  Each rule that computes a new time
turns this bound into a bound on the next timed column.  A channel's bound travels as a mark, and a
waiting rule closes the windows below its own bound.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

import networkx as nx

from bloomish import ir
from bloomish.analysis.streams.closing_window_filters import GuardedWaitInserter
from bloomish.analysis.streams.monotone_time_functions import MonotoneFunction
from bloomish.analysis.streams.order_dependent_rules import find_time_order_queue
from bloomish.analysis.streams.partial_results import insert_partial_results
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.time_order_queue import insert_queue, with_time_columns
from bloomish.analysis.streams.wait_insertion import (
    WILD,
    DeploymentWithWaits,
    WaitInserter,
    column_variables,
    finish_insertion,
    make_atom,
    make_cast,
    make_comparison,
    wait_path,
)
from bloomish.analysis.streams.window_analysis import (
    CannotWait,
    ColumnRef,
    TimeOrderQueue,
    TimeSource,
    WindowAnalysis,
    WindowedRule,
)
from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.ir.inserted_waits import ORDER, PREFIX, flatten_name
from bloomish.notation.cluster import CompiledCluster

CIRCLE = "its rows come back to it over a channel, so no watermark can pass"


def watermarked_columns(flow: StreamGraph) -> dict[ColumnRef, ColumnRef]:
    """Map the time column of each input that has a watermark to the column of that watermark."""
    return {
        ColumnRef(CollectionName(role, input), place): ColumnRef(
            CollectionName(role, watermark.input), watermark.place
        )
        for role, program in flow.programs.items()
        for watermark in declared_watermarks(program)
        for input, place in watermark.covered.items()
    }


def analyse_windows(
    flow: StreamGraph, marked: Iterable[ColumnRef], is_narrow: bool = False
) -> WindowAnalysis:
    """Return the analysis of the stream whose inputs have their times in these columns.

    A later stage may need a rule's first window, and not its shortest.  Then `is_narrow` is set.
    """
    marked = set(marked)
    stream = flow.downstream_collections(column.of for column in marked)
    survey = WindowAnalysis(flow, stream, marked, is_narrow=is_narrow)
    if not is_narrow and (
        hindered := {rule_node for rule_node, _ in survey.rules_unable_to_wait()}
    ):
        narrow = WindowAnalysis(flow, stream, marked, is_narrow=True)
        return (
            narrow
            if {rule_node for rule_node, _ in narrow.rules_unable_to_wait()} < hindered
            else survey
        )
    return survey


def with_watermarks(
    deployed: CompiledCluster,
    is_narrow: bool = False,
    splice: type[WaitInserter] = GuardedWaitInserter,
    ordered: Sequence[str] = (),
) -> DeploymentWithWaits | None:
    """Let the rules behind watermarks wait for their windows.  Return None if there is none.

    The roles in `ordered` get a queue in the order of time, if they can.  For `is_narrow`, see
    `WindowAnalysis`.
    """
    if not any(declared_watermarks(role.program) for role in deployed.deployment.roles):
        return None
    flow = StreamGraph(deployed.deployment)
    unordered = dict[str, str]()
    while True:
        roles = [role for role in ordered if role not in unordered]
        try:
            survey = _with_queues(flow, roles) if roles else None
            survey = survey or analyse_windows(flow, watermarked_columns(flow), is_narrow)
            return replace(
                _WatermarkInserter(splice(deployed, flow), survey).insert(), unordered=unordered
            )
        except _NoQueue as refusal:
            unordered[refusal.role] = refusal.why


@dataclass
class _NoQueue(Exception):
    """A role cannot have its rows in the order of time."""

    role: str
    why: str


def _with_queues(flow: StreamGraph, roles: Sequence[str]) -> WindowAnalysis:
    """Return the analysis of a stream in which some roles have a queue.  May raise _NoQueue."""
    marked = {*watermarked_columns(flow)}
    stream = flow.downstream_collections(column.of for column in marked)

    def of_role(role: str, find: Callable[[], TimeOrderQueue]) -> TimeOrderQueue:
        try:
            return find()
        except CannotWait as fault:
            raise _NoQueue(role, str(fault)) from fault

    queues = [of_role(role, partial(find_time_order_queue, flow, stream, role)) for role in roles]
    # The first analysis finds the time column of each entry.  The second knows these columns.
    first = WindowAnalysis(flow, stream, marked, queues=queues)
    timed = [of_role(queue.role, partial(with_time_columns, queue, first)) for queue in queues]
    survey = WindowAnalysis(flow, stream, marked, queues=timed)
    for queue in timed:
        for column in _watermarked_entry_columns(queue):
            if column in survey.timed:
                continue
            why = f"{column.of.name} has no time with a watermark: {survey.why_untimed(column.of)}"
            raise _NoQueue(queue.role, why)
    return survey


def _watermarked_entry_columns(queue: TimeOrderQueue) -> list[ColumnRef]:
    """Return the time columns of the entries that have marks of their own."""
    return [
        ColumnRef(name, queue.times[name]) for name in queue.entries if name not in queue.timers
    ]


class _WatermarkInserter:
    def __init__(self, splice: WaitInserter, survey: WindowAnalysis) -> None:
        self._splice = splice
        self._flow = splice.flow
        self._survey = survey
        self._marked = watermarked_columns(self._flow)

    def insert(self) -> DeploymentWithWaits:
        """Return the deployment with its waits and queues."""
        splice = self._splice
        hindrances = dict(self._survey.rules_unable_to_wait())
        waits = self._survey.waiting_rules()
        queues = [*self._survey.queues.values()]
        needs = self._bound_dependency_graph()
        circles = [part for part in nx.strongly_connected_components(needs) if len(part) > 1]
        circling = {member for part in circles for member in part} | {
            *nx.nodes_with_selfloops(needs)
        }

        def is_stuck(waiter: WindowedRule | TimeOrderQueue) -> bool:
            return not circling.isdisjoint({waiter, *nx.descendants(needs, waiter)})

        for queue in filter(is_stuck, queues):
            raise _NoQueue(queue.role, CIRCLE)
        hindrances |= {wait.stated: CIRCLE for wait in filter(is_stuck, waits)}
        waits = [wait for wait in waits if not is_stuck(wait)]
        below = {needed for last in (*waits, *queues) for needed in nx.descendants(needs, last)}
        columns = sorted(needed for needed in below if isinstance(needed, ColumnRef))
        for column in columns:
            if column in self._marked:
                self._refuse_late(column)
            else:
                self._send_watermark(column)
        for queue in queues:
            insert_queue(splice, queue)
            self._derive_bound(queue.role, f"{ORDER}.frontier", self._bound_sources(queue))
        for wait in waits:
            splice.insert_wait(wait)
            self._derive_bound(
                wait.stated.role, f"{wait_path(wait)}.given", self._bound_sources(wait)
            )
        channels = dict.fromkeys(column.of for column in columns if not column.of.role)
        ends = dict.fromkeys(
            self._marked[column].of for column in columns if column in self._marked
        )
        found = finish_insertion(splice, self._survey, waits, [*channels])
        splice.deployed = found.deployed
        found.unread = insert_partial_results(splice, self._survey, waits, self._bound_column)
        found.deployed = splice.deployed
        found.hindrances = hindrances
        found.ends = [*ends]
        found.queues = queues
        return found

    def _bound_sources(self, of: ColumnRef | WindowedRule | TimeOrderQueue) -> list[TimeSource]:
        """Return the bounds from which the bound of a column, a window or a queue follows."""
        if isinstance(of, TimeOrderQueue):
            return [
                TimeSource(of.role, column, MonotoneFunction())
                for column in _watermarked_entry_columns(of)
            ]
        if isinstance(of, ColumnRef):
            found = [] if of in self._marked else self._survey.time_sources(of)
        else:
            found = [
                TimeSource(role, source, path.rise.compose_after(rise))
                for path in of.window_paths
                for role, source, rise in self._survey.time_sources(path.column)
            ]
        return [*map(self._source_through_queue, found)]

    def _source_through_queue(self, feeder: TimeSource) -> TimeSource:
        """Replace an entry by its queue, because rules get the entry's rows only from there."""
        queue = self._survey.queues.get(feeder.role)
        source = feeder.source
        is_entry = queue and isinstance(source, ColumnRef) and source.of in queue.entries
        return feeder._replace(source=queue) if queue and is_entry else feeder

    def _bound_dependency_graph(self) -> nx.DiGraph:
        """Return a graph with an edge from each bound to the bounds that it is computed from."""
        bounds: list[ColumnRef | WindowedRule | TimeOrderQueue] = [
            *self._survey.waiting_rules(),
            *self._survey.queues.values(),
        ]
        needs = nx.DiGraph()
        needs.add_nodes_from(bounds)
        for bound in bounds:
            for feeder in self._bound_sources(bound):
                bounds += [feeder.source] * (feeder.source not in needs)
                needs.add_edge(bound, feeder.source)
        return needs

    def _bound_type(self, of: ColumnRef | WindowedRule | TimeOrderQueue) -> ir.Type:
        of = _watermarked_entry_columns(of)[0] if isinstance(of, TimeOrderQueue) else of
        if isinstance(of, WindowedRule):
            return self._flow.expression_type(of.stated, of.window)
        return self._flow.declared[of.of].columns[of.place].type

    def _bound_module_path(self, column: ColumnRef) -> str:
        """Return the path of the module that knows the bound of an input or a channel."""
        if column in self._marked:
            return f"{PREFIX}input_{flatten_name(self._marked[column].of.name)}"
        name = self._flow.declared[column.of].columns[column.place].name
        return f"{PREFIX}marks_{flatten_name(column.of.name)}_{name}"

    def _bound_atom(self, of: ColumnRef | WindowedRule | TimeOrderQueue) -> ir.Atom:
        """Return the atom whose last column has the bound of a column, a window or a queue."""
        if isinstance(of, TimeOrderQueue):
            return make_atom(f"{ORDER}.passed", WILD)
        if isinstance(of, WindowedRule):
            return make_atom(f"{wait_path(of)}.passed", WILD, WILD)
        if of in self._marked:
            return make_atom(f"{self._bound_module_path(of)}.passed", WILD, WILD)
        return make_atom(f"{self._bound_module_path(of)}.frontier", WILD)

    def _derive_bound(self, role: str, head: str, feeders: Iterable[TimeSource]) -> None:
        bounds: Iterator[tuple[ir.Atom, ir.Type, MonotoneFunction]] = (
            (self._bound_atom(feeder.source), self._bound_type(feeder.source), feeder.rise)
            for feeder in feeders
        )
        self._splice.derive_minimum_bound(role, head, [*bounds])

    def _bound_column(self, head: str, column: ColumnRef) -> None:
        self._derive_bound(column.of.role, head, self._bound_sources(column))

    def _refuse_late(self, column: ColumnRef) -> None:
        """Store the watermark of an input, and refuse the rows that are older than it."""
        splice = self._splice
        watermark = self._marked[column]
        path = self._bound_module_path(column)
        role = column.of.role
        time = ir.Var("time")
        if not splice.has_collection(role, f"{path}.passed"):
            width = len(self._flow.declared[watermark.of].columns)
            args = (time if place == watermark.place else WILD for place in range(width))
            splice.embed_module(role, path, "Rising")
            splice.add_rule(role, f"{path}.given", [time], make_atom(watermark.of.name, *args))
        own = column_variables(self._flow.declared[column.of])[column.place]
        late = make_comparison(own, "<", make_cast(time, self._bound_type(column)))
        splice.refuse_late(column.of, make_atom(f"{path}.passed", WILD, time), late)

    def _same_tick_watermark_atom(
        self, column: ColumnRef, feeders: Sequence[TimeSource]
    ) -> ir.Atom | None:
        """Return the atom that holds a new watermark, if its mark may be sent in that tick.

        That needs two things: the producer sends each row in the tick of its input, and one
        watermark covers all these inputs.  The mark then shares a message with the rows.
        """
        flow = self._flow
        role = feeders[0].role
        senders = (maker for maker in flow.makers[column.of] if maker.role == role)
        read = {
            name
            for rule_node in senders
            for name in flow.body_collections(rule_node)
            if name in self._survey.stream
        }
        sources = [feeder.source for feeder in feeders if isinstance(feeder.source, ColumnRef)]
        if len(sources) < len(feeders) or not read <= {marked.of for marked in self._marked}:
            return None
        paths = {self._bound_module_path(source) for source in sources}
        return make_atom(f"{paths.pop()}.greatest", WILD) if len(paths) == 1 else None

    def _send_watermark(self, column: ColumnRef) -> None:
        """Send the bound of a channel from its producers to its consumers."""
        splice = self._splice
        path = self._bound_module_path(column)
        feeders = self._bound_sources(column)
        producers = [*dict.fromkeys(feeder.role for feeder in feeders)]
        consumers = [*dict.fromkeys(reader.role for reader in self._flow.readers[column.of])]
        for role in producers:
            splice.embed_module(role, path, "Marking")
            splice.list_nodes(role, f"{path}.consumers", consumers)
            own = [feeder for feeder in feeders if feeder.role == role]
            if given := self._same_tick_watermark_atom(column, own):
                bounds = [(given, self._bound_type(feeder.source), feeder.rise) for feeder in own]
                splice.derive_minimum_bound(role, f"{path}.least", bounds)
            else:
                self._derive_bound(role, f"{path}.least", own)
        for role in consumers:
            splice.embed_module(role, path, "Frontier")
            splice.list_nodes(role, f"{path}.producers", producers)
