"""Lets a node go on when a tick fails on the windows that it closes.

1. The node takes the tick without closing these windows, and lists them.
2. If there are several, it closes them in parts.  A part that fails is split again.  So many
   windows reach the limit of a tick only if one of them does that alone.
3. If a single window fails, the node suspends the rule.  That holds back the later windows.
4. If the program or the operator allows it, the node then finds the groups that fail by bisection.
   It drops them by the path of `dropped_rows.py`, and closes the window without them.

Steps 1 and 2 change no result.  `window_rules.py` has the rules for all steps.  Their
tables are not durable: after a restart, the tick fails again.

Skipping has these limits:

- The group may be in a `scratch` on the way to the rule.  The rule then sees that scratch without
  the group.  So a total over all ads lacks the skipped one.
- The rule stays suspended if the failure is in the key of an aggregate group, or needs several
  groups.  Compute such a key in a `scratch` of its own.
- A node with a log skips no aggregate group, nor does a rule that waits for a round or for
  quiescence.

A node with a log does not close its windows in parts.
"""

from collections.abc import Sequence
from functools import partial
from math import ceil
from typing import Any

from bloomish.ir.errors import Message
from bloomish.ir.inserted_waits import outermost_path
from bloomish.ir.text import value_text
from bloomish.runtime.evaluate.evaluator import Arrival, Evaluator, Row, TickFailed
from bloomish.runtime.node.recovery.bisection import groups_to_blame
from bloomish.runtime.node.recovery.dropped_rows import DroppedRows
from bloomish.runtime.node.recovery.failures import failed_rules, is_too_large
from bloomish.runtime.node.recovery.remedies import Remedy
from bloomish.runtime.node.recovery.view_remedy import ENDLESS, SuspendedViews
from bloomish.runtime.node.recovery.window_rules import GroupedRule, WindowedRuleControl

PARTS = 64
"""Into how many parts the windows of a failed tick are split."""
YES = (True,)
SKIP_HELP = "`bloomish admin skip` lets the window close without the groups that fail"


