"""Settings for all tests.  `tiers.py` says which of them run when."""

import fcntl
import gc
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import nullcontext, suppress
from typing import Any

import pytest
from hypothesis import HealthCheck, settings

from tests.nursery import forking
from tests.releases.record import check_out, environment_for

# How fast values are drawn depends on how busy the machine is, and says nothing about the product.
# Each run draws the same values, so a failure can be repeated.
settings.register_profile(
    "any machine", deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=True
)
settings.load_profile("any machine")
# Hypothesis also draws constants from the modules that happen to be loaded. Then the values depend
# on the tests that ran before, and each worker parses the whole product.
with suppress(ImportError):
    from hypothesis.internal.conjecture import providers
    from hypothesis.internal.constants_ast import Constants

    providers._get_local_constants = Constants

# Tests start hundreds of processes. Where Python is told to keep no bytecode, each of them would
# compile the whole product again, which takes longer than most tests.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False
# What a command prints must not depend on the speed of the machine.
os.environ["BLOOMISH_PROGRESS_SECONDS"] = "inf"
# Most tests that start `bloomish node` are not about founding. The pages run without this.
os.environ["BLOOMISH_WAIT_FOR_FOUNDING"] = "0"
# Pages run pytest in folders of their own, where pyproject.toml does not turn this plugin off.
os.environ["PYTEST_ADDOPTS"] = f"{os.environ.get('PYTEST_ADDOPTS', '')} -p no:schemathesis"


def pytest_configure(config: pytest.Config) -> None:
    """Begin with an empty cache, so that a change of bloomish is never hidden by an old result.

    Runs that follow each other without a change can share the folder BLOOMISH_TEST_CACHE.
    """
    if not hasattr(config, "workerinput"):
        cache = tempfile.TemporaryDirectory(prefix="bloomish-tests-")
        os.environ["XDG_CACHE_HOME"] = os.environ.pop("BLOOMISH_TEST_CACHE", cache.name)
        config.add_cleanup(cache.cleanup)
    gc.set_threshold(1_000_000, 2, 2)  # for long tests; `isolation.py` collects between tests


def pytest_collectstart() -> None:
    """Look for no garbage while tests are collected: almost everything stays."""
    gc.disable()


def pytest_collection_finish() -> None:
    """Keep the garbage collector from looking at thousands of collected tests again and again."""
    gc.freeze()
    gc.enable()


@pytest.fixture(scope="session", autouse=True)
def nursery() -> Iterator[None]:
    """Let the processes of tests begin without imports."""
    with forking() if sys.platform == "linux" else nullcontext():
        yield


@pytest.fixture(autouse=True)
def _default_data_folder(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Keep the default folder of `run` and `asgi` out of the clone, and apart from other tests."""
    with tempfile.TemporaryDirectory(prefix="bloomish-default-") as folder:
        monkeypatch.setenv("BLOOMISH_DATA", folder)
        yield


@pytest.fixture
def browser(chromium: Any) -> Any:
    """Return the browser, without the log of an earlier test."""
    chromium.get_log("browser")
    return chromium


@pytest.fixture(scope="session")
def chromium() -> Iterator[Any]:
    """Start headless Chromium, if it is installed."""
    binary, driver = shutil.which("chromium"), shutil.which("chromedriver")
    if not binary or not driver:
        pytest.skip("no chromium with chromedriver on this machine: the page is not tried out")
    from selenium import webdriver
    from selenium.webdriver.chrome.service import Service

    options = webdriver.ChromeOptions()
    options.binary_location = binary
    for flag in ("--headless", "--disable-gpu", "--window-size=1400,900",
                 "--disable-background-networking"):  # fmt: skip
        options.add_argument(flag)
    if os.geteuid() == 0:  # Chromium does not start otherwise
        options.add_argument("--no-sandbox")
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    started = webdriver.Chrome(options=options, service=Service(driver))
    yield started
    started.quit()


@pytest.fixture(scope="session")
def shared_folder(tmp_path_factory):
    """Return a temporary folder that is the same for all workers of this run."""
    own = tmp_path_factory.getbasetemp()
    return own.parent if "PYTEST_XDIST_WORKER" in os.environ else own


@pytest.fixture(scope="session")
def release_at(shared_folder):
    """Return what gives the environment in which Python runs the release of a commit.

    All workers share one copy of each release, and so its bytecode and its cached plans.
    """

    def environment(commit):
        folder = shared_folder / f"release-{commit[:8]}"
        with folder.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            try:
                return environment_for(folder) if folder.exists() else check_out(commit, folder)
            except OSError, subprocess.CalledProcessError:
                pytest.skip("this copy has no git history, from which the release is taken")

    return environment


@pytest.fixture
def starts_with_gaps(monkeypatch):
    """Let nodes in this process begin a cluster whose plan has a gap, as stored clusters have."""
    monkeypatch.setattr("bloomish.runtime.node.plan_validation.require_complete_plan", lambda *_: 0)
