"""Says what an upgrade would do, before any replica has the new version.

The old version comes from its source, from a backup or from a running cluster.  A backup and a
cluster have rows, so the migration is tried on a copy of these rows.
"""

import asyncio
import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, nullcontext, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from zipfile import BadZipFile, ZipFile

from bloomish import ir
from bloomish.analysis.coordination.editing.steps import steps_of
from bloomish.analysis.coordination.plan.mechanism_names import names_of
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    load_target,
    load_with_stored_plan,
    unaccepted_gaps,
)
from bloomish.analysis.plan_gaps import added_gaps, plan_gaps
from bloomish.earlier_releases.kept_calls import with_kept_calls
from bloomish.ir.errors import BloomishError, Message, pluralize
from bloomish.ir.migrations import all_migration_names, new_migrations, retired_migration_names
from bloomish.ir.operation_signatures import unrecognised_retries
from bloomish.ir.python_references import Externals
from bloomish.ir.rollback_hidden_data import hidden_parts
from bloomish.ir.service_structure import DUE, SERVING, part_name, source_services
from bloomish.ir.version_diff import (
    changed_calls,
    changed_classes,
    changed_tables,
    client_incompatibilities,
)
from bloomish.runtime.client.client import RequestFailed
from bloomish.runtime.client.store_download import fetch_store
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.group.standalone_store import is_member_store, write_standalone_store
from bloomish.runtime.node.pipes.pipe_rules import add_pipe_rules
from bloomish.runtime.node.replica.cluster_mode import with_mode
from bloomish.runtime.node.replica.inserted_mechanisms import (
    dropped_coordination,
    moved_commands,
    packed_channels,
    queue_scopes,
    single_row_channels,
    stored_mechanisms,
    transaction_parts,
)
from bloomish.runtime.node.replica.program_versions import (
    OURS,
    Version,
    edited_functions,
    find_by_digest,
    program_version,
)
from bloomish.runtime.node.replica.recorded_choices import (
    load_if_choices_differ,
    recorded_choices,
    recorded_gaps,
    stored_names,
)
from bloomish.runtime.node.replica.stored_function_source import has_stored_code
from bloomish.runtime.node.replica.stored_plan import (
    keeps_coordination,
    was_derived_from,
    with_stored_queues,
)
from bloomish.runtime.node.replica.view_rehearsal import (
    Rehearsal,
    affected_views,
    called_functions,
    evaluate_views,
)
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup import ANSWER
from bloomish.runtime.operate.backup_files import (
    NODES,
    SQLITE,
    ZIP,
    copy_store,
    suppress_marker_warning,
)
from bloomish.runtime.operate.cluster.command_client import as_client
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.cluster_choices import as_it_runs, with_mode_of_backup
from bloomish.runtime.operate.mechanism_changes import MOVE, mechanism_changes
from bloomish.runtime.operate.migrated_task_keys import rekeyed_tasks
from bloomish.runtime.operate.restart_order import NewChannel, new_channels, restart_order
from bloomish.runtime.store.errors import StoreError, StoreInUse
from bloomish.runtime.store.migration_history import misreading_reasons, missing_migrations
from bloomish.runtime.store.migrations import Tables, run_migrations
from bloomish.runtime.store.rollback_checks import is_rollback, rollback_obstacles
from bloomish.runtime.store.schema_compatibility import UpgradeRefused, reasons_without_help
from bloomish.runtime.store.sqlite_database import RELEASE
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import (
    check_upgrade,
    data_loss_problems,
    release_numbers,
    saved_note,
    saved_program,
    upgrade_tables,
)
from bloomish.targets.module_loading import is_module_of, modules_beside
from bloomish.targets.program_loading import Target, load
from bloomish.targets.python_reference_lookup import find_external
from bloomish.targets.roles_and_nodes import target_roles
from bloomish.targets.target_spec import TargetSpec
from bloomish.version import __version__

OWN = (f"{SERVING}.", *(table.name for table in TABLES))
"""The name prefixes of bloomish's own tables."""
ACCEPTABLE = ("clients", "tasks", "violations")
"""The kinds of findings that do not rule out an upgrade, if they are accepted."""


