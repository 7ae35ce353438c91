"""`check`: the whole analysis, from a program to a report.

`analyse` takes these stages:

1. Load the target, and refuse a program that cannot be stratified or whose lattice breaks a law.
2. Build one graph of the rules and collections of all roles.
3. Infer the *mode* of each collection, which says how its rows can change.  This finds the points
   of order: see `monotonicity_inference.py`.
4. Judge each output.  Its verdict is green only if `proofs/` proves it.  The inference explains the
   other verdicts: see `verdicts/verdict_assignment.py`.
5. Add the warnings.

Nothing here runs the program.  The runs that show a race are added afterwards, by
`runtime/simulation/explore/check_with_counterexamples.py`.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import Report
from bloomish.analysis.convergence.unreplicated_inputs import local_input_warnings
from bloomish.analysis.coordination.order.downstream_rules import rules_behind_log
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import Inference, infer_modes
from bloomish.analysis.target_loading import Checkable as Checkable
from bloomish.analysis.target_loading import LoadedTarget as LoadedTarget
from bloomish.analysis.target_loading import load_for_analysis as load_for_analysis
from bloomish.analysis.verdicts.verdict_assignment import VerdictJudge
from bloomish.analysis.verdicts.verdict_selection import VerdictEvidence
from bloomish.checks.impure_functions import impure_warnings
from bloomish.checks.lattice_laws import law_violations
from bloomish.checks.monotone_recursion import non_monotone_warnings
from bloomish.checks.stratification import compute_strata
from bloomish.ir.errors import BloomishError
from bloomish.ir.python_references import Externals
from bloomish.notation.cluster import CompiledCluster
from bloomish.targets.python_reference_lookup import find_externals


def check(
    target: Checkable, replicas: int | Mapping[str, int] = 1, explain: bool = False
) -> Report:
    """Judge which collections need coordination, and why.

    `replicas` is the number of nodes per role; by default a cluster's own numbers count. `explain`
    adds how each rule got its mode. A program that cannot be stratified, or whose lattice breaks a
    law, raises ProgramError.
    """
    return analyse(target, replicas, explain)[1]


def analyse(
    target: Checkable, replicas: int | Mapping[str, int] = 1, explain: bool = False
) -> tuple[Inference, Report]:
    """Return the inference, which pictures and questions need, and the report."""
    source = load_for_analysis(target)
    require_strata_and_laws(source)
    judge = make_judge(source, replicas, explain)
    report = judge.build_report()
    apart = local_input_warnings(judge.system, judge.replicas)
    impure = dict.fromkeys(_impurity_warnings(source, judge.system))
    falling = dict.fromkeys(
        text for program, _ in source.programs for text in non_monotone_warnings(program)
    )
    from_loading = (*source.all_diagnostics, *source.warnings)
    warnings = (*from_loading, *report.warnings, *apart, *impure, *falling)
    return judge.inference, replace(report, warnings=warnings, source=source.data)


def require_strata_and_laws(source: LoadedTarget) -> None:
    """Raise ProgramError if a program cannot be stratified, or if its lattice breaks a law."""
    for program, externals in source.programs:
        compute_strata(program)
        if externals is not None and program.lattices:
            for broken in law_violations(program, externals):
                raise broken.as_program_error()


def _impurity_warnings(source: LoadedTarget, system: AnalysisGraph) -> Iterator[str]:
    """Yield a warning for each function behind a log whose result may differ between replicas."""
    for role, (program, externals) in zip(system.roles, source.programs, strict=False):
        guards = system.program(role).guards
        commands = [system.collection_id(role, name) for guard in guards for name in guard.ordered]
        if commands and (externals := externals or find_externals(program)):
            rules = (rule_node.rule for rule_node in rules_behind_log(system, role, commands))
            yield from impure_warnings(program, externals, rules)


def make_judge(
    source: LoadedTarget, replicas: int | Mapping[str, int] = 1, explain: bool = False
) -> VerdictJudge:
    """Return the judge of a program or deployment."""
    system = AnalysisGraph(source.data)
    return VerdictJudge(
        infer_modes(system, explain),
        VerdictEvidence(system, _replica_counts(source.data, replicas)),
    )


def as_deployment(target: Checkable, nodes: int = 1) -> CompiledCluster:
    """Return a target as a deployment.

    A single program becomes one role of `nodes` nodes, and all its rosters list these nodes.
    """
    found = load_for_analysis(target)
    if isinstance(found.data, ir.Program) and found.data.notation == "dedalus":
        raise BloomishError(
            f"{found.data.name}: coordination cannot be inserted into a .ded program, because its "
            "rules say themselves on which node and at what time every row exists"
        )
    python = [externals or Externals() for _, externals in found.programs]
    if isinstance(found.data, ir.Deployment):
        names = (role.name for role in found.data.roles)
        return CompiledCluster(found.data, dict(zip(names, python, strict=True)))
    program = found.data
    name = program.name.lower()
    program = replace(
        program,
        collections=tuple(
            replace(collection, role=name) if collection.kind == "roster" else collection
            for collection in program.collections
        ),
    )
    deployment = ir.Deployment(name, (ir.Role(name, program, nodes),))
    return CompiledCluster(deployment, {name: python[0]})


def _replica_counts(
    data: ir.Program | ir.Deployment, replicas: int | Mapping[str, int]
) -> dict[str, int]:
    """Return how many nodes run each role: as requested, else as the deployment declares."""
    if isinstance(data, ir.Program):
        count = replicas if isinstance(replicas, int) else replicas.get(data.name, 1)
        return {data.name: count}
    if isinstance(replicas, int):
        if replicas > 1:
            return {role.name: replicas for role in data.roles}
        return {role.name: role.size for role in data.roles}
    return {role.name: replicas.get(role.name, role.size) for role in data.roles}
