"""The types of a rule's variables, and whether every expression has a type that fits.

A variable has one type throughout a rule.  When rows are matched, `Any` agrees with every type, and
str with Address.  A Max, Min or Bool lattice agrees with the plain type that carries it.  A head
column takes exactly its own type, except that an int can go into a float column.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import assert_never

from bloomish import ir
from bloomish.checks.expression_types import READ_JSON, ExpressionChecker, TypeMismatch
from bloomish.checks.type_relations import (
    NUMBERS,
    are_comparable,
    enum_choices,
    is_assignable,
    meet_types,
    plain_type,
)
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.text import expr_text, type_text, value_text
from bloomish.ir.variable_binding import as_assignment, evaluation_order, is_positive
from bloomish.lattices.builtin_lattice_types import expand_named_lattice

AssignType = Callable[[str, ir.Type, str], None]
"""Takes a variable, its type, and the place in the rule that gives it this type."""


class RuleChecker(ExpressionChecker):
    """The types of a program's rules."""

    def infer_variable_types(self, rule: ir.Rule) -> dict[str, ir.Type]:
        """Return the type of each variable; raise ProgramError if two uses do not agree."""
        types: dict[str, ir.Type] = {}
        source: dict[str, str] = {}

        def assign_type(name: str, type_: ir.Type, where: str) -> None:
            known = types.get(name)
            if known is None:
                types[name] = type_
                source[name] = where
                return
            met = meet_types(known, type_)
            if met is None:
                raise TypeMismatch(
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
                    for name, type_, where in self._variable_columns(literal):
                        assign_type(name, type_, where)
            self._type_bound_variables(rule, types, assign_type)
            for literal in rule.body:
                if isinstance(literal, ir.Atom) and literal.negated:
                    for name, type_, where in self._variable_columns(literal):
                        assign_type(name, type_, where)
        except TypeMismatch as clash:
            raise clash.at(rule.span) from None
        return types

    def _variable_columns(self, atom: ir.Atom) -> Iterator[tuple[str, ir.Type, str]]:
        columns = self.schema.collections[atom.collection].columns
        for column, arg in zip(columns, atom.args, strict=True):
            if isinstance(arg, ir.Var):
                yield arg.name, column.type, f"the column `{column.name}` of `{atom.collection}`"

    def _type_bound_variables(
        self, rule: ir.Rule, types: dict[str, ir.Type], give: AssignType
    ) -> None:
        """Give types to the variables that `each` and `==` bind."""
        if all(isinstance(literal, ir.Atom) for literal in rule.body):
            return
        for place in evaluation_order(rule.body):
            literal = rule.body[place]
            pair = as_assignment(literal, types.keys())
            if pair is not None:
                name, value = pair
                give(name, self.type_of(value, types), f"`{name} == {expr_text(value)}`")
            elif isinstance(literal, ir.Each):
                elements = self.element_types(self.type_of(literal.source, types), literal)
                for item, type_ in zip(literal.items, elements, strict=True):
                    if isinstance(item, ir.Var):
                        give(item.name, type_, f"`each` over `{expr_text(literal.source)}`")

    def check_rule(self, rule: ir.Rule) -> dict[str, ir.Type]:
        """Check a whole rule, and return the types of its variables."""
        variables = self.infer_variable_types(rule)
        try:
            for literal in rule.body:
                self._check_literal(literal, variables)
            self._check_head(rule, variables)
        except TypeMismatch as clash:
            raise clash.at(rule.span) from None
        return variables

    def _check_literal(self, literal: ir.Literal, variables: Mapping[str, ir.Type]) -> None:
        match literal:
            case ir.Atom(collection, args):
                columns = self.schema.collections[collection].columns
                for column, arg in zip(columns, args, strict=True):
                    if isinstance(arg, (ir.Var, ir.Wild)):
                        continue
                    problem = self.mismatched_type_text(arg, column.type, variables)
                    if problem is not None:
                        type_ = self.type_of(arg, variables)
                        if not isinstance(arg, ir.Const) and are_comparable(type_, column.type):
                            continue
                        raise TypeMismatch(
                            "TYP02",
                            f"the column `{column.name}` of `{collection}` is "
                            f"{type_text(column.type)}, but `{expr_text(arg)}` is {problem}",
                            _allowed_values_text(column)
                            or f"compare it with a value of type {type_text(column.type)}",
                        )
            case ir.Condition(test):
                self.check_condition(test, variables, "a body")
            case ir.Each(items, source):
                elements = self.element_types(self.type_of(source, variables), literal)
                for item, type_ in zip(items, elements, strict=True):
                    if isinstance(item, (ir.Var, ir.Wild)):
                        continue
                    mine = self.type_of(item, variables)
                    if not are_comparable(mine, type_):
                        raise TypeMismatch(
                            "TYP09",
                            f"the elements of `{expr_text(source)}` are {type_text(type_)}, "
                            f"but `{expr_text(item)}` is {type_text(mine)}",
                            "compare them with a value of their type",
                        )
            case _:
                assert_never(literal)

    def _check_head(self, rule: ir.Rule, variables: Mapping[str, ir.Type]) -> None:
        for column, arg in zip(self.schema.collections[rule.head].columns, rule.args, strict=True):
            problem: str | None
            if isinstance(arg, ir.Aggregate):
                type_ = self.aggregate_type(arg, variables)
                problem = None if is_assignable(type_, column.type) else type_text(type_)
                if problem is not None and arg.kind.collects:
                    raise TypeMismatch(
                        "AGG08",
                        f"`{expr_text(arg)}` makes a tuple of any length, but the column "
                        f"`{column.name}` of `{rule.head}` is {type_text(column.type)}",
                        f"declare the column as `{column.name}=Any`; for a set that grows declare "
                        "`SetUnion(...)`, and write `{x}` in the head",
                    )
            else:
                problem = self.mismatched_type_text(arg, column.type, variables)
            if problem is not None:
                raise TypeMismatch(
                    "TYP01",
                    f"the column `{column.name}` of `{rule.head}` is {type_text(column.type)}, "
                    f"but `{expr_text(arg)}` is {problem}",
                    _head_fix(arg, column, problem),
                )


def _allowed_values_text(column: ir.Column) -> str:
    choices = ", ".join(map(value_text, enum_choices(column.type)))
    return choices and f"its values are {choices}"


def _head_fix(arg: ir.HeadArg, column: ir.Column, problem: str) -> str:
    text = expr_text(arg)
    if problem == "no value":
        return f"declare `{type_text(column.type)} | None`, or leave the row out"
    if choices := _allowed_values_text(column):
        return choices
    if problem == "Json":
        return READ_JSON
    if problem == "Any":
        return (
            f"declare the column that it comes from as {type_text(column.type)}, or convert it in "
            "a function marked @function"
        )
    if isinstance(column.type, ir.Lattice):
        core = expand_named_lattice(column.type)
        if core.name == "SetUnion" and arg == ir.MapExpr(()):
            return "write `set()`; in Python `{}` is an empty map"
        if core.name == "SetUnion" and not isinstance(arg, ir.SetExpr):
            return f"write a set with one element: `{{{text}}}`"
        if core.name == "MapUnion" and not isinstance(arg, ir.MapExpr):
            return f"write a map with one entry: `{{key: {text}}}`"
    return f"use a value of type {type_text(column.type)}, or change the column's type"


def _clash_fix(name: str, type_: ir.Type, other_type: ir.Type) -> str:
    if plain_type(type_) in NUMBERS and plain_type(other_type) in NUMBERS:
        return f"use two variables and compare them: `({name} == other)`"
    return "use two variables, or give both columns the same type"


def rule_types(program: ir.Program | Schema, rule: ir.Rule) -> dict[str, ir.Type]:
    """Return the types of a rule's variables; raise ProgramError if two uses do not agree."""
    return RuleChecker(program).infer_variable_types(rule)