@dataclass
class UpgradePreview:
    """What an upgrade would do.  For a partitioned service, this covers all groups."""

    tables: list[str] = field(default_factory=list)
    calls: list[str] = field(default_factory=list)
    classes: list[str] = field(default_factory=list)
    mechanisms: list[str] = field(default_factory=list)
    """The inserted mechanisms that only one version has, each with how a cluster gets that."""
    can_roll: bool = True
    """Whether the nodes can restart one after the other, as far as mechanisms and channels go."""
    new_channels: list[str] = field(default_factory=list)
    """The channels that only the new version of a role reads."""
    restart_order: list[str] = field(default_factory=list)
    """The roles of these channels, receivers first.  It is empty if no such order exists."""
    migrations: list[str] = field(default_factory=list)
    missing_migrations: list[str] = field(default_factory=list)
    """The migrations that the rows have been through, and that the new version lacks."""
    refused: list[str] = field(default_factory=list)
    functions: list[str] = field(default_factory=list)
    """The lattices that were edited, and the functions whose old code the replicas would lack."""
    edited_functions: list[str] = field(default_factory=list)
    """The functions that have other code under the same name."""
    clients: list[str] = field(default_factory=list)
    """Why old clients would break."""
    tasks: list[str] = field(default_factory=list)
    """The tasks whose due work would get another key, now or at the switch."""
    gaps: list[str] = field(default_factory=list)
    """The open needs, broken guarantees, questions and missing proofs that the old plan lacks."""
    accepted: list[str] = field(default_factory=list)
    """Findings that the user has accepted."""
    notes: list[str] = field(default_factory=list)
    rows: Counter[str] = field(default_factory=Counter)
    """For each table that changes: its number of rows after the upgrade."""
    violations: Counter[str] = field(default_factory=Counter)
    is_rollback: bool = False
    """Whether the new version has run before, and a rollback to it is allowed."""
    hidden: list[str] = field(default_factory=list)
    """The tables and columns that are hidden after the upgrade."""
    closed_way_back: list[str] = field(default_factory=list)
    """Why the old version could not run again afterwards."""
    has_tried: bool = False
    """Whether there were rows to try the upgrade on."""

    @property
    def is_safe(self) -> bool:
        """Whether the upgrade would succeed, and harm nobody."""
        harm = (
            self.refused,
            self.missing_migrations,
            self.functions,
            self.clients,
            self.tasks,
            self.violations,
            self.gaps,
        )
        return not any(harm)

    def finding_names(self) -> list[str]:
        """Return the names of the findings that can be accepted, such as `clients:pay`."""
        names = (
            f"{kind}:{_finding_subject(line)}"
            for kind in ACCEPTABLE
            for line in getattr(self, kind)
        )
        return [*dict.fromkeys(names)]

    def accept_finding(self, finding: str) -> None:
        """Accept a finding, so that it no longer makes the upgrade unsafe.  It need not exist."""
        kind, _, subject = finding.partition(":")
        if kind not in ACCEPTABLE or not subject:
            raise BloomishError(
                f"--accept {finding}: this is not the name of a finding",
                fix=f"write one of {', '.join(ACCEPTABLE)}, a colon and a name: `clients:pay`",
            )
        lines = getattr(self, kind)
        for line in [line for line in lines if _finding_subject(line) == subject]:
            self.accepted.append(f"{kind}: {line}")
            if isinstance(lines, Counter):
                del lines[line]
            else:
                lines.remove(line)


def _finding_subject(line: str) -> str:
    return line.removeprefix("the answer of ").partition(" ")[0]


