"""The steps of a migration: copy the stores, drain them, convert their tables, and write them."""

import asyncio
import json
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory

from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.group.storage_program import hosted_version, require_replicable
from bloomish.runtime.node.plan_validation import load_validated_target, require_complete_plan
from bloomish.runtime.node.recovery.saved_rows import NOTE as DROPPED
from bloomish.runtime.node.replica.adopted_plan import node_version
from bloomish.runtime.node.replica.inserted_mechanisms import seal_wiring
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.node.replica.plan_record import PLAN, plan_note
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.replica.recorded_choices import choices_note
from bloomish.runtime.node.replica.stored_rules import own_rules
from bloomish.runtime.node.safety_checks.disk_handshake import NOTE
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup_files import suppress_marker_warning
from bloomish.runtime.operate.migration.differing_copies import equal_copies
from bloomish.runtime.operate.migration.drain import Drain
from bloomish.runtime.operate.migration.store_copies import NODE, copy_stores, folder_of
from bloomish.runtime.operate.migration.table_conversion import (
    DrainedNode,
    Rows,
    converted_tables,
    new_tables,
)
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.private_files import sync_folder
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import CHOICES, replace_store, saved_program
from bloomish.targets.roles_and_nodes import Roles, target_roles


@dataclass(frozen=True)
class Migration:
    """An order to give the stores in `data` the plan of a cluster file, in the new folder `to`."""

    file: ClusterFile
    data: Path
    to: Path
    chosen: Sequence[str]
    """The nodes whose rows count, if copies differ."""
    absent: Sequence[str]
    """The nodes that have no store."""
    timeout: float
    warn: Callable[[str], None]
    drops_messages: bool = True
    """Whether the owner has given up the messages that wait for the `absent` nodes."""

    def run(self, dry_run: bool = False) -> dict[Path, int]:
        """Migrate the cluster.  Return how many rows each new store has."""
        if (root := self._root).exists():
            raise BloomishError(f"{root} exists already", fix="name a new folder with `--to`")
        target = load_validated_target(load_target(self.file.spec))
        require_complete_plan(target, "a migration")
        declared = target_roles(target, tuple(self.file.nodes))
        written = target_roles(target.as_written(), tuple(self.file.nodes))
        self._require_possible(written)
        root.parent.mkdir(parents=True, exist_ok=True)
        try:
            with (
                TemporaryDirectory(prefix=f".{root.name}.", dir=root.parent) as scratch,
                suppress_marker_warning(),
            ):
                (old := Path(scratch, "old")).mkdir()
                (new := Path(scratch, "new")).mkdir(mode=0o700)
                drained = self._drained(declared, written, old)
                stores = self._new_stores(declared, drained)
                history = token_hex(8)
                for path, (version, rows) in stores.items():
                    dropped = drained[path.stem].dropped if path.stem in drained else ""
                    _write_store(new / path.relative_to(root), version, rows, history, dropped)
                if not dry_run:
                    sync_folder(new)
                    new.rename(root)
                    sync_folder(root.parent)
        except StoreError as fault:
            raise BloomishError(str(fault)) from fault
        return {path: sum(map(len, rows.values())) for path, (_, rows) in stores.items()}

    @property
    def _root(self) -> Path:
        """The folder with all new stores."""
        return next(one for one in (self.to, *self.to.parents) if NODE not in str(one))

    def _require_possible(self, written: Roles) -> None:
        if unknown := sorted({*self.chosen, *self.absent} - self.file.nodes.keys()):
            raise BloomishError(f"the cluster file has no node {', '.join(unknown)}")
        if both := sorted({*self.chosen} & {*self.absent}):
            raise BloomishError(f"{', '.join(both)} has no store, so its rows cannot be chosen")
        for role in written.roles:
            if role.program.service or log_prefixes(role.program):
                raise BloomishError(
                    f"the log of {role.name} is no part of a plan, so it cannot be migrated",
                    fix="change its rules with a rolling upgrade",
                )

    def _drained(self, declared: Roles, written: Roles, folder: Path) -> dict[str, DrainedNode]:
        """Drain copies of the stores in a folder, and return their rows."""
        copies = copy_stores(written, self.data, {*self.absent}, folder)
        stored = {name: _stored_version(self.file, declared, copy) for name, copy in copies.items()}
        keeps_seals = any(seal_wiring(role.program) for role in declared.roles)
        drain = Drain(self.file, folder, written, stored, keeps_seals, self.timeout)
        if lost := asyncio.run(drain.run()):
            lost -= asyncio.run(drain.run())  # any start derives these rows again
        for (name, table), count in lost.items():
            self.warn(
                f"{name} has put {pluralize(count, 'row')} into {table}, which is not durable, so "
                "the new store lacks them\n  help: to keep them, declare that table with "
                "`durable=True`, start the cluster with its old data, stop it, and migrate again"
            )
        found = {}
        for name, copy in copies.items():
            program = saved_program(copy)
            assert program is not None
            with closing(Store(copy, name, program, stored[name].values, TABLES)) as opened:
                tables = {table: [*rows] for table, rows in (opened.tables() or {}).items()}
                dropped = opened.notes().get(DROPPED, "")
            source = written.role_of_node(name).program
            found[name] = DrainedNode(name, source, program, tables, dropped)
        return found

    def _new_stores(
        self, declared: Roles, drained: Mapping[str, DrainedNode]
    ) -> dict[Path, tuple[Version, Rows]]:
        """Return the rules and rows of each new store.  A group begins with its node's store."""
        stores = {}
        given_up = {*self.absent} if self.drops_messages else set()
        for role in (role for role in declared.roles if role.nodes):
            require_replicable(role)
            version = node_version(declared, role.nodes[0])
            converted = {
                name: converted_tables(drained[name], version, given_up, self.warn)
                for name in role.nodes
                if name in drained
            }
            copies = equal_copies(version.program, converted, self.chosen)
            for name in role.nodes if role.durable else ():
                if name in converted or copies:
                    rows = (converted.get(name) or new_tables(version)) | copies
                    for process in role.groups.get(name, (name,)):
                        stores[folder_of(self.to, process) / f"{name}.sqlite"] = version, rows
        return stores


def _stored_version(file: ClusterFile, declared: Roles, store: Path) -> Version:
    """Return the rules in a store.  If it is too old to have them, return those of a start."""
    if (saved := saved_program(store)) is None:
        return load_node_program(file, store.stem, store.parent)[1]
    newest = hosted_version(declared, declared.role_of_node(store.stem))
    return own_rules(saved, store, newest)


def _write_store(path: Path, version: Version, rows: Rows, history: str, dropped: str) -> None:
    """Write a store that takes no rows from an old one, which would send them a second time."""
    notes = {NOTE: json.dumps({"history": history}), PLAN: plan_note(version)}
    notes[CHOICES] = json.dumps(choices_note(version))
    notes |= {DROPPED: dropped} if dropped else {}
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    replace_store(path, path.stem, version.program, version.values, TABLES, rows, 0, notes)
