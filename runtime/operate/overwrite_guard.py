"""Replaces a file that the user has named, but only if the file is an earlier output.

A slip such as `--trace shop.py` or `--cluster cluster.toml` must not cost the user a file.
"""

from collections.abc import Callable
from pathlib import Path

from bloomish.ir.errors import BloomishError
from bloomish.output_files import is_pipe_or_device

TRACE = b'{"kind":"'
"""The first bytes of a trace."""
PAGE = b'<!doctype html>\n<html lang="en">'
"""The first bytes of a page that draws a run."""


def require_replaceable(path: Path, kind: str, is_of_kind: Callable[[Path], bool]) -> None:
    """Raise BloomishError if `path` is a file with content, and is not of this `kind`."""
    if (
        not is_pipe_or_device(path)
        and path.exists()
        and path.stat().st_size
        and not is_of_kind(path)
    ):
        raise BloomishError(
            f"{path} exists and is no {kind}, so it is not replaced", fix="name another file"
        )


def file_prefix_test(*beginnings: bytes) -> Callable[[Path], bool]:
    """Return a test of a file's first bytes."""

    def test(path: Path) -> bool:
        with path.open("rb") as file:
            return file.read(max(map(len, beginnings))).startswith(beginnings)

    return test
