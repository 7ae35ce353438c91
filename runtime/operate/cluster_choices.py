"""Finds the choices of a cluster's plan in its running nodes, in a backup, or in an export.

A cluster may keep coordination that a new one would not get.  Its backups and exports then need
that plan, too.
"""

import asyncio
import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import reduce
from operator import or_
from pathlib import Path

from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.errors import BloomishError
from bloomish.ir.pipe_collection_names import PIPES
from bloomish.readers.text_decoding import file_lines
from bloomish.runtime.client.client import RequestFailed
from bloomish.runtime.earlier_releases.store_choices import has_one_plan
from bloomish.runtime.input.record_splitting import json_records
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.recorded_choices import (
    load_if_choices_differ,
    recorded_choices,
)
from bloomish.runtime.node.safety_checks.plan_handshake import NodeChoices
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup import has_one_log
from bloomish.runtime.operate.backup_files import SQLITE, is_archive
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.cluster.status_polling import STATUS_TIMEOUT, as_operator
from bloomish.runtime.store.upgrade import CHOICES
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import Roles, target_roles

_LINE_START = '{"table": "'


def roles_with_choices(file: ClusterFile, kept: StoredPlan) -> Roles:
    """Return the roles of a cluster that keeps these choices."""
    target = load_if_choices_differ(file.spec, kept) or load_target(file.spec)
    return target_roles(target, tuple(file.nodes))


def roles_with_one_log(file: ClusterFile, kept: StoredPlan) -> Roles:
    """Return `roles_with_choices` if these have one log, and else the roles of a new cluster."""
    declared = roles_with_choices(file, kept)
    return declared if has_one_log(declared) else roles_with_choices(file, StoredPlan())


async def running_choices(file: ClusterFile) -> StoredPlan:
    """Return the choices that the running nodes keep, unlike a new cluster."""

    async def ask(name: str) -> StoredPlan:
        with suppress(RequestFailed, TimeoutError, OSError):
            async with (
                asyncio.timeout(node_timeout(STATUS_TIMEOUT)),
                as_operator(name, cluster=file.directory, tls=file.tls, wait=False) as node,
            ):
                told = node.plan_choices and NodeChoices.from_data(name, node.plan_choices)
                if told:
                    return told.plan if told.is_kept else told.plan.about_components
        return StoredPlan()

    names = file.nodes if _has_inserted_plan(file) else ()
    return reduce(or_, await asyncio.gather(*map(ask, names)), StoredPlan())


def backup_choices(backup: Path, file: ClusterFile) -> StoredPlan:
    """Return the choices in the backup of one log, in a store, or in an export."""
    if not _has_inserted_plan(file) or is_archive(backup):
        return StoredPlan()
    with backup.open("rb") as content:
        is_store = content.read(len(SQLITE)) == SQLITE
    if is_store:
        return recorded_choices(backup) | StoredPlan(is_one_plan=has_one_plan(backup))
    exported = export_choices(file_lines(backup), file)
    return exported | StoredPlan(is_one_plan=exported != StoredPlan() and not exported.is_joined)


def add_choices(lines: Iterable[str], store: Path) -> Iterator[str]:
    """Yield the lines of an export.  The first line of each embedded program gets the choices.

    So the choices leave an export together with the lines of the inserted tables.  Joined plans
    also mark the tables of durable channels, because their rows may name an inserted module.
    """
    recorded = recorded_choices(store)
    choices = recorded.as_data()
    marked = {table.name for table in TABLES if recorded.is_joined}
    done = {PIPES}
    for line in lines:
        path, dot, _ = line.removeprefix(_LINE_START).partition('"')[0].partition(".")
        if choices and (dot or path in marked) and path not in done:
            done.add(path)
            line = json.dumps({**json.loads(line), CHOICES: choices}, ensure_ascii=False)
        yield line


def export_choices(lines: Iterable[str], file: ClusterFile) -> StoredPlan:
    """Return the choices that the lines of an export's inserted tables have."""
    programs = load(file.spec.text).programs
    own = {table.name for compiled in programs for table in compiled.program.collections}
    for number, value, _ in json_records(enumerate(lines, 1)):
        for entry in value if isinstance(value, list) else [value]:
            if isinstance(entry, dict) and CHOICES in entry and str(entry.get("table")) not in own:
                try:
                    return StoredPlan.from_data(entry[CHOICES])
                except ValueError as fault:
                    raise BloomishError(
                        f"line {number}: {fault}",
                        fix=f'leave "{CHOICES}" as it was exported, or remove that key',
                    ) from None
    return StoredPlan()


def _has_inserted_plan(file: ClusterFile) -> bool:
    if not file.spec.coordinate or file.spec.mechanism:
        return False
    return not any(compiled.program.service for compiled in load(file.spec.text).programs)
