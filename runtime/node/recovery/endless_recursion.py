"""Suspends a recursion over ticks before it has filled the memory of its node.

Each tick of `path(a, c, n + 1) <+ path(a, b, n) & edge(b, c)` is small, so no limit of a tick ends
it.  Nobody can tell whether it would end.  So it is suspended if the node ticks without a pause,
its tables grow, and the memory has no room for them to grow much more.

Replicas have different amounts of memory.  So a rule on which their state depends keeps running.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.graph_searches import reachable_from, strongly_connected_components
from bloomish.ir.walk import atoms_of
from bloomish.runtime.evaluate.evaluator import Evaluator, TickFailed
from bloomish.runtime.network.framing import pack
from bloomish.runtime.node.recovery.view_remedy import ENDLESS, SuspendedViews
from bloomish.runtime.node.recovery.view_rules import ViewRules
from bloomish.runtime.node.status.memory_usage import FREED, SHORT

VALUE_BYTES = 64
"""The bytes that stay free for each value which a recursion has derived without a pause.  Tables
grow by doubling, and both the suspension and a restart run the rule once over all rows."""
FASTEST = 4
"""The largest factor by which a recursion is expected to grow between two checks."""
LONGEST = 100
"""So many times its longest row stay free.  A text may double in each tick, and storing it takes
several copies."""
FEW_ROWS = 1_000
"""Only a table with fewer rows is searched for its longest."""
WAY_OUT = (
    "bound the new value with a condition, and restart the node. If the rule follows links, delete "
    "the rows that form a cycle, and those that it has derived: it resumes when a tenth of these "
    "rows is gone. If it is right, start the node with more memory"
)


@dataclass
class _Recursion:
    """A rule that computes new values in a cycle over ticks, and the tables that it fills."""

    rule: ir.Rule
    tables: Sequence[ir.Collection]
    values: int = 0
    """How many values these tables had at the last check, or at the suspension."""
    settled_values: int = 0
    """How many they had at the check before the node's last pause."""


class EndlessRecursions:
    """Watches the recursions over ticks of one node."""

    def __init__(
        self, program: ir.Program, evaluator: Evaluator, suspended: SuspendedViews
    ) -> None:
        self._evaluator = evaluator
        self._suspended = suspended
        self._recursions = [*_find_recursions(program, suspended.rules)]
        self._settled = 0

    def __bool__(self) -> bool:
        return bool(self._recursions)

    def _longest_row(self, recursion: _Recursion) -> int:
        evaluator = self._evaluator
        small = (one.name for one in recursion.tables if evaluator.count(one.name) < FEW_ROWS)
        rows = (row for name in small for row in evaluator.contents(name))
        return max(map(len, map(pack, rows)), default=0)

    def check(self, settled: int, share_with: Callable[[int], float]) -> list[TickFailed]:
        """Suspend and resume recursions in the next tick.  Return why some are suspended now.

        `settled` rises whenever the node needs no further tick.  `share_with` returns the used
        share of the memory if so many further bytes were taken.
        """
        suspended = self._suspended
        failures = []
        for recursion in self._recursions:
            view = suspended.rules.view_of[recursion.rule.name]
            sizes = {
                table.name: self._evaluator.count(table.name) * len(table.columns)
                for table in recursion.tables
            }
            values = sum(sizes.values())
            if values <= recursion.values and view in suspended.views:
                if values < FREED * recursion.values and suspended.views[view].cause == ENDLESS:
                    suspended.resume(view)
                continue
            grows = settled == self._settled and values > recursion.values
            if settled != self._settled:
                recursion.settled_values = min(recursion.values, values)
            derived, before = (
                max(count - recursion.settled_values, 0) for count in (values, recursion.values)
            )
            recursion.values = values
            # It may grow by the same factor until the next check, and again until it is suspended.
            factor = min(derived / before, FASTEST) ** 2 if before else 1
            further = int(VALUE_BYTES * derived * factor)
            if grows and share_with(further + LONGEST * self._longest_row(recursion)) >= SHORT:
                failure = _failure(recursion.rule, max(sizes, key=sizes.__getitem__))
                failures += [] if view in suspended.views else [failure]
                name, row = suspended.suspend(view, failure)
                self._evaluator.insert(name, [row])
        self._settled = settled
        return failures


def _failure(rule: ir.Rule, table: str) -> TickFailed:
    what = f"it derives new rows in each tick, and the memory has no room for more of {table}"
    return TickFailed(rule.name, (), Message(what, WAY_OUT), rule.span, ENDLESS)


def _find_recursions(program: ir.Program, views: ViewRules) -> Iterator[_Recursion]:
    """Yield the rules that can be suspended, and lie on a cycle that has a rule with `<+`."""
    rules = [rule for rule in program.rules if rule.op not in ("<-", "<~")]
    feeds = defaultdict[str, set[str]](set)
    for rule in rules:
        for atom in atoms_of(rule):
            if not atom.negated:
                feeds[atom.collection].add(rule.head)
    cycles = strongly_connected_components(sorted(feeds), feeds)
    cycle_of = {name: number for number, cycle in enumerate(cycles) for name in cycle}
    recursive = [
        rule
        for rule in rules
        if any(
            not atom.negated and cycle_of[atom.collection] == cycle_of[rule.head]
            for atom in atoms_of(rule)
        )
    ]
    over_ticks = {cycle_of[rule.head] for rule in recursive if rule.op != "<="}
    for rule in recursive:
        view = views.view_of.get(rule.name)
        if view is not None and view not in views.needed and cycle_of[rule.head] in over_ticks:
            filled = {*reachable_from([rule.head], feeds.__getitem__)}
            tables = [
                one for one in program.collections if one.kind == "table" and one.name in filled
            ]
            if tables:
                yield _Recursion(rule, tables)
