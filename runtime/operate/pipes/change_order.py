"""Finds the changes of one key that different partitions deliver in the wrong order.

Debezium places a record by the table's primary key.  So a declared key that differs from it may
move to another partition.  Changes of one time come by their sequence numbers, and thus partition
by partition.  The delete of the old row may then come last, and remove the new row.

At the node, changes that touch no common row may share a tick, because their order changes no
result.
"""

from collections import OrderedDict, defaultdict
from typing import Any, NamedTuple

from bloomish.checks.change_log_lookup import DELETE
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.operate.pipes.change_parsing import Change
from bloomish.runtime.operate.pipes.change_producers import (
    POSTGRESQL,
    UNKNOWN,
    is_incremental,
    microseconds,
    whole_number,
)

WATCHED_KEYS = 100_000
"""How many keys a process compares.  It forgets those that have not changed for longest."""


class Ranks(NamedTuple):
    """The places of a change in two orders."""

    delivered: tuple[Any, int]
    """Its time and its sequence number."""
    logged: tuple[tuple[int, ...], bool]
    """An update of a primary key is a delete and then a create, with one position."""


class ChangeOrderCheck:
    """Compares the partitions of all sources in a process.  Nothing of it is stored."""

    def __init__(self) -> None:
        self._latest = OrderedDict[tuple[str, Row], dict[str, Ranks]]()
        self._unseen = defaultdict[str, dict[str, Any]](dict)
        """For each input and partition: the time up to which its changes are not remembered."""

    def note_unseen(self, input: str, partition: str, time: Any) -> None:
        """Note that a partition has had changes up to a time, which cannot be compared."""
        unseen = self._unseen[input]
        unseen[partition] = max(time, unseen.get(partition, time))

    def is_in_doubt(self, input: str, partition: str, time: Any, change: Change) -> bool:
        """Return whether a change may be misordered with one that is not remembered."""
        if change.operation == "r" or change.key is None or change.key_decides_partition:
            return False
        return any(name != partition and time <= end for name, end in self._unseen[input].items())

    def is_misordered(
        self, key: tuple[str, Row], partition: str, delivered: tuple[Any, int], change: Change
    ) -> bool:
        """Note a change of an input's key.  Return whether an older change now applies last."""
        if (position := _logged_order(change)) is None or change.key_decides_partition:
            return False
        latest = self._latest.setdefault(key, {})
        self._latest.move_to_end(key)
        if len(self._latest) > WATCHED_KEYS:
            (input, _), forgotten = self._latest.popitem(last=False)
            for name, ranks in forgotten.items():
                self.note_unseen(input, name, ranks.delivered[0])
        latest[partition] = Ranks(delivered, (position, change.operation != DELETE))
        return max(latest.values()).logged < max(ranks.logged for ranks in latest.values())


def _logged_order(change: Change) -> tuple[int, ...] | None:
    """Return what orders the changes of one key, or None if the record does not say."""
    if change.log_position and not is_incremental(change.position):
        return change.log_position.order
    if change.producer not in (POSTGRESQL, UNKNOWN):  # a time cannot be compared with a place
        return None
    order = microseconds(change.position), whole_number(change.position.get("lsn"))
    return order if change.is_from_debezium and any(order) else None
