"""The normal form: the collections of each role, called *places*, and what fills each.

A place takes its rules and its senders from the graph.  Only `pattern_rewrites.py` replaces these
rules.  The rows that a role sends on a channel form a collection of their own, `channel~`.

Logs, and the collections that a module promises to seal, are sources.  A source is *given*: proofs
do not look at the rules that fill it.  `pattern_rewrites.py` finds more sources.  On request, a
FIFO channel on which only one node sends is a log, too: each tick of that node is a slot.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from typing import Any

from bloomish import ir
from bloomish.analysis import sets_in_any_columns
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, reachable_from
from bloomish.analysis.logic.rule_encoding import lattice_column_indices, plain_column_indices
from bloomish.analysis.proofs import protocol_promises
from bloomish.analysis.proofs.protocol_promises import (
    covers_rule,
    embedded_name,
    is_shipped,
    is_shipped_seal,
    is_within,
)
from bloomish.analysis.shipped_programs import is_library_file
from bloomish.checks.empty_tick_detection import rules_needing_empty_tick
from bloomish.checks.ephemeral_collections import SOURCES, ephemeral_collections, is_volatile
from bloomish.checks.rule_types import RuleChecker
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.notation.printer_layout import INSERTED

REMOVING = ("<-", "<+-")


@dataclass(eq=False, repr=False)
class Place:
    """A collection of a role."""

    role: NormalRole
    id: str
    """The graph node that this place stands for.  A place that `pattern_rewrites.py` adds has the
    node of the place that it was added for."""
    collection: ir.Collection
    table: bool
    arrives: bool
    """Whether it gets rows from outside, which none of its `rules` derives."""
    cut_off: list[ir.Rule] = field(default_factory=list)
    """The rules that filled it before a proof chose to treat it as a source."""
    facts: list[tuple[object, ...]] = field(default_factory=list)
    timed: list[ir.Facts] = field(default_factory=list)
    """The facts that are there at one tick only."""
    given: bool = False
    """Whether proofs treat this place as a source, and ignore its rules.  It then gets the same
    rows in all runs, provided that the places in `needs` do."""
    needs: list[Place] = field(default_factory=list)
    promise: ir.Guard | None = None
    """The protocol promise that lets proofs treat this place as a source: see `given`."""
    guard: ir.Guard | None = None
    """The protocol whose promise covers this place.  Each of its rules then belongs to a
    protocol."""
    sequence: str = ""
    """The log or cursor that delivers this place's rows one by one, in the same order in every
    run."""
    lanes: tuple[int, ...] = ()
    """The columns that split its rows into separate sequences, one for each value.  Rows of
    different sequences may share a tick."""
    restores: bool = False
    """Whether it holds the snapshots of a log.  The log promises that it takes each snapshot from a
    state at quiescence."""
    opaque: str = ""
    """The reason why nothing can be proved about its final rows, or ""."""
    is_fifo_log: bool = False
    """Whether it is a FIFO channel that counts as a log.  A slot may have any number of rows."""
    is_result: bool = False
    """Whether the place holds the results of closed windows.  These are the rows that the places in
    `needs` would have at the end of the run."""
    is_cursor: bool = False
    is_copy: bool = False
    """Whether it is an invented copy of a buffer or queue, which keeps every row that the original
    ever gets."""
    constant: bool = False
    passing: bool = False
    """Whether it may have rows that last for one tick.  Its final result is then the set of all
    rows that it ever had."""
    sudden: bool = False
    """Whether it has rows only in ticks in which something arrives."""

    def __post_init__(self) -> None:
        collection = self.collection
        self.name = collection.name
        self.kind = collection.kind
        self.types = [column.type for column in collection.columns]
        self.plain = plain_column_indices(collection)
        self.cells = lattice_column_indices(collection)
        self.is_sent = self.name.endswith("~")
        self._reads: dict[tuple[str, ...], list[Place]] = {}

    def __repr__(self) -> str:
        return self.name

    @cached_property
    def producing_rules(self) -> list[ir.Rule]:
        """The rules that fill this place: the graph's, unless `pattern_rewrites.py` has others."""
        units = self.role.normal.graph.producers[self.id]
        rules = (rule_node.rule for rule_node in units if rule_node.role == self.role.name)
        return [
            replace(rule, head=self.name, op="<=") if self.is_sent else rule
            for rule in rules
            if head_name(rule) == self.name
        ]

    @cached_property
    def senders(self) -> list[Place]:
        """For a channel: one place for each sending role, with the rows that this role sends."""
        return self.role.normal.sender_places(self.id) if self.kind == "channel" else []

    @property
    def rules(self) -> list[ir.Rule]:
        """The rules that a proof looks at.  A given place has none."""
        return [] if self.given else self.producing_rules

    @property
    def key(self) -> list[int]:
        """The key columns, as the evaluators see them."""
        key = [i for i, column in enumerate(self.collection.columns) if column.key]
        return key if key or self.cells else self.plain

    @cached_property
    def has_any_keyed_map(self) -> bool:
        """Whether it has a map with keys of `Any`.

        Such a map is a lattice only if it never gets equal keys of different types, such as 1 and
        1.0.
        """
        return any(map(_has_any_map_key, self.types))

    @cached_property
    def may_flatten_sets(self) -> bool:
        """Whether a message may have a set in a column of `Any`.  The set arrives as a tuple."""
        sources = (place for sent in self.senders for place in slice_of(sent))
        return any(map(has_any, self.types)) and any(
            source.may_hold_set_in_any for source in sources
        )

    @cached_property
    def may_hold_set_in_any(self) -> bool:
        """Whether a client, fact or rule may put a set where a column's type only says `Any`."""
        is_outside = self.kind in ("input", "channel") and not self.senders
        if is_outside and any(map(has_any, self.types)):
            return True
        return sets_in_any_columns.may_store_set_in_any(
            self.role.checker, self.types, self.producing_rules, self.facts
        )

    @property
    def is_log(self) -> bool:
        """Whether a protocol or a FIFO channel keeps the order of its rows."""
        return self.is_fifo_log or (self.promise is not None and self.name in self.promise.ordered)

    @cached_property
    def is_volatile(self) -> bool:
        """Whether one of its rules reads a clock or a random number."""
        return any(map(is_volatile, self.rules))

    @cached_property
    def loses_rows(self) -> bool:
        """Whether one of its rules deletes or overwrites."""
        return any(rule.op in REMOVING for rule in self.rules)

    @cached_property
    def is_view(self) -> bool:
        """Whether its rows follow from those of other collections in the same tick."""
        own = self.table or self.arrives or self.passing or self.opaque
        return not own and all(rule.op == "<=" for rule in self.rules)

    @cached_property
    def slice(self) -> tuple[Place, ...]:
        """The cache of `slice_of`."""
        return tuple(reachable_from([self], Place.reads))

    def reads(self, *ops: str) -> list[Place]:
        """Return the places that its rules read.

        With `ops`, only rules with these operators count.
        """
        if ops not in self._reads:
            rules = (rule for rule in self.rules if not ops or rule.op in ops)
            self._reads[ops] = [
                *dict.fromkeys(place for rule in rules for place in self.role.read(rule))
            ]
        return self._reads[ops]


