"""The trackers that `python -m benchmarks tracker` runs."""

import inspect
from typing import Any

from bloomish import Cluster, each, now, operation, variables
from bloomish.programs.services import tracker
from bloomish.programs.services.tracker import Tracker

n, numbers = variables("n numbers")


class Filled(Tracker):
    fill = operation(numbers=list[int])

    Tracker.issues("p", n, "a title", "", "ada", now().to_datetime()) <+ (
        fill(numbers) & each(n, numbers)
    )


def _all_ordered() -> Any:
    """Return the tracker with `ordered=True` on the operations that are free."""
    source = inspect.getsource(tracker).replace("late=True", "ordered=True")
    names: dict[str, Any] = {"__name__": __name__}
    exec(source.replace("number=int, text=str)", "number=int, text=str, ordered=True)"), names)
    return names["Tracker"]


filled = Cluster(tracker=Filled * 3)
planned = Cluster(tracker=Tracker * 3)
all_ordered = Cluster(tracker=_all_ordered() * 3)
