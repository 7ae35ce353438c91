"""The insertions of a plan as text: a short entry for each role, or all details."""

from collections.abc import Hashable, Iterable, Iterator, Sequence

from bloomish.analysis.check_result import Point, Report
from bloomish.analysis.coordinate import Coordinated
from bloomish.analysis.coordination.attempt.plan_in_progress import LOSSES
from bloomish.analysis.coordination.channels.delivery_mechanism import Delivery
from bloomish.analysis.coordination.plan.coordination_plan import Detail, Insertion
from bloomish.analysis.report.text_formatting import wrap_after_label

ONLY_UNPROVED = (
    "a short search has found no race, so this is inserted only because a proof is missing. A "
    "race may still exist"
)
NO_MESSAGE = "no message; a write to the node's disk"
Entry = tuple[str, list[Detail]]
"""A heading, and the labelled texts below it."""


def summary_lines(coordinated: Coordinated) -> Iterator[str]:
    """Yield what each role gets, why, what that costs, and what stops it."""
    by_role: dict[str, list[Insertion]] = {}
    for insertion in sorted(coordinated.plan.insertions, key=_is_auxiliary):
        by_role.setdefault(insertion.role, []).append(insertion)
    entries = (entry for own in by_role.values() for entry in _role_entries(coordinated, own))
    for number, entry in enumerate(entries, 1):
        yield from _entry_lines(number, entry)


def detail_lines(coordinated: Coordinated) -> Iterator[str]:
    """Yield all that is known of the insertions.  Those that say the same share an entry."""
    groups: dict[Hashable, list[Insertion]] = {}
    for place, insertion in enumerate(coordinated.plan.insertions):
        likeness = (insertion.auxiliary_name, insertion.price.formula, insertion.price.stops)
        groups.setdefault(likeness if _is_auxiliary(insertion) else place, []).append(insertion)
    for number, group in enumerate(groups.values(), 1):
        if number > 1:
            yield ""
        heading = _heading(coordinated, group)
        yield from _entry_lines(number, (heading, [*_all_details(coordinated, group)]))


def labelled_lines(label: str, text: str) -> list[str]:
    return wrap_after_label(text, f"   {label:<8} ")


def is_only_unproved(insertion: Insertion, before: Report) -> bool:
    """Return whether a search for races ran, and found none that this insertion would settle."""
    affected = [
        verdict
        for verdict in before.verdicts
        if any(point.rule in insertion.rules for point in verdict.points)
    ]
    if isinstance(insertion, Delivery) and not affected:
        return False  # it serves a table that only the plan keeps, so no search has looked at it
    has_race = any(verdict.counterexample for verdict in affected or before.verdicts)
    return insertion.is_for_races and before.searched is not None and not has_race


def _is_auxiliary(insertion: Insertion) -> bool:
    return bool(insertion.auxiliary_name)


def _entry_lines(number: int, entry: Entry) -> Iterator[str]:
    heading, details = entry
    yield f"{number}. {heading}"
    for label, text in details:
        yield from labelled_lines(label, text)


def _heading(coordinated: Coordinated, group: Sequence[Insertion]) -> str:
    first = group[0]
    what = coordinated.plan.rule_locations.rewrite(first.what, first.roles)
    if len(group) > 1:
        what = _auxiliary_text(group)
    elif first.has_queue and first.entries:
        others = (one for one in coordinated.plan.insertions if one is not first)
        if any(one.has_queue and one.role == first.role for one in others):
            what += f", for {', '.join(first.entries)}"
    titles = " and ".join(dict.fromkeys(insertion.title for insertion in group))
    roles = ", ".join(dict.fromkeys(insertion.role for insertion in group))
    return f"{titles} at {roles}: {what}"


def _auxiliary_text(insertions: Iterable[Insertion]) -> str:
    """Return a text such as "FIFO channels for Wire.charge, Wire.ship"."""
    entries = _group_by_text(
        (entry, insertion.auxiliary_name) for insertion in insertions for entry in insertion.entries
    )
    return "; ".join(f"{name} for {channels}" for channels, name in entries)


