"""`status` compares the commits of the groups of one cluster only."""

import asyncio

import pytest

from bloomish import RequestFailed
from bloomish.programs.serving.partitions import cuts
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.operate.cluster import commit_probes
from tests.runtime.node.status.test_groups import group


@pytest.mark.parametrize("identity", ["ours", "other"])
def test_a_disk_of_another_cluster_does_not_make_an_intact_group_forgetful(identity, monkeypatch):
    async def debts(_):
        return {"s0": {}, "s1": {cuts.LOWS: [("s0", 3)]}}

    statuses = group("s0", identity="ours") | group("s1", identity=identity)
    services = {name: {"commits": {"locked": 0}} for name in statuses}
    monkeypatch.setattr(commit_probes, "leader_service_statuses", lambda _: services)
    monkeypatch.setattr(commit_probes._Groups, "debts", debts)
    monkeypatch.setattr(commit_probes, "PAUSE", 0)
    asyncio.run(commit_probes.probe_commits(None, statuses, None))
    assert ("forgotten_commits" in statuses["s0-0"]) == (identity == "ours")


@pytest.mark.parametrize("late", ["debts", "journals"])
@pytest.mark.parametrize(
    ("fault", "said"), [(TimeoutError(), "in time"), (RequestFailed("too busy"), "them: too busy")]
)
def test_groups_that_could_not_be_compared_are_not_healthy(late, fault, said, monkeypatch):
    async def nothing(*_):
        return {"s0": {}, "s1": {}}

    async def fail(*_):
        raise fault

    statuses = group("s0") | group("s1")
    services = {name: {"commits": {"locked": 0}} for name in statuses}
    monkeypatch.setattr(commit_probes, "leader_service_statuses", lambda _: services)
    for name in ("debts", "journals"):
        monkeypatch.setattr(commit_probes._Groups, name, fail if name == late else nothing)
    asyncio.run(commit_probes.probe_commits(None, statuses, None))
    (problem,) = assess_health(statuses).problems
    assert problem.startswith("the commits of s0, s1 could not be compared") and said in problem
