"""A plan of coordination as text, and as data: what is inserted where, and at what price."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from bloomish.analysis.analysis_graph import AnalysisGraph
from bloomish.analysis.convergence.local_inputs import local_input_warnings
from bloomish.analysis.coordinate import Coordinated
from bloomish.analysis.coordination.mechanisms.order import Consensus
from bloomish.analysis.coordination.plan import ATTRIBUTE_DEFAULTS, Guess, Insertion
from bloomish.analysis.proofs.replica_agreement_steps import SKIPPED
from bloomish.analysis.report.json import as_json
from bloomish.analysis.result import Report
from bloomish.ir.errors import location_text, pluralize

WIDTH = 100
ONLY_UNPROVED = (
    "a short search has found no race, so this is inserted only because a proof is missing. A "
    "race may still exist"
)
UNEQUAL = "replicas with equal logs are not proved to be equal in these"
INSERTION_KEYS = (
    *("mechanism", "role", "points", "rules", "entries", "reasons", "gate", "what", "inserted"),
    *("warning", "has_log", "to_replicate", *ATTRIBUTE_DEFAULTS),
)
"""The attributes of an insertion that JSON shows as they are."""


def render(coordinated: Coordinated) -> str:
    """Return the plan as readable text."""
    return "\n".join(_plan_lines(coordinated)) + "\n"


def as_data(coordinated: Coordinated) -> dict[str, Any]:
    """Return the plan as data for JSON."""
    return {
        **as_json(replace(coordinated.plan, insertions=())),
        "insertions": [
            _insertion_data(insertion, coordinated.before)
            for insertion in coordinated.plan.insertions
        ],
        "before": {verdict.collection: verdict.word for verdict in coordinated.before.verdicts},
        "after": {verdict.collection: verdict.word for verdict in coordinated.after.verdicts},
        "status": coordinated.status,
        "warnings": _plan_warnings(coordinated),
    }


def _insertion_data(insertion: Insertion, before: Report) -> dict[str, Any]:
    return {
        **{key: getattr(insertion, key) for key in INSERTION_KEYS},
        "price": as_json(insertion.price),
        "only_not_proved": _is_only_unproved(insertion, before),
    }


def _plan_warnings(coordinated: Coordinated) -> list[str]:
    system = AnalysisGraph(coordinated.deployed.deployment)
    doubted = (
        f"the invariant {invariant.collection} may break, and nothing is inserted for it: "
        f"{invariant.why}\n"
        '  help: state `assume("copies", ...)` for its tables, and let the rule that receives a '
        "message make the test, not the rule that sends it"
        for invariant in coordinated.after.invariants
        if not (invariant.confluent or coordinated.plan.insertions)
    )
    return [*local_input_warnings(system, system.sizes), *doubted, *coordinated.plan.warnings]


def _plan_lines(coordinated: Coordinated) -> Iterator[str]:
    plan = coordinated.plan
    for guess in plan.guesses:
        yield from (*_guess_lines(guess), "")
    yield from (f"warning: {warning}" for warning in _plan_warnings(coordinated))
    gaps = {gap.collection for gap in plan.not_proved}
    gaps |= _incomplete_finals(coordinated)
    free = [
        verdict
        for verdict in coordinated.before.verdicts
        if verdict.word != "needs coordination" and verdict.collection not in gaps
    ]
    for word in dict.fromkeys(verdict.word for verdict in free):
        names = ", ".join(verdict.collection for verdict in free if verdict.word == word)
        yield from _wrap_text(f"needs nothing ({word}): {names}", "  ")
    if not (plan.insertions or plan.refusals or plan.proposals or plan.breaks_a_guarantee):
        yield f"{plan.name}: nothing to coordinate"
        return
    if free:
        yield ""
    for number, insertion in enumerate(plan.insertions, 1):
        yield f"{number}. {insertion.mechanism} at {insertion.role}: {insertion.what}"
        yield from _insertion_lines(insertion, coordinated.before)
        yield ""
    for refusal in plan.refusals:
        yield f"refused  {location_text(refusal.span) or refusal.rule}: {refusal.rule}"
        yield from _labelled_lines("why", refusal.why)
        yield ""
    if any(refusal.point for refusal in plan.refusals):
        yield "If the program settles this itself, as a protocol does, say so: `protocol(by=...)`."
        yield ""
    for gap in coordinated.not_proved:
        yield from _wrap_text(f"{gap.collection}: {gap.why}", "  ")
    if plan.not_proved:
        yield from ("`run --coordinate` runs these with a warning. Test them with `sim`.", "")
    yield from _per_node_lines(coordinated)
    if plan.proposals:
        yield "Cheaper, if the program may change:"
        by_text: dict[str, dict[str, None]] = {}
        for proposal in plan.proposals:
            by_text.setdefault(proposal.text, {})[proposal.rule] = None
        for text, rules in by_text.items():
            yield from _labelled_lines("-", f"{', '.join(rules)}: {text}", 1)
        yield ""
    yield _summary_line(coordinated)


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


def _guess_lines(guess: Guess) -> Iterator[str]:
    yield from _wrap_text(
        f"guess: {guess.question} Write one line into class {guess.program}.", "  "
    )
    for answer in filter(None, (guess.taken, guess.between, guess.other)):
        yield f"   {'taken' if answer is guess.taken else 'or':<8} {answer.line}"
        yield from _labelled_lines("", answer.price)
    yield from _labelled_lines("because", guess.why)


def _per_node_lines(coordinated: Coordinated) -> Iterator[str]:
    """Yield the collections in which the replicas of an inserted log may still differ."""
    roles = {
        insertion.role
        for insertion in coordinated.plan.insertions
        if isinstance(insertion, Consensus)
    }
    by_reason: dict[str, list[str]] = {}
    for verdict in coordinated.written_verdicts:
        if verdict.own and verdict.word == "ordered" and verdict.role in roles:
            by_reason.setdefault(SKIPPED if SKIPPED in verdict.advice else UNEQUAL, []).append(
                verdict.collection
            )
    for reason, names in by_reason.items():
        yield from (*_wrap_text(f"{', '.join(names)}: per node: {reason}", "  "), "")


def _is_only_unproved(insertion: Insertion, before: Report) -> bool:
    """Return whether a search for races ran, and found none that this insertion would settle."""
    affected = [
        verdict
        for verdict in before.verdicts
        if any(point.rule in insertion.rules for point in verdict.points)
    ]
    has_race = any(verdict.counterexample for verdict in affected or before.verdicts)
    return insertion.is_for_races and before.searched is not None and not has_race


def _insertion_lines(insertion: Insertion, before: Report) -> Iterator[str]:
    is_unproved = _is_only_unproved(insertion, before)
    if is_unproved:
        yield from _labelled_lines("evidence", ONLY_UNPROVED)
    details = [*insertion.details()]
    for label, text in details:
        if label == "nodes":
            yield from _labelled_lines(label, text)
    own_role_last = sorted(before.points, key=lambda point: point.role == insertion.role)
    reasons = {
        point.rule: f": {point.reason if is_unproved else point.why}" for point in own_role_last
    }
    other = f": {insertion.default_reason}"
    for reason in dict.fromkeys(reasons.get(rule, other) for rule in insertion.rules):
        rules = [rule for rule in insertion.rules if reasons.get(rule, other) == reason]
        yield from _labelled_lines("rules", ", ".join(rules) + reason)
    yield from (
        _labelled_lines("channels", ", ".join(insertion.entries)) if insertion.entries else ()
    )
    for entry, reason in zip(insertion.entries, insertion.reasons, strict=False):
        yield from _labelled_lines("because", f"{entry}: {reason}")
    for label, text in details:
        if label not in ("nodes", "cheaper"):
            yield from _labelled_lines(label, text)
    if insertion.warning:
        yield from _labelled_lines("warning", insertion.warning)
    price = insertion.price
    trips = "1 round trip" if price.round_trips == 1 else f"{price.round_trips:g} round trips"
    unit = insertion.priced_per
    cost = f"{price.messages:g} messages per {unit} ({price.formula}), {trips}"
    yield from _labelled_lines(
        "price", cost if price.messages else "no message; a write to the node's disk"
    )
    yield from _labelled_lines("stops", price.stops)
    if insertion.to_replicate:
        roles = ", ".join(insertion.to_replicate)
        yield from _labelled_lines("groups", f"to go on while one machine is down, write `{roles}`")
    for label, text in details:
        if label == "cheaper":
            yield from _labelled_lines(label, text)
    if insertion.inserted:
        yield from _labelled_lines("inserts", f"{len(insertion.inserted)} rules")


def _labelled_lines(name: str, text: str, width: int = 8) -> Iterator[str]:
    yield from _wrap_text(f"   {name:<{width}} {text}", " " * (width + 4))


def _wrap_text(text: str, after: str) -> Iterator[str]:
    yield from textwrap.wrap(text, WIDTH, subsequent_indent=after, break_on_hyphens=False)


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
    return f"{coordinated.plan.name}: {needed}, {after or 'none'} now{gaps}"
