"""Writes a small file as a whole: a cluster file, a certificate, or a file of an export."""

from __future__ import annotations

import os
from pathlib import Path
from secrets import token_hex

DRAFT = ".bloomish-"
"""How the name of an unfinished file begins.  A killed process may leave one."""


def replace_file(path: Path, content: bytes, mode: int | None = None) -> None:
    """Write a file.  A crash or a full disk leaves the old content or the new content.

    Without a `mode`, an old file keeps its permissions.
    """
    if is_stream(path):
        path.write_bytes(content)
        return
    path = path.resolve()
    draft = path.with_name(f"{DRAFT}{token_hex(8)}")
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


def is_stream(path: Path) -> bool:
    """Return whether a path is a pipe or a device.  `/dev/stdout` is one, wherever it leads."""
    is_descriptor = path.absolute().parent in (Path("/dev"), Path("/dev/fd"))
    return is_descriptor or (path.exists() and not path.is_file())
