"""The command: `python -m tests.mutation analysis/rules`."""

from __future__ import annotations

import argparse
import sys
from dataclasses import replace
from functools import partial

from tests.mutation import engine, functions, rules
from tests.mutation.last_run import LastRun
from tests.mutation.parts import EVERY, TESTS, tests_of
from tests.mutation.survivors import Mutant, equivalent, report


def main() -> int:
    """Try mutants of one part of the product, and show those that no test notices."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.mutation",
        description=main.__doc__,
        epilog=f"parts: {', '.join(TESTS)}",
    )
    parser.add_argument("part", help="a file or folder, such as analysis/rules")
    parser.add_argument("tests", nargs="*", help="the tests to ask, if not the usual ones")
    parser.add_argument("--every", type=int, metavar="N", help="1: try all mutants")
    parser.add_argument("--first", type=int, default=1, metavar="N", help="try another sample")
    parser.add_argument(
        "--conditions", action="store_true", help="in Python functions, only leave out conditions"
    )
    parser.add_argument(
        "--again", action="store_true", help="try only the survivors of the part's last run"
    )
    options = parser.parse_intermixed_args()
    part = options.part.strip("/")
    tests = options.tests or tests_of(part)
    every = options.every or EVERY.get(part, 10)
    last = LastRun.of(part) if options.again else None
    run = last or LastRun(part, options.conditions, options.first, every)
    known = equivalent()

    def wanted(mutant: Mutant) -> bool:
        is_equivalent = any(one.covers(mutant) for one in known)
        return not is_equivalent and (last is None or last.has_survived(mutant))

    if part.startswith(engine.CRATE):
        judge = engine.run
    elif part.startswith("programs/"):
        judge = rules.run
    else:
        judge = partial(functions.run, conditions=run.conditions)
    survivors, tried = judge(part, tests, slice(run.first - 1, None, run.every), wanted)
    caught = run.caught + tried - len(survivors)
    replace(run, caught=caught, survivors=survivors).save()
    return report(survivors, caught + len(survivors))


if __name__ == "__main__":
    sys.exit(main())
