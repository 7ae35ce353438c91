"""Brings a full copy to a later moment, with the rules that the replicas have run.

The copy's own log gets each entry, in the same way as a replica that catches up.  It gets no
heartbeats, so it elects nobody, and runs no timer and no task.  So it applies these entries, and
does nothing else.
"""

import sqlite3
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from itertools import chain, islice
from math import inf
from pathlib import Path
from typing import Any, cast

from bloomish import ir
from bloomish.ir.errors import BloomishError, Message
from bloomish.ir.json import parse_stored_program
from bloomish.ir.limits import replay_limit
from bloomish.ir.service_structure import PENDING_CALLS, SERVING
from bloomish.programs.log.interface import CONFIGURATION, CURRENT, OFFERS, RUNS, Configuration
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.evaluate.evaluator import Row, Series, TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.local_fault_classification import WATCH
from bloomish.runtime.evaluate.plan.plan_cache import PlanCache
from bloomish.runtime.evaluate.reference.tick_series import SERIES_TICKS, single_tick_series
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.recovery.failed_tick import TickRecovery
from bloomish.runtime.node.recovery.failures import UnrecoverableTick
from bloomish.runtime.node.recovery.view_remedy import SuspendedViews
from bloomish.runtime.node.replica.backup_log_buffer import ENTRIES, GIVEN_UP, backed_up_log
from bloomish.runtime.node.replica.code_digests import short_hash
from bloomish.runtime.node.replica.log_discovery import skip_inputs
from bloomish.runtime.node.replica.log_rule_builder import INT, LogRuleBuilder, make_comparison
from bloomish.runtime.node.replica.program_versions import Version, saved_version
from bloomish.runtime.node.replica.sender_sessions import sender_prefixes
from bloomish.runtime.node.replica.stalled_commands import Stalls
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules
from bloomish.runtime.operate.backup_files import suppress_marker_warning
from bloomish.runtime.operate.continuous.log_entry_parsing import new_epoch_version
from bloomish.runtime.operate.continuous.restore_points import ReplayEntry, RestorePoint
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.runtime.store.sql_tables import quote_identifier
from bloomish.runtime.store.sqlite_database import META, PROGRAM
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import open_store, saved_note, saved_program

AT_ONCE = 50
"""How many entries the log gets together."""
BETWEEN_COMMITS = 20
"""How many such groups of entries share a commit."""
RENOUNCED = "renounced"
"""The table with the promises of a replica."""
LEAVE_OUT = "-leave_out"
"""The input for a command that all replicas have given up."""
_OWN_CALLS = (PENDING_CALLS, f"{SERVING}.bundle")
"""The tables with the free calls that the copied replica had not yet submitted to the log."""


@replay_limit()
def replay_to_restore_point(
    path: Path,
    moment: RestorePoint,
    newest: Version,
    progress: Callable[[str], None] = lambda text: None,
) -> None:
    """Bring the store at `path`, a private duplicate of the full copy, up to a moment.

    `newest` is the version of the new cluster.  Earlier versions use its Python functions.
    """
    if not moment.copy.slot:
        return
    node = saved_note(path, "node")
    program = saved_program(path)
    name = moment.copy.version
    assert program is not None
    with (
        suppress_marker_warning(),
        closing(Store(path, node, program, newest.values, TABLES)) as store,
    ):
        tables = store.lazy_rows()
        times = (
            _first_value(tables, f"{SERVING}.{table}", 0.0) for table in ("agreed", "setbacks")
        )
        entries = moment.entries_to_replay(*times)
        demanded = Configuration(
            *_first_value(tables, f"{backed_up_log(program)}{CONFIGURATION}")
        ).version
    for entry in entries:  # one iteration for each version that has an entry to apply
        if demanded != name:
            program = _program_of_version(demanded, moment, newest)
            name = demanded
        version = _load_version(path, program, name, newest)
        with (
            suppress_marker_warning(),
            closing(
                open_store(path, node, version.program, version.values, TABLES, version.switched)
            ) as store,
        ):
            replica = _ReplayReplica(version, name, node, store)
            demanded = replica.apply(chain([entry], entries), progress)
    with (
        suppress_marker_warning(),
        closing(Store(path, node, program, newest.values, TABLES)) as store,
    ):
        tables = store.lazy_rows()
        own = (*_OWN_CALLS, *(f"{sender}kept" for sender in sender_prefixes(program)))
        store.apply(
            pack_changes({table: ([*tables[table]], []) for table in own if tables.get(table)})
        )
        store.commit()


def _first_value(tables: Mapping[str, Iterable[Row]], name: str, default: Any = None) -> Any:
    return next((row[0] for row in [*tables.get(name, ())]), default)


def _program_of_version(name: str, moment: RestorePoint, newest: Version) -> ir.Program:
    """Return the program of the version `name`: `newest`, or else the one in a full copy."""
    if name == newest.name:
        return newest.program
    for copy in moment.folder.index.copies:
        if copy.version != name:
            continue
        uri = f"{moment.folder.require_file(copy).absolute().as_uri()}?immutable=1"
        select = f"SELECT value FROM {quote_identifier(META)} WHERE name = ?"
        with suppress(sqlite3.Error), closing(sqlite3.connect(uri, uri=True)) as db:
            for (text,) in db.execute(select, (PROGRAM,)):
                if short_hash(text) == name:
                    return cast(ir.Program, parse_stored_program(text))
        moment.folder.verified_path(copy)
    raise BloomishError(
        f"this moment follows an upgrade to version {name}, of which the folder has no full copy",
        fix="restore with the files of that version, or choose a moment before the upgrade",
    )


