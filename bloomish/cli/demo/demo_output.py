"""The text of `bloomish demo`, part by part, and the whole story as data."""

from collections.abc import Sequence
from pathlib import PurePath
from textwrap import wrap
from typing import Any

from bloomish.analysis.check_result import Report
from bloomish.analysis.coordination.plan.coordination_plan import CoordinationPlan
from bloomish.cli.demo.result_types import CartsDemoResult
from bloomish.cli.demo.shopping_cart_workload import (
    COORDINATED,
    DESTRUCTIVE,
    LATTICE,
    REPLICAS,
    CartRun,
)
from bloomish.runtime.simulation.explore.counterexamples import RaceCounterexample, TickSchedule

WIDTH = 10
"""Width of a replica's column."""
EXAMPLES = 2
"""Maximum number of differing items in a conclusion."""


def _section_title(number: int, text: str) -> str:
    return f"[bold]{number}. {text}[/bold]"


def introduction_text(actions: int) -> str:
    """Introduce the cart whose replicas disagree."""
    return "\n".join(
        [
            _section_title(1, f"A cart on three replicas, as written: {DESTRUCTIVE.target}"),
            f"{actions:,} recorded actions of a dozen households, replayed on six processes.",
            "Each change replaces the quantity of an item, which never falls below zero.",
            "",
        ]
    )


def replica_comparison_text(outcome: CartRun) -> str:
    """Compare the replicas: a line per session, with the units in its cart and on its receipt."""
    carts = set(outcome.diverged_sessions("carts"))
    receipts = set(outcome.diverged_sessions("receipts"))
    names = "".join(f"{name:>{WIDTH}}" for name in REPLICAS)
    wide = 3 * WIDTH
    lines = [
        f"{'':8}{'units in the cart':>{wide}}   {'units on the receipt':>{wide}}",
        f"{'session':8}{names}   {names}",
    ]
    for session in sorted(outcome.sessions("carts") | outcome.sessions("receipts")):
        left = _unit_counts_line(outcome, "carts", session, session in carts)
        right = _unit_counts_line(outcome, "receipts", session, session in receipts)
        word = "  [red]differ[/red]" if session in carts | receipts else ""
        lines.append(f"{session:8}{left}   {right}{word}")
    return "\n".join([*lines, "", *_agreement_lines(outcome), ""])


def _unit_counts_line(outcome: CartRun, what: str, session: str, differ: bool) -> str:
    counts = "".join(
        f"{sum(getattr(replica, what).get(session, {}).values()):>{WIDTH}}"
        for replica in outcome.replicas.values()
    )
    colour = "red" if differ else "green"
    return f"[{colour}]{counts}[/{colour}]"


def _agreement_lines(outcome: CartRun) -> list[str]:
    """Say whether the replicas agree."""
    lines = []
    for what in ("carts", "receipts"):
        differing = outcome.diverged_sessions(what)
        sessions = outcome.sessions(what)
        if not sessions:
            lines.append(f"{what:9} none yet")
            continue
        if not differing:
            lines.append(f"{what:9} [green]replicas agree[/green] on all {len(sessions)}")
            continue
        lines.append(
            f"{what:9} [red]replicas disagree[/red] on {len(differing)} of {len(sessions)}, "
            f"such as {'; '.join(_differing_item_lines(outcome, what))}"
        )
    return lines


def _differing_item_lines(outcome: CartRun, what: str) -> list[str]:
    """Return a few items whose quantities differ between the replicas."""
    examples = []
    for session in outcome.diverged_sessions(what):
        held = [getattr(replica, what).get(session, {}) for replica in outcome.replicas.values()]
        for item in sorted(set().union(*held)):
            quantities = [carts.get(item, 0) for carts in held]
            if len(set(quantities)) > 1:
                examples.append(f"{session} {item} {'/'.join(map(str, quantities))}")
    return examples[:EXAMPLES]


def blamed_rules_text(checked: Report) -> str:
    """Name the rules to blame."""
    lines = [_section_title(2, f"Why: bloomish check {DESTRUCTIVE.target}")]
    for checked_verdict in checked.verdicts:
        lines.append(f"{checked_verdict.collection}  [red]{checked_verdict.word}[/red]")
    for point in checked.points:
        place = f"{PurePath(point.span.file).name}:{point.span.line}"
        lines.append(f"  {place:12} {point.kind}: {_escape_markup(point.why)}")
    return "\n".join([*lines, ""])


