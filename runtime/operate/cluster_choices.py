"""Finds the choices of a cluster's plan in its running nodes, in a backup, or in an export.

A cluster may keep coordination that a new one would not get.  Its backups and exports then need
that plan, too.
"""

import asyncio
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import reduce
from operator import or_
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from zipfile import BadZipFile, ZipFile

from bloomish import ir
from bloomish.analysis.coordination.editing.steps import steps_of
from bloomish.analysis.coordination.plan.mechanism_names import names_of
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import CannotBeCoordinated, load_target
from bloomish.analysis.precomputed_plan import SPEC
from bloomish.earlier_releases.export_plans import (
    JOINED,
    earlier_plans,
    has_several_components,
    is_planned_alone,
    with_split_messages,
)
from bloomish.earlier_releases.kept_calls import (
    add_kept_calls,
    with_exported_calls,
    with_kept_calls,
)
from bloomish.earlier_releases.store_choices import NUMBERED
from bloomish.ir.errors import BloomishError
from bloomish.ir.pipe_collection_names import PIPES
from bloomish.readers.text_decoding import file_lines
from bloomish.runtime.client.client import RequestFailed
from bloomish.runtime.input.record_splitting import json_records
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.adopted_plan import node_version
from bloomish.runtime.node.replica.cluster_mode import mode_of_stores, with_mode
from bloomish.runtime.node.replica.inserted_mechanisms import dropped_coordination
from bloomish.runtime.node.replica.node_plan import load_node_program, replay
from bloomish.runtime.node.replica.plan_record import PLAN, PlanRecord, recorded_plan
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.replica.recorded_choices import (
    load_if_choices_differ,
    recorded_choices,
    recorded_program,
    recorded_rules,
    stored_names,
)
from bloomish.runtime.node.safety_checks.plan_handshake import NodeChoices
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup import has_one_log
from bloomish.runtime.operate.backup_files import MODE, NODES, SQLITE, is_archive
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.cluster.status_polling import STATUS_TIMEOUT, as_operator
from bloomish.runtime.store.upgrade import CHOICES, peek_note, saved_program
from bloomish.targets.program_loading import Target, load
from bloomish.targets.roles_and_nodes import Roles, target_roles
from bloomish.targets.target_spec import TargetSpec

_LINE_START = '{"table": "'


def roles_with_choices(file: ClusterFile, kept: StoredPlan) -> Roles:
    """Return the roles of a cluster that keeps these choices."""
    target = load_if_choices_differ(file.spec, kept) or load_target(file.spec)
    return target_roles(target, tuple(file.nodes))


def roles_with_one_log(file: ClusterFile, kept: StoredPlan) -> Roles:
    """Return `roles_with_choices` if these have one log, and else the roles of a new cluster."""
    declared = roles_with_choices(file, kept)
    return declared if has_one_log(declared) else roles_with_choices(file, StoredPlan())


async def _told_choices(file: ClusterFile) -> list[NodeChoices | None]:
    """Return the choices of each node that answers: None if it runs as written."""
    answers: list[NodeChoices | None] = []

    async def ask(name: str) -> None:
        with suppress(RequestFailed, TimeoutError, OSError):
            async with (
                asyncio.timeout(node_timeout(STATUS_TIMEOUT)),
                as_operator(name, cluster=file.directory, tls=file.tls, wait=False) as node,
            ):
                told = node.plan_choices
                answers.append(NodeChoices.from_data(name, told) if told else None)

    await asyncio.gather(*map(ask, file.nodes))
    return answers


async def as_it_runs(file: ClusterFile) -> tuple[ClusterFile, StoredPlan]:
    """Return a file with the mode in which its nodes run, and the choices of their plan."""
    new = with_mode(file, plain=(plain := load(file.spec.text)))
    answers = await _told_choices(file) if _is_planned(new, plain) else []
    if new.has_default_mode and answers and not any(answers):
        return file, StoredPlan()
    return new, reduce(or_, (told.plan for told in answers if told), StoredPlan())


async def running_choices(file: ClusterFile) -> StoredPlan:
    """Return the choices of a running plan.  Raise BloomishError unless each role tells its own."""
    answers = [told for told in await _told_choices(file) if told]
    if silent := {*map(role_name, file.nodes)} - {told.role for told in answers}:
        raise BloomishError(
            f"no node of {', '.join(sorted(silent))} has told its plan",
            fix="name the file of a coordinated cluster in which a node of each role runs",
        )
    return reduce(or_, (told.plan for told in answers))


def with_mode_of_backup(file: ClusterFile, backup: Path) -> ClusterFile:
    """Return a file with the mode of the nodes that have written a backup or a store."""
    if not (new := with_mode(file)).has_default_mode:
        return new
    found = mode_of_backup(new.spec, backup)
    return file if found and not found.coordinate else new