class NormalRole:
    """The normal form of one role.  `name` is also the role that its own roster names."""

    def __init__(self, normal: NormalForm, name: str, program: ir.Program) -> None:
        self.normal = normal
        self.name = name
        self.written = program
        self.events = ephemeral_collections(program)
        self.places: dict[str, Place] = {}
        self.seals: list[tuple[Place, Place, ir.Guard]] = []
        self.known: dict[object, Any] = {}
        """A cache for the results that other files compute about the role."""
        for collection in program.collections:
            id = normal.system.collection_id(name, collection.name)
            self.add(id, replace(collection, kind="scratch") if id in normal.views else collection)
        for rule in program.rules:
            if head_name(rule) not in self.places:
                self._add_sent(self.places[rule.head])
        for facts in program.facts:
            place = self.places[facts.collection]
            place.facts += facts.rows if facts.at is None else ()
            place.timed += () if facts.at is None else (facts,)
        normal.rewrite(self)
        collections = tuple(place.collection for place in self.places.values())
        self.checker = RuleChecker(replace(program, collections=collections))
        for assumption in program.assumptions:
            if assumption.kind != "final":
                continue
            result = self.places[assumption.collection]
            result.is_result = True
            result.needs = [self.places[name] for name in assumption.value]
        for guard in program.guards:
            self._mark_protocol_sources(guard)
        for guard in program.guards:
            self._mark_guarded_places(guard)
        for place in self.places.values():
            if place.name in normal.given.get(name, ()):
                place.given = True
                place.cut_off = place.producing_rules
                place.producing_rules = []
                place.table |= place.kind != "channel"
            place.arrives |= place.given
        self._classify_places()
        for rule_node, why in normal.system.non_monotone_recursive_rules.items():
            if rule_node.role == name and not (head := self.places[rule_node.rule.head]).constant:
                head.opaque = why

    def add(self, id: str, collection: ir.Collection) -> Place:
        """Make a place for a collection."""
        place = Place(self, id, collection, collection.kind == "table", collection.kind in SOURCES)
        self.places[collection.name] = place
        return place

    def read(self, rule: ir.Rule) -> list[Place]:
        """Return the place of each atom of a rule."""
        return [self.places[atom.collection] for atom in atoms_of(rule)]

    def places_read_positively(self, rule: ir.Rule) -> list[Place]:
        """Return the place of each atom that a rule does not negate."""
        return [self.places[atom.collection] for atom in rule.body if is_positive(atom)]

    def is_arrival_triggered(self, rule: ir.Rule) -> bool:
        """Return whether a rule derives rows only in ticks in which something arrives."""
        now = (atom for atom in rule.body if is_positive(atom) and atom.at is None)
        return any(self.places[atom.collection].sudden for atom in now)

    @cached_property
    def is_replicated(self) -> bool:
        """Whether several nodes run the role."""
        listed = any(place.kind == "roster" for place in self.places.values())
        return self.normal.sizes.get(self.name, 1) > 1 or (listed and not self.normal.nodes)

    @cached_property
    def rules_needing_empty_tick(self) -> set[str]:
        """The names of the rules that need an empty tick, which a sleeping node may not take."""
        return {
            name
            for name, events in rules_needing_empty_tick(self.written).items()
            if events is None
        }

    def _add_sent(self, channel: Place) -> None:
        """Add the place that holds the rows which this role sends on a channel.

        It has a key only if the channel has lattice columns.
        """
        name = f"{channel.name}~"
        old = channel.collection
        columns = tuple(
            replace(column, key=column.key and bool(channel.cells)) for column in old.columns
        )
        sent = replace(old, name=name, kind="scratch", columns=columns, wire=old.wire or old.name)
        self.add(channel.id, sent)

    def is_inner(self, rule: ir.Rule, guard: ir.Guard) -> bool:
        """Return whether a rule belongs to a protocol, or to a protocol that is embedded in it."""
        return any(covers_rule(other, rule) for other in self._guards_within[guard.scope])

    @cached_property
    def _guards_within(self) -> dict[str, list[ir.Guard]]:
        """Return this role's protocols under each path at which any role embeds a protocol."""
        programs = self.normal.programs.values()
        paths = {guard.scope: guard for program in programs for guard in program.guards}
        return {
            path: [
                other for other in self.written.guards if is_within(embedded_name(other, ""), guard)
            ]
            for path, guard in paths.items()
        }

    def _mark_protocol_sources(self, guard: ir.Guard) -> None:
        """Mark the logs of a protocol, and the collections of a shipped seal, as sources."""
        self.seals += ((self.places[rows], self.places[end], guard) for rows, end in guard.sealed)
        pairs = guard.sealed if is_shipped_seal(guard) else ()
        sealed = [self.places[name] for pair in pairs for name in pair]
        logs = [self.places[name] for name in guard.ordered]
        for place in (*logs, *sealed):
            place.given = True
            place.promise = guard
            place.table |= place in sealed
        for log in logs:
            if guard.scope and protocol_promises.ONE_SLOT in guard.by and not log.table:
                log.sequence = guard.scope if is_shipped(guard) else log.name
                log.restores = is_shipped(guard) and log.name == embedded_name(
                    guard, protocol_promises.INSTALLED
                )

    def _mark_guarded_places(self, guard: ir.Guard) -> None:
        """Set `guard` on the places that only the rules of this protocol fill.

        If the protocol is a whole program that names logs or seals, it covers only these and the
        places that feed them.
        """
        places = [place for place in self.places.values() if is_within(place.name, guard)]
        named = [self.places[name] for names in (guard.ordered, *guard.sealed) for name in names]
        if named and not guard.scope and not is_shipped_seal(guard):
            places = reachable_from(named, _direct_dependencies)
        for place in places:
            if all(self.is_inner(rule, guard) for rule in place.producing_rules):
                place.guard = place.guard or guard

    def _classify_places(self) -> None:
        """Find the places that are passing, constant or sudden."""
        places = [*self.places.values()]
        readers: dict[Place, list[tuple[Place, bool]]] = {place: [] for place in places}
        for place in places:
            for rule in place.rules:
                for atom in atoms_of(rule):
                    readers[self.places[atom.collection]].append((place, atom.negated))
        # An output delivers events even if a rule `p(x) <+ p(x)` keeps the rows that the output
        # reads.
        shown = self.events if self.written.notation != "dedalus" else ()
        starts = (
            place
            for place in places
            if place.arrives
            or place.is_sent
            or place.is_volatile
            or (place.kind == "output" and place.name in shown)
        )
        for place in reachable_from(
            (place for place in starts if not place.table),
            lambda place: (
                reader for reader, negated in readers[place] if not negated and not reader.table
            ),
        ):
            place.passing = True
        odd = {
            place
            for place in places
            if place.opaque or place.is_volatile or any(rule.op != "<=" for rule in place.rules)
        }
        starts = (place for place in places if place in odd or place.arrives or place.passing)
        changing = {*reachable_from(starts, lambda source: (place for place, _ in readers[source]))}
        for place in places:
            place.constant = place not in changing
        waiting = [place for place in places if place.passing and not (place in odd or place.facts)]
        while found := [
            place
            for place in waiting
            if not place.sudden and all(map(self.is_arrival_triggered, place.rules))
        ]:
            for place in found:
                place.sudden = True


