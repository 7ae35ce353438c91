"""Transfers a snapshot of a service as a copy of the store, from a *donor* to a *receiver*.

The rules of the log still decide who gives which state, and whether it is installed.  Only the rows
take another way:

1. When the donor copies its tables for `snapshot_sender.py`, it also opens a copy of its store.
2. The receiver asks for no block of rows.  Its driver fetches that copy, and checks it.
3. The receiver stops, and takes a last tick, in which the rules finish the snapshot.  They get the
   rows of a few small tables.  The *replaced* tables, whose rows the rules would simply overwrite
   with the donor's, are left out.
4. The copy becomes the receiver's store.  The replaced tables stay in it.  All other tables are the
   receiver's own, with the changes of that tick.  The receiver restarts from this store, as after a
   crash.

So a crash leaves either the old store, or a store with everything that the rules would have
committed.  The restart loses all state that is not durable.  That is why repairs, and programs
other than services, receive snapshots as rows.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from bloomish import ir
from bloomish.ir.walk import atoms_of
from bloomish.programs.log.interface import (
    APPLIED,
    COPYING,
    CURRENT,
    INSTALLED,
    MORE,
    OFFER,
    PART,
    PIECE,
    REPAIR,
    SHUNNED,
    STALLED,
    TAKING,
    Reached,
)
from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.log_rule_builder import (
    BEAT,
    BOOL,
    INT,
    WILD,
    YES,
    LogRuleBuilder,
)
from bloomish.runtime.node.replica.snapshot_sender import (
    MADE,
    NO_PART,
    collection_and_copies,
    copied_tables,
    snapshot_source_tables,
)

ENABLE = "-enable_files"
"""The input that says that the driver can fetch files."""
FAILS = "-file_fails"
"""The input that says that this file cannot be fetched, and whether to ask for rows instead."""
ARRIVES = "-file_arrives"
"""The input that finishes the snapshot in the receiver's last tick."""
OUTDATE = "-outdate"
"""The input that says that the donor has closed its file."""
SETTLE = "-settle"
"""The input that reports a newly installed file."""
SETTLING = 30
"""The report of a newly installed file lasts this many heartbeats."""
_ENABLED = "-has_files"
_BY_FILE = "-by_file"
_INSTALLED = "-file_installed"
_OF_THE_LOG = (MADE, REPAIR, SHUNNED, "best", "idle", "ended", "finished", "whole", "outdated")


def add_file_snapshot_rules(program: ir.Program) -> ir.Program:
    """Add the rules for snapshots by file to the result of `send_snapshots_in_blocks`.

    This applies only to a service with one log, whose store holds all parts of a snapshot.
    """
    logs = log_prefixes(program)
    if program.service is None or len(logs) != 1:
        return program
    log = logs[0]
    new = LogRuleBuilder(program, logs[0], "files")
    if not (new.has_collections(*_OF_THE_LOG) and _has_only_stored_parts(program, log)):
        return program
    has = new.make_atom
    lacks = new.negated_atom
    rule = new.add_rule
    for name in (ENABLE, ARRIVES, OUTDATE):
        new.declare_collection(name, "input", yes=BOOL)
    new.declare_collection(FAILS, "input", by_rows=BOOL)
    for name in (_ENABLED, _BY_FILE, _INSTALLED):
        new.declare_collection(name, "table", yes=BOOL)
    reached = ir.Var("reached")
    row = ir.Var("row")
    rule(has(_ENABLED, YES), "<+", has(ENABLE))
    rule(has(_BY_FILE, YES), "<+", has("best"), has(_ENABLED), lacks(REPAIR))
    rule(has(_BY_FILE, YES), "<-", has(FAILS))
    rule(has(_BY_FILE, YES), "<-", has("ended"))
    rule(has("ended", YES), "<=", has(FAILS, ir.Const(False)), has(_BY_FILE))
    rule(has("outdated", YES), "<=", has(OUTDATE))
    rule(has("finished", reached), "<=", has(ARRIVES), has(TAKING, WILD, WILD, reached))
    new.add_aggregate_rule(
        "whole", (ir.Aggregate("collect", row),), "<=", has(ARRIVES), has(MADE, WILD, row)
    )
    rule(has(_INSTALLED, YES), "<=", has(ARRIVES), has(INSTALLED))
    _add_offer_cooldown_rules(new)
    emptying = {emptying_rule.name for emptying_rule in _emptying_rules(program)}

    def guard_rule(old: ir.Rule) -> ir.Rule:
        reads = {atom.collection.removeprefix(log) for atom in atoms_of(old)}
        is_impatient = old.head == log + "idle" and BEAT in reads
        if old.name in emptying:
            return replace(old, body=(*old.body, lacks(ARRIVES)))
        if old.head == log + MORE or PIECE in reads or is_impatient:
            return replace(old, body=(*old.body, lacks(_BY_FILE)))
        return old

    return new.program(map(guard_rule, program.rules))


