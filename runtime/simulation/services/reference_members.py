"""Defines which rows take part in a violation, for `reference_machine.py`.

A row of a view has the rows of its matches as members, and their members.  The rows of one group,
or with one key, share their members.  A row that moves a total away from the violation is no
member.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import replace
from decimal import Decimal
from typing import Any

from bloomish import ir
from bloomish.analysis.services.violation_members import (
    BOTH,
    DOWN,
    UP,
    Directions,
    harmful_directions,
)
from bloomish.checks.rule_types import RuleChecker
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.value_order import order_key
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, group_by_columns, mentions
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.reference.expressions import ExpressionCompiler
from bloomish.runtime.evaluate.reference.relation import CollectionSchema
from bloomish.runtime.evaluate.reference.rule_evaluator import LenientRule, RuleEvaluator

Derive = Callable[[RuleEvaluator], list[Row]]
Members = Mapping[Any, set[tuple[str, Any]]]
"""For each group or key of a view: the collection and the key of each member."""
_ANY = ir.Column("value", ir.Plain("Any"))
_NUMBERS = [ir.Plain(kind.__name__) for kind in (int, float, Decimal)]


class ViolationMembers:
    """Computes the members of all rows of a view, from the matches of its rules."""

    def __init__(
        self,
        program: ir.Program,
        schemas: Mapping[str, CollectionSchema],
        recursive: Container[str],
        types: RuleChecker,
        expressions: ExpressionCompiler,
    ) -> None:
        self._program = program
        self._schemas = schemas
        self._recursive = recursive
        self._types = types
        self._expressions = expressions
        self._readers: dict[object, RuleEvaluator] = {}

    def has_gained(self, name: str, before: Derive, after: Derive, rows: Iterable[Row]) -> bool:
        """Return whether one of some rows of an invariant has a member that it lacked before."""
        harms = [BOTH] * len(self._schemas[name].types)
        old, new = (self._members(name, harms, derive) for derive in (before, after))
        for row in rows:
            part = order_key(tuple(row[place] for place in self._shared_places(name)))
            if any(self._has_key(table) for table, _ in new[part] - old[part]):
                return True
            earlier, later = (Counter(table for table, _ in side[part]) for side in (old, new))
            if later - earlier:
                return True
        return False

    def _members(self, view: str, harms: Sequence[Directions], derive: Derive) -> Members:
        found = defaultdict[Any, set[tuple[str, Any]]](set)
        for rule in self._rules(view):
            term, sign = self._harmful_term(rule, harms)
            for atom in filter(is_positive, rule.body):
                name = atom.collection
                if (kind := self._schemas[name].collection.kind) == "const":
                    continue
                inner = None
                places: Sequence[int] = self._schemas[name].key_places
                if kind != "table" and name not in self._recursive:
                    inner = self._members(name, harmful_directions(rule, atom, harms), derive)
                    places = self._shared_places(name)
                values: list[Any] = derive(self._reader(rule, atom, places, term))
                size = len(self._shared_places(view))
                for *row, amount in values:
                    if not sign or (amount is not None and amount * sign > 0):
                        key = order_key(tuple(row[size:]))
                        found[order_key(tuple(row[:size]))] |= (
                            {(name, key)} if inner is None else inner[key]
                        )
        return found

    def _harmful_term(self, rule: ir.Rule, harms: Sequence[Directions]) -> tuple[ir.Expr, int]:
        """Return what a match adds to a total, and the sign that harms; 0 if any match may harm."""
        pairs = zip(rule.args, harms, strict=True)
        match [(arg, harm) for arg, harm in pairs if isinstance(arg, ir.Aggregate) and harm]:
            case [(total, harm)] if harm in (UP, DOWN):
                if total.kind.counts:
                    return ir.Const(1), min(harm)
                read = (atom.collection for atom in filter(is_positive, rule.body))
                if total.kind.is_sum and total.value and not any(map(self._has_totals, read)):
                    type_ = self._types.type_of(total.value, self._types.infer_variable_types(rule))
                    if without_none(type_) in _NUMBERS:
                        return total.value, min(harm)
        return ir.Const(0), 0

    def _reader(
        self, rule: ir.Rule, atom: ir.Atom, places: Sequence[int], term: ir.Expr
    ) -> RuleEvaluator:
        """Return a rule that gives for each match: the head's group, an atom's key, and a term."""
        if (key := (rule.name, id(atom), term)) not in self._readers:
            args = [
                ir.Var(f"read__{place}") if arg == ir.Wild() else arg
                for place, arg in enumerate(atom.args)
            ]
            body = (replace(atom, args=tuple(args)) if one is atom else one for one in rule.body)
            head, read = (self._schemas[name].collection for name in (rule.head, atom.collection))
            shared = self._shared_places(rule.head)
            values = (*(rule.args[at] for at in shared), *(args[at] for at in places), term)
            types = (*(head.columns[at] for at in shared), *(read.columns[at] for at in places))
            columns = (ir.Column(f"c{at}", one.type) for at, one in enumerate((*types, _ANY)))
            schema = CollectionSchema(
                ir.Collection("", "scratch", tuple(columns)), self._expressions.values
            )
            reading = replace(rule, args=values, body=tuple(body), stop_after=None)
            variables = self._types.infer_variable_types(reading)
            self._readers[key] = LenientRule(
                reading, schema, self._schemas, variables, self._expressions
            )
        return self._readers[key]

    def _rules(self, view: str) -> list[ir.Rule]:
        return [rule for rule in self._program.rules if rule.head == view and rule.op == "<="]

    def _shared_places(self, view: str) -> list[int]:
        """Return the columns in which the rows of a view that share their members agree."""
        groups = [group_by_columns(rule.args) for rule in self._rules(view)]
        return [at for at in self._schemas[view].key_places if all(at in one for one in groups)]

    def _has_key(self, name: str) -> bool:
        return len(self._schemas[name].key_places) < len(self._schemas[name].types)

    def _has_totals(self, view: str) -> bool:
        names = [view]
        for name in names:  # the list grows while it is read
            read = {atom.collection for rule in self._rules(name) for atom in atoms_of(rule)}
            names += read - {*names}
        return any(mentions(rule, ir.Aggregate) for name in names for rule in self._rules(name))
