"""The rules of all roles as a graph.  A channel is one collection for all roles."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import cached_property
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.ghosts import ghosts
from bloomish.checks.ephemeral import SOURCES, ephemeral_collections, is_volatile
from bloomish.checks.types import RuleChecker
from bloomish.ir.walk import atoms_of


class Name(NamedTuple):
    """A collection of a role.  A channel has no role, and the name that it has on the wire."""

    role: str
    name: str

    def __str__(self) -> str:
        return f"{self.role}.{self.name}" if self.role else self.name


class Stated(NamedTuple):
    """A rule of a role."""

    role: str
    rule: ir.Rule


class Flow:
    """Who derives and who reads each collection of a deployment.  Ghosts are left out."""

    def __init__(self, deployment: ir.Deployment) -> None:
        self.programs = {role.name: role.program for role in deployment.roles}
        self._names: dict[tuple[str, str], Name] = {}
        self.declared: dict[Name, ir.Collection] = {}
        for role, program in self.programs.items():
            for one in program.collections:
                is_shared = one.kind == "channel"
                name = Name("", one.wire or one.name) if is_shared else Name(role, one.name)
                self._names[role, one.name] = name
                self.declared.setdefault(name, one)
        self.rules = [
            Stated(role, rule)
            for role, program in self.programs.items()
            for rule in program.rules
            if rule.head not in ghosts(program)
        ]
        self.makers: dict[Name, list[Stated]] = defaultdict(list)
        self.readers: dict[Name, list[Stated]] = defaultdict(list)
        for stated in self.rules:
            self.makers[self.head(stated)].append(stated)
            for name in dict.fromkeys(self.reads(stated)):
                self.readers[name].append(stated)
        self._checkers = {role: RuleChecker(program) for role, program in self.programs.items()}

    def name(self, role: str, collection: str) -> Name:
        return self._names[role, collection]

    def head(self, one: Stated) -> Name:
        return self._names[one.role, one.rule.head]

    def reads(self, one: Stated) -> list[Name]:
        """Return the collection of each atom of a rule."""
        return [self._names[one.role, atom.collection] for atom in atoms_of(one.rule)]

    def kind(self, name: Name) -> ir.Kind:
        return self.declared[name].kind

    def type_of(self, one: Stated, value: ir.Expr) -> ir.Type:
        """Return the type of an expression in a rule."""
        checker = self._checkers[one.role]
        return checker.expr(value, checker.rule(one.rule))

    def is_event(self, role: str, atom: ir.Atom) -> bool:
        """Return whether the rows that an atom reads last for one tick."""
        return atom.collection in ephemeral_collections(self.programs[role])

    def is_prompted(self, one: Stated) -> bool:
        """Return whether a rule reads an event."""
        return any(self.is_event(one.role, atom) for atom in atoms_of(one.rule))

    def downstream(
        self, names: Iterable[Name], through: Callable[[Stated], bool] = lambda one: True
    ) -> set[Name]:
        """Return some collections, and all that they feed `through` certain rules."""
        return _reached(names, lambda name: map(self.head, filter(through, self.readers[name])))

    def upstream(self, names: Iterable[Name]) -> set[Name]:
        """Return some collections, and all that feed them."""
        return _reached(names, lambda name: (x for m in self.makers[name] for x in self.reads(m)))

    @cached_property
    def changing(self) -> set[Name]:
        """The collections that do not have the same rows in every tick."""
        timed = (
            Name(role, facts.collection)
            for role, program in self.programs.items()
            for facts in program.facts
            if facts.at is not None
        )
        sources = (name for name, one in self.declared.items() if one.kind in SOURCES)
        staged = (self.head(s) for s in self.rules if s.rule.op != "<=" or is_volatile(s.rule))
        return self.downstream([*sources, *staged, *timed])


def _reached(starts: Iterable[Name], step: Callable[[Name], Iterable[Name]]) -> set[Name]:
    found = [*dict.fromkeys(starts)]
    seen = set(found)
    for name in found:
        new = set(step(name)) - seen
        seen |= new
        found += new
    return seen
