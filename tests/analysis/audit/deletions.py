"""Deletes each insertion from the plans of `tests/ordinary`, and counts the audit's objections.

    python -m tests.analysis.audit.deletions

The status is 1 if the audit objects to a whole plan, or accepts a plan without an insertion.
"""

import sys
from dataclasses import replace

from bloomish.analysis.audit.mechanisms import PlanData
from bloomish.analysis.audit.plan_audit import audit
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordinate import coordinate, make_request, plan_data
from tests.analysis.audit.programs import cluster
from tests.ordinary.test_batches import NAMES, program


def planned(cluster, mechanism="", log="paxos", shards=1):
    """Return what the audit gets of a cluster's plan."""
    made = coordinate(cluster, mechanism, log, shards=shards)
    return plan_data(as_deployment(cluster).deployment, made, make_request(mechanism, log, shards))


def unplanned(text):
    """Return a plan that inserts nothing, and proves nothing."""
    deployment = as_deployment(cluster(text)).deployment
    return PlanData(deployment, deployment, (), (), {})


def with_channel(plan, name, **declaration):
    """Return a plan whose coordinated program declares a channel otherwise."""

    def changed(role):
        collections = tuple(
            replace(one, **declaration) if name in (one.wire, one.name) else one
            for one in role.program.collections
        )
        return replace(role, program=replace(role.program, collections=collections))

    roles = tuple(map(changed, plan.coordinated.roles))
    return replace(plan, coordinated=replace(plan.coordinated, roles=roles))


def open_needs(plan):
    return [need for need in audit(plan) if not need.met_by]


def survivors(plan):
    """Return the insertions without which the audit still accepts a plan."""

    def without(claim):
        if claim.mechanism == "delivery":
            plain = {"fifo": False, "durable": False, "for_reads": False, "loss": ""}
            return with_channel(plan, claim.entries[0], **plain)
        return replace(plan, claims=tuple(other for other in plan.claims if other is not claim))

    return [claim for claim in plan.claims if not open_needs(without(claim))]


def main():
    deletions = failures = 0
    for name in NAMES:
        plan = planned(program(name).cluster)
        if objections := open_needs(plan):
            print(f"{name}: the audit objects to the whole plan: {objections[0]}")
            failures += 1
            continue
        deletions += len(plan.claims)
        for claim in survivors(plan):
            print(f"{name}: the audit does not miss {claim.mechanism} at {claim.role}", flush=True)
            failures += 1
    print(f"{deletions} deletions, {failures} failures")
    return int(bool(failures) or not deletions)


if __name__ == "__main__":
    sys.exit(main())
