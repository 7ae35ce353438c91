"""Old names from what is now `core/rounds.py`."""

from bloomish.deprecated.serving.replica import Serving as Base

__all__ = ["Base"]
