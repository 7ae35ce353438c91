"""Old names from what is now `partitions/commits.py`."""

from bloomish.deprecated.serving.groups.replica import Partitioned as Commits
from bloomish.programs.serving.functions import too_large_to_carry

__all__ = ["Commits", "too_large_to_carry"]
