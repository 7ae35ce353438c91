"""A plan of coordination as text, and as data: what is inserted where, and at what price."""

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from bloomish.analysis.audit.required_guarantees import one_for_each_rule
from bloomish.analysis.coordinate import Coordinated
from bloomish.analysis.coordination.order.mechanism import Consensus, Order
from bloomish.analysis.coordination.plan.coordination_plan import (
    CoordinationPlan,
    Insertion,
    Proposal,
)
from bloomish.analysis.coordination.plan.rule_locations import without_repeated_files
from bloomish.analysis.coordination.waits.mechanism import Watermark
from bloomish.analysis.proofs.replica_agreement_steps import SKIPPED
from bloomish.analysis.report.idle_traffic import idle_traffic
from bloomish.analysis.report.insertion_text import (
    detail_lines,
    is_only_unproved,
    labelled_lines,
    located_reasons,
    summary_lines,
)
from bloomish.analysis.report.json_report import as_json
from bloomish.analysis.report.ledger_text import (
    ledger_summary_lines,
    whole_ledger_lines,
    with_source_lines,
)
from bloomish.analysis.report.text_formatting import WIDTH, wrap_after_label
from bloomish.analysis.verdicts.verdict_assignment import QUEUED, SPLIT
from bloomish.ir.errors import location_text, pluralize

OWN_ROWS = "the rules for these depend on the node that runs them"
PROTOCOL_HINT = (
    "If the program settles this itself, as a protocol does, say so: `protocol(by=...)`."
)
INSERTION_KEYS = (
    *("mechanism", "role", "points", "rules", "entries", "gate", "inserted", "has_log"),
    *("to_replicate", "together", "apart", "agreed", "unordered", "bundled", "timers", "layout"),
    *("reclaimed", "growing", "checked_keys", "unread", "only_sender", "whole", "waits", "shards"),
)
"""The attributes that JSON shows if an insertion has them, besides its texts and its price."""


def render(coordinated: Coordinated, details: bool = False) -> str:
    """Return the plan as text.  Without `details`, an ordinary plan fits one screen."""
    paragraphs = ("\n".join(lines) for lines in _paragraphs(coordinated, details))
    return "\n\n".join(filter(None, paragraphs)) + "\n"


def as_data(coordinated: Coordinated) -> dict[str, Any]:
    """Return the plan as data for JSON.  `rule` and `rules` have ids, and texts source lines."""
    plan = coordinated.plan
    locations = plan.rule_locations
    located = replace(
        plan,
        insertions=(),
        refusals=tuple(
            replace(refusal, why=refusal.reason(locations)) for refusal in plan.refusals
        ),
        proposals=tuple(
            replace(proposal, text=locations.rewrite(proposal.text)) for proposal in plan.proposals
        ),
        not_proved=tuple(replace(gap, why=locations.rewrite(gap.why)) for gap in plan.not_proved),
        ledger=tuple(with_source_lines(entry, locations) for entry in plan.ledger),
    )
    data = as_json(located)
    del data["rule_locations"]
    return {
        **data,
        "insertions": [_insertion_data(coordinated, insertion) for insertion in plan.insertions],
        "before": {verdict.collection: verdict.word for verdict in coordinated.before.verdicts},
        "after": {verdict.collection: verdict.word for verdict in coordinated.after.verdicts},
        "breaks_a_guarantee": plan.breaks_a_guarantee,
        "status": coordinated.status,
        "strict_status": coordinated.strict_status,
        "needs": [as_json(need) for need in coordinated.needs],
        "open_needs": [as_json(need) for need in coordinated.open_needs],
        "warnings": coordinated.warnings,
        "idle": [as_json(one) for one in idle_traffic(coordinated.deployed.deployment)],
    }


def _insertion_data(coordinated: Coordinated, insertion: Insertion) -> dict[str, Any]:
    rewrite = coordinated.plan.rule_locations.rewrite
    data = {key: getattr(insertion, key) for key in INSERTION_KEYS if hasattr(insertion, key)}
    if isinstance(insertion, Order):
        data["why_layout"] = rewrite(insertion.why_layout)
        data["why_whole"] = rewrite(insertion.why_whole, insertion.roles)
    elif isinstance(insertion, Watermark):
        data["windows"] = [rewrite(window, insertion.roles) for window in insertion.windows]
    return data | {
        "what": rewrite(insertion.what, insertion.roles),
        "reasons": located_reasons(coordinated, insertion),
        "warning": rewrite(insertion.warning),
        "price": as_json(insertion.price),
        "only_not_proved": is_only_unproved(insertion, coordinated.before),
    }


