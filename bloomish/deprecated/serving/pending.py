"""Old names from what is now `free/pending.py`."""

from bloomish.deprecated.serving.replica import Serving as Bundles
from bloomish.programs.serving.functions import fitting

__all__ = ["Bundles", "fitting"]