def _add_offer_cooldown_rules(new: LogRuleBuilder) -> None:
    """Add rules with which a replica ignores snapshot offers just after it has installed one.

    It ignores them for as long as members send it log entries.

    Old offers may still be on their way, and one member may lack the entries that others keep. A
    replica that stalls or is being repaired cannot use entries, so it still accepts offers.
    """
    has = new.make_atom
    donor = ir.Var("giver")
    left = "-settling"
    new.declare_collection(SETTLE, "input", yes=BOOL)
    new.declare_collection(left, "table", ir.Column("one", INT, key=True), beats=INT)
    anew = has(left, ir.Const(0), ir.Const(SETTLING))
    new.add_rule(anew, "<+-", has(SETTLE))
    new.add_rule(anew, "<+-", has("entry"), has(left))
    new.add_countdown(
        has(left, ir.Const(0), ir.Var("beats")), new.negated_atom("entry"), new.negated_atom(SETTLE)
    )
    can_apply = [new.negated_atom(name) for name in (STALLED, REPAIR) if new.has_collections(name)]
    for reason in (SETTLE, left):
        new.add_rule(has(SHUNNED, donor), "<=", has(OFFER, WILD, donor), has(reason), *can_apply)


def _has_only_stored_parts(program: ir.Program, log: str) -> bool:
    durable = {collection.name for collection in program.collections if collection.durable}
    parts = collection_and_copies(program, log + PART)
    copying = collection_and_copies(program, log + COPYING)
    left = (atoms_of(rule) for rule in program.rules if rule.head in parts)
    reads_no_rows = all(atom.collection in parts | copying for atoms in left for atom in atoms)
    return reads_no_rows and copied_tables(program) - {log + PART} <= durable


def _emptying_rules(program: ir.Program) -> Iterable[ir.Rule]:
    """Yield the rules that delete all rows of a table when a snapshot is installed."""
    installed = {
        name
        for log in log_prefixes(program)
        for name in collection_and_copies(program, log + INSTALLED)
    }
    copied = copied_tables(program)
    for rule in program.rules:
        match rule.body:
            case (ir.Atom(first, (ir.Wild(), ir.Wild()), False), ir.Atom(table, args, False)) if (
                (rule.op, rule.head, rule.args) == ("<-", table, args)
                and first in installed
                and table in copied
            ):
                yield rule


class FileSnapshots:
    """The runtime's access to the rules for file snapshots in the evaluator of one replica."""

    def __init__(self, evaluator: Evaluator, log: str) -> None:
        self._evaluator = evaluator
        self.log = log
        self.replaced = frozenset(rule.head for rule in _replacing_rules(evaluator.program, log))
        """The tables whose rows come from the donor's store, and replace this replica's rows."""
        evaluator.insert(log + ENABLE, [(True,)])

    @staticmethod
    def enable(evaluator: Evaluator) -> FileSnapshots | None:
        """Enable snapshots by file for a replica.  Return None if its rules do not support them."""
        names = (collection.name for collection in evaluator.program.collections)
        log = next((name.removesuffix(ENABLE) for name in names if name.endswith(ENABLE)), None)
        return None if log is None else FileSnapshots(evaluator, log)

    def awaited_file(self) -> tuple[str, Reached] | None:
        """Return the donor and the log position of the file that this replica awaits, or None."""
        count = self._evaluator.count
        log = self.log
        if not count(log + _BY_FILE) or count(log + FAILS):
            return None
        rows: list[Any] = self._evaluator.contents(log + TAKING)
        return next(((donor, Reached(*reached)) for _, donor, reached, _ in rows), None)

    def is_ahead(self, reached: Reached) -> bool:
        """Return whether a snapshot is still ahead of this replica, and so worth a restart.

        The replica may have caught up since the snapshot was offered.
        """
        applied: list[Any] = self._evaluator.contents(self.log + APPLIED)
        current: list[Any] = self._evaluator.contents(self.log + CURRENT)
        return bool(reached.position > applied[0][0] or reached.slot > current[0][0])

    def abandon_file_transfer(self, by_rows: bool) -> None:
        """Give up the file.  With `by_rows`, ask the same donor for rows; else await an offer."""
        self._evaluator.insert(self.log + FAILS, [(by_rows,)])

    def mark_installed(self) -> None:
        """Tell the first tick that this replica has just installed a file."""
        self._evaluator.insert(self.log + SETTLE, [(True,)])

    def invalidate_offer(self) -> None:
        """Drop the snapshot that this replica offers, so that the next receiver gets a new one."""
        self._evaluator.insert(self.log + OUTDATE, [(True,)])

    def insert(self, theirs: Mapping[str, Iterable[Row]]) -> None:
        """Let the next tick finish the snapshot, given the durable tables of the donor."""
        insert = self._evaluator.insert
        log = self.log
        insert(log + ARRIVES, [(True,)])
        for source, table in snapshot_source_tables(self._evaluator.program, log).items():
            if table not in self.replaced:
                rows = [(NO_PART,)] if table == log + PART else theirs[table]
                insert(source, [(number, *row) for number, row in enumerate(rows)])

    @property
    def is_installed(self) -> bool:
        """Whether the last tick has installed the snapshot.

        False if the replica had already passed the snapshot's position by itself.
        """
        return bool(self._evaluator.count(self.log + _INSTALLED))


def _replacing_rules(program: ir.Program, log: str) -> Iterable[ir.Rule]:
    unless = ir.Atom(log + ARRIVES, (WILD,), negated=True)
    return (rule for rule in program.rules if unless in rule.body)