def preview_upgrade(target: TargetSpec, old: str) -> UpgradePreview:
    """Compare a target with an old source, a backup or the cluster in a cluster file."""
    found = UpgradePreview()
    path = Path(old)
    if target.coordinate is None:
        target = _in_coming_mode(target, path)
    new = _versions_of(coming := load_target(target))
    sources = {role: version.program for role, version in new.items()}
    if target.coordinate and not any(program.service for program in sources.values()):
        sources = {role.name: role.program for role in target_roles(load(target.text)).roles}
    channels: list[NewChannel] = []
    with TemporaryDirectory() as folder, suppress_marker_warning():
        stores = _copy_stores(path, Path(folder))
        if stores is None:
            source = Path(old.rpartition(":")[0] or old)
            with modules_beside(source) if source.is_file() else nullcontext():
                earlier = _versions_of(planned := load_target(replace(target, text=old)))
            noted = names_of(steps_of(planned.cluster) if planned.cluster else ())
            noted |= StoredPlan(parts=transaction_parts(one.program for one in earlier.values()))
            for role, version in earlier.items():
                old_program = version.program
                successor = _successor_version(role, new, old)
                successor = _compare_mechanisms(
                    found, target, role, old_program, successor, noted, sources
                )
                channels += new_channels(role, old_program, sources)
                _compare_programs(found, old_program, successor, None)
                _extend_unique(found.gaps, added_gaps(version.gaps or (), successor.gaps or ()))
        for copy in stores or ():
            store = write_standalone_store(copy, Path(folder)) if is_member_store(copy) else copy
            program = saved_program(store)
            if program is None:
                raise BloomishError(f"{old} is damaged, or too old to name its program")
            node = saved_note(store, "node")
            if (keeping := with_kept_calls(target, program)) != target:
                new = _versions_of(load_target(keeping))
            version = _successor_version(role_name(node), new, old)
            noted = recorded_choices(store) | stored_names(copy)
            version = _compare_mechanisms(
                found, target, role_name(node), program, version, noted, sources
            )
            channels += new_channels(role_name(node), program, sources)
            _compare_gaps(
                found, recorded_gaps(copy), program, version, sources.get(role_name(node))
            )
            values = version.values.with_lattices(program.lattices)
            release = saved_note(copy, RELEASE)
            try:
                with closing(Store(store, node, program, values, TABLES)) as opened:
                    tables = {} if opened.is_new else opened.lazy_rows()
                    if _compare_programs(found, program, version, tables, release):
                        _try_upgrade(found, program, version, opened.tables() or {})
            except StoreError as fault:
                raise BloomishError(str(fault).replace(str(store), old)) from fault
    found.gaps = [*unaccepted_gaps(coming, found.gaps)]
    _extend_unique(found.new_channels, map(str, channels))
    order = restart_order(channels)
    found.restart_order = order or []
    found.can_roll &= order is not None
    return found


def _in_coming_mode(target: TargetSpec, old: Path) -> TargetSpec:
    """Return a spec with the mode of a running cluster or a backup, or else of a new cluster."""
    if old.suffix == ".toml" and old.is_file():
        file = ClusterFile.read(old)
        file = replace(file, spec=replace(file.spec, text=target.text))
        return asyncio.run(as_it_runs(file))[0].spec
    file = ClusterFile(target, {})
    return (with_mode(file) if old.suffix == ".py" else with_mode_of_backup(file, old)).spec


def _versions_of(target: Target) -> dict[str, Version]:
    declared = target_roles(target)
    gaps = plan_gaps(target.warnings)
    return {
        role.name: replace(
            program_version(add_pipe_rules(role.program, declared), role.externals), gaps=gaps
        )
        for role in declared.roles
    }


def _successor_version(role: str, new: Mapping[str, Version], old: str) -> Version:
    if role not in new and len(new) > 1:
        raise BloomishError(
            f"{old} has the role {role}, and the new version has {', '.join(new)}",
            fix="keep the names of roles, and the number of groups",
        )
    return new.get(role) or next(iter(new.values()))


