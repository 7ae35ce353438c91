"""Runs the campaigns: `python -m tests.campaign [--minutes N | --missing] [ARGUMENTS OF PYTEST]`.

A *round* runs each campaign once, with one seed.  A run that is cut short leaves the round open,
and the next run goes on with what has not passed.  The tests take turns, so a short run tries many.
The cases that have not passed since the last release come first; `campaign_record.py` knows them.

This module is also the plugin of pytest that notes each outcome.
"""

import argparse
import os
import random
import signal
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from tests import campaign_record
from tests.tiers import function_of

BUILD = Path("build").absolute()
"""A test may still be in another working directory when its outcome is noted."""
ROUND = BUILD / "campaign.txt"
"""The seed of the open round, and then a line for each test that has ended: outcome, commit, id."""
CASES = BUILD / "campaign-cases.txt"
"""The id of each case that the last run has collected."""
FAILURES = BUILD / "campaign-failures.txt"
"""The whole report of each failure.  pytest prints these only at its end, which is hours away."""
COMMIT = "BLOOMISH_CAMPAIGN_COMMIT"
"""The variable that tells the plugin at which commit the run began."""
GRACE = 30
"""How many seconds the tests get to stop their processes."""


def ended() -> list[tuple[str, str, str]]:
    return [tuple(line.split(" ", 2)) for line in ROUND.read_text().splitlines()[1:]]


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    if os.environ.get("PYTEST_XDIST_WORKER", "gw0") == "gw0":
        CASES.write_text("".join(f"{item.nodeid}\n" for item in items))
    passed = {name for outcome, _, name in ended() if outcome == "passed"}
    recorded, seen, turns = campaign_record.read(), Counter(), {}
    for item in items:
        kind = item.nodeid in recorded, function_of(item.nodeid)
        seen[kind] += 1
        turns[item] = item.nodeid in recorded, seen[kind]
    items[:] = sorted((one for one in items if one.nodeid not in passed), key=turns.get)


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if (report.when == "call" or report.failed) and "PYTEST_XDIST_WORKER" not in os.environ:
        with ROUND.open("a") as record:
            print(report.outcome, os.environ[COMMIT], report.nodeid, file=record)
        if report.failed:
            sections = (f"--- {title}\n{text}" for title, text in report.sections)
            with FAILURES.open("a") as record:
                print(f"=== {report.nodeid}", report.longreprtext, *sections, sep="\n", file=record)


def finished(command: list[str], minutes: float | None) -> int | None:
    """Run pytest.  Return its exit status, or None if the time or the user has cut it short."""
    # A background job inherits an ignored SIGINT.  pytest would then end without its report.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with subprocess.Popen(command, start_new_session=True) as process:
        try:
            return process.wait(minutes and minutes * 60)
        except subprocess.TimeoutExpired, KeyboardInterrupt:
            os.killpg(process.pid, signal.SIGINT)
        try:
            process.wait(GRACE)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
    return None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0], allow_abbrev=False)
    parser.add_argument("--minutes", type=float, help="stop after this time")
    parser.add_argument(
        "--missing", action="store_true", help="only list what has not passed since the release"
    )
    options, others = parser.parse_known_args()
    if not ROUND.exists():
        ROUND.parent.mkdir(exist_ok=True)
        ROUND.write_text(f"{random.SystemRandom().randrange(1 << 30)}\n")
    seed, before = ROUND.read_text().partition("\n")[0], len(ended())
    own = ["-p", "tests.campaign", "--tier=campaign", f"--seed={seed}"]
    command = [sys.executable, "-m", "pytest", *own, *others]
    os.environ.pop("PYTEST_XDIST_WORKER", None)  # a test may have started this run
    os.environ[COMMIT] = campaign_record.present_commit()
    CASES.write_text("")
    if options.missing:
        subprocess.run([*command, "--collect-only", "-qqq"])
        cases = CASES.read_text().splitlines()
        return int(bool(campaign_record.print_missing(cases)) or not cases)
    FAILURES.write_text("")
    status = finished(command, options.minutes)
    campaign_record.update(ended())
    campaign_record.print_missing(CASES.read_text().splitlines())
    if os.environ[COMMIT] == campaign_record.UNCOMMITTED:
        print("This run is not recorded, because its code is in no commit.\n  help: commit first")
    new = ended()[before:]
    passed = sum(outcome == "passed" for outcome, _, _ in new)
    failed = [name for outcome, _, name in new if outcome == "failed"]
    for name in failed:
        print(f"failed: .venv/bin/python -m pytest {name!r} --seed={seed}")
    print(f"{passed} passed, {len(failed)} failed")
    if status in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
        ROUND.unlink()
        print("The round is complete. The next run begins a new one, with other seeds.")
    else:
        print("The round is open. The next run goes on with the tests that have not passed.")
    if not passed and not failed:
        print("No test has ended, so this run has checked nothing.\n  help: give it more MINUTES")
    return int(bool(failed) or not passed or status not in (None, pytest.ExitCode.OK))


if __name__ == "__main__":
    sys.exit(main())
