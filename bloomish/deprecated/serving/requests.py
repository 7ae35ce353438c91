"""Old names from what is now `core/requests.py`."""

from bloomish.deprecated.serving.replica import Serving as Requests
from bloomish.programs.serving.functions import weight

__all__ = ["Requests", "weight"]
