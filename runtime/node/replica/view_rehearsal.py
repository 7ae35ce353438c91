"""Computes the views of a new version on the stored rows, before the service switches to it.

A view, an invariant or an index that raises on one row can make calls for all other rows fail.  So
such a failure calls the upgrade off.  Only the views that can fail and may change are computed.

A service computes most views only for the rows that a call needs.  So a view may be too large to
compute in full, and it may have failed on some row before.  Neither calls the upgrade off.

The limit is 10 seconds, and 50 more for each million rows.  The groups of a partitioned service
rehearse together, unless they are sites.  If there is nothing to try or to rehearse, each group
switches alone.  A site rehearses nothing while its stored rules cannot rehearse.
"""

import logging
import time
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.analysis.services.key_determinism import key_closure
from bloomish.ir import limits
from bloomish.ir.migrations import new_migrations
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import (
    ANSWER,
    DUE,
    Written,
    part_name,
    sort_columns,
    source_services,
)
from bloomish.ir.variable_binding import generated_variables, is_positive
from bloomish.ir.walk import atoms_of, conjuncts, mentions, variables_of, walk_expressions
from bloomish.runtime.evaluate.call_timeouts import CallOverdue, CallWatchdog
from bloomish.runtime.evaluate.evaluator import Evaluator, TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.node.replica.program_versions import Version, edited_functions
from bloomish.runtime.store.migrations import Tables

log = logging.getLogger("bloomish.store")
SECONDS, SECONDS_PER_ROW = 10.0, 50e-6
"""A rehearsal may take this long, and this much longer for each row that it reads."""
_OVERDUE = "the rehearsal takes too long"
_COMPARISONS = ("==", "<", "<=", ">", ">=")


class Rehearsal:
    """The views that an upgrade may make fail.  `externals` has those old functions that exist."""

    def __init__(self, old: ir.Program, externals: Externals, new: Version) -> None:
        self.views: list[str] = []
        self.tables: set[str] = set()
        """The tables that these views read."""
        self.is_needed = False
        """Whether the service must stop for a rehearsal.  The way back gives the same answer, so
        groups that have switched alone agree on it."""
        if old is new.program or (services := source_services(old, new.program)) is None:
            return
        self._before, self._after = map(_with_index_views, services)
        self._externals = externals, new.externals
        fallible = _fallible_views(self._after)
        self.views = affected_views(old, new, (self._before, self._after), fallible)
        self.is_needed = bool(self.views or {*_fallible_views(self._before)} - {*fallible})
        self.tables = self.tables.union(*map(self._after.base_tables, self.views))

    def problem(self, before: Tables, after: Tables, rows: int = 0) -> str:
        """Return why the new version fails on the tables `after`, which have `rows` rows; or ""."""
        seconds = SECONDS + rows * SECONDS_PER_ROW
        views = self.views
        while views:
            service = self._after
            try:
                evaluate_views(service, views, self._externals[1], after, seconds)
            except CallOverdue:
                log.warning("the upgrade is not rehearsed in full: that takes over %d s", seconds)
                break
            except TickFailed as failure:
                rules = [*service.transitive_view_rules(views)]
                named = {name.strip() for name in failure.rule.split(",")}
                heads = {rule.head for rule in rules if rule.name in named}
                if _is_too_large(failure):
                    log.warning(
                        "the upgrade is not rehearsed in full: %s is too large", failure.place
                    )
                elif not self._has_failed(heads, before, seconds):
                    return f"the new version fails on a stored row: {failure}"
                views = [
                    name for name in views if heads and heads.isdisjoint(_under(service, name))
                ]
            else:
                break
        return ""

    def _has_failed(self, views: set[str], tables: Tables, seconds: float) -> bool:
        """Return whether the old version has these views, and cannot compute them either."""
        service, externals = self._before, self._externals[0]
        if not views or not views <= service.views.keys():
            return False
        if not all(called_functions(service, name) <= externals.functions.keys() for name in views):
            return False
        try:
            evaluate_views(service, sorted(views), externals, tables, seconds)
        except TickFailed as failure:
            return not _is_too_large(failure)
        except CallOverdue:
            pass
        return False


def _fallible_views(service: Written) -> list[str]:
    properties = ViewProperties(service)
    return [
        name
        for name in service.views
        if not name.endswith(f".{DUE}")  # these rules leave out the rows on which they fail
        if properties.is_view(name) and not properties.view_never_fails(name)
    ]


def _is_too_large(failure: TickFailed) -> bool:
    return failure.message.startswith(limits.TOO_MANY_ROWS)


def _under(service: Written, view: str) -> set[str]:
    return {rule.head for rule in service.transitive_view_rules([view])}


def affected_views(
    old: ir.Program, new: Version, services: tuple[Written, Written], views: Collection[str]
) -> list[str]:
    """Return those views of the new version whose rows an upgrade may change.

    After a migration, these are all views.  Otherwise they are those whose definition has changed,
    also in a function.
    """
    if not views or new_migrations(old, new.program):
        return [*views]
    before, after = services
    edited = edited_functions(old, new)
    return [
        name
        for name in views
        if _definition(before, name) != _definition(after, name)
        or not called_functions(after, name).isdisjoint(edited)
    ]


