"""Small mistakes in the proved protocols: where a proof survives, no run may contradict it."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from bloomish import ProgramError, ir
from bloomish.checks.check_passes import check
from bloomish.runtime.simulation.claims.prover_replay import claims_prover
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target, with_claims
from bloomish.runtime.simulation.world.workload import overlapping_inserts
from bloomish.targets.program_loading import Target, load
from tests.analysis.induction.subjects import PROGRAMS


def mistakes(program: ir.Program) -> Iterator[ir.Program]:
    """Yield the program without one literal, without one rule, or with one table volatile."""
    for rule in (rule for rule in program.rules if "." not in rule.name):
        others = tuple(other for other in program.rules if other is not rule)
        yield replace(program, rules=others)
        for place in range(len(rule.body)) if len(rule.body) > 1 else ():
            shorter = replace(rule, body=rule.body[:place] + rule.body[place + 1 :])
            yield replace(program, rules=(*others, shorter))
    for table in (one for one in program.collections if one.durable):
        changed = (
            replace(one, durable=one.durable and one is not table) for one in program.collections
        )
        yield replace(program, collections=tuple(changed))


def mutants(target: Target) -> Iterator[Target]:
    deployment = target.cluster.deployment
    for role in deployment.roles:
        for program in mistakes(role.program):
            try:
                check(program)
            except ProgramError:
                continue
            roles = [replace(r, program=program) if r is role else r for r in deployment.roles]
            roles = tuple(replace(one, size=min(one.size, 2)) for one in roles)
            cluster = replace(target.cluster, deployment=replace(deployment, roles=roles))
            yield replace(target, cluster=cluster)


@pytest.mark.campaign
@pytest.mark.timeout(1_800)
@pytest.mark.parametrize("program", ["lock_server", "election", "two_phase_commit"])
def test_explore_contradicts_no_proof(program: str) -> None:
    proved = refused = 0
    for mutant in mutants(load(str(PROGRAMS / f"{program}.py"))):
        if next(claims_prover(mutant).failures(), None) is not None:
            refused += 1
            continue
        proved += 1
        cluster = with_claims(cluster_of_target(mutant))
        limits = ExplorationLimits(states=600, crashes=1, samples=5)
        space = explore(cluster, overlapping_inserts(cluster, 1), limits)
        assert not [one for one in space.violations if one.row is not None]
    print(f"{program}: {proved} mutants proved, {refused} refused")
    assert proved and refused
