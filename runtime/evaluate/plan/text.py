"""A plan as text, for `bloomish show TARGET --format plan`.

Each rule is shown once for each way in which it runs.  Steps run from top to bottom, and each step
continues with every match of the steps above it.  A match takes the steps under "or, if" in place
of all further ones.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import assert_never

from bloomish.ir.errors import counted
from bloomish.ir.text import value_text
from bloomish.runtime.evaluate.plan import data
from bloomish.runtime.evaluate.plan.data import (
    AtomStep,
    Data,
    EachStep,
    ForkStep,
    OffsetStep,
    Plan,
    RelationPlan,
    RulePlan,
    Step,
    TestStep,
    ValueStep,
)
from bloomish.runtime.evaluate.plan.planner import plan
from bloomish.targets.roles import Roles


def plans_text(target: Roles) -> str:
    """Return the plans of a target's programs, one for the first node of each role."""
    texts = []
    for role in target.roles:
        planned, callbacks = plan(role.program, role.externals, target.rosters, role.nodes[0])
        texts.append(f"plan of {role.name}\n\n{plan_text(planned, callbacks.recipes.names)}")
    return "\n".join(texts)


def plan_text(plan: Plan, functions: Sequence[str]) -> str:
    """Return a plan as text; `functions` has the names of the Python functions that it calls."""
    return "\n".join(_Text(plan, functions).lines()) + "\n"


