"""A plan as text, for `bloomish show TARGET --format plan`.

Each rule is shown with its source and its note on cost, and then once for each way in which it
runs.  Steps run from top to bottom, and each step continues with every match of the steps above it.
A match takes the steps under "or, if" in place of all further ones.

In `let $3 = ...`, `$3` is a value that has no name in the rule.

A name such as `total #1` is one of several relations that hold a collection, as for the groups of
an aggregate.  A rule that reads an event or a call runs `at each tick` that has one.  Any other
rule is `maintained`.  It has steps for the changes of each literal, and steps that ask whether a
row, such as `($3)`, is still `derived` after it has lost a match.
"""

import os
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from typing import assert_never

from bloomish import ir
from bloomish.analysis.report.text_formatting import is_line_of, on_one_line
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.ir.text import value_text
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.cost.cardinality import step_column_values
from bloomish.runtime.evaluate.cost.cost_warnings import notes_on_program, rules_that_run
from bloomish.runtime.evaluate.cost.rule_locations import source_location, source_rule_names
from bloomish.runtime.evaluate.plan import plan_types
from bloomish.runtime.evaluate.plan.plan_types import (
    AtomStep,
    Bound,
    Data,
    EachStep,
    ForkStep,
    HintStep,
    Order,
    Plan,
    RelationPlan,
    RulePlan,
    Step,
    TestStep,
    ValueStep,
)
from bloomish.runtime.evaluate.plan.planner import plan_program
from bloomish.targets.roles_and_nodes import Roles, TargetRole

Remarks = Callable[[RulePlan], Sequence[str] | None]
"""Returns the lines to print below the head of a rule, or None to leave the rule out."""


def plans_text(target: Roles, wanted: str = "") -> str:
    """Return the plans of a target's programs, one for the first node of each role.

    `wanted` may select rules by their name, their head or their place in the source.  Raise
    BloomishError if it selects none.
    """
    texts = []
    for role in target.roles:
        made = rules_that_run(Compiled(role.program, role.externals))
        planned, callbacks = plan_program(
            made.program, made.externals, target.rosters, role.nodes[0]
        )
        remarks = _rule_remarks(role, made.program, wanted)
        if not wanted or any(remarks(rule) is not None for rule in planned.rules):
            text = _PlanPrinter(planned, callbacks.recipes.names, remarks).text(not wanted)
            texts.append(f"plan of {role.name}\n{text}")
    if not texts:
        raise BloomishError(
            f"{target.name} has no rule {wanted!r}\n"
            "  help: give the line of a rule, such as `shop.py:24` or `24`, or the name of its head"
        )
    return "\n".join(texts)


def _rule_remarks(role: TargetRole, running: ir.Program, wanted: str) -> Remarks:
    """Return what gives each rule its source, and the note of `check` on its cost."""
    rules = {rule.name: rule for rule in running.rules}
    heads = {(rule.span, rule.head) for rule in role.program.rules}
    notes = {note.span: note for note in notes_on_program(role.program, role.externals)}
    file = os.path.basename(wanted.rpartition(":")[0])

    def remarks(planned: RulePlan) -> list[str] | None:
        name = source_rule_names(planned.name)[0]
        span = rules[name].span if name in rules else ir.Span()
        is_there = is_line_of(span, wanted) and file in ("", os.path.basename(span.file))
        owners = (head for place, head in heads if place == span and span.line)
        is_named = wanted in (name, planned.name) or any(
            wanted in (head, head.partition(".")[0]) for head in owners
        )
        if wanted and not (is_there or is_named):
            return None
        lines = [f"from {source_location(span)}: {on_one_line(span.text)}"] * bool(span.line)
        if note := notes.get(span) if span.line else None:
            lines += (f"note: {note.text}", f"help: {note.fix}")
        return lines

    return remarks


def plan_text(plan: Plan, functions: Sequence[str]) -> str:
    """Return a plan as text; `functions` has the names of the Python functions that it calls."""
    return _PlanPrinter(plan, functions, lambda rule: ()).text(with_relations=True).lstrip()


