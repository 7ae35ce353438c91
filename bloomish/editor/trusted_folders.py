"""Decides which files the language server may run.

The list of trusted folders is in the user's own settings, so no project can declare itself trusted.
"""

import ast
import os
import re
import warnings
from pathlib import Path

from bloomish.ir.errors import BloomishError
from bloomish.output_files import NewFile, make_folder, replace_files

_IMPORT_LINE = re.compile(r"^\s*(?:from|import)\s+bloomish\b", re.MULTILINE)


def trust_file() -> Path:
    """Return the file that lists the trusted folders, one on each line."""
    settings = Path(os.environ.get("XDG_CONFIG_HOME", ""))
    if not settings.is_absolute():
        settings = Path.home() / ".config"
    return settings / "bloomish" / "trusted-folders"


def trusted_folders() -> list[Path]:
    """Return the trusted folders.  A line that is no absolute path trusts nothing."""
    try:
        lines = trust_file().read_bytes().splitlines()
    except FileNotFoundError:
        return []
    return [Path(os.fsdecode(line)) for line in lines if line.startswith(b"/")]


def trust_folder(folder: Path) -> None:
    """Let the server run the files in a folder, and in all folders below it."""
    folder = folder.resolve()
    if len(bytes(folder).splitlines()) > 1 or str(folder).endswith(("\n", "\r")):
        raise BloomishError(f"{str(folder)!r} has a line break in it", fix="rename the folder")
    _save_trusted_folders([*trusted_folders(), folder])


def distrust_folder(folder: Path) -> None:
    """Stop trusting a folder, and all folders below it."""
    folder = folder.resolve()
    remaining = [other for other in trusted_folders() if not other.is_relative_to(folder)]
    for outer in remaining:
        if folder.is_relative_to(outer):
            raise BloomishError(
                f"{folder} stays trusted, because it is inside {outer}",
                fix="distrust that folder, and trust only the projects in it that you know",
            )
    _save_trusted_folders(remaining)


def _save_trusted_folders(folders: list[Path]) -> None:
    content = b"".join(bytes(folder) + b"\n" for folder in dict.fromkeys(folders))
    make_folder(trust_file().parent)
    replace_files([NewFile(trust_file(), content)])


def is_trusted(path: Path) -> bool:
    """Return whether a path is in a trusted folder.  For a link, its destination counts."""
    return any(path.resolve().is_relative_to(folder) for folder in trusted_folders())


def imports_bloomish(text: str) -> bool:
    """Return whether Python text imports bloomish.  If the text is invalid, its lines decide."""
    if "bloomish" not in text:
        return False
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(text)
    except SyntaxError, ValueError, RecursionError, MemoryError:
        return _IMPORT_LINE.search(text) is not None
    modules = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            modules += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            modules.append(node.module)
    return any(module.partition(".")[0] == "bloomish" for module in modules)
