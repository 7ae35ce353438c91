"""Old names from what is now `free/escrow.py`."""

from bloomish.deprecated.serving.replica import Serving as Escrow
from bloomish.deprecated.serving.replica import Serving as Rights

__all__ = ["Escrow", "Rights"]
