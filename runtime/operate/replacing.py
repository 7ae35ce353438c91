"""Replaces a file that the user has named, but only if the file is an earlier output.

A slip such as `--trace shop.py` or `--cluster cluster.toml` must not cost the user a file.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from secrets import token_hex

from bloomish.ir.errors import BloomishError

TRACE, PAGE = b'{"kind":"', b'<!doctype html>\n<html lang="en">'
"""The first bytes of a trace, and of a page that draws a run."""


def require_replaceable(path: Path, kind: str, is_of_kind: Callable[[Path], bool]) -> None:
    """Raise BloomishError if `path` is a file with content, and is not of this `kind`."""
    if not _is_stream(path) and path.exists() and path.stat().st_size and not is_of_kind(path):
        raise BloomishError(
            f"{path} exists and is no {kind}, so it is not replaced\n"
            "  help: name another file, or delete this one first"
        )


def begins_with(*beginnings: bytes) -> Callable[[Path], bool]:
    """Return a test of a file's first bytes."""

    def test(path: Path) -> bool:
        with path.open("rb") as file:
            return file.read(max(map(len, beginnings))).startswith(beginnings)

    return test


def replace_file(path: Path, content: bytes, mode: int | None = None) -> None:
    """Write a file.  A crash or a full disk leaves the old content or the new content.

    Without a `mode`, an old file keeps its permissions.
    """
    if _is_stream(path):
        path.write_bytes(content)
        return
    path = path.resolve()
    draft = path.with_name(f".bloomish-{token_hex(8)}")
    try:
        draft.touch(mode or 0o666)
        if mode is None and path.exists():
            draft.chmod(path.stat().st_mode)
        with draft.open("wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(path)
    finally:
        draft.unlink(missing_ok=True)


def _is_stream(path: Path) -> bool:
    """Return whether a path is a pipe or a device.  `/dev/stdout` is one, wherever it leads."""
    is_descriptor = path.absolute().parent in (Path("/dev"), Path("/dev/fd"))
    return is_descriptor or (path.exists() and not path.is_file())
