"""Keeps a node running when one of its views fails although no row has arrived.

A row can cause a failure one tick after it was accepted.  For example, it enters a table, and then
a sum over the table overflows.  No row is left to reject.  So the node *suspends* the view: it
leaves out the rules of the view, and all rules that read it, directly or through other views.  No
rule mistakes the view for empty.  Everything else goes on, and the node tries the view again every
second.  The rules for a table or a channel are suspended in the same way.

More is needed if a protocol or the state of a replica depends on the view:

- A row or a command that needs the view makes its tick fail.  So the row is rejected and the
  command is skipped as a whole, and none of them takes effect in part.
- A replica tries the view again in each round of its log, and after it.  So whether the view is
  suspended follows from the state, and all replicas skip the same commands.
- A log goes on without the rows.  Any other protocol pauses at this node, as if it were cut off.

A live view of a stream is suspended even if it fails in the tick in which a row arrives.  It may
fail only because a window is half filled, and a final result needs that row.

A rule that is left out misses the rows that arrive meanwhile.  A node of a pipeline keeps these
rows: see `dropped_rows.py`.

The rules of a protocol itself are never suspended, unless only views depend on them.

A failing live view still costs its row in two cases: if the role only receives results, and if the
row comes through a log or a queue in the order of arrival.
"""

from bloomish.runtime.evaluate.evaluator import Arrival, Evaluator, TickFailed
from bloomish.runtime.node.recovery.failures import failed_rules, is_too_large
from bloomish.runtime.node.recovery.remedies import Remedy
from bloomish.runtime.node.recovery.view_rules import RESUME, SUSPEND, ViewRules

RETRY = 1.0
"""Seconds between two tries of a suspended view."""
LARGE_RETRY = 60
"""A window that exceeds the limit of a tick is tried only every so many times.  That takes long."""
ENDLESS = "an endless recursion"
"""The cause of a suspension that no try can end: see `endless_recursion.py`."""


class SuspendedViews(Remedy):
    """Suspends and resumes the views of one node."""

    def __init__(self, evaluator: Evaluator, rules: ViewRules) -> None:
        self.rules = rules
        self.views: dict[str, TickFailed] = {}
        """The suspended views, with their failures."""
        self._evaluator = evaluator
        self._retries = 0

    def for_stored_rows(self, failure: TickFailed, now: float, last_resort: bool) -> list[Arrival]:
        """Suspend the views to blame.  A view that commands need is only the last resort."""
        blamed = self._blamed_views(failure)
        if not last_resort or is_too_large(failure):  # the size of a tick differs between replicas
            blamed -= self.rules.needed
        return [self.suspend(view, failure) for view in sorted(blamed)]

    def for_arrivals(self, failure: TickFailed, now: float) -> list[Arrival]:
        """Suspend the views to blame, if one of them is a live view of a stream."""
        is_live = self._blamed_views(failure) & self.rules.live
        return self.for_stored_rows(failure, now, False) if is_live else []

    def _blamed_views(self, failure: TickFailed) -> set[str]:
        view_of = self.rules.view_of
        return {view_of[rule] for rule in failed_rules(failure) if rule in view_of}

    def suspend(self, view: str, failure: TickFailed) -> Arrival:
        """Note why a view is suspended.  Return the row that suspends it."""
        self.views[view] = failure
        return SUSPEND, (view,)

    def resume(self, view: str) -> None:
        """Let the next tick resume a view."""
        self._evaluator.insert(RESUME, [(view,)])
        del self.views[view]

    def resume_working_views(self, now: float) -> None:
        """Let the next tick resume the views that work again."""
        self._retries += 1
        for view, failure in tuple(self.views.items()):
            is_costly = is_too_large(failure) and view in self.rules.of_windows
            if failure.cause == ENDLESS or (is_costly and self._retries % LARGE_RETRY):
                continue
            if self._evaluator.probe(now, [(RESUME, (view,))]) is None:
                self.resume(view)

    def suspension_reason(self, collection: str) -> str:
        """Return why a collection lacks rows now, or ""."""
        for view, failure in self.views.items():
            if collection in self.rules.readers[view]:
                if failure.cause == ENDLESS:
                    return f"{collection} is suspended, because of {failure}"
                return (
                    f"{collection} is suspended, because {failure.place} fails on the stored rows\n"
                    "  help: change these rows or the rule; the node tries again by itself"
                )
        return ""
