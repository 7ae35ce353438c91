"""Inserts the marks, the frontiers and the waits for the watermarks of a deployment.

A watermark is a bound on the times that an input will get.  Each rule that computes a new time
turns this bound into a bound on the next timed column.  A channel's bound travels as a mark, and a
waiting rule closes the windows below its own bound.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

import networkx as nx

from bloomish import ir
from bloomish.analysis.streams.expressions import Rise
from bloomish.analysis.streams.flow import Flow, Name
from bloomish.analysis.streams.guards import Guarded
from bloomish.analysis.streams.ordered import queue_of
from bloomish.analysis.streams.splice import (
    WILD,
    Splice,
    Waiting,
    atom,
    cast,
    cells,
    finished,
    path_of,
    test,
)
from bloomish.analysis.streams.survey import Column, Feeder, Queue, Survey, Untimed, Wait
from bloomish.analysis.streams.time_order import insert_queue, with_times
from bloomish.checks.watermarks import watermarks
from bloomish.ir.waits import ORDER, PREFIX, flat
from bloomish.notation.cluster import CompiledCluster

CIRCLE = "its rows come back to it over a channel, so no watermark can pass"


def marked_columns(flow: Flow) -> dict[Column, Column]:
    """Map the time column of each input that has a watermark to the column of that watermark."""
    return {
        Column(Name(role, input), place): Column(Name(role, watermark.input), watermark.place)
        for role, program in flow.programs.items()
        for watermark in watermarks(program)
        for input, place in watermark.covered.items()
    }


def survey_of(flow: Flow, marked: Iterable[Column], is_narrow: bool = False) -> Survey:
    """Return the survey of the stream whose inputs have their times in these columns.

    A later stage may need a rule's first window, and not its shortest.  Then the survey is narrow.
    """
    marked = set(marked)
    stream = flow.downstream(column.of for column in marked)
    survey = Survey(flow, stream, marked, is_narrow=is_narrow)
    if not is_narrow and (hindered := {unit for unit, _ in survey.hindrances()}):
        narrow = Survey(flow, stream, marked, is_narrow=True)
        return narrow if {unit for unit, _ in narrow.hindrances()} < hindered else survey
    return survey


def with_watermarks(
    deployed: CompiledCluster,
    is_narrow: bool = False,
    splice: type[Splice] = Guarded,
    ordered: Sequence[str] = (),
) -> Waiting | None:
    """Let the rules behind watermarks wait for their windows.  Return None if there is none.

    The roles in `ordered` get a queue in the order of time, if they can.  For `is_narrow`, see
    `Survey`.
    """
    if not any(watermarks(role.program) for role in deployed.deployment.roles):
        return None
    flow = Flow(deployed.deployment)
    unordered = dict[str, str]()
    while True:
        roles = [role for role in ordered if role not in unordered]
        try:
            survey = _with_queues(flow, roles) if roles else None
            survey = survey or survey_of(flow, marked_columns(flow), is_narrow)
            return replace(
                _Watermarks(splice(deployed, flow), survey).insert(), unordered=unordered
            )
        except _NoQueue as refusal:
            unordered[refusal.role] = refusal.why


@dataclass
class _NoQueue(Exception):
    """A role cannot have its rows in the order of time."""

    role: str
    why: str


def _with_queues(flow: Flow, roles: Sequence[str]) -> Survey:
    """Return the survey of a stream in which some roles have a queue.  May raise _NoQueue."""
    marked = {*marked_columns(flow)}
    stream = flow.downstream(column.of for column in marked)

    def of_role(role: str, find: Callable[[], Queue]) -> Queue:
        try:
            return find()
        except Untimed as fault:
            raise _NoQueue(role, str(fault)) from fault

    queues = [of_role(role, partial(queue_of, flow, stream, role)) for role in roles]
    # The first survey finds the time column of each entry.  The second knows these columns.
    first = Survey(flow, stream, marked, queues=queues)
    timed = [of_role(queue.role, partial(with_times, queue, first)) for queue in queues]
    survey = Survey(flow, stream, marked, queues=timed)
    for queue in timed:
        for column in _arriving(queue):
            if column in survey.timed:
                continue
            why = f"{column.of.name} has no time with a watermark: {survey.why_not(column.of)}"
            raise _NoQueue(queue.role, why)
    return survey


def _arriving(queue: Queue) -> list[Column]:
    """Return the time columns of the entries that have marks of their own."""
    return [Column(name, queue.times[name]) for name in queue.entries if name not in queue.timers]


class _Watermarks:
    def __init__(self, splice: Splice, survey: Survey) -> None:
        self._splice = splice
        self._flow = splice.flow
        self._survey = survey
        self._marked = marked_columns(self._flow)

    def insert(self) -> Waiting:
        """Return the deployment with its waits and queues."""
        splice = self._splice
        hindrances = dict(self._survey.hindrances())
        waits = self._survey.waits()
        queues = [*self._survey.queues.values()]
        needs = self._needs()
        circles = [part for part in nx.strongly_connected_components(needs) if len(part) > 1]
        circling = {member for part in circles for member in part} | {
            *nx.nodes_with_selfloops(needs)
        }

        def is_stuck(waiter: Wait | Queue) -> bool:
            return not circling.isdisjoint({waiter, *nx.descendants(needs, waiter)})

        for queue in filter(is_stuck, queues):
            raise _NoQueue(queue.role, CIRCLE)
        hindrances |= {wait.stated: CIRCLE for wait in filter(is_stuck, waits)}
        waits = [wait for wait in waits if not is_stuck(wait)]
        below = {needed for last in (*waits, *queues) for needed in nx.descendants(needs, last)}
        columns = sorted(needed for needed in below if isinstance(needed, Column))
        for column in columns:
            if column in self._marked:
                self._refuse_late(column)
            else:
                self._mark(column)
        for queue in queues:
            insert_queue(splice, queue)
            self._bound(queue.role, f"{ORDER}.frontier", self._feeders(queue))
        for wait in waits:
            splice.wait(wait)
            self._bound(wait.stated.role, f"{path_of(wait)}.given", self._feeders(wait))
        channels = dict.fromkeys(column.of for column in columns if not column.of.role)
        ends = dict.fromkeys(
            self._marked[column].of for column in columns if column in self._marked
        )
        found = finished(splice, self._survey, waits, [*channels])
        found.hindrances = hindrances
        found.ends = [*ends]
        found.queues = queues
        return found

    def _feeders(self, of: Column | Wait | Queue) -> list[Feeder]:
        """Return the bounds from which the bound of a column, a window or a queue follows."""
        if isinstance(of, Queue):
            return [Feeder(of.role, column, Rise()) for column in _arriving(of)]
        if isinstance(of, Column):
            found = [] if of in self._marked else self._survey.feeders(of)
        else:
            found = [
                Feeder(role, source, path.rise.after(rise))
                for path in of.paths
                for role, source, rise in self._survey.feeders(path.column)
            ]
        return [*map(self._behind_queue, found)]

    def _behind_queue(self, feeder: Feeder) -> Feeder:
        """Replace an entry by its queue, because rules get the entry's rows only from there."""
        queue = self._survey.queues.get(feeder.role)
        source = feeder.source
        is_entry = queue and isinstance(source, Column) and source.of in queue.entries
        return feeder._replace(source=queue) if queue and is_entry else feeder

    def _needs(self) -> nx.DiGraph:
        """Return a graph with an edge from each bound to the bounds that it is computed from."""
        bounds: list[Column | Wait | Queue] = [*self._survey.waits(), *self._survey.queues.values()]
        needs = nx.DiGraph()
        needs.add_nodes_from(bounds)
        for bound in bounds:
            for feeder in self._feeders(bound):
                bounds += [feeder.source] * (feeder.source not in needs)
                needs.add_edge(bound, feeder.source)
        return needs

    def _type(self, of: Column | Wait | Queue) -> ir.Type:
        of = _arriving(of)[0] if isinstance(of, Queue) else of
        if isinstance(of, Wait):
            return self._flow.type_of(of.stated, of.window)
        return self._flow.declared[of.of].columns[of.place].type

    def _path(self, column: Column) -> str:
        """Return the path of the module that knows the bound of an input or a channel."""
        if column in self._marked:
            return f"{PREFIX}input_{flat(self._marked[column].of.name)}"
        name = self._flow.declared[column.of].columns[column.place].name
        return f"{PREFIX}marks_{flat(column.of.name)}_{name}"

    def _known(self, of: Column | Wait | Queue) -> ir.Atom:
        """Return the atom whose last column has the bound of a column, a window or a queue."""
        if isinstance(of, Queue):
            return atom(f"{ORDER}.passed", WILD)
        if isinstance(of, Wait):
            return atom(f"{path_of(of)}.passed", WILD, WILD)
        if of in self._marked:
            return atom(f"{self._path(of)}.passed", WILD, WILD)
        return atom(f"{self._path(of)}.frontier", WILD)

    def _bound(self, role: str, head: str, feeders: Iterable[Feeder]) -> None:
        bounds: Iterator[tuple[ir.Atom, ir.Type, Rise]] = (
            (self._known(feeder.source), self._type(feeder.source), feeder.rise)
            for feeder in feeders
        )
        self._splice.least(role, head, [*bounds])

    def _refuse_late(self, column: Column) -> None:
        """Store the watermark of an input, and refuse the rows that are older than it."""
        splice = self._splice
        watermark = self._marked[column]
        path = self._path(column)
        role = column.of.role
        time = ir.Var("time")
        if not splice.has(role, f"{path}.passed"):
            width = len(self._flow.declared[watermark.of].columns)
            args = (time if place == watermark.place else WILD for place in range(width))
            splice.embed(role, path, "Rising")
            splice.rule(role, f"{path}.given", [time], atom(watermark.of.name, *args))
        own = cells(self._flow.declared[column.of])[column.place]
        late = test(own, "<", cast(time, self._type(column)))
        splice.refuse_late(column.of, atom(f"{path}.passed", WILD, time), late)

    def _given_at_once(self, column: Column, feeders: Sequence[Feeder]) -> ir.Atom | None:
        """Return the atom that holds a new watermark, if its mark may be sent in that tick.

        That needs two things: the producer sends each row in the tick of its input, and one
        watermark covers all these inputs.  The mark then shares a message with the rows.
        """
        flow = self._flow
        role = feeders[0].role
        senders = (maker for maker in flow.makers[column.of] if maker.role == role)
        read = {
            name for unit in senders for name in flow.reads(unit) if name in self._survey.stream
        }
        sources = [feeder.source for feeder in feeders if isinstance(feeder.source, Column)]
        if len(sources) < len(feeders) or not read <= {marked.of for marked in self._marked}:
            return None
        paths = {self._path(source) for source in sources}
        return atom(f"{paths.pop()}.greatest", WILD) if len(paths) == 1 else None

    def _mark(self, column: Column) -> None:
        """Send the bound of a channel from its producers to its consumers."""
        splice = self._splice
        path = self._path(column)
        feeders = self._feeders(column)
        producers = [*dict.fromkeys(feeder.role for feeder in feeders)]
        consumers = [*dict.fromkeys(reader.role for reader in self._flow.readers[column.of])]
        for role in producers:
            splice.embed(role, path, "Marking")
            splice.list_nodes(role, f"{path}.consumers", consumers)
            own = [feeder for feeder in feeders if feeder.role == role]
            if given := self._given_at_once(column, own):
                bounds = [(given, self._type(feeder.source), feeder.rise) for feeder in own]
                splice.least(role, f"{path}.least", bounds)
            else:
                self._bound(role, f"{path}.least", own)
        for role in consumers:
            splice.embed(role, path, "Frontier")
            splice.list_nodes(role, f"{path}.producers", producers)