class _Text:
    def __init__(self, plan: Plan, functions: Sequence[str]) -> None:
        self._plan = plan
        self._functions = functions
        self._relations = _labels(plan)
        self._names: dict[int, str] = {}

    def lines(self) -> Iterator[str]:
        yield "relations"
        for label, relation in zip(self._relations, self._plan.relations, strict=True):
            yield f"  {label}: {_relation_text(relation)}"
        for output in self._plan.outputs:
            if output.shares is not None and output.view is not None:
                yield f"  {output.name}: the rows of {self._relations[output.view]}"
        for stratum in self._plan.strata:
            yield ""
            heads = ", ".join(self._relations[relation] for relation in stratum.relations)
            yield f"stratum {heads}" + (" (recursive)" if stratum.recursive else "")
            for rule in stratum.rules:
                yield from self._rule(self._plan.rules[rule])

    def _rule(self, rule: RulePlan) -> Iterator[str]:
        self._names = rule.names
        occasion = "at each tick" if rule.each_tick else "maintained"
        if rule.is_optional:
            occasion += " once calls have read many rows"
        yield f"  {rule.name}: {self._relations[rule.head]}({self._head(rule)}), {occasion}"
        yield from self._steps("all matches", rule.full)
        if rule.totals is not None:
            reading = self._plan.rules[rule.totals.reading]
            self._names = reading.names
            yield from self._steps("or, while its totals are maintained", reading.full)
            self._names = rule.names
        for delta in rule.deltas:
            yield from self._steps(f"changes of {self._relations[delta.relation]}", delta.steps)
        if rule.bound is not None:
            first = rule.bound.register
            given = self._registers(range(first, first + rule.bound.width))
            yield from self._steps(f"is ({given}) derived?", rule.bound.steps)

    def _head(self, rule: RulePlan) -> str:
        values = [self._expr(arg.value) for arg in rule.args]
        if rule.aggregate is None:
            return ", ".join(values)
        results = []
        for column in rule.aggregate.columns:
            inside = [
                value for value in (values[column.value], values[column.by]) if value != "None"
            ]
            results.append(f"{column.name}({', '.join(inside)})")
        return ", ".join(values[: len(rule.aggregate.plain)] + results)

    def _steps(self, occasion: str, steps: list[Step]) -> Iterator[str]:
        yield f"    {occasion}"
        yield from self._path(steps, "      ")

    def _path(self, steps: list[Step], margin: str) -> Iterator[str]:
        for step in steps:
            if isinstance(step, ForkStep):
                for branch in step.branches:
                    yield f"{margin}or, if this begins with far fewer rows than the next step:"
                    yield from self._path(branch, f"{margin}  ")
            else:
                yield f"{margin}{self._step(step)}"

    def _step(self, step: AtomStep | EachStep | TestStep | ValueStep | OffsetStep) -> str:
        match step:
            case AtomStep():
                return self._atom(step)
            case EachStep():
                items = ["_"] * step.width
                for item, register in step.binds:
                    items[item] = self._register(register)
                for item, value in (*step.same, *step.equal):
                    items[item] = self._expr(value)
                return f"each ({', '.join(items)}) of {self._expr(step.source)}"
            case TestStep():
                return f"test {self._expr(step.test)}"
            case ValueStep("let"):
                return f"let {self._register(step.register)} = {self._expr(step.value)}"
            case ValueStep():
                return f"test {self._register(step.register)} is {self._expr(step.value)}"
            case OffsetStep():
                total = f"({self._expr(step.value)} + {step.by})"
                return f"let {self._register(step.register)} = {total}"
            case _:
                assert_never(step)

    def _atom(self, step: AtomStep) -> str:
        columns: dict[int, list[str]] = {}
        for column, register in step.binds:
            columns.setdefault(column, []).append(self._register(register))
        for column, value in (*zip(step.columns, step.key, strict=True), *step.checks):
            columns.setdefault(column, []).append(self._expr(value))
        for first, second in step.equal:
            columns[second] = columns[first]
        arity = self._plan.relations[step.relation].arity
        inside = ", ".join("=".join(columns.get(column, ["_"])) for column in range(arity))
        atom = f"{self._relations[step.relation]}({inside})"
        match step.access:
            case data.SCAN:
                verb, by = "scan", ""
            case data.DELTA:
                verb, by = "follow", ""
            case data.PRIMARY:
                verb, by = "find", " by key"
            case _:
                verb, by = "find", f" by {_columns(step.columns)}"
        if step.order is not None and step.order.least and step.order.most:
            ends = " to ".join(map(self._expr, (step.order.least, step.order.most)))
            by += f", with {_columns([step.order.column])} from {ends}"
        return f"{'no' if step.kind == 'absent' else verb} {atom}{by}"

    # ---------------------------------------------------------- expressions

    def _register(self, register: int) -> str:
        return self._names.get(register, f"${register}")

    def _registers(self, registers: range) -> str:
        return ", ".join(map(self._register, registers))

    def _exprs(self, exprs: list[Data]) -> str:
        return ", ".join(map(self._expr, exprs))

    def _expr(self, expr: Data) -> str:
        match expr:
            case ("reg", register):
                return self._register(register)
            case ("const", value):
                return value_text(value)
            case ("neg", inner):
                return f"-{self._expr(inner)}"
            case ("binary", op, left, right):
                return f"({self._expr(left)} {op} {self._expr(right)})"
            case ("merge", _, left, right):
                return f"({self._expr(left)} | {self._expr(right)})"
            case ("tuple", items):
                return f"({self._exprs(items)})"
            case ("set", items):
                return "{" + self._exprs(items) + "}"
            case ("map", pairs):
                return "{" + ", ".join(f"{self._expr(k)}: {self._expr(v)}" for k, v in pairs) + "}"
            case ("field", place, _, _, _, of):
                return f"{self._expr(of)}[{place}]"
            case ("conform", _, _, inner):
                return self._expr(inner)
            case ("call", number, args):
                return f"{self._functions[number]}({self._exprs(args)})"
            case ("unpacked", number, packed):
                return self._expr(("call", number, [packed]))
            case (kind, *parts):  # "here", "now", "tick", "not", "size"
                return f"{kind}({self._exprs(parts)})"
        raise ValueError(f"not an expression of a plan: {expr!r}")


def _labels(plan: Plan) -> list[str]:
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
    names = [one.name + operators.get(number, "") for number, one in enumerate(plan.relations)]
    counts = Counter(names)
    numbers: Counter[str] = Counter()
    labels = []
    for name in names:
        numbers[name] += 1
        labels.append(name if counts[name] == 1 else f"{name} #{numbers[name]}")
    return labels


def _relation_text(relation: RelationPlan) -> str:
    key = "" if relation.key == relation.arity else f", key {_columns(range(relation.key))}"
    indexes = "".join(f", index on {_columns(columns)}" for columns in relation.indexes)
    return f"{relation.kind}, {counted(relation.arity, 'column')}{key}{indexes}"


def _columns(columns: Sequence[int]) -> str:
    """Return the numbers of columns, counted from 1."""
    listed = ", ".join(str(column + 1) for column in columns)
    return f"column{'s' if len(columns) != 1 else ''} {listed or 'none'}"
