"""Load a target for running it: insert its coordination, or say that it is missing."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache
from itertools import filterfalse
from pathlib import Path
from typing import TYPE_CHECKING

from bloomish.analysis.audit.required_guarantees import one_for_each_rule
from bloomish.analysis.compile_target_services import target_for_cluster, with_compiled_services
from bloomish.analysis.coordination.editing.steps import steps_of, with_steps
from bloomish.analysis.coordination.plan.mechanism_names import names_of
from bloomish.analysis.coordination.plan.plan_file import plan_file_of, read_saved_plan, saving_help
from bloomish.analysis.coordination.plan.rule_locations import RuleLocations
from bloomish.analysis.coordination.plan.saved_plan import (
    SavedPlan,
    Step,
    deployment_digest,
    steps_as_data,
)
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.plan_gaps import (
    BROKEN_GUARANTEE,
    NOT_PROVED,
    OPEN_NEED,
    QUESTION,
    is_missing_proof,
    is_question,
)
from bloomish.analysis.precomputed_plan import SPEC, shipped_plan
from bloomish.analysis.result_cache import cached_json, cached_plan, plan_cache_file, program_key
from bloomish.ir.errors import BloomishError, Message
from bloomish.notation.cluster import CompiledCluster
from bloomish.targets.program_loading import Target, load
from bloomish.targets.target_spec import TargetSpec

if TYPE_CHECKING:
    from bloomish.analysis.check_pipeline import Checkable
    from bloomish.analysis.check_result import Report
    from bloomish.analysis.coordinate import Coordinated
    from bloomish.analysis.coordination.plan.coordination_plan import InsertionRefusal, LogKind

Verdicts = Sequence[tuple[str, str, str, bool]]
"""Each verdict as (role, collection, verdict word, whether the verdict is `per node`)."""
NOT_APPLIED = "WARNING: the program is planned again, and keeps only the choices of "
"""Begins the warning about a saved plan whose steps cannot be taken."""
SPLIT_FAULT = "WARNING: the plan takes a message apart: "
"""Begins the warning about a stored plan in which rows take turns that need one tick."""
_last_planned: dict[int, Coordinated] = {}
"""The last plan that `load_target` has made, by the `id` of its rules, which it keeps alive."""


class CannotBeCoordinated(BloomishError):
    """No plan gives a program the coordination that it needs."""


def load_target(spec: TargetSpec, log: LogKind = "paxos", plain: Target | None = None) -> Target:
    """Load a target and insert the coordination that its spec asks for.

    A service is always compiled.  `log` selects the protocol for a log that several nodes keep.
    Raise BloomishError if rules still need coordination afterwards.  The caller may have loaded the
    `plain` target already.

    The coordinated program is cached, because every node of a cluster, every restart and every
    simulation loads the same program.
    """
    if spec == SPEC and log == "paxos" and (shipped := shipped_plan()):
        return replace(target_for_cluster(spec, shipped[0]), warnings=shipped[1])
    plain = plain or load(spec.text)
    if spec.coordinate and not any(compiled.program.service for compiled in plain.programs):
        return _with_coordination(plain, spec, log)
    return with_compiled_services(replace(plain, spec=spec))


def load_in_default_mode(spec: TargetSpec) -> Target:
    """Load a target for a new cluster, which is coordinated unless somebody asks for less."""
    plain = load(spec.text)
    return load_target(plain.with_default_mode(spec), plain=plain)


def _with_coordination(plain: Target, spec: TargetSpec, log: LogKind = "paxos") -> Target:
    saved = read_saved_plan(plain, spec) if log == "paxos" else None
    file = _cache_file(plain, spec, log, saved)

    def plan() -> tuple[CompiledCluster, tuple[str, ...]]:
        if saved is not None:
            return _apply_saved_plan(plain, spec, saved)
        found = coordinate_or_raise(plain, spec, log)
        _cached_verdicts_and_lines(file, lambda: found)
        deployed, warnings = deployment_and_warnings(found, spec)
        _last_planned.clear()
        _last_planned[id(deployed.deployment)] = found
        return deployed, warnings

    cluster, warnings = cached_plan(file, plain, plan)
    return replace(target_for_cluster(spec, cluster), warnings=warnings, uncoordinated=plain)


def _cache_file(plain: Target, spec: TargetSpec, log: LogKind, saved: SavedPlan | None) -> Path:
    return plan_cache_file(plain, spec, log, *([json.dumps(saved.as_data())] if saved else []))


def _apply_saved_plan(
    plain: Target, spec: TargetSpec, saved: SavedPlan
) -> tuple[CompiledCluster, tuple[str, ...]]:
    """Return a target with the coordination in its plan file, and the warnings about it."""
    # The analysis takes half a second to import, and most processes of nodes do not need it.
    from bloomish.analysis.check_pipeline import as_deployment
    from bloomish.analysis.coordination.plan_application import (
        OtherResult,
        OtherSource,
        apply_plan,
    )

    file = plan_file_of(spec)
    try:
        deployed = apply_plan(as_deployment(plain), saved)
    except OtherSource:
        raise BloomishError(
            f"{file} is outdated: {spec.text} has changed since", fix=saving_help(spec)
        ) from None
    except OtherResult as fault:
        found = _plan_like_saved(plain, spec, saved)
        deployed, warnings = deployment_and_warnings(found, spec)
        warnings += (*_stored_plan_warnings(plain, spec, found.steps),)
        why = f"{fault}. Another release has saved it, or it was edited"
        return deployed, (f"{NOT_APPLIED}{file}: {why}; {saving_help(spec)}", *warnings)
    advice = f". For a new cluster, {saving_help(spec)}"
    faults = _stored_plan_warnings(plain, spec, saved.steps)
    return deployed, (*saved.warnings, *(fault + advice for fault in faults))


def _stored_plan_warnings(plain: Target, spec: TargetSpec, steps: Sequence[Step]) -> list[str]:
    """Return a warning for each message that a stored plan takes apart."""
    from bloomish.analysis.check_pipeline import as_deployment
    from bloomish.analysis.coordination.plan_application import faults_of_split_messages

    messages = [] if spec.mechanism else faults_of_split_messages(as_deployment(plain), steps)
    return [SPLIT_FAULT + one for one in messages]


def split_faults(target: Target) -> list[str]:
    """Return which messages a target takes apart, because it keeps an earlier plan."""
    faults = (one for one in target.warnings if one.startswith(SPLIT_FAULT))
    return [one.removeprefix(SPLIT_FAULT) for one in faults]


def _plan_like_saved(plain: Target, spec: TargetSpec, saved: SavedPlan) -> Coordinated:
    """Plan a target again.  Prefer the rules of the saved plan, and else keep its choices."""
    from bloomish.analysis.check_pipeline import as_deployment

    with suppress(CannotBeCoordinated):
        found = coordinate_or_raise(plain, spec)
        again = plan_to_save(as_deployment(plain), found, spec)
        if (again.result, again.choices) == (saved.result, saved.choices):
            return found
    kept = saved.choices
    with suppress(LookupError, TypeError, ValueError):  # the steps may have been edited
        kept |= names_of(saved.steps)
    return coordinate_or_raise(plain, spec, kept=kept)


def has_applied_saved_plan(target: Target) -> bool:
    """Return whether `load_target` has taken the rules of a target from its plan file."""
    is_planned_again = any(warning.startswith(NOT_APPLIED) for warning in target.warnings)
    return not is_planned_again and read_saved_plan(target.as_written(), target.spec) is not None


def unaccepted_gaps(target: Target, gaps: Iterable[str]) -> tuple[str, ...]:
    """Return those gaps of a target that neither a plan file nor its author accepts."""
    gaps = tuple(gaps)
    if gaps and target.as_written().accepts_missing_proofs:
        gaps = tuple(filterfalse(is_missing_proof, gaps))
    if gaps and read_saved_plan(target.as_written(), target.spec):  # its choices are the answers
        gaps = () if has_applied_saved_plan(target) else tuple(filterfalse(is_question, gaps))
    return gaps


def require_no_gap(target: Target, needer: str, gaps: Iterable[str]) -> None:
    """Raise BloomishError if some gaps of a target's plan are not accepted."""
    if not (gaps := unaccepted_gaps(target, gaps)):
        return
    fix = f"`bloomish coordinate --plan {shlex.quote(target.spec.text)}` shows the whole plan"
    if any(map(is_missing_proof, gaps)):
        fix = 'test it with `sim`, and then write `Cluster(...).without_proof("the reason")`'
    raise BloomishError("\n".join((f"{needer} needs a complete plan", *gaps)), fix=fix)


