"""Keeps the spellings of earlier releases working.  Each one warns, and names the present one.

All shims are in this package.  The present code calls each shim by a hook of one line:

- `runtime/`: modules that have moved.  `bloomish.runtime` looks for its modules there, too.
- `moved_module_finder.py`: the same for modules in another folder.  `renamed_modules.py` lists
  their new names.
- `log/`: the same for `bloomish.programs`.
- `launch_arguments.py`, `cluster_file_formats.py`: arguments and files of `launch`, `connect` and
  `bloomish run`.
- `json_keys.py`: keys that reports have beside their present ones.  These cannot warn.
- `notation.py`, `programs.py`, `paxos.py`: programs that were written against the first log.

A shim imports nothing from a higher layer than the code that has its hook.

This file has the helpers that rename an argument, an attribute or a name in a module.

A public name that you rename needs a shim here.  `tests/releases` fails without it.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable, Mapping
from functools import wraps
from importlib import import_module
from types import FrameType
from typing import Any, cast

_CLUSTER = "bloomish.runtime.operate.cluster"
MOVED = {
    "bloomish.analysis.Mend": "bloomish.analysis.Fix",
    f"{_CLUSTER}.RunningCluster": f"{_CLUSTER}.cluster.RunningCluster",
    f"{_CLUSTER}.StartFailed": "bloomish.StartFailed",
    f"{_CLUSTER}.launch": "bloomish.launch",
    "bloomish.runtime.trace.Happening": "bloomish.runtime.trace.trace.EventRecord",
    **{
        f"bloomish.runtime.trace.{name}": f"bloomish.runtime.trace.trace.{name}"
        for name in "Receive RunRecord Send TickRecord TraceFile from_line read to_line".split()
    },
}
"""Names that have left a package which still exists."""
STORED_MODULES = {
    f"bloomish.programs.protocols.{name}": f"bloomish.programs.{name}"
    for name in "draws failure_detector keeper sealing sharding streams transactions".split()
}
"""Protocols, and the module names by which stored programs know them.

A version is a digest of the stored program, so new stores use these names, too.  They do not warn.
"""
MODULES = {
    **{stored: present for present, stored in STORED_MODULES.items()},
    "bloomish.programs.images": "bloomish.programs.log.snapshots",
    "bloomish.programs.membership": "bloomish.programs.log.membership",
    "bloomish.programs.versions": "bloomish.programs.log.versions",
    "bloomish.programs.ordering": "bloomish.programs.log.ordering",
    "bloomish.programs.ordering_contract": "bloomish.programs.log.contract",
    "bloomish.programs.turns": "bloomish.programs.log.rounds",
    "bloomish.programs.log_status": "bloomish.programs.log.status",
}
"""Programs that have moved.  Stores name their functions by the old paths."""
RELATIONS = {"mend": "fix"}
"""Old relations of `bloomish ask`, and their present names."""
VERBS = {"set_aside": "rejected_rows"}
"""Requests of old clients, and their present names."""


def warn(old: str, instead: str) -> None:
    """Warn of an old spelling, at the user's line that led to this call."""
    frame: FrameType | None = sys._getframe()
    level = 1
    while frame is not None:
        package = str(frame.f_globals.get("__name__")).partition(".")[0]
        if "importlib._bootstrap" not in frame.f_code.co_filename:  # `warnings` skips these frames
            if package not in ("bloomish", "click", "importlib", "_pytest"):
                break
            level += 1
        frame = frame.f_back
    warnings.warn(f"{old} is deprecated\n  help: {instead}", DeprecationWarning, stacklevel=level)


def moved(package: str, name: str) -> Any:
    """Return the object that has moved away from `package.name`, or raise AttributeError."""
    present = MOVED.get(f"{package}.{name}")
    if present is None:
        raise AttributeError(f"module {package!r} has no attribute {name!r}")
    warn(f"`{package}.{name}`", f"use `{present}`")
    module, _, name = present.rpartition(".")
    return getattr(import_module(module), name)


def become_moved(module: str) -> None:
    """Make the old module name of a program an alias of its present module."""
    if module not in STORED_MODULES.values():
        warn(f"`{module}`", f"use `{MODULES[module]}`")
    sys.modules[module] = import_module(MODULES[module])


def stored_path(definition: Any) -> str:
    """Return how a stored program names a class or a function: "package.module:Name"."""
    module = STORED_MODULES.get(definition.__module__, definition.__module__)
    return f"{module}:{definition.__qualname__}"


def present_name(name: str, names: Mapping[str, str]) -> str:
    """Return the present spelling of `name`, and warn if it is one of the old `names`."""
    if name in names:
        warn(f"`{name}`", f"write `{names[name]}`")
    return names.get(name, name)


def alias(present: str) -> Any:
    """Return a property that stands for another attribute, without a warning."""

    def get(self: object) -> Any:
        return getattr(self, present)

    def assign(self: object, value: object) -> None:
        setattr(self, present, value)

    return property(get, assign, doc=f"Another name for `{present}`.")


def former_name(old: str, present: str) -> Any:
    """Return a property that stands for another attribute or method."""

    def get(self: object) -> Any:
        warn(f"`{old}`", f"use `{present}`")
        return getattr(self, present)

    def assign(self: object, value: object) -> None:
        warn(f"`{old}`", f"use `{present}`")
        setattr(self, present, value)

    return property(get, assign, doc=f"Deprecated: use `{present}`.")


def former_keywords[Function: Callable[..., Any]](**present: str) -> Callable[[Function], Function]:
    """Let a function take arguments under their old names: `former_keywords(old="present")`."""

    def rename(arguments: list[Any], keywords: dict[str, Any]) -> None:
        for old in present.keys() & keywords.keys():
            if present[old] in keywords:
                raise TypeError(f"`{old}=` is the old name of `{present[old]}=`: give only one")
            warn(f"`{old}=`", f"write `{present[old]}=`")
            keywords[present[old]] = keywords.pop(old)

    return translating(rename, *present)


def translating[Function: Callable[..., Any]](
    translate: Callable[[list[Any], dict[str, Any]], None], *old_keywords: str
) -> Callable[[Function], Function]:
    """Let `translate` rewrite the arguments of each call, including the `old_keywords`."""

    def decorate(function: Function) -> Function:
        @wraps(function)
        def translated(*given: Any, **keywords: Any) -> Any:
            arguments = list(given)
            translate(arguments, keywords)
            return function(*arguments, **keywords)

        known = getattr(function, "former_keywords", ())
        vars(translated)["former_keywords"] = (*known, *old_keywords)
        return cast(Function, translated)

    return decorate
