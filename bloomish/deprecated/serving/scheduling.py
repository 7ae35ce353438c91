"""Old names from what is now `scheduled/`."""

from bloomish.deprecated.serving.replica import Serving as Scheduling
from bloomish.programs.serving.functions import key_of

__all__ = ["Scheduling", "key_of"]
