"""The names by which stores and plan files know bloomish's own modules and functions.

These names are part of the stored format, so they stay when the code moves.
"""

from typing import Any

_PROGRAMS = "bloomish.programs"
_MODULES = {
    f"{_PROGRAMS}.{name}": f"{_PROGRAMS}.protocols.{name}"
    for name in "draws failure_detector keeper sealing sharding streams transactions".split()
}
"""For the stored name of a module: where the module is.  New stores use these names, too."""
_STORED_MODULES = {present: stored for stored, present in _MODULES.items()}
_FUNCTIONS = {
    f"{_PROGRAMS}.{stored}": f"{_PROGRAMS}.{module}"
    for module, paths in {
        "log.functions": (
            "log.membership:majority log.membership:step membership:majority membership:step "
            "log.ordering:node_of log.ordering:oldest_kept ordering:node_of "
            "log.paxos:above log.paxos:after log.paxos:gaps "
            "multipaxos:above multipaxos:after multipaxos:gaps"
        ),
        "log.rounds": "turns:batched",
        "serving.functions": (
            "serving.groups.commits:too_large_to_carry serving.pending:fitting "
            "serving.requests:weight serving.scheduling:key_of"
        ),
        "serving.partitions.keys": "serving.groups.keys:group_of_key",
    }.items()
    for stored in paths.split()
} | {"bloomish.readers.sql.scalar:sql_value": "bloomish.readers.sql.scalar_evaluation"}
"""For the stored path of a function that has moved: the module that has it now."""


def stored_path(definition: Any) -> str:
    """Return how a stored program names a class or a function: "package.module:Name"."""
    module = _STORED_MODULES.get(definition.__module__, definition.__module__)
    return f"{module}:{definition.__qualname__}"


def present_path(stored: str) -> tuple[str, str]:
    """Return the module to import for a stored path, and the name in that module."""
    module, _, name = stored.partition(":")
    return _FUNCTIONS.get(stored) or _MODULES.get(module, module), name
