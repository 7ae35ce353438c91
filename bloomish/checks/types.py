"""The types of a rule's variables, and whether every expression has a type that fits.

A variable has one type throughout a rule.  When rows are matched, `Any` agrees with every type, and
str with Address.  A Max, Min or Bool lattice agrees with the plain type that carries it.  A head
column takes exactly its own type, except that an int can go into a float column.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import assert_never

from bloomish import ir
from bloomish.checks.expression_types import Clash, ExpressionChecker
from bloomish.checks.type_relations import NUMBERS, choices_of, comparable, fits, meet, plain
from bloomish.ir.binding import assigned, is_positive, order
from bloomish.ir.schema import Schema
from bloomish.ir.text import expr_text, type_text, value_text
from bloomish.lattices.structure import expand

Give = Callable[[str, ir.Type, str], None]
"""Takes a variable, its type, and the place in the rule that gives it this type."""


class RuleChecker(ExpressionChecker):
    """The types of a program's rules."""

    def rule(self, rule: ir.Rule) -> dict[str, ir.Type]:
        """Return the type of each variable; raise ProgramError if two uses do not agree."""
        types: dict[str, ir.Type] = {}
        source: dict[str, str] = {}

        def give(name: str, type_: ir.Type, where: str) -> None:
            known = types.get(name)
            if known is None:
                types[name] = type_
                source[name] = where
                return
            met = meet(known, type_)
            if met is None:
                raise Clash(
                    "TYP03",
                    f"`{name}` is {type_text(known)} in {source[name]} and {type_text(type_)} "
                    f"in {where}",
                    _clash_fix(name, known, type_),
                )
            types[name] = met  # an equal type may add the names of a record
            if met != known:
                source[name] = where

        try:
            for literal in rule.body:
                if is_positive(literal):
                    for name, type_, where in self._columns(literal):
                        give(name, type_, where)
            self._bindings(rule, types, give)
            for literal in rule.body:
                if isinstance(literal, ir.Atom) and literal.negated:
                    for name, type_, where in self._columns(literal):
                        give(name, type_, where)
        except Clash as clash:
            raise clash.at(rule.span) from None
        return types

    def _columns(self, atom: ir.Atom) -> Iterator[tuple[str, ir.Type, str]]:
        columns = self.schema.collections[atom.collection].columns
        for column, arg in zip(columns, atom.args, strict=True):
            if isinstance(arg, ir.Var):
                yield arg.name, column.type, f"the column `{column.name}` of `{atom.collection}`"

    def _bindings(self, rule: ir.Rule, types: dict[str, ir.Type], give: Give) -> None:
        """Give types to the variables that `each` and `==` bind."""
        if all(isinstance(literal, ir.Atom) for literal in rule.body):
            return
        for place in order(rule.body):
            literal = rule.body[place]
            pair = assigned(literal, types.keys())
            if pair is not None:
                name, value = pair
                give(name, self.expr(value, types), f"`{name} == {expr_text(value)}`")
            elif isinstance(literal, ir.Each):
                elements = self.elements(self.expr(literal.source, types), literal)
                for item, type_ in zip(literal.items, elements, strict=True):
                    if isinstance(item, ir.Var):
                        give(item.name, type_, f"`each` over `{expr_text(literal.source)}`")

    def check(self, rule: ir.Rule) -> dict[str, ir.Type]:
        """Check a whole rule, and return the types of its variables."""
        variables = self.rule(rule)
        try:
            for literal in rule.body:
                self._literal(literal, variables)
            self._head(rule, variables)
        except Clash as clash:
            raise clash.at(rule.span) from None
        return variables

    def _literal(self, literal: ir.Literal, variables: Mapping[str, ir.Type]) -> None:
        match literal:
            case ir.Atom(collection, args):
                columns = self.schema.collections[collection].columns
                for column, arg in zip(columns, args, strict=True):
                    if isinstance(arg, (ir.Var, ir.Wild)):
                        continue
                    problem = self.misfit(arg, column.type, variables)
                    if problem is not None:
                        type_ = self.expr(arg, variables)
                        if not isinstance(arg, ir.Const) and comparable(type_, column.type):
                            continue
                        raise Clash(
                            "TYP02",
                            f"the column `{column.name}` of `{collection}` is "
                            f"{type_text(column.type)}, but `{expr_text(arg)}` is {problem}",
                            _choices(column)
                            or f"compare it with a value of type {type_text(column.type)}",
                        )
            case ir.Condition(test):
                self.condition(test, variables, "a body")
            case ir.Each(items, source):
                elements = self.elements(self.expr(source, variables), literal)
                for item, type_ in zip(items, elements, strict=True):
                    if isinstance(item, (ir.Var, ir.Wild)):
                        continue
                    mine = self.expr(item, variables)
                    if not comparable(mine, type_):
                        raise Clash(
                            "TYP09",
                            f"the elements of `{expr_text(source)}` are {type_text(type_)}, "
                            f"but `{expr_text(item)}` is {type_text(mine)}",
                            "compare them with a value of their type",
                        )
            case _:
                assert_never(literal)

    def _head(self, rule: ir.Rule, variables: Mapping[str, ir.Type]) -> None:
        for column, arg in zip(self.schema.collections[rule.head].columns, rule.args, strict=True):
            problem: str | None
            if isinstance(arg, ir.Aggregate):
                type_ = self.aggregate(arg, variables)
                problem = None if fits(type_, column.type) else type_text(type_)
                if problem is not None and arg.name == "collect":
                    raise Clash(
                        "AGG08",
                        f"`{expr_text(arg)}` makes a tuple of any length, but the column "
                        f"`{column.name}` of `{rule.head}` is {type_text(column.type)}",
                        f"declare the column as `{column.name}=Any`; for a set that grows declare "
                        "`SetUnion(...)`, and write `{x}` in the head",
                    )
            else:
                problem = self.misfit(arg, column.type, variables)
            if problem is not None:
                raise Clash(
                    "TYP01",
                    f"the column `{column.name}` of `{rule.head}` is {type_text(column.type)}, "
                    f"but `{expr_text(arg)}` is {problem}",
                    _head_fix(arg, column, problem),
                )


