"""Keeps the imports of a checked file inside the trusted folders and the installed packages.

Loading a file adds folders to `sys.path`.  For a file in a package, one of them is above that
package, and so may be above the trusted folder.
"""

import shlex
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType

from bloomish.editor.trusted_folders import is_trusted, trusted_folders
from bloomish.ir.errors import BloomishError


class UntrustedImport(BloomishError, ImportError):
    """A module is neither installed nor in a trusted folder."""


class TrustedFinder:
    """Answers for the modules that Python would find in an untrusted folder, and for no others."""

    def __init__(self, installed: Sequence[str]) -> None:
        """`installed` is the `sys.path` with which the server has started."""
        self._installed = [*installed]
        self._local_packages: set[str] = set()
        """The top-level names that only a later entry of `sys.path` has supplied."""

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return what to import in place of an untrusted module, or raise UntrustedImport."""
        if path is not None and name.partition(".")[0] not in self._local_packages:
            return None
        found = PathFinder.find_spec(name, path)
        if found is None or self._is_installed(found):
            return None
        may_run = found.origin is None or is_trusted(Path(found.origin))
        if path is None:
            if not may_run and (hidden := PathFinder.find_spec(name, self._installed)):
                return hidden
            self._local_packages.add(name)
        return None if may_run else _package_without_code(found)

    def _is_installed(self, found: ModuleSpec) -> bool:
        """Return whether the first `sys.path` has a module at this place, under this name."""
        if found.origin is None:
            return False
        depth = found.name.count(".") + (found.submodule_search_locations is not None)
        folders = Path(found.origin).parents
        return depth < len(folders) and folders[depth] in map(Path, self._installed)


def _package_without_code(untrusted: ModuleSpec) -> ModuleSpec:
    """Return an empty package in place of one that surrounds a trusted folder.  Refuse all else."""
    folders = untrusted.submodule_search_locations or []
    if any(
        trusted.is_relative_to(Path(folder).resolve())
        for trusted in trusted_folders()
        for folder in folders
    ):
        empty = ModuleSpec(untrusted.name, None, is_package=True)
        empty.submodule_search_locations = folders
        return empty
    file = Path(str(untrusted.origin)).resolve()
    command = shlex.join(("bloomish", "lsp", "--trust", str(file.parent)))
    raise UntrustedImport(
        f"this import would run {file}, and its folder is not trusted",
        fix=f"if you trust the code in that folder, run `{command}`, and save the file",
    )


def restrict_imports() -> None:
    """From now on, import only what is installed, or in a trusted folder."""
    sys.meta_path.insert(sys.meta_path.index(PathFinder), TrustedFinder(sys.path))
