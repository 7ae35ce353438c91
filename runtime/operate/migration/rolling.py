"""Lets a single stopped node take today's plan, if no table and no channel changes.

Its peers then notice nothing, and its log switches as in any upgrade.  So the store only has to
forget its source: the next start plans, with the stored names, and records the new steps.
"""

import json
from contextlib import closing
from pathlib import Path

from bloomish import ir
from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.plan_validation import load_validated_target, require_complete_plan
from bloomish.runtime.node.replica.adopted_plan import node_version
from bloomish.runtime.node.replica.inserted_mechanisms import (
    commit_paths,
    queue_paths,
    read_channels,
    seal_wiring,
    stored_mechanisms,
)
from bloomish.runtime.node.replica.plan_record import PLAN, recorded_plan
from bloomish.runtime.node.replica.recorded_choices import stored_names, with_stored_names
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.migration.store_copies import folder_of
from bloomish.runtime.store.errors import MIGRATE, StoreError, StoreInUse
from bloomish.runtime.store.export_import import stored_program_values
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import saved_program
from bloomish.runtime.store.window_compatibility import has_same_windows
from bloomish.targets.roles_and_nodes import target_roles


def migrate_in_place(file: ClusterFile, data: Path, name: str, dry_run: bool) -> Path:
    """Let the next start of a node take the plan of a new cluster.  Return its store."""
    store = folder_of(data, name) / f"{name}.sqlite"
    fresh = load_validated_target(load_target(file.spec))
    require_complete_plan(fresh, "a migration")
    try:
        record, saved = recorded_plan(store), saved_program(store)
        if record is None or saved is None:
            raise BloomishError(
                f"{store} has recorded no plan",
                fix=f"start {name} once with this data folder, or " + MIGRATE,
            )
        declared = target_roles(with_stored_names(fresh, stored_names(store)), tuple(file.nodes))
        newest = node_version(declared, declared.node_of_process(name))
        old, new = record.program, newest.program
        is_same = _outline(old) == _outline(new) and has_same_windows(old, new)
        if not is_same or record.parts != newest.cluster_parts:
            raise BloomishError(f"the new plan gives {name} other tables or channels", fix=MIGRATE)
        if not dry_run:
            with closing(Store(store, name, saved, stored_program_values(saved), TABLES)) as opened:
                note = json.loads(opened.notes()[PLAN])
                opened.set_note(PLAN, json.dumps(note | {"source": "", "has_own_rules": False}))
    except StoreInUse as fault:
        raise BloomishError(f"{name} is running", fix="stop that node first") from fault
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault
    return store


def _outline(program: ir.Program) -> object:
    """Return what the store and the peers of a node rely on."""
    channels = (one for one in program.collections if one.kind == "channel")
    return (
        {name: table.columns for name, table in durable_tables(program).items()},
        {(one.wire, one.columns, one.fifo, one.durable) for one in channels},
        {rule.head for rule in program.rules if rule.op == "<~"},
        read_channels(program),
        stored_mechanisms(program, ""),
        queue_paths(program),
        commit_paths(program),
        seal_wiring(program),
    )
