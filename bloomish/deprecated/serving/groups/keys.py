"""Old names from what is now `partitions/keys.py`."""

from bloomish.programs.serving.partitions.keys import Keys, group_of_key

__all__ = ["Keys", "group_of_key"]
