"""Chooses the version of the program that a replica of a log runs.

All replicas must apply a command with the same rules, so they change to a new version at the same
slot: see `programs/log/versions.py`.  Until then, a replica that is started with a new version goes
on with the old one.  Its store holds the old program, but not its Python functions.  If the new
version has edited or removed one of these, the replica loads the old code with
`stored_function_source.py`.  A lattice may not be edited, because stored values may not fit it.
"""

import json
import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from functools import cache, cached_property, partial
from pathlib import Path
from typing import Any, cast

from bloomish import ir
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.earlier_releases.format_2_replies import with_plain_replies
from bloomish.earlier_releases.token_digests import OUR_FUNCTIONS, matches_legacy_digest
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import parse_stored_program, serialize_program
from bloomish.ir.memoization import once_per_key
from bloomish.ir.python_references import Externals
from bloomish.lattices.values import Values
from bloomish.programs.log.interface import CONFIGURATION, NEW_DISK, Configuration
from bloomish.programs.log.restoring import has_state
from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from bloomish.runtime.node.replica.code_digests import (
    PREFIX,
    code_digest,
    known_digests,
    short_hash,
)
from bloomish.runtime.node.replica.log_discovery import log_prefixes, membership_inputs
from bloomish.runtime.node.replica.project_modules import modules_of_file
from bloomish.runtime.node.replica.stored_function_source import archive_path, store_code
from bloomish.runtime.node.replica.stored_modules import StoredModules
from bloomish.runtime.node.replica.untraced_code import modules_digest, untraced_modules
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.errors import store_error
from bloomish.runtime.store.lazy_table_loading import convert_from_memory
from bloomish.runtime.store.migrations import Tables, migrate_at_switch, run_migrations
from bloomish.runtime.store.schema_compatibility import UpgradeRefused, durable_tables
from bloomish.runtime.store.sqlite_database import NEXT, PROGRAM, RELEASE
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import (
    OFFERED,
    Migrate,
    check_migration_history,
    check_no_rows_lost,
    check_restore,
    check_upgrade,
    finish_rewrite,
    is_format_2,
    open_store,
    replace_store,
    saved_note,
    saved_program,
    table_converter,
    upgrade_tables,
)
from bloomish.targets.program_loading import Target
from bloomish.targets.python_reference_lookup import find_external
from bloomish.targets.roles_and_nodes import Roles
from bloomish.version import __version__

log = logging.getLogger("bloomish.store")
Declared = ir.FunctionDecl | ir.LatticeDecl
FUNCTIONS = "functions"
"""The name of a note in the store with the digests of bloomish's own functions.  A function that
moves to another module is found by its digest.
"""
OURS = "bloomish."
"""The prefix of bloomish's own functions.  Their results never change, so a new release does not
make a new version of them."""
UNTRACED = "+"
"""In the digest of a function, this precedes the digest of its `untraced_modules`, if any."""
EARLY_SEALS, NEW_SEALS = "early", "new"
"""Seals with a known fault, and those that a planner gives.  They do not work together."""


class ChangedFunction(BloomishError):
    """A version lacks a Python function of the rules that the log runs."""


@dataclass(frozen=True)
class Version:
    """A program with its Python functions."""

    program: ir.Program
    externals: Externals
    remark: str = ""
    """How a new cluster would differ, if the node keeps a plan for the sake of its store."""
    kept: StoredPlan = field(default_factory=StoredPlan)
    """The choices with which that plan was made."""
    cluster_parts: frozenset[str] = frozenset()
    """The parts of transactions at all roles.  The rules of a participant name only its own."""
    gaps: tuple[str, ...] | None = None
    """What the plan leaves open at all roles, if that is known: see `analysis/plan_gaps.py`."""
    hosted: Version | None = None
    """For the storage program of a group: the version of the node that its members run."""
    planned: Target | None = field(default=None, compare=False, repr=False)
    """The coordinated target whose steps the store records: see `plan_record.py`."""
    has_own_rules: bool = False
    """Whether the program is that of the store, because no plan gives it."""
    seals: str = NEW_SEALS
    """What the node tells its peers about its seals, if it has any.  "" fits all others."""
    is_edit: bool = field(default=False, compare=False)
    """Whether the store had the record of another source at this start."""
    is_rehearsed: bool = field(default=False, compare=False)
    """Whether the plan comes from a node that has tried it: see `planned_edits.py`."""

    @cached_property
    def text(self) -> str:
        """The program as its store keeps it."""
        return serialize_program(self.program)

    @cached_property
    def name(self) -> str:
        """A name that depends on everything that decides what a command does."""
        return short_hash(self.text)

    @cached_property
    def values(self) -> Values:
        """The `Values` that check and convert values of this program's types."""
        return Values(self.program.lattices, self.externals.lattices)

    def switched(self, old: ir.Program, tables: Tables) -> tuple[ir.Program, Tables]:
        """Return the tables of a replica after the migrations with which this version begins."""
        return migrate_at_switch(old, self.program, self.name, tables, self.externals)

    def restored(self, old: ir.Program, tables: Tables) -> tuple[ir.Program, Tables]:
        """Return the tables of a backup after the migrations that they lack."""
        check_restore(old, self.program, tables)
        return run_migrations(old, self.program, tables, self.externals, is_backup=True)


