"""Judges generated programs with their coordination.

    python -m tests.runtime.simulation.coordinated 0 999

Each result is appended to a record.  The next run skips the seeds that the record has, so several
processes can share the work by ranges of seeds.  Only a green plan is judged: one with status 0.

The folder `cache` beside the record keeps the solver's answers, which take about a third of the
time.  An answer depends only on its question, so it stays valid when bloomish changes.
"""

import argparse
import gc
import json
import os
import sys
import time
import traceback
import warnings
from collections import Counter
from pathlib import Path

from bloomish import ProgramWarning
from tests.runtime.simulation.coordinated.programs import generated
from tests.runtime.simulation.coordinated.trials import Outcome, outcome, repeating, with_answers

JUDGED = ("passed", "objected")
GREEN = (*JUDGED, "idle", "unchanged")
FAILED = ("objected", "crashed")


def result(seed, basic=False):
    """Return what became of a program, as a line of the record."""
    began = time.process_time()
    try:
        found = outcome(seed, basic=basic)
    except Exception:  # a bug in `coordinate`, the simulator or the generator
        found = Outcome("crashed", violations=[traceback.format_exc()])
    return {
        "seed": seed,
        "kind": found.kind,
        "mechanisms": found.mechanisms,
        "why": [*map(str, found.violations[:3])],
        "unjudged": found.unjudged,
        "seconds": round(time.process_time() - began, 2),
    }


def summary(results):
    kinds = Counter(found["kind"] for found in results)
    green, judged, failed = (sum(kinds[kind] for kind in part) for part in (GREEN, JUDGED, FAILED))
    in_part = sum(found["kind"] == "passed" and bool(found["unjudged"]) for found in results)
    seconds = sum(found["seconds"] for found in results) / max(1, len(results))
    return (
        f"{len(results)} programs: {kinds['refused']} refused, {kinds['warned']} with status 1, "
        f"{green} green; {judged} judged ({in_part} of them only in part), {failed} failed; "
        f"{seconds:.1f} processor seconds each"
    )


def show(seed, basic):
    program = generated(seed, basic)
    found = result(seed, basic)
    text, _, _ = with_answers(program, seed)
    print(f"{text}\n# mechanism={program.mechanism!r}, shards={program.shards}")
    print(f"# {found['kind']}: {', '.join(found['mechanisms'])}", *found["why"], sep="\n")
    for text in found["unjudged"]:
        print(f"# not judged: {text}")
    return int(found["kind"] != "passed")


def run(seeds, record, again):
    record.parent.mkdir(parents=True, exist_ok=True)
    lines = record.read_text().splitlines() if record.exists() else []
    results = {found["seed"]: found for found in map(json.loads, lines) if found["seed"] in seeds}
    if again:
        results = {seed: found for seed, found in results.items() if found["kind"] not in FAILED}
    for seed in seeds:
        if seed in results:
            continue
        found = results[seed] = result(seed)
        with record.open("a") as file:
            print(json.dumps(found), file=file)
        if found["kind"] in FAILED:
            print(f"{found['kind']}: {found['why'][0]}\n  repeat: {repeating(seed)}", flush=True)
        if len(results) % 25 == 0:
            print(summary(results.values()), flush=True)
    passed = [found for found in results.values() if found["kind"] == "passed"]
    failed = sorted(seed for seed, found in results.items() if found["kind"] in FAILED)
    print(summary(results.values()))
    print("passed with:", dict(Counter(name for found in passed for name in found["mechanisms"])))
    print("failed seeds:", *failed or ["none"])
    return int(not passed or bool(failed))


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("first", type=int, nargs="?", default=0, help="the first seed")
    parser.add_argument("last", type=int, nargs="?", default=2_999, help="the last seed")
    parser.add_argument("--record", type=Path, default=Path("build/coordinated_seeds.jsonl"))
    parser.add_argument("--again", action="store_true", help="repeat the seeds that have failed")
    parser.add_argument("--show", type=int, metavar="SEED", help="print and judge one program")
    parser.add_argument("--basic", action="store_true", help="with --show: its basic form")
    options = parser.parse_args()
    gc.set_threshold(200_000, 20, 100)
    warnings.simplefilter("ignore", ProgramWarning)
    os.environ["XDG_CACHE_HOME"] = str(options.record.absolute().with_name("cache"))
    if options.show is not None:
        return show(options.show, options.basic)
    return run(range(options.first, options.last + 1), options.record, options.again)


if __name__ == "__main__":
    sys.exit(main())
