"""Old names from what is now `core/queries.py`."""

from bloomish.deprecated.serving.replica import Serving as LatestReads

__all__ = ["LatestReads"]
