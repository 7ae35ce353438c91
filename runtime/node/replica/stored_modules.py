"""Imports the modules that `stored_function_source.py` has kept, beside the installed ones."""

import builtins
import importlib
import json
import sys
import threading
import weakref
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from shutil import rmtree
from tempfile import mkdtemp
from types import ModuleType
from typing import Any
from zipfile import ZipFile

from bloomish.runtime.node.replica.global_definitions import project_of
from bloomish.runtime.node.replica.stored_function_source import archive_path, path_literals

_SWAPPING = threading.RLock()


class StoredModules:
    """The kept modules of a version.  Raise FileNotFoundError if there are none."""

    def __init__(self, store: Path, version: str) -> None:
        self._path = archive_path(store, version).absolute()
        self._modules: dict[str, ModuleType] = {}
        self._imported: dict[object, ModuleType] = {}
        self._is_in_use = False
        with ZipFile(self._path) as archive:
            names = [name for name in archive.namelist() if name.endswith(".py")]
            self._tops = {name.partition("/")[0].removesuffix(".py") for name in names}
            self._first: list[str] = json.loads(archive.comment or "[]")
            if named := path_literals([archive.read(name).decode() for name in names]):
                self._unpack(archive, named)

    def _unpack(self, archive: ZipFile, named: Sequence[Path]) -> None:
        """Put the modules into a folder in which they find the files beside them.

        Links lead to the installed files that the archive lacks.
        """
        projects = (project_of(name) for name in [*sys.modules] if self._has(name))
        root = next((project[0] for project in projects if project), Path.cwd())
        temporary = mkdtemp(prefix="bloomish-code-")
        weakref.finalize(self, rmtree, temporary, ignore_errors=True)
        self._path = Path(temporary, *root.parts[1:])
        archive.extractall(self._path)
        inner = {folder for name in archive.namelist() for folder in Path(name).parents}
        links: list[tuple[Path, Path]] = []
        for folder in inner:
            links += ((self._path / folder / one.name, one) for one in (root / folder).glob("*"))
        for copy, above in zip(self._path.parents, root.parents, strict=False):
            firsts = {part for path in named for part in path.parts if part != ".."}
            links += ((copy / part, above / part) for part in firsts)
        for link, installed in links:
            with suppress(OSError):
                if installed.suffix != ".py" and link.name != "__pycache__" and installed.exists():
                    link.symlink_to(installed)

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Let imports find these modules, in place of the installed ones."""
        with _SWAPPING:
            if self._is_in_use:
                yield
                return
            installed = self._take_out()
            sys.modules.update(self._modules)
            sys.meta_path.insert(0, self)
            self._is_in_use = True
            try:
                for name in self._first:
                    importlib.import_module(name)
                yield
            finally:
                self._is_in_use = False
                sys.meta_path.remove(self)
                self._modules = self._take_out()
                sys.modules.update(installed)

    def _has(self, module: str) -> bool:
        return module.partition(".")[0] in self._tops

    def _take_out(self) -> dict[str, ModuleType]:
        return {name: sys.modules.pop(name) for name in [*sys.modules] if self._has(name)}

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: object = None
    ) -> ModuleSpec | None:
        """Find a kept module, as an entry of `sys.meta_path`."""
        spec = PathFinder.find_spec(name, path or [str(self._path)]) if self._has(name) else None
        if spec is not None and spec.loader is not None:
            vars(spec.loader)["create_module"] = self._new_module
        return spec

    def _new_module(self, spec: ModuleSpec) -> ModuleType:
        """Return a module whose functions import the kept modules, also after `in_use`."""
        module = ModuleType(spec.name)
        vars(module)["__builtins__"] = {**vars(builtins), "__import__": self._import}
        return module

    def _import(
        self,
        name: str,
        globals: Mapping[str, Any] | None = None,
        locals: Mapping[str, Any] | None = None,
        fromlist: Sequence[str] = (),
        level: int = 0,
    ) -> ModuleType:
        if not level and not self._has(name):
            return builtins.__import__(name, globals, locals, fromlist)
        key = (name, (globals or {}).get("__package__"), *(fromlist or ()), level)
        if key not in self._imported:
            with self.in_use():
                self._imported[key] = builtins.__import__(name, globals, locals, fromlist, level)
        return self._imported[key]
