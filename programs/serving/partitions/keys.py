"""The keys of a call. A key is a value of the column by which the service is partitioned."""

from bloomish import Any, Program, function, scratch
from bloomish.programs.sharding import shard_of

_shard_of = shard_of.__wrapped__        # each key of each call needs it, so skip the wrapper


@function
def group_of_key(key: Any, groups: int) -> int:
    """Return the group of a key. The key `()` stands for all tables that are not split."""
    return 0 if key == () else _shard_of(key, groups)


class Keys(Program):
    """Compiled rules derive the keys of each call. They cannot fail."""

    # --- accepts

    call = scratch(tag=str, id=str, operation=str, arguments=Any)   # its keys get this tag
    key = scratch(tag=str, key=Any)         # the call may read or write rows with this key
    anchor = scratch(tag=str, key=Any)      # as a commit, it must run in the group of this key
