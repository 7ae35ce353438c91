"""Keeps a node running when one of its views fails although no row has arrived.

A row can do its harm a tick after it was accepted: it enters a table, and then a sum over the table
overflows.  No row is left to reject.  So the node *suspends* the view: it leaves out the rules of
the view, and all rules that read it, directly or through other views.  No rule mistakes the view
for empty.  Everything else goes on, and the node tries the view again every second.

For this, a node runs its program with one more condition in each of these rules.

A view is not suspended if a protocol depends on it, or the state of a replica.  Replicas would not
suspend it at the same place of their log, and so would differ for good.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from bloomish import ir
from bloomish.checks.ephemeral import SOURCES, VIEWS
from bloomish.checks.expression_types import COMPARISONS
from bloomish.ir.binding import is_positive
from bloomish.ir.walk import walk
from bloomish.runtime.evaluator import Arrival, Evaluator, TickFailed

SUSPEND, RESUME, SUSPENDED, HELD = "-suspend", "-resume", "-suspended", "-held"
"""Two inputs with the name of a view, the views that this tick leaves out, and their table."""
RETRY = 1.0
"""Seconds between two tries of a suspended view."""


@dataclass
class SuspendedViews:
    """Which views of a program can be suspended, and which are."""

    view_of: Mapping[str, str] = field(default_factory=dict)
    """For each rule that may fail without an arrived row: its view."""
    readers: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """For each of these views: the views that are suspended with it, itself included."""
    views: dict[str, TickFailed] = field(default_factory=dict)
    """The suspended views, with their failures."""

    def suspend(self, failure: TickFailed) -> list[Arrival]:
        """Return the rows that suspend the views to blame; none if that is not possible."""
        blamed = {self.view_of[rule] for rule in failure.rule.split(", ") if rule in self.view_of}
        self.views |= dict.fromkeys(blamed, failure)
        return [(SUSPEND, (view,)) for view in sorted(blamed)]

    def try_again(self, evaluator: Evaluator, now: float) -> None:
        """Let the next tick resume the views that work again."""
        for view in tuple(self.views):
            if evaluator.probe(now, [(RESUME, (view,))]) is None:
                evaluator.insert(RESUME, [(view,)])
                del self.views[view]

    def why(self, collection: str) -> str:
        """Return why a collection lacks rows now, or ""."""
        for view, failure in self.views.items():
            if collection in self.readers[view]:
                return (
                    f"{collection} is suspended, because {failure.place} fails on the stored rows\n"
                    "  help: change these rows or the rule; the node tries again by itself"
                )
        return ""


def suspendable(program: ir.Program) -> tuple[ir.Program, SuspendedViews]:
    """Return the program with the conditions that suspend its views, and these views."""
    declared = {collection.name: collection for collection in program.collections}
    reading: dict[str, list[ir.Rule]] = defaultdict(list)
    for rule in program.rules:
        for name in {one.collection for one in rule.body if isinstance(one, ir.Atom)}:
            reading[name].append(rule)
    protocols = tuple(f"{guard.scope}." if guard.scope else "" for guard in program.guards)
    has_log = any(guard.ordered or guard.regained for guard in program.guards)
    delivered = _same_tick({name for guard in program.guards for name in guard.ordered}, reading)

    def can_stop(rule: ir.Rule) -> bool:
        reads = {one.collection for one in rule.body if isinstance(one, ir.Atom)}
        if reads & delivered and _may_fail(rule, declared):
            return False  # it decides whether a log skips a command
        return declared[rule.head].kind in VIEWS or not (has_log or rule.head.startswith(protocols))

    view_of: dict[str, str] = {}
    readers: dict[str, frozenset[str]] = {}
    stopped_by: dict[str, list[str]] = defaultdict(list)
    for view in dict.fromkeys(r.head for r in program.rules if _may_fail_later(r, declared)):
        own = [rule for rule in program.rules if rule.head == view]
        if declared[view].kind not in VIEWS:
            continue
        views, rules = _downstream(view, reading, declared)
        if all(map(can_stop, (*own, *rules))):
            view_of |= dict.fromkeys((rule.name for rule in own), view)
            readers[view] = views
            for name in {rule.name for rule in (*own, *rules)}:
                stopped_by[name].append(view)
    if not readers:
        return program, SuspendedViews()
    return _with_conditions(program, stopped_by), SuspendedViews(view_of, readers)


def _may_fail_later(rule: ir.Rule, declared: Mapping[str, ir.Collection]) -> bool:
    """Return whether a rule can fail in a tick in which no row arrives."""
    if any(is_positive(one) and declared[one.collection].kind in SOURCES for one in rule.body):
        return False
    return _may_fail(rule, declared)


def _may_fail(rule: ir.Rule, declared: Mapping[str, ir.Collection]) -> bool:
    columns = declared[rule.head].columns
    can_conflict = any(column.key for column in columns) and not all(
        column.key or isinstance(column.type, ir.Lattice) or isinstance(arg, ir.Aggregate)
        for column, arg in zip(columns, rule.args, strict=True)
    )
    return can_conflict or any(map(_computes, walk(rule)))


def _computes(part: ir.HeadArg) -> bool:
    match part:
        case ir.Binary(op):
            return op not in (*COMPARISONS, "and", "or")
        case ir.Aggregate(name):
            return name in ("sum", "avg")
    return isinstance(part, (ir.Call, ir.Method, ir.Field, ir.Unary))


def _same_tick(names: set[str], reading: Mapping[str, Iterable[ir.Rule]]) -> set[str]:
    """Return these collections, and all that `<=` rules derive from them."""
    work = list(names)
    while work:
        new = {rule.head for rule in reading[work.pop()] if rule.op == "<="} - names
        names |= new
        work += new
    return names


def _downstream(
    view: str, reading: Mapping[str, Iterable[ir.Rule]], declared: Mapping[str, ir.Collection]
) -> tuple[frozenset[str], list[ir.Rule]]:
    """Return a view with all views that depend on it, and the rules that read one of them."""
    views, work, rules = {view}, [view], []
    while work:
        for rule in reading[work.pop()]:
            rules.append(rule)
            if declared[rule.head].kind in VIEWS and rule.head not in views:
                views.add(rule.head)
                work.append(rule.head)
    return frozenset(views), rules


def _with_conditions(program: ir.Program, stopped_by: Mapping[str, Iterable[str]]) -> ir.Program:
    columns, row = (ir.Column("view", ir.Plain("str")),), (ir.Var("view"),)
    kinds: dict[str, ir.Kind] = {
        SUSPEND: "input", RESUME: "input", HELD: "table", SUSPENDED: "scratch"
    }  # fmt: skip

    def guarded(rule: ir.Rule) -> ir.Rule:
        views = stopped_by.get(rule.name, ())
        tests = (ir.Atom(SUSPENDED, (ir.Const(view),), negated=True) for view in views)
        return replace(rule, body=(*rule.body, *tests))

    held, resumed = ir.Atom(HELD, row), ir.Atom(RESUME, row)
    rules = (
        *map(guarded, program.rules),
        ir.Rule(SUSPEND, HELD, row, "<=", (ir.Atom(SUSPEND, row),)),
        ir.Rule(RESUME, HELD, row, "<-", (held, resumed)),
        ir.Rule(SUSPENDED, SUSPENDED, row, "<=", (held, replace(resumed, negated=True))),
    )
    added = (ir.Collection(name, kind, columns) for name, kind in kinds.items())
    return replace(program, collections=(*program.collections, *added), rules=rules)