class NormalForm(ABC):
    """The normal form of all roles.  The collections in `given` count as sources.

    The tables in `views` count as scratches.

    A program without a cluster runs on any nodes, and all its rosters list these.
    """

    def __init__(
        self,
        system: AnalysisGraph,
        sizes: Mapping[str, int],
        given: Mapping[str, Collection[str]] = {},
        fifo_logs: bool = False,
        views: frozenset[str] = frozenset(),
    ) -> None:
        self.views = views
        self.graph = system.graph_as_written
        self.system = system
        self.sizes = sizes
        self.given = given
        self.fifo_logs = fifo_logs
        self.nodes: dict[str, list[str]] = {}
        programs = {name: role.program for name, role in system.roles.items()}
        for name, program in programs.items():
            if system.closed:
                self.nodes[name] = [f"{name}-{i}" for i in range(sizes[name])]
            else:
                own = (
                    replace(collection, role=name) if collection.role else collection
                    for collection in program.collections
                )
                programs[name] = replace(program, collections=tuple(own))
        self.programs = programs
        self.roles = {name: NormalRole(self, name, program) for name, program in programs.items()}
        places = [place for role in self.roles.values() for place in role.places.values()]
        if fifo_logs:
            for place in places:
                if sender := only_fifo_sender(place):
                    place.given = True
                    place.is_fifo_log = True
                    place.sequence = f"FIFO from {sender}"
        for place in places:
            if place.promise is None:
                continue
            place.opaque = (
                protocol_interference(place, protocol_promises.SUBMISSION) or place.opaque
            )
            place.needs = place.needs if place.is_log else [*_seal_input_places(place)]
        self._cuts: dict[frozenset[Place], NormalForm] = {frozenset(): self}

    @abstractmethod
    def rewrite(self, role: NormalRole) -> None:
        """Rewrite the places of a role before they are classified: see `pattern_rewrites.py`."""

    def sender_places(self, channel: str) -> list[Place]:
        """Return, for each role that sends on `channel`, the place with the rows that it sends."""
        sends = (rule_node for rule_node in self.graph.producers[channel] if rule_node.op == "<~")
        return [
            *dict.fromkeys(
                self.roles[rule_node.role].places[head_name(rule_node.rule)] for rule_node in sends
            )
        ]

    def own(self, place: Place) -> Place:
        """Return the place of this normal form that has the same role and name as `place`."""
        return self.roles[place.role.name].places[place.name]

    def with_extra_sources(self, sources: frozenset[Place]) -> NormalForm:
        """Return a normal form in which the places `sources` also count as sources."""
        if sources not in self._cuts:
            given = {
                name: {
                    *self.given.get(name, ()),
                    *(source.name for source in sources if source.role is role),
                }
                for name, role in self.roles.items()
            }
            self._cuts[sources] = type(self)(
                self.system, self.sizes, given, self.fifo_logs, self.views
            )
        return self._cuts[sources]

    def with_views(self, tables: Iterable[Place]) -> NormalForm:
        """Return the normal form in which these tables count as scratches, too."""
        views = self.views.union(table.id for table in tables)
        return type(self)(self.system, self.sizes, self.given, self.fifo_logs, views)


