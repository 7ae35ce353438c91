"""Old names from what is now `partitions/closings.py`."""

from bloomish.deprecated.serving.groups.replica import Partitioned as Closings

__all__ = ["Closings"]
