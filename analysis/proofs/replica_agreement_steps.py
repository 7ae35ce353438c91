"""The steps that compare the nodes of a role.

One step also compares a run with a run in which every message is kept.
"""

from collections.abc import Collection, Sequence

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import reachable_from
from bloomish.analysis.proofs.kernel import Fact, Premises, proves, require
from bloomish.analysis.proofs.key_conflict_steps import no_conflict_claims
from bloomish.analysis.proofs.log_steps import busy_place, keeps_awake
from bloomish.analysis.proofs.monotonicity_premises import Reads, monotonicity_claims
from bloomish.analysis.proofs.normal_form import Place, log_input_place, slice_of
from bloomish.analysis.proofs.protocol_promises import (
    BUSY,
    INSTALLED,
    ONE_SLOT,
    STEERING,
    embedded_name,
    is_shipped,
)
from bloomish.analysis.proofs.snapshot_rule_patterns import is_restored_by_snapshot
from bloomish.analysis.proofs.syntactic_monotonicity import broadcast_target_role, is_ignored
from bloomish.analysis.proofs.verdict_steps import Sources, ends_empty
from bloomish.analysis.shipped_programs import is_library_file
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.checks.snapshot_coverage import log_dependents
from bloomish.ir.walk import atoms_of, mentions, uses_choose, walk_expressions
from bloomish.programs.log.interface import LOCAL_ORDER

SKIPPED = "a replica that catches up by snapshot skips some of its events"


@proves(Fact.SAME)
def same(place: Place, shared: Sources) -> Premises:
    """Conclude that all nodes of a role end with the same rows in a place.

    Premises: it is a FUNCTION, or ends empty.  Each source is SHARED, or is a log.  All replicas
    must agree on such a log, and follow it equally far.  They agree on a FIFO log if each rule
    sends to the whole roster.  No rule lets the node's address decide anything.  No conflict loses
    an arrival.  No snapshot takes the place of its events.
    Reason: all nodes compute one function of the same rows.
    """
    if ends_empty(place):
        yield Fact.ENDS(place)
        return
    normal = place.role.normal
    own = normal.with_extra_sources(shared).own(place)
    places = reachable_from(
        [own], lambda source: [] if source.promise else source.reads() + source.needs
    )
    addressed = _address_columns(places)
    require(not any(source.opaque for source in places) and addressed is not None)
    require(own.kind == "channel" or not any(addressee is own for addressee, _ in addressed or ()))
    for source in places:
        if _is_agreed(source):
            require(_snapshots_cover_state(source, places) and not _is_delivery_altered(source))
            yield from _equal_stall_premises(normal.own(source))
            yield source.promise
        elif source.is_fifo_log:
            (sent,) = source.senders
            require(not sent.given)
            require(
                all(
                    broadcast_target_role(sent.role, rule) == source.role.name
                    for rule in sent.rules
                )
            )
        elif source.arrives and source.kind != "periodic" and (source.promise or not source.needs):
            yield Fact.SHARED(normal.own(source))
        yield source.collection if source.has_any_keyed_map else None
    yield Fact.FUNCTION(own)
    for source in places:
        for needed in source.needs:
            yield from (Fact.FUNCTION(needed), Fact.KEEPS(needed))
    for claim in no_conflict_claims(map(normal.own, places)):
        differs = claim.fact is Fact.REJECTS and _address_columns(slice_of(claim.place)) is None
        yield Fact.KEY(claim.place) if differs else claim
    require(
        not (own.kind == "output" and own.passing and any(map(_may_skip_by_snapshot, places))),
        SKIPPED,
    )


def _is_agreed(log: Place) -> bool:
    """Return whether a protocol promises that all replicas get the same rows in a place.

    Of the shipped modules, only the logs do.  Atomic commit delivers different parts of a
    transaction to different nodes.
    """
    guard = log.promise
    if guard is None or not log.is_log:
        return False
    if any(
        other.scope == guard.scope and LOCAL_ORDER in other.by for other in log.role.written.guards
    ):
        return is_shipped(guard) and _follows_one_sender(
            log.role.places[embedded_name(guard, "submit")]
        )
    return (
        not (is_shipped(guard) and ONE_SLOT in guard.by)
        or embedded_name(guard, BUSY) in log.role.places
    )