def program_version(program: ir.Program, externals: Externals) -> Version:
    """Return a program as a version.

    For a replica of a log, the version includes the digests of its functions, and leaves out the
    parts of the program that do not matter to the log.
    """
    if not membership_inputs(program, NEW_DISK):
        return Version(program, externals)
    untraced = _untraced_modules(program, externals)
    functions = tuple(
        replace(
            function,
            digest=_code_digest(function.path, externals.functions[function.name])
            + (
                UNTRACED + modules_digest(modules)
                if (modules := untraced.get(function.name))
                else ""
            ),
        )
        for function in program.functions
    )
    lattices = tuple(
        replace(lattice, digest=_code_digest(lattice.path, externals.lattices[lattice.name]))
        for lattice in program.lattices
    )

    def bare() -> ir.Program:
        return replace(
            program,
            functions=functions,
            lattices=lattices,
            collections=tuple(replace(collection, doc="") for collection in program.collections),
            doc="",
            classes=(),
            modules=(),
        )

    # Cached: the nodes of one process get the same object, and therefore share its plan.
    return Version(once_per_key(program, ("version", functions, lattices), bare), externals)


def planned_version(declared: Roles, node: str) -> Version:
    """Return the version that a target gives to one node."""
    role, target = declared.role_of_node(node), declared.target
    is_planned = target.spec.coordinate and role.program.service is None
    version = program_version(role.program, role.externals)
    return replace(version, planned=target) if is_planned else version


def _untraced_modules(program: ir.Program, externals: Externals) -> dict[str, set[str]]:
    """Return the `untraced_modules` of each function of the user."""
    names = [function.name for function in program.functions if not function.path.startswith(OURS)]
    own = modules_of_file(program.span.file) if names else []
    return {name: untraced_modules(externals.functions[name], own) for name in names}


def open_version(
    path: Path, address: str, newest: Version, demanded: str = ""
) -> tuple[Version, Store]:
    """Open the store of a node.  Return the version that the node runs, and the store.

    A replica runs the version that wrote its store until its log has `demanded` another one.  The
    store also keeps all versions that the replica has offered since then.
    """
    if is_format_2(path) and membership_inputs(newest.program, NEW_DISK):
        first = with_plain_replies(newest.program)
        if first != newest.program and not saved_note(path, PROGRAM):
            open_store(path, address, first, newest.values, TABLES).close()
    text = saved_note(path, PROGRAM)
    offered = json.loads(saved_note(path, OFFERED) or "{}")
    ours = json.loads(saved_note(path, FUNCTIONS) or "{}")
    saved = saved_program(path) if text != newest.text or offered else None
    if saved is None or not membership_inputs(saved, NEW_DISK):
        store = open_store(path, address, newest.program, newest.values, TABLES)
        if not ours and membership_inputs(newest.program, NEW_DISK):
            store.set_note(FUNCTIONS, json.dumps(_builtin_digests(newest)))
        _store_code(store, newest, [newest.name])
        return newest, store
    if unfinished := saved_note(path, NEXT):
        demanded = short_hash(unfinished)
    runs = demanded or short_hash(text)
    offered[short_hash(text)] = text
    if demanded:
        offered = {runs: offered[runs]}
    version = newest
    if runs != newest.name:
        running = parse_stored_program(offered[runs])
        if is_format_2(path):  # once the store is opened, its own release cannot read it
            check_upgrade(running, newest.program, path)
        version = _running_version(path, runs, running, newest)
    stamps = {} if demanded else {name: saved_note(path, name) for name in (PROGRAM, RELEASE)}
    opening = (path, address, version.program, version.values, TABLES, version.switched)
    if unfinished:
        finish_rewrite(*opening)
    store = open_store(*opening)
    if version is not newest and not store.last_commit:
        # The replica has never begun.  With the version of its first start, it could found no log.
        with closing(store):
            notes = store.notes()
        replace_store(path, address, newest.program, newest.values, TABLES, None, 0, notes)
        store = Store(path, address, newest.program, newest.values, TABLES)
        version = newest
        offered = {}
    try:
        # A replica that has offered a version may still be started with another one, until the log
        # demands the offered version.
        if version is not newest:
            check_upgrade(version.program, newest.program, path, store.lazy_rows())
            check_migration_history(version.program, newest.program, store)
        # Check only at the first offer.  At a later start, the log may have decided the switch
        # already.
        if newest.name not in offered:
            check_no_rows_lost(version.program, newest.program, store)
    except UpgradeRefused, BloomishError:
        if not _is_fresh_replica(version.program, newest.program, store):
            with closing(store):
                # Restore the notes, so that the old release can open the store.
                for name, stamp in stamps.items():
                    store.set_note(name, stamp)
            raise
        store = _reset_blank_store(store, address, version, newest)
        version = newest
        offered = {}
    store.set_note(FUNCTIONS, json.dumps(ours | _builtin_digests(newest)))
    store.set_note(OFFERED, json.dumps({**offered, newest.name: newest.text}))
    _store_code(store, newest, [*offered, newest.name])
    return version, store


