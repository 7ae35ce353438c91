"""The keys of a call. A key is a value of the column by which the service is partitioned."""

from collections.abc import Sequence
from typing import Protocol

from bloomish import Any, Program, function, scratch
from bloomish.programs.protocols.sharding import shard_of

_shard_of = shard_of.__wrapped__  # skip the wrapper, because this runs for each key of each call
_NUMBERS = {str(number): number for number in range(256)}


@function
def group_of_key(key: Any, groups: int) -> int:
    """Return the group of a key. The key `()` stands for all tables that are not split."""
    return 0 if key == () else _shard_of(key, groups)


@function
def group_in_key(key: Any, groups: int) -> int:
    """Return the group that a key such as "7/oslo" names. Group 0 refuses a key that names none.

    With `place="prefix"`, the compiler calls this function in place of `group_of_key`.
    """
    prefix, slash, _ = key.partition("/") if isinstance(key, str) else ("", "", "")
    return _NUMBERS[prefix] if slash and _NUMBERS.get(prefix, groups) < groups else 0


PLACEMENTS = {"checksum": group_of_key, "prefix": group_in_key}
"""For each `place` of `partition`: the function that gives a key's group."""


class Placement(Protocol):
    """What `partition` says about the groups of keys."""

    @property
    def place(self) -> str:
        """A key of `PLACEMENTS`."""

    @property
    def groups(self) -> int:
        """How many groups there are."""


def group_of(partition: Placement, row: Sequence[object], place: int | None) -> int:
    """Return the group of a row whose key is at an index; None is for a table that is not split."""
    if place is None:
        return 0
    return int(PLACEMENTS[partition.place].__wrapped__(row[place], partition.groups))


def require_group(partition: Placement, key: object) -> None:
    """Raise ValueError if a key must name its group, and names none."""
    if partition.place == "prefix" and not str(key).startswith(f"{group_of(partition, [key], 0)}/"):
        raise ValueError(f"the key {key!r:.80} names none of the {partition.groups} groups")


class Keys(Program):
    """Compiled rules derive the keys of each call. They cannot fail."""

    # --- accepts

    # A call whose keys are wanted; `tag` identifies them in `key` and `anchor`.
    call = scratch(tag=str, id=str, operation=str, arguments=Any)
    key = scratch(tag=str, key=Any)         # the call may read or write rows with this key
    anchor = scratch(tag=str, key=Any)  # if the call is a commit, it must run in this key's group
