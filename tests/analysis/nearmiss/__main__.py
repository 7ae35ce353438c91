"""The campaign: `python -m tests.analysis.nearmiss --programs 20000`."""

import argparse
import sys

from tests.analysis.nearmiss.campaign import GENERATORS, STATES, Tally, explore_rule, table
from tests.analysis.nearmiss.explored import Fate, near_miss


def main() -> int:
    """Explore near misses of all rules or one, print a table, and return 1 on a contradiction."""
    parser = argparse.ArgumentParser(prog="python -m tests.analysis.nearmiss")
    parser.add_argument("--programs", type=int, default=20_000, help="how many in all")
    parser.add_argument("--rule", choices=sorted(GENERATORS), help="only this rule")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--seed", type=int, help="show the program of one seed")
    parser.add_argument("--states", type=int, default=STATES, help="states per exploration")
    parser.add_argument("--show", choices=[fate.name for fate in Fate], help="print such programs")
    options = parser.parse_args()
    if options.seed is not None:
        print(near_miss(GENERATORS[options.rule], options.seed, options.states))
        return 0
    chosen = [options.rule] if options.rule else list(GENERATORS)
    tallies: dict[str, Tally] = {}
    for rule in chosen:
        seeds = range(options.first, options.first + -(-options.programs // len(chosen)))
        tallies[rule] = explore_rule(rule, seeds, options.states)
        for seed, found in tallies[rule].notable:
            wanted = found.fate is Fate.CONTRADICTION or found.fate.name == options.show
            if wanted:
                print(f"--- --rule {rule} --seed {seed}\n{found}", flush=True)
    print(table(tallies))
    return int(any(tally.fates[Fate.CONTRADICTION] for tally in tallies.values()))


if __name__ == "__main__":
    sys.exit(main())
