"""A plugin of pytest that sorts the tests into tiers, and says how to repeat a failure.

| tier | its tests have | `make` runs it with |
|---|---|---|
| quick | no mark | `test`, `test-all` |
| slow | the mark `slow` | `test-all`, `test-slow` |
| hosted | the mark `hosted`: they need Ray, gunicorn or Celery | `test-hosted` |
| campaign | the mark `campaign` | `campaign` |

Two marks put only some cases of a test into a tier.  `slow(quick=3)` leaves three cases in the
quick tier, and `slow(quick=["a"])` those with these ids.  `sample("a")` makes all other cases
campaigns.
"""

from __future__ import annotations

import os
import shlex
from collections import defaultdict
from collections.abc import Iterator, Sequence

import pytest

TIERS = ("quick", "slow", "hosted", "campaign")
LIMITS = {"slow": 300, "hosted": 600, "campaign": 1_800}
"""The seconds that a test may take, unless it states a limit.  pyproject.toml has the default."""
TIER = pytest.StashKey[str]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--tier", action="append", choices=TIERS, help="run this tier; by default quick and slow"
    )
    parser.addoption("--seed", type=int, default=0, help="the first seed of `many_seeds`")


def function_of(nodeid: str) -> str:
    return nodeid.partition("[")[0]


def _case(item: pytest.Item) -> str:
    return item.name.partition("[")[2][:-1]


def _tier(item: pytest.Item) -> str:
    sample = item.get_closest_marker("sample")
    if sample is not None and _case(item) not in sample.args:
        return "campaign"
    return next((name for name in reversed(TIERS) if item.get_closest_marker(name)), "quick")


def _kept_quick(cases: Sequence[pytest.Item]) -> Sequence[pytest.Item]:
    """Return those slow cases of one test that stay in the quick tier."""
    quick = cases[0].get_closest_marker("slow").kwargs.get("quick", 0)
    if not isinstance(quick, int):
        return [one for one in cases if _case(one) in quick]
    return [cases[(2 * number + 1) * len(cases) // (2 * quick)] for number in range(quick)]


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    slow = defaultdict(list)
    for item in items:
        item.stash[TIER] = _tier(item)
        if item.stash[TIER] == "slow":
            slow[function_of(item.nodeid)].append(item)
    for item in (one for cases in slow.values() for one in _kept_quick(cases)):
        item.stash[TIER] = "quick"
    for item in items:
        if item.stash[TIER] in LIMITS and item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(LIMITS[item.stash[TIER]]))
    wanted = config.getoption("tier") or ("quick", "slow")
    config.hook.pytest_deselected(items=[one for one in items if one.stash[TIER] not in wanted])
    items[:] = [one for one in items if one.stash[TIER] in wanted]


def repeating(item: pytest.Item) -> str:
    """Return the command that runs a test again, with the same seeds."""
    words = [".venv/bin/python", "-m", "pytest", item.nodeid]
    if item.stash[TIER] in ("hosted", "campaign"):
        words.append(f"--tier={item.stash[TIER]}")
    if seed := item.config.getoption("seed"):
        words.append(f"--seed={seed}")
    return shlex.join(words)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Iterator[None]:
    report = yield
    if report.skipped and os.environ.get("CI") and not hasattr(report, "wasxfail"):
        report.outcome, report.longrepr = "failed", f"CI skips no test: {report.longrepr[-1]}"
    if report.failed:
        report.sections.append(("to repeat this", repeating(item)))
    return report


@pytest.fixture
def many_seeds(request: pytest.FixtureRequest) -> range:
    """Return the seeds of a campaign.  Each round of `make campaign` has other ones."""
    first = 10_000 + request.config.getoption("seed")
    return range(first, first + 100)
