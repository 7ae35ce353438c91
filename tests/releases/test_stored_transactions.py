"""Transactions that release 0.9.0 has left in doubt go on, and new ones lock rows."""

from pathlib import Path

import pytest

from benchmarks.programs import machines
from tests.operations.cashbook import until
from tests.releases.old_folders import recorded_cluster

NAMES = FRONT, BUDGET, SITE = "front-0", "budget-0", "site-0"
SOURCE = Path(machines.__file__).read_text().replace("Front * 2", "Front")


def start(nodes, tenants):
    """Ask for two machines for each tenant, which has room for one."""
    rows = [(f"r{n}{x}", f"m{n}{x}", f"p{n}", f"z{n}", 5) for n in tenants for x in "ab"]
    nodes[FRONT].insert("start", rows)


@recorded_cluster("0.9.0", SOURCE, *NAMES)
def in_doubt(old):
    with old.nodes(FRONT, BUDGET, is_killed=True) as nodes:
        start(nodes, range(3))  # these wait for the site
        until(lambda: nodes[BUDGET].contents("commit.in_doubt"))


@pytest.mark.slow
def test_no_transaction_is_lost_and_none_overdraws(tmp_path):
    def is_settled(count):
        billed, hosted = site.rows("billed", BUDGET), site.rows("hosted", SITE)
        return (
            not site.rows("commit.waiting", FRONT)
            and sorted(project for _, project, _ in billed) == [f"p{n}" for n in range(count)]
            and {name for name, _, _ in billed} == {name for name, _, _ in hosted}
        )

    with in_doubt.site(tmp_path) as site:
        site.start(*NAMES)
        for count in (6, 9):
            start(site.nodes, range(count - 3, count))
            until(lambda count=count: is_settled(count))
        assert (SITE,) in site.rows("commit.same_edition", BUDGET)
        assert not any("kept_plan" in node.status() for node in site.nodes.values())
