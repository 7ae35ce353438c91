"""The keys of a call. A key is a value of the column by which the service is partitioned."""

from bloomish import Any, Program, function, scratch
from bloomish.programs.sharding import shard_of

_shard_of = shard_of.__wrapped__        # each key of each call needs it, so skip the wrapper


@function
def group_of_key(key: Any, groups: int) -> int:
    """Return the group of a key. The key `()` stands for all tables that are not split."""
    return 0 if key == () else _shard_of(key, groups)


class Keys(Program):
    """For each `call`, compiled rules derive its keys. They cannot fail.

    A commit runs in the group of its `anchor`, if it has one.
    """

    call = scratch(tag=str, id=str, operation=str, arguments=Any)
    key = scratch(tag=str, key=Any)
    anchor = scratch(tag=str, key=Any)
