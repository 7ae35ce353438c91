"""A feature with a seal stands beside one that waits for windows or for rounds."""

import pytest

from bloomish import coordinate, simulate
from bloomish.analysis.coordinate import as_deployment, coordinate_as_one
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanRequest
from bloomish.cli.main import run as run_command
from bloomish.runtime.simulation.explore.plan_refutation import behind_reclaimed_tables
from tests.runtime.simulation.coordinated.trials import cluster_in

pytestmark = pytest.mark.slow
APP = """from bloomish import *
from bloomish import _
k, n, t, to = variables("k n t to")
class Wire(Program):
    sale, other = channel(to=Address, job=int, n=int), channel(to=Address, time=int, n=int)
class Till(Wire):
    shops, sold = roster("shop"), input(job=int, n=int)
    Wire.sale(to, k, n) <~ sold(k, n) & shops(to){}
class Shop(Wire):
    sales, total = table(job=int, n=int, durable=True), output(job=int, n=int, final=True)
    sales(k, n) <= Wire.sale(_, k, n)
    total(k, sum_(n)) <= sales(k, n)
    rows, sums = table(time=int, n=int), output(time=int, n=int, final=True)
    rows(t, n) <= Wire.other(_, t, n){}
cluster = Cluster(till=Till * 2, shop=Shop)
"""
WAITS = {
    "watermark": APP.format(
        """
    mark, given = input(time=int), input(time=int, n=int)
    assume("ends", mark, below="time")
    Wire.other(to, t, n) <~ given(t, n) & shops(to)""",
        """
    sums(t // 5, sum_(n)) <= rows(t, n)""",
    ),
    "rounds": APP.format(
        "",
        """
    rows <= [(0, 3)]
    shops, level = roster("shop"), scratch(time=int, n=int)
    level(t, sum_(n)) <= rows(t, n)
    Wire.other(to, t + 1, n * 2) <~ level(t, n) & (t < 1) & shops(to)
    sums <= level""",
    ),
}
SUMS = {"watermark": {(0, 3)}, "rounds": {(0, 3), (1, 6)}}


@pytest.mark.parametrize("wait", WAITS)
def test_each_feature_gets_its_own_mechanism(wait, tmp_path, capsys):
    (path := tmp_path / f"beside_{wait}.py").write_text(WAITS[wait])
    assert run_command(["coordinate", str(path), "--plan"]) == 0
    said = capsys.readouterr().out
    assert f"1. {wait} at" in said and "2. seal at" in said and "\n3. " not in said


@pytest.mark.parametrize("wait", WAITS)
def test_both_features_give_their_results(wait):
    @simulate(cluster_in(WAITS[wait]), coordinate=True, seeds=2, faults="network")
    def both(run):
        for till, amount in (("till-0", 2), ("till-1", 5)):
            run.insert(till, "sold", (1, amount))
            run.insert(till, "seal.end", (1,))
            if wait == "watermark":
                run.insert(till, "given", (amount // 2, amount // 2))
                run.insert(till, "mark", (99,))
        run.quiet()
        assert [*run.rows("shop-0", "total")] == [(1, 7)]
        assert {*run.outputs("shop-0", "sums")} == SUMS[wait]

    both()


def test_one_plan_for_both_features_has_the_seal_and_the_watermark():
    cluster = cluster_in(WAITS["watermark"])
    made = coordinate_as_one(as_deployment(cluster), PlanRequest())
    assert made.status == coordinate(cluster).status == 0
    assert [one.mechanism for one in made.plan.insertions] == ["watermark", "seal"]


def test_only_the_output_of_the_windows_may_lose_rows():
    shrinking = behind_reclaimed_tables(
        coordinate(cluster_in(WAITS["watermark"])).deployed.deployment
    )
    assert "shop.sums" in shrinking and "shop.total" not in shrinking