def _paragraphs(coordinated: Coordinated, details: bool) -> Iterator[Iterable[str]]:
    plan = coordinated.plan
    yield (f"warning: {warning}" for warning in coordinated.warnings)
    yield _open_need_lines(coordinated)
    yield (line for question in plan.questions for line in _help_lines(f"question: {question}"))
    yield _idle_lines(coordinated)
    ledger = (whole_ledger_lines if details else ledger_summary_lines)(plan)
    free = _free_collection_lines(coordinated)
    is_open = plan.breaks_a_guarantee or coordinated.open_needs or plan.questions
    if not (plan.insertions or plan.refusals or plan.proposals or is_open):
        yield ledger
        yield (*free, f"{plan.name}: nothing to coordinate")
        return
    yield detail_lines(coordinated) if details else summary_lines(coordinated)
    yield ledger
    yield _refusal_lines(coordinated)
    yield _unproved_lines(coordinated)
    # A change of the program is only an alternative, unless nothing else settles its rule.
    are_needed = details or plan.refusals or not plan.insertions
    proposals = [proposal for proposal in plan.proposals if are_needed or not proposal.point]
    yield _proposal_lines(coordinated, proposals)
    hint = () if details else _details_hint(plan, has_more_proposals=proposals != [*plan.proposals])
    results = (*_queued_lines(coordinated), *_per_node_lines(coordinated))
    yield (*free, *results, *hint, _summary_line(coordinated))


def _open_need_lines(coordinated: Coordinated) -> Iterator[str]:
    for need in one_for_each_rule(coordinated.open_needs):
        yield from _help_lines(f"open need: {need}")


def _idle_lines(coordinated: Coordinated) -> Iterator[str]:
    for found in dict.fromkeys(idle_traffic(coordinated.deployed.deployment)):
        yield from _help_lines(
            f"idle: {location_text(found.span)} {found.text}\n  help: {found.fix}"
        )


def _help_lines(message: str) -> Iterator[str]:
    for line in message.splitlines():
        indent = " " * (6 if line.startswith("    ") else 2)
        yield from textwrap.wrap(
            line, WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
        )


def _details_hint(plan: CoordinationPlan, has_more_proposals: bool) -> Iterator[str]:
    if has_more_proposals:
        yield "`--details` lists all rules and channels, and cheaper ways to write the program"
    elif plan.insertions:
        yield "`--details` lists all rules and channels"


def _free_collection_lines(coordinated: Coordinated) -> Iterator[str]:
    gaps = {gap.collection for gap in coordinated.plan.not_proved}
    gaps |= _incomplete_finals(coordinated)
    gaps |= {entry.subject for entry in coordinated.plan.ledger if entry.exception == "added once"}
    free = [
        verdict
        for verdict in coordinated.before.verdicts
        if verdict.word not in ("needs coordination", "accepted") and verdict.collection not in gaps
    ]
    for word in dict.fromkeys(verdict.word for verdict in free):
        names = ", ".join(verdict.collection for verdict in free if verdict.word == word)
        yield from _wrap_text(f"needs nothing ({word}): {names}")
    for verdict in coordinated.before.verdicts:
        if verdict.word == "accepted":
            yield from _wrap_text(f"accepted: {verdict.collection}: {verdict.advice}")


def _refusal_lines(coordinated: Coordinated) -> Iterator[str]:
    """Yield each reason for a refusal once, with all its rules.  A missing proof is no refusal."""
    plan = coordinated.plan
    heading = "not proved" if coordinated.runs else "refused"
    places: dict[str, list[str]] = {}
    for refusal in plan.refusals:
        reason = refusal.reason(plan.rule_locations)
        places.setdefault(reason, []).append(refusal.place(plan.rule_locations))
    for reason, refused in places.items():
        yield f"{heading}  {without_repeated_files(', '.join(dict.fromkeys(refused)))}"
        yield from labelled_lines("why", reason)
    if any(refusal.point for refusal in plan.refusals):
        yield PROTOCOL_HINT


