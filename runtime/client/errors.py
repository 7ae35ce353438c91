"""What can go wrong when a program talks to a node."""

from collections.abc import Sequence

from bloomish.ir.errors import BloomishError, pluralize
from bloomish.runtime.evaluate.evaluator import Row


class RequestFailed(BloomishError):
    """The node could not do what a client asked for; the text says why."""


class NodeUnavailable(RequestFailed):
    """The node cannot be reached, so the request had no effect; the text says why."""

    cause = ""
    """The reason why the cluster cannot answer now, or an empty string if the node knows none."""


class OutcomeUnknown(NodeUnavailable):
    """The node got the request, and its answer is missing.

    The request may have taken effect, may still do so, or may be lost.
    """


class LeaseLost(RequestFailed):
    """A lock, a job or a leadership ended before its block did: it was not renewed in time."""


class TimedOut(RequestFailed, TimeoutError):
    """A lock, a job or a permit was not available within the `timeout`."""


class QueryTooBig(RequestFailed):
    """A query asks for more rows than the node can copy or send at once."""


class ChangesMissed(RequestFailed):
    """A watch has a gap: it may have missed events, or its node has forgotten what has changed."""


BEHIND = "late: a client has inserted it behind the watermark, or after the end of the input"
"""The reason for which a node rejects a late row."""


class RowsRejected(RequestFailed):
    """Some of the inserted rows were late or made the tick fail, so the node left them out.

    `count` is the number of rejected rows.  `rows` holds the first hundred of them, each
    with the reason.  The other rows of the insert are in.
    """

    def __init__(self, count: int, rows: Sequence[tuple[Row, str]]) -> None:
        lines = "\n".join(f"  {row!r}: {reason}" for row, reason in rows[:5])
        more = f"\n  and {count - 5:,} more" if count > 5 else ""
        super().__init__(f"the node rejected {pluralize(count, 'row')}:\n{lines}{more}")
        self.count = count
        self.rows = tuple(rows)


def without_late_rows(fault: RowsRejected) -> RowsRejected | None:
    """Return the error for the rows that were not just late, if any.  A node lists these first."""
    others = [(row, reason) for row, reason in fault.rows if reason != BEHIND]
    if len(others) == len(fault.rows):
        return fault
    return RowsRejected(len(others), others) if others else None
