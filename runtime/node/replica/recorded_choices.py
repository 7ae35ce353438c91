"""Records the choices of a node's plan in its store, and plans a target with recorded choices.

The stored rules show the logs, queues and commits.  A note has the choices that no rule shows, such
as the parts of transactions at other roles.  A backup has both, because it is a copy of a store.
A replicated node has the note in the store of each member, and also among its own rows.

A second note has the gaps of the plan, so that `check --against` can tell which ones are new.
"""

import json
import re
from contextlib import suppress
from dataclasses import replace
from math import inf
from pathlib import Path

from bloomish import ir
from bloomish.analysis.coordination.editing.steps import steps_of
from bloomish.analysis.coordination.plan.mechanism_names import has_other_paths, names_of
from bloomish.analysis.coordination.plan.saved_plan import steps_from_data
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    CannotBeCoordinated,
    load_target,
    load_with_stored_plan,
)
from bloomish.earlier_releases.store_choices import NUMBERED, has_numbered_paths, is_early
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import parse_stored_program
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.group.storage_program import program_of_node
from bloomish.runtime.node.replica.code_digests import short_hash
from bloomish.runtime.node.replica.inserted_mechanisms import (
    commit_texts,
    has_choices,
    packed_channels,
    stored_mechanisms,
    stored_paths,
)
from bloomish.runtime.node.replica.plan_record import PLAN
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.sqlite_database import PROGRAM, RELEASE
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import CHOICES, peek_note, saved_note
from bloomish.targets.program_loading import Target
from bloomish.targets.roles_and_nodes import target_roles
from bloomish.targets.target_spec import TargetSpec

GAPS = "gaps"
"""The name of the note that maps the name of a version to the gaps of its plan, if it has any."""


def record_choices(store: Store, running: Version, newest: Version) -> None:
    """Note the choices and gaps of the offered version, and keep those of the running one."""
    gaps: dict[str, object] = {newest.name: [*newest.gaps]} if newest.gaps else {}
    for note, entry in ((CHOICES, choices_note(newest)), (GAPS, gaps)):
        before = json.loads(store.notes().get(note, "{}"))
        is_outdated = note == GAPS and running.name == newest.name  # an `assume` line is no rule
        after = {name: one for name, one in before.items() if name == running.name}
        if (after := entry if is_outdated else after | entry) != before:
            store.set_note(note, json.dumps(after))


def recorded_gaps(path: Path) -> list[str] | None:
    """Return the gaps of the plan in a closed store, or None if its release has noted none."""
    if is_early(path):
        return None
    noted = json.loads(saved_note(path, GAPS) or "{}")
    return [*noted.get(short_hash(saved_note(path, PROGRAM)), ())]


def choices_note(version: Version, name: str = "") -> dict[str, object]:
    """Return the entry of a version in the note, if it needs one.  It may get another `name`."""
    choices = (version.kept | StoredPlan(parts=version.cluster_parts)).as_data()
    return {name or version.name: choices} if choices else {}


def recorded_program(path: Path) -> ir.Program | None:
    """Return the program in a backup or a closed store, if it can be read.

    Whoever opens the file next says what is wrong with it.
    """
    with suppress(StoreError, BloomishError, ValueError):
        program = parse_stored_program(text) if (text := peek_note(path, PROGRAM)) else None
        if isinstance(program, ir.Program):
            return program
    return None


def recorded_rules(path: Path) -> tuple[str, ir.Program | None]:
    """Return the node and the rules in a backup or a closed store, unless it is a service's."""
    if (program := recorded_program(path)) is None or program.service is not None:
        return "", None
    node, hosted = peek_note(path, "node"), program_of_node(program)
    return node if hosted is program else role_name(node), hosted


def recorded_choices(path: Path) -> StoredPlan:
    """Return the choices in a backup or a closed store, or none if it cannot be read."""
    node, program = recorded_rules(path)
    with suppress(StoreError, ValueError):
        if program is not None:
            noted = json.loads(peek_note(path, CHOICES) or "{}").get(
                short_hash(peek_note(path, PROGRAM))
            )
            return stored_mechanisms(program, node) | StoredPlan.from_data(noted or {})
    return StoredPlan()


def stored_names(path: Path) -> StoredPlan:
    """Return the choices with which a plan calls its mechanisms as a backup or a store does."""
    names = recorded_choices(path).names
    with suppress(StoreError, ValueError, LookupError):
        if record := json.loads(peek_note(path, PLAN) or "{}"):
            names = names_of(steps_from_data(record["steps"]))
            if not record["has_own_rules"]:
                return names
        elif peek_note(path, "format") and has_numbered_paths(peek_note(path, RELEASE)):
            return NUMBERED
    node, program = recorded_rules(path)
    own = stored_paths(program, node) if program else {}
    others = {key: one for key, one in names.paths.items() if one not in own.values()}
    return replace(names, paths=others | own)


def with_stored_names(fresh: Target, names: StoredPlan) -> Target:
    """Return the plan of a new cluster, or one in which each stored mechanism keeps its path."""
    if fresh.cluster is None or not (own := names_of(steps_of(fresh.cluster))).places:
        return fresh
    is_in_order = [*own.places] == sorted(own.places, key=lambda id: names.places.get(id, inf))
    if not has_other_paths(own, names) and (is_in_order or not _has_numbered_helpers(fresh)):
        return fresh
    named = load_with_stored_plan(fresh.spec, names)
    return fresh if named is None or _contents(named) == _contents(fresh) else named


def _has_numbered_helpers(target: Target) -> bool:
    collections = (one for compiled in target.programs for one in compiled.program.collections)
    return any(re.match(r"\w+\d\w*\.", one.name) for one in collections)


def _contents(target: Target) -> list[set[object]]:
    programs = (compiled.program for compiled in target.programs)
    return [{*program.collections, *program.rules} for program in programs]


def load_if_choices_differ(spec: TargetSpec, kept: StoredPlan) -> Target | None:
    """Load a target with some choices, if a new cluster would lack one of them.

    Return None if the plan of a new cluster will do, or if no plan has these choices.
    """
    if not spec.coordinate or kept == StoredPlan():
        return None
    with suppress(CannotBeCoordinated):  # the stored choices may have a plan all the same
        target = with_stored_names(new := load_target(spec), kept.names)
        fresh = {role.name: role.program for role in target_roles(target).roles}
        is_noted = kept.unvoted or kept.takes_first_windows or kept.has_eager_lookups
        is_split = any(
            (kept.commands - kept.whole) & packed_channels(one) for one in fresh.values()
        )
        is_plain = not (is_noted or is_split or kept.queue_paths)
        if spec.mechanism or (is_plain and has_choices(fresh, kept)):
            return None if target is new else target
        if not kept.logs:  # a commit may replace a queue
            kept = replace(
                kept, commands=kept.commands.difference(*map(commit_texts, fresh.values()))
            )
    return None if spec.mechanism or kept.has_only_names else load_with_stored_plan(spec, kept)
