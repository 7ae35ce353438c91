"""Claims: invariants of a whole cluster, written as rules.

The rules of a `Claims` class run on no node.  They see the collections of all nodes through
`across`, and are evaluated after each step of the cluster.  `bloomish prove` proves their
invariants, and `sim` and `explore` test them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.ir.walk import atoms_of, mentions
from bloomish.notation import scope
from bloomish.notation.collections import Collection
from bloomish.notation.declarations import invariant
from bloomish.notation.elaborate import Compiled, compiled, scope_of
from bloomish.notation.program import Program
from bloomish.notation.source import comment_at, fail, span_at, user_frame

OBSERVABLE = ("table", "channel", "input", "output", "invariant")
OWN = ("table", "scratch", "const", "roster", "invariant")
"""The kinds of collections that claims may declare themselves."""
ONLY_TABLES = "claims count no ticks, and only their tables outlast a step"


class Claims(Program):
    """The base of a class with the invariants of a cluster: see `Cluster.claiming`."""


class Across(Collection):
    """A collection of the claims that shows one of the nodes."""

    __slots__ = ("_repeated", "_source")
    _repeated: bool
    _source: Collection


class Assumption(Collection):
    """A collection of the claims whose rows exclude a run."""

    __slots__ = ()


def across(collection: Any, *, repeated: bool = False) -> Collection:
    """Show a collection of all nodes to the rules of a `Claims` class.

    A table shows the rows that it has now.  A channel, an input or an output shows all rows that it
    has ever had.  The first column is the node; a channel has its receiver there already.  With
    `repeated`, an input shows only the rows that a node has got in more than one tick.
    """
    _inside_claims("`across`")
    if not isinstance(collection, Collection) or collection.kind not in OBSERVABLE:
        fail(
            "CLA02",
            f"`across` takes a table, a channel, an input or an output, not `{collection!r}`",
            "write `across(Server.owner)`; derive a view again from what it reads, and declare a "
            'roster as `roster("server")`',
        )
    if repeated and collection.kind != "input":
        fail("CLA02", f"only an input can be repeated, not the {collection.kind}", "leave it out")
    columns = collection.columns
    if collection.kind != "table":
        columns = tuple(ir.Column(one.name, _unmerged(one.type)) for one in columns)
    if collection.kind != "channel":
        taken = {one.name for one in columns}
        name = next(name for name in ("node", "at", f"{max(taken)}_at") if name not in taken)
        keyed = any(one.key or isinstance(one.type, ir.Lattice) for one in columns)
        columns = (ir.Column(name, ir.Plain("Address"), keyed), *columns)
    frame = user_frame()
    data = ir.Collection("", "input", columns, doc=comment_at(frame), span=span_at(frame))
    shown = Across(data, lattices=collection._lattices)
    shown._source, shown._repeated = collection, repeated
    return shown


def assumption(*args: Any, **columns: Any) -> Collection:
    """Declare what clients or operators never do.  The claims are about runs without such a row."""
    _inside_claims("`assumption`")
    declared = invariant(*args, **columns)
    return Assumption(declared._data, lattices=declared._lattices)


def _inside_claims(what: str) -> None:
    if not any(issubclass(base, Claims) for base in scope.required(what).bases):
        fail(
            "CLA01",
            f"{what} is about a whole cluster, but this class is the program of one node",
            "write it in a class of its own: `class Safety(Claims):`",
        )


def chain_carrier(type_: ir.Type) -> ir.Type | None:
    """Return the plain type of a lattice's values if any two of them compare, else None."""
    match type_:
        case ir.Lattice("Max" | "Min", (inner,)) if not isinstance(inner, ir.Lattice):
            return inner
        case ir.Lattice("Bool"):
            return ir.Plain("bool")
        case ir.Lattice("Lex", (version, value)):
            first, second = chain_carrier(version), chain_carrier(value)
            return ir.TupleOf((first, second)) if first and second else None
    return None


def _unmerged(type_: ir.Type) -> ir.Type:
    """Return the type of a column in a history, where rows do not merge."""
    return (chain_carrier(type_) or ir.Plain("Any")) if isinstance(type_, ir.Lattice) else type_


@dataclass(frozen=True)
class Observed:
    """What `across` shows under a name.  `sources` has the collection's name in each role."""

    name: str
    kind: ir.Kind
    sources: Mapping[str, str]
    repeated: bool
    is_input: bool
    """Do its rows come from outside the cluster?"""


@dataclass(frozen=True)
class CompiledClaims:
    """The claims about one cluster, as data."""

    source: Compiled
    observed: tuple[Observed, ...]
    invariants: tuple[str, ...]
    assumptions: tuple[str, ...]

    @property
    def statements(self) -> tuple[str, ...]:
        """The invariants and the assumptions."""
        return (*self.invariants, *self.assumptions)

    @property
    def inputs(self) -> list[Observed]:
        """The observed collections whose rows come from outside the cluster."""
        return [one for one in self.observed if one.is_input]


