"""Lets a log retain its entries for a member that is away for a short time.

A log deletes the entries that all unsuspected members have applied.  So a member that restarts, or
pauses for a second, needs a snapshot.  For large tables, that takes much longer than the pause.

So a replica with large tables *awaits* each member.  Its log treats an awaited member like an
unsuspected one.  The wait ends when a snapshot would have been quicker, or when the kept entries
grow too large.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import reduce

from bloomish import ir
from bloomish.programs.log.interface import MEMBERS, SUSPECT, TRUNCATING
from bloomish.runtime.evaluate.changes import packed_size
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.node.replica.log_discovery import log_prefixes

ROWS_PER_SECOND = 50_000
"""A snapshot transfers about this many rows per second.  A replica with fewer rows than this does
not keep its log for absent members.
"""
LONGEST = 120.0
"""A wait ends after this many seconds."""
LARGEST = 256 << 20
"""A wait also ends when this many bytes have been written."""
AWAIT = "-await"
"""The input that begins or ends a wait."""
AWAITED = "-awaited"
"""The collection of the awaited members."""
GONE = "-gone"
"""The collection of the other suspected members."""


def add_retention_rules(program: ir.Program) -> ir.Program:
    """Add rules with which each log can await a suspected member."""
    return reduce(_add_retention_to_log, log_prefixes(program), program)


def _add_retention_to_log(program: ir.Program, log: str) -> ir.Program:
    def patient(rule: ir.Rule) -> ir.Rule:
        body = (
            replace(literal, collection=log + GONE)
            if isinstance(literal, ir.Atom) and literal.collection == log + SUSPECT
            else literal
            for literal in rule.body
        )
        return replace(rule, body=tuple(body))

    if log + SUSPECT not in (collection.name for collection in program.collections):
        return program
    node = (ir.Var("node"),)
    column = ir.Column("node", ir.Plain("Address"))
    begins, ends = (ir.Atom(log + AWAIT, (*node, ir.Const(yes))) for yes in (True, False))
    is_gone = (ir.Atom(log + SUSPECT, node), ir.Atom(log + AWAITED, node, negated=True))
    truncating = [log + name for name in TRUNCATING]
    added = (
        ir.Collection(log + AWAIT, "input", (column, ir.Column("yes", ir.Plain("bool")))),
        ir.Collection(log + AWAITED, "table", (column,)),
        ir.Collection(log + GONE, "scratch", (column,)),
    )
    rules = (
        *(patient(rule) if rule.head in truncating else rule for rule in program.rules),
        ir.Rule(f"{log}-awaiting_1", log + AWAITED, node, "<+", (begins,)),
        ir.Rule(f"{log}-awaiting_2", log + AWAITED, node, "<-", (ends,)),
        ir.Rule(f"{log}-awaiting_3", log + GONE, node, "<=", is_gone),
    )
    return replace(program, collections=(*program.collections, *added), rules=rules)


class LogRetention:
    """Decides for which absent members the logs of one replica keep their entries."""

    def __init__(self, program: ir.Program, evaluator: Evaluator) -> None:
        self._evaluator = evaluator
        names = {collection.name for collection in evaluator.program.collections}
        self._logs = [log for log in log_prefixes(program) if log + AWAIT in names]
        self._written = 0
        """How many bytes were written while some member was away."""
        self._away: dict[tuple[str, object], tuple[float, int]] = {}
        """For each log and suspected member: the time and the written bytes when the member was
        first missed."""

    def record_commit(self, packed: Mapping[str, bytes]) -> None:
        """Count the bytes of a commit."""
        if self._away:
            self._written += packed_size(packed)

    def update_awaited_members(self, now: float, tables: Sequence[str]) -> None:
        """Tell the next tick which members to await.  `tables` are the tables of a snapshot."""
        evaluator = self._evaluator
        before = self._away
        self._away = {}
        extra_seconds = min(sum(map(evaluator.count, tables)) // ROWS_PER_SECOND, LONGEST)
        for log in self._logs:
            awaited = {*evaluator.contents(log + AWAITED)}
            wanted = {*evaluator.contents(log + MEMBERS)} if extra_seconds else set()
            for member in wanted.intersection(evaluator.contents(log + SUSPECT)):
                since, size = self._away[log, member] = before.get(
                    (log, member), (now, self._written)
                )
                if abs(now - since) > extra_seconds or self._written - size > LARGEST:
                    wanted.remove(member)
            if changes := [(*member, member in wanted) for member in sorted(awaited ^ wanted)]:
                evaluator.insert(log + AWAIT, changes)