def _definition(service: Written, view: str) -> set[object]:
    rules = [*service.transitive_view_rules([view])]
    names = {
        name for rule in rules for name in (rule.head, *(a.collection for a in atoms_of(rule)))
    }
    used = [service.collections[name] for name in names]
    fixed = {collection.name for collection in used if collection.kind != "table"}
    facts = (facts for facts in service.program.facts if facts.collection in fixed)
    return {
        *((rule.head, rule.args, rule.body) for rule in rules),
        *((one.name, one.columns, *(column.was for column in one.columns)) for one in used),
        *((one.collection, row) for one in facts for row in one.rows),
    }


def called_functions(service: Written, view: str) -> set[str]:
    """Return the functions that a view calls, also through other views."""
    rules = service.transitive_view_rules([view])
    parts = (expr for rule in rules for expr in walk_expressions(rule))
    return {expr.function for expr in parts if isinstance(expr, ir.Call)}


def _with_index_views(service: Written) -> Written:
    """Add a view for each function by which an operation seeks or sorts the rows of a table."""
    collections, rules = [*service.program.collections], [*service.program.rules]
    column = ir.Column("is_computed", ir.Plain("Optional", ir.Plain("bool")))
    for name in service.operations:
        own = service.operation_rules(name)
        found = ((rule, *index) for rule in own for index in _indexes(service, name, rule))
        for number, (rule, value, body) in enumerate(found):
            view = part_name(name, f"index_{number}")
            collections.append(ir.Collection(view, "scratch", (column,)))
            is_computed = ir.Binary("!=", ir.TupleExpr((value,)), ir.Const(None))
            rules.append(ir.Rule(view, view, (is_computed,), "<=", body, span=rule.span))
    return service.with_parts(collections, rules, service.operations.values())


def _indexes(
    service: Written, operation: str, rule: ir.Rule
) -> Iterator[tuple[ir.Expr, tuple[ir.Literal, ...]]]:
    """Yield each indexed value of a rule, with the literals that select rows for any call."""
    if not mentions(rule, ir.Call):
        return

    def is_stored(literal: ir.Literal) -> bool:
        if not isinstance(literal, ir.Atom):
            return not mentions(literal, ir.Now)
        name = literal.collection
        return name in service.views or service.collections[name].kind in ("table", "const")

    stored = [*filter(is_stored, rule.body)]
    atoms: list[ir.Literal] = [*filter(is_positive, stored)]
    given = set[str]().union(*(generated_variables(one) for one in rule.body if one not in stored))
    _, sought = key_closure(service, rule, given, [*atoms])
    for atom in sought:  # the call does not name the row of this atom by its key
        row = generated_variables(atom)
        known, _ = key_closure(service, replace(rule, body=tuple(stored)), {*row}, [*atoms])
        for value in _sought_values(service, operation, rule):
            if mentions(value, ir.Call) and set() < variables_of(value) <= row:
                if not mentions(value, ir.Now):
                    yield value, tuple(one for one in stored if variables_of(one) <= known)


def _sought_values(service: Written, operation: str, rule: ir.Rule) -> Iterator[ir.Expr]:
    """Yield the values that a rule sorts by, looks up or compares."""
    declared = service.operations[operation]
    if declared.first and rule.head == part_name(operation, ANSWER):
        by = [name.removeprefix("-") for name in sort_columns(declared)]
        for column, arg in zip(service.collections[rule.head].columns, rule.args, strict=True):
            if column.name in by and not isinstance(arg, ir.Aggregate):
                yield arg
    for literal in rule.body:
        if isinstance(literal, ir.Atom):
            yield from literal.args
        for test in conjuncts(literal.test) if isinstance(literal, ir.Condition) else ():
            if isinstance(test, ir.Binary) and test.op in _COMPARISONS:
                yield from (test.left, test.right)
            elif isinstance(test, ir.Method) and test.name == "startswith":
                yield test.receiver


def evaluate_views(
    service: Written,
    names: Sequence[str],
    externals: Externals,
    tables: Tables,
    seconds: float | None = None,
) -> Evaluator:
    """Return an evaluator that has computed some views of a service from these rows.

    Raise TickFailed if a rule fails, and CallOverdue after `seconds`.
    """
    rules = tuple(service.transitive_view_rules(names))
    used = {*names, *(atom.collection for rule in rules for atom in atoms_of(rule))}
    collections = (
        replace(
            collection,
            durable=collection.kind == "table",
            kind="scratch" if collection.kind == "invariant" else collection.kind,
        )
        for collection in service.program.collections
        if collection.name in used
    )
    views = replace(
        service.program,
        collections=tuple(collections),
        rules=rules,
        facts=tuple(one for one in service.program.facts if one.collection in used - tables.keys()),
        functions=tuple(
            one for one in service.program.functions if one.name in externals.functions
        ),
        service=None,
    )
    evaluator = make_evaluator(views, externals)
    evaluator.keep_to_itself()
    evaluator.load({name: rows for name, rows in tables.items() if name in used})
    watchdog = CallWatchdog()
    if seconds is not None:
        watchdog.set_time_limits(lambda _: seconds)
        end = time.monotonic() + seconds
        evaluator.stopwatch.why_to_end = lambda *_: _OVERDUE * (time.monotonic() > end)
    try:
        watchdog.run(evaluator.tick, time.time())
    except TickFailed:
        if seconds is not None and time.monotonic() > end:
            raise CallOverdue(_OVERDUE) from None
        raise
    return evaluator
