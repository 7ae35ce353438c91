"""The test of monotonicity: does a rule derive no less while the lattice values in it grow?

A *cell* is a variable that an atom binds to such a value.  The check of recursion, the inference
and the prover all ask this test, and differ in how much `Uncertainty` they accept.

Directions are those of values: a Max, Bool, set or map that grows goes up, and a Min goes down.
See "Logic and Lattices", Conway et al., SoCC 2012, section 3.
"""

from collections import Counter
from collections.abc import Container, Mapping, Sequence, Set
from contextlib import suppress
from enum import IntEnum
from functools import cached_property, reduce
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.expression_types import TypeMismatch
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.stratification import is_monotone_aggregate
from bloomish.checks.type_relations import ADDRESS, ANY, BOOL, NUMBERS, STR
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.errors import ProgramError
from bloomish.ir.text import expr_text
from bloomish.ir.variable_binding import (
    as_assignment,
    evaluation_order,
    generated_variables,
    is_positive,
)
from bloomish.ir.walk import conjuncts, variables_of, walk_expressions
from bloomish.lattices.builtin_lattice_types import expand_named_lattice, has_any, is_chain
from bloomish.lattices.expression_monotonicity import (
    DOWN,
    FIXED,
    UNKNOWN,
    UP,
    Direction,
    combine_directions,
    reverse_direction,
)
from bloomish.lattices.lattice_methods import TRUTH, NoSuchMethod, method_of

MIXING = ("intersect", "difference", "group_count")
"""Methods that treat 1, 1.0 and True as one value, and may keep any one of them."""
Position = tuple[int, int]
"""The index of an atom in a body, and the index of one of its columns."""


class Uncertainty(IntEnum):
    """How doubtful it is that a rule's use of a growing lattice value is monotone."""

    NONE = 0
    CORNER = 1
    """The expression is monotone, except perhaps for None, for rounding, or for values of `Any`."""
    TYPES = 2
    """The expression is monotone only for some values, as `+` on texts is."""
    OUTGROWN = 3
    """A lattice column is matched with a fixed value, which the column may outgrow."""
    FALLS = 4


class ValueTrend(NamedTuple):
    """How a value changes while its `cells` grow.

    Unless there is a doubt, the value grows in its `lattice`.
    """

    way: Direction = FIXED
    lattice: ir.Lattice | None = None
    cells: frozenset[str] = frozenset()
    doubt: Uncertainty = Uncertainty.NONE
    is_whole: bool = False
    """Whether the result for a merged value may exceed the merge of the results for its parts."""


class NonMonotoneUse(NamedTuple):
    """A use of `cells` that may not be monotone.  `what` names the use, and `why` the problem."""

    cells: frozenset[str]
    doubt: Uncertainty
    what: str
    why: str
    is_test: bool


