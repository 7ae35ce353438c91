"""Lists the dearest tests: `python -m tests.costs FILE [--most N] [--record]`.

This module is also the plugin of pytest that records them.  With `--costs=FILE`, each test adds a
line to that file.  The processor time of a test includes its fixtures, and the processes that it
has waited for.  Unlike the time on the clock, it hardly depends on what else the machine does.

`folder_costs.tsv` is the record of what each folder costs.  The command names the folders that have
grown since then, and `--record` writes the record anew.
"""

import argparse
import json
import os
import resource
import sys
import time
from collections import defaultdict
from pathlib import Path
from statistics import median
from typing import NamedTuple

import pytest

from tests.tiers import TIER, function_of

MOST_MEGABYTES = 1_500
"""No worker should grow beyond this size."""
RECORD = Path("tests/folder_costs.tsv")
GROWTH, NOISE = 1.2, 10
"""A folder has grown if it takes so many times its recorded seconds, and so many seconds more."""


class Cost(NamedTuple):
    test: str
    tier: str
    own: float
    """Processor seconds of the worker."""
    children: float
    """Processor seconds of the processes that the test has started."""
    elapsed: float
    megabytes: int
    """The largest size that the worker has had so far."""
    worker: str


def pytest_addoption(parser):
    parser.addoption("--costs", type=Path, metavar="FILE", help="record the time of each test")


def clocks():
    times = os.times()
    return time.process_time(), times.children_user + times.children_system, time.monotonic()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    if (file := item.config.getoption("costs")) is None:
        return (yield)
    before = clocks()
    outcome = yield
    seconds = (round(end - start, 3) for start, end in zip(before, clocks(), strict=True))
    megabytes = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024
    worker = os.environ.get("PYTEST_XDIST_WORKER", "")
    cost = Cost(item.nodeid, item.stash[TIER], *seconds, megabytes, worker)
    with (item.config.invocation_params.dir / file).open("a") as record:
        record.write(json.dumps(cost._asdict()) + "\n")
    return outcome


def print_dearest(title, costs, name_of, most):
    groups = defaultdict(list)
    for cost in costs:
        groups[name_of(cost)].append(cost)
    rows = [
        (sum(one.own + one.children for one in group), sum(one.elapsed for one in group), name)
        for name, group in groups.items()
    ]
    print(f"\n{'processor':>9} {'elapsed':>9} {'cases':>6}  {title}")
    for processor, elapsed, name in sorted(rows, reverse=True)[:most]:
        print(f"{processor:7.1f} s {elapsed:7.1f} s {len(groups[name]):6}  {name}")


def folder_costs(costs):
    """Return the processor seconds of each tier and folder, two levels below `tests`."""
    seconds = defaultdict(float)
    for cost in costs:
        folder = Path(*Path(cost.test.partition("::")[0]).parent.parts[:3])
        seconds[cost.tier, str(folder)] += cost.own + cost.children
    return seconds


def read_record():
    lines = RECORD.read_text().splitlines() if RECORD.exists() else []
    return {(tier, folder): int(seconds) for tier, folder, seconds in map(str.split, lines)}


def write_record(measured):
    """Replace the lines of the tiers that have run."""
    tiers = {tier for tier, _ in measured}
    kept = {key: seconds for key, seconds in read_record().items() if key[0] not in tiers}
    rows = sorted((kept | measured).items())
    RECORD.write_text("".join(f"{tier}\t{folder}\t{n:.0f}\n" for (tier, folder), n in rows))


def print_growth(measured, record):
    """Name the folders that have grown.  A slower machine slows all of them, and does not count."""
    ratios = [n / record[key] for key, n in measured.items() if record.get(key, 0) >= NOISE]
    slowness = median(ratios or [1])
    print(f"\nThe typical folder took {slowness:.2f} times the seconds that {RECORD} records.")
    recorded_tiers = {tier for tier, _ in record}
    for (tier, folder), seconds in sorted(measured.items()):
        expected = slowness * record.get((tier, folder), 0)
        if tier in recorded_tiers and seconds > max(GROWTH * expected, expected + NOISE):
            print(f"GROWN: the {tier} tests of {folder}, from {expected:.0f} s to {seconds:.0f} s")


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("file", type=Path, help="what `pytest --costs=FILE` has written")
    parser.add_argument("--most", type=int, default=20, help="the length of each list")
    parser.add_argument("--record", action="store_true", help=f"write {RECORD} anew")
    options = parser.parse_args()
    lines = options.file.read_text().splitlines() if options.file.exists() else []
    if not lines:
        sys.exit(f"{options.file} records no test\n  help: run `make costs`")
    recorded = [Cost(**json.loads(line)) for line in lines]
    costs = {cost.test: cost for cost in recorded}.values()  # the last run of each
    print_dearest("tier", costs, lambda cost: cost.tier, options.most)
    print_dearest("file", costs, lambda cost: cost.test.partition("::")[0], options.most)
    print_dearest("test", costs, lambda cost: function_of(cost.test), options.most)
    print(f"\nThe largest worker had {max(cost.megabytes for cost in recorded)} MB.")
    if first := next((cost for cost in recorded if cost.megabytes > MOST_MEGABYTES), None):
        print(f"WARNING: a worker has passed {MOST_MEGABYTES} MB, in {first.test}")
    if options.record:
        write_record(folder_costs(costs))
    print_growth(folder_costs(costs), read_record())


if __name__ == "__main__":
    main()
