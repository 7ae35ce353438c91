"""Claims: invariants of a whole cluster, written as rules.

The rules of a `Claims` class run on no node.  They see the collections of all nodes through
`across`, and are evaluated after each step of the cluster.  `bloomish prove` proves their
invariants, and `sim` and `explore` test them.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal

from bloomish import ir
from bloomish.checks.recoverable_tables import regained_tables
from bloomish.ir.errors import ProgramError
from bloomish.ir.walk import atoms_of, mentions
from bloomish.notation import class_body_scope
from bloomish.notation.collections import Collection
from bloomish.notation.declarations import invariant
from bloomish.notation.elaborate import Compiled, class_scope, compiled
from bloomish.notation.program import Program
from bloomish.notation.prover_hints import Claims as Claims
from bloomish.notation.prover_hints import (
    ProofHints,
    collect_proof_hints,
    proof_hint_errors,
    require_claims_scope,
    unmerged_column_type,
)
from bloomish.notation.source_locations import fail, span_of_frame, trailing_comment, user_frame

OBSERVABLE = ("table", "channel", "input", "output", "invariant")
OWN = ("table", "scratch", "const", "roster", "invariant")
"""The kinds of collections that claims may declare themselves."""
View = Literal["", "repeated", "staged", "synced", "lost"]
"""The option of `across`, if it has one."""
VIEWED = {"repeated": "input", "staged": "scratch", "synced": "table", "lost": "table"}
"""The kind of collection that each option is for."""
ONLY_TABLES = "claims count no ticks, and only their tables outlast a step"


class Across(Collection):
    """A collection of the claims that shows a collection of all nodes: see `across`."""

    __slots__ = ("_source", "_view")
    _view: View
    _source: Collection


class Assumption(Collection):
    """A collection of the claims.  A run in which it has a row is excluded from the claims."""

    __slots__ = ()


def across(
    collection: Any,
    *,
    repeated: bool = False,
    staged: bool = False,
    synced: bool = False,
    lost: bool = False,
) -> Collection:
    """Show a collection of all nodes to the rules of a `Claims` class.

    A table shows the rows that it has now.  A channel, an input or an output shows all rows that it
    has ever had.  The first column is the node; a channel has its receiver there already.

    - `repeated`: the rows that an input of a node has got in more than one tick.
    - `staged`: the rows that `<+` has left in a scratch for the next tick.
    - `synced`: the rows that a `regained` table had at the last sync, to which a crash goes back.
    - `lost`: the rows that a table had on disks that were lost.  Proofs then cover such losses.
    """
    require_claims_scope("`across`")
    options: dict[View, bool] = {
        "repeated": repeated,
        "staged": staged,
        "synced": synced,
        "lost": lost,
    }
    views = [view for view, is_chosen in options.items() if is_chosen]
    if not isinstance(collection, Collection) or not (staged or collection.kind in OBSERVABLE):
        fail(
            "CLA02",
            f"`across` takes a table, a channel, an input or an output, not `{collection!r}`",
            "write `across(Server.owner)`; derive a view again from what it reads, and declare a "
            'roster as `roster("server")`',
        )
    for view in views:
        if collection.kind != VIEWED[view]:
            kind = "an input" if view == "repeated" else f"a {VIEWED[view]}"
            fail("CLA02", f"only {kind} can be {view}, not the {collection.kind}", "leave it out")
    if len(views) > 1:
        fail("CLA02", "`across` takes one option at a time", "write a line for each of them")
    columns = collection.columns
    if collection.kind not in ("table", "scratch") or lost:
        columns = tuple(
            ir.Column(column.name, unmerged_column_type(column.type)) for column in columns
        )
    if collection.kind != "channel":
        taken = {column.name for column in columns}
        name = next(name for name in ("node", "at", f"{max(taken)}_at") if name not in taken)
        keyed = any(column.key or isinstance(column.type, ir.Lattice) for column in columns)
        columns = (ir.Column(name, ir.Plain("Address"), keyed), *columns)
    frame = user_frame()
    data = ir.Collection(
        "", "input", columns, doc=trailing_comment(frame), span=span_of_frame(frame)
    )
    shown = Across(data, lattices=collection._lattices)
    shown._source = collection
    shown._view = views[0] if views else ""
    return shown


def assumption(*args: Any, **columns: Any) -> Collection:
    """Declare what clients or operators never do.  The claims are about runs without such a row."""
    require_claims_scope("`assumption`")
    declared = invariant(*args, **columns)
    return Assumption(declared._data, lattices=declared._lattices)


@dataclass(frozen=True)
class ObservedCollection:
    """A collection that the claims see through `across`.

    `sources` maps each role to the name that the collection has in that role.
    """

    name: str
    kind: ir.Kind
    """The kind under which the claims see the rows.  The view "staged" counts as a table, and the
    view "lost" as an input."""
    sources: Mapping[str, str]
    view: View
    is_input: bool
    """Whether the collection's rows come from outside the cluster."""

    @property
    def is_second_view(self) -> bool:
        """Whether this is a second view of a collection that the claims also show unchanged."""
        return self.view not in ("", "staged")


