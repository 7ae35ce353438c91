"""The pauses between the attempts of a retry."""

from collections.abc import Iterator


def doubling(first: float, longest: float) -> Iterator[float]:
    """Yield pauses in seconds for ever.  Each is twice the one before, up to the `longest`."""
    while True:
        yield first
        first = min(2 * first, longest)