class MonotonicityChecker:
    """Judges each use that a rule makes of the values at the positions `growing`.

    With `misreads_min`, a falling Min counts as a rising argument of a method: see `growth`.
    """

    def __init__(
        self,
        checker: RuleChecker,
        rule: ir.Rule,
        growing: Mapping[Position, ir.Lattice],
        head: Sequence[ir.Column],
        misreads_min: bool = False,
    ) -> None:
        self._checker = checker
        self._rule = rule
        self._misreads_min = misreads_min
        self.cells: dict[str, Position] = {}
        self.compared: set[int] = set()
        """The atoms in which a growing value is compared with a given one."""
        self.objections: list[NonMonotoneUse] = []
        self.marks: set[ir.FunctionDecl | ir.LatticeDecl] = set()
        """The user's functions and lattices whose `monotone` or `morphism` marks were trusted."""
        self.mixes = False
        """Whether the rule calls a method that treats 1, 1.0 and True as one value: see
        `MIXING`."""
        self._moving: dict[str, ValueTrend] = {}
        self._fully_read: set[str] = set()
        self._is_tested = False
        self._find_cells(growing)
        if self.cells or self.compared:
            self._judge_body(growing, self._propagate_cells())
            self._judge_head(head)

    def cells_needing_full_merge(self, passing: Set[str]) -> set[str]:
        """Return the cells of one-tick (`passing`) rows that the rule must read fully merged.

        If the parts of such a value arrived in separate ticks, the rule would derive less.
        """
        if not passing:
            return set()
        looks = Counter(
            part.name for part in walk_expressions(self._rule) if isinstance(part, ir.Var)
        )
        used = {name for name in passing if looks[name] > 1}
        if self._is_tested and len(used) > 1:
            return used  # one part may pass the test while another has the value
        again = (
            motion.cells
            for name, motion in self._moving.items()
            if self._is_tested and looks[name] > 2 and not is_chain(motion.lattice)
        )
        return used & self._fully_read.union(*again)

    def is_monotone_aggregate(
        self, aggregate: ir.Aggregate, column: ir.Type, doubt: Uncertainty
    ) -> bool:
        """Return whether an aggregate's value only grows when its group and its cells grow."""
        motion = self._aggregate_trend(aggregate, column)
        return motion.way in (FIXED, UP) and motion.doubt <= doubt

    # ---------------------------------------------------------------------- rules

    def _find_cells(self, growing: Mapping[Position, ir.Lattice]) -> None:
        """Find the cells.  A variable that is also bound by a column of fixed values is no cell."""
        atoms = {
            index: literal
            for index, literal in enumerate(self._rule.body)
            if isinstance(literal, ir.Atom)
        }
        taken = {
            arg
            for index, atom in atoms.items()
            for i, arg in enumerate(atom.args)
            if (index, i) not in growing and isinstance(arg, ir.Var) and not atom.negated
        }
        for (index, i), lattice in growing.items():
            arg = atoms[index].args[i]
            if isinstance(arg, ir.Var) and arg not in taken and not atoms[index].negated:
                taken.add(arg)
                self.cells[arg.name] = index, i
                self._moving[arg.name] = ValueTrend(
                    _growth_direction(lattice), lattice, frozenset([arg.name])
                )
            elif not isinstance(arg, ir.Wild):
                self.compared.add(index)

    def _propagate_cells(self) -> set[int]:
        """Follow the cells through `==` and `each`.  Return the literals that bind a variable."""
        body = self._rule.body
        ranging = {name for literal in body for name in generated_variables(literal)}
        taken = {name for atom in filter(is_positive, body) for name in generated_variables(atom)}
        bound: set[str] = set()
        binding = set()
        for number in evaluation_order(body):
            literal = body[number]
            if (pair := as_assignment(literal, bound)) and pair[0] not in ranging:
                binding.add(number)
                if (motion := self._expression_trend(pair[1])).cells:
                    self._moving[pair[0]] = motion
            elif isinstance(literal, ir.Each):
                *keys, last = literal.items
                source = self._expression_trend(literal.source)
                value = _map_value_lattice(source.lattice)
                is_new = isinstance(last, ir.Var) and last.name not in taken and last not in keys
                if value and keys and is_new and isinstance(last, ir.Var):
                    binding.add(number)
                    self._moving[last.name] = source._replace(
                        way=_growth_direction(value), lattice=value
                    )
                taken |= generated_variables(literal)
            bound |= variables_of(literal)
        return binding

    def _judge_body(self, growing: Mapping[Position, ir.Lattice], binding: Set[int]) -> None:
        """Judge the atoms, the conditions and each `each`."""
        for index, literal in enumerate(self._rule.body):
            if isinstance(literal, ir.Atom):
                columns = self._checker.schema.collections[literal.collection].columns
                why = f"a column of {literal.collection} is compared with its value"
                for i, (arg, column) in enumerate(zip(literal.args, columns, strict=True)):
                    if isinstance(arg, ir.Var) and self.cells.get(arg.name) == (index, i):
                        continue
                    motion = self._trend_in_type(arg, BOOL)
                    if (index, i) in growing and not isinstance(arg, ir.Wild):
                        way = UNKNOWN if isinstance(arg, ir.Var) else motion.way
                        is_top = growing[index, i].name == "Bool" and arg == ir.Const(True)
                        doubt = Uncertainty.TYPES if is_top else Uncertainty.OUTGROWN
                        motion = motion._replace(way=way, doubt=doubt)
                    where = f" in the column `{column.name}` of `{literal.collection}`"
                    self._record_use(motion, arg, why, after=where)
            elif isinstance(literal, ir.Each):
                self._judge_each(literal, index in binding)
            elif index not in binding:
                motion = self._trend_in_type(literal.test, TRUTH)
                self._is_tested |= bool(motion.cells)
                why = "may become false as the value grows" if motion.way is DOWN else ""
                why = f"the condition {why or 'is not a threshold'}"
                self._record_use(motion, literal.test, why, "the condition ", is_test=True)

    def _judge_each(self, each: ir.Each, binds_a_value: bool) -> None:
        """Judge whether `each` finds no fewer items in a greater set or map."""
        source = self._expression_trend(each.source)
        if source.cells:
            self._is_tested = True
            name = expand_named_lattice(source.lattice).name if source.lattice else ""
            skips_values = len(each.items) == 2 and isinstance(each.items[1], ir.Wild)
            if name != "SetUnion" and not (name == "MapUnion" and (binds_a_value or skips_values)):
                source = _derived_trend(source.way, None, [source], Uncertainty.TYPES)
            self._record_use(
                source, each.source, "each() needs a set or a map that grows", "`each` over "
            )
        looked_up = each.items[:-1] if binds_a_value else each.items
        for item in looked_up:
            self._record_use(self._trend_in_type(item, BOOL), item, "each() looks its value up")

    def _judge_head(self, columns: Sequence[ir.Column]) -> None:
        """Judge whether each argument of the head is fixed, or grows in its column."""
        rule = self._rule
        is_grouped = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        for arg, column in zip(rule.args, columns, strict=True):
            if isinstance(arg, ir.Aggregate):
                if (motion := self._aggregate_trend(arg, column.type)).cells:
                    self._record_use(motion, arg, f"{arg.name}() of its value")
            elif (motion := self._trend_in_type(arg, column.type)).cells:
                if isinstance(column.type, ir.Lattice):
                    why = f"its value does not only rise in {column.name}"
                else:
                    why = f"its value is copied into the plain column {column.name}"
                if is_grouped:  # each intermediate value would be a group of its own
                    motion = motion._replace(doubt=max(motion.doubt, Uncertainty.CORNER))
                self._record_use(
                    motion, arg, why, after=f" in the column `{column.name}` of `{rule.head}`"
                )

    def _record_use(
        self,
        motion: ValueTrend,
        part: ir.HeadArg,
        why: str,
        before: str = "",
        after: str = "",
        is_test: bool = False,
    ) -> None:
        """Record a use of a value that must not fall.  Add an objection if the value may fall."""
        doubt = motion.doubt if motion.way in (FIXED, UP) else Uncertainty.FALLS
        if doubt:
            what = f"{before}`{expr_text(part)}`{after}"
            self.objections.append(NonMonotoneUse(motion.cells, doubt, what, why, is_test))
        # On a chain (a total order), the merge of two values is one of them.
        chains = [is_chain(self._moving[name].lattice) for name in motion.cells]
        if motion.is_whole and chains != [True]:
            self._fully_read |= motion.cells

    def _aggregate_trend(self, aggregate: ir.Aggregate, column: ir.Type) -> ValueTrend:
        """Return how an aggregate moves in its column.

        The result is FIXED if only new rows can change the aggregate, and no growing cell.
        """
        value = self._trend_in_type(aggregate.value, column) if aggregate.value else ValueTrend()
        by = self._trend_in_type(aggregate.by, BOOL) if aggregate.by else ValueTrend()
        if is_monotone_aggregate(aggregate, column):
            is_counted = aggregate.kind.counts and value.cells
            return (
                value._replace(doubt=max(value.doubt, Uncertainty.TYPES)) if is_counted else value
            )
        is_max = isinstance(column, ir.Lattice) and column.name == "Max"
        if is_max and aggregate.kind.is_sum and self._is_nonnegative(aggregate.value):
            return _derived_trend(value.way, None, [value], is_whole=True)
        return _derived_trend(UNKNOWN, None, [value, by])

    # ---------------------------------------------------------------- expressions

    def _trend_in_type(self, expr: ir.Expr, type_: ir.Type) -> ValueTrend:
        """Return how a value moves in the order of a type.  In a plain type, it must not change."""
        if self._is_independent_of_cells(expr):
            return ValueTrend()
        if not isinstance(type_, ir.Lattice):
            return self._unknown_trend(expr)
        core = expand_named_lattice(type_)
        if isinstance(expr, ir.MapExpr) and core.name == "MapUnion":
            parts = [self._trend_in_type(key, BOOL) for key, _ in expr.items]
            parts += (self._trend_in_type(value, core.args[1]) for _, value in expr.items)
            return _derived_trend(_combined_direction(parts), type_, parts)
        if isinstance(expr, ir.TupleExpr) and core.name in ("Pair", "Lex"):
            parts = [*map(self._trend_in_type, expr.items, core.args)]
            if core.name == "Pair":
                return _derived_trend(_combined_direction(parts), type_, parts)
            # A newer version drops the value of an older one.
            return _derived_trend(
                _combined_direction(parts), None, parts, is_whole=all(part.cells for part in parts)
            )
        motion = self._expression_trend(expr)
        if motion.lattice and _have_same_order(motion.lattice, type_):
            doubt = Uncertainty.NONE
        else:
            doubt = _as_plain(motion).doubt if is_chain(type_) else Uncertainty.TYPES
        way = reverse_direction(motion.way) if type_.name == "Min" else motion.way
        return motion._replace(way=way, doubt=max(motion.doubt, doubt))

    def _expression_trend(self, expr: ir.Expr) -> ValueTrend:
        """Return how the value of an expression moves."""
        if self._is_independent_of_cells(expr):
            return ValueTrend()
        match expr:
            case ir.Var(name):
                return self._moving[name]
            case ir.Unary(_, operand):
                inner = _as_plain(self._expression_trend(operand))
                return inner._replace(way=reverse_direction(inner.way))
            case ir.Binary("|", left, right):
                parts = [part for part in map(self._expression_trend, (left, right)) if part.cells]
                used = self._expression_type(expr)
                is_same = isinstance(used, ir.Lattice) and all(
                    part.lattice and _have_same_order(part.lattice, used) for part in parts
                )
                doubt = Uncertainty.NONE if is_same else Uncertainty.TYPES
                return _derived_trend(_combined_direction(parts), parts[0].lattice, parts, doubt)
            case ir.Binary():
                return self._binary_trend(expr)
            case ir.Size(of) if not isinstance(of, str):
                inner = self._expression_trend(of)
                if (size := self._method_trend(ir.Method("size", of))).way is not UNKNOWN:
                    return size
                return _derived_trend(inner.way, None, [inner], Uncertainty.TYPES, is_whole=True)
            case ir.Method():
                return self._method_trend(expr)
            case ir.Call(name, args) if self._checker.schema.functions[name].monotone:
                self.marks.add(declared := self._checker.schema.functions[name])
                parts = [*map(self._argument_trend, args, declared.params)]
                result = TRUTH if declared.result == BOOL else declared.result
                return _result_trend(_combined_direction(parts), result, parts, is_whole=True)
        return self._unknown_trend(expr)

    def _binary_trend(self, expr: ir.Binary) -> ValueTrend:
        """Return how the result of arithmetic, of a comparison, or of `and` and `or` moves."""
        op = expr.op
        left = self._expression_trend(expr.left)
        right = self._expression_trend(expr.right)
        parts = [part for part in (left, right) if part.cells]
        own = parts[0].lattice
        other = parts[-1].lattice
        constant = expr.right if left.cells else expr.left
        is_number = all(part.lattice is None or _is_number(part.lattice) for part in parts)
        way = UNKNOWN
        lattice = None
        if op in ("and", "or"):
            way = _combined_direction(parts)
            lattice = TRUTH if own == other == TRUTH else None
        elif op in (">", ">=", "<", "<="):
            high, low = (left, right) if op[0] == ">" else (right, left)
            way = combine_directions(high.way, reverse_direction(low.way))
            # Lattices of `Any` are excluded.  A merge ranks a Decimal above every int, but `>`
            # compares the two as numbers.
            if own and other and all(side.name in ("Max", "Min") for side in (own, other)):
                is_alike = _have_same_order(own, ir.Lattice(own.name, other.args))
                lattice = TRUTH if is_alike and own.args != (ANY,) else None
        elif op in ("==", "!="):
            if isinstance(constant, ir.Const) and isinstance(constant.value, bool):
                way = (
                    parts[0].way
                    if constant.value is (op == "==")
                    else reverse_direction(parts[0].way)
                )
        elif op == "+":
            way = _combined_direction(parts)
            lattice = own
        elif op == "-":
            way = combine_directions(left.way, reverse_direction(right.way))
            lattice = None if right.cells else own
        elif len(parts) == 1 and (op == "*" or (op in ("/", "//", "div") and left.cells)):
            factor = constant.value if isinstance(constant, ir.Const) else None
            if self._is_nonnegative(constant):
                way = parts[0].way
                lattice = own if factor and op != "div" else None
            elif isinstance(factor, (int, float)):
                way = reverse_direction(parts[0].way)
        is_odd = op in ("+", "-", "*", "/", "//", "div") and not is_number
        doubt = Uncertainty.TYPES if is_odd else Uncertainty.NONE
        parts = parts if lattice and not is_odd else [*map(_as_plain, parts)]
        return _derived_trend(way, lattice, parts, doubt, is_whole=len(parts) > 1 and op != "or")

    def _method_trend(self, expr: ir.Method) -> ValueTrend:
        """Return how the result of a method moves, by the table of lattice methods."""
        marked = self._checker.schema.lattices
        own = self._expression_trend(expr.receiver).lattice or self._expression_type(expr.receiver)
        if not isinstance(own, ir.Lattice):
            return self._unknown_trend(expr)
        try:
            method = method_of(marked, own, expr.name)
        except NoSuchMethod:
            return self._unknown_trend(expr)
        self.marks.update([marked[own.name]] if own.name in marked else ())
        self.mixes |= expr.name in MIXING and has_any(own)
        signs = dict(enumerate(method.polarity))
        types = (own, *method.parameters(own))
        parts = []
        for i, arg in enumerate((expr.receiver, *expr.args)):
            part = self._argument_trend(arg, types[i]) if signs.get(i, "0") != "0" else None
            if part and part.cells and (signs[i] == "-") != self._is_misread(arg, types[i]):
                part = _derived_trend(reverse_direction(part.way), None, [part])
            parts.append(self._trend_in_type(arg, BOOL) if part is None else part)
        result = method.result(own, tuple(map(self._expression_type, expr.args)))
        is_whole = method.kind != "morphism" or sum(bool(part.cells) for part in parts) > 1
        doubt = (
            Uncertainty.NONE if parts[0].cells and method.kind != "plain" else Uncertainty.CORNER
        )
        return _result_trend(_combined_direction(parts), result, parts, is_whole, doubt)

    def _is_misread(self, arg: ir.Expr, parameter: ir.Type) -> bool:
        """Return whether `arg` is a Min that `misreads_min` treats as rising instead of falling."""
        if not self._misreads_min or isinstance(parameter, ir.Lattice):
            return False
        return isinstance(own := self._expression_type(arg), ir.Lattice) and own.name == "Min"

    def _argument_trend(self, arg: ir.Expr, parameter: ir.Type) -> ValueTrend:
        """Return how an argument moves: in the lattice of its parameter, or as a plain value."""
        if isinstance(parameter, ir.Lattice) or self._is_independent_of_cells(arg):
            return self._trend_in_type(arg, parameter)
        return _as_plain(self._expression_trend(arg))

    def _unknown_trend(self, expr: ir.Expr) -> ValueTrend:
        """Return the motion of a value that may do anything."""
        moving = (self._moving[name] for name in variables_of(expr) & self._moving.keys())
        return _derived_trend(UNKNOWN, None, [*moving])

    def _is_independent_of_cells(self, expr: ir.Expr) -> bool:
        """Return whether an expression depends on no cell."""
        return variables_of(expr).isdisjoint(self._moving)

    def _expression_type(self, expr: ir.Expr) -> ir.Type:
        """Return the type by which the evaluators choose how to merge and convert a value."""
        with suppress(TypeMismatch, ProgramError):
            return self._checker.type_of(expr, self._variable_types)
        return ANY

    @cached_property
    def _variable_types(self) -> Mapping[str, ir.Type]:
        """The types of the rule's variables."""
        return self._checker.infer_variable_types(self._rule)

    def _is_nonnegative(self, expr: ir.Expr | None) -> bool:
        """Return whether the form of the rule shows that a value is a number of at least 0."""
        match expr:
            case ir.Const(value):
                return isinstance(value, (int, float)) and value >= 0
            case ir.Binary("+" | "*" | "/" | "//" | "div", left, right):
                return self._is_nonnegative(left) and self._is_nonnegative(right)
            case ir.Var():
                tests = (
                    literal.test for literal in self._rule.body if isinstance(literal, ir.Condition)
                )
                bounds = (_lower_bound(expr, part) for test in tests for part in conjuncts(test))
                return any(map(self._is_nonnegative, bounds))
        return isinstance(expr, ir.Size)


