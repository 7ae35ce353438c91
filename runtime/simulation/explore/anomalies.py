"""What can be wrong with a scripted run, even if nobody has said what is right.

Each function here compares runs of one scenario, and yields what it sees.  A `Anomaly` can
describe itself again from shorter runs, so the runs can be shrunk for as long as that text stays
the same.
"""

from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import combinations

from bloomish.analysis.check_result import HarmKind
from bloomish.ir.text import row_text, value_text
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.explore.final_states import Content
from bloomish.runtime.simulation.explore.schedule_replay import ReplayedRun
from bloomish.runtime.simulation.explore.schedule_shrinking import Unit, message_as_unit
from bloomish.runtime.simulation.explore.scripted_runs import ScriptedDelivery, ScriptedRun
from bloomish.runtime.simulation.world.program_slicing import NodeCollection

SHOWN = 2
"""The most rows of one collection that a description has."""
Held = dict[NodeCollection, frozenset[str]]
"""The rows of the collections that have any, as text."""


@dataclass(frozen=True, slots=True)
class Anomaly:
    """An anomaly in the first of some runs.  The other runs show how it should have ended."""

    kind: HarmKind
    subject: str
    runs: tuple[ScriptedRun, ...]
    places: tuple[NodeCollection, ...]
    """The collections that the description is about."""
    describe: Callable[[Sequence[ReplayedRun]], str]
    """Says how the first of the replayed runs ends; "" if they do not show the anomaly."""
    until: int | None = None
    """The state in which the first run has shown enough, if that is not its end."""
    unit: Unit = message_as_unit
    parts: tuple[ScriptedDelivery, ...] = ()
    """Of a torn request: the message that has no effect, one that has, and the others."""


class ComparisonView:
    """Reads the `compared` collections.  Columns that hold a time or a random value become `_`."""

    def __init__(self, compared: Sequence[NodeCollection]) -> None:
        self.compared = compared
        self._hidden: dict[str, set[int]] = {}
        self._held: dict[int, tuple[Content, Held]] = {}

    def hide_idle_tick_differences(self, first: Content, second: Content) -> None:
        """Hide the columns in which two runs differ whose only difference is an idle tick."""
        others = {(node, name): rows for node, name, rows in second}
        for node, name, rows in first:
            columns = (zip(*side, strict=True) for side in (rows, others.get((node, name), ())))
            for column, (mine, theirs) in enumerate(zip(*columns, strict=False)):
                if {*map(order_key, mine)} != {*map(order_key, theirs)}:
                    self._hidden.setdefault(name, set()).add(column)
        self._held.clear()

    def compared_rows(self, content: Content) -> Held:
        """Return the rows of the compared collections."""
        if id(content) not in self._held:
            rows = {(node, name): rows for node, name, rows in content}
            held = {
                place: self.format_rows(place[1], rows[place])
                for place in self.compared
                if place in rows
            }
            self._held[id(content)] = content, held
        return self._held[id(content)][1]

    def final_rows(self, run: ReplayedRun, place: NodeCollection) -> frozenset[str]:
        """Return the rows with which a replayed run ends."""
        return self.format_rows(place[1], run.rows(*place))

    def format_rows(self, name: str, rows: Iterable[Row]) -> frozenset[str]:
        """Return rows as text."""
        if not (hidden := self._hidden.get(name)):
            return frozenset(row_text(name, row) for row in rows)
        cells = (
            ("_" if position in hidden else value_text(value) for position, value in enumerate(row))
            for row in rows
        )
        return frozenset(f"{name}({', '.join(row_cells)})" for row_cells in cells)

    def differing_collections(
        self, first_run: ScriptedRun, second_run: ScriptedRun
    ) -> list[NodeCollection]:
        """Return the compared collections in which two runs end differently."""
        first, second = (
            self.compared_rows(first_run.end.content),
            self.compared_rows(second_run.end.content),
        )
        return [place for place in self.compared if first.get(place) != second.get(place)]


def broken_invariants(run: ScriptedRun) -> Iterator[Anomaly]:
    """Yield the first row that an invariant gets."""
    for state, violation in run.violated[:1]:

        def describe(runs: Sequence[ReplayedRun], text: str = str(violation)) -> str:
            row, _, node = text.rpartition(" at ")
            return f"{node} has {row}" if text in map(str, runs[0].violated) else ""

        place = violation.node, violation.collection
        yield Anomaly("broken invariant", place[1], (run,), (place,), describe, until=state)


def always_equal_collection_pairs(
    view: ComparisonView, serial: ScriptedRun
) -> list[tuple[NodeCollection, NodeCollection]]:
    """Return the pairs of collections that change, but are equal in a quiescent serial run."""
    quiescent_states = [view.compared_rows(content) for content in serial.quiescent_states]
    histories: dict[Hashable, list[NodeCollection]] = {}
    for place in view.compared:
        if len({*(history := tuple(rest.get(place) for rest in quiescent_states))}) > 1:
            histories.setdefault((place[1], history), []).append(place)
    return [pair for places in histories.values() for pair in combinations(places, 2)]


