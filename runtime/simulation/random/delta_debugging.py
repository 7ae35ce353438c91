"""Finds the few faults that a failure needs, out of the many that happened in the run.

The method is delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing
Input", 2002).  Cut the list into pieces and leave out one piece at a time.  If the run still fails,
go on with the shorter list.  If every piece is needed, try smaller pieces.
"""

from collections.abc import Callable, Sequence

MAX_RUNS = 400


def shrink_failing_input[T](
    items: Sequence[T], fails: Callable[[Sequence[T]], bool], max_runs: int = MAX_RUNS
) -> list[T]:
    """Return a part of `items`, in the same order, that still fails and needs each of its items.

    All items together must be known to fail.  After `max_runs` attempts the result may still
    contain items that are not needed.
    """
    needed = list(items)
    runs = 0

    def still_fails(candidate: Sequence[T]) -> bool:
        nonlocal runs
        runs += 1
        return fails(candidate)

    if needed and still_fails([]):
        return []
    pieces = 2
    while len(needed) > 1 and runs < max_runs:
        size = -(-len(needed) // pieces)
        chunks = [needed[start : start + size] for start in range(0, len(needed), size)]
        for left_out in range(len(chunks)):
            rest = [
                item for index, chunk in enumerate(chunks) if index != left_out for item in chunk
            ]
            if runs < max_runs and still_fails(rest):
                needed = rest
                pieces = max(2, pieces - 1)
                break
        else:
            if pieces >= len(needed):
                break
            pieces = min(len(needed), 2 * pieces)
    return needed
