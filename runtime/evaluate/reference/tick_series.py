"""Several ticks in a row, for an evaluator that runs one at a time (see `Evaluator.series`)."""

import time
from collections.abc import Callable

from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.evaluate.evaluator import Row, Series, Tick, TickFailed

SERIES_TICKS = 256
"""Maximum number of ticks that follow each other directly and share a commit."""


def single_tick_series(tick: Tick) -> Series:
    """Return one tick as a series."""
    return Series(
        tick.number,
        tick.again,
        rows_in=tick.rows_in,
        rows_out=tick.rows_out,
        shown=[tick] if tick.events or tick.added or tick.removed else [],
        packed=pack_changes(tick.durable),
    )


def concatenate_series(first: Series, then: Series) -> Series:
    """Join two consecutive series into one.

    The durable changes of both have been stored already.
    """
    first.number = then.number
    first.again = then.again
    first.rows_in += then.rows_in
    first.rows_out += then.rows_out
    first.count += then.count
    first.shown += then.shown
    return first


def run_series(tick: Callable[[float], Tick], now: float, limit: int, time_limit: float) -> Series:
    """Run ticks until nothing changes, rows are to be sent, or a limit is reached.

    A tick that sends rows ends the series, so the frames are the same as without a series.
    """
    end = time.monotonic() + time_limit
    done = [tick(now)]
    while done[-1].again and not done[-1].rows_out and len(done) < limit and time.monotonic() < end:
        try:
            done.append(tick(now))
        except TickFailed:
            break  # the next series starts with this tick, and raises the error
    last = done[-1]
    return Series(
        last.number,
        last.again,
        rows_in=sum(done_tick.rows_in for done_tick in done),
        rows_out=sum(done_tick.rows_out for done_tick in done),
        count=len(done),
        shown=[
            done_tick
            for done_tick in done
            if done_tick.events or done_tick.added or done_tick.removed
        ],
        packed=pack_changes(_net_durable_changes(done)),
    )


def _net_durable_changes(ticks: list[Tick]) -> dict[str, tuple[list[Row], list[Row]]]:
    """Return the changes of durable tables, without rows that were added and removed again."""
    if len(ticks) == 1:
        return ticks[0].durable
    changes: dict[str, tuple[dict[object, Row], dict[object, Row]]] = {}
    for tick in ticks:
        for name, (removed, added) in tick.durable.items():
            gone, new = changes.setdefault(name, ({}, {}))
            for rows, undone, done in ((removed, new, gone), (added, gone, new)):
                for row in rows:
                    key = order_key(row)
                    if undone.pop(key, None) is None:
                        done[key] = row
    return {
        name: (sorted(gone.values(), key=order_key), sorted(new.values(), key=order_key))
        for name, (gone, new) in changes.items()
        if gone or new
    }