def head_name(rule: ir.Rule) -> str:
    """Return the name of the place that a written rule fills."""
    return f"{rule.head}~" if rule.op == "<~" else rule.head


def only_fifo_sender(channel: Place) -> str:
    """Return the name of the only node that sends on a FIFO channel, or "".

    No local rule or fact may fill the channel.
    """
    if len(channel.senders) != 1 or channel.given or channel.producing_rules or channel.facts:
        return ""
    (sent,) = channel.senders
    nodes = sent.role.normal.nodes.get(sent.role.name, ())
    is_plain = not (channel.table or channel.timed or channel.opaque or sent.guard)
    is_fifo = channel.collection.fifo and sent.collection.fifo
    return nodes[0] if len(nodes) == 1 and is_fifo and is_plain else ""


def _has_any_map_key(type_: ir.Type, is_key: bool = False) -> bool:
    """Return whether a type has `Any` in the key of a map."""
    if isinstance(type_, ir.Plain):
        return is_key and has_any(type_)
    if isinstance(type_, ir.TupleOf):
        return any(_has_any_map_key(item, is_key) for item in type_.items)
    keyed = type_.name in ("MapUnion", "Antichain")
    return any(
        _has_any_map_key(arg, is_key or (keyed and i == 0)) for i, arg in enumerate(type_.args)
    )


