"""Each test is in exactly one tier, and a campaign goes on where it has ended."""

import json
import os
import re
import signal
import subprocess
import sys

import pytest

from tests import costs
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
def test_own_limit(request, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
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
def test_a_failure_is_named_before_the_run_ends(tmp_path):
    (tmp_path / "test_wrong.py").write_text("def test_sum():\n    assert 1 + 1 == 3\n")
    before, _ = run(tmp_path, "pytest").stdout.split("= FAILURES =")
    assert "failed: test_wrong.py::test_sum" in before and "assert (1 + 1) == 3" in before


@pytest.mark.slow
def test_a_sample_that_names_no_case_is_refused(tmp_path):
    (tmp_path / "test_renamed.py").write_text(EXAMPLES.replace('"0", "1", "2"', '"old name"'))
    done = run(tmp_path, "pytest")
    assert done.returncode and "test_renamed.py::test_sweep has no case" in done.stderr


@pytest.mark.slow
def test_a_campaign_goes_on_where_it_has_ended(tmp_path):
    record = tmp_path / "build" / "campaign.txt"
    (tmp_path / "broken").touch()
    failed = run(tmp_path, "tests.campaign")
    seed = record.read_text().split()[0]
    assert failed.returncode == 1 and "5 passed, 1 failed" in failed.stdout
    again = f"pytest test_examples.py::test_seeded --seed={seed}"
    assert again in failed.stdout and "1 failed" in run(tmp_path, *again.split()).stdout
    assert again in (tmp_path / "build" / "campaign-failures.txt").read_text()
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


@pytest.mark.slow
def test_a_campaign_says_what_has_not_passed_since_the_last_release(tmp_path):
    def commit():
        git = ["git", "-C", tmp_path, "-c", "user.name=t", "-c", "user.email=t@example.org"]
        for words in ("init", "add tracked", "commit --allow-empty -m change", "rev-parse HEAD"):
            done = subprocess.run([*git, *words.split()], check=True, capture_output=True)
        return done.stdout.decode().strip()

    def release(name):
        (tmp_path / "tests/releases" / name).mkdir(parents=True)
        about = json.dumps({"commit": commit()})
        (tmp_path / "tests/releases" / name / "release.json").write_text(about)

    (tmp_path / "tracked").touch()
    release("0.9.0")
    (tmp_path / "tracked").write_text("changed")
    (tmp_path / "broken").touch()
    uncommitted = run(tmp_path, "tests.campaign", "-k", "own_limit").stdout
    assert "not recorded" in uncommitted and "1 of 1 cases have not passed" in uncommitted
    head = commit()[:8]
    printed = run(tmp_path, "tests.campaign").stdout
    assert re.findall(r"(\d+) of (\d+) +test_examples.py::(\w+)", printed) == [
        ("1", "1", "test_seeded")
    ]
    record = (tmp_path / "tests/campaigns_passed.txt").read_text()
    assert f"test_examples.py::test_sweep\n {head} [3]\n {head} [4]\n" in record
    assert run(tmp_path, "tests.campaign", "--missing", "-k", "sweep").returncode == 0
    release("0.10.0")
    missing = run(tmp_path, "tests.campaign", "--missing")
    assert missing.returncode == 1 and "6 of 6 cases have not passed" in missing.stdout


@pytest.mark.slow
def test_a_shuffled_run_records_the_cost_of_each_test(tmp_path):
    options = ["-v", "--tier=campaign", "-p", "tests.costs", "--costs=costs.jsonl", "--shuffle=1"]
    names = re.findall(r"::test_(\S+) PASSED", run(tmp_path, "pytest", *options).stdout)
    usual = "own_limit sweep[3] sweep[4] counted[0] counted[2] seeded".split()
    assert names != usual and sorted(names) == sorted(usual)
    listed = run(tmp_path, "tests.costs", "costs.jsonl").stdout
    assert re.search(r" 6  campaign\n.* 2  test_examples.py::test_sweep\n", listed, re.DOTALL)
    assert "records no test" in run(tmp_path, "tests.costs", "other.jsonl").stderr


def test_only_a_folder_that_has_grown_beside_the_others_is_named(tmp_path, monkeypatch, capsys):
    def grown(*options, **seconds):
        made = (
            costs.Cost(f"tests/{folder}/test_a.py::test[a/b]", "slow", own, 0, own, 1, "")
            for folder, own in seconds.items()
        )
        (tmp_path / "costs").write_text("\n".join(json.dumps(one._asdict()) for one in made))
        monkeypatch.setattr(sys, "argv", ["costs", "costs", *options])
        costs.main()
        return re.findall(r"GROWN: the slow tests of (.*)", capsys.readouterr().out)

    monkeypatch.chdir(tmp_path)
    (tmp_path / "tests").mkdir()
    assert grown("--record", a=50, b=100, c=200) == []
    assert grown(a=100, b=200, c=400) == []
    assert grown(a=100, b=300, c=400, new=30) == [
        "tests/b, from 200 s to 300 s",
        "tests/new, from 0 s to 30 s",
    ]