class _PlanPrinter:
    def __init__(self, plan: Plan, functions: Sequence[str], remarks: Remarks) -> None:
        self._plan = plan
        self._functions = functions
        self._remarks = remarks
        self._relations = _relation_labels(plan)
        self._names: dict[int, str] = {}

    def text(self, with_relations: bool) -> str:
        lines = (*(self._declaration_lines() if with_relations else ()), *self._stratum_lines())
        return "".join(f"{line}\n" for line in lines)

    def _declaration_lines(self) -> Iterator[str]:
        yield from ("", "relations")
        for label, relation in zip(self._relations, self._plan.relations, strict=True):
            yield f"  {label}: {_relation_text(relation)}"
        for output in self._plan.outputs:
            if output.shares is not None and output.view is not None:
                yield f"  {output.name}: the rows of {self._relations[output.view]}"

    def _stratum_lines(self) -> Iterator[str]:
        for stratum in self._plan.strata:
            rules = (self._plan.rules[number] for number in stratum.rules)
            if lines := [line for rule in rules for line in self._rule_lines(rule)]:
                heads = ", ".join(self._relations[relation] for relation in stratum.relations)
                yield from ("", f"stratum {heads}" + " (recursive)" * stratum.recursive, *lines)

    def _rule_lines(self, rule: RulePlan) -> Iterator[str]:
        if (remarks := self._remarks(rule)) is None:
            return
        self._names = rule.names
        occasion = "at each tick" if rule.each_tick else "maintained"
        if rule.is_optional:
            occasion += " once calls have read many rows"
        yield f"  {rule.name}: {self._relations[rule.head]}({self._format_head(rule)}), {occasion}"
        yield from (f"    {remark}" for remark in remarks)
        yield from self._step_lines("all matches", rule.full)
        helpers = []
        if rule.totals is not None:
            helpers.append(("or, while its totals are maintained", rule.totals.reading))
            helpers += (
                ("less the matches that the call ends", relation) for relation in rule.totals.ended
            )
        helpers += (("and the matches that the call adds", relation) for relation in rule.more)
        for title, number in helpers:
            self._names = self._plan.rules[number].names
            yield from self._step_lines(title, self._plan.rules[number].full)
        self._names = rule.names
        for delta in rule.deltas:
            yield from self._step_lines(
                f"changes of {self._relations[delta.relation]}", delta.steps
            )
        if rule.bound is not None:
            first = rule.bound.register
            given = self._format_registers(range(first, first + rule.bound.width))
            yield from self._step_lines(f"is ({given}) derived?", rule.bound.steps)

    def _format_head(self, rule: RulePlan) -> str:
        values = [self._format_expr(arg.value) for arg in rule.args]
        if rule.aggregate is None:
            return ", ".join(values)
        results = []
        for column in rule.aggregate.columns:
            inside = [
                value for value in (values[column.value], values[column.by]) if value != "None"
            ]
            results.append(f"{column.name}({', '.join(inside)})")
        return ", ".join(values[: len(rule.aggregate.plain)] + results)

    def _step_lines(self, occasion: str, steps: list[Step]) -> Iterator[str]:
        yield f"    {occasion}"
        yield from self._branch_lines(steps, "      ")

    def _branch_lines(self, steps: list[Step], margin: str) -> Iterator[str]:
        for step in steps:
            if isinstance(step, ForkStep):
                for branch in step.branches:
                    yield f"{margin}or, if this begins with far fewer rows than the next step:"
                    yield from self._branch_lines(branch, f"{margin}  ")
            else:
                yield f"{margin}{self._format_step(step)}"

    def _format_step(self, step: AtomStep | EachStep | TestStep | ValueStep | HintStep) -> str:
        match step:
            case AtomStep():
                return self._format_atom(step)
            case EachStep():
                items = ["_"] * step.width
                for item, register in step.binds:
                    items[item] = self._format_register(register)
                for item, value in (*step.same, *step.equal):
                    items[item] = self._format_expr(value)
                return f"each ({', '.join(items)}) of {self._format_expr(step.source)}"
            case TestStep():
                return f"test {self._format_expr(step.test)}"
            case ValueStep("let") | HintStep():
                return (
                    f"let {self._format_register(step.register)} = {self._format_expr(step.value)}"
                )
            case ValueStep():
                return (
                    f"test {self._format_register(step.register)} is "
                    f"{self._format_expr(step.value)}"
                )
            case _:
                assert_never(step)

    def _format_atom(self, step: AtomStep) -> str:
        columns: dict[int, list[str]] = {}
        for column, register in step.binds:
            columns.setdefault(column, []).append(self._format_register(register))
        for column, value in (*zip(step.columns, step.key, strict=True), *step.checks):
            columns.setdefault(column, []).append(self._format_expr(value))
        for first, second in step.equal:
            columns[second] = columns[first]
        arity = self._plan.relations[step.relation].arity
        inside = ", ".join("=".join(columns.get(column, ["_"])) for column in range(arity))
        atom = f"{self._relations[step.relation]}({inside})"
        match step.access:
            case plan_types.SCAN:
                verb = "scan"
                by = ""
            case plan_types.DELTA:
                verb = "follow"
                by = ""
            case plan_types.PRIMARY:
                verb = "find"
                by = " by key"
            case _:
                verb = "find"
                by = f" by {_format_columns(step.columns)}"
        if step.order is not None:
            by += self._format_order(step, step.order)
        return f"{'no' if step.kind == 'absent' else verb} {atom}{by}"

    def _format_order(self, step: AtomStep, order: Order) -> str:
        relation = self._plan.relations[step.relation]
        if order.column < relation.arity:
            text = f", with {_format_columns([order.column])}"
        else:
            computed = relation.computed[order.column - relation.arity]
            names = self._names
            self._names = {
                column: self._format_expr(value) for column, value in step_column_values(step)
            }
            text = f", with {self._format_exprs([value for value, _ in computed.values])}"
            self._names = names
        if order.equal:
            text += f" equal to {self._format_exprs([*order.equal])}"
        prefixes = [bound for bound in order.least if bound.is_prefix]
        least = [bound for bound in order.least if not bound.is_prefix]
        most = [bound for bound in order.most if not bound.is_prefix]
        if prefixes:
            text += f" starting with {self._format_bounds(prefixes)}"
        if least:
            text += f" from {self._format_bounds(least)}"
        if most:
            text += f" {'to' if least else 'up to'} {self._format_bounds(most)}"
        if order.witness_tests:
            text += ", until a row passes"
        if order.first:
            direction = "descending" if order.descending else "ascending"
            text += f" {direction}, until the rule has {pluralize(order.first, 'row')}"
        return text

    def _format_bounds(self, bounds: Sequence[Bound]) -> str:
        values = ((self._format_expr(bound.value), bound.shift) for bound in bounds)
        return " and ".join(f"({text} + {by:.15g})" if by else text for text, by in values)

    # ---------------------------------------------------------- expressions

    def _format_register(self, register: int) -> str:
        return self._names.get(register, f"${register}")

    def _format_registers(self, registers: range) -> str:
        return ", ".join(map(self._format_register, registers))

    def _format_exprs(self, exprs: list[Data]) -> str:
        return ", ".join(map(self._format_expr, exprs))

    def _format_expr(self, expr: Data) -> str:
        match expr:
            case ("reg", register):
                return self._format_register(register)
            case ("const", value):
                return value_text(value)
            case ("neg", inner):
                return f"-{self._format_expr(inner)}"
            case ("binary", op, left, right):
                return f"({self._format_expr(left)} {op} {self._format_expr(right)})"
            case ("merge", _, left, right):
                return f"({self._format_expr(left)} | {self._format_expr(right)})"
            case ("tuple", items):
                return f"({self._format_exprs(items)})"
            case ("set", items):
                return "{" + self._format_exprs(items) + "}"
            case ("map", pairs):
                return (
                    "{"
                    + ", ".join(
                        f"{self._format_expr(key)}: {self._format_expr(item)}"
                        for key, item in pairs
                    )
                    + "}"
                )
            case ("field", place, _, _, _, of):
                return f"{self._format_expr(of)}[{place}]"
            case ("conform", _, _, inner):
                return self._format_expr(inner)
            case ("call", number, args):
                return f"{self._functions[number]}({self._format_exprs(args)})"
            case ("unpacked", number, packed):
                return self._format_expr(("call", number, [packed]))
            case (kind, *parts):  # "here", "now", "tick", "not", "size"
                return f"{kind}({self._format_exprs(parts)})"
        raise ValueError(f"not an expression of a plan: {expr!r}")


