"""Judges generated programs with their coordination.

    python -m tests.runtime.simulation.coordinated

Each result is appended to a record, and the next run goes on where this one has ended.  Programs
that `coordinate` refuses or leaves unchanged do not count.  Nor do those that break a
guarantee, if their plan warns of that.
"""

from __future__ import annotations

import argparse
import gc
import json
import os
import sys
import tempfile
import time
import traceback
from collections import Counter
from itertools import count
from pathlib import Path

from tests.runtime.simulation.coordinated.programs import generated
from tests.runtime.simulation.coordinated.trials import outcome, repeating

JUDGED, FAILED = ("passed", "objected"), ("objected", "crashed")


def result(seed):
    """Return what became of a program, as a line of the record."""
    began = time.process_time()
    try:
        found = outcome(seed)
        kind, mechanisms, why = found.kind, found.mechanisms, [*map(str, found.violations[:3])]
    except Exception:  # a bug in `coordinate`, the simulator or the generator
        kind, mechanisms, why = "crashed", (), [traceback.format_exc()]
    seconds = round(time.process_time() - began, 2)
    return {"seed": seed, "kind": kind, "mechanisms": mechanisms, "why": why, "seconds": seconds}


def summary(results):
    kinds = Counter(one["kind"] for one in results)
    seconds = sum(one["seconds"] for one in results) / max(1, sum(map(kinds.__getitem__, JUDGED)))
    counts = ", ".join(f"{number} {kind}" for kind, number in kinds.most_common())
    return f"{counts}; {seconds:.1f} processor seconds for each judged program"


def show(seed):
    program, found = generated(seed), result(seed)
    print(f"{program.text}\n# mechanism={program.mechanism!r}, shards={program.shards}")
    print(f"# {found['kind']}: {', '.join(found['mechanisms'])}", *found["why"], sep="\n")
    return int(found["kind"] != "passed")


def run(programs, record, again):
    record.parent.mkdir(parents=True, exist_ok=True)
    lines = record.read_text().splitlines() if record.exists() else []
    results = {one["seed"]: one for one in map(json.loads, lines)}
    if again:
        results = {seed: one for seed, one in results.items() if one["kind"] not in FAILED}
    for seed in (one for one in count() if one not in results):
        if sum(one["kind"] in JUDGED for one in results.values()) >= programs:
            break
        found = results[seed] = result(seed)
        with record.open("a") as file:
            print(json.dumps(found), file=file)
        if found["kind"] in FAILED:
            print(f"{found['kind']}: {found['why'][0]}\n  repeat: {repeating(seed)}", flush=True)
        if len(results) % 25 == 0:
            print(summary(results.values()), flush=True)
    passed = [one for one in results.values() if one["kind"] == "passed"]
    print(summary(results.values()))
    print("passed with:", dict(Counter(name for one in passed for name in one["mechanisms"])))
    return int(not passed or any(one["kind"] in FAILED for one in results.values()))


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--programs", type=int, default=3_000, help="how many to judge in all")
    parser.add_argument("--record", type=Path, default=Path("build/coordinated.jsonl"))
    parser.add_argument("--again", action="store_true", help="first repeat those that have failed")
    parser.add_argument("--show", type=int, metavar="SEED", help="print and judge one program")
    options = parser.parse_args()
    gc.set_threshold(200_000, 20, 100)
    with tempfile.TemporaryDirectory() as cache:
        os.environ["XDG_CACHE_HOME"] = cache
        if options.show is not None:
            return show(options.show)
        return run(options.programs, options.record, options.again)


if __name__ == "__main__":
    sys.exit(main())