def _is_delivery_altered(log: Place) -> bool:
    """Return whether a rule of the program changes which commands a shipped log delivers."""
    entries = filter(None, (log_input_place(log, name) for name in STEERING))
    rules = (rule for place in entries for rule in place.producing_rules + place.cut_off)
    return not all(is_library_file(rule.span.file) for rule in rules)


def _follows_one_sender(queued: Place) -> bool:
    """Return whether all nodes of a role put the same commands into their queues, tick by tick.

    Each command is made of one message alone.  One node sends all these messages to all nodes, on
    FIFO channels.  So the rows of each of its ticks arrive together, in the order of these ticks.
    """
    role = queued.role
    sent = list[Place]()
    for rule in queued.producing_rules + queued.cut_off:
        match rule.body:
            case (ir.Atom(name, (ir.Wild(), *_), False),) if role.places[name].collection.fifo:
                if is_volatile(rule) or mentions(rule, ir.Here) or not role.places[name].senders:
                    return False
                sent += role.places[name].senders
            case _:
                return False
    senders = {place.role for place in sent}
    return (
        not (queued.facts or queued.timed)
        and len(senders) == 1
        and not senders.pop().is_replicated
        and all(
            broadcast_target_role(place.role, rule) == role.name
            for place in sent
            for rule in place.producing_rules
        )
    )


def _equal_stall_premises(log: Place) -> Premises:
    """Yield premises which show that no replica stalls at a command that the others apply.

    A node wakes up for its log only if a table changes.  So `busy` must keep the node awake, or be
    a view of tables.  Such a view must end empty, or have the same rows at every replica when a
    command is applied.
    """
    busy = busy_place(log)
    if busy is None or keeps_awake(busy):
        return
    viewed = reachable_from([busy], lambda place: place.reads() if place.is_view else ())
    require(busy.is_view and all(place.is_view or place.table for place in viewed))
    if not ends_empty(busy):
        places = slice_of(busy)
        require({place.sequence for place in places if place.arrives} == {log.sequence})
        require(_address_columns(places) is not None and _snapshots_cover_state(log, places))
        yield Fact.PACED(busy, True)


def _may_skip_by_snapshot(log: Place) -> bool:
    """Return whether a replica may take a snapshot of a shipped log instead of some commands."""
    guard = log.promise
    if (
        guard is None
        or not is_shipped(guard)
        or embedded_name(guard, INSTALLED) not in log.role.places
    ):
        return False
    behind = log_dependents(log.role.written).get(guard.scope)
    return behind is None or not behind.needs_every_command


def _snapshots_cover_state(log: Place, places: Sequence[Place]) -> bool:
    """Return whether snapshots replace each table that a log feeds, and no other place reads them.

    A replica that is far behind gets a snapshot instead of the commands.  The other replicas get no
    snapshot.
    """
    guard = log.promise
    named = log.role.places
    if guard is None or not is_shipped(guard) or embedded_name(guard, INSTALLED) not in named:
        return True
    snapshots = named[embedded_name(guard, INSTALLED)]
    restored = {place for place in places if snapshots in place.reads()}
    fed = {place for place in places if place.table and log in slice_of(place)}
    return fed <= restored and all(
        place.table and is_restored_by_snapshot(place, log) for place in restored
    )


def _address_columns(places: Sequence[Place]) -> set[tuple[Place, int]] | None:
    """Return the columns that hold the node's address, or None if the address decides anything.

    The first column of a channel holds the node's address.  Any other column may hold it too, if it
    does so in all rows.  Rules may only copy such a column into another one.  The other columns are
    then the same at two nodes that get the same rows, and so are the key conflicts.  The exception
    is `choose`: its pick depends on all values of its group, and so on the address.

    With each place, `places` has all that its rules read.
    """
    found = places[0].role.known.setdefault(_AddressColumns, _AddressColumns())
    found.add(places)
    if not found.deciding.isdisjoint(places):
        return None
    own = {(place, i) for place in places for i in found.columns[place]}
    # Give up if a cursor or queue reads a column with the address. The rows that it passes on are
    # not tracked here.
    handed = {other for place in places for other in place.needs}
    return None if any(place in handed for place, _ in own) else own


