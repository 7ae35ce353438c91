"""Decides when the store of a service must erase the bytes of deleted rows.

An erasure rewrites the whole store, so it happens only after a row of the user's tables was deleted
or replaced.  A copy of such a row may still be in the change feed, among the remembered answers, or
among the arguments in the journal of cross-group commits.  These are called *holders*.  Each holder
numbers its entries, and forgets them in that order.  So a *removal* notes the next number of each
holder, and the store is rewritten again when the holder has forgotten all entries before that
number.  A doubtful commit keeps its arguments until it is dismissed, so that is a removal, too.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from typing import Any

from bloomish import ir
from bloomish.ir.rollback_hidden_data import HIDDEN_ROWS
from bloomish.ir.service_structure import SERVING, Written
from bloomish.programs.serving.partitions.stuck import DOUBTS
from bloomish.runtime.evaluate.evaluator import Evaluator

# The tables that hold each holder's first and next number.  Each of the four kinds of remembered
# answers is a holder of its own.
FEED = f"{SERVING}.change_span"
ANSWERS = f"{SERVING}.spans"
JOURNAL = f"{SERVING}.journal_span"
_ONLY_ADDS = b"\x92\x90"
"""The first bytes of packed changes that remove no row."""


@dataclass
class _Removal:
    """Rows that were removed between two checks."""

    ends: dict[str, int]
    """For each holder that may still have copies of these rows: the number of its first entry that
    was made after the removal.
    """
    is_fed: bool
    """Whether all these rows are in the change feed.  If so, an erasure is useless until the feed
    forgets them.
    """
    is_new: bool = True


class ErasureTracker:
    """The removals of one node that may need an erasure."""

    def __init__(self, program: ir.Program, evaluator: Evaluator) -> None:
        service = program.service
        self._evaluator = evaluator
        self._names = {collection.name for collection in program.collections}
        self._tables = frozenset(
            (*Written(service.source or program).tables, HIDDEN_ROWS, DOUBTS) if service else ()
        )
        self._fed = frozenset(service.feed if service else ())
        self._shrunk: set[str] = set()
        """The tables that have lost a row since the last check."""
        self._removals: list[_Removal] = []

    def record_commit(self, packed: Mapping[str, bytes]) -> None:
        """Note which tables have lost rows in the changes of a tick."""
        for name in self._tables.intersection(packed):
            if not packed[name].startswith(_ONLY_ADDS):
                self._shrunk.add(name)

    def assume_all_removed(self) -> None:
        """Assume that any row may have been removed, as after a crash."""
        self._shrunk |= {*self._tables, ""}

    def has_new_erasable_bytes(self) -> bool:
        """Return whether more bytes have become erasable since the last check."""
        spans = self._retained_ranges()
        is_due = False
        if self._shrunk:
            ends = {holder: end for holder, (first, end) in spans.items() if first < end}
            self._removals.append(_Removal(ends, self._shrunk <= self._fed))
            self._shrunk.clear()
        for removal in self._removals:
            left = {
                name: end for name, end in removal.ends.items() if spans.get(name, (end,))[0] < end
            }
            is_due |= (removal.is_new or left != removal.ends) and not (
                removal.is_fed and FEED in left
            )
            removal.ends = left
            removal.is_new = False
        self._removals = [removal for removal in self._removals if removal.ends]
        return is_due

    def _retained_ranges(self) -> dict[str, tuple[int, int]]:
        tables = self._names.intersection((FEED, ANSWERS, JOURNAL))
        rows: dict[str, list[Any]] = {table: self._evaluator.contents(table) for table in tables}
        return {
            " ".join(map(str, (table, *kind))): (first, end)
            for table in tables
            for *kind, first, end in rows[table]
        }

    def pending_removals_text(self) -> str:
        """Return, as text, the removals whose rows some holder may still have."""
        return json.dumps([*map(asdict, self._removals)])

    def load(self, text: str) -> None:
        """Restore the removals from a string that the method `text` returned before a restart."""
        with suppress(ValueError, TypeError):
            self._removals = [_Removal(**fields) for fields in json.loads(text)]
