"""Old names from what is now `core/clocks.py`."""

from bloomish.deprecated.serving.replica import Serving as Clocks

__all__ = ["Clocks"]
