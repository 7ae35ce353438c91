"""Lists the dearest tests: `python -m tests.costs FILE [--most N]`.

This module is also the plugin of pytest that records them.  With `--costs=FILE`, each test adds a
line to that file.  The processor time of a test includes its fixtures, and the processes that it
has waited for.  Unlike the time on the clock, it hardly depends on what else the machine does.
"""

import argparse
import json
import os
import resource
import sys
import time
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.tiers import TIER, function_of

MOST_MEGABYTES = 1_500
"""No worker should grow beyond this size."""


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


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("file", type=Path, help="what `pytest --costs=FILE` has written")
    parser.add_argument("--most", type=int, default=20, help="the length of each list")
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


if __name__ == "__main__":
    main()