def lattice_positions(
    schema: Schema, rule: ir.Rule, collections: Container[str]
) -> dict[Position, ir.Lattice]:
    """Map each position at which a rule reads a lattice column of `collections` to its lattice."""
    return {
        (index, i): column.type
        for index, atom in enumerate(rule.body)
        if isinstance(atom, ir.Atom) and atom.collection in collections
        for i, column in enumerate(schema.collections[atom.collection].columns)
        if isinstance(column.type, ir.Lattice)
    }


def _derived_trend(
    way: Direction,
    lattice: ir.Lattice | None,
    parts: Sequence[ValueTrend],
    doubt: Uncertainty = Uncertainty.NONE,
    is_whole: bool = False,
) -> ValueTrend:
    """Return the motion of a value that is computed from `parts`.

    It is free of doubt only if the value grows in a lattice.
    """
    is_certain = lattice is not None and way is _growth_direction(lattice)
    return ValueTrend(
        way,
        lattice,
        frozenset[str]().union(*(part.cells for part in parts)),
        max(
            doubt,
            Uncertainty.NONE if is_certain else Uncertainty.CORNER,
            *(part.doubt for part in parts),
        ),
        is_whole or any(part.is_whole for part in parts),
    )


def _result_trend(
    way: Direction,
    type_: ir.Type,
    parts: Sequence[ValueTrend],
    is_whole: bool,
    doubt: Uncertainty = Uncertainty.NONE,
) -> ValueTrend:
    """Return the motion of a result that moves in the direction `way` in the order of `type_`."""
    lattice = type_ if isinstance(type_, ir.Lattice) else None
    way = reverse_direction(way) if lattice and lattice.name == "Min" else way
    return _derived_trend(way, lattice, parts, doubt, is_whole)