def _copy_stores(path: Path, folder: Path) -> list[Path] | None:
    """Return copies of the stores of a backup or a cluster; None if `path` is source code."""
    if not path.is_file():
        return None
    if path.suffix == ".toml":
        return asyncio.run(_fetch_role_stores(ClusterFile.read(path), folder))
    with path.open("rb") as content:
        start = content.read(len(SQLITE))
    if start.startswith(ZIP):
        try:
            with ZipFile(path) as archive:
                return [
                    Path(archive.extract(name, folder))
                    for name in archive.namelist()
                    if name != NODES
                ]
        except (BadZipFile, EOFError) as fault:
            raise BloomishError(f"{path} is damaged: {fault}") from fault
    try:
        return [copy_store(path, folder)] if start == SQLITE else None
    except StoreInUse as fault:
        raise BloomishError(
            f"a running node uses {path}", fix="name its cluster file, or a backup, instead"
        ) from fault


async def _fetch_role_stores(file: ClusterFile, folder: Path) -> list[Path]:
    """Copy the store of one node of each role: a follower if possible."""
    copies = []
    opened = partial(as_client, cluster=file.directory, tls=file.tls, wait=False)
    for role in dict.fromkeys(map(role_name, file.nodes)):
        statuses = {}
        for name in file.nodes:
            if role_name(name) != role:
                continue
            with suppress(RequestFailed, TimeoutError):
                async with asyncio.timeout(node_timeout(ANSWER)), opened(name) as node:
                    statuses[name] = await node.status()
        ready = [name for name, status in statuses.items() if not status["why_not_ready"]]
        if not ready:
            raise BloomishError(f"no node of {role} is ready", fix="see `bloomish status`")
        name = min(
            ready, key=lambda candidate: any(log["leads"] for log in statuses[candidate]["logs"])
        )
        if statuses[name]["store_bytes"]:
            copies.append(folder / f"{name}.sqlite")
            async with opened(name) as node:
                await fetch_store(node, copies[-1])
    return copies


def _extend_unique(lines: list[str], more: Iterable[str]) -> None:
    lines[:] = dict.fromkeys((*lines, *more))


def _compare_mechanisms(
    found: UpgradePreview,
    spec: TargetSpec,
    role: str,
    old: ir.Program,
    new: Version,
    noted: StoredPlan,
    sources: Mapping[str, ir.Program],
) -> Version:
    """Record how the plan changes.  Return the version that a node with an `old` store runs.

    `sources` has the new rules of each role, without coordination.
    """
    if not spec.coordinate or new.program.service is not None:
        return new
    stored = new
    source = sources.get(role, new.program)
    choices = stored_mechanisms(old, f"{role}-0") | replace(noted, queue_paths={})
    choices |= StoredPlan(commands=packed_channels(new.program) & single_row_channels(old))
    target = load_if_choices_differ(spec, choices)
    planned = _versions_of(target).get(role, new) if target else new
    choices = with_stored_queues(choices, old, planned.program, role)
    drops = bool(dropped_coordination(old, new.program)) and not spec.mechanism
    if drops and target is None or choices.queue_paths and not spec.mechanism:
        target = load_with_stored_plan(spec, choices)
    kept = _versions_of(target).get(role, new) if target else None
    if kept and keeps_coordination(choices, old, kept.program, source):
        stored = kept
    elif drops and was_derived_from(old, source):
        stored = replace(new, program=old)
        note = f"{role} goes on with the rules in its store, because no new plan fits that store"
        _extend_unique(found.notes, [note])
    if moved := moved_commands(old, stored.program):
        problem = f"the new rules give {', '.join(sorted(moved))} to another queue or commit"
        _extend_unique(found.refused, [Message(problem, MOVE)])
    changes = [*mechanism_changes(role, old, new.program, stored.program)]
    _extend_unique(found.mechanisms, map(str, changes))
    found.can_roll &= all(change.can_roll for change in changes)
    return stored


def _compare_gaps(
    found: UpgradePreview,
    noted: list[str] | None,
    old: ir.Program,
    new: Version,
    source: ir.Program | None,
) -> None:
    """Record the gaps that a store has not `noted`.  A store of an early release notes none."""
    gaps = [*added_gaps(noted or (), new.gaps or ())]
    if noted is None and source is not None and was_derived_from(old, source):
        _extend_unique(found.notes, (f"the old plan may have this gap, too: {gap}" for gap in gaps))
    else:
        _extend_unique(found.gaps, gaps)


