"""Puts the figures of several sizes beside that of the smallest one."""

from collections.abc import Iterator, Mapping

from benchmarks.row import Row, beside


def grown(
    what: str,
    unit: str,
    found: Mapping[int, float],
    things: str,
    *,
    at_least: float | None = None,
    at_most: float | None = None,
) -> Iterator[Row]:
    """Yield a row for each size, the smallest first.  The limits are for its ratio."""
    smallest = next(iter(found))
    for size, figure in found.items():
        yield beside(
            f"{what}, {size:,} {things}",
            unit,
            figure,
            f"{smallest:,}",
            found[smallest],
            at_least=at_least,
            at_most=at_most,
        )
