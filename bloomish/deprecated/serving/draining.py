"""Old names from what is now `core/draining.py`."""

from bloomish.deprecated.serving.replica import Serving as Draining

__all__ = ["Draining"]
