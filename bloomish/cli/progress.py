"""One line on a terminal that says how far a long search is."""

from __future__ import annotations

import sys
import time
from types import TracebackType

from bloomish.cli.terminal import unfiltered
from bloomish.ir.visible import visible

_SECONDS = 0.2
"""The least time between two texts."""
_CLEAR = "\r\x1b[K"


class ProgressLine:
    """Shows the latest text on standard error, and removes it in the end.

    If standard error is no terminal, nothing is shown.
    """

    def __init__(self) -> None:
        self._shows = sys.stderr.isatty()
        self._next = time.monotonic() + _SECONDS

    def __call__(self, text: str) -> None:
        """Show a text in place of the one before."""
        if self._shows and time.monotonic() >= self._next:
            self._next = time.monotonic() + _SECONDS
            unfiltered(sys.stderr).write(f"{_CLEAR}{visible(text)}")
            sys.stderr.flush()

    def __enter__(self) -> ProgressLine:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if self._shows:
            unfiltered(sys.stderr).write(_CLEAR)
            sys.stderr.flush()
