"""Each test is in exactly one tier, and a campaign goes on where it has ended."""

import os
import re
import signal
import subprocess
import sys

import pytest

from tests.pages import ROOT

EXAMPLES = """
import time
from pathlib import Path

import pytest

def test_plain(request):
    assert not request.node.get_closest_marker("timeout")

@pytest.mark.slow(quick=1)
@pytest.mark.sample("0", "1", "2")
@pytest.mark.parametrize("n", range(5))
def test_sweep(n):
    assert n < 5

@pytest.mark.sample(1)
@pytest.mark.parametrize("n", range(3))
def test_counted(n):
    assert n < 3

@pytest.mark.campaign
@pytest.mark.timeout(77)
def test_own_limit(request):
    assert [one.args for one in request.node.iter_markers("timeout")] == [(77,)]

@pytest.mark.campaign
def test_seeded(many_seeds):
    while Path("hold").exists():
        time.sleep(0.05)
    assert not Path("broken").exists()
"""


def run(folder, *arguments):
    (folder / "test_examples.py").write_text(EXAMPLES)
    plugins = "-p tests.tiers -p pytest_timeout -W ignore"
    environment = os.environ | {
        "PYTHONPATH": str(ROOT),
        "PYTEST_ADDOPTS": plugins,
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }
    command = [sys.executable, "-m", *arguments]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)


@pytest.mark.parametrize(
    ("tier", "names"),
    [
        ("quick", "plain sweep[1] counted[1]"),
        ("slow", "sweep[0] sweep[2]"),
        ("campaign", "own_limit sweep[3] sweep[4] counted[0] counted[2] seeded"),
    ],
)
@pytest.mark.slow(quick=1)
def test_the_tests_of_a_tier(tmp_path, tier, names):
    printed = run(tmp_path, "pytest", "-v", f"--tier={tier}").stdout
    assert re.findall(r"::test_(\S+) PASSED", printed) == names.split()


@pytest.mark.slow
def test_a_campaign_goes_on_where_it_has_ended(tmp_path):
    record = tmp_path / "build" / "campaign.txt"
    (tmp_path / "broken").touch()
    failed = run(tmp_path, "tests.campaign")
    seed = record.read_text().split()[0]
    assert failed.returncode == 1 and "5 passed, 1 failed" in failed.stdout
    again = f"pytest test_examples.py::test_seeded --seed={seed}"
    assert again in failed.stdout and "1 failed" in run(tmp_path, *again.split()).stdout
    (tmp_path / "broken").rename(tmp_path / "hold")
    usual = signal.signal(signal.SIGINT, signal.SIG_IGN)  # as in a background job
    try:
        cut_short = run(tmp_path, "tests.campaign", "--minutes", "0.03")
    finally:
        signal.signal(signal.SIGINT, usual)
    assert "KeyboardInterrupt" in cut_short.stdout + cut_short.stderr
    assert cut_short.returncode == 1 and "has checked nothing" in cut_short.stdout
    (tmp_path / "hold").unlink()
    last = run(tmp_path, "tests.campaign")
    assert last.returncode == 0 and "1 passed, 0 failed" in last.stdout and not record.exists()
