"""The judge rejects the plans that release 0.7.0 made, once the author has stated the intent."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from bloomish.analysis.result_cache import deserialize_plan
from bloomish.programs import backups
from bloomish.runtime.simulation.coordinated.load_with_original import attach_original
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.random.multi_seed_report import run_seeds
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec
from tests.ordinary.classic import dynamo, leaderboard, pub_sub

PLANNING = """
import sys
from bloomish import coordinate
from bloomish.analysis.remembered import planned_text
made = coordinate(sys.argv[1])
assert made.runs
print(planned_text((made.deployed, ())))
"""
WRITES = [
    Insert(SECOND // 2 + n * 900, f"client-{n // 2 % 2}", "put", ((n, "ab"[n % 2], str(n)),))
    for n in range(12)
]


@pytest.fixture(scope="module")
def released(release_at):
    return release_at("a1085a38")


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.sample("backups")
@pytest.mark.parametrize(
    ("module", "inserts", "words"),
    [
        pytest.param(pub_sub, [], "needless wait:", id="subscribers"),
        pytest.param(leaderboard, [], "needless wait:", id="caches"),
        pytest.param(dynamo, [], "needless wait:", id="quorums"),
        pytest.param(backups, WRITES, "overtaken: store", id="backups"),
    ],
)
def test_the_judge_objects(module, inserts, words, released, tmp_path):
    path, source = tmp_path / "stated.py", Path(module.__file__).read_text()
    path.write_text(re.sub(r"(?m)^    assume\(.*", "", source))  # 0.7.0 does not know these lines
    command = [sys.executable, "-c", PLANNING, str(path)]
    text = subprocess.check_output(command, cwd=tmp_path, env=released, text=True)
    path.write_text(source)
    original = load(str(path))
    cluster = attach_original(original, deserialize_plan(text)[0], [], TargetSpec(str(path)))
    rates = parse_rates("duplicate=0.2,reorder=0.5")
    settings = SimulationSettings(cluster, rates, 20_000, inserts=inserts)
    assert "".join(run_seeds(settings, range(4), None).report["violations"]).startswith(words)
