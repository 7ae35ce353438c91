"""The campaign of operator runs: `python -m tests.operations --seeds 10000`.

The seeds take turns on the workloads.  It ends with status 1 if a run fails, and names each one.
"""

import argparse
import os
import sys
import time
import traceback
from collections import Counter
from functools import partial
from multiprocessing import Pool

from tests.operations import mistakes, runs
from tests.operations.workloads import WORKLOADS

NEWS = 10.0
"""Seconds between two lines of progress."""


def outcome(case: tuple[str, int], is_careless: bool) -> tuple[Counter[str], str]:
    """Return what has happened in a run, and why it has failed."""
    try:
        return (mistakes if is_careless else runs).play(*case), ""
    except Exception:
        return Counter(), f"{case[0]}, seed {case[1]}: {traceback.format_exc(limit=-3)}"


def main(words: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.operations", description=__doc__)
    parser.add_argument("--seeds", type=int, default=10_000, help="how many runs")
    parser.add_argument("--first", type=int, default=1_000, help="the first seed")
    parser.add_argument("--workload", choices=WORKLOADS, help="only this one")
    parser.add_argument("--mistakes", action="store_true", help="also make mistakes")
    parser.add_argument("--processes", type=int, default=os.cpu_count())
    options = parser.parse_args(words)
    names = [options.workload] if options.workload else list(WORKLOADS)
    seeds = range(options.first, options.first + options.seeds)
    cases = [(names[seed % len(names)], seed) for seed in seeds]
    happened: Counter[str] = Counter()
    failed, began, told = 0, time.monotonic(), time.monotonic()
    with Pool(options.processes) as pool:
        outcomes = pool.imap_unordered(partial(outcome, is_careless=options.mistakes), cases)
        for done, (counts, failure) in enumerate(outcomes, 1):
            happened += counts
            if failure:
                failed += 1
                print(failure, flush=True)
            if (now := time.monotonic()) - told > NEWS or done == len(cases):
                left, told = (now - began) * (len(cases) / done - 1) / 60, now
                text = f"{done:,} of {len(cases):,} runs, {failed} failed, {left:.0f} min left"
                print(text, file=sys.stderr, flush=True)
    print(", ".join(f"{what}: {count:,}" for what, count in sorted(happened.items())))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
