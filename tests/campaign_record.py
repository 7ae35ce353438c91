"""Which cases of the campaigns have passed since the last release, and at which commit.

The record is a file in the repository, so that runs on several machines add up.  Each test has a
line with its id.  An indented line follows for each of its cases: the commit, and the parameters.
"""

import json
import subprocess
from collections import Counter
from itertools import groupby
from pathlib import Path

from tests.releases.scenarios import numbers_of
from tests.tiers import function_of

FILE = Path("tests/campaigns_passed.txt")
UNCOMMITTED = "uncommitted"
"""Stands for the commit if the code that ran is in none."""
DIGITS = 8


def git(*arguments):
    """Return what git prints, or "" outside a clone."""
    return subprocess.run(["git", *arguments], capture_output=True, text=True).stdout.strip()


def present_commit():
    changed = git("status", "--porcelain", "--untracked-files=no", "--", ".", f":!{FILE}")
    return UNCOMMITTED if changed else git("rev-parse", "HEAD")[:DIGITS] or UNCOMMITTED


def commits_since_release():
    """Return the commits after the last release that `tests/releases` has."""
    releases = Path("tests/releases").glob("*/release.json")
    last = max(releases, key=lambda file: numbers_of(file.parent.name), default=None)
    since = [f"^{json.loads(last.read_text())['commit']}"] if last else []
    return {commit[:DIGITS] for commit in git("rev-list", "HEAD", *since).split()}


def read():
    """Return the commit of each case that has passed since the last release."""
    passed, recent, test = {}, commits_since_release(), ""
    for line in FILE.read_text().splitlines() if FILE.exists() else []:
        if line.startswith(" "):
            commit, _, parameters = line.strip().partition(" ")
            if commit in recent:
                passed[test + parameters] = commit
        else:
            test = line
    return passed


def update(outcomes):
    """Add the cases that have passed at a commit, and remove those that have failed."""
    passed = read()
    for outcome, commit, case in outcomes:
        if outcome == "failed":
            passed.pop(case, None)
        elif outcome == "passed" and commit != UNCOMMITTED:
            passed[case] = commit
    lines = []
    for test, cases in groupby(sorted(sorted(passed), key=function_of), function_of):
        lines += [test, *(f" {passed[one]} {one.removeprefix(test)}".rstrip() for one in cases)]
    FILE.parent.mkdir(exist_ok=True)
    FILE.write_text("".join(f"{line}\n" for line in lines))


def print_missing(cases):
    """Say which of these cases have not passed since the last release.  Return their number."""
    passed, total = read(), Counter(map(function_of, cases))
    missing = Counter(function_of(one) for one in cases if one not in passed)
    for test, count in sorted(missing.items()):
        print(f"{count:5} of {total[test]:<5} {test}")
    print(f"{missing.total()} of {len(cases)} cases have not passed since the last release.")
    return missing.total()
