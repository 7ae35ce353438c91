"""Reads the modules of the user's project that some modules import, also inside functions."""

import ast
import inspect
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from importlib.util import decode_source, resolve_name
from pathlib import Path
from typing import NamedTuple

from bloomish.runtime.node.replica.global_definitions import project_of

Project = tuple[Path, str]


class Source(NamedTuple):
    """The text of a module.  That of a folder without `__init__.py` is empty."""

    text: str
    is_package: bool


def modules_of_file(file: str) -> list[str]:
    """Return the names under which a file is loaded, by whichever path."""
    path = Path(file)
    files = ((name, getattr(module, "__file__", None)) for name, module in [*sys.modules.items()])
    return [
        name
        for name, own in files
        if path.name and isinstance(own, str) and own.endswith(path.name)
        if Path(own).resolve() == path.resolve()
    ]


def imported_sources(modules: Iterable[str]) -> dict[str, Source]:
    """Return the sources of some loaded modules, and of all that they import from their project."""
    found: dict[str, Source] = {}
    waiting = [(name, project) for name in sorted(modules) if (project := project_of(name))]
    for name, project in waiting:  # the list grows while it is read
        if name not in found and (source := module_source(name, project)) is not None:
            found[name] = source
            parent = name.rpartition(".")[0]
            imported = imported_names(parsed(source.text), name if source.is_package else parent)
            waiting += ((other, project) for other in (parent, *imported))
    return found


def module_source(name: str, project: Project) -> Source | None:
    """Return the source of a module if it belongs to a project.  It need not be loaded."""
    root, package = project
    if project_of(name) == project:
        module, text = sys.modules[name], ""
        with suppress(OSError):  # an empty file
            text = inspect.getsource(module)
        return Source(text, hasattr(module, "__path__"))
    top = name.partition(".")[0]
    is_foreign = getattr(sys.modules.get(top), "__file__", None) and project_of(top) != project
    if not name or is_foreign or package not in ("", top) or top in sys.stdlib_module_names:
        return None
    path = root.joinpath(*name.split("."))
    for file in (path / "__init__.py", path.with_suffix(".py")):
        with suppress(OSError, SyntaxError, ValueError):
            return Source(decode_source(file.read_bytes()), file.parent == path)
    return Source("", True) if any(path.glob("*.py")) or _is_loaded_folder(name, path) else None


def _is_loaded_folder(name: str, path: Path) -> bool:
    folders = getattr(sys.modules.get(name), "__path__", ())
    return any(Path(folder).resolve() == path for folder in folders)


@lru_cache(maxsize=64)
def parsed(text: str) -> ast.Module:
    """Return the statements of a module, without those that run only in a script."""
    try:
        body = ast.parse(text).body
    except SyntaxError, ValueError:  # nothing can import this module
        body = []
    return ast.Module([one for one in body if not _is_for_script(one)], [])


def _is_for_script(statement: ast.stmt) -> bool:
    match statement:
        case ast.If(
            ast.Compare(ast.Name("__name__"), [ast.Eq()], [ast.Constant("__main__")]), _, []
        ):
            return True
    return False


def imported_names(code: ast.AST, package: str) -> Iterator[str]:
    """Yield each name that some code in a package imports.  Some may not be modules."""
    for node in ast.walk(code):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            with suppress(ImportError):
                base = resolve_name("." * node.level + (node.module or ""), package)
                yield from (base, *(f"{base}.{alias.name}" for alias in node.names))
