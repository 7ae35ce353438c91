"""Warns of the calls whose cost grows with a table.  It reads the join plans of a replica."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.services.compiler.groups import compile_groups
from bloomish.analysis.services.compiler.scans import lost_ties, without_order
from bloomish.analysis.services.compiler.service import compile_service
from bloomish.analysis.services.compiler.sorting import VALUES
from bloomish.analysis.services.plan import Plan
from bloomish.checks.ephemeral import ephemeral_collections
from bloomish.ir.service import DUE, METERED, SCANNING, SERVING, TIMED, Written, part
from bloomish.ir.walk import atoms_of, group_of
from bloomish.notation.elaborate import Compiled
from bloomish.programs.serving.records import EDIT
from bloomish.runtime.evaluate.plan.data import (
    DELTA,
    PRIMARY,
    AtomStep,
    EachStep,
    Order,
    RulePlan,
    Step,
    TestStep,
    ValueStep,
)
from bloomish.runtime.evaluate.plan.planner import plan as join_plans

_PATHS = (*METERED, TIMED, SCANNING)
"""The name prefixes of the rules of calls.  The name of the operation follows the prefix."""
_VIEW, _OF_EDITS = f"{SERVING}.view.", f"{SERVING}.ordered.{EDIT}."
_OF_INVARIANTS = (".after.", ".before__.")
WHOLE = (
    "line {line} reads all rows of {table} {when}; an index needs a column that the rule compares "
    "with an argument, a constant, or a value that it computes from these"
)
COMPARED = (
    "line {line} compares all rows of {table} that its other columns select {when}; an index "
    "needs a column of a table alone on one side of a test such as `at > mark`, outside `either`"
)
SKIPPING = (
    "line {line} reads {table} in order until enough rows pass its comparison of another column; "
    "if few rows pass, it reads all that its other columns select"
)
UNSTOPPED = (
    "line {line} cannot stop after its first rows of {table}, because it tests them against a "
    "scratch that joins or computes; state that test in the rule itself"
)


def cost_notes(service: Compiled, plan: Plan) -> dict[str, list[str]]:
    """Return the warnings about each operation and query.

    Each source line gets at most one warning about its cost.
    """
    written = Written(service.program)
    if written.service.partition is None:
        replica = compile_service(service, plan.free, escrow=plan.escrow)
    else:
        replica = next(iter(compile_groups(service).values()))
    found = {name: dict(without_order(written, one)) for name, one in written.operations.items()}
    for name, line, warning in _Reads(written, replica).warnings():
        found[name].setdefault(line, warning)
    return {
        name: [*found[name].values(), *lost_ties(written, one)]
        for name, one in written.operations.items()
    }


def calls_alone(program: ir.Program) -> ir.Program:
    """Return only those rules of a replica that run calls or maintain scratches.

    Planning all rules would take long.

    The events that these rules get from the protocol become inputs, so that the join plans stay the
    same.
    """
    assert program.service is not None and program.service.source is not None
    kept = {one.name for one in program.service.source.collections if one.kind != "table"}
    rules = tuple(
        rule
        for rule in program.rules
        if rule.head.startswith((*_PATHS, _VIEW, VALUES)) or rule.head in kept
        if not rule.head.startswith(_OF_EDITS)
    )
    derived = {rule.head for rule in rules}
    used = derived.union(one.collection for rule in rules for one in atoms_of(rule))
    given = ephemeral_collections(program) - derived
    collections = (
        replace(one, kind="input") if one.name in given else one
        for one in program.collections
        if one.name in used
    )
    return replace(program, collections=tuple(collections), rules=rules, facts=())


class _Listed(NamedTuple):
    """A value that a join step has read while it scanned many rows of a table."""

    table: str
    step: int
    warning: str = COMPARED
    """What to say if a later step compares the value."""


class _Reads:
    """Finds the steps that go through more rows as a table grows."""

    def __init__(self, service: Written, replica: Compiled) -> None:
        self._service = service
        self._plan, _ = join_plans(calls_alone(replica.program), replica.externals, {})
        self._rules = {r.name: r for r in replica.program.rules if r.span.line}
        self._stopping = {rule.span for rule in self._rules.values() if rule.stop_after}
        self._listed: dict[tuple[int, int], str] = {}
        """Maps each (scratch, column) that holds values from a table scan to the scanned table."""

    def warnings(self) -> Iterator[tuple[str, int, str]]:
        """Yield an operation, a line that it runs, and what makes that line slow."""
        for number in (number for stratum in self._plan.strata for number in stratum.rules):
            planned = self._plan.rules[number]
            if (rule := self._rules.get(planned.name)) is None:
                continue
            for name, when, steps in self._occasions(rule, planned):
                for text, table in self._slow(rule, planned, steps):
                    line = rule.span.line
                    yield name, line, text.format(line=line, table=table, when=when)

    def _occasions(self, rule: ir.Rule, planned: RulePlan) -> Iterator[tuple[str, str, list[Step]]]:
        """Yield (operation, when, join steps) for each operation that runs `rule`.

        `when` is a text for the warning, such as "in each call".
        """
        service = self._service
        for path in filter(rule.head.startswith, _PATHS):
            names = (one for one in service.operations if rule.head.startswith(f"{path}{one}."))
            when = "ten times a second" if path == SCANNING else "in each call"
            when = "when it refuses a call" if ".before__." in rule.head else when
            if name := max(names, key=len, default=""):
                yield name, when, planned.full
        for delta in planned.deltas if not planned.each_tick and self._stored(planned.head) else ():
            changed = service.tables_below(self._stored(delta.relation))
            for name in service.operations:
                writes = filter(None, map(service.write_of, service.rules_of(name)))
                if any(table in changed for table, _ in writes):
                    yield name, f"to keep {self._stored(planned.head)} up to date", delta.steps

    def _stored(self, relation: int) -> str:
        """Return the name of the table or kept scratch with this number in the plan, or ""."""
        spec = self._plan.relations[relation]
        name = spec.name.removeprefix(_VIEW)
        return name if name in self._service.collections and not spec.ephemeral else ""

    def _grows(self, name: str) -> bool:
        service = self._service
        if name in service.tables:
            return service.key_size(name) > 0
        has_groups = any(group_of(rule.args) for rule in service.views.get(name, ()))
        return has_groups and bool(service.tables_below(name)) and not name.endswith(part("", DUE))

    def _slow(
        self, rule: ir.Rule, planned: RulePlan, steps: list[Step]
    ) -> Iterator[tuple[str, str]]:
        """Yield a warning for each slow step of a join, together with the table that it reads."""
        listed: dict[int, _Listed] = {}
        bound_at: dict[int, int] = {}
        is_helper = rule.span in self._stopping and rule.stop_after is None
        ordered = {one.collection for one in atoms_of(rule) if one.order} if is_helper else set()
        for at, step in enumerate(steps):
            match step:
                case AtomStep(kind="rows") if self._lists(planned, step):
                    table = self._stored(step.relation)
                    if not step.columns:
                        yield WHOLE, table
                    elif self._plan.relations[step.relation].name in ordered:
                        yield UNSTOPPED, table
                    listed |= {register: _Listed(table, at) for _, register in step.binds}
                case AtomStep(kind="rows", order=Order(by, first=rows)) if rows:
                    found = _Listed(self._stored(step.relation), at, SKIPPING)
                    listed |= {register: found for column, register in step.binds if column != by}
                case AtomStep(kind="rows"):
                    for column, register in step.binds:
                        if table := self._listed.get((step.relation, column), ""):
                            listed[register] = _Listed(table, at)
                case ValueStep(kind="let"):
                    for source in listed.keys() & step.uses:
                        listed[step.register] = listed[source]
                    bound_at[step.register] = max((bound_at[one] for one in step.uses), default=-1)
                case TestStep() if not any(one in rule.head for one in _OF_INVARIANTS):
                    for registers in _compared(step.test):
                        for table, place, text in {
                            listed[one] for one in registers if one in listed
                        }:
                            places = [bound_at[one] for one in registers]
                            if min(places) < place == max(places):
                                yield text, table
            if isinstance(step, (AtomStep, EachStep)):
                bound_at |= {register: at for _, register in step.binds}
        for column, value in enumerate(planned.args if planned.aggregate is None else ()):
            if planned.each_tick and value.value[0] == "reg" and not rule.stop_after:
                if value.value[1] in listed:
                    self._listed[planned.head, column] = listed[value.value[1]].table

    def _lists(self, planned: RulePlan, step: AtomStep) -> bool:
        """Return whether a step scans a growing table without a key, a bound or an early stop."""
        needs_each_row = bool(step.binds) or planned.aggregate is not None
        if step.access in (PRIMARY, DELTA) or step.order is not None or not needs_each_row:
            return False
        return bool(name := self._stored(step.relation)) and self._grows(name)


def _compared(data: object) -> Iterator[set[int]]:
    """Yield the registers of each `<`, `<=`, `>` or `>=` comparison in an expression."""
    match data:
        case ("binary", "<" | "<=" | ">" | ">=", *sides):
            yield set(_registers(sides))
        case ("binary", _, *parts) | ("not", *parts):
            for one in parts:
                yield from _compared(one)


def _registers(data: object) -> Iterator[int]:
    match data:
        case ("reg", int(register)):
            yield register
        case ("const", _):
            return
        case [*parts]:
            for one in parts:
                yield from _registers(one)