def _compare_programs(
    found: UpgradePreview,
    old: ir.Program,
    version: Version,
    tables: Tables | None,
    release: str = __version__,
) -> bool:
    """Record what comparing the two programs shows.  Return whether a node would start.

    `release` is the release of bloomish that runs the `old` program.
    """
    new = version.program
    is_source = tables is None
    goes_back = is_rollback(old, new, tables or {})
    found.is_rollback |= goes_back
    _extend_unique(found.closed_way_back, () if goes_back else _rollback_obstacles(old, new))
    _extend_unique(found.tables, changed_tables(old, new))
    _extend_unique(found.calls, changed_calls(old, new))
    _extend_unique(found.classes, changed_classes(old, new))
    _extend_unique(found.migrations, (migration.name for migration in new_migrations(old, new)))
    _extend_unique(found.clients, client_incompatibilities(old, new))
    edited = edited_functions(old, version)
    _extend_unique(found.edited_functions, edited)
    traced = edited_functions(old, version, is_sure=True)
    _extend_unique(found.tasks, rekeyed_tasks(old, new, traced))
    for name in (name for name in edited if name not in traced):
        note = (
            f"{name} may run any code of its modules, so each edit of them counts as one of {name}"
        )
        _extend_unique(found.notes, [note])
    _extend_unique(
        found.notes, (one for one in rekeyed_tasks(old, new, edited) if one not in found.tasks)
    )
    _extend_unique(found.functions, _lost_functions(old, version, is_source, release))
    if is_source:  # Without rows, assume that callers have given idempotency keys.
        _extend_unique(found.refused, unrecognised_retries(old, new))
        _extend_unique(found.missing_migrations, missing_migrations(old, new, {}))
        for name in sorted(retired_migration_names(new) - all_migration_names(old)):
            note = f"a node refuses this version unless its rows have been through `{name}`"
            _extend_unique(found.notes, [note])
    try:
        check_upgrade(_without_replaced_queues(old, new), new, Path(), tables)
    except UpgradeRefused as refusal:
        _extend_unique(found.refused, refusal.problems)
        if is_source and not any(rollback_obstacles(new, old)):
            note = "if this version has run before, it is a rollback; only the rows can tell that"
            _extend_unique(found.notes, [note])
        return False
    return True


def _without_replaced_queues(old: ir.Program, new: ir.Program) -> ir.Program:
    """Return a program without the rules of the queues that the new one lacks.

    A node drops such a queue if it is empty.  The change of mechanisms says that it must be.
    """
    gone = queue_scopes(old) - queue_scopes(new)
    rules = (rule for rule in old.rules if rule.head.partition(".")[0] not in gone)
    return replace(old, rules=tuple(rules)) if gone else old


def _rollback_obstacles(old: ir.Program, new: ir.Program) -> Iterable[str]:
    """Return the reasons why a rollback from `new` to `old` would be refused."""
    if source_services(old, new):
        return rollback_obstacles(old, new)
    try:
        check_upgrade(new, old, Path())
    except UpgradeRefused as refusal:
        return reasons_without_help(refusal.problems)
    return ()


def _lost_functions(old: ir.Program, new: Version, is_source: bool, release: str) -> Iterator[str]:
    """Yield the functions and lattices that the old version could not use beside the new files."""
    present = [*new.externals.functions.values(), *new.externals.lattices.values()]
    # The old source is loaded, too.  So if no new rule calls a function, look it up by name in the
    # new source.
    files = {
        collection.span.file for collection in new.program.collections if "." not in collection.name
    }
    modules = [
        name
        for name, module in sys.modules.items()
        if any(is_module_of(file, module) for file in files)
    ]
    declared: list[ir.FunctionDecl | ir.LatticeDecl] = [*old.functions, *old.lattices]
    for declaration in declared:
        if not declaration.digest or declaration.path.startswith(OURS):
            continue
        is_stored = has_stored_code(declaration, bool(old.service), release_numbers(release))
        if is_stored and isinstance(declaration, ir.FunctionDecl):
            continue
        module, _, name = declaration.path.partition(":")
        is_shared = not is_source or not is_module_of(old.span.file, sys.modules.get(module))
        candidates = list(present)
        for home in [*modules, *[module] * is_shared]:
            with suppress(AttributeError, ImportError):
                candidates.append(find_external(replace(declaration, path=f"{home}:{name}")))
        is_gone = len(candidates) == len(present)  # a stored lattice may be gone, but not edited
        if not (
            is_stored and is_gone or find_by_digest(declaration, declaration.digest, candidates)
        ):
            yield name


