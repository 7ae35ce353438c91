"""Old names from what is now `partitions/debts.py`."""

from bloomish.deprecated.serving.groups.replica import Partitioned as Debts

__all__ = ["Debts"]
