"""Reads from the runs of a report why they end as they do.

The inference says what *could* go wrong with a rule.  A report gives that as the reason only if it
happens in the runs beside it.  Otherwise it says in what the two runs differ.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import combinations, pairwise
from typing import Literal, NamedTuple

from bloomish import ir
from bloomish.analysis.check_result import Point, RunDescription
from bloomish.analysis.inference_rules.body_transfer_rules import STAMPED
from bloomish.analysis.inference_rules.head_transfer_rules import LAST_WINS, REJECTING
from bloomish.analysis.points_of_order import CHOOSING, PointKind
from bloomish.ir.text import row_text
from bloomish.ir.value_order import Key, order_key
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.explore.counterexamples import TickSchedule
from bloomish.runtime.simulation.explore.schedule_replay import ReplayedRun
from bloomish.runtime.simulation.world.program_slicing import NodeCollection

TIMEOUT = "; so it matters when this rule runs: a timeout may expire before a late message comes"
Time = Literal["", "stamp", "timeout"]
"""How the clock matters: not at all, as a value in the rows, or because rules wait for it."""
Received = tuple[str, str, Key]
"""A node, a collection, and the order key of a row.  All firings of a timer count as one row."""


class RunContrast(NamedTuple):
    """How two runs differ.  A text is empty if they do not differ in that way."""

    order: str = ""
    sharing: str = ""
    repeat: str = ""
    timer: str = ""
    """Any of these three differences, if it is about a timer."""
    time: Time = ""
    leaves: str = ""
    """What a log or a queue would leave of the difference in order."""


def contrast_runs(
    runs: Sequence[TickSchedule], node: str, timers: Collection[NodeCollection], time: Time
) -> RunContrast:
    """Compare what arrives in two runs.

    Of several differences, one at `node` is described, and then one between two collections.
    """
    rows: dict[Received, Row] = {}
    senders: dict[Received, str] = {}
    ticks: list[dict[Received, list[int]]] = [{}, {}]
    for own, run in zip(ticks, runs, strict=True):
        for position, tick in enumerate(run.ticks):
            senders |= {(to, name, order_key(row)): tick.node for to, name, row in tick.sent}
            if tick.lost:
                continue
            for name, row in tick.taken:
                arrival = tick.node, name, order_key(() if (tick.node, name) in timers else row)
                rows[arrival] = row
                own.setdefault(arrival, []).append(position)
    for arrival in rows:  # timers go on firing after a run
        if arrival[:2] not in timers:
            continue
        for own, run in zip(ticks, runs, strict=True):
            own.setdefault(arrival, [len(run.ticks)])
    common = [received for received in ticks[0] if received in ticks[1]]

    def text(received: Received) -> str:
        return (
            f"the timer {received[1]}"
            if received[:2] in timers
            else row_text(received[1], rows[received])
        )

    found = RunContrast(time=time)
    pairs = ((a, b) for a, b in combinations(common, 2) if a[0] == b[0])
    for a, b in sorted(pairs, key=lambda pair: (pair[0][0] == node, pair[0][1] != pair[1][1])):
        first, second = (own[b][0] - own[a][0] for own in ticks)
        if first * second < 0:
            said = f"{text(a)} comes before {text(b)} in the first run, and after it in the second"
        elif (first == 0) != (second == 0):
            said = (
                f"{text(a)} shares a tick with {text(b)} only in the {_run_label(first != 0)} run"
            )
        else:
            continue
        if a[:2] in timers or b[:2] in timers:
            found = found._replace(timer=said)
        elif first and second:
            has_same_sender = a in senders and senders[a] == senders.get(b)
            found = found._replace(
                order=said, leaves=_order_left_open_text(a[1], b[1], has_same_sender)
            )
        else:
            found = found._replace(sharing=said)
    for arrival in common:
        if more := len(ticks[1][arrival]) - len(ticks[0][arrival]):
            said = f"{text(arrival)} comes more often in the {_run_label(more > 0)} run"
            found = (
                found._replace(timer=found.timer or said)
                if arrival[:2] in timers
                else found._replace(repeat=said)
            )
    return found


def _run_label(is_second: bool) -> str:
    return "second" if is_second else "first"


def _order_left_open_text(first: str, second: str, is_of_one_sender: bool) -> str:
    rows = f"either row of {first}" if first == second else f"either of {first} and {second}"
    hint = " (`fifo=True` keeps their sender's order)" if is_of_one_sender else ""
    return f"a log still lets {rows} come first{hint}"


def diagnose_race(found: RunContrast, point: Point | None = None, why: str = "") -> RunDescription:
    """Return the explanation of a race.  `why` is what the heads of the point's rule bear out."""
    kind = PointKind(point.kind) if point else None
    of_rows = found.order or found.sharing or found.repeat
    # Many timers only send rows on.  So one is to blame only if the rows arrive alike.
    is_timeout = found.time == "timeout" or bool(
        found.timer and (not of_rows or (kind is PointKind.CLOCK and why != STAMPED))
    )
    if kind is PointKind.CLOCK:
        why = "" if why == STAMPED and not found.time else why
        why += TIMEOUT if why and is_timeout else ""
    elif kind in CHOOSING:
        why = why if found.sharing else ""
    elif kind is PointKind.KEY_RACE or LAST_WINS in why:
        why = why if found.order or found.sharing else ""
    if is_timeout:
        why = why or found.timer or "the runs differ in what comes before a timeout"
        return RunDescription(
            why, "timeout", "a timeout may still expire before a late message comes"
        )
    if of_rows and of_rows == found.repeat:
        return RunDescription(
            why or of_rows, "repeat", "a row that is sent again may still count again"
        )
    leaves = "the times in the rows still differ from run to run" if found.time else found.leaves
    return RunDescription(why or of_rows, leaves=leaves)


def confirmed_warning(
    point: Point, heads: Iterable[tuple[str, ir.Collection]], runs: Sequence[ReplayedRun]
) -> str:
    """Return the warning of a point as far as it comes true in its `heads`, or else ""."""
    heads = [*heads]
    keyed = {(node, head.name) for node, head in heads}
    if any(conflict[:2] in keyed for run in runs for conflict in run.conflicts):
        return point.why
    histories = [(head, run.history(node, head.name)) for node, head in heads for run in runs]
    if point.kind == PointKind.KEY_RACE.value:
        firsts = frozenset(
            row for head, history in histories for row in rows_taking_free_keys(head, history)
        )
        return point.why.removesuffix(REJECTING) if have_same_key(heads[0][1], firsts) else ""
    if point.kind == PointKind.DELETE_RACE.value or LAST_WINS in point.why:
        return point.why if any(loses_a_row(history) for _, history in histories) else ""
    return point.why


def loses_a_row(history: Sequence[frozenset[Key]]) -> bool:
    """Return whether some tick deletes or replaces a row."""
    return any(before - after for before, after in pairwise(history))


def rows_taking_free_keys(head: ir.Collection, history: Sequence[frozenset[Key]]) -> Iterator[Key]:
    """Yield the rows that have taken a free key.  Without a key, these are all rows."""
    for before, after in pairwise((frozenset[Key](), *history)):
        taken = {_key(head, row) for row in before} - {()}
        yield from (row for row in after - before if _key(head, row) not in taken)


def have_same_key(head: ir.Collection, rows: frozenset[Key]) -> bool:
    """Return whether two of these rows have the same key."""
    return len({_key(head, row) for row in rows}) < len(rows)


def _key(head: ir.Collection, row: Key) -> tuple[Key, ...]:
    return tuple(row[1][place] for place, column in enumerate(head.columns) if column.key)