def schedules_text(shown: RaceCounterexample) -> str:
    """Show two schedules of the same messages that end differently."""
    lines = ["The same two messages, in two orders, at one replica:"]
    for schedule in (shown.first, shown.second):
        lines += _schedule_lines(schedule)
    return "\n".join([*lines, ""])


def _schedule_lines(schedule: TickSchedule) -> list[str]:
    ticks = [tick for tick in schedule.ticks if tick.taken]
    said = [" and ".join(f"{row[4]:+d} {row[3]}" for _, row in tick.taken) for tick in ticks]
    ends = [
        f"{row[2]} {row[1]}" for _, name, rows in schedule.content if name == "cart" for row in rows
    ]
    at_once = " at once" if len(ticks) == 1 else ""
    return [f"  {', then '.join(said) + at_once:30} ends with {', '.join(ends)}"]


def insertion_text(plan: CoordinationPlan) -> str:
    """Say what is inserted, and what it costs."""
    lines = [_section_title(3, f"The same program, coordinated: bloomish run {COORDINATED.target}")]
    for inserted in plan.insertions:
        costs = (
            f"{inserted.price.messages:g} messages per action, fewer if actions share a batch; "
            f"{inserted.price.round_trips:g} round trips"
        )
        lines.append(f"{inserted.mechanism} at {inserted.role}: {_escape_markup(inserted.what)}")
        for head, text in (("costs", costs), ("stops", inserted.price.stops)):
            lines += wrap(
                _escape_markup(text), 80, initial_indent=f"  {head}  ", subsequent_indent=" " * 9
            )
    return "\n".join([*lines, ""])


def coordination_free_introduction() -> str:
    """Introduce the cart that needs no coordination."""
    return "\n".join(
        [
            _section_title(4, f"A cart that needs no coordination: {LATTICE.target}"),
            "It keeps requests and checkouts, which only grow. A receipt waits until all requests",
            "that its checkout lists have arrived.",
            "",
        ]
    )


def message_cost_text(outcomes: Sequence[CartRun]) -> str:
    """Compare the messages of the runs.  A run is too short to say how fast a cart is."""
    head = f"{'':30}{'messages per action':>21}   replicas"
    lines = [_section_title(5, "The price"), head]
    for outcome in outcomes:
        word = "[green]agree[/green]" if outcome.replicas_agree else "[red]disagree[/red]"
        lines.append(f"{outcome.cart.name:30}{outcome.sent / outcome.actions:>21.1f}   {word}")
    lines += ["", "`python -m benchmarks coordination` measures how fast they are."]
    return "\n".join(lines)


def as_data(story: CartsDemoResult) -> dict[str, Any]:
    """Return the story as data for JSON."""
    return {
        "actions": story.actions,
        "evaluator": story.evaluator,
        "runs": [_run_data(outcome) for outcome in story.outcomes],
        "points": [
            {
                "rule": point.rule,
                "kind": point.kind,
                "file": point.span.file,
                "line": point.span.line,
            }
            for point in story.checked.points
        ],
        "witness": [
            [str(tick) for tick in schedule.ticks]
            for schedule in (story.witness.first, story.witness.second)
        ],
        "insertions": [
            {
                "mechanism": inserted.mechanism,
                "role": inserted.role,
                "rules": list(inserted.rules),
                "messages": inserted.price.messages,
                "round_trips": inserted.price.round_trips,
                "stops": inserted.price.stops,
            }
            for inserted in story.plan.insertions
        ],
    }


def _run_data(outcome: CartRun) -> dict[str, Any]:
    return {
        "program": outcome.cart.name,
        "target": outcome.cart.target,
        "messages_per_action": round(outcome.sent / outcome.actions, 2),
        "carts_agree": not outcome.diverged_sessions("carts"),
        "receipts_agree": not outcome.diverged_sessions("receipts"),
        "carts_differ": outcome.diverged_sessions("carts"),
        "receipts_differ": outcome.diverged_sessions("receipts"),
        "replicas": {
            name: {"carts": replica.carts, "receipts": replica.receipts}
            for name, replica in outcome.replicas.items()
        },
    }


def _escape_markup(text: str) -> str:
    """Escape text that rich would read as markup."""
    return text.replace("[", r"\[")