def differing_copies(
    view: ComparisonView, run: ScriptedRun, pairs: Iterable[tuple[NodeCollection, NodeCollection]]
) -> Iterator[Anomaly]:
    """Yield the first pair of copies that differ at the end of a run."""

    def describe(
        first_place: NodeCollection, second_place: NodeCollection, runs: Sequence[ReplayedRun]
    ) -> str:
        first, second = (
            view.final_rows(runs[0], first_place),
            view.final_rows(runs[0], second_place),
        )
        if first == second:
            return ""
        if not first - second:
            first_place, second_place, first, second = second_place, first_place, second, first
        rest = f"has {_format_list(second - first)}" if second - first else "does not"
        return f"{first_place[0]} has {_format_list(first - second)}, but {second_place[0]} {rest}"

    def unit(nodes: Collection[str], node: str, name: str, row: Row) -> Hashable:
        """Keep a message for both copies, or for neither."""
        is_addressed = node in nodes and row[:1] == (node,)
        return (name, order_key(row[1:])) if is_addressed else message_as_unit(node, name, row)

    held = view.compared_rows(run.end.content)
    for pair in pairs:
        if held.get(pair[0]) == held.get(pair[1]):
            continue
        kind: HarmKind = "lost message" if run.script.lost else "copies differ"
        together = partial(unit, [node for node, _ in pair])
        yield Anomaly(kind, pair[0][1], (run,), pair, partial(describe, *pair), unit=together)
        return


def repeated_effects(
    view: ComparisonView, run: ScriptedRun, serial: ScriptedRun, tables: Collection[NodeCollection]
) -> Iterator[Anomaly]:
    """Yield the first table that a repeated message has changed again."""

    def describe(place: NodeCollection, runs: Sequence[ReplayedRun]) -> str:
        twice, once = (view.final_rows(replayed, place) for replayed in runs)
        return _instead_text(place[0], twice, once) if twice != once else ""

    for place in [place for place in view.differing_collections(run, serial) if place in tables][
        :1
    ]:
        subject = run.script.twice
        yield Anomaly("repeated effect", subject, (run, serial), (place,), partial(describe, place))


def find_interfering_runs(
    view: ComparisonView,
    run: ScriptedRun,
    serials: Sequence[ScriptedRun],
    tables: Collection[NodeCollection],
) -> Iterator[Anomaly]:
    """Yield a run of two requests that ends as neither order of these requests does."""
    differing = [view.differing_collections(run, serial) for serial in serials]
    if not all(differing):
        return
    in_both = [place for place in differing[0] if place in differing[1]]
    places = tuple(in_both[:1] or [differing[0][0], differing[1][0]])
    # If both requests win, the two answers say more than the table that both have written.
    held = [view.compared_rows(played.end.content) for played in (run, *serials)]
    gains = [
        [
            place
            for place in differing_places
            if held[0].get(place, frozenset()) - other.get(place, frozenset())
        ]
        for differing_places, other in zip(differing, held[1:], strict=True)
    ]
    if not any(gains) and not any(place in tables for place in places):
        return  # an output may skip a row that would soon be out of date
    own = [[place for place in mine if place not in in_both] for mine in gains]
    if twins := [
        (a, b)
        for a in own[0]
        for b in own[1]
        if a[1] == b[1] and _some_serial_run_leaves_empty(held, a, b)
    ]:
        places = twins[0]

    def describe(runs: Sequence[ReplayedRun]) -> str:
        ends = [[view.final_rows(replayed, place) for place in places] for replayed in runs]
        if ends[0] in ends[1:]:
            return ""
        if ends[1] == ends[2] and len(places) == 1:
            return (
                f"{_instead_text(places[0][0], ends[0][0], ends[1][0])}, which either order gives"
            )
        texts = (
            _contrast_text(
                node, mine, first & second if mine - (first & second) else first | second
            )
            for (node, _), mine, first, second in zip(places, *ends, strict=True)
        )
        return f"{', and '.join(texts)}; one request after the other never ends so"

    yield Anomaly("interference", places[0][1], (run, *serials), places, describe)


def _some_serial_run_leaves_empty(held: Sequence[Held], *places: NodeCollection) -> bool:
    """Return whether some serial run leaves each of these collections empty."""
    return all(any(place not in other for other in held[1:]) for place in places)


def torn_request(
    view: ComparisonView,
    run: ScriptedRun,
    parts: tuple[ScriptedDelivery, ...],
    names: Sequence[str],
    change: Mapping[NodeCollection, frozenset[str]],
) -> Anomaly:
    """Return a request whose first part has no effect, although its second part has one.

    `names` has the names of the nodes.  `change` has a table that the second part changes, as it
    was.
    """
    ((place, before),) = change.items()
    failed = parts[0]
    node = names[failed.message.receiver]
    message = failed.message
    held = view.compared_rows(run.end.content)
    untouched = {
        compared_place: held.get(compared_place, frozenset())
        for compared_place in view.compared
        if compared_place[0] == node
    }

    def describe(runs: Sequence[ReplayedRun]) -> str:
        (replayed,) = runs
        after = view.final_rows(replayed, place)
        if after == before or not replayed.was_delivered_or_lost(
            node, message.collection, message.row
        ):
            return ""
        if any(
            view.final_rows(replayed, compared_place) != rows
            for compared_place, rows in untouched.items()
        ):
            return ""
        rest = f"never reaches {node}" if failed.is_lost else f"has no effect at {node}"
        return f"{_contrast_text(place[0], after, before)}, but {message.collection} {rest}"

    subject = run.deliveries[0].message.collection
    places = (place, (node, message.collection))
    return Anomaly("torn request", subject, (run,), places, describe, parts=parts)


def _format_list(rows: Collection[str]) -> str:
    return ", ".join([*sorted(rows)[:SHOWN], *["..."] * (len(rows) > SHOWN)])


def _contrast_text(node: str, own: frozenset[str], others: frozenset[str]) -> str:
    """Say what a node has that is not in `others`, or else what it lacks."""
    return (
        f"{node} has {_format_list(own - others)}"
        if own - others
        else f"{node} lacks {_format_list(others - own)}"
    )


def _instead_text(node: str, own: frozenset[str], right: frozenset[str]) -> str:
    instead = f" instead of {_format_list(right - own)}" if own - right and right - own else ""
    return (
        _contrast_text(node, own, right)
        + instead
        + (", too" if not instead and own - right else "")
    )
