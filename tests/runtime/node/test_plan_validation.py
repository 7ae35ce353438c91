"""A cluster starts with exactly the plans that `bloomish coordinate` accepts."""

import pytest

from bloomish import launch
from bloomish.analysis.load_with_coordination import (
    CannotBeCoordinated,
    load_target,
    take_planner_report,
)
from bloomish.runtime.node.plan_validation import load_validated_target
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.node.support import async_test

TOTALS = """
from bloomish import *
from bloomish import _
k, n, to = variables("k n to")
class Wire(Program):
    sale, total = channel(to=Address, k=int, n=int), channel(to=Address, k=int, n=int)
class Till(Wire):
    shops, sold = roster("shop"), input(k=int, n=int)
    numbered = scratch(place=Key(int), node=Address)
    numbered(index(to), to) <= shops(to)
    Wire.sale(to, k, n) <~ sold(k, n) & numbered(k % 2, to)
class Shop(Wire):
    offices, sales = roster("office"), table(k=int, n=int, durable=True)
    sales(k, n) <= Wire.sale(_, k, n)
    Wire.total(to, k, sum_(n)) <~ sales(k, n) & offices(to)
class Office(Wire):
    totals, best = table(k=Key(int), n=int, durable=True), output(n=int, final=True)
    totals(k, n) <+- Wire.total(_, k, n)
    sweep = periodic(0.3)
    totals(k, n) <- sweep(_) & totals(k, n) & (n < 0)
    best(max_(n)) <= totals(_, n)
cluster = Cluster(till=Till, shop=Shop * 2, office=Office)
"""
SET = """
from bloomish import *
n = variables("n")
class Numbers(Program):
    add, numbers = input(n=int), table(n=int, durable=True)
    numbers(n) <= add(n)
cluster = Cluster(node=Numbers)
"""


@pytest.mark.slow
@async_test
async def test_a_final_output_that_hands_out_a_wrong_row_keeps_a_cluster_from_starting(tmp_path):
    """The timer keeps the cluster from resting, so the office names the best total so far."""
    path = tmp_path / "early_best.py"
    path.write_text(TOTALS)
    with pytest.raises(CannotBeCoordinated, match="a simulated run hands out best"):
        async with launch(str(path), coordinate=True, data=tmp_path / "data"):
            pass
    assert not [*tmp_path.glob("data/*.sqlite")]


BESIDE = {
    "busy": """
    go, hop = input(n=int), channel(to=Address, n=int)
    hop(here, 0) <~ go(_)
    hop(here, n + 1) <~ hop(_, n) & (n < 2000)""",
    "windows": """
    mark, given = input(time=int), input(k=int, time=int)
    assume("ends", mark, below="time")
    rows, sums = table(k=int, time=int), output(time=int, n=int, final=True)
    rows <= given
    sums(n // 5, count()) <= rows(_, n)""",
}


@pytest.mark.slow
@pytest.mark.parametrize("feature", BESIDE)
def test_another_feature_hides_no_wrong_row(feature, tmp_path):
    other = f"class Other(Program):{BESIDE[feature]}\ncluster = Cluster(other=Other, "
    (path := tmp_path / f"{feature}.py").write_text(TOTALS.replace("cluster = Cluster(", other))
    with pytest.raises(CannotBeCoordinated, match="a simulated run hands out best"):
        load_validated_target(load_target(TargetSpec(str(path), coordinate=True)))


@pytest.mark.slow
def test_a_commit_between_shards_is_not_refused():
    target = load_target(TargetSpec("tests.programs.worlds.banks:two_channels", coordinate=True))
    assert load_validated_target(target) is target


def test_the_first_start_validates_a_plan_with_the_report_of_the_planner(tmp_path, monkeypatch):
    path = tmp_path / "first_start.py"
    path.write_text(SET)
    spec = TargetSpec(str(path), coordinate=True)
    monkeypatch.setattr("bloomish.runtime.simulation.explore.plan_refutation.check", None)
    target = load_target(spec)
    assert take_planner_report(load_target(spec)) is None  # it comes from the cache
    assert load_validated_target(target) is target
    assert take_planner_report(target) is None
