"""The names by which stores and plan files know bloomish's own modules and functions.

These names are part of the stored format, so they stay when the code moves.
"""

from typing import Any

from bloomish.earlier_releases.function_paths import MOVED_FUNCTIONS

_PROGRAMS = "bloomish.programs"
_MODULES = {
    f"{_PROGRAMS}.{name}": f"{_PROGRAMS}.protocols.{name}"
    for name in "draws failure_detector keeper sealing sharding streams transactions".split()
}
"""For the stored name of a module: where the module is.  New stores use these names, too."""
_STORED_MODULES = {present: stored for stored, present in _MODULES.items()}


def stored_path(definition: Any) -> str:
    """Return how a stored program names a class or a function: "package.module:Name"."""
    module = _STORED_MODULES.get(definition.__module__, definition.__module__)
    return f"{module}:{definition.__qualname__}"


def present_path(stored: str) -> tuple[str, str]:
    """Return the module to import for a stored path, and the name in that module."""
    module, _, name = stored.partition(":")
    return MOVED_FUNCTIONS.get(stored) or _MODULES.get(module, module), name
