"""Helps to write the rules that a remedy adds to a program."""

from collections.abc import Sequence
from dataclasses import replace

from bloomish import ir


class RuleBuilder:
    """A program that gains collections and rules.  An entry of `rules` may also be replaced."""

    def __init__(self, program: ir.Program) -> None:
        self.collections: list[ir.Collection] = []
        self.rules = {rule.name: rule for rule in program.rules}
        self._program = program
        self._declared = {collection.name: collection for collection in program.collections}

    def program(self) -> ir.Program:
        """Return the program with all changes."""
        collections = (*self._program.collections, *self.collections)
        return replace(self._program, collections=collections, rules=tuple(self.rules.values()))

    def _declare(self, name: str, kind: ir.Kind, *types: ir.Type) -> None:
        columns = tuple(ir.Column(f"cell_{place}", type_) for place, type_ in enumerate(types))
        self.collections.append(ir.Collection(name, kind, columns))

    def _add(
        self,
        head: str,
        args: Sequence[ir.HeadArg],
        *body: ir.Literal,
        op: ir.Operator = "<=",
        prefix: str = "",
    ) -> None:
        name = f"{prefix}{head} {len(self.rules)}"
        self.rules[name] = ir.Rule(name, head, tuple(args), op, body)

    def _only_rule(self, head: str) -> ir.Rule:
        (rule,) = (rule for rule in self._program.rules if rule.head == head)
        return rule