def _choices(column: ir.Column) -> str:
    choices = ", ".join(map(value_text, choices_of(column.type)))
    return choices and f"its values are {choices}"


def _head_fix(arg: ir.HeadArg, column: ir.Column, problem: str) -> str:
    text = expr_text(arg)
    if problem == "no value":
        return f"declare `{type_text(column.type)} | None`, or leave the row out"
    if choices := _choices(column):
        return choices
    if problem == "Any":
        return (
            f"declare the column that it comes from as {type_text(column.type)}, or convert it in "
            "a function marked @function"
        )
    if isinstance(column.type, ir.Lattice):
        core = expand(column.type)
        if core.name == "SetUnion" and arg == ir.MapExpr(()):
            return "write `set()`; in Python `{}` is an empty map"
        if core.name == "SetUnion" and not isinstance(arg, ir.SetExpr):
            return f"write a set with one element: `{{{text}}}`"
        if core.name == "MapUnion" and not isinstance(arg, ir.MapExpr):
            return f"write a map with one entry: `{{key: {text}}}`"
    return f"use a value of type {type_text(column.type)}, or change the column's type"


def _clash_fix(name: str, type_: ir.Type, two: ir.Type) -> str:
    if plain(type_) in NUMBERS and plain(two) in NUMBERS:
        return f"use two variables and compare them: `({name} == other)`"
    return "use two variables, or give both columns the same type"


def rule_types(program: ir.Program | Schema, rule: ir.Rule) -> dict[str, ir.Type]:
    """Return the types of a rule's variables; raise ProgramError if two uses do not agree."""
    return RuleChecker(program).rule(rule)
