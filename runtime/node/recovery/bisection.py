"""Finds what makes a tick fail: some arrived rows, commands of a log, or groups of a window.

A row or a command may fail only together with earlier ones, as two rows with one key do.  So the
search finds a prefix that fails, and succeeds without its last item.  That item gets the blame.
The groups of a window do not affect each other, so the search finds each that fails alone.

The search for a prefix takes long if many items fail.  So after 64 rows of one collection, the node
tries each other row of it alone, and rejects the rows that fail.  If that is not enough, it rejects
the rest of that collection.  Rows of other collections are never rejected for this reason.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence

from bloomish.runtime.evaluate.evaluator import Arrival, Row, TickFailed
from bloomish.runtime.node.recovery.failures import END_RANK, Probe

MOST_SEARCHES = 64
"""How many rows of a collection, or commands of a log, are found one by one in a tick."""

Ranks = list[tuple[int, int]]
"""Ranges of the ranks of commands, each with its start and its end."""


def rows_to_blame(
    probe: Probe, arrivals: Sequence[Arrival], failure: TickFailed, searches: Counter[str]
) -> dict[int, TickFailed]:
    """Choose rows of one collection to reject.  Return their positions, each with the reason.

    `searches` counts how often each collection was to blame in this tick.
    """
    length, why = _shortest_failing_prefix(
        lambda count: probe(arrivals[:count]), 0, len(arrivals), failure
    )
    collection = arrivals[length - 1][0]
    searches[collection] += 1
    if searches[collection] <= MOST_SEARCHES:
        return {length - 1: why}
    places = [place for place, (name, _) in enumerate(arrivals) if name == collection]
    if searches[collection] == MOST_SEARCHES + 1:
        alone = {place: found for place in places if (found := probe([arrivals[place]]))}
        if alone:
            return alone
    rest = f"one of the rest of {collection} in a batch in which {MOST_SEARCHES} of its rows failed"
    failure = TickFailed(why.rule, why.rows, f"{why.message} ({rest})", why.span, why.cause)
    return dict.fromkeys(places, failure)


def ranks_to_blame(try_without: Callable[[Ranks], TickFailed | None]) -> Ranks:
    """Return the ranks of the commands that must be skipped.

    After 64 commands, all later ones are skipped too.
    """
    skipped: Ranks = []

    def try_prefix(end: int) -> TickFailed | None:
        return try_without([*skipped, (end, END_RANK)])

    while try_without(skipped) is not None:
        if len(skipped) == MOST_SEARCHES:
            return [*skipped, (skipped[-1][1], END_RANK)]
        good = skipped[-1][1] if skipped else 0  # the commands before `good` do no harm
        step = 1
        while (failure := try_prefix(good + step)) is None:
            good = good + step
            step = 2 * step
            if good >= END_RANK:  # a function has failed once, and no command is to blame
                return skipped
        end, _ = _shortest_failing_prefix(try_prefix, good, good + step, failure)
        skipped.append((end - 1, end))
    return skipped


def groups_to_blame(
    try_only: Callable[[Sequence[Row]], TickFailed | None], groups: Sequence[Row]
) -> Iterator[tuple[Row, TickFailed]]:
    """Yield each group that fails alone, with its failure."""
    if not groups or (failure := try_only(groups)) is None:
        return
    if len(groups) == 1:
        yield groups[0], failure
    else:
        yield from groups_to_blame(try_only, groups[: len(groups) // 2])
        yield from groups_to_blame(try_only, groups[len(groups) // 2 :])


def _shortest_failing_prefix(
    try_prefix: Callable[[int], TickFailed | None], good: int, bad: int, failure: TickFailed
) -> tuple[int, TickFailed]:
    """Return the length of a prefix that fails only with its last item, and its failure.

    The prefix of the length `good` succeeds, and that of the length `bad` fails with `failure`.
    """
    while bad - good > 1:
        middle = (good + bad) // 2
        if (found := try_prefix(middle)) is None:
            good = middle
        else:
            bad = middle
            failure = found
    return bad, failure
