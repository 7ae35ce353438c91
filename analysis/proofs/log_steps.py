"""The solver-free proof steps about rules that read from a log or a cursor.

All replicas get the same commands in the same order.  But each replica takes a different number of
empty ticks between the commands.  The fact PACED says that these ticks make no difference.

The rules around a shipped log need these proofs:

- In the rules that read a log, empty ticks between two commands must not change the result.  Also,
  a command may cause a key conflict only in the tick that applies it.  A later conflict would stop
  every replica.
- Replicas are equal, except in four cases, in which the verdict says `per node`.  A rule reads rows
  that only its own node has.  A result depends on `here`.  A table lacks the rules for snapshots.
  Or the log's collection `busy`, which delays the next command, can stop one replica for ever.  An
  output with events is also `per node` if a replica may miss some events when it catches up by
  snapshot.
- Nodes may each have a queue of their own instead of a shared log.  Their queues are equal only if
  a single sender sends every command to all these nodes, on FIFO channels.

All FIFO channels from one node to a role together form one log, if no other node sends on them.
The prover uses this argument only for a collection that has no other proof.

- Replicas are equal if each rule sends to their whole roster.
- A slot may have several rows.  So the prover must show that two of them never conflict in a key.
  It looks at the rows that the sender can send in one tick.  For example, no conflict is possible
  if the sender aggregates by that key, or if it applies one command of a log per tick.
- A FIFO channel with several sending nodes counts as a durable channel.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from bloomish import ir
from bloomish.analysis.proofs.kernel import Fact, Premises, proves, require
from bloomish.analysis.proofs.log_determined_collections import follows_a_log, is_ordered
from bloomish.analysis.proofs.normal_form import (
    REMOVING,
    NormalRole,
    Place,
    head_name,
    log_input_place,
    same_tick_dependencies,
    slice_of,
)
from bloomish.analysis.proofs.pattern_rewrites import are_distinct_variables, head_as_atom
from bloomish.analysis.proofs.protocol_promises import BUSY
from bloomish.checks.type_relations import INT
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, mentions

Body = tuple[ir.Literal, ...]


@proves(Fact.FUNCTION)
def logged(place: Place) -> Premises:
    """Conclude that a place which follows from one sequence of commands is a function of it.

    Premises: the place is PACED.
    Reason: two runs with one sequence differ only in their empty ticks.
    """
    yield Fact.PACED(place, False)


@proves(Fact.REJECTS, method="log")
def skipped(place: Place) -> Premises:
    """Conclude that all replicas of a log skip the same commands for a conflict in a place.

    Premises: the place follows from the log alone, and is PACED also within the tick of a command.
    Reason: by induction over the log, each command finds the same rows at every replica.  The
    separate fact GOES ON shows that a conflict never stops a node.
    """
    require(follows_a_log(place) and not place.is_copy)
    yield from (
        source.promise or source.needs[0].promise for source in slice_of(place) if source.arrives
    )
    yield Fact.PACED(place, True)


def ordered_rules(place: Place) -> list[tuple[Place, ir.Rule]]:
    """Return `(head, rule)` for each rule that feeds `place`, which must follow from one log.

    The rules that restore a snapshot are left out.
    """
    role = place.role
    require(is_ordered(place))
    pairs = [(source, rule) for source in slice_of(place) for rule in source.rules]
    pairs = [
        pair
        for pair in pairs
        if not any(read.restores for read in role.places_read_positively(pair[1]))
    ]
    idle = (
        atom for _, rule in pairs if not role.is_arrival_triggered(rule) for atom in atoms_of(rule)
    )
    waits = any(atom.negated and role.places[atom.collection].passing for atom in idle)
    require(not waits, "a rule waits for a tick without a command")
    return pairs


@proves(Fact.PACED)
def idle(place: Place, within: bool) -> Premises:
    """Conclude from the form of the rules that each command has all its effects by the next tick.

    Premises: only a command makes a rule stage a row, and only for a table.  No table gets a row in
    an empty tick that it would not get in the tick of the next command.  Nor is such a row sent.
    Reason: an empty tick then only repeats what the next tick derives anyway.
    """
    role = place.role
    pairs = ordered_rules(place)
    for head, rule in pairs:
        is_persisted = head.table or (head is place and place.passing)
        if role.is_arrival_triggered(rule):
            require(head.table or rule.op == "<=")
        elif not is_persisted or not _sees_arrivals(role.read(rule)):
            require(rule.op == "<=")
        elif not head.table and _gains_by_arrivals(role, rule):
            require(rule.op == "<=")  # the next tick sends or shows the rows of an empty tick, too
        else:
            # An empty tick repeats the tick before it if no rule stages a row.  The first tick has
            # no predecessor, so the rule must have no match there.
            below = {*slice_of(head)}
            require(any(map(_starts_empty, role.places_read_positively(rule))))
            for reader, other in pairs:
                if reader not in below:
                    continue
                passes = any(read.passing for read in role.read(other))
                require(other.op == "<=" and (role.is_arrival_triggered(other) or not passes))
    yield None


def _sees_arrivals(places: Iterable[Place]) -> bool:
    """Return whether the rows of some places depend on what arrives in the same tick."""
    return any(source.arrives for source in same_tick_dependencies(places))


def _gains_by_arrivals(role: NormalRole, rule: ir.Rule) -> bool:
    """Return whether a tick with any arrivals gives a rule all the rows that an empty tick gives.

    That is so if the arrivals reach the rule only through joins of plain rows.
    """
    rules = [rule]
    for joining in rules:  # the list grows while it is read
        if role.is_arrival_triggered(joining):
            continue  # it derives nothing in an empty tick
        for atom, read in zip(atoms_of(joining), role.read(joining), strict=True):
            if not _sees_arrivals([read]):
                continue
            if atom.negated or read.cells or mentions(joining, ir.Aggregate):
                return False
            rules += (maker for maker in read.rules if maker.op == "<=" and maker not in rules)
    return True


def _starts_empty(place: Place, depth: int = 6) -> bool:
    """Return whether a place has no rows in a first tick in which nothing arrives."""
    if place.facts or place.kind == "roster" or not depth:
        return False
    early = (rule for rule in place.rules if rule.op == "<=")
    return all(
        any(_starts_empty(read, depth - 1) for read in place.role.places_read_positively(rule))
        for rule in early
    )


def busy_place(log: Place) -> Place | None:
    """Return the place `busy` of a shipped log, or None if no rule fills it.

    The log waits while `busy` has a row.
    """
    return log_input_place(log, BUSY)


def keeps_awake(busy: Place) -> bool:
    """Return whether some table changes whenever `busy` has a row, which keeps the node ticking."""
    return any(
        _toggles_while_busy(table, busy) for table in busy.role.places.values() if table.table
    )


def _toggles_while_busy(table: Place, busy: Place) -> bool:
    """Return whether a table has a fact, and only `t(0, (n + 1) % 2) <+- t(0, n) & busy(_)`."""
    match table.rules:
        case [ir.Rule(op="<+-", args=(ir.Const(0) as key, new), body=(ir.Atom(args=(_, n)), _))]:
            turned = ir.Binary("%", ir.Binary("+", n, ir.Const(1)), ir.Const(2))
            body = (ir.Atom(table.name, (key, n)), ir.Atom(busy.name, (ir.Wild(),)))
            is_exact = are_distinct_variables([n]) and (new, table.rules[0].body) == (turned, body)
            return (
                is_exact
                and table.types == [INT, INT]
                and any(value == 0 for value, _ in table.facts)
            )
    return False


@proves(Fact.PACED, method="a log that waits")
def waiting(place: Place, within: bool) -> Premises:
    """Conclude that empty ticks do not matter, because the log waits until nothing changes.

    Premises: the log promises to wait while `busy` has a row.  `busy` has one in the first tick,
    after each command, and after each tick in which a staged rule changes something.
    Reason: a tick that changes nothing is the same as all empty ticks after it.  So each command
    finds the one state in which the commands before it have become quiescent.
    """
    require(is_ordered(place))
    logs = [source for source in slice_of(place) if source.arrives]
    for busy in dict.fromkeys(map(busy_place, logs)):
        require(busy)
        assert busy is not None
        idle_facts = _IdleTickFacts(busy, logs)
        require(idle_facts.waits_in_first_tick() and idle_facts.has_no_command())
        require(all(map(idle_facts.changes_nothing, idle_facts.staged_rules(place))))
    yield from (log.promise for log in logs)


class _IdleTickFacts:
    """Deduces what must be true of a tick after which `busy` is empty.

    It reads the rules as they are written, and not their normal form.
    """

    def __init__(self, busy: Place, logs: Sequence[Place]) -> None:
        self.role: NormalRole = busy.role
        self.busy = busy
        self.logs = logs
        self.makers: dict[str, list[ir.Rule]] = defaultdict(list)
        for rule in self.role.written.rules:
            self.makers[head_name(rule)].append(rule)
        self.unmatched = [*self._rule_bodies(busy.name, "<+")]
        """The rule bodies that cannot have a match in this tick, because a match would fill
        `busy`."""
        for body in [*self.unmatched]:
            if name := _wildcard_atom_collection(body):
                self.unmatched += self._rule_bodies(name, "<=")
        self.empty = {name for body in self.unmatched if (name := _wildcard_atom_collection(body))}
        """The collections that have no row in this tick."""

    def _rule_bodies(self, head: str, op: str) -> Iterator[Body]:
        """Yield the bodies of the rules `head(True) op body`."""
        rules = (rule for rule in self.makers[head] if rule.op == op)
        return (rule.body for rule in rules if rule.args == (ir.Const(True),))

    def waits_in_first_tick(self) -> bool:
        """Return whether a fact makes the log wait in the first tick."""
        for body in self._rule_bodies(self.busy.name, "<="):
            if len(body) == 1 and is_positive(atom := body[0]) and atom.at is None:
                table = self.role.places[atom.collection]
                if not table.cells:
                    for row in table.facts:
                        pairs = zip(atom.args, row, strict=True)
                        if all(arg in (ir.Wild(), ir.Const(value)) for arg, value in pairs):
                            return True
        return False

    def has_no_command(self) -> bool:
        """Return whether the log of `busy` has delivered nothing in this tick."""
        return all(log.name in self.empty for log in self.logs if busy_place(log) is self.busy)

    def staged_rules(self, place: Place) -> Iterator[ir.Rule]:
        """Yield the rules that feed a place and take effect in the next tick."""
        require(place.name in self.makers or place in self.logs)
        names = [place.name]
        logs = {log.name for log in self.logs}
        for name in names:
            if name in logs:
                continue
            for rule in self.makers[name]:
                read = dict.fromkeys(atom.collection for atom in atoms_of(rule))
                names += (read_name for read_name in read if read_name not in names)
                if rule.op not in ("<=", "<~"):
                    yield rule

    def changes_nothing(self, rule: ir.Rule) -> bool:
        """Return whether a staged rule makes no difference between this tick and the next."""
        head = self.role.places[rule.head]
        if head.kind != "table":
            is_gone = self._cannot_fire(rule) and rule.head in self.empty
            return rule.op == "<+" and (
                is_gone or any(map(self._is_unchanged_since_last_tick, self._preview_views(rule)))
            )
        if self._cannot_fire(rule) or self._adds_nothing_new(rule):
            return True
        return any(self._is_compared(rule, name) for name in self._preview_views(rule))

    def _cannot_fire(self, rule: ir.Rule, above: tuple[str, ...] = ()) -> bool:
        """Return whether a rule cannot fire, because it needs a row that this tick lacks."""

        def is_empty(name: str) -> bool:
            """Return whether a collection has no row in this tick."""
            place = self.role.places[name]
            if name in self.empty or place in self.logs or name in above:
                return True
            derived = place.kind in ("scratch", "output") and not (place.facts or place.arrives)
            rules = self.makers[name]
            return derived and all(
                other.op == "<=" and self._cannot_fire(other, (*above, name)) for other in rules
            )

        return any(is_empty(atom.collection) for atom in rule.body if is_positive(atom))

    def _adds_nothing_new(self, rule: ir.Rule) -> bool:
        """Return whether a rule adds nothing new, because it only repeats constant rows.

        The rule has then added the same rows in the tick before.
        """

        def only_grows(place: Place) -> bool:
            """Return whether only a snapshot takes rows from a table."""
            removing = (maker for maker in self.makers[place.name] if maker.op in REMOVING)
            restored = all(
                any(read.restores for read in self.role.places_read_positively(removal))
                for removal in removing
            )
            return place.kind == "table" and not place.cells and restored

        negated = (self.role.places[atom.collection] for atom in atoms_of(rule) if atom.negated)
        adds = rule.op == "<+" or (rule.op == "<+-" and not self.role.places[rule.head].cells)
        constants = all(place.constant for place in self.role.places_read_positively(rule))
        return adds and constants and all(place.constant or only_grows(place) for place in negated)

    def _preview_views(self, rule: ir.Rule) -> Iterator[str]:
        """Yield the *previews* of a rule: views with the rows that it will write in the next tick.

        If the rule uses `<+`, a preview may also have the present rows of the rule's head, merged
        as the next tick will merge them.
        """
        head = self.role.places[rule.head]
        for name, rules in [*self.makers.items()]:
            rest = [other for other in rules if (other.args, other.body) != (rule.args, rule.body)]
            if len(rest) < len(rules) and all(other.op == "<=" for other in rules):
                view = self.role.places[name]
                merges = rule.op == "<+" and head.kind == "table"
                alone = all(merges and _is_copy(other, rule.head) for other in rest)
                if alone and view.kind == "scratch" and view.types == head.types and not view.facts:
                    yield name

    def _is_compared(self, rule: ir.Rule, preview: str) -> bool:
        """Return whether the rules of `busy` show that a staged rule does not change its table.

        The table must already have all rows that the rule adds, or none of the rows that it
        deletes.
        """
        if rule.op != "<-":
            return self._is_subset(preview, rule.head)
        if self.role.places[rule.head].cells and head_as_atom(rule) not in rule.body:
            return False  # the preview may merge two rows into one that the table lacks
        adding = (maker for maker in self.makers[rule.head] if maker.op in ("<+", "<+-"))
        again = {(name, True) for addition in adding for name in self._preview_views(addition)}
        if self.role.places[rule.head].cells:
            again = set()
        wanted = {(preview, False), (rule.head, False)}
        return any(
            wanted <= _whole_row_comparisons(body) <= wanted | again for body in self.unmatched
        )

    def _is_unchanged_since_last_tick(self, preview: str) -> bool:
        """Return whether a view has the same rows as in the tick before."""
        for name, rules in [*self.makers.items()]:
            if len(rules) == 1 and rules[0].op == "<+" and _is_copy(rules[0], preview):
                last = self.role.places[name]
                plain = last.kind == "scratch" and not last.facts
                if plain and self._is_subset(preview, name) and self._is_subset(name, preview):
                    return True
        return False

    def _is_subset(self, name: str, other: str) -> bool:
        """Return whether all rows of the collection `name` are also in `other`."""
        return any(
            _whole_row_comparisons(body) == {(name, False), (other, True)}
            for body in self.unmatched
        )


def _wildcard_atom_collection(body: Body) -> str:
    """Return `name` if a body is only an atom that matches every row of `name`; otherwise ""."""
    if len(body) != 1 or not is_positive(atom := body[0]) or atom.at is not None:
        return ""
    return (
        atom.collection
        if are_distinct_variables([arg for arg in atom.args if arg != ir.Wild()])
        else ""
    )


def _whole_row_comparisons(body: Body) -> set[tuple[str, bool]]:
    """Return `(collection, negated)` for each atom of a body that only compares whole rows.

    For any other body, return the empty set.
    """
    atoms = [literal for literal in body if isinstance(literal, ir.Atom) and literal.at is None]
    reads_full_row = all(
        atom.args == atoms[0].args and are_distinct_variables(atom.args) for atom in atoms
    )
    return (
        {(atom.collection, atom.negated) for atom in atoms}
        if reads_full_row and atoms == [*body]
        else set()
    )


def _is_copy(rule: ir.Rule, source: str) -> bool:
    """Return whether a rule copies all rows of a collection."""
    return are_distinct_variables(rule.args) and rule.body == (
        ir.Atom(source, head_as_atom(rule).args),
    )
