"""Puts into words what a node's status says of dropped rows and of suspended views."""

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from bloomish.ir.errors import Message, pluralize
from bloomish.runtime.network.node_status import Status, UnreadableStatus

WHY = {
    "late": "behind the watermark",
    "rejected": "a rule has failed",
    "skipped": "a rule has failed",
    "omitted": "a rule has failed, and only other rules have got the change",
    "missed": "a rule was suspended",
    "refused": "no channel of this program fits",
    "unreadable": "no channel of this program fits, and an operator has discarded them",
    "undeliverable": "too large, or for an unknown node",
}


class DropKey(NamedTuple):
    """What a node counts its dropped rows by."""

    collection: str
    kind: str


def drop_counts(status: Status) -> Counter[DropKey]:
    """Return how many rows a node has dropped, late ones included."""
    late = status.get("late_rows", {})
    counts = Counter({DropKey(input, "late"): rows for input, rows in late.items()})
    for dropped in status.get("dropped_rows", ()):
        counts[DropKey(dropped["collection"], dropped["kind"])] = dropped["rows"]
    return counts


def drop_text(key: DropKey, rows: int) -> str:
    """Return a text such as "2 rows of click (skipped: a rule has failed)"."""
    why = f"{key.kind}: {WHY[key.kind]}" if key.kind in WHY else key.kind
    return f"{pluralize(rows, 'row')} of {key.collection} ({why})"


def drop_warnings(status: Status) -> Iterator[tuple[str, str]]:
    """Yield each warning about a node's dropped rows, with its fix.

    Late rows have a warning of their own.  Rejected rows that can be replayed are a problem.
    """
    counts = drop_counts(status)
    rejected = sum(rows for key, rows in counts.items() if key.kind == "rejected")
    problems = status["rejected_rows"] - status.get("rejected_changes", 0)
    reported = ("late", "rejected") if rejected <= problems else ("late",)
    for key, rows in counts.items():
        if key.kind not in reported:
            yield (
                f"has dropped {drop_text(key, rows)}",
                "`bloomish rejected` prints the latest ones, with their reasons",
            )


def unreadable_text(unreadable: UnreadableStatus) -> str:
    """Return a text that counts the rows which a node cannot read, and names the first."""
    return (
        f"{pluralize(unreadable['rows'], 'durable row')} from {unreadable['sender']}, "
        f"beginning with {unreadable['first_row']}: {unreadable['reason']}"
    )


def unreadable_problems(name: str, status: Status) -> Iterator[tuple[str, str]]:
    """Yield each problem with durable rows that a node cannot read, with its fix."""
    for unreadable in status.get("unreadable_rows", ()):
        yield (
            f"cannot read {unreadable_text(unreadable)}",
            f"the sender keeps these rows until you restart {name} with a version that can read "
            f"them. To go on without them, `bloomish rejected --discard {name}`",
        )


def suspension_reason(status: Status, view: str) -> Message:
    """Return why a node has suspended a view, and the fix.  The status may not say why."""
    unknown = Message(
        "a rule fails on the stored rows; see the node's log",
        "correct the rule or the rows; the node tries again by itself",
    )
    why = Message.of(status.get("suspension_reasons", {}).get(view, unknown))
    return Message(f"{view} is suspended, because {why.what}", why.fix)
