"""Says on standard error how far a long command is, and whether it runs on the slow evaluator."""

import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import TracebackType

from bloomish.analysis.check_progress import reporting_progress_to
from bloomish.cli.terminal_escaping import unfiltered_stream
from bloomish.ir.control_characters import escape_control_characters
from bloomish.runtime.evaluate.evaluators import choose_evaluator

_SECONDS = 0.2
"""The least time between two texts on a terminal."""
_FILE_SECONDS = 10.0
"""The same for a file or a pipe, where each text stays as a line."""
VARIABLE = "BLOOMISH_PROGRESS_SECONDS"
"""The environment variable that replaces `_FILE_SECONDS`."""
_CLEAR = "\r\x1b[K"


def _log_interval_seconds() -> float:
    try:
        return float(os.environ.get(VARIABLE, _FILE_SECONDS))
    except ValueError:
        return _FILE_SECONDS


class ProgressLine:
    """Shows the latest text on a terminal, and removes it in the end.

    A file or a pipe gets a line from time to time, so a short command writes nothing there.
    `evaluator` is the one that the work was asked to run on, if the work runs rules.
    """

    def __init__(self, evaluator: str | None = None) -> None:
        self._is_terminal = sys.stderr.isatty()
        self._seconds = _SECONDS if self._is_terminal else _log_interval_seconds()
        self._next = time.monotonic() + self._seconds
        self._evaluator = evaluator

    def __call__(self, text: str) -> None:
        """Show a text in place of the one before."""
        if time.monotonic() < self._next:
            return
        self._next = time.monotonic() + self._seconds
        if self._evaluator is not None and choose_evaluator(self._evaluator) == "reference":
            text += ", on the slow reference evaluator"
        line = (
            f"{_CLEAR}{escape_control_characters(text)}"
            if self._is_terminal
            else f"{escape_control_characters(text)}\n"
        )
        unfiltered_stream(sys.stderr).write(line)
        sys.stderr.flush()

    async def refresh_until_cancelled(self, text: Callable[[], str]) -> None:
        """Show the current `text` again and again, until this is cancelled."""
        import asyncio  # takes long to import, and `check` does not need it

        while True:
            self(text())
            await asyncio.sleep(_SECONDS)

    def __enter__(self) -> ProgressLine:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if self._is_terminal:
            unfiltered_stream(sys.stderr).write(_CLEAR)
            sys.stderr.flush()


@contextmanager
def showing_progress(evaluator: str | None = "auto") -> Iterator[None]:
    """Show what analyses and searches within the `with` block report as their progress."""
    with ProgressLine(evaluator) as line, reporting_progress_to(line):
        yield
