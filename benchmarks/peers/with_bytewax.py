"""The four queries in one Bytewax process, which takes a snapshot each second.

- The form "windows" gives each event to Bytewax's window operators.
- The form "folded" first folds each batch of bids in plain Python, so the operators see few rows.

Bytewax has no telemetry unless a program sets it up.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from datetime import UTC, datetime, timedelta
from tempfile import TemporaryDirectory

import bytewax.operators as op
from bytewax.dataflow import Dataflow
from bytewax.inputs import FixedPartitionedSource, StatefulSourcePartition
from bytewax.operators import windowing
from bytewax.recovery import RecoveryConfig, init_db_dir
from bytewax.testing import TestingSink, run_main

from benchmarks.nexmark import CATEGORY, HOP, LOCAL, WINDOW, measure_peer

START, MILLISECOND = datetime(2030, 1, 1, tzinfo=UTC), timedelta(milliseconds=1)


class Replay(StatefulSourcePartition):
    def __init__(self, batches, position):
        self.batches, self.position = batches, position or 0

    def next_batch(self):
        if self.position == len(self.batches):
            raise StopIteration
        self.position += 1
        return self.batches[self.position - 1]

    def snapshot(self):
        return self.position


class Source(FixedPartitionedSource):
    def __init__(self, batches):
        self.batches = batches

    def list_parts(self):
        return ["all"]

    def build_part(self, step, part, position):
        return Replay(self.batches, position)


def folded(name, rows, length, hop, empty, add):
    """Fold rows whose last value is their time.  Return pairs of a window and its result."""
    clock = windowing.EventClock(
        lambda row: START + row[-1] * MILLISECOND,
        wait_for_system_duration=2 * HOP * MILLISECOND + length * MILLISECOND,
        now_getter=lambda: START,
        to_system_utc=lambda _: None,
    )
    windows = windowing.SlidingWindower(length * MILLISECOND, hop * MILLISECOND, START)
    keyed = op.key_on(f"{name}_key", rows, lambda _: "all")
    result = windowing.fold_window(name, keyed, clock, windows, empty, add, add, ordered=False)
    return op.key_rm(f"{name}_result", result.down)


def query_3(persons, auctions):
    def join(state, row):
        person, offers = state or (None, [])
        person, offers = (row, offers) if len(row) > 1 else (person, [*offers, *row])
        found = [(*person[1:4], offer) for offer in offers] if person else []
        return (person, [] if person else offers), found

    local = op.filter_map("local", persons, lambda p: (str(p[0]), p) if p[3] in LOCAL else None)
    offered = op.filter_map(
        "offered", auctions, lambda a: (str(a[1]), a[:1]) if a[2] == CATEGORY else None
    )
    return op.key_rm(
        "sellers", op.stateful_flat_map("join", op.merge("sides", local, offered), join)
    )


def query_5(bids, form):
    """Count each hop once, and then add up the hops of each window."""

    def count(counts, bid):
        counts[bid[1]] += 1
        return counts

    def count_batch(batch):
        hops = defaultdict(Counter)
        for bid in batch:
            hops[bid[4] // HOP][bid[1]] += 1
        return [(counts, hop * HOP) for hop, counts in hops.items()]

    def add(total, hop):
        total.update(hop[0])
        return total

    def hottest(result):
        window, counts = result
        most = max(counts.values())
        return [(window, auction, bids) for auction, bids in counts.items() if bids == most]

    if form == "folded":
        hops = op.flat_map_batch("hops", bids, count_batch)
    else:
        hops = folded("hops", bids, HOP, HOP, Counter, count)
        hops = op.map("timed", hops, lambda hop: (hop[1], hop[0] * HOP))
    return op.flat_map("hottest", folded("counts", hops, WINDOW, HOP, Counter, add), hottest)


def query_7(bids, form):
    def best_of_batch(batch):
        best = {}
        for bid in batch:
            if bid[3] > best.get(window := bid[4] // WINDOW, 0):
                best[window] = bid[3]
        return [(price, window * WINDOW) for window, price in best.items()]

    rows = op.flat_map_batch("bests", bids, best_of_batch) if form == "folded" else bids
    return folded("best", rows, WINDOW, WINDOW, int, lambda best, row: max(best, row[-2]))


def query_8(persons, auctions):
    def note(state, row):
        names, sellers = state
        names.update([row[:2]]) if len(row) == 5 else sellers.add(row[1])
        return state

    def new_sellers(result):
        window, (names, sellers) = result
        return [(person, names[person], window) for person in sellers & names.keys()]

    both = op.merge("both", persons, auctions)
    seen = folded("seen", both, WINDOW, WINDOW, lambda: ({}, set()), note)
    return op.flat_map("new", seen, new_sellers)


def prepare(given, form):
    flow = Dataflow("nexmark")
    persons, auctions, bids = (
        op.input(name, flow, Source([getattr(batch, name) for batch in given]))
        for name in ("persons", "auctions", "bids")
    )
    streams = {
        "q3": query_3(persons, auctions),
        "q5": query_5(bids, form),
        "q7": query_7(bids, form),
        "q8": query_8(persons, auctions),
    }
    results = {name: [] for name in streams}
    for name, stream in streams.items():
        op.output(name, stream, TestingSink(results[name]))

    def run():
        with TemporaryDirectory() as folder:
            init_db_dir(folder, 1)
            second = timedelta(seconds=1)
            run_main(flow, epoch_interval=second, recovery_config=RecoveryConfig(folder))
        return results

    return run


if __name__ == "__main__":
    measure_peer(prepare)