@dataclass(frozen=True)
class CompiledClaims:
    """The claims about one cluster, as data."""

    source: Compiled
    observed: tuple[ObservedCollection, ...]
    invariants: tuple[str, ...]
    assumptions: tuple[str, ...]
    guidance: ProofHints
    left_open: tuple[str, ...] = ()
    """What the author says that the claims do not cover."""

    @property
    def statements(self) -> tuple[str, ...]:
        """The invariants and the assumptions."""
        return (*self.invariants, *self.assumptions)

    @property
    def inputs(self) -> list[ObservedCollection]:
        """The observed collections whose rows come from outside the cluster."""
        return [observed for observed in self.observed if observed.is_input]

    def other_view(
        self, observed: ObservedCollection, view: View = ""
    ) -> ObservedCollection | None:
        """Return another view of the same collection, if the claims have it."""
        same = (
            collection for collection in self.observed if collection.sources == observed.sources
        )
        return next((collection for collection in same if collection.view == view), None)

    def covers_disk_loss(self, role: str) -> bool:
        """Return whether the claims cover the loss of a disk in a role."""
        return any(
            observed.view == "lost" and role in observed.sources for observed in self.observed
        )


def compile_claims(
    claims: Any, roles: Mapping[str, type[Program]], left_open: Sequence[str] = ()
) -> CompiledClaims:
    """Return a `Claims` class as data, and find the roles that have each observed collection."""
    if not (isinstance(claims, type) and issubclass(claims, Claims)):
        fail(
            "CLA01",
            f"`claiming` takes a class that inherits from `Claims`, not {claims!r}",
            "write `class Safety(Claims):`, and then `Cluster(...).claiming(Safety)`",
        )
    if not isinstance(left_open, list | tuple) or not all(type(text) is str for text in left_open):
        fail(
            "CLA01",
            f"`left_open` takes a list of texts, not {left_open!r}",
            'write `left_open=["that a lock is ever released"]`',
        )
    if any(compiled(program).program.service for program in roles.values()):
        fail("CLA03", "claims cannot be about a service", "write an `invariant` in the service")
    source = compiled(claims)
    declared = [
        declaration for body in _class_scopes(claims) for declaration in body.statements.declared
    ]
    observed = tuple(
        _resolve_observed(declaration, roles)
        for declaration in declared
        if isinstance(declaration, Across)
    )
    assumptions = tuple(
        declaration.name for declaration in declared if isinstance(declaration, Assumption)
    )
    stated = (
        collection.name
        for collection in source.program.collections
        if collection.kind == "invariant"
    )
    guidance = collect_proof_hints(
        _class_scopes(claims),
        {role: _class_scopes(program_class) for role, program_class in roles.items()},
    )
    invariants = tuple(name for name in stated if name not in (*assumptions, *guidance.contracts))
    result = CompiledClaims(source, observed, invariants, assumptions, guidance, tuple(left_open))
    for error in _claim_errors(result, roles):
        raise error
    for error in proof_hint_errors(
        guidance, source.program, invariants, partial(_collection_dependencies, source.program)
    ):
        raise error
    return result


