"""Reports the progress of a long check."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar

_SHOW: ContextVar[Callable[[str], None]] = ContextVar("show", default=lambda text: None)


@contextmanager
def reporting_progress_to(show: Callable[[str], None]) -> Iterator[None]:
    """Within the `with` block, pass each progress message to `show`."""
    before = _SHOW.set(show)
    try:
        yield
    finally:
        _SHOW.reset(before)


def show_progress(text: str) -> None:
    """Report how far the work is."""
    _SHOW.get()(text)


def iterate_with_progress(doing: str, names: Sequence[str]) -> Iterator[str]:
    """Yield each name, and report as progress that work on it begins."""
    for number, name in enumerate(names, 1):
        show_progress(f"{doing} {name} ({number:,} of {len(names):,})")
        yield name
