"""Runs the campaigns: `python -m tests.campaign [--minutes N] [ARGUMENTS OF PYTEST]`.

A *round* runs each campaign once, with one seed.  A run that is cut short leaves the round open,
and the next run goes on with what has not passed.  The tests take turns, so a short run tries many.

This module is also the plugin of pytest that keeps the record.
"""

from __future__ import annotations

import argparse
import os
import random
import signal
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from tests.tiers import function_of

RECORD = Path("build/campaign.txt")
"""The seed of the open round, and then a line for each test that has ended: its outcome and id."""
GRACE = 30
"""How many seconds the tests get to stop their processes."""


def ended() -> list[tuple[str, str]]:
    return [tuple(line.split(" ", 1)) for line in RECORD.read_text().splitlines()[1:]]


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    passed = {name for outcome, name in ended() if outcome == "passed"}
    seen, turns = Counter(), {}
    for item in items:
        seen[function_of(item.nodeid)] += 1
        turns[item] = seen[function_of(item.nodeid)]
    items[:] = sorted((one for one in items if one.nodeid not in passed), key=turns.get)


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if (report.when == "call" or report.failed) and "PYTEST_XDIST_WORKER" not in os.environ:
        with RECORD.open("a") as record:
            print(report.outcome, report.nodeid, file=record)


def finished(command: list[str], minutes: float | None) -> int | None:
    """Run pytest.  Return its exit status, or None if the time or the user has cut it short."""
    environment = {k: v for k, v in os.environ.items() if k != "PYTEST_XDIST_WORKER"}
    # A background job inherits an ignored SIGINT.  pytest would then end without its report.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with subprocess.Popen(command, env=environment, start_new_session=True) as process:
        try:
            return process.wait(minutes and minutes * 60)
        except (subprocess.TimeoutExpired, KeyboardInterrupt):
            os.killpg(process.pid, signal.SIGINT)
        try:
            process.wait(GRACE)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
    return None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0], allow_abbrev=False)
    parser.add_argument("--minutes", type=float, help="stop after this time")
    options, others = parser.parse_known_args()
    if not RECORD.exists():
        RECORD.parent.mkdir(exist_ok=True)
        RECORD.write_text(f"{random.SystemRandom().randrange(1 << 30)}\n")
    seed, before = RECORD.read_text().partition("\n")[0], len(ended())
    own = ["-p", "tests.campaign", "--tier=campaign", f"--seed={seed}"]
    status = finished([sys.executable, "-m", "pytest", *own, *others], options.minutes)
    new = ended()[before:]
    passed = sum(outcome == "passed" for outcome, _ in new)
    failed = [name for outcome, name in new if outcome == "failed"]
    for name in failed:
        print(f"failed: .venv/bin/python -m pytest {name!r} --seed={seed}")
    print(f"{passed} passed, {len(failed)} failed")
    if status in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
        RECORD.unlink()
        print("The round is complete. The next run begins a new one, with other seeds.")
    else:
        print("The round is open. The next run goes on with the tests that have not passed.")
    if not passed and not failed:
        print("No test has ended, so this run has checked nothing.\n  help: give it more MINUTES")
    return int(bool(failed) or not passed or status not in (None, pytest.ExitCode.OK))


if __name__ == "__main__":
    sys.exit(main())
