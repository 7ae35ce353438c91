"""Stores the Python source of a replica's functions, so that a later version may edit or lack them.

A replica runs the rules in its store until the log switches, and these rules need their own
functions.  So each version leaves its modules beside the store, in a zip file, together with the
modules of the same project that they import, and the text files that they name.
"""

import ast
import json
import os
import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile

from bloomish import ir
from bloomish.runtime.node.replica.global_definitions import project_of
from bloomish.runtime.node.replica.project_modules import imported_sources, parsed
from bloomish.runtime.store.online_copy import sync_file
from bloomish.runtime.store.private_files import create_private_file, sync_folder

TEXT_FILES = ".csv .html .ini .j2 .jinja .json .md .sql .toml .tsv .txt .xml .yaml .yml".split()
"""Other files may be keys or databases, so they are not stored."""
LARGEST_FILE = 1 << 20


def archive_path(store: Path, version: str) -> Path:
    """Return the zip file with the code of a version."""
    return store.with_suffix(f".code-{version}.zip")


def has_stored_code(
    declared: ir.FunctionDecl | ir.LatticeDecl, is_service: bool, release: Sequence[int]
) -> bool:
    """Return whether the replicas of a release keep the code of a function, and can import it."""
    first_release = [0, 7] if is_service else [0, 10]
    is_importable = not declared.path.startswith("__main__:") and "<locals>" not in declared.path
    return is_importable and [*release] >= first_release


def store_code(
    store: Path,
    version: str,
    program: ir.Program,
    untraced: Collection[str],
    needed: Collection[str],
) -> None:
    """Save the code of a version that was just loaded, with its `untraced_modules`.

    Delete the code of versions that are not `needed`.
    """
    draft = archive_path(store, "new")
    draft.unlink(missing_ok=True)
    for file in store.parent.glob(archive_path(store, "[0-9a-f]" * len(version)).name):
        if file not in (archive_path(store, name) for name in needed):
            file.unlink()
    path = archive_path(store, version)
    declared: list[ir.FunctionDecl | ir.LatticeDecl] = [*program.functions, *program.lattices]
    homes = {declaration.path.partition(":")[0] for declaration in declared if declaration.digest}
    if path.exists() or not (sources := imported_sources({*homes, *untraced})):
        return
    texts = {
        name.replace(".", "/") + ("/__init__.py" if source.is_package else ".py"): source.text
        for name, source in sources.items()
    }
    roots = sorted({project[0] for project in map(project_of, homes) if project})
    create_private_file(draft)
    with ZipFile(draft, "w", ZIP_DEFLATED) as archive:
        # These modules may fill what the functions read, so they are imported again in this order.
        archive.comment = json.dumps([name for name in [*sys.modules] if name in untraced]).encode()
        for name, text in texts.items():
            archive.writestr(name, text)
        named = {name: root / name for root in roots for name in named_files(root, texts)}
        for name, file in named.items():
            if file.suffix in TEXT_FILES and os.access(file, os.R_OK):
                if file.stat().st_size <= LARGEST_FILE:
                    archive.writestr(name, file.read_bytes())
    sync_file(draft)
    draft.replace(path)
    sync_folder(path.parent)


def path_literals(texts: Collection[str]) -> list[Path]:
    """Return the strings in some modules that may name a file, if the modules seek one."""
    if not any(word in text for text in texts for word in ("__file__", "resources", "pkgutil")):
        return []
    nodes = (node for text in texts for node in ast.walk(parsed(text)))
    strings = {node.value for node in nodes if isinstance(node, ast.Constant)}
    named = (
        one for one in strings if isinstance(one, str) and len(one) < 200 and one.isprintable()
    )
    return sorted({Path(), *(Path(one.lstrip("/")) for one in named)})


def named_files(root: Path, texts: Mapping[str, str]) -> Iterator[str]:
    """Yield the files of a project that strings in its modules name, alone or together."""
    named = [
        path
        for path in path_literals(texts.values())
        if path.parts and not any(part.startswith(".") for part in path.parts)
    ]
    folders = sorted({folder for name in texts for folder in Path(name).parents})
    for folder in folders:  # the list grows while it is read
        for path in (folder / one for one in named):
            with suppress(OSError):
                if (file := root / path).is_dir():
                    folders += [path] * (path not in folders and not file.is_symlink())
                elif file.is_file():
                    yield path.as_posix()