def _class_scopes(program: type) -> list[class_body_scope.Scope]:
    return [
        class_scope(base) for base in reversed(program.__mro__) if "_bloomish_scope" in vars(base)
    ]


def _resolve_observed(shown: Across, roles: Mapping[str, type[Program]]) -> ObservedCollection:
    source = shown._source
    programs = {role: compiled(program).program for role, program in roles.items()}
    sources = {role: source.name for role in roles if source._root in _class_scopes(roles[role])}
    if not sources:
        raise ProgramError(
            shown._data.span,
            f"no role of the cluster has the {source.kind} `{source.name}`",
            "name a collection of a program that a role runs, or of a class that it inherits",
            code="CLA03",
        )
    if shown._view == "synced" and any(
        source.name not in regained_tables(programs[role]) for role in sources
    ):
        raise ProgramError(
            shown._data.span,
            f"`{source.name}` is no regained table, so it has no rows that wait for a sync",
            "leave out `synced=True`",
            code="CLA03",
        )
    kind: ir.Kind = (
        "input" if shown._view == "lost" else "table" if shown._view == "staged" else source.kind
    )
    is_input = kind == "input"
    if source.kind == "channel":  # roles share a channel if it has the same name in messages
        collections = programs[next(iter(sources))].collections
        wire = next(collection.wire for collection in collections if collection.name == source.name)
        sources = {
            role: collection.name
            for role in roles
            for collection in programs[role].collections
            if collection.wire == wire
        }
        is_input = all(
            rule.head != name for role, name in sources.items() for rule in programs[role].rules
        )
    return ObservedCollection(shown.name, kind, sources, shown._view, is_input)


def _claim_errors(claims: CompiledClaims, roles: Mapping[str, Any]) -> Iterator[ProgramError]:
    program = claims.source.program
    collections = {collection.name: collection for collection in program.collections}
    observed = {collection.name: collection for collection in claims.observed}

    def claim_error(code: str, name: str, what: str, fix: str) -> ProgramError:
        return ProgramError(collections[name].span, what, fix, code=code)

    for name, observed_collection in observed.items():
        twins = [other for other in claims.observed if other.sources == observed_collection.sources]
        views = [other.view for other in twins]
        if [other.is_second_view for other in twins].count(False) != 1 or views.count("synced") > 1:
            option = next(filter(None, views), "repeated")
            what = f"the collection behind `{name}` must be shown once without `{option}`"
            yield claim_error("CLA03", name, what, "keep one line `name = across(...)` for it")
    for name, collection in collections.items():
        if name not in (*observed, *claims.guidance.calls) and collection.kind not in OWN:
            what = f"claims run on no node, so they cannot have the {collection.kind} `{name}`"
            yield claim_error("CLA04", name, what, "show that of a node with `across(...)`")
        if collection.kind == "roster" and collection.role not in roles:
            what = f"the cluster has no role `{collection.role}`"
            yield claim_error("CLA03", name, what, f"name one of its roles: {', '.join(roles)}")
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
    for name in (*claims.statements, *claims.guidance.contracts):
        if all(rule.head != name for rule in program.rules):
            what = f"no rule derives `{name}`, so it says nothing"
            yield claim_error(
                "CLA05", name, what, f"write when it is violated: `{name}(...) <= ...`"
            )
    if not claims.invariants:
        what = f"{program.name} has no invariant"
        fix = "declare `name = invariant(...)`"
        yield ProgramError(program.span, what, fix, code="CLA05")
    for name in claims.assumptions:
        read = [
            observed[source]
            for source in _collection_dependencies(program, name)
            if source in observed
        ]
        if read and not any(collection.is_input for collection in read):
            what = f"`{name}` assumes what the nodes do, but only inputs and rosters are given"
            yield claim_error("CLA06", name, what, "make it an `invariant`, so that it is proved")


def _collection_dependencies(program: ir.Program, name: str) -> list[str]:
    """Return the collection `name`, and all collections from which it is derived."""
    found = [name]
    for head in found:
        read = (
            atom.collection
            for rule in program.rules
            if rule.head == head
            for atom in atoms_of(rule)
        )
        found += [read_name for read_name in dict.fromkeys(read) if read_name not in found]
    return found
