"""Old names from what is now `partitions/forwarding.py`."""

from bloomish.deprecated.serving.groups.replica import Partitioned as Forwarding

__all__ = ["Forwarding"]
