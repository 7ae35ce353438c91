"""A convergent table keeps the log that release 0.10.0 has guessed for it."""

import pytest

from tests.analysis.coordination.test_proved_tables import MAP
from tests.operations.cashbook import until
from tests.releases.old_folders import HEADER, recorded_cluster
from tests.releases.test_repaired_plans import runs_new_rules

NAMES = ("replica-0", "replica-1", "replica-2")


@recorded_cluster("0.10.0", HEADER + MAP.format(more=""), *NAMES)
def guessed_log(old):
    with old.nodes(*NAMES[1:]) as nodes:
        with old.nodes(NAMES[0]) as first:
            first["replica-0"].insert("put", [(1, 1)])
            until(lambda: nodes["replica-2"].contents("cells"))
        nodes["replica-1"].insert("put", [(2, 2)])  # replica-0 lacks this
        until(lambda: len(nodes["replica-2"].contents("cells")) == 2)


@pytest.mark.slow
def test_a_stored_log_wins_over_the_proof(tmp_path):
    with guessed_log.site(tmp_path) as site:
        site.start(*NAMES)
        # This plan keeps a row in memory until it is logged, and the switch is a restart.
        until(lambda: all(map(runs_new_rules, site.nodes.values())))
        site.nodes["replica-1"].insert("put", [(3, 3)])
        until(lambda: len(site.rows("cells", "replica-0")) == 3)
        assert "keeps the coordination" in site.run("status")[1]
