"""The normal form of a deployment: what fills each collection of each role.

What a role sends on a channel is a collection of its own, `channel~`.  A frame rule of Dedalus
makes a table.  A cursor and its numbered rows make a source, `rows@cursor`.  Logs, and what a
module promises to seal, are sources too: they are *given*.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property

from bloomish import ir
from bloomish.analysis.library import in_library
from bloomish.analysis.logic.clauses import cell_places, plain_places
from bloomish.analysis.proofs.forms import (
    KEPT,
    with_cursors,
    with_first_tick,
    with_maxima,
    with_tables,
    without_repeats,
)
from bloomish.analysis.proofs.queues import with_queues
from bloomish.analysis.properties.contracts import within
from bloomish.checks.ephemeral import SOURCES, ephemeral_collections, is_volatile
from bloomish.checks.types import RuleChecker
from bloomish.ir.binding import is_positive
from bloomish.ir.walk import atoms_of
from bloomish.lattices.structure import has_any

Promise = ir.Guard | ir.Assume | ir.FunctionDecl | ir.Collection
"""What a program states, and a proof may rest on.  For a collection, see `Place.mixes`."""
ONE_SLOT = "one slot per tick"
REMOVING = ("<-", "<+-")


@dataclass(eq=False, repr=False)
class Place:
    """A collection of a role."""

    role: Role
    collection: ir.Collection
    rules: list[ir.Rule] = field(default_factory=list)
    """The rules that fill it.  A given place has none, and keeps them in `makers`."""
    makers: list[ir.Rule] = field(default_factory=list)
    facts: list[tuple[object, ...]] = field(default_factory=list)
    table: bool = False
    arrives: bool = False
    """Whether rows come that no rule in `rules` derives."""
    senders: list[Place] = field(default_factory=list)
    given: bool = False
    needs: list[Place] = field(default_factory=list)
    """A given place gets the same rows in all runs, if these do."""
    promise: ir.Guard | None = None
    """The promise that makes it a given place."""
    guard: ir.Guard | None = None
    """The protocol that answers for it."""
    sequence: str = ""
    """The log or cursor that passes its rows on one by one, in the same order in every run."""
    opaque: str = ""
    """Why nothing is proved about it."""
    constant: bool = False
    passing: bool = False
    """Whether it may have rows that last for one tick.  Its end is then all rows ever made."""
    sudden: bool = False
    """Whether it has rows only in ticks in which something arrives."""
    _reads: dict[tuple[str, ...], list[Place]] = field(default_factory=dict)

    def __repr__(self) -> str:
        return self.name

    @property
    def name(self) -> str:
        return self.collection.name

    @property
    def key(self) -> list[int]:
        """The key columns, as the evaluators see them."""
        key = [i for i, column in enumerate(self.collection.columns) if column.key]
        return key if key or cell_places(self.collection) else plain_places(self.collection)

    @cached_property
    def mixes(self) -> bool:
        """Whether it has a map with keys of `Any`: a lattice, unless it gets both 1 and 1.0."""
        return any(_mixes(column.type) for column in self.collection.columns)

    @property
    def restores(self) -> bool:
        """Whether it has the snapshots of a log.  The log promises that they are settled."""
        return bool(self.sequence and self.promise) and self.name.endswith(".installed")

    @property
    def is_step(self) -> bool:
        """Whether it has the row that the only cursor of a table passes: at most one in a tick."""
        return bool(self.sequence) and not self.promise

    @cached_property
    def loses_rows(self) -> bool:
        return any(rule.op in REMOVING for rule in self.rules)

    @cached_property
    def is_view(self) -> bool:
        """Whether its rows follow from those of other collections in the same tick."""
        own = self.table or self.arrives or self.passing or self.opaque
        return not own and all(rule.op == "<=" for rule in self.rules)

    def reads(self, *ops: str) -> list[Place]:
        """Return what its rules read; with `ops`, only the rules with these operators."""
        if ops not in self._reads:
            rules = (rule for rule in self.rules if not ops or rule.op in ops)
            self._reads[ops] = [*dict.fromkeys(p for rule in rules for p in self.role.read(rule))]
        return self._reads[ops]


class Role:
    """The normal form of one role.  `name` is also the role that its own roster names."""

    def __init__(self, name: str, program: ir.Program, given: Container[str]) -> None:
        self.name, self.written = name, program
        self.events = ephemeral_collections(program)
        program, steps = with_cursors(
            _with_sends(with_maxima(without_repeats(with_tables(with_first_tick(program)))))
        )
        program, taken = with_queues(program)
        self.program, self.checker = program, RuleChecker(program)
        self.places = {
            c.name: Place(
                self, c, table=c.kind == "table" or c.doc == KEPT, arrives=c.kind in SOURCES
            )
            for c in program.collections
        }
        for rule in program.rules:
            self.places[rule.head].makers.append(rule)
            if any(atom.at is not None for atom in atoms_of(rule)):
                self.places[rule.head].opaque = f"{rule.name} reads a collection at a tick"
        for facts in program.facts:
            place = self.places[facts.collection]
            if facts.at is None or (facts.at == 1 and place.table):
                place.facts += facts.rows
            elif program.notation == "dedalus":  # its nodes take all ticks, so these rows arrive
                place.arrives = True
            else:
                place.opaque = f"{place.name} has facts at a tick"
        for step, (rows, cursor, alone) in (steps | taken).items():
            source = self.places[step]
            source.given, source.needs = True, [self.places[rows]]
            source.sequence = cursor if alone else ""
        self.seals: list[tuple[Place, Place, ir.Guard]] = []
        for guard in program.guards:
            self._declare(guard)
        for place in self.places.values():
            if place.name in given:
                place.given, place.makers = True, []
                place.table |= place.collection.kind != "channel"
            place.arrives |= place.given
            place.rules = [] if place.given else place.makers
        self._classify()

    def read(self, rule: ir.Rule) -> list[Place]:
        return [self.places[atom.collection] for atom in atoms_of(rule)]

    def positives(self, rule: ir.Rule) -> list[Place]:
        return [self.places[atom.collection] for atom in rule.body if is_positive(atom)]

    def is_prompted(self, rule: ir.Rule) -> bool:
        """Return whether a rule derives rows only in ticks in which something arrives."""
        now = (atom for atom in rule.body if is_positive(atom) and atom.at is None)
        return any(self.places[atom.collection].sudden for atom in now)

    def _declare(self, guard: ir.Guard) -> None:
        for rows, complete in guard.sealed:
            self.seals.append((self.places[rows], self.places[complete], guard))
        sealed = [self.places[name] for pair in guard.sealed for name in pair]
        logs = [self.places[name] for name in guard.ordered]
        for place in (*logs, *(sealed if guard.scope else ())):
            place.given, place.promise = True, guard
            place.table |= place in sealed
            if not all(is_inner(rule, guard) and rule.op not in REMOVING for rule in place.makers):
                place.opaque = f"a rule changes {place.name}, for which a protocol answers"
        for log in logs:
            if guard.scope and ONE_SLOT in guard.by and not log.table:
                # `order_1` and `order_2` are shards of one log: no command meets one of the other.
                sharded = any(one.name == "shard_of" for one in self.program.functions)
                log.sequence = re.sub(r"_\d+$", "", guard.scope) if sharded else guard.scope
        covered = [place for place in self.places.values() if within(place.name, guard.scope)]
        if not guard.scope and (sealed or logs):  # it promises nothing about other collections
            covered = reach([*sealed, *logs], _behind)
            if sealed and in_library(guard.span.file):  # its messages are model-checked with it
                covered += (
                    place
                    for place in self.places.values()
                    if place.name.endswith("~")
                    and all(rule.span.file == guard.span.file for rule in place.makers)
                )
        for place in covered:
            place.guard = place.guard or guard

    def _classify(self) -> None:
        places = [*self.places.values()]
        for place in places:
            # An output hands over events even if a frame rule keeps the rows that it reads.
            shown = place.collection.kind == "output" and place.name in self.events
            place.passing = not place.table and (
                place.arrives
                or place.name.endswith("~")
                or any(map(is_volatile, place.rules))
                or (shown and self.written.notation != "dedalus")
            )
        readers: dict[Place, list[Place]] = {place: [] for place in places}
        for place in places:
            for rule in place.rules:
                for other in self.positives(rule):
                    readers[other].append(place)
        starts = [place for place in places if place.passing]
        for place in reach(starts, lambda one: (p for p in readers[one] if not p.table)):
            place.passing = True
        plain = [
            place
            for place in places
            if not place.opaque and all(r.op == "<=" and not is_volatile(r) for r in place.rules)
        ]
        fixed = [place for place in plain if not place.arrives and not place.passing]
        for place in greatest(fixed, Place.reads):
            place.constant = True
        waiting = [place for place in plain if place.passing and not place.facts]
        while found := [p for p in waiting if all(map(self.is_prompted, p.rules))]:
            for place in found:
                place.sudden = True
            waiting = [place for place in waiting if not place.sudden]


def _mixes(type_: ir.Type, is_key: bool = False) -> bool:
    if isinstance(type_, ir.Plain):
        return is_key and has_any(type_)
    if isinstance(type_, ir.TupleOf):
        return any(_mixes(item, is_key) for item in type_.items)
    keyed = type_.name in ("MapUnion", "Antichain")
    return any(_mixes(arg, is_key or (keyed and i == 0)) for i, arg in enumerate(type_.args))


def _with_sends(program: ir.Program) -> ir.Program:
    """Let each `<~` rule fill a collection of its own.  Only lattices give sent rows a key."""
    names = {rule.head for rule in program.rules if rule.op == "<~"}
    sent = []
    for channel in (c for c in program.collections if c.name in names):
        columns = channel.columns
        if not cell_places(channel):
            columns = tuple(replace(column, key=False) for column in columns)
        wire = channel.wire or channel.name
        sent.append(
            replace(
                channel, name=f"{channel.name}~", kind="scratch", columns=columns, wire=wire, doc=""
            )
        )
    rules = (
        replace(rule, head=f"{rule.head}~", op="<=") if rule.op == "<~" else rule
        for rule in program.rules
    )
    return replace(program, collections=(*program.collections, *sent), rules=tuple(rules))


class Normal:
    """The normal form of all roles.  The tables in `given` count as sources.

    A program without a cluster runs on any nodes, and all its rosters list these.
    """

    def __init__(
        self,
        target: ir.Program | ir.Deployment,
        sizes: Mapping[str, int],
        given: Mapping[str, Container[str]] = {},
    ) -> None:
        self.nodes: dict[str, list[str]] = {}
        if isinstance(target, ir.Program):
            own = (replace(c, role=target.name) if c.role else c for c in target.collections)
            programs = {target.name: replace(target, collections=tuple(own))}
        else:
            programs = {role.name: role.program for role in target.roles}
            self.nodes = {name: [f"{name}-{i}" for i in range(sizes[name])] for name in programs}
        self.roles = {name: Role(name, one, given.get(name, ())) for name, one in programs.items()}
        places = [place for role in self.roles.values() for place in role.places.values()]
        self.sent: dict[str, list[Place]] = {}
        """What the roles send, by the name of the channel on the wire."""
        for place in places:
            if place.name.endswith("~"):
                self.sent.setdefault(place.collection.wire, []).append(place)
        for place in places:
            if place.collection.kind == "channel":
                place.senders = self.sent.get(place.collection.wire or place.name, [])
        for place in places:
            if place.promise is not None and place.name not in place.promise.ordered:
                place.needs = [*_entries(place)]


def _entries(sealed: Place) -> Iterator[Place]:
    """Yield the collections through which a program hands rows to the modules behind a place."""

    def own(place: Place) -> list[bool]:
        guard = place.guard
        return [bool(guard and guard.sealed and is_inner(rule, guard)) for rule in place.makers]

    for place in reach([sealed], lambda one: _behind(one) + one.senders if all(own(one)) else ()):
        if not all(own(place)):
            yield place
            if any(own(place)):
                sealed.opaque = f"a rule changes {place.name}, for which a protocol answers"


def _behind(place: Place) -> list[Place]:
    sent = place.role.places.get(f"{place.name}~")
    read = [other for rule in place.makers for other in place.role.read(rule)]
    return [*read, sent] if sent else read


def is_inner(rule: ir.Rule, guard: ir.Guard) -> bool:
    """Return whether a rule belongs to the module that makes a promise."""
    return all(
        within(name, guard.scope) for name in (rule.head, *(a.collection for a in atoms_of(rule)))
    )


def reach(starts: Iterable[Place], step: Callable[[Place], Iterable[Place]]) -> list[Place]:
    """Return these places and all that steps lead to, the nearest first."""
    found = [*dict.fromkeys(starts)]
    seen = set(found)
    for place in found:
        for other in step(place):
            if other not in seen:
                seen.add(other)
                found.append(other)
    return found


def greatest(places: Iterable[Place], needs: Callable[[Place], Iterable[Place]]) -> set[Place]:
    """Return the greatest subset of the places that has all that its members need."""
    kept = set(places)
    users: dict[Place, list[Place]] = {}
    for place in kept:
        for other in needs(place):
            users.setdefault(other, []).append(place)
    return kept.difference(reach(users.keys() - kept, lambda place: users.get(place, ())))


def slice_of(place: Place) -> list[Place]:
    """Return a place and everything in its role that feeds it."""
    return reach([place], Place.reads)


def in_one_tick(places: Iterable[Place]) -> list[Place]:
    """Return these places and what feeds them within a tick."""
    return reach(places, lambda place: place.reads("<="))


def upstream(place: Place) -> list[Place]:
    """Return a place and everything in any role that feeds it."""
    return reach(
        [place], lambda one: [*one.reads(), *([] if one.given else one.senders), *one.needs]
    )
