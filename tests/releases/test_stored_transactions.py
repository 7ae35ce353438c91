"""Transactions that release 0.9.0 has left in doubt go on, and new ones lock rows."""

from pathlib import Path

import pytest

from benchmarks.programs import machines
from tests.operations.cashbook import until
from tests.releases.old_folders import HEADER, recorded_cluster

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

    with in_doubt.edited_site(tmp_path) as site:
        site.start(*NAMES)
        for count in (6, 9):
            start(site.nodes, range(count - 3, count))
            until(lambda count=count: is_settled(count))
        assert (SITE,) in site.rows("commit.same_edition", BUDGET)
        assert not any("kept_plan" in node.status() for node in site.nodes.values())


UNSTATED = """
class Wire(Program):
    take = channel(to=Address, key=int, number=int)
    give = channel(to=Address, key=int, number=int)

class Front(Wire):
    budgets = roster("budget")
    sites = roster("site")
    move = input(key=int, number=int)
    Wire.take(node, key, number) <~ move(key, number) & budgets(node)
    Wire.give(node, key, number) <~ move(key, number) & sites(node)

class Budget(Wire):
    known = table(key=int, durable=True)
    left = table(key=Key(int), number=int, durable=True)
    left <= [(0, 10)]
    known(key) <+ Wire.take(_, key, _) & (key < 3)
    left(0, held - number) <+- Wire.take(_, _, number) & left(0, held) & (held >= number)

class Site(Wire):
    last = table(key=Key(int), number=int, durable=True)
    last(key, number) <+- Wire.give(_, key, number)

cluster = Cluster(front=Front, budget=Budget, site=Site)
"""
"""Release 0.11.0 guesses a transaction, and lets `left` decide.  A new plan would take `known`."""


@recorded_cluster("0.11.0", HEADER + UNSTATED, *NAMES)
def guessed_commit(old):
    with old.nodes(*NAMES) as nodes:
        nodes[FRONT].insert("move", [(0, 1)])
        until(lambda: nodes[SITE].contents("last"))


@pytest.mark.slow
def test_a_guessed_commit_votes_as_before_while_its_questions_are_open(tmp_path):
    with guessed_commit.site(tmp_path) as site:
        for key in (1, 2):  # the second start finds the record of the first
            site.start(*NAMES)
            site.nodes[FRONT].insert("move", [(key, 99)])
            site.nodes[FRONT].insert("move", [(key + 10, 2)])
            until(lambda key=key: (key + 10, 2) in site.rows("last", SITE))
            assert {row[0] for row in site.rows("last", SITE)} <= {0, 11, 12}
            assert [*site.rows("left", BUDGET)] == [(0, 9 - 2 * key)]
            site.stop(*NAMES)
