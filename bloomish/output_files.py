"""Writes the files that a user names.  Every command writes through this module.

- A symbolic link stays, and the file that it leads to is written.
- A file is written beside its place, and then renamed.  So a crash or a full disk leaves the old
  content or the new content.
- An error names the path as the user has written it.
"""

import errno
import os
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory
from typing import NamedTuple

from bloomish.operating_system import sync

DRAFT = ".bloomish-"
"""How the name of an unfinished file begins.  A killed process may leave one."""
FULL_DISK = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
"""The numbers of the errors that mean that a file does not fit."""
PRIVATE = 0o600
"""The mode of a file that only its owner may read."""
MAKE_ROOM = "make room on the disk, and run the command again"


class WriteFailed(OSError):
    """A file could not be written.  An earlier file of that name is as it was."""

    def __init__(self, number: int | None, reason: str, path: Path) -> None:
        super().__init__(number, reason, str(path))
        link = f", a link to {os.readlink(path)}" if os.path.islink(path) else ""
        self.what = f"cannot write {path}{link}: {reason}"
        self.fix = "check its folder, its permissions and its disk, and run the command again"
        if number in FULL_DISK:
            self.fix = MAKE_ROOM

    def __str__(self) -> str:
        return self.what


class NewFile(NamedTuple):
    """The content for a path.  Without a `mode`, an old file keeps its permissions."""

    path: Path
    content: bytes
    mode: int | None = None


def replace_file(path: Path, content: bytes, mode: int | None = None) -> None:
    """Write a file as a whole, or raise WriteFailed."""
    replace_files([NewFile(path, content, mode)])


def replace_files(files: Iterable[NewFile]) -> None:
    """Write files that belong together, or raise WriteFailed.  A full disk changes none of them."""
    with ExitStack() as cleanup:
        renames = []
        for path, content, mode in files:
            with reporting_write_errors(path):
                if is_pipe_or_device(path):
                    path.write_bytes(content)
                    continue
                target = resolve_links(path)
                draft = target.with_name(f"{DRAFT}{token_hex(8)}")
                draft.touch(mode or 0o666)
                cleanup.callback(draft.unlink, missing_ok=True)
                if mode is None and target.exists():
                    draft.chmod(target.stat().st_mode)
                with draft.open("wb") as file:
                    file.write(content)
                    file.flush()
                    sync(file.fileno())
                renames.append((path, draft, target))
        for path, draft, target in renames:
            with reporting_write_errors(path):
                draft.replace(target)
        cleanup.pop_all()  # no draft is left


def make_folder(path: Path) -> None:
    """Create a folder with its parents, unless it exists.  Raise WriteFailed."""
    with reporting_write_errors(path):
        if path.is_symlink():
            resolve_links(path).mkdir(exist_ok=True)
        else:
            path.mkdir(parents=True, exist_ok=True)


@contextmanager
def draft_folder(path: Path, beside: Path, prefix: str) -> Iterator[Path]:
    """Yield a private temporary folder in `beside`, in which to make a large file for `path`.

    Raise WriteFailed if the folder cannot be made, or if the disk becomes full in the block.
    """
    with reporting_write_errors(path):
        temporary = TemporaryDirectory(prefix=prefix, dir=beside)
    with temporary as folder:
        try:
            yield Path(folder)
        except OSError as fault:
            if fault.errno not in FULL_DISK:
                raise  # it may be an error of reading, or of the network
            with reporting_write_errors(path):
                raise


@contextmanager
def reporting_write_errors(path: Path) -> Iterator[None]:
    """Turn each OSError of the block into a WriteFailed that names `path`."""
    try:
        yield
    except WriteFailed, BrokenPipeError:
        raise
    except OSError as fault:
        raise WriteFailed(fault.errno, fault.strerror or str(fault), path) from fault


def resolve_links(path: Path) -> Path:
    """Return the path that a symbolic link leads to in the end, or else `path` itself.

    No file need be there yet.  Raise OSError if the links form a cycle.
    """
    if not path.is_symlink():
        return path
    target = Path(os.path.realpath(path))
    if target.is_symlink():
        raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), str(path))
    return target


def is_pipe_or_device(path: Path) -> bool:
    """Return whether a path is a pipe or a device.  `/dev/stdout` is one, wherever it leads."""
    is_descriptor = path.absolute().parent in (Path("/dev"), Path("/dev/fd"))
    return is_descriptor or (path.exists() and not path.is_file())