class _AddressColumns:
    """Follows the node's address through the places of a role, and looks at each place once."""

    def __init__(self) -> None:
        self.columns: dict[Place, set[int]] = {}
        self.deciding: set[Place] = set()
        """The places with a rule that does more with the address than to copy it."""

    def add(self, places: Sequence[Place]) -> None:
        """Follow the address through those places that are new.  No earlier place reads them."""
        new = [place for place in places if place not in self.columns]
        self.columns |= {place: {0} if place.kind == "channel" else set() for place in new}
        rules = [(place, rule) for place in new for rule in place.rules]
        readers: dict[Place, list[tuple[Place, ir.Rule]]] = {}
        for head, rule in rules:
            for place in head.role.read(rule):
                readers.setdefault(place, []).append((head, rule))
        pending = [*rules]
        for head, rule in pending:
            if more := self._copies(head, rule) - self.columns[head]:
                self.columns[head] |= more
                pending += readers.get(head, ())
        self.deciding.update(head for head, rule in rules if not self._only_copies(head, rule))

    def _addresses(self, head: Place, rule: ir.Rule) -> list[ir.Expr]:
        """Return the arguments of a rule's atoms that stand in columns with the node's address."""
        read = zip(atoms_of(rule), head.role.read(rule), strict=True)
        return [atom.args[i] for atom, place in read for i in self.columns[place]]

    def _copies(self, head: Place, rule: ir.Rule) -> set[int]:
        """Return the columns of a head into which a rule copies the address."""
        read = self._addresses(head, rule)
        names = [ir.Here(), *(expr for expr in read if isinstance(expr, ir.Var))]
        return {i for i, arg in enumerate(rule.args) if arg in names}

    def _only_copies(self, head: Place, rule: ir.Rule) -> bool:
        """Return whether a rule copies the address into all such columns, and no more."""
        columns = self.columns[head]
        if columns != self._copies(head, rule) or (columns and (head.facts or head.arrives)):
            return False
        if columns and uses_choose(rule):
            return False
        read = self._addresses(head, rule)
        if not read and not mentions(rule, ir.Here):
            return True
        parts = [*walk_expressions(rule)]
        passed = read + [rule.args[i] for i in columns]
        return parts.count(ir.Here()) == passed.count(ir.Here()) and all(
            expr == ir.Here()
            or is_ignored(rule, expr)
            or (isinstance(expr, ir.Var) and parts.count(expr) == passed.count(expr))
            for expr in read
        )


@proves(Fact.BELOW)
def below(
    place: Place, shared: Sources, inner: Collection[Place], reads: Reads, following: Sources
) -> Premises:
    """Conclude that each event of a place would also occur if every message were kept.

    Premises: rules that RISE lead to the place, from places that have ENDS or FOLLOWS.  Those
    places need no tick without a message.  No conflict loses an arrival.
    Reason: a tick has at most the final rows and all messages, and the rules are monotone in both.
    """
    require(
        place in inner
        and all(inner_place.passing and not inner_place.given for inner_place in inner)
    )
    require(place.kind != "output" or place.name in place.role.events)  # a view takes rows back
    outer = yield from monotonicity_claims(inner, reads, joins=True)
    for source in reachable_from(
        (outer_place for outer_place in outer if outer_place.passing),
        lambda reached: () if reached.table else reached.reads(),
    ):
        negated = (
            atom.collection for rule in source.rules for atom in atoms_of(rule) if atom.negated
        )
        require(source.table or not any(source.role.places[name].passing for name in negated))
    for source in (
        *outer,
        *(sent for inner_place in inner for sent in inner_place.senders if sent not in inner),
    ):
        yield Fact.FOLLOWS(source, shared) if source in following else Fact.ENDS(source)
    yield from no_conflict_claims([*inner, *(source for source in outer if source.passing)])
