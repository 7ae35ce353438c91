"""Finds the plan that has the tables of an export.  An export does not hold its rules.

An export of release 0.9.0 or earlier has no choices, so the names of its tables must tell.  A store
that exists does what its peers do.  A new one does what the exported node did, unless the export
has only the user's tables.
"""

from collections.abc import Set
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    CannotBeCoordinated,
    load_target,
    load_with_stored_plan,
)
from bloomish.ir.pipe_collection_names import PIPES
from bloomish.ir.whole_channels import whole_channels
from bloomish.runtime.earlier_releases.store_choices import has_one_plan, may_split
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.upgrade import saved_note
from bloomish.targets.program_loading import Target, load
from bloomish.targets.roles_and_nodes import target_roles


def choices_for_import(
    exported: StoredPlan, names: Set[str], tables: Set[str], file: ClusterFile, store: Path
) -> StoredPlan:
    """Return the choices with which a store takes an export.

    The export mentions the tables `names`, and has rows of the `tables`.
    """
    programs = load(file.spec.text).programs
    own = {one.name for compiled in programs for one in compiled.program.collections}
    if saved_note(store, PROGRAM):
        splits, is_one_plan = may_split(store), has_one_plan(store)
    else:
        splits = bool(tables - own and not exported.whole) and _packs_messages(file, store.stem)
        inserted = (table for table in names - own if not table.startswith(f"{PIPES}."))
        is_one_plan = any(inserted) and not exported.is_joined
    choices = replace(exported | StoredPlan(splits_messages=splits), is_one_plan=is_one_plan)
    today = replace(choices, seals_reads=False)
    if choices != today and _table_names(file, choices) <= _table_names(file, today):
        return today
    return choices


def _packs_messages(file: ClusterFile, node: str) -> bool:
    with suppress(CannotBeCoordinated):
        role = target_roles(load_target(file.spec), tuple(file.nodes)).role_of_node(node)
        return bool(whole_channels(role.program, only_inferred=True))
    return False


def _table_names(file: ClusterFile, kept: StoredPlan) -> set[tuple[str, str]]:
    target: Target | None = load_with_stored_plan(file.spec, kept)
    roles = target_roles(target, tuple(file.nodes)).roles if target else ()
    return {(role.name, table) for role in roles for table in durable_tables(role.program)}