def _group_by_text(pairs: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Return each text of some pairs of a name and a text once, with the list of its names."""
    names: dict[str, dict[str, None]] = {}
    for name, text in pairs:
        names.setdefault(text, {})[name] = None
    return [(", ".join(listed), text) for text, listed in names.items()]


def _rule_reasons(coordinated: Coordinated, group: Iterable[Insertion]) -> list[str]:
    """Return why the rules of some insertions need them.  The rules with a race come first."""
    locations = coordinated.plan.rule_locations
    rules: dict[str, list[str]] = {}
    for insertion in group:
        is_unproved = is_only_unproved(insertion, coordinated.before)
        points = {rule: _point_of(coordinated, insertion, rule) for rule in insertion.rules}
        for rule, point in sorted(points.items(), key=lambda pair: _evidence_rank(pair[1])):
            roles = [point.role] if point else insertion.roles
            if point:
                reason = point.reason if is_unproved else insertion.explain_point(point)
            else:
                reason = insertion.explain_rule(rule)
            located = rules.setdefault(locations.rewrite(reason, roles), [])
            located.append(locations.locate([rule], roles))
    return [f"{locations.locate(located)}: {reason}" for reason, located in rules.items()]


def _point_of(coordinated: Coordinated, insertion: Insertion, rule: str) -> Point | None:
    """Return the point of `check` that says why a rule needs an insertion, if there is one.

    Another role may have a rule with the same id, and one rule may both lose and reorder rows.
    """
    sources = coordinated.plan.rule_locations.sources.get(rule, ())
    is_own = any(source.role in insertion.roles for source in sources)
    points = (
        point
        for point in coordinated.before.points
        if point.rule == rule
        if point.role in insertion.roles or point.id in insertion.points or not is_own
    )
    return min(
        points,
        key=lambda point: (point.role not in insertion.roles, point.kind in LOSSES),
        default=None,
    )


def _evidence_rank(point: Point | None) -> int:
    return 2 if point is None else 0 if point.counterexample else 1


def _entry_reasons(coordinated: Coordinated, group: Iterable[Insertion]) -> list[str]:
    """Return why the rows of each entry go through its insertion."""
    pairs = (
        pair
        for insertion in group
        for pair in zip(insertion.entries, located_reasons(coordinated, insertion), strict=False)
    )
    return [f"{entries}: {reason}" for entries, reason in _group_by_text(pairs)]


def located_reasons(coordinated: Coordinated, insertion: Insertion) -> list[str]:
    """Return `reasons` with source lines.  An auxiliary insertion serves another role's rules."""
    roles = () if _is_auxiliary(insertion) else insertion.roles
    return [coordinated.plan.rule_locations.rewrite(why, roles) for why in insertion.reasons]


def _own_details(coordinated: Coordinated, insertion: Insertion) -> Iterator[Detail]:
    locations = coordinated.plan.rule_locations
    for label, text in insertion.details():
        # Only `nodes` is about the rules that send to the role.
        yield label, locations.rewrite(text, () if label == "nodes" else insertion.roles)
    if insertion.warning:
        yield "warning", locations.rewrite(insertion.warning)


# ------------------------------------------------------------------ the summary


def _role_entries(coordinated: Coordinated, insertions: Sequence[Insertion]) -> Iterator[Entry]:
    """Yield an entry for each main insertion of a role.  The first also has the auxiliary ones."""
    auxiliary = [insertion for insertion in insertions if _is_auxiliary(insertion)]
    main = [insertion for insertion in insertions if not _is_auxiliary(insertion)]
    if not main:
        yield _heading(coordinated, auxiliary), [*_summary(coordinated, auxiliary, ())]
    for place, insertion in enumerate(main):
        details = _summary(coordinated, [insertion], () if place else auxiliary)
        yield _heading(coordinated, [insertion]), [*details]


def _summary(
    coordinated: Coordinated, group: Sequence[Insertion], auxiliary: Sequence[Insertion]
) -> Iterator[Detail]:
    first = group[0]
    if auxiliary:
        yield "and", _auxiliary_text(auxiliary)
    if reasons := _rule_reasons(coordinated, group) or _entry_reasons(coordinated, group):
        yield "why", reasons[0]
    if is_only_unproved(first, coordinated.before):
        yield "evidence", ONLY_UNPROVED
    for insertion in (*group, *auxiliary):
        for label, text in _own_details(coordinated, insertion):
            if label in insertion.summary_labels:
                yield label, text
    yield "price", _total_price_text([*group, *auxiliary])
    yield "stops", first.price.stops


def _total_price_text(insertions: Iterable[Insertion]) -> str:
    """Add up some prices.  A sum is an upper bound, because an operation need not use all."""
    by_unit: dict[str, list[float]] = {}
    for insertion in insertions:
        if messages := insertion.price.messages:
            by_unit.setdefault(insertion.priced_per, []).append(messages)
    totals = (
        "at most " * (len(counts) > 1) + _messages_text(sum(counts), rule_node)
        for rule_node, counts in by_unit.items()
    )
    return ", and ".join(totals) or NO_MESSAGE


def _messages_text(count: float, unit: str) -> str:
    return f"{count:g} {'message' if count == 1 else 'messages'} per {unit}"


# ------------------------------------------------------------------ the details


def _all_details(coordinated: Coordinated, group: Sequence[Insertion]) -> Iterator[Detail]:
    first = group[0]
    if all(is_only_unproved(insertion, coordinated.before) for insertion in group):
        yield "evidence", ONLY_UNPROVED
    yield from (("rules", reason) for reason in _rule_reasons(coordinated, group))
    if first.entries and len(group) == 1:
        yield "channels", ", ".join(first.entries)
    yield from (("because", reason) for reason in _entry_reasons(coordinated, group))
    for insertion in group:
        yield from _own_details(coordinated, insertion)
    prices = _group_by_text(
        (", ".join(insertion.entries), _price_text(insertion)) for insertion in group
    )
    for entries, price in prices:
        if len(group) > 1:
            price += f", for each of {entries if len(prices) > 1 else 'these channels'}"
        yield "price", price
    yield "stops", first.price.stops
    if roles := ", ".join(first.to_replicate):
        yield "groups", f"to go on while one machine is down, write `{roles}`"
    if inserted := sum(len(insertion.inserted) for insertion in group):
        yield "inserts", f"{inserted} rules"


def _price_text(insertion: Insertion) -> str:
    price = insertion.price
    if not price.messages:
        return NO_MESSAGE
    trips = "1 round trip" if price.round_trips == 1 else f"{price.round_trips:g} round trips"
    return f"{_messages_text(price.messages, insertion.priced_per)} ({price.formula}), {trips}"
