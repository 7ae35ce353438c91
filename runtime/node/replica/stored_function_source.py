"""Stores the Python source of the functions of a service, so that the service can be rolled back.

A replica runs the rules in its store until the log switches.  The files of an earlier version lack
the functions that these rules have added.  So each version leaves its modules beside the store, in
a zip file, together with the modules of the same project that they import.

Under `run --reload`, any program does that, and a function may change in place.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from importlib.util import resolve_name
from pathlib import Path
from types import ModuleType
from zipfile import ZIP_DEFLATED, ZipFile

from bloomish import ir
from bloomish.runtime.node.reload_environment import is_reloading
from bloomish.runtime.store.online_copy import sync_file
from bloomish.runtime.store.private_files import create_private_file, sync_folder

_FOREIGN = ("bloomish", "__main__")
"""Modules that are never kept.  A script could start another node if it ran again."""


def _archive_path(store: Path, version: str) -> Path:
    return store.with_suffix(f".code-{version}.zip")


def store_code(store: Path, version: str, program: ir.Program, needed: Collection[str]) -> None:
    """Save the code of a version that was just loaded.

    Delete the code of versions that are not `needed`.
    """
    draft = _archive_path(store, "new")
    draft.unlink(missing_ok=True)
    for file in store.parent.glob(_archive_path(store, "[0-9a-f]" * len(version)).name):
        if file not in (_archive_path(store, name) for name in needed):
            file.unlink()
    path = _archive_path(store, version)
    is_wanted = program.service is not None or is_reloading()
    if not is_wanted or path.exists() or not (sources := dict(_module_sources(program))):
        return
    create_private_file(draft)
    with ZipFile(draft, "w", ZIP_DEFLATED) as archive:
        for name, text in sources.items():
            archive.writestr(name, text)
    sync_file(draft)
    draft.replace(path)
    sync_folder(path.parent)


def _module_sources(program: ir.Program) -> Iterator[tuple[str, str]]:
    """Yield the name in the archive and the text of each module that the functions need."""
    declared: list[ir.FunctionDecl | ir.LatticeDecl] = [*program.functions, *program.lattices]
    homes = {declaration.path.partition(":")[0] for declaration in declared}
    names = sorted(name for name in homes if _import_root(name))
    projects = {*map(_project_key, names)}
    for name in names:  # the list grows while it is read
        module = sys.modules[name]
        ending = "/__init__.py" if hasattr(module, "__path__") else ".py"
        text = ""
        with suppress(OSError, TypeError):  # an empty file, or a package without a file
            text = inspect.getsource(module)
        yield name.replace(".", "/") + ending, text
        for other in (name.rpartition(".")[0], *_imported_names(module, text)):
            is_parent = name.startswith(f"{other}.") and other in sys.modules
            if other not in names and (
                is_parent or (_import_root(other) and _project_key(other) in projects)
            ):
                names.append(other)


def _import_root(name: str) -> Path | None:
    """Return the folder from which a module of the user was imported."""
    file = getattr(sys.modules.get(name), "__file__", None) or ""
    if name.partition(".")[0] in _FOREIGN or not file.endswith(".py"):
        return None
    path = Path(file).resolve()
    return path.parents[name.count(".") + (path.name == "__init__.py")]


def _project_key(name: str) -> tuple[Path | None, str]:
    """Return a key that is equal for modules of one project, such as an installed package."""
    root = _import_root(name)
    is_installed = root is not None and root.name in ("site-packages", "dist-packages")
    return root, name.partition(".")[0] * is_installed


def _imported_names(module: ModuleType, text: str) -> Iterator[str]:
    """Yield each name that the source `text` imports.  Some may not be modules."""
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            with suppress(ImportError):
                base = resolve_name("." * node.level + (node.module or ""), module.__package__)
                yield from (base, *(f"{base}.{alias.name}" for alias in node.names))


@contextmanager
def use_stored_modules(store: Path, version: str) -> Iterator[None]:
    """Let imports find the kept modules of a version, in place of the installed ones.

    Raise OSError if there are none.
    """
    path = _archive_path(store, version).absolute()
    with ZipFile(path) as archive:
        tops = {name.partition("/")[0].removesuffix(".py") for name in archive.namelist()}

    def take_out() -> dict[str, ModuleType]:
        names = [name for name in [*sys.modules] if name.partition(".")[0] in tops]
        return {name: sys.modules.pop(name) for name in names}

    installed = take_out()
    sys.path.insert(0, str(path))
    try:
        yield
    finally:
        sys.path.remove(str(path))
        take_out()
        sys.modules.update(installed)
