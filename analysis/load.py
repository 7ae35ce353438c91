"""Load a target for running it: insert its coordination, or say that it is missing."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from bloomish.analysis.library import in_library
from bloomish.analysis.remembered import file_for, remembered
from bloomish.analysis.replicated import replicated, target_of
from bloomish.ir.errors import BloomishError
from bloomish.notation.cluster import CompiledCluster
from bloomish.targets.load import Target, load
from bloomish.targets.spec import TargetSpec

if TYPE_CHECKING:
    from bloomish.analysis.checking import Checkable
    from bloomish.analysis.coordination.plan import LogKind, Plan


class CannotBeCoordinated(BloomishError):
    """No plan gives a program the coordination that it needs."""


def load_target(spec: TargetSpec, log: LogKind = "paxos") -> Target:
    """Load a target and insert the coordination that its spec asks for.

    A service is always compiled.  `log` says who keeps a log of several nodes. Raise BloomishError
    if rules still need coordination afterwards.

    What must be inserted is found out only once. Every node of a cluster loads the same program,
    each restart loads it again, and so does each simulation.
    """
    plain = load(spec.text)
    if any(one.program.service for one in plain.programs):
        return replicated(replace(plain, spec=spec))
    if not spec.coordinate:
        return plain
    cluster, warnings = remembered(
        file_for(plain, spec, log), lambda: _coordinated(plain, spec, log)
    )
    return replace(target_of(spec, cluster), warnings=warnings)


def load_coordinated(
    program: Checkable, spec: TargetSpec, log: LogKind = "paxos", nodes: int = 1
) -> Target:
    """Insert coordination into a program, a cluster or a TARGET, as `spec` asks for it.

    `nodes` is the number of nodes of a program that belongs to no cluster.
    """
    program = load(program) if isinstance(program, str) else program
    cluster, warnings = _coordinated(program, spec, log, nodes)
    return replace(target_of(spec, cluster), warnings=warnings)


def _coordinated(
    program: Checkable, spec: TargetSpec, log: LogKind = "paxos", nodes: int = 1
) -> tuple[CompiledCluster, tuple[str, ...]]:
    """Return a program with its coordination, and what `coordinate` would warn of."""
    # The analysis takes half a second to import, and most processes of nodes do not need it.
    from bloomish.analysis.coordinate import deployed_of, planned

    # The library's tests show that proofs give each of its clusters the plan of the inference.
    known = isinstance(program, Target) and program.cluster is not None and _is_ours(program)
    found = planned(deployed_of(program, nodes), spec.mechanism, log, spec.shards, proved=not known)
    plan = found.plan
    if not found.runs:
        raise CannotBeCoordinated(f"{spec.text} cannot be coordinated: {_reasons(plan)}")
    warnings = [
        f"WARNING: {one.role} has one log, not {spec.shards}: {one.why_whole}"
        for one in plan.insertions
        if one.whole
    ]
    if plan.not_proved:
        names = ", ".join(gap.collection for gap in plan.not_proved)
        warnings.append(f"WARNING: even with `--coordinate`, these are not proved: {names}")
    return found.deployed, tuple(warnings)


def _is_ours(target: Target) -> bool:
    """Return whether all rules are the library's own.  Its tests prove these."""
    return all(in_library(rule.span.file) for one in target.programs for rule in one.program.rules)


def missing_coordination(target: Target) -> str:
    """Return a warning if a target runs without the coordination that it needs, else "".

    A cluster waits for this at its start.  So the solver is asked only about what the inference
    flags.  A coordinated target has been judged already, when its plan was made.
    """
    if all(one.program.service for one in target.programs):
        return ""
    if target.spec.coordinate:
        help_ = f"  help: `bloomish coordinate --plan {target.spec.text}` says why"
        return "\n".join((*target.warnings, help_)) if target.warnings else ""
    from bloomish.analysis.checking import analyse
    from bloomish.analysis.verdicts.proved import without_proof
    from bloomish.analysis.verdicts.verdict import conclude

    inference, report = analyse(target, judge=conclude)
    names = [one.collection for one in report.verdicts if one.word == "needs coordination"]
    if names and not _is_ours(target):
        names = without_proof(inference, names)
    if not names:
        return ""
    # `check` judges SQL as SQL, which knows no nodes and no races.
    verb = "coordinate --plan" if target.spec.text.endswith(".sql") else "check"
    return (
        f"WARNING: running without the coordination that these need: {', '.join(names)}\n"
        "  help: add `--coordinate`, or `coordinate=True` in Python; "
        f"`bloomish {verb} {target.spec.text}` says why"
    )


def _reasons(plan: Plan) -> str:
    if not plan.refusals:
        return "see `bloomish coordinate --plan`"
    return "; ".join(
        f"{refusal.span.file}:{refusal.span.line}: {refusal.rule}: {refusal.why}"
        for refusal in plan.refusals
    )
