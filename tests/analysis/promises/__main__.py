"""Generates programs, and lets runs of the simulator try to contradict their green verdicts."""

import argparse
import gc
import sys
import time
from collections import Counter
from itertools import count

from tests.analysis.promises.campaign import outcome
from tests.analysis.promises.families import trial

KINDS = ("ill formed", "flagged", "unusable", "confirmed", "contradicted")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--programs", type=int, default=200, help="how many different ones")
    parser.add_argument("--seconds", type=float, help="stop after so much processor time")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--family", help="leave out all other families")
    parser.add_argument("--show", type=int, metavar="SEED", help="print one program")
    asked = parser.parse_args()
    if asked.show is not None:
        _, made = trial(asked.show)
        print(made.text, made[1:], outcome(made, asked.show), sep="\n")
        return 0
    gc.set_threshold(100_000)  # otherwise Python spends much of the time looking for garbage
    seen, counts, repeats = set(), Counter(), 0
    for seed in count(asked.first):
        late = asked.seconds and time.process_time() > asked.seconds
        if len(seen) == asked.programs or late or repeats > 10_000:
            break
        family, made = trial(seed)
        if made in seen or asked.family not in (None, family):
            repeats += 1
            continue
        seen.add(made)
        found, repeats = outcome(made, seed), 0
        counts[family, found.kind] += 1
        if found.kind == "contradicted":
            print(f"seed {seed}, {family}: {found.why[:150]}", flush=True)
        if len(seen) % 100 == 0:
            print(f"{len(seen)} programs so far", flush=True)
    print(f"{'':<12}", *(f"{kind:>13}" for kind in KINDS))
    for family in sorted({family for family, _ in counts}):
        print(f"{family:<12}", *(f"{counts[family, kind]:>13}" for kind in KINDS))
    print(f"{len(seen)} programs in {time.process_time():.0f} s of processor time")
    kinds = {kind for _, kind in counts}
    return 1 if "contradicted" in kinds else 0 if "confirmed" in kinds else 3


if __name__ == "__main__":
    sys.exit(main())