def _relation_labels(plan: Plan) -> list[str]:
    """Return a name for each relation: its collection's, with the operator that fills it.

    Relations that would have the same name get numbers.
    """
    operators: dict[int, str] = {}
    for table in plan.tables:
        operators |= dict.fromkeys(table.minus, " <-")
        operators |= dict.fromkeys(table.replace, " <+-")
        operators |= dict.fromkeys((relation for relation, _ in table.plus), " <+")
    for staged in plan.staged:
        operators |= {pair[0]: " <+" for pair in (staged.events, staged.view) if pair is not None}
    for send in plan.sends:
        for relation in (send.standing, send.events):
            if relation is not None:
                operators[relation] = " <~"
    names = [
        relation.name + operators.get(number, "") for number, relation in enumerate(plan.relations)
    ]
    counts = Counter(names)
    numbers: Counter[str] = Counter()
    labels = []
    for name in names:
        numbers[name] += 1
        labels.append(name if counts[name] == 1 else f"{name} #{numbers[name]}")
    return labels


def _relation_text(relation: RelationPlan) -> str:
    key = "" if relation.key == relation.arity else f", key {_format_columns(range(relation.key))}"
    indexes = "".join(f", index on {_format_columns(columns)}" for columns in relation.indexes)
    return f"{relation.kind}, {pluralize(relation.arity, 'column')}{key}{indexes}"


def _format_columns(columns: Sequence[int]) -> str:
    """Return the numbers of columns, counted from 1."""
    listed = ", ".join(str(column + 1) for column in columns)
    return f"column{'s' if len(columns) != 1 else ''} {listed or 'none'}"