def plan_to_save(source: CompiledCluster, found: Coordinated, spec: TargetSpec) -> SavedPlan:
    """Return the plan that has coordinated a deployment, as data."""
    return _saved_plan(source, *deployment_and_warnings(found, spec))


def plan_of_target(target: Target) -> SavedPlan:
    """Return the plan with which a target has been loaded, as data."""
    from bloomish.analysis.check_pipeline import as_deployment

    assert target.cluster is not None
    return _saved_plan(as_deployment(target.as_written()), target.cluster, target.warnings)


def _saved_plan(
    source: CompiledCluster, deployed: CompiledCluster, warnings: tuple[str, ...]
) -> SavedPlan:
    from bloomish.analysis.coordination.plan_application import choices_of

    before, after = (deployment_digest(one.deployment) for one in (source, deployed))
    steps = steps_of(deployed)
    return SavedPlan(before, steps, after, choices_of(source, steps), warnings)


def load_for_simulation(
    plain: Target, spec: TargetSpec, has_file: bool = True
) -> tuple[CompiledCluster, Verdicts, Sequence[tuple[str, str]]]:
    """Return the coordinated deployment that nodes run, with its verdicts and unwritten lines.

    A target that was not loaded from a file has no saved plan.
    """
    saved = read_saved_plan(plain, spec) if has_file else None
    file = _cache_file(plain, spec, "paxos", saved)

    @cache
    def find() -> Coordinated:
        return _plan_like_saved(plain, spec, saved) if saved else coordinate_or_raise(plain, spec)

    def plan() -> tuple[CompiledCluster, tuple[str, ...]]:
        return (
            _apply_saved_plan(plain, spec, saved)
            if saved
            else deployment_and_warnings(find(), spec)
        )

    return cached_plan(file, plain, plan)[0], *_cached_verdicts_and_lines(file, find)


