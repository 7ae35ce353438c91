"""The command: `python -m tests.mutation analysis/rules`."""

from __future__ import annotations

import argparse
import sys
from functools import partial

from tests.mutation import engine, functions, rules
from tests.mutation.parts import EVERY, TESTS, tests_of
from tests.mutation.survivors import report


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
    options = parser.parse_intermixed_args()
    part = options.part.strip("/")
    tests = options.tests or tests_of(part)
    if part.startswith(engine.CRATE):
        judge = engine.run
    elif part.startswith("programs/"):
        judge = rules.run
    else:
        judge = partial(functions.run, conditions=options.conditions)
    every = options.every or EVERY.get(part, 10)
    return report(*judge(part, tests, slice(options.first - 1, None, every)))


if __name__ == "__main__":
    sys.exit(main())
