"""The colours of pictures: one for each mode and each class of operation.

One more colour marks a `Nondet` collection on which the replicas agree.

Red is reserved for points of order, and no pair needs red-green vision.
"""

from bloomish.analysis.monotonicity_modes import MEANING

RED = "#d4202a"

MODE_COLOURS: dict[str, str] = {
    "Const": "#e4e4e0",
    "Grow": "#9fd3c7",
    "Event": "#a9cdf0",
    "Part": "#cfc3ee",
    "Flux": "#f7d87c",
    "Det": "#d9cdbc",
    "Seq": "#7fb3b0",
    "Nondet": "#f4b6a6",
    "Agreed": "#c9dc9c",
    "Free": "#9fd3c7",
    "Escrow": "#c9dc9c",
    "Ordered": "#f7d87c",
    "Commit": "#cfc3ee",
    "Query": "#a9cdf0",
    "State": "#e4e4e0",
    "Protocol": "#ffffff",
}

MODE_MEANING: dict[str, str] = {
    **{mode.word: text for mode, text in MEANING.items()},
    "Agreed": "depends on the schedule, but ends the same at all replicas",
    "Free": "answered at once, by the replica that gets the call",
    "Escrow": "answered at once while its replica has rights",
    "Ordered": "answered after the log has run the call",
    "Commit": "may need the logs of several groups",
    "Query": "reads its own replica",
    "State": "a table or an invariant of a service",
    "Protocol": "the rules of a protocol that `coordinate` has inserted",
}

MODE_NAMES: dict[str, str] = {
    "Const": "constant",
    "Grow": "only grows",
    "Part": "may lack rows",
    "Flux": "takes rows back",
    "Det": "local",
    "Seq": "follows a log",
    "Nondet": "depends on the order",
    "Agreed": "same at all replicas",
    "Protocol": "inserted protocol",
}
"""The legend's text for the modes whose names do not explain themselves."""
