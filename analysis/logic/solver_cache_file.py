"""A file in the cache folder with answers of the solver, which all processes share."""

import re
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from pathlib import Path

CACHE_BYTES = 4_000_000
"""A file that reaches this size is started anew."""


class AnswerFile:
    """Each line has the digest of a question, and an answer that matches `form`."""

    def __init__(self, path: Path, form: str) -> None:
        self._path = path
        self._line = re.compile(rf"^(\w+) ({form})$", re.MULTILINE | re.ASCII)
        self._known: dict[str, str] = {}
        self._bytes_read = 0
        with suppress(OSError):
            if path.stat().st_size > CACHE_BYTES:
                path.unlink()

    def get(self, digest: str) -> str | None:
        """Return an answer, also if another process has just found it.  Skip damaged lines."""
        if digest not in self._known:
            with suppress(OSError), self._path.open("rb") as file:
                file.seek(self._bytes_read)
                lines, end, _ = file.read().rpartition(b"\n")
                self._bytes_read += len(lines + end)
                self._known |= self._line.findall(lines.decode("ascii", "replace"))
        return self._known.get(digest)

    def get_or_compute(self, digest: str, find_out: Callable[[], str]) -> str:
        """Return an answer.  If there is none, find it out and add it to the file."""
        if (found := self.get(digest)) is None:
            found = self._known[digest] = find_out()
            with suppress(OSError):
                self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                with self._path.open("a") as file:
                    file.write(f"{digest} {found}\n")
        return found


answer_file = cache(AnswerFile)
"""Return the one `AnswerFile` of this process for a path."""
