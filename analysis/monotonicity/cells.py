"""Cells: variables whose lattice value rises while the program runs, and how a rule uses them.

A variable that an atom binds to a lattice column is a cell. Variables of plain columns never change
during a rule, as in Datafun and Flix. `Typing` finds the cells of a rule and judges each use of
them: conditions, columns of the head, aggregates, and `each`.

On a chain (`Max`, `Min`, `Bool`) every monotone function of one cell is a morphism, because merging
two values gives one of the two.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.graph import System, Unit, Use
from bloomish.analysis.monotonicity.expressions import ExpressionTypes
from bloomish.analysis.monotonicity.polarity import (
    Kept,
    Typed,
    core,
    is_chain,
    not_a_threshold,
    plainly,
)
from bloomish.ir.binding import assignments, order
from bloomish.ir.walk import conjuncts, variables_of
from bloomish.lattices.direction import Direction


@dataclass(frozen=True, slots=True)
class Cell:
    """A variable that an atom binds to a lattice column, and its worst use in the rule."""

    name: str
    use: Use
    column: int
    type: ir.Lattice
    kept: Kept
    blame: str = ""
    """Its worst use, as text."""
    tested: bool = False
    """Whether its worst use is a condition that the growing value may stop satisfying."""


class Typing(ExpressionTypes):
    """The cells of one rule, each with the worst use that the rule makes of it.

    Lattice columns of `constant` collections never change, so they are no cells.  Neither are those
    that `fixed` names for a collection: there, the other columns determine the value.
    """

    def __init__(
        self,
        system: System,
        unit: Unit,
        constant: frozenset[str] = frozenset(),
        fixed: Callable[[str], frozenset[int]] = lambda _: frozenset(),
    ) -> None:
        super().__init__(*system.declarations[unit.role], _nonnegative_variables(unit))
        self.constant = constant
        self.fixed = fixed
        self.unit = unit
        self.judged: dict[str, tuple[Kept, str, bool]] = {}
        self.where: dict[str, tuple[Use, int, ir.Lattice]] = {}
        self.bound: set[str] = set()
        self.opaque: set[int] = set()
        """Atoms of views with aggregates that the rule uses for more than threshold tests."""
        self.reveals: set[int] = set()
        """Atoms whose lattice column the rule compares with a given value."""
        self._bind(system)
        if self.where or self.reveals:
            self._judge(system)

    def cells(self) -> tuple[Cell, ...]:
        return tuple(
            Cell(
                name,
                use,
                column,
                type,
                *self.judged.get(name, (Kept.MORPHISM, "", False)),
            )
            for name, (use, column, type) in self.where.items()
        )

    # -------------------------------------------------------------- binding

    def _bind(self, system: System) -> None:
        plain: set[str] = set()
        for use in self.unit.positives:
            columns = system.nodes[use.node].columns
            for number, argument in enumerate(use.atom.args):
                if isinstance(argument, ir.Var):
                    self.bound.add(argument.name)
                    rises = isinstance(columns[number].type, ir.Lattice)
                    if not rises or use.node in self.constant or number in self.fixed(use.node):
                        plain.add(argument.name)
        for use in self.unit.uses:
            if use.node in self.constant:
                continue
            hidden = implicit_cells(system, use.node)
            if hidden is not None:
                self._bind_implicit(use, hidden, plain)
            for number, column in enumerate(system.nodes[use.node].columns):
                if not isinstance(column.type, ir.Lattice) or number in self.fixed(use.node):
                    continue
                argument = use.atom.args[number]
                if isinstance(argument, ir.Wild):
                    continue
                fresh = (
                    isinstance(argument, ir.Var)
                    and argument.name not in plain
                    and argument.name not in self.where
                    and not use.atom.negated
                )
                if not fresh:
                    self.reveals.add(use.index)
                    for name in variables_of(argument) & self.where.keys():
                        self._spoil(name, f"{name} is compared for equality")
                    continue
                assert isinstance(argument, ir.Var)
                name = argument.name
                self.where[name] = (use, number, column.type)
                self.env[name] = Typed(Direction.UP, Kept.MORPHISM, column.type, frozenset((name,)))

    def _bind_implicit(
        self, use: Use, hidden: dict[int, ir.Lattice | None], plain: set[str]
    ) -> None:
        """Bind the aggregates of a view as cells, unless another atom names the same variable."""
        negated = use.atom.negated  # such an atom binds nothing
        for number, type in hidden.items():
            argument = use.atom.args[number]
            if isinstance(argument, ir.Wild):
                continue
            own = [a for u in self.unit.positives for a in u.atom.args if a == argument]
            if type is None or not isinstance(argument, ir.Var) or len(own) != 1 or negated:
                self.opaque.add(use.index)
            else:
                self.where[argument.name] = (use, number, type)
                cells = frozenset((argument.name,))
                self.env[argument.name] = Typed(Direction.UP, Kept.MORPHISM, type, cells)

    def _spoil(self, name: str, why: str) -> None:
        self.judged[name] = (Kept.PLAIN, why, False)

    def _use(self, typed: Typed, kept: Kept | None, why: str, tested: bool = False) -> None:
        """Record one use of an expression; `kept` is None if the use is not monotone."""
        worst = Kept.PLAIN if kept is None else max(kept, typed.kept)
        if len(typed.cells) > 1:
            worst = max(worst, Kept.MONOTONE)
        for name in typed.cells:
            before = self.judged.get(name, (Kept.MORPHISM, "", False))
            if worst > before[0]:
                self.judged[name] = (worst, why, tested)

    # -------------------------------------------------------------- judging

    def _judge(self, system: System) -> None:
        looks: Counter[str] = Counter()
        """How often conditions and `each` look at a variable."""
        for place in order(self.unit.body):
            part = self.unit.body[place]
            if isinstance(part, ir.Condition):
                for test in conjuncts(part.test):
                    looks.update(variables_of(test) & self.bound)
                    if self._binds(test):
                        continue
                    typed = self.type(test)
                    fine = typed.way in (Direction.FIXED, Direction.UP)
                    kept = Kept.MORPHISM if fine else None
                    self._use(typed, kept, not_a_threshold(typed.way), tested=True)
            elif isinstance(part, ir.Each):
                source = self.type(part.source)
                looks.update(variables_of(part.source))
                fine = self._bind_each(part, source)
                self._use(
                    source,
                    Kept.MORPHISM if fine else None,
                    "each() needs a set or a map that grows",
                )
        for use in self.unit.uses:
            for number, argument in enumerate(use.atom.args):
                if isinstance(argument, ir.Wild):
                    continue
                own = isinstance(argument, ir.Var) and self.where.get(argument.name, ())[:2] == (
                    use,
                    number,
                )
                if not own:
                    typed = self.type(argument)
                    self._use(
                        typed, None, f"a column of {use.atom.collection} is compared with its value"
                    )
        self._judge_head(system)
        self._judge_together(system, looks)

    def _judge_together(self, system: System, looks: Counter[str]) -> None:
        """Judge several looks at what shares a row, such as `each(x, s) & each(y, s)`.

        Each look may be a morphism, but parts of a value that are looked at apart never meet. On a
        chain one part is the whole value, so several looks at one cell do no harm there.
        """
        changing = {name for name in looks if self.type(ir.Var(name)).cells}
        if not changing:
            return
        passing = [n for n, (use, *_) in self.where.items() if not system.nodes[use.node].persisted]
        if len(passing) > 1:
            for name in passing:
                self._use(self.env[name], Kept.MONOTONE, "several cells are looked at together")
        for argument in self.unit.rule.args:
            looks.update(variables_of(argument) & self.env.keys())
        for name in changing:
            typed = self.type(ir.Var(name))
            if looks[name] > 1 and not is_chain(core(typed.type)):
                self._use(typed, Kept.MONOTONE, f"the rule looks at {name} more than once")

    def _binds(self, test: ir.Expr) -> bool:
        """Give `z` the type of `expr` if the test is `z == expr` and binds `z`."""
        for name, value in assignments(test):
            if name not in self.bound and variables_of(value) <= self.bound:
                self.env[name] = self.type(value)
                self.bound.add(name)
                return True
        return False

    def _bind_each(self, part: ir.Each, source: Typed) -> bool:
        """Bind the elements of a set as plain values, and the values of a map as cells."""
        type = core(source.type)
        value = part.items[-1]
        is_new = isinstance(value, ir.Var) and value.name not in self.bound
        for item in part.items:
            if variables_of(item) & self.bound:
                self._use(self.type(item), None, "each() looks its value up")
        self.bound |= {item.name for item in part.items if isinstance(item, ir.Var)}
        fine = source.way is Direction.FIXED
        if source.way is Direction.UP and isinstance(type, ir.Lattice):
            fine = type.name in ("SetUnion", "MapUnion")
            if fine and type.name == "MapUnion" and len(part.items) == 2:
                if not is_new or value == part.items[0]:
                    return isinstance(value, ir.Wild)  # a value may rise past a given one
                assert isinstance(value, ir.Var)
                self.env[value.name] = Typed(Direction.UP, source.kept, type.args[1], source.cells)
        return fine

    def _judge_head(self, system: System) -> None:
        columns = system.nodes[self.unit.head].columns
        for argument, column in zip(self.unit.rule.args, columns, strict=True):
            if isinstance(argument, ir.Aggregate):
                self._judge_aggregate(argument, column.type)
            elif isinstance(column.type, ir.Lattice) and self.unit.op != "<-":
                self._judge_merge(argument, column.type, column.name)
            else:
                typed = self.type(argument)
                own_row = self.unit.op == "<-" and any(
                    System.is_own_row(self.unit, use) for use in self.unit.positives
                )
                if typed.cells and not own_row:
                    self._use(
                        typed, None, f"its value is copied into the plain column {column.name}"
                    )

    def _judge_merge(self, argument: ir.Expr, into: ir.Lattice, name: str) -> None:
        typed = self.type(argument)
        kept = self.fits(argument, into)
        self._use(typed, kept, f"its value does not only rise in {name}")

    def _judge_aggregate(self, aggregate: ir.Aggregate, into: ir.Type) -> None:
        """Judge an aggregate of a cell: its result must rise with the cell."""
        if aggregate.value is None:
            return
        typed = self.type(aggregate.value)
        fine = (
            isinstance(into, ir.Lattice)
            and aggregate_rises(aggregate, into, self)
            and aggregate.name in ("max", "min", "sum")
        )
        kept = Kept.MORPHISM if aggregate.name in ("max", "min") else Kept.MONOTONE
        self._use(typed, kept if fine else None, f"{aggregate.name}() of its value")
        if aggregate.by is not None:
            self._use(self.type(aggregate.by), None, f"{aggregate.name}() compares its value")


INT = ir.Plain("int")
RISING: dict[str, ir.Lattice] = {
    "count": ir.Lattice("Max", (INT,)),
    "sum": ir.Lattice("Max", (INT,)),
    "max": ir.Lattice("Max", (INT,)),
    "min": ir.Lattice("Min", (INT,)),
}


def implicit_cells(system: System, node: str) -> dict[int, ir.Lattice | None] | None:
    """Return the lattices in which the aggregates of a view rise, by column.

    `total(k, count(x)) <= seen(k, x)` has one row per `k`, whose number only rises. A threshold on
    it is therefore monotone, although the user did not write `Max`: a quorum in Dedalus, for
    example. The rows of the view themselves are taken back all the time.

    A column is None if its aggregate may fall. The result is None if the view has no aggregates.
    """
    if node not in system.implicit:
        system.implicit[node] = _implicit_cells(system, node)
    return system.implicit[node]


def _implicit_cells(system: System, node: str) -> dict[int, ir.Lattice | None] | None:
    units = system.producers[node]
    declared = system.nodes[node]
    if len(units) != 1 or not units[0].aggregates or declared.lattices or declared.persisted:
        return None
    (unit,) = units
    if unit.op != "<=" or node in system.facts or declared.kind == "channel":
        return None
    typing = Typing(system, unit)
    cells: dict[int, ir.Lattice | None] = {}
    for number, aggregate in unit.aggregates:
        lattice = RISING.get(aggregate.name)
        rises = lattice is not None and aggregate_rises(aggregate, lattice, typing)
        if lattice is not None and aggregate.name in ("max", "min"):
            lattice = replace(lattice, args=(declared.columns[number].type,))  # it may be a text
        cells[number] = lattice if rises else None
    return cells


def aggregate_rises(aggregate: ir.Aggregate, into: ir.Type, typing: Typing) -> bool:
    """Return whether an aggregate over growing rows only rises in the lattice of its column."""
    if not isinstance(into, ir.Lattice):
        return False
    value = aggregate.value
    way = Direction.FIXED if value is None else plainly(typing.type(value))
    match aggregate.name, into.name:
        case "count", "Max":
            return way is Direction.FIXED
        case "sum", "Max":
            rises = way in (Direction.FIXED, Direction.UP)
            return rises and value is not None and typing.is_nonnegative(value)
        case "max", "Max":
            return way in (Direction.FIXED, Direction.UP)
        case "min", "Min":
            return way in (Direction.FIXED, Direction.DOWN)
        case _:
            return False


def _nonnegative_variables(unit: Unit) -> frozenset[str]:
    """Return the variables that a condition of the body keeps at 0 or above."""
    variables = set()
    for condition in unit.conditions:
        for test in conjuncts(condition.test):
            if not isinstance(test, ir.Binary):
                continue
            match test.op, test.left, test.right:
                case ((">" | ">="), ir.Var(name=name), ir.Const(value=bound)):
                    pass
                case (("<" | "<="), ir.Const(value=bound), ir.Var(name=name)):
                    pass
                case _:
                    continue
            if isinstance(bound, (int, float)) and bound >= 0:
                variables.add(name)
    return frozenset(variables)
