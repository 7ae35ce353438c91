"""Stores the Python source of a replica's functions, so that a later version may edit or lack them.

A replica runs the rules in its store until the log switches, and these rules need their own
functions.  So each version leaves its modules beside the store, in a zip file, together with the
modules of the same project that they import.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from types import ModuleType
from zipfile import ZIP_DEFLATED, ZipFile

from bloomish import ir
from bloomish.runtime.node.replica.global_definitions import imported_module, project_of
from bloomish.runtime.store.online_copy import sync_file
from bloomish.runtime.store.private_files import create_private_file, sync_folder


def _archive_path(store: Path, version: str) -> Path:
    return store.with_suffix(f".code-{version}.zip")


def has_stored_code(
    declared: ir.FunctionDecl | ir.LatticeDecl, is_service: bool, release: Sequence[int]
) -> bool:
    """Return whether the replicas of a release keep the code of a function, and can import it."""
    first_release = [0, 7] if is_service else [0, 10]
    is_importable = not declared.path.startswith("__main__:") and "<locals>" not in declared.path
    return is_importable and [*release] >= first_release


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
    if path.exists() or not (sources := dict(_module_sources(program))):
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
    homes = {declaration.path.partition(":")[0] for declaration in declared if declaration.digest}
    names = sorted(filter(project_of, homes))
    projects = {*map(project_of, names)}
    for name in names:  # the list grows while it is read
        module = sys.modules[name]
        ending = "/__init__.py" if hasattr(module, "__path__") else ".py"
        text = ""
        with suppress(OSError, TypeError):  # an empty file, or a package without a file
            text = inspect.getsource(module)
        yield name.replace(".", "/") + ending, text
        for other in (name.rpartition(".")[0], *_imported_names(module, text)):
            is_parent = name.startswith(f"{other}.") and other in sys.modules
            if other not in names and (is_parent or project_of(other) in projects):
                names.append(other)


def _imported_names(module: ModuleType, text: str) -> Iterator[str]:
    """Yield each name that the source `text` imports.  Some may not be modules."""
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = imported_module(node, module)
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
