"""The record of a plan in a store: its mode, its steps, and the digest of its source.

While the mode and the digest stay the same, a start takes these steps again, and never plans.  So
a later planner may decide otherwise, and a stored cluster does not notice.  It still gets later
rules of the protocols, because a step embeds them by their names.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.analysis.coordination.editing.steps import steps_of
from bloomish.analysis.coordination.plan.saved_plan import (
    Step,
    deployment_digest,
    steps_as_data,
    steps_from_data,
)
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import load_with_steps
from bloomish.analysis.precomputed_plan import SPEC
from bloomish.ir.json import parse_stored_program
from bloomish.runtime.node.group.storage_program import program_of_node
from bloomish.runtime.node.replica.code_digests import code_digest, short_hash
from bloomish.runtime.node.replica.program_versions import OURS, Version
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import OFFERED, refuse_newer_release, saved_note
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

PLAN = "plan"
"""The name of the note."""


@dataclass(frozen=True)
class PlanRecord:
    """The plan with which a coordinated node was last started."""

    mechanism: str
    shards: int
    source: str
    """The `source_digest` of what was planned."""
    steps: tuple[Step, ...]
    warnings: tuple[str, ...]
    has_own_rules: bool
    """Whether no steps give the node's rules.  `steps` then only tell what the other roles do."""
    kept: StoredPlan
    parts: frozenset[str]
    remark: str
    seals: str
    rules: str
    """The text of the version that the record is about.  Outside its store, that may be ""."""

    @classmethod
    def from_data(cls, data: Any) -> PlanRecord:
        """Return what `as_data` has written.  Raise ValueError for anything else."""
        try:
            return cls(
                data["mechanism"],
                data["shards"],
                data["source"],
                steps_from_data(data["steps"]),
                tuple(data["warnings"]),
                data["has_own_rules"],
                StoredPlan.from_data(data["choices"]),
                frozenset(data["parts"]),
                data["remark"],
                data["seals"],
                data["rules"],
            )
        except (LookupError, TypeError) as fault:
            raise ValueError(f"the record of the plan is damaged ({fault!r})") from None

    def as_data(self) -> dict[str, Any]:
        """Return the record as JSON data.  It has the rules only if no steps give them."""
        return {
            "mechanism": self.mechanism,
            "shards": self.shards,
            "source": self.source,
            "steps": steps_as_data(self.steps),
            "warnings": self.warnings,
            "has_own_rules": self.has_own_rules,
            "choices": self.kept.as_data(),
            "parts": sorted(self.parts),
            "remark": self.remark,
            "seals": self.seals,
            "rules": self.rules if self.has_own_rules else "",
        }

    @property
    def digests(self) -> tuple[str, str]:
        """The digest of the source, and a hash of the steps that give the node's rules."""
        steps = [] if self.has_own_rules else steps_as_data(self.steps)
        return self.source, short_hash(json.dumps([steps, self.has_own_rules]))

    def mode(self, spec: TargetSpec) -> TargetSpec:
        """Return a spec with the options of this plan."""
        return TargetSpec(spec.text, True, self.mechanism, self.shards)

    def is_for(self, plain: Target, spec: TargetSpec) -> bool:
        """Return whether this is the plan of a source with these options."""
        return self.mode(spec) == spec and self.source == source_digest(plain)

    @property
    def program(self) -> ir.Program:
        """The rules that the node got from this plan."""
        return program_of_node(parse_stored_program(self.rules))

    def applied_to(self, version: Version) -> Version:
        """Return a version with all that was known about it when it was planned."""
        return replace(
            version, kept=self.kept, cluster_parts=self.parts, remark=self.remark, seals=self.seals
        )


def source_digest(plain: Target) -> str:
    """Return a hash of the rules, the functions and the `assume` lines of a target."""
    alone = tuple(ir.Role("", compiled.program, 1) for compiled in plain.programs)
    deployment = plain.cluster.deployment if plain.cluster else ir.Deployment("", alone)
    return short_hash(" ".join((deployment_digest(deployment), *_function_digests(plain))))


def _function_digests(plain: Target) -> Iterator[str]:
    for compiled in plain.programs:
        for function in compiled.program.functions:
            if not function.path.startswith(OURS):
                yield code_digest(compiled.externals.functions[function.name])


def record_of(version: Version) -> PlanRecord | None:
    """Return the record of a version's plan, or None if it has no steps to record."""
    planned = version.planned
    if planned is None or planned.cluster is None or planned.spec == SPEC:
        return None
    return PlanRecord(
        planned.spec.mechanism,
        planned.spec.shards,
        source_digest(planned.as_written()),
        steps_of(planned.cluster),
        planned.warnings,
        version.has_own_rules,
        version.kept,
        version.cluster_parts,
        version.remark,
        version.seals,
        version.text if version.has_own_rules else "",
    )


def plan_note(version: Version) -> str:
    """Return the note in which a store records the plan of a version."""
    record = record_of(version)
    return json.dumps(record.as_data() | {"version": version.name, "rules": ""}) if record else ""


def record_plan(store: Store, newest: Version) -> None:
    """Note the plan of the version with which a node is started."""
    if newest.planned is None and newest.has_own_rules:  # a later release may take its steps again
        return
    if (text := plan_note(newest)) != store.notes().get(PLAN, ""):
        store.set_note(PLAN, text)


def recorded_plan(path: Path) -> PlanRecord | None:
    """Return the record in a closed store, unless it is about rules that the store lacks."""
    if not (text := saved_note(path, PLAN)):
        return None
    refuse_newer_release(path)
    running = saved_note(path, PROGRAM)
    versions = json.loads(saved_note(path, OFFERED) or "{}") | {short_hash(running): running}
    with suppress(ValueError, LookupError):  # the node is then treated as one without a record
        record = json.loads(text)
        return PlanRecord.from_data(record | {"rules": versions[record["version"]]})
    return None


def recorded_target(plain: Target, spec: TargetSpec, data: Path) -> Target | None:
    """Return a target with the plan that a store in a folder has recorded for it, if any."""
    with suppress(StoreError):  # the node says what is wrong with its store
        for path in sorted(data.glob("*.sqlite")) if spec.coordinate else ():
            if record := recorded_plan(path):
                if not record.is_for(plain, spec):
                    return None
                return load_with_steps(plain, spec, record.steps, record.warnings)
    return None