def _load_version(path: Path, program: ir.Program, name: str, newest: Version) -> Version:
    try:
        return newest if name == newest.name else saved_version(path, program, newest)
    except BloomishError as fault:
        why = Message.of(fault).headline
        raise BloomishError(
            f"these files cannot repeat the calls before that moment: {why}",
            fix=f"restore with the files of version {name}, which ran at that moment, and "
            "upgrade afterwards",
        ) from fault


def _add_replay_rules(program: ir.Program, log: str) -> ir.Program:
    """Add the rules that a log needs for a replay.

    They delete applied entries without waiting for a heartbeat, and add the input `LEAVE_OUT` for
    commands that the replicas had given up.
    """
    new = LogRuleBuilder(program, log, "replay")
    slot, batch, first, position, rank = map(ir.Var, "slot batch first position rank".split())
    entry = new.make_atom(ENTRIES, slot, batch)
    new.add_rule(
        entry, "<-", new.make_atom(CURRENT, first), entry, make_comparison(slot, "<", first)
    )
    if new.has_collections(GIVEN_UP):
        new.declare_collection(LEAVE_OUT, "input", position=INT, rank=INT, slot=INT)
        given = new.make_atom(LEAVE_OUT, position, rank, slot)
        new.add_rule(new.make_atom(GIVEN_UP, position, rank, slot), "<+", given)
        new.add_rule(new.make_atom(RENOUNCED, position, rank, ir.Const("")), "<+", given)
    return new.program()


class _ReplayReplica:
    """The rules of one version, on the rows of an open store."""

    def __init__(self, version: Version, name: str, node: str, store: Store) -> None:
        self._name = name
        self._node = node
        self._store = store
        self._now = time.time()
        self._log = log = backed_up_log(version.program) or ""
        rules, recovery_rules = add_runtime_rules(_add_replay_rules(version.program, log))
        rosters = {role_name(node): (node,)}
        plans = PlanCache(rosters, f"replay {version.name}")
        self._evaluator = make_evaluator(
            rules, version.externals, node=node, rosters=rosters, plans=plans
        )
        self._stalls = Stalls(version.program, self._evaluator)
        self._stalls.watch.seconds = inf  # no time limit: each command has ended at some replica
        remedies = [SuspendedViews(self._evaluator, recovery_rules.views)]
        skips = skip_inputs(version.program)
        self._recovery = TickRecovery(self._evaluator, skips, remedies, self._stalls)
        # The copy may have entries beyond the moment, and promises about them.
        self._unused = {log + suffix for suffix in (ENTRIES, GIVEN_UP, RENOUNCED)}
        used = durable_tables(version.program).keys() - self._unused
        self._evaluator.load(
            {table: rows for table, rows in (store.rows() or {}).items() if table in used}
        )
        for input in (RUNS, OFFERS):
            self._evaluator.insert(log + input, [(name,)])
        self._tick_until_stable()

    def apply(self, entries: Iterator[ReplayEntry], progress: Callable[[str], None]) -> str:
        """Apply entries until they end, or one demands another version.  Return the version."""
        insert = self._evaluator.insert
        log = self._log
        version = self._name
        done = 0
        while version == self._name and (some := self._next_entries(entries)):
            if given_up := [(*row, entry.slot) for entry in some for row in entry.given_up]:
                insert(log + LEAVE_OUT, given_up)
            insert(f"{log}entry", [(self._node, entry.slot, entry.batch) for entry in some])
            self._tick_until_stable()
            if (slot := self._evaluator.contents(log + CURRENT)[0][0]) != some[-1].slot + 1:
                raise self._replay_error(f"the rules stop at slot {slot}")
            version = new_epoch_version(some[-1].batch) or version
            done = done + len(some)
            if done % (AT_ONCE * BETWEEN_COMMITS) < len(some):
                self._store.commit()
                progress(f"{done:,} entries of the log applied")
        self._store.commit()
        return version

    @staticmethod
    def _next_entries(entries: Iterator[ReplayEntry]) -> list[ReplayEntry]:
        """Return the next entries.

        A batch ends at an entry that begins a new epoch, because the new epoch would void the later
        entries of the batch.
        """
        some = []
        for entry in islice(entries, AT_ONCE):
            some.append(entry)
            if new_epoch_version(entry.batch):
                break
        return some

    def _tick_until_stable(self) -> None:
        """Take ticks until nothing changes.  A command that fails is skipped, as it was before."""
        evaluator = self._evaluator
        again = True
        watching = WATCH.set(self._stalls.watch)
        try:
            while again:
                try:
                    done = evaluator.series(self._now, SERIES_TICKS, 1.0)
                except TickFailed as failure:
                    done = self._recover_tick(failure)
                evaluator.frames()
                self._store.apply(
                    {
                        name: changes
                        for name, changes in done.packed.items()
                        if name not in self._unused
                    }
                )
                again = done.again
        finally:
            WATCH.reset(watching)

    def _recover_tick(self, failure: TickFailed) -> Series:
        try:
            recovery = self._recovery.recover(failure, self._now)
        except UnrecoverableTick as fault:
            raise self._replay_error(fault) from fault
        if recovery.stalled or recovery.rejected or recovery.skipped_only_here:
            raise self._replay_error(recovery.stalled or failure)
        self._stalls.forget_tick_faults()
        return single_tick_series(recovery.tick)

    @staticmethod
    def _replay_error(why: object) -> BloomishError:
        return BloomishError(
            f"this machine cannot repeat a call that the replicas have run: {why}",
            fix="restore on a machine like theirs, or choose an earlier moment",
        )