def claims_about(claims: Any, roles: Mapping[str, type[Program]]) -> CompiledClaims:
    """Return a `Claims` class as data, with the roles that have what it observes."""
    if not (isinstance(claims, type) and issubclass(claims, Claims)):
        fail(
            "CLA01",
            f"`claiming` takes a class that inherits from `Claims`, not {claims!r}",
            "write `class Safety(Claims):`, and then `Cluster(...).claiming(Safety)`",
        )
    if any(compiled(program).program.service for program in roles.values()):
        fail("CLA03", "claims cannot be about a service", "write an `invariant` in the service")
    source = compiled(claims)
    declared = [one for body in _bodies(claims) for one in body.statements.declared]
    observed = tuple(_observed(one, roles) for one in declared if isinstance(one, Across))
    assumptions = tuple(one.name for one in declared if isinstance(one, Assumption))
    stated = (one.name for one in source.program.collections if one.kind == "invariant")
    invariants = tuple(name for name in stated if name not in assumptions)
    result = CompiledClaims(source, observed, invariants, assumptions)
    for error in _mistakes(result, roles):
        raise error
    return result


def _bodies(program: type) -> list[scope.Scope]:
    return [scope_of(base) for base in reversed(program.__mro__) if "_bloomish_scope" in vars(base)]


def _observed(shown: Across, roles: Mapping[str, type[Program]]) -> Observed:
    source = shown._source
    programs = {role: compiled(program).program for role, program in roles.items()}
    sources = {role: source.name for role in roles if source._root in _bodies(roles[role])}
    if not sources:
        raise ProgramError(
            shown._data.span,
            f"no role of the cluster has the {source.kind} `{source.name}`",
            "name a collection of a program that a role runs, or of a class that it inherits",
            code="CLA03",
        )
    is_input = source.kind == "input"
    if source.kind == "channel":  # roles share a channel if it has the same name in messages
        collections = programs[next(iter(sources))].collections
        wire = next(one.wire for one in collections if one.name == source.name)
        sources = {r: c.name for r in roles for c in programs[r].collections if c.wire == wire}
        is_input = all(
            r.head != name for role, name in sources.items() for r in programs[role].rules
        )
    return Observed(shown.name, source.kind, sources, shown._repeated, is_input)


def _mistakes(claims: CompiledClaims, roles: Mapping[str, Any]) -> Iterator[ProgramError]:
    program = claims.source.program
    collections = {one.name: one for one in program.collections}
    observed = {one.name: one for one in claims.observed}

    def error(code: str, name: str, what: str, fix: str) -> ProgramError:
        return ProgramError(collections[name].span, what, fix, code=code)

    for name, one in observed.items():
        twins = [other for other in claims.observed if other.sources == one.sources]
        if [other.repeated for other in twins].count(False) != 1:
            what = f"the collection behind `{name}` must be shown once without `repeated`"
            yield error("CLA03", name, what, "keep one line `name = across(...)` for it")
    for name, collection in collections.items():
        if name not in observed and collection.kind not in OWN:
            what = f"claims run on no node, so they cannot have the {collection.kind} `{name}`"
            yield error("CLA04", name, what, "show that of a node with `across(...)`")
        if collection.kind == "roster" and collection.role not in roles:
            what = f"the cluster has no role `{collection.role}`"
            yield error("CLA03", name, what, f"name one of its roles: {', '.join(roles)}")
    for rule in program.rules:
        if mentions(rule, ir.Here, ir.Now, ir.TickNumber, ir.Random):
            what = "claims run on no node, so they have no `here`, no clock and no `random()`"
            fix = "bind the node in the first column of what `across` shows"
            yield ProgramError(rule.span, what, fix, code="CLA04")
        is_staged = rule.op == "<+" and collections[rule.head].kind != "table"
        if is_staged or any(atom.at is not None for atom in atoms_of(rule)):
            yield ProgramError(rule.span, ONLY_TABLES, "use a table", code="CLA04")
    for facts in program.facts:
        if facts.at is not None:
            yield ProgramError(facts.span, ONLY_TABLES, "leave out `at`", code="CLA04")
    for name in claims.statements:
        if all(rule.head != name for rule in program.rules):
            what = f"no rule derives `{name}`, so it says nothing"
            yield error("CLA05", name, what, f"write when it is violated: `{name}(...) <= ...`")
    if not claims.invariants:
        what, fix = f"{program.name} has no invariant", "declare `name = invariant(...)`"
        yield ProgramError(program.span, what, fix, code="CLA05")
    for name in claims.assumptions:
        read = [observed[one] for one in _behind(program, name) if one in observed]
        if read and not any(one.is_input for one in read):
            what = f"`{name}` assumes what the nodes do, but only inputs and rosters are given"
            yield error("CLA06", name, what, "make it an `invariant`, so that it is proved")


def _behind(program: ir.Program, name: str) -> list[str]:
    """Return a collection, and all from which rules derive it."""
    found = [name]
    for head in found:
        read = (atom.collection for r in program.rules if r.head == head for atom in atoms_of(r))
        found += [one for one in dict.fromkeys(read) if one not in found]
    return found