def _store_code(store: Store, newest: Version, needed: Sequence[str]) -> None:
    untraced = set[str]().union(*_untraced_modules(newest.program, newest.externals).values())
    try:
        store_code(store.path, newest.name, newest.program, untraced, needed)
    except OSError as fault:
        store.close()
        raise store_error(store.path, fault) from fault


def _running_version(path: Path, name: str, program: ir.Program, newest: Version) -> Version:
    """Return a stored program with its functions, if need be from their stored source."""
    try:
        return saved_version(path, program, newest)
    except BloomishError as lost:
        if edited := [one.path for one in program.lattices if _is_changed_in_place(one, newest)]:
            raise ChangedFunction(
                f"the tables have values of the old version of the lattice {', '.join(edited)}",
                fix="put back the old lattice, and give the new one another name. Remove the old "
                "one after all replicas have switched to the new rules",
            ) from None
        declared: list[Declared] = [*program.functions, *program.lattices]
        try:
            with StoredModules(path, name).in_use():
                for declaration in declared:
                    if not declaration.path.startswith(OURS):
                        find_external(declaration)  # `saved_version` would hide why an import fails
                return saved_version(path, program, newest, is_exact=False)
        except (Exception, SystemExit) as fault:  # the user's code may raise anything
            if archive_path(path, name).exists():
                log.warning("%s: the stored code of the running version fails: %r", path, fault)
        with suppress(BloomishError):  # perhaps only code that the functions do not use was edited
            version = saved_version(path, program, newest, is_exact=False)
            log.warning("%s: until the switch, the old rules call the installed functions", path)
            return version
        raise lost from None


def _is_changed_in_place(declared: ir.LatticeDecl, newest: Version) -> bool:
    """Return whether a lattice of the user has different code under the same name."""
    try:
        find_external(declared)
    except AttributeError, ImportError:
        return False
    present = [*newest.externals.lattices.values()]
    return _find_unchanged_function(declared, declared.digest, present) is None


def _is_fresh_replica(old: ir.Program, new: ir.Program, store: Store) -> bool:
    """Return whether this is a new replica of a service, which has never had the state."""
    logs = log_prefixes(old)
    tables = cast("Any", store.lazy_rows())
    is_service = bool(old.service and new.service) and logs == log_prefixes(new)
    return is_service and not any(has_state(prefix, tables) for prefix in logs)


def _reset_blank_store(store: Store, address: str, old: Version, newest: Version) -> Store:
    """Rewrite the store of a replica that has never had any state for the `newest` version.

    The replica keeps only the protocol's tables, which hold the facts about its disk.
    """
    (prefix,) = log_prefixes(old.program)
    owner = prefix.rstrip(".").rpartition(".")[0]
    ours = tuple(
        collection for collection in old.program.collections if collection.name.startswith(owner)
    )
    bare = replace(old.program, collections=ours, service=None)
    with closing(store):
        tables = {
            name: [*rows] for name, rows in store.lazy_rows().items() if name.startswith(owner)
        }
        rows = upgrade_tables(bare, newest.program, tables, newest.values, store.path)
        written = None if store.is_new else rows, store.last_commit, store.notes()
    replace_store(store.path, address, newest.program, newest.values, TABLES, *written)
    return Store(store.path, address, newest.program, newest.values, TABLES)


def switch_store(
    store: Store, old: ir.Program, evaluator: Evaluator, newest: Version, migrate: Migrate
) -> None:
    """Switch an open store to the `newest` version, as `open_version` does for a closed one.

    Until its first commit, the store serves its rows from the memory of the old `evaluator`.  That
    evaluator frees the rows that are no longer needed.
    """
    convert = table_converter(old, newest.program, newest.values, migrate, store.path)
    held = partial(convert_from_memory, evaluator, durable_tables(old), convert)
    notes = {OFFERED: json.dumps({newest.name: newest.text})}
    store.rewrite_for_program(newest.program, newest.values, TABLES, held, notes, later=True)