def coordinate_and_share(plain: Target, spec: TargetSpec, nodes: int = 1) -> Coordinated:
    """Return a target with its coordination, and cache the plan for the commands that run it."""
    # The analysis takes half a second to import, and most processes of nodes do not need it.
    from bloomish.analysis.cached_reports import cached_report
    from bloomish.analysis.coordinate import coordinate

    found = cached_report(
        plain,
        f"{spec.mechanism} {nodes} {spec.shards}",
        lambda: coordinate(plain, spec.mechanism, nodes=nodes, shards=spec.shards),
    )
    if found.runs and nodes == 1 and not (file := plan_cache_file(plain, spec, "paxos")).exists():
        _cached_verdicts_and_lines(file, lambda: found)
        cached_plan(file, plain, lambda: deployment_and_warnings(found, spec))
    return found


def _cached_verdicts_and_lines(
    plan_file: Path, find_out: Callable[[], Coordinated]
) -> tuple[Verdicts, Sequence[tuple[str, str]]]:
    """Return what a simulation must know about a cached plan, beside its rules."""
    verdicts, lines = cached_json(
        f"verdicts and lines\n{plan_file.name}",
        lambda: (verdicts_of(found := find_out()), found.plan.unwritten_lines),
    )
    return verdicts, lines


def verdicts_of(found: Coordinated) -> Verdicts:
    """Return the verdicts of `check` on a coordinated program."""
    return [
        (
            verdict.role,
            verdict.collection.removeprefix(f"{verdict.role}."),
            verdict.word,
            verdict.own,
        )
        for verdict in found.after.verdicts
    ]


def take_planner_report(target: Target) -> Report | None:
    """Return the planner's report on a target, if `load_target` has just planned it, else None.

    The first start of a node would otherwise analyse the same rules again.
    """
    found = _last_planned.pop(id(target.cluster and target.cluster.deployment), None)
    return None if found is None else found.after


def load_with_stored_plan(spec: TargetSpec, kept: StoredPlan) -> Target | None:
    """Load a target with the choices of a running plan.  Return None if no plan has them."""
    plain = load(spec.text)

    def plan() -> tuple[CompiledCluster, tuple[str, ...]]:
        found = coordinate_or_raise(plain, spec, kept=kept)
        deployed, warnings = deployment_and_warnings(found, spec)
        return deployed, (*warnings, *_stored_plan_warnings(plain, spec, found.steps))

    try:
        cluster, warnings = cached_plan(
            plan_cache_file(plain, spec, "paxos", f"keeping {kept.as_data()}"),
            plain,
            plan,
        )
    except CannotBeCoordinated:
        return None
    return replace(target_for_cluster(spec, cluster), warnings=warnings, uncoordinated=plain)


def load_with_steps(
    plain: Target, spec: TargetSpec, steps: Sequence[Step], warnings: Sequence[str]
) -> Target | None:
    """Return a target after the steps of its plan, or None if they fail.  This never plans."""
    data = steps_as_data(steps)
    if plan_cache_file(plain, spec, "paxos").exists() and read_saved_plan(plain, spec) is None:
        cached = _with_coordination(plain, spec)  # its warnings name the present lines
        if cached.cluster is not None and steps_as_data(steps_of(cached.cluster)) == data:
            return cached

    def replay() -> tuple[CompiledCluster, tuple[str, ...]]:
        from bloomish.analysis.check_pipeline import as_deployment
        from bloomish.analysis.coordination.plan_application import replay_steps

        return replay_steps(as_deployment(plain), steps), ()

    try:
        file = plan_cache_file(plain, spec, "paxos", f"after {json.dumps(data)}")
        cluster, _ = cached_plan(file, plain, replay)
    except BloomishError:
        return None
    return replace(target_for_cluster(spec, cluster), warnings=(*warnings,), uncoordinated=plain)


