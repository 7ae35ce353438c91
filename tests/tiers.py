"""A plugin of pytest that sorts the tests into tiers, and says how to repeat a failure.

| tier | its tests have | `make` runs it with |
|---|---|---|
| quick | no mark | `test`, `test-all` |
| slow | the mark `slow` | `test-all`, `test-slow` |
| hosted | the mark `hosted`: they need Ray, gunicorn, Celery or Kafka | `test-hosted` |
| campaign | the mark `campaign` | `campaign` |

Two marks put only some cases of a test into a tier.  `slow(quick=3)` leaves three cases in the
quick tier, and `slow(quick=["a"])` those with these ids.  `sample(5)` and `sample("a")` choose
cases in the same way, and make all others campaigns.  A test whose whole id is an argument of
pytest runs, whatever its tier.
"""

import os
import random
import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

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
    parser.addoption("--shuffle", type=int, metavar="SEED", help="run the tests in a random order")


def function_of(nodeid: str) -> str:
    return nodeid.partition("[")[0]


def _case(item: pytest.Item) -> str:
    return item.name.partition("[")[2][:-1]


def _tier(item: pytest.Item) -> str:
    return next((name for name in reversed(TIERS) if item.get_closest_marker(name)), "quick")


def _sweeps(items: Sequence[pytest.Item], *tiers: str) -> Iterable[list[pytest.Item]]:
    """Return the cases in these tiers, test by test."""
    cases = defaultdict(list)
    for item in items:
        if item.stash[TIER] in tiers:
            cases[function_of(item.nodeid)].append(item)
    return cases.values()


def _chosen(cases: Sequence[pytest.Item], wanted: int | Sequence[str]) -> list[pytest.Item]:
    """Return the cases with some ids, or a number of cases at equal distances."""
    if not isinstance(wanted, int):
        return [one for one in cases if _case(one) in wanted]
    return [cases[(2 * number + 1) * len(cases) // (2 * wanted)] for number in range(wanted)]


def _own_limit(item: pytest.Item) -> float:
    limit = item.get_closest_marker("timeout")
    return limit.args[0] if limit else 0


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    for item in items:
        item.stash[TIER] = _tier(item)
    for cases in _sweeps(items, "quick", "slow"):
        if sample := cases[0].get_closest_marker("sample"):
            kept = _chosen(cases, sample.args[0] if type(sample.args[0]) is int else sample.args)
            if not kept and not any("[" in argument for argument in config.args):
                raise pytest.UsageError(f"the sample of {function_of(cases[0].nodeid)} has no case")
            for item in set(cases).difference(kept):
                item.stash[TIER] = "campaign"
    for cases in _sweeps(items, "slow"):
        for item in _chosen(cases, cases[0].get_closest_marker("slow").kwargs.get("quick", 0)):
            item.stash[TIER] = "quick"
    items.sort(key=_own_limit, reverse=True)  # a long test at the end would leave cores idle
    for item in items:
        if item.stash[TIER] in LIMITS and item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(LIMITS[item.stash[TIER]]))
    wanted = config.getoption("tier") or ("quick", "slow")
    runs = {one: one.stash[TIER] in wanted or one.nodeid in config.args for one in items}
    config.hook.pytest_deselected(items=[one for one in items if not runs[one]])
    items[:] = [one for one in items if runs[one]]
    if (seed := config.getoption("shuffle")) is not None:
        random.Random(seed).shuffle(items)


def repeating(item: pytest.Item) -> str:
    """Return the command that runs a test again, with the same seeds."""
    words = [".venv/bin/python", "-m", "pytest", item.nodeid]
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


class EarlyFailures:
    """Names each failure at once, because a run that is stopped prints no summary."""

    def __init__(self, terminal: pytest.TerminalReporter) -> None:
        self._terminal = terminal

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            crash = getattr(report.longrepr, "reprcrash", report.longrepr)
            self._terminal.write_line(f"\nfailed: {report.nodeid}\n{str(crash)[:1_000]}")


def pytest_sessionstart(session: pytest.Session) -> None:
    plugins = session.config.pluginmanager
    if terminal := plugins.get_plugin("terminalreporter"):
        plugins.register(EarlyFailures(terminal))


@pytest.fixture
def many_seeds(request: pytest.FixtureRequest) -> range:
    """Return the seeds of a campaign.  Each round of `make campaign` has other ones."""
    first = 10_000 + request.config.getoption("seed")
    return range(first, first + 100)
