"""Groups in the simulator: the keeper's rules, and generated programs with real failovers."""

from dataclasses import replace

import pytest

from bloomish import Cluster, simulate
from bloomish.programs.protocols.keeper import GONE, Keeper
from bloomish.runtime.node.group import row_encoding
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.simulation.world import simulated_group
from tests.runtime.simulation.coordinated.trials import outcome

A, B = "replica-0", "replica-1"


@pytest.mark.slow
@simulate(Cluster(replica=Keeper * 3), coordinate=False, seeds=1, faults="none")
def test_the_log_takes_only_whole_commits_of_the_present_reign_in_order(run):
    def after(node, collection, *row):
        run.insert(node, collection, row)
        run.go(0.3)
        return {key: content for key, _, content in run.rows("replica-2", "stored")}

    run.go(1)
    assert [run.rows(node, "vacancy") for node in (A, B)] == [[(1,)], []]
    after(A, "claim", 1, "first", 0)
    assert after(A, "commit", 1, 2, ((b"early", 0, b"x"),), True) == {}
    assert after(A, "commit", 1, 1, ((b"k", 0, b"old"),), True) == {b"k": b"old"}
    assert after(A, "commit", 1, 2, ((b"half", 0, b"x"),), False) == {b"k": b"old"}
    after(A, "claim", 3, "too far", 0)
    after(B, "claim", 2, "not its turn", 0)
    after(A, "claim", 2, "second", 0)
    after(A, "claim", 2, "too late", 0)
    assert after(A, "commit", 1, 3, ((b"k", GONE, b""),), True) == {b"k": b"old"}
    after(A, "commit", 2, 1, ((b"k", GONE, b""),), False)
    assert after(A, "commit", 2, 2, ((b"new", 0, b"y"),), True) == {b"new": b"y"}
    assert run.rows(A, "head") == [(0, 2, A, "second", 2)] and row_encoding.GONE == GONE
    run.go(4)  # the process of the primary is up, but it gives no sign
    assert run.rows(A, "vacancy") == [(3,)]


def in_groups(deployed):
    """Replicate each role that has no log."""
    roles = (
        role if log_prefixes(role.program) else replace(role, members=3)
        for role in deployed.deployment.roles
    )
    return replace(deployed, deployment=replace(deployed.deployment, roles=tuple(roles)))


@pytest.fixture
def failovers(monkeypatch):
    found, stored = [], simulated_group.SimulatedGroup.stored_rows

    def counted(group, program):
        found.append(rows := stored(group, program))
        return rows

    monkeypatch.setattr(simulated_group.SimulatedGroup, "stored_rows", counted)
    return found


@pytest.mark.slow
def test_the_judge_has_no_objection_to_generated_programs_in_groups(failovers):
    kinds = set()
    for seed in range(30):
        found = outcome(seed, in_groups, basic=True)
        assert not found.violations, seed
        kinds.add(found.kind)
        if "passed" in kinds and sum(any(rows.values()) for rows in failovers) >= 2:
            return
    pytest.fail("no node has failed over with rows")


@pytest.mark.campaign
def test_nor_to_many_new_ones(many_seeds):
    """A plan that asks about two routes promises no order, so its question gets its answer."""
    found = {seed: outcome(seed, in_groups, basic=True, answered=True) for seed in many_seeds}
    assert [seed for seed, one in found.items() if one.violations] == []
