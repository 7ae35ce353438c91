"""Old names from what is now `partitions/locks.py`."""

from bloomish.deprecated.serving.groups.replica import Partitioned as Locks

__all__ = ["Locks"]