def saved_version(
    path: Path | None, program: ir.Program, newest: Version, is_exact: bool = True
) -> Version:
    """Return a program of a store with its functions.  Raise BloomishError if one has changed.

    Without `is_exact`, only the traced code of a function counts.  A store has no `assume` lines,
    so those of `newest` hold.
    """
    program = replace(program, intents=newest.program.intents)
    ours = OUR_FUNCTIONS | json.loads((path and saved_note(path, FUNCTIONS)) or "{}")
    return Version(program, _old_externals(program, newest, ours, is_exact))


def version_adoption_row_rewrites(version: Version) -> dict[str, Callable[[Row], Row]]:
    """Return row-changing functions, by table, that make a replica's log demand `version`."""

    def change(row: Row) -> Row:
        known = Configuration(*cast("Any", row[0]))
        return (tuple(known._replace(version=version.name)),)

    return dict.fromkeys(membership_inputs(version.program, CONFIGURATION), change)


def _old_externals(
    program: ir.Program, newest: Version, ours: Mapping[str, str], is_exact: bool
) -> Externals:
    """Return the functions of a saved program.  Raise BloomishError if one is not as it was.

    `ours` has the digests of bloomish's own functions, by their paths.
    """
    declared: list[Declared] = [*program.functions, *program.lattices]
    present = [*newest.externals.functions.values(), *newest.externals.lattices.values()]
    found = {
        declaration: _find_unchanged_function(
            declaration, ours.get(declaration.path, declaration.digest), present
        )
        for declaration in declared
    }
    lost = [
        declaration.path
        for declaration in declared
        if found[declaration] is None or (is_exact and _has_other_modules(declaration, newest))
    ]
    if changed := [path for path in lost if not path.startswith(OURS)]:
        raise ChangedFunction(
            f"the log has commands for the old version of {', '.join(changed)}, and that code "
            "cannot be loaded",
            fix="put back the old function, and give the new one another name. Remove the old "
            "one after all replicas have switched to the new rules",
        )
    if lost:
        raise BloomishError(
            f"the log has commands for {', '.join(lost)}, which bloomish {__version__} lacks",
            fix="install the release that wrote the data again, and report this as a bug",
        )
    return Externals(
        {function.name: found[function] for function in program.functions},
        {lattice.name: found[lattice] for lattice in program.lattices},
    )


def _has_other_modules(declared: Declared, newest: Version) -> bool:
    """Return whether a version has edited the `untraced_modules` of an older function."""
    present = {function.digest.partition(UNTRACED)[2] for function in newest.program.functions}
    return declared.digest.partition(UNTRACED)[2] not in {"", *present}


def _find_unchanged_function(declared: Declared, wanted: str, present: Sequence[Any]) -> Any:
    """Return the function or class with this digest: at its old path, or under a new name."""
    try:
        at_path = [find_external(declared)]
    except AttributeError, ImportError:
        at_path = []
    if at_path and declared.path.startswith(OURS):
        return at_path[0]
    return find_by_digest(declared, wanted, (*at_path, *present))


def find_by_digest(declared: Declared, wanted: str, candidates: Sequence[Any]) -> Any:
    """Return the first of some functions and classes with this traced code, or None."""
    for found in candidates:
        if wanted.startswith(PREFIX):
            if wanted.partition(UNTRACED)[0] in known_digests(found):
                return found
        elif found.__name__ == declared.path.rpartition(":")[2].rpartition(".")[2]:
            if not wanted or matches_legacy_digest(found, wanted):
                return found
    return None


def edited_functions(old: ir.Program, new: Version, is_sure: bool = False) -> list[str]:
    """Return the functions that both versions call by one name, and that may have other code.

    With `is_sure`, leave out those of which only the `untraced_modules` differ.
    """
    return [
        function.name
        for function in old.functions
        if function.digest and function.name in new.externals.functions
        if not find_by_digest(function, function.digest, [new.externals.functions[function.name]])
        or (not is_sure and _has_other_modules(function, new))
    ]


def _builtin_digests(version: Version) -> dict[str, str]:
    """Return the digests of bloomish's own functions, which are no part of a version."""
    return {
        function.path: _builtin_digest(version.externals.functions[function.name])
        for function in version.program.functions
        if function.path.startswith(OURS)
    }


_builtin_digest = cache(code_digest)
"""Cached, because bloomish's own functions do not change while a process runs."""


def _code_digest(path: str, external: Any) -> str:
    return "" if path.startswith(OURS) else code_digest(external)