class WindowRemedy(Remedy):
    """Decides what a node does about the windows of a failed tick."""

    def __init__(
        self,
        evaluator: Evaluator,
        waiting_rules: Sequence[WindowedRuleControl],
        suspended: SuspendedViews,
        dropped: DroppedRows,
    ) -> None:
        self.is_active = False
        """Whether `after_tick` must be called after the next tick, even if that does not fail."""
        self.unreported: dict[str, TickFailed] = {}
        """For each rule: how a skipped group has failed, until the node's log has reported it."""
        self._skipped = 0
        """How many groups were skipped since the operator has last asked for that."""
        self._evaluator = evaluator
        self._suspended = suspended
        self._dropped = dropped
        self._waiting = {waiting.path: waiting for waiting in waiting_rules}
        rules = evaluator.program.rules if self._waiting else ()
        self._path_of = {
            rule.name: path
            for rule in rules
            if (path := outermost_path(rule.head)) in self._waiting
        }
        self._held: list[WindowedRuleControl] = []
        """The rules that close no window in this tick."""
        self._listed: list[tuple[WindowedRuleControl, str]] = []
        """The suspended views whose groups this tick lists."""
        self._single: list[WindowedRuleControl] = []
        """The rules that close at most one window in the next tick."""
        self._window: dict[str, Any] = {}
        """For each path: the last window that was to close alone."""
        self._skips_up_to: dict[str, Any] = {}
        """For each path: the bound up to which the operator lets failing groups be skipped."""

    # -- during a failed tick

    def for_stored_rows(self, failure: TickFailed, now: float, last_resort: bool) -> list[Arrival]:
        """Close fewer windows, or suspend a waiting rule."""
        paths = {self._path_of.get(rule) for rule in failed_rules(failure)}
        blamed = [waiting for waiting in self._closing() if waiting.path in paths]
        suspects = self._closing() if is_too_large(failure) else blamed
        if unsplit := [waiting for waiting in suspects if waiting not in self._single]:
            return self._hold(unsplit)
        # The limit may be reached in any rule, such as one that stores the results.
        for waiting in blamed or [other for other in suspects if other.path in self._window]:
            return self._suspend(waiting, failure, now)
        return []

    def for_arrivals(self, failure: TickFailed, now: float) -> list[Arrival]:
        """Put off all windows, if a tick is too large with its arrivals."""
        return self._hold(self._closing()) if is_too_large(failure) else []

    def _closing(self) -> list[WindowedRuleControl]:
        """Return the rules that may close windows in this tick."""
        readers = self._suspended.rules.readers
        stopped = {name for view in self._suspended.views for name in readers[view]}
        return [
            waiting
            for waiting in self._waiting.values()
            if waiting not in self._held and waiting.result not in stopped
        ]

    def _hold(self, rules: Sequence[WindowedRuleControl]) -> list[Arrival]:
        self._held += rules
        return [(waiting.name(word), YES) for waiting in rules for word in ("hold", "list")]

    def _suspend(
        self, waiting: WindowedRuleControl, failure: TickFailed, now: float
    ) -> list[Arrival]:
        view = self._suspended.rules.view_of.get(failed_rules(failure)[0], "")
        if outermost_path(view) != waiting.path:
            view = waiting.result
        if view not in self._suspended.rules.readers:
            return []
        rows = [self._suspended.suspend(view, failure)]
        if not self._may_skip(waiting):
            return rows
        listing = [(grouped.name("list"), YES) for grouped in _rules_of(waiting, view)]
        again = self._evaluator.probe(now, [*rows, *listing])
        if again is not None and is_too_large(again):
            return rows
        self._listed.append((waiting, view))
        return [*rows, *listing]

    def _may_skip(self, waiting: WindowedRuleControl) -> bool:
        if waiting.head.skip_failing:
            return True
        bound = self._skips_up_to.get(waiting.path)
        window = self._window.get(waiting.path)
        return bound is not None and window is not None and bool(window < bound)

    # -- after a tick

    def after_tick(self, now: float) -> bool:
        """Act on what the last tick has listed.  Return whether another tick is needed."""
        held, self._held = self._held, []
        listed, self._listed = self._listed, []
        self._single = []
        for waiting in held:
            self._split(waiting)
        groups = {
            grouped.name("groups"): self._evaluator.contents(grouped.name("groups"))
            for waiting, view in listed
            for grouped in _rules_of(waiting, view)
        }
        for waiting, view in listed:
            self._skip_failing_groups(waiting, view, groups, now)
        self.is_active = bool(self._single)
        return bool(held or listed)

    def _split(self, waiting: WindowedRuleControl) -> None:
        """Put stops between the windows that a rule was about to close."""
        windows = self._column(waiting.name("pending"))
        for old in self._column(f"{waiting.path}.passed"):
            windows = [window for window in windows if window >= old]
        step = ceil(len(windows) / PARTS) or 1
        # The last stop keeps later windows out, while the watermark goes on.
        stops = [*windows[step::step], *self._column(waiting.name("goal"))]
        self._evaluator.insert(waiting.name("stop"), [(stop,) for stop in stops])
        self._window.pop(waiting.path, None)
        is_first = not any(other.path in self._window for other in self._single)
        if not windows:
            self._single.append(waiting)
        elif len(windows) == 1 and is_first:  # two rules would share the limit of one tick
            self._single.append(waiting)
            self._window[waiting.path] = windows[0]

    def _column(self, collection: str) -> list[Any]:
        """Return the values in the last column of a collection."""
        return [row[-1] for row in self._evaluator.contents(collection)]

    def _skip_failing_groups(
        self, waiting: WindowedRuleControl, view: str, groups: dict[str, list[Row]], now: float
    ) -> None:
        window = self._window.get(waiting.path)
        before = self._skipped
        for grouped in _rules_of(waiting, view):
            try_only = partial(self._try_groups, grouped, now)
            failures = dict(groups_to_blame(try_only, groups[grouped.name("groups")]))
            if not failures:
                continue
            self._evaluator.insert(grouped.name("skip"), [*failures])
            self._dropped.add(
                [
                    self._dropped.of_group(grouped.collection, _head(grouped, group), window, why)
                    for group, why in failures.items()
                ]
            )
            self._skipped += len(failures)
            self.unreported[grouped.rule.name] = next(iter(failures.values()))
        if self._skipped > before:
            self._resume(waiting, view)

    def _try_groups(
        self, grouped: GroupedRule, now: float, groups: Sequence[Row]
    ) -> TickFailed | None:
        """Return how a rule fails on only these groups."""
        try_ = grouped.name("try")
        failure = self._evaluator.probe(now, [(try_, group) for group in groups])
        if failure is None or failure.rule != grouped.name("trial"):
            return None
        return _in_user_terms(grouped, failure)

    def _resume(self, waiting: WindowedRuleControl, view: str) -> None:
        """Resume a view in a tick that closes no window, so that no arrived row gets the blame."""
        self._suspended.resume(view)
        self._evaluator.insert(waiting.name("hold"), [YES])

    # -- for the operator

    def begin_skipping(self, collection: str, is_for_all: bool) -> bool:
        """Skip the failing groups of each window that fails now.  Return whether there is one.

        A `collection` limits this to its rules.  With `is_for_all`, it includes the later windows
        that are complete now.
        """
        self._skips_up_to = {}
        self._skipped = 0
        for view in [*self._suspended.views]:
            waiting = self._waiting.get(outermost_path(view))
            if waiting is None or collection not in ("", waiting.head.name):
                continue
            if bounds := self._column(waiting.name("bounds" if is_for_all else "goal")):
                self._skips_up_to[waiting.path] = max(bounds)
                self._resume(waiting, view)
        return bool(self._skips_up_to)

    def skipping_outcome(self) -> tuple[int, list[str]] | None:
        """Return how many groups were skipped, and why rules still fail.  None means: not yet."""
        for waiting in self._closing():
            if waiting.path in self._skips_up_to:
                passed = self._column(f"{waiting.path}.passed")
                if passed < self._column(waiting.name("bounds"))[-1:]:
                    return None
        views = (
            view for view in self._suspended.views if outermost_path(view) in self._skips_up_to
        )
        return self._skipped, [str(self.explain(view)) for view in views]

    def explain(self, view: str) -> Message:
        """Return why a view is suspended, and the fix.  It shows no value of a row."""
        failure = self._suspended.views[view]
        waiting = self._waiting.get(outermost_path(view))
        if waiting is not None:
            for grouped in _rules_of(waiting, view):
                if grouped.rule.name == failure.rule:
                    failure = _in_user_terms(grouped, failure)
        message = Message.of(failure.message)
        what = f"{failure.place} fails on the stored rows"
        fix = "correct the rule or the rows; the node tries again by itself"
        if is_too_large(failure) or failure.cause == ENDLESS:
            what = f"{failure.place}: {message.what}"
            fix = message.fix
        elif failure.cause:
            what += f" with {failure.cause}"
        if waiting and waiting.path in self._window:
            window = value_text(self._window[waiting.path])
            what += f". {waiting.head.name} waits at the window {window}"
            if is_too_large(failure):
                what += ", because the rule needs all rows of that window in one tick"
            fix += f". Or {SKIP_HELP}"
        return Message(what, fix)


def _rules_of(waiting: WindowedRuleControl, view: str) -> list[GroupedRule]:
    return [grouped for grouped in waiting.rules if grouped.rule.head == view]


def _in_user_terms(grouped: GroupedRule, failure: TickFailed) -> TickFailed:
    """Return a failure that names the rule by its head, as the user has written it."""
    rows = [row for row in failure.rows if row[0] != grouped.name("try")]
    name = f"the rule for {grouped.collection}"
    return TickFailed(name, rows, failure.message, grouped.rule.span, failure.cause)


def _head(grouped: GroupedRule, group: Row) -> Row:
    """Return the row that a group would have derived, with None for each computed value."""
    values: dict[object, object] = dict(zip(grouped.group, group, strict=True))
    return tuple(values.get(arg) for arg in grouped.rule.args)
