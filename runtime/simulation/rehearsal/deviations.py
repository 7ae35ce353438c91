"""The two ways in which a step of a coordinated program may differ from the original's.

A transaction may abort.  And rows of one message may take turns, if they race with each other.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import chain, combinations, islice

from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.simulation.rehearsal.original_world import Deviation, Part
from bloomish.runtime.simulation.rehearsal.stepped_world import Place, Sight

ABORTS = 64
"""At most so many sets of lost parts are tried for one way to group them."""
ORDERS = 12
"""So many orders of the rows are tried."""

Trial = Callable[[Deviation], Sight]
"""Returns what the original shows after the step, if the step deviates in some way."""


def explaining_abort(trial: Trial, parts: Sequence[Part], found: Sight) -> Deviation | None:
    """Return a loss of parts with which the original shows what was found, or None."""
    losses = chain(map(Deviation, _subsets(parts)), [Deviation(is_skipped=True)] * bool(parts))
    return next((loss for loss in losses if trial(loss) == found), None)


def has_a_reason(
    trial: Trial,
    parts: Sequence[Part],
    abort: Deviation,
    never_refused: Collection[tuple[str, str]],
    is_a_part: bool,
) -> bool:
    """Return whether a part of an aborted transaction is refused.

    A part that arrives although others are lost counts as refused: its receiver may say so.
    So does a part that would change nothing, unless its role and channel are `never_refused`.
    `is_a_part` says that the step's own row is a further part.
    """
    if not abort.is_skipped and len(abort.lost) < len(parts):
        return True
    with_all, with_none = trial(Deviation()), trial(Deviation(parts))
    if is_a_part and with_none == trial(Deviation(is_skipped=True)):
        return True
    return any(
        trial(Deviation([part])) == with_all or trial(Deviation({*parts} - {part})) == with_none
        for part in parts
        if (role_name(part.receiver), part.wire) not in never_refused
    )


def explaining_turns(trial: Trial, rows: int, found: Sight) -> Deviation | None:
    """Return an order of single rows with which the original shows what was found, or None.

    Turns are right if each row means something alone: two debits of one account must both count.
    They are wrong if the rows give a result only together, as in a sum.  They are also wrong if the
    last row wipes out the others, as when each member of a list replaces the list.
    """
    orders = (Deviation(turns=seed) for seed in range(ORDERS if rows > 1 else 0))
    if (order := next((one for one in orders if trial(one) == found), None)) is None:
        return None
    before, whole = trial(Deviation(is_skipped=True)), trial(Deviation())
    alone = [trial(Deviation(turns=order.turns, only=place)) for place in range(rows)]
    for place, together in whole.items():
        if together == found[place]:
            continue
        if together.difference(found[place], *(sight[place] for sight in alone)):
            return None
        first, last = (alone[at][place] - before[place] for at in (0, -1))
        if found[place] == alone[-1][place] and last and first - last and first | last <= together:
            return None
    return order


def deviates_in(
    places: Collection[Place], trial: Trial, parts: Sequence[Part], rows: int, found: Sight
) -> bool:
    """Return whether an abort or turns explain some places, while a race decides the others."""

    def narrowed(sight: Sight) -> Sight:
        return {place: sight[place] for place in places}

    def narrow_trial(deviation: Deviation) -> Sight:
        return narrowed(trial(deviation))

    return bool(
        explaining_abort(narrow_trial, parts, narrowed(found))
        or explaining_turns(narrow_trial, rows, narrowed(found))
    )


def _subsets(parts: Sequence[Part]) -> Iterator[list[Part]]:
    """Yield the sets of parts that an abort may have kept from taking effect, large ones first.

    If there are too many, the rows of one channel share their fate: on one link, and then on all.
    """
    groupings: tuple[Callable[[Part], object], ...] = (
        lambda part: part,
        lambda part: (part.wire, part.sender, part.receiver),
        lambda part: part.wire,
    )
    for group_of in groupings if 2 ** len(parts) <= ABORTS else groupings[1:]:
        by_group: dict[object, list[Part]] = {}
        for part in parts:
            by_group.setdefault(group_of(part), []).append(part)
        groups = [*by_group.values()]
        chosen = (one for size in range(len(groups), 0, -1) for one in combinations(groups, size))
        yield from ([*chain(*one)] for one in islice(chosen, ABORTS))
        if 2 ** len(groups) <= ABORTS:
            return
