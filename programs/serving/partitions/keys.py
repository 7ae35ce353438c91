"""The keys of a call. A key is a value of the column by which the service is partitioned."""

from bloomish import Any, Program, function, scratch
from bloomish.programs.protocols.sharding import shard_of

_shard_of = shard_of.__wrapped__  # skip the wrapper, because this runs for each key of each call


@function
def group_of_key(key: Any, groups: int) -> int:
    """Return the group of a key. The key `()` stands for all tables that are not split."""
    return 0 if key == () else _shard_of(key, groups)


class Keys(Program):
    """Compiled rules derive the keys of each call. They cannot fail."""

    # --- accepts

    # A call whose keys are wanted; `tag` identifies them in `key` and `anchor`.
    call = scratch(tag=str, id=str, operation=str, arguments=Any)
    key = scratch(tag=str, key=Any)         # the call may read or write rows with this key
    anchor = scratch(tag=str, key=Any)  # if the call is a commit, it must run in this key's group