def with_calls_of_backup(file: ClusterFile, backup: Path) -> ClusterFile:
    """Return a file whose service keeps the free calls of a backup, a store or an export."""
    if _is_store(backup) or is_archive(backup):
        return replace(file, spec=with_kept_calls(file.spec, recorded_program(backup)))
    spec = with_exported_calls(file.spec, load(file.spec.text), file_lines(backup))
    return replace(file, spec=spec)


def mode_of_backup(spec: TargetSpec, backup: Path) -> TargetSpec | None:
    """Return a spec with the mode of a backup, a store or an export, as far as that tells it."""
    with suppress(BloomishError, OSError):  # whoever opens the file next says what is wrong with it
        if _is_store(backup):
            return _mode_of_store(spec, backup)
        if is_archive(backup):
            return _mode_of_archive(spec, backup)
        first = (value for _, value, _ in json_records(enumerate(file_lines(backup), 1)))
        if isinstance(entry := next(first, None), dict) and PLAN in entry:
            with suppress(ValueError):
                return PlanRecord.from_data(entry[PLAN]).mode(spec)
    return None


def _is_store(backup: Path) -> bool:
    with backup.open("rb") as content:
        return content.read(len(SQLITE)) == SQLITE


def _mode_of_store(spec: TargetSpec, store: Path, noted: bool | None = None) -> TargetSpec | None:
    """Return a spec with the mode of a store.  `noted` is what its archive says, if anything."""
    if (is_coordinated := mode_of_stores([store]) if noted is None else noted) is None:
        return None
    with suppress(ValueError):
        return PlanRecord.from_data(json.loads(peek_note(store, PLAN))).mode(spec)
    return replace(spec, coordinate=True) if is_coordinated else TargetSpec(spec.text)


def _mode_of_archive(spec: TargetSpec, backup: Path) -> TargetSpec | None:
    """Return a spec with the mode of an archive, as its smallest store shows it."""
    with suppress(BadZipFile, EOFError, ValueError), ZipFile(backup) as archive:
        about = json.loads(archive.read(NODES)) if NODES in archive.namelist() else {}
        stores = (one for one in archive.infolist() if one.filename.endswith(".sqlite"))
        with TemporaryDirectory() as folder:
            smallest = min(stores, key=lambda one: one.file_size)
            return _mode_of_store(spec, Path(archive.extract(smallest, folder)), about.get(MODE))
    return None


def backup_roles(backup: Path, file: ClusterFile) -> Roles:
    """Return roles that have the tables in the backup of one log, in a store, or in an export."""
    if not _is_planned(file) or is_archive(backup):
        return roles_with_choices(file, StoredPlan())
    if not _is_store(backup):
        return Export.read(file_lines(backup), file).roles(file)
    node, saved = recorded_rules(backup)
    kept = recorded_choices(backup) | stored_names(backup)
    if saved is None or node not in file.nodes or file.spec.mechanism:
        return roles_with_choices(file, kept)

    def fits(declared: Roles) -> bool:
        program = declared.role_of_node(node).program
        return not dropped_coordination(saved, program)

    return _fitting_roles(file, kept, fits)


def _fitting_roles(
    file: ClusterFile, kept: StoredPlan, fits: Callable[[Roles], bool], is_early: bool = False
) -> Roles:
    """Return the roles with some choices, unless only those of an earlier planner fit.

    With `is_early`, prefer one plan for all components.
    """
    earlier = (target_roles(one, tuple(file.nodes)) for one in earlier_plans(file.spec, kept))
    if is_early and (first := next(earlier, None)) and fits(first):
        return first
    with suppress(CannotBeCoordinated):
        if fits(declared := roles_with_choices(file, kept)):
            return declared
    return next(filter(fits, earlier), None) or roles_with_choices(file, kept)


def add_choices(lines: Iterable[str], store: Path) -> Iterator[str]:
    """Yield the lines of an export.  The first line of each embedded program gets the plan.

    The tables of durable channels count among these, because their rows may name an inserted
    module.  A recorded plan also goes into the very first line, because the peers rely on it.
    """
    plan: dict[str, object] = {}
    if (record := recorded_plan(store)) and (record.steps or record.has_own_rules):
        plan[PLAN] = record.as_data()
    has_steps = record and not record.has_own_rules
    names = StoredPlan(paths={} if has_steps else stored_names(store).paths)
    if (choices := (recorded_choices(store) | names).as_data()) or plan:
        plan[CHOICES] = choices | {JOINED: True} if is_planned_alone(store) else choices
    marked = {table.name for table in TABLES}
    done = {PIPES}
    for number, line in enumerate(add_kept_calls(lines, saved_program(store))):
        path, dot, _ = line.removeprefix(_LINE_START).partition('"')[0].partition(".")
        is_inserted = (dot or path in marked) and path not in done
        if plan and (is_inserted or (PLAN in plan and number == 0)):
            done.add(path)
            line = json.dumps(json.loads(line) | plan, ensure_ascii=False)
        yield line