def _as_plain(motion: ValueTrend) -> ValueTrend:
    """Return the motion of a lattice value that is used as a plain value.

    Only the value of a chain can be used so.
    """
    is_plain = motion.lattice is None or is_chain(motion.lattice)
    return _derived_trend(
        motion.way, None, [motion], Uncertainty.CORNER if is_plain else Uncertainty.TYPES
    )


def _combined_direction(parts: Sequence[ValueTrend]) -> Direction:
    """Return the direction of a value that moves with each of its parts."""
    return reduce(combine_directions, (part.way for part in parts), FIXED)


def _growth_direction(lattice: ir.Lattice) -> Direction:
    """Return where the values of a lattice go when they grow."""
    return DOWN if lattice.name == "Min" else UP


def _map_value_lattice(lattice: ir.Lattice | None) -> ir.Lattice | None:
    """Return the lattice of the values of a map, or None for anything else."""
    core = lattice and expand_named_lattice(lattice)
    value = core.args[1] if core and core.name == "MapUnion" else None
    return value if isinstance(value, ir.Lattice) else None


def _lower_bound(variable: ir.Expr, test: ir.Expr) -> ir.Const | None:
    """Return the constant that a test keeps a variable at or above, or None."""
    if not isinstance(test, ir.Binary) or test.op not in (">", ">=", "<", "<="):
        return None
    high, low = (test.left, test.right) if test.op[0] == ">" else (test.right, test.left)
    return low if high == variable and isinstance(low, ir.Const) else None


def _is_number(lattice: ir.Lattice) -> bool:
    """Return whether a lattice is a Max or Min of numbers."""
    return lattice.name in ("Max", "Min") and lattice.args[0] in NUMBERS


def _have_same_order(lattice: ir.Lattice, other: ir.Lattice) -> bool:
    """Return whether two lattices order their values in the same way."""
    numbers = lattice.name == other.name and _is_number(lattice) and _is_number(other)
    return numbers or _order_relevant_type(lattice) == _order_relevant_type(other)


def _order_relevant_type(type_: ir.Type) -> ir.Type:
    """Return a type without the details that do not affect its order: short names, and choices."""
    if isinstance(type_, ir.Plain):
        return (
            STR
            if type_ == ADDRESS
            else ir.Plain(type_.name, type_.of and _order_relevant_type(type_.of))
        )
    if isinstance(type_, ir.TupleOf):
        return ir.TupleOf(tuple(map(_order_relevant_type, type_.items)))
    core = expand_named_lattice(type_)
    return ir.Lattice(core.name, tuple(map(_order_relevant_type, core.args)))
