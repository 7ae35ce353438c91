"""Deletes each insertion from the plans of `tests/ordinary`, and counts the audit's objections.

    python -m tests.analysis.audit.deletions

The status is 1 if the audit objects to a whole plan, to fewer than 95 % of the deletions, or not to
a deletion that `SURVIVORS` does not explain.
"""

from __future__ import annotations

import sys
from dataclasses import replace

from bloomish.analysis.audit.mechanisms import PlanData
from bloomish.analysis.audit.plan_audit import audit
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordinate import coordinate, make_request, plan_data
from tests.analysis.audit.programs import cluster
from tests.ordinary.test_batches import NAMES, program

RETRIES = "all rows are retries, which may be lost or repeated"
SURVIVORS = {
    ("fifth.buoys", "local order", "satellite"): RETRIES,
    ("fifth.buoys", "delivery", "satellite"): RETRIES,
    ("fifth.buoys", "delivery", "archive"): RETRIES,
    ("second.floating_licences", "local order", "workstation"): (
        "a grant and a `close` in one tick act as if the grant came first"
    ),
    ("second.meeting_rooms", "local order", "gateway"): (
        "a request and a verdict in one tick act as if the request came first"
    ),
    ("second.gpu_grants", "delivery", "office"): (
        "the row only reaches a table in memory, and passes no commit"
    ),
    ("timers.recipes", "local order", "cook"): "the edits only merge, but a proof is missing",
}
"""Why the guarantees hold without an insertion, by its program, its mechanism and its role."""


def planned(cluster, mechanism="", log="paxos", shards=1):
    """Return what the audit gets of a cluster's plan."""
    made = coordinate(cluster, mechanism, log, shards=shards)
    return plan_data(as_deployment(cluster).deployment, made, make_request(mechanism, log, shards))


def unplanned(text):
    """Return a plan that inserts nothing, and proves nothing."""
    deployment = as_deployment(cluster(text)).deployment
    return PlanData(deployment, deployment, (), (), {})


def with_channel(plan, wire, **declaration):
    """Return a plan whose coordinated program declares a channel otherwise."""

    def changed(role):
        collections = tuple(
            replace(collection, **declaration) if collection.wire == wire else collection
            for collection in role.program.collections
        )
        return replace(role, program=replace(role.program, collections=collections))

    roles = tuple(map(changed, plan.coordinated.roles))
    return replace(plan, coordinated=replace(plan.coordinated, roles=roles))


def open_needs(plan):
    return [need for need in audit(plan) if not need.met_by]


def survivors(plan):
    """Return the insertions without which the audit still accepts a plan."""

    def without(claim):
        return replace(plan, claims=tuple(other for other in plan.claims if other is not claim))

    return [claim for claim in plan.claims if not open_needs(without(claim))]


def main():
    deletions = survived = failures = 0
    for name in NAMES:
        plan = planned(program(name).cluster)
        if objections := open_needs(plan):
            print(f"{name}: the audit objects to the whole plan: {objections[0]}")
            failures += 1
            continue
        found = survivors(plan)
        deletions += len(plan.claims)
        survived += len(found)
        print(f"{name}: {len(plan.claims) - len(found)} of {len(plan.claims)}", flush=True)
        for claim in found:
            why = SURVIVORS.get((name, claim.mechanism, claim.role))
            print(f"  {claim.mechanism} at {claim.role} survives: {why or 'NOT EXPLAINED'}")
            failures += not why
    print(f"the audit objects to {deletions - survived} of {deletions} deletions")
    return int(bool(failures) or not deletions or survived > 0.05 * deletions)


if __name__ == "__main__":
    sys.exit(main())