def log_input_place(log: Place, name: str) -> Place | None:
    """Return the collection of a shipped log that has this name, if a rule fills it."""
    if log.promise is None or not is_shipped(log.promise):
        return None
    place = log.role.places.get(embedded_name(log.promise, name))
    return place if place is not None and (place.producing_rules or place.cut_off) else None


def protocol_interference(promised: Place, entry: str = "") -> str:
    """Describe how the program changes a protocol's own state, or return "" if it does not.

    `promised` is a log or a sealed place.  The protocol's state is every place that feeds it.

    A program may fill a collection only if no rule of the protocol fills it, if the protocol
    declares it `extensible`, or if it is the `entry`.  A shipped protocol spans roles, so the same
    restriction covers its channels, and the rules that send on them.
    """
    guard = promised.promise
    assert guard is not None
    shipped = is_shipped(guard)

    @cache
    def is_inside(place: Place) -> bool:
        """Return whether a place that feeds `promised` is internal to the protocol."""
        is_its_own = is_within(place.name, guard) and is_library_file(place.collection.span.file)
        declaring = (
            declaring_guard
            for declaring_guard in place.role.written.guards
            if place.name in declaring_guard.extensible
        )
        # Only a shipped protocol can declare the collection of a shipped protocol extensible.
        if any(is_shipped(declaring_guard) or not shipped for declaring_guard in declaring):
            return False
        # A deduplicating sender promises nothing, so its tables are judged like the user's.
        is_promised = any(
            is_within(place.name, declaring_guard) for declaring_guard in place.role.written.guards
        )
        if place.table and not is_promised:
            return False
        return not shipped or (is_its_own and place.name != embedded_name(guard, entry))

    @cache
    def inner(place: Place) -> list[bool]:
        """Return for each rule of a place whether it belongs to the protocol."""
        rules = place.producing_rules + place.cut_off
        role = place.role
        is_far = role is not promised.role
        if not shipped:
            return [role.is_inner(rule, guard) for rule in rules]
        is_entrance = is_far and place.name == embedded_name(guard, protocol_promises.SAID)
        # A subclass can extend a promise to its own rules, but those rules were never
        # model-checked.
        return [
            (is_far or role.is_inner(rule, guard))
            if is_library_file(rule.span.file)
            else (is_entrance or role.is_inner(rule, guard)) and rule.origin.startswith(INSERTED)
            for rule in rules
        ]

    def behind(place: Place) -> Iterable[Place]:
        """Return the protocol's own places that feed `place`.

        There are none if a rule from outside the protocol fills `place`.
        """
        others = (
            _direct_dependencies(place) + (place.senders if shipped else [])
            if all(inner(place))
            else []
        )
        return filter(is_inside, others)

    for place in reachable_from([promised], behind):
        name = place.name.rstrip("~")
        is_named = place is promised or (shipped and place.is_sent)
        removes = place is promised and any(
            rule.op in REMOVING for rule in place.producing_rules + place.cut_off
        )
        if removes or (not all(inner(place)) and (is_named or any(inner(place)))):
            return f"a rule changes {name}, for which a protocol answers"
        if shipped and place.table and place.facts:
            stated = (facts for facts in place.role.written.facts if facts.collection == name)
            if not all(is_library_file(facts.span.file) for facts in stated):
                return f"a fact changes {name}, for which a protocol answers"
    return ""


