"""Finds the modules of `bloomish.runtime` that have moved into another folder.

`bloomish.runtime.cluster` is now `bloomish.runtime.operate.cluster`.  Its old name gives the same
module, and so do the old names of the modules within it.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec
from pathlib import Path
from types import ModuleType

from bloomish.deprecated import warn
from bloomish.deprecated.renamed_modules import RENAMED

PACKAGE = "bloomish.runtime."
ROOMS = {
    "": ("evaluate", "client", "inspect", "operate", "web", "simulation"),
    "node.": ("node.step", "node.clients", "node.replica", "node.status", "operate"),
    "store.": ("evaluate",),
    "input.": ("operate",),
}
"""For each old folder: the folders that have taken its modules."""


class MovedModules:
    """A finder and loader for the import system.  `folders` are those of `bloomish.runtime`."""

    def __init__(self, folders: Sequence[str]) -> None:
        self._folders = folders

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return how to import an old name, or None for any other name."""
        if not name.startswith(PACKAGE) or self._exists(old := name.removeprefix(PACKAGE)):
            return None
        if old in RENAMED:
            return ModuleSpec(name, self, loader_state=PACKAGE + RENAMED[old])  # type: ignore[arg-type]
        for folder, rooms in ROOMS.items():
            names = (f"{room}.{old.removeprefix(folder)}" for room in rooms)
            if old.startswith(folder) and (new := next(filter(self._exists, names), None)):
                return ModuleSpec(name, self, loader_state=PACKAGE + new)  # type: ignore[arg-type]
        return None

    def create_module(self, spec: ModuleSpec) -> None:
        """Leave it to Python to make an empty module, which `exec_module` replaces."""

    def exec_module(self, module: ModuleType) -> None:
        """Put the present module in the place of an old one."""
        assert module.__spec__ is not None
        present = module.__spec__.loader_state
        warn(f"`{module.__name__}`", f"use `{present}`")
        sys.modules[module.__name__] = import_module(present)

    def _exists(self, name: str) -> bool:
        paths = (Path(folder, *name.split(".")) for folder in self._folders)
        return any(
            path.with_suffix(".py").exists() or (path / "__init__.py").exists() for path in paths
        )