def load_coordinated(
    program: Checkable, spec: TargetSpec, log: LogKind = "paxos", nodes: int = 1
) -> Target:
    """Insert coordination into a program, a cluster or a TARGET, as `spec` asks for it.

    `nodes` is the number of nodes of a program that belongs to no cluster.
    """
    program = load(program) if isinstance(program, str) else program
    cluster, warnings = deployment_and_warnings(
        coordinate_or_raise(program, spec, log, nodes), spec
    )
    return replace(target_for_cluster(spec, cluster), warnings=warnings)


def coordinate_or_raise(
    program: Checkable,
    spec: TargetSpec,
    log: LogKind = "paxos",
    nodes: int = 1,
    kept: StoredPlan | None = None,
) -> Coordinated:
    """Return a program with its coordination.  Raise CannotBeCoordinated if a race remains."""
    # The analysis takes half a second to import, and most processes of nodes do not need it.
    from bloomish.analysis.check_pipeline import as_deployment
    from bloomish.analysis.coordinate import coordinate_deployment, make_request

    request = replace(make_request(spec.mechanism, log, spec.shards), kept=kept or StoredPlan())
    found = coordinate_deployment(as_deployment(program, nodes), request)
    if not found.runs:
        raise cannot_coordinate_error(
            spec, refusals_text(found.plan.refusals, found.plan.rule_locations)
        )
    return found


def cannot_coordinate_error(spec: TargetSpec, why: str) -> CannotBeCoordinated:
    return CannotBeCoordinated(f"{spec.text} cannot be coordinated: {why}")


def deployment_and_warnings(
    found: Coordinated, spec: TargetSpec
) -> tuple[CompiledCluster, tuple[str, ...]]:
    """Return a coordinated deployment, and the warnings that `coordinate` would print."""
    plan = found.plan
    warnings = [
        f"WARNING: {role} has one log, not {spec.shards}: {why}"
        for role, why in unsharded_logs(found)
    ]
    broken = plan.broken_guarantees
    warnings += (f"WARNING: {BROKEN_GUARANTEE * (one in broken)}{one}" for one in plan.warnings)
    warnings += (f"WARNING: {OPEN_NEED}{need}" for need in one_for_each_rule(found.open_needs))
    warnings += (f"WARNING: {QUESTION}{question}" for question in plan.questions)
    if plan.not_proved:
        names = ", ".join(gap.collection for gap in found.not_proved)
        warnings.append(f"WARNING: {NOT_PROVED}{names}")
    return with_steps(found.deployed, found.steps), tuple(
        map(plan.rule_locations.rewrite, warnings)
    )


def unsharded_logs(found: Coordinated) -> Iterator[tuple[str, str]]:
    """Yield each role whose log cannot have the shards that were asked for, with the reason."""
    from bloomish.analysis.coordination.order.mechanism import Order  # late: slow to import

    for one in found.plan.insertions:
        if isinstance(one, Order) and one.whole:
            yield one.role, found.plan.rule_locations.rewrite(one.why_whole, one.roles)


def missing_coordination_warning(target: Target) -> str:
    """Return a warning if a target runs without the coordination that it needs, else "".

    The start of a cluster waits for this check.  So only collections with a point of order are
    judged, and the answer is remembered.  A coordinated target was judged when its plan was made.
    """
    if all(compiled.program.service for compiled in target.programs):
        return ""
    if target.spec.coordinate:
        help_ = f"  help: `bloomish coordinate --plan {shlex.quote(target.spec.text)}` says why"
        return "\n".join((*target.warnings, help_)) if target.warnings else ""
    if not (names := racy_collections(target)):
        return ""
    # `check` judges SQL as SQL, which knows no nodes and no races.
    verb = "coordinate --plan" if target.spec.text.endswith(".sql") else "check"
    return Message(
        f"WARNING: running without the coordination that these need: {', '.join(names)}",
        "add `--coordinate`, or `coordinate=True` in Python; "
        f"`bloomish {verb} {shlex.quote(target.spec.text)}` says why",
    )


def racy_collections(target: Target) -> list[str]:
    """Return the collections that have a race as written.  The answer is remembered."""

    def judge() -> list[str]:
        from bloomish.analysis.check_pipeline import load_for_analysis, make_judge

        return make_judge(load_for_analysis(target)).racy_collections()

    return [*cached_json(f"races\n{program_key(target)}", judge)]


def refusals_text(
    refusals: Sequence[InsertionRefusal], locations: RuleLocations | None = None
) -> str:
    """Return the refusals of a plan in one line."""
    texts = (refusal.describe(locations or RuleLocations()) for refusal in refusals)
    return "; ".join(texts) or "see `bloomish coordinate --plan`"
