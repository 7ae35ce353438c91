"""The shared state starts without a search for its plan."""

import gzip
import os
import subprocess
import sys

import pytest

from bloomish.analysis.shipped_plan import FILE
from tests.programs import shared_plan

START = """
import os, sys
from bloomish.analysis.load import load_target
from bloomish.analysis.shipped_plan import SPEC
(replica,) = load_target(SPEC).programs
assert any(rule.origin == "coordination: order" for rule in replica.program.rules)
assert all(os.path.isfile(rule.span.file) for rule in replica.program.rules if rule.span.file)
assert not {"z3", "bloomish.analysis.coordinate"} & {*sys.modules}
"""


@pytest.mark.slow
def test_the_shipped_plan_is_what_coordinate_finds():
    is_current = gzip.decompress(FILE.read_bytes()) == shared_plan.text()
    assert is_current, "run: python -m tests.programs.shared_plan"


def test_a_first_start_needs_no_prover_and_knows_the_source_files(tmp_path):
    environment = {**os.environ, "XDG_CACHE_HOME": str(tmp_path)}
    subprocess.run([sys.executable, "-c", START], env=environment, cwd=tmp_path, check=True)
