"""The shared state starts without a search for its plan."""

import gzip
import os
import subprocess
import sys

import pytest

from bloomish import coordinate
from bloomish.analysis.precomputed_plan import FILE, SPEC, serialize_shipped_plan

START = """
import os, sys
from bloomish.analysis.load_with_coordination import load_target
from bloomish.analysis.precomputed_plan import SPEC
(replica,) = load_target(SPEC).programs
assert any(rule.origin == "coordination: order" for rule in replica.program.rules)
assert all(os.path.isfile(rule.span.file) for rule in replica.program.rules if rule.span.file)
assert not {"z3", "bloomish.analysis.coordinate"} & {*sys.modules}
"""


@pytest.mark.slow
def test_the_shipped_plan_is_what_coordinate_finds():
    """One log serves four structures.  The others do without."""
    made = coordinate(SPEC.text)
    is_current = gzip.decompress(FILE.read_bytes()) == serialize_shipped_plan((made.deployed, ()))
    assert is_current, "run: python -m tests.programs.shared_plan"
    (log,) = made.plan.insertions
    ordered = {"map", "lock", "queue", "limiter"}
    assert {"map.Map.calls.change", "limiter.Limiter.want"} <= {*log.together}
    assert {entry.partition(".")[0] for entry in log.entries} == ordered
    flagged = [one for one in made.before.verdicts if one.word == "needs coordination"]
    assert {one.collection.partition(".")[0] for one in flagged} == ordered
    assert {made.after.verdict(one.collection).word for one in flagged} <= {"ordered", "protocol"}


@pytest.mark.slow
def test_a_first_start_needs_no_prover_and_knows_the_source_files(tmp_path):
    environment = {**os.environ, "XDG_CACHE_HOME": str(tmp_path)}
    subprocess.run([sys.executable, "-c", START], env=environment, cwd=tmp_path, check=True)