def _try_upgrade(
    found: UpgradePreview, old: ir.Program, new: Version, tables: Mapping[str, list[Row]]
) -> None:
    """Upgrade the rows of one store in memory."""
    found.has_tried = True
    _extend_unique(found.missing_migrations, missing_migrations(old, new.program, tables))
    _extend_unique(found.refused, misreading_reasons(old, new.program, tables))
    _extend_unique(found.refused, data_loss_problems(old, new.program, tables))
    try:
        between, moved = run_migrations(old, new.program, tables, new.externals)
        rows = upgrade_tables(between, new.program, moved, new.values, Path())
        after = {
            name: list(table_rows) for name, table_rows in rows.items() if not name.startswith(OWN)
        }
        rehearsal = Rehearsal(old, _unedited_externals(old, new), new)
        if problem := rehearsal.problem(tables, after, sum(map(len, after.values()))):
            fix = "correct the rule, the function or the rows. The upgrade would be called off"
            _extend_unique(found.refused, [Message(problem, fix)])
            return
        violations = _count_violations(old, new, after)
        _extend_unique(found.tasks, _tasks_with_changed_rows(old, new, tables, after))
    except UpgradeRefused as refusal:
        _extend_unique(found.refused, refusal.problems)
    except TickFailed as failure:
        fix = "correct the rule or the rows. No node refuses this, but calls would fail"
        _extend_unique(found.refused, [Message(f"a rule fails on the rows: {failure}", fix)])
    else:
        changed = (name for name in after if rows[name] is not tables.get(name))
        _extend_unique(found.hidden, map(str, hidden_parts(rows).values()))
        found.rows.update({name: len(after[name]) for name in changed})
        found.violations.update({name: count for name, count in violations.items() if count})


def _count_violations(
    old: ir.Program, new: Version, tables: Mapping[str, list[Row]]
) -> dict[str, int]:
    """Count the violations of each invariant that the upgrade may affect."""
    if (services := source_services(old, new.program)) is None:
        return {}
    names = affected_views(old, new, services, services[1].invariants)
    evaluator = evaluate_views(services[1], names, new.externals, tables)
    return {name: evaluator.count(name) for name in names}


def _unedited_externals(old: ir.Program, new: Version) -> Externals:
    """Return the functions that are the same in both versions."""
    edited = edited_functions(old, new)
    same = {name: one for name, one in new.externals.functions.items() if name not in edited}
    return Externals(same, new.externals.lattices)


def _tasks_with_changed_rows(
    old: ir.Program, new: Version, before: Mapping[str, list[Row]], after: Mapping[str, list[Row]]
) -> Iterator[str]:
    """Yield the tasks whose due rows would change.  The key of a task's work depends on its row."""
    if (services := source_services(old, new.program)) is None:
        return
    for name, task in services[0].operations.items():
        if task.function and name in services[1].operations:
            due = part_name(name, DUE)
            if not called_functions(services[0], due) <= new.externals.functions.keys():
                yield f"{name} may get other keys, because a function of its `due` rules is gone"
                continue
            earlier, later = (
                {*map(repr, evaluate_views(service, [due], new.externals, tables).contents(due))}
                for service, tables in zip(services, (before, after), strict=True)
            )
            if count := min(len(earlier - later), len(later - earlier)):
                yield (
                    f"{name} has {pluralize(count, 'due row')} that would change, and get a new key"
                )