def _unproved_lines(coordinated: Coordinated) -> Iterator[str]:
    plan = coordinated.plan
    for gap in coordinated.not_proved:
        yield from _wrap_text(f"{gap.collection}: {plan.rule_locations.rewrite(gap.why)}")
    if plan.not_proved:
        yield "Test these with `sim`. To start them, write `Cluster(...).without_proof(reason)`."


def _proposal_lines(coordinated: Coordinated, proposals: Sequence[Proposal]) -> Iterator[str]:
    locations = coordinated.plan.rule_locations
    points = coordinated.before.points
    by_text: dict[str, list[str]] = {}
    for proposal in proposals:
        own = (
            point for point in points if (point.id, point.rule) == (proposal.point, proposal.rule)
        )
        roles = [point.role for point in own]
        text = locations.rewrite(proposal.text, roles)
        by_text.setdefault(text, []).append(locations.locate([proposal.rule], roles))
    if by_text:
        yield "Cheaper, if the program may change:"
    for text, places in by_text.items():
        yield from wrap_after_label(f"{locations.locate(places)}: {text}", "   - ")


def _incomplete_finals(coordinated: Coordinated) -> set[str]:
    """Return the final outputs that may lack a row without coordination."""
    finals = {
        (role.name, collection.name)
        for role in coordinated.deployed.deployment.roles
        for collection in role.program.collections
        if collection.final
    }
    return {
        verdict.collection
        for verdict in coordinated.before.verdicts
        if verdict.word == "snapshot"
        and (verdict.role, verdict.collection.removeprefix(f"{verdict.role}.")) in finals
    }


def _queued_lines(coordinated: Coordinated) -> Iterator[str]:
    """Yield the results that are proved to follow from a queue, unless a guarantee is broken."""
    verdicts = coordinated.written_verdicts
    names = ", ".join(verdict.collection for verdict in verdicts if verdict.advice == QUEUED)
    if names and coordinated.runs and not coordinated.plan.breaks_a_guarantee:
        yield from _wrap_text(f"{names}: {QUEUED}")


def _per_node_lines(coordinated: Coordinated) -> Iterator[str]:
    """Yield the collections in which the replicas of an inserted log may still differ."""
    roles = {
        insertion.role
        for insertion in coordinated.plan.insertions
        if isinstance(insertion, Consensus)
    }
    if coordinated.plan.breaks_a_guarantee:
        return
    by_reason: dict[str, list[str]] = {}
    for verdict in coordinated.written_verdicts:
        if (
            verdict.own
            and verdict.word == "ordered"
            and verdict.role in roles
            and verdict.advice != QUEUED
        ):
            reason = next((one for one in (SKIPPED, SPLIT) if one in verdict.advice), OWN_ROWS)
            by_reason.setdefault(reason, []).append(verdict.collection)
    for reason, names in by_reason.items():
        yield from _wrap_text(f"{', '.join(names)}: per node: {reason}")


def _wrap_text(text: str) -> list[str]:
    return textwrap.wrap(text, WIDTH, subsequent_indent="  ", break_on_hyphens=False)


def _summary_line(coordinated: Coordinated) -> str:
    before = sum(verdict.word == "needs coordination" for verdict in coordinated.before.verdicts)
    after = sum(verdict.word == "needs coordination" for verdict in coordinated.after.verdicts)
    needed = f"{pluralize(before, 'collection')} needed coordination"
    unproved = len(coordinated.not_proved)
    after -= len(coordinated.plan.not_proved) - unproved
    gaps = f" ({unproved} not proved)" if unproved else ""
    if coordinated.plan.warnings:
        gaps += f", but with {pluralize(len(coordinated.plan.warnings), 'warning')}"
    if not (after or coordinated.runs):
        return f"{coordinated.plan.name}: {needed}, and the plan is refused"
    counts = {
        "open need": len(one_for_each_rule(coordinated.open_needs)),
        "question": len(coordinated.plan.questions),
    }
    left = " and ".join(pluralize(count, what) for what, count in counts.items() if count)
    if coordinated.plan.breaks_a_guarantee and not left:
        left = pluralize(len(coordinated.plan.broken_guarantees), "broken guarantee")
    if left and not after:
        return f"{coordinated.plan.name}: {needed}, and the plan has {left}"
    gaps += f", and {left}" if left else ""
    return f"{coordinated.plan.name}: {needed}, {after or 'none'} now{gaps}"
