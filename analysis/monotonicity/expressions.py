"""The polarity and class of expressions whose variables are typed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import assert_never

from bloomish import ir
from bloomish.analysis.monotonicity.methods import Signature, method_signature
from bloomish.analysis.monotonicity.polarity import (
    CHAINS,
    FIXED,
    Kept,
    Typed,
    core,
    equality,
    is_chain,
    is_numeric,
    plainly,
    unknown,
)
from bloomish.lattices.direction import Direction, either, opposite
from bloomish.lattices.structure import structure


class ExpressionTypes:
    """Infers polarities in an environment of variables.

    `positive` names the variables that are known to be numbers of at least 0.
    """

    def __init__(
        self,
        lattices: Mapping[str, ir.LatticeDecl],
        functions: Mapping[str, ir.FunctionDecl],
        positive: frozenset[str],
    ) -> None:
        self.lattices, self.functions = lattices, functions
        self.positive = positive
        self.env: dict[str, Typed] = {}

    def fits(self, term: ir.Expr, into: ir.Lattice) -> Kept | None:
        """Return how a term merges into a lattice column, or None if it is not monotone."""
        typed = self.type(term)
        if typed.way is Direction.FIXED:
            return Kept.MORPHISM
        into = structure(into)
        match term:
            case ir.SetExpr():
                return None
            case ir.MapExpr(items=items) if into.name == "MapUnion":
                inner = into.args[1]
                kept = Kept.MORPHISM
                for key, value in items:
                    if self.type(key).way is not Direction.FIXED or not isinstance(
                        inner, ir.Lattice
                    ):
                        return None
                    value_kept = self.fits(value, inner)
                    if value_kept is None:
                        return None
                    kept = max(kept, value_kept)
                return kept
            case ir.TupleExpr(items=(first, second)) if into.name in ("Pair", "Lex"):
                a, b = into.args
                if not (isinstance(a, ir.Lattice) and isinstance(b, ir.Lattice)):
                    return None
                parts = (self.fits(first, a), self.fits(second, b))
                if parts[0] is None or parts[1] is None:
                    return None
                rising = Direction.FIXED not in (self.type(first).way, self.type(second).way)
                if into.name == "Lex" and rising:
                    return Kept.MONOTONE  # a newer version drops the value of an older one
                return max(parts[0], parts[1])
        if core(typed.type) == into and typed.way is Direction.UP:
            return typed.kept
        if into.name in CHAINS and (typed.type is None or is_chain(typed.type)):
            wanted = Direction.DOWN if into.name == "Min" else Direction.UP
            return typed.kept if plainly(typed) is wanted else None
        return None

    def type(self, term: ir.HeadArg) -> Typed:
        """Return the polarity and class of an expression."""
        match term:
            case ir.Var(name=name):
                return self.env.get(name, FIXED)
            case ir.Unary(op=op, operand=operand):
                inner = self.type(operand)
                if op == "-" and not is_numeric(inner):
                    return unknown(inner)
                return Typed(opposite(plainly(inner)), inner.kept, None, inner.cells)
            case ir.Binary():
                return self._binary(term)
            case ir.When(test=test, then=then, otherwise=otherwise):
                parts = self._structure((test, then, otherwise))
                return Typed(parts.way, Kept.PLAIN, None, parts.cells) if parts.cells else FIXED
            case ir.Call(function=name, args=args):
                return self._call(name, args)
            case ir.Method(name=name, receiver=receiver, args=args):
                return self._method(name, receiver, args)
            case ir.Size(of=of):
                return FIXED if isinstance(of, str) else self._size(of)
            case ir.TupleExpr(items=items) | ir.SetExpr(items=items):
                return self._structure(items)
            case ir.MapExpr(items=pairs):
                return self._structure(tuple(part for pair in pairs for part in pair))
            case ir.Field(of=of, type=type_):
                inner = self.type(of)
                if not inner.cells:
                    return FIXED
                return Typed(Direction.UNKNOWN, Kept.PLAIN, type_, inner.cells)
            case ir.Const() | ir.Wild() | ir.Here() | ir.Now() | ir.TickNumber() | ir.Random():
                return FIXED
            case ir.Aggregate():
                return FIXED
            case _:
                assert_never(term)

    def _structure(self, items: tuple[ir.Expr, ...]) -> Typed:
        typed = [self.type(item) for item in items]
        if all(part.way is Direction.FIXED for part in typed):
            return FIXED
        cells = frozenset(name for part in typed for name in part.cells)
        kept = max((part.kept for part in typed), default=Kept.MORPHISM)
        return Typed(Direction.UNKNOWN, kept, None, cells)

    def _size(self, of: ir.Expr) -> Typed:
        inner = self.type(of)
        if inner.way is Direction.FIXED:
            return FIXED
        type = core(inner.type)
        counted = isinstance(type, ir.Lattice) and type.name in ("SetUnion", "MapUnion")
        way = inner.way if counted else Direction.UNKNOWN
        return Typed(way, Kept.MONOTONE, None, inner.cells)

    def _binary(self, term: ir.Binary) -> Typed:
        left, right = self.type(term.left), self.type(term.right)
        cells = left.cells | right.cells
        if not cells:
            return FIXED
        kept = max(left.kept, right.kept)
        both = left.cells and right.cells
        if len(cells) > 1 or (both and not self._are_chains(cells)):
            kept = max(kept, Kept.MONOTONE)
        a, b = plainly(left), plainly(right)
        way = Direction.UNKNOWN
        match term.op:
            case "|":
                same = core(left.type) == core(right.type) or Direction.FIXED in (
                    left.way,
                    right.way,
                )
                way = either(left.way, right.way) if same else Direction.UNKNOWN
                return Typed(way, kept, left.type or right.type, cells)
            case "+" if is_numeric(left) and is_numeric(right):
                way = either(a, b)
            case "-" if is_numeric(left) and is_numeric(right):
                way = either(a, opposite(b))
            case "*" if not right.cells:
                way = self._scaled(a, term.right)
            case "*" if not left.cells:
                way = self._scaled(b, term.left)
            case "/" | "//" | "div" if not right.cells:
                way = self._scaled(a, term.right)
            case ">" | ">=":
                way = either(a, opposite(b))
            case "<" | "<=":
                way = either(opposite(a), b)
            case "and" | "or":
                way = either(a, b)
            case "==" | "!=":
                way = equality(term, a, b)
        return Typed(way, kept, None, cells)

    def _are_chains(self, cells: frozenset[str]) -> bool:
        """Return whether merging these values gives one of them, and no mixture."""
        return all(is_chain(core(self.env[name].type)) for name in cells)

    def _scaled(self, way: Direction, factor: ir.Expr) -> Direction:
        if self.is_nonnegative(factor):
            return way
        if isinstance(factor, ir.Const) and isinstance(factor.value, (int, float)):
            return opposite(way)
        return Direction.UNKNOWN

    def is_nonnegative(self, term: ir.Expr) -> bool:
        """Return whether the syntax shows that a term is a number of at least 0."""
        match term:
            case ir.Const(value=value):
                return isinstance(value, (int, float)) and value >= 0
            case ir.Size():
                return True
            case ir.Var(name=name):
                return name in self.positive
            case ir.Binary(op=op, left=left, right=right) if op in ("+", "*", "/", "//", "div"):
                return self.is_nonnegative(left) and self.is_nonnegative(right)
            case _:
                return False

    def _call(self, name: str, args: tuple[ir.Expr, ...]) -> Typed:
        typed = [self.type(argument) for argument in args]
        cells = frozenset(cell for part in typed for cell in part.cells)
        if not cells:
            return FIXED
        declared = self.functions[name]
        result = declared.result
        if not declared.monotone:
            return Typed(Direction.UNKNOWN, Kept.PLAIN, result, cells)
        way = Direction.FIXED
        for part, wanted in zip(typed, declared.params, strict=True):
            if isinstance(wanted, ir.Lattice):
                fits = part.way is Direction.FIXED or core(part.type) == core(wanted)
                way = either(way, part.way if fits else Direction.UNKNOWN)
            else:
                way = either(way, plainly(part))
        return Typed(way, Kept.MONOTONE, result, cells)

    def _method(self, name: str, receiver: ir.Expr, args: tuple[ir.Expr, ...]) -> Typed:
        inner = self.type(receiver)
        typed = [inner, *(self.type(argument) for argument in args)]
        cells = frozenset(cell for part in typed for cell in part.cells)
        if not cells:
            return FIXED
        if not isinstance(inner.type, ir.Lattice):
            return Typed(Direction.UNKNOWN, Kept.PLAIN, None, cells)
        signature = method_signature(inner.type, name, self.lattices, len(args))
        way = Direction.FIXED
        for place, part in enumerate(typed):
            way = either(way, self._moves(part, signature, place))
        kept = max(part.kept for part in typed)
        changing = sum(bool(part.cells) for part in typed)
        if signature.kept != "morphism" or (changing > 1 and not self._are_chains(cells)):
            kept = max(kept, Kept.MONOTONE)
        return Typed(way, kept, signature.result, cells)

    def _moves(self, part: Typed, signature: Signature, place: int) -> Direction:
        """Return how the result of a method changes with one of its arguments."""
        if part.way is Direction.FIXED:
            return Direction.FIXED
        wanted = signature.wants(place)
        way: Direction = part.way
        if place > 0 and (wanted is None or core(part.type) != wanted):
            way = plainly(part) if wanted is None else Direction.UNKNOWN
        match signature.polarity_of(place):
            case "+":
                return way
            case "-":
                return opposite(way)
            case _:
                return Direction.UNKNOWN
