"""The four queries in one Pathway process, in its fastest form.

It reads CSV files in one static run, and groups without window operators.  So it keeps nothing on
disk, and frees no window.  Without a licence key and a monitoring server, it sends no telemetry.
"""

from __future__ import annotations

import csv
import os
from collections import Counter
from tempfile import TemporaryDirectory

from benchmarks.nexmark import CATEGORY, HOP, HOPS, LOCAL, WINDOW, measure_peer

COLUMNS = {
    "persons": {"person": int, "name": str, "city": str, "state": str, "moment": int},
    "auctions": {"auction": int, "seller": int, "category": int, "moment": int},
    "bids": {"bid": int, "auction": int, "bidder": int, "price": int, "moment": int},
}


def without_telemetry():
    """Import Pathway.  Raise AssertionError if it would send anything to a server."""
    for name in ("PATHWAY_MONITORING_SERVER", "PATHWAY_LICENSE_KEY"):
        os.environ.pop(name, None)
    import pathway
    from pathway.internals.graph_runner.telemetry import Telemetry
    from pathway.internals.parse_graph import G

    pathway.set_license_key(None)
    pathway.set_monitoring_config(server_endpoint=None)
    sends = Telemetry.create(run_id="", license_key=None, monitoring_server=None, graph=G).config
    assert not (sends.logging_servers or sends.tracing_servers or sends.metrics_servers)
    return pathway


def queries(pw, persons, auctions, bids):
    this, left, right, reducers = pw.this, pw.left, pw.right, pw.reducers
    local = persons.filter(
        (this.state == LOCAL[0]) | (this.state == LOCAL[1]) | (this.state == LOCAL[2])
    )
    offers = auctions.filter(this.category == CATEGORY).join(local, left.seller == right.person)

    hops = bids.select(this.auction, this.price, hop=this.moment // HOP)
    hops = hops.groupby(this.auction, this.hop).reduce(
        this.auction, this.hop, bids=reducers.count(), price=reducers.max(this.price)
    )
    spread = hops.with_columns(back=tuple(range(HOPS))).flatten(this.back)
    spread = spread.select(
        this.auction, this.bids, window=this.hop - pw.declare_type(int, this.back)
    )
    counts = spread.groupby(this.window, this.auction).reduce(
        this.window, this.auction, bids=reducers.sum(this.bids)
    )
    most = counts.groupby(this.window).reduce(this.window, bids=reducers.max(this.bids))
    hottest = counts.join(most, left.window == right.window, left.bids == right.bids)

    prices = hops.select(this.price, window=this.hop // HOPS).groupby(this.window)
    sellers = auctions.select(this.seller, window=this.moment // WINDOW)
    sellers = sellers.groupby(this.seller, this.window).reduce(this.seller, this.window)
    new = persons.select(this.person, this.name, window=this.moment // WINDOW)
    new = new.join(sellers, left.person == right.seller, left.window == right.window)
    return {
        "q3": offers.select(right.name, right.city, right.state, left.auction),
        "q5": hottest.select(left.window, left.auction, left.bids),
        "q7": prices.reduce(this.window, price=reducers.max(this.price)),
        "q8": new.select(left.person, left.name, left.window),
    }


def prepare(given, form):
    pw, folder, tables = without_telemetry(), TemporaryDirectory(), []
    for name, columns in COLUMNS.items():
        with open(path := f"{folder.name}/{name}.csv", "w", newline="") as file:
            csv.writer(file).writerows([columns, *(r for b in given for r in getattr(b, name))])
        tables.append(pw.io.csv.read(path, schema=pw.schema_from_types(**columns), mode="static"))
    results = {}
    for name, table in queries(pw, *tables).items():
        results[name], columns = Counter(), table.column_names()

        def changed(key, row, time, is_addition, rows=results[name], names=columns):
            rows[tuple(row[one] for one in names)] += 1 if is_addition else -1

        pw.io.subscribe(table, on_change=changed)

    def run():
        with folder:
            pw.run(monitoring_level=pw.MonitoringLevel.NONE, default_logging=False)
        return {name: +rows for name, rows in results.items()}

    return run


if __name__ == "__main__":
    measure_peer(prepare)