def _seal_input_places(sealed: Place) -> Iterator[Place]:
    """Yield the collections through which a program hands rows to the seals that feed a place."""
    allowed = (
        *protocol_promises.GIVEN,
        protocol_promises.ENDS,
        *protocol_promises.AWAITED,
        protocol_promises.TOLD,
    )

    def is_entry(place: Place) -> bool:
        """Return whether the program, and not the shipped seal, is meant to fill a place."""
        seals = (guard for _, _, guard in place.role.seals if is_shipped_seal(guard))
        return any(place.name == embedded_name(guard, name) for guard in seals for name in allowed)

    for place in reachable_from(
        [sealed],
        lambda place: () if is_entry(place) else _direct_dependencies(place) + place.senders,
    ):
        if is_entry(place):
            yield place
        elif place.producing_rules and not (place.guard and is_shipped_seal(place.guard)):
            sealed.opaque = f"a rule changes {place.name}, for which a protocol answers"


def _direct_dependencies(place: Place) -> list[Place]:
    """Return the places that the rules of `place` read, even if `place` counts as a source.

    For a channel, add the place that has the rows sent on it.
    """
    sent = place.role.places.get(f"{place.name}~")
    read = [
        other for rule in place.producing_rules + place.cut_off for other in place.role.read(rule)
    ]
    return [*read, sent] if sent else read


def slice_of(place: Place) -> list[Place]:
    """Return the *slice* of a place: the place, and everything in its role that feeds it."""
    return [*place.slice]


def same_tick_dependencies(places: Iterable[Place]) -> list[Place]:
    """Return `places`, and all places that feed them within the same tick."""
    return reachable_from(places, lambda place: place.reads("<="))


def upstream(place: Place) -> list[Place]:
    """Return a place and everything in any role that feeds it."""
    return reachable_from([place], direct_sources)


def direct_sources(place: Place) -> list[Place]:
    """Return the places, in any role, that feed a place directly."""
    return [*place.reads(), *([] if place.given else place.senders), *place.needs]