@dataclass
class Export:
    """What the lines of an export tell about its plan."""

    tables: set[str] = field(default_factory=set)
    """The tables with rows that the source does not declare."""
    choices: StoredPlan = field(default_factory=StoredPlan)
    record: PlanRecord | None = None
    is_planned_alone: bool = False
    """Whether it says that each component has a plan of its own."""

    @classmethod
    def read(cls, lines: Iterable[str], file: ClusterFile) -> Export:
        programs = load(file.spec.text).programs
        own = {table.name for compiled in programs for table in compiled.program.collections}
        found = cls()
        for number, value, _ in json_records(enumerate(lines, 1)):
            for entry in value if isinstance(value, list) else [value]:
                if isinstance(entry, dict):
                    table = str(entry.get("table"))
                    if table not in own or PLAN in entry:
                        found._take_plan(entry, number)
                    if table not in own and not table.startswith(f"{PIPES}."):
                        found.tables.add(table)
        return found

    def _take_plan(self, entry: Mapping[str, Any], number: int) -> None:
        try:
            if CHOICES in entry:
                self.choices = StoredPlan.from_data(entry[CHOICES])
                self.is_planned_alone = JOINED in entry[CHOICES]
            if PLAN in entry:
                self.record = PlanRecord.from_data(entry[PLAN])
        except ValueError as fault:
            raise BloomishError(
                f"line {number}: {fault}",
                fix=f'leave "{CHOICES}" and "{PLAN}" as they were exported, or remove these keys',
            ) from None

    def fits(self, *programs: ir.Program) -> bool:
        """Return whether some programs have all inserted modules of which the export has rows."""
        known = (one.name for program in programs for one in program.collections)
        modules = {name.partition(".")[0] for name in self.tables if "." in name}
        return modules <= {name.partition(".")[0] for name in known}

    def roles(self, file: ClusterFile) -> Roles:
        """Return the roles of a plan with the exported choices and tables."""
        if not (self.tables and _is_planned(file)):
            return roles_with_choices(file, StoredPlan())
        steps = self.record.steps if self.record and not self.record.has_own_rules else ()
        kept = self.choices | (names_of(steps) if steps else NUMBERED)
        if file.spec.mechanism:
            return roles_with_choices(file, kept)
        is_early = self.record.has_own_rules if self.record else not self.is_planned_alone
        is_early &= file.spec != SPEC  # that plan comes with the package
        if is_early and not kept.whole:
            kept = with_split_messages(kept, file.spec)

        def fits(declared: Roles) -> bool:
            return self.fits(*(role.program for role in declared.roles))

        return _fitting_roles(file, kept, fits, is_early and has_several_components(file.spec))


def version_for_import(file: ClusterFile, store: Path, lines: Iterable[str]) -> Version:
    """Return the program that takes the lines of an export.

    A store that exists goes on with its plan, as its peers do.  A new one gets the exported plan.
    """
    node = store.stem
    file = with_mode(file, mode_of_stores([store]), plain := load(file.spec.text))
    if not _is_planned(file, plain):
        spec = with_kept_calls(file.spec, saved := saved_program(store))
        spec = spec if saved else with_exported_calls(spec, plain, lines)
        return _alone(load_node_program(replace(file, spec=spec), node)[1])
    export = Export.read(lines, file)
    if saved_program(store):
        with suppress(BloomishError):  # the import may be what makes the store fit
            running = _alone(load_node_program(file, node, store.parent)[1])
            if export.fits(running.program):
                return running
    if export.record and export.record.is_for(plain, file.spec):
        return _alone(replay(export.record, plain, file, node)[1])
    version = node_version(declared := export.roles(file), node)
    if not (export.tables and (cluster := declared.target.cluster)):
        return version
    # Without a record, the first start finds out whether the store keeps a plan.
    return replace(version, planned=None, kept=names_of(steps_of(cluster)))


def _alone(version: Version) -> Version:
    """Return the version of a node itself.  The first store of a group is that of a single node."""
    return version.hosted or version


def _is_planned(file: ClusterFile, plain: Target | None = None) -> bool:
    """Return whether the planner coordinates a cluster.  A service has a compiler instead."""
    if not file.spec.coordinate:
        return False
    return not any(one.program.service for one in (plain or load(file.spec.text)).programs)
