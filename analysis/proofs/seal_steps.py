"""The proof steps about the rows that a program passes to a shipped seal.

A seal promises its result for the rows that it has accepted, and for the nodes that it waits for.
That result is the same in all runs only if it refuses no row, and waits for every sender.
"""

from collections.abc import Iterator, Mapping
from functools import cached_property

from bloomish import ir
from bloomish.analysis.proofs.column_casts import is_injective_cast
from bloomish.analysis.proofs.kernel import Fact, Premises, proves, require
from bloomish.analysis.proofs.normal_form import NormalRole, Place
from bloomish.analysis.proofs.pattern_rewrites import are_distinct_variables, head_as_atom
from bloomish.analysis.proofs.protocol_promises import (
    AWAITED,
    ENDS,
    GIVEN,
    ITEM,
    PEERS,
    TOLD,
    Promise,
    embedded_name,
    is_shipped_seal,
)
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, mentions

OVERTAKEN = "the end of a part may overtake its rows, which the seal then refuses"
UNKNOWN_SENDERS = "the seal must wait for a fixed list of all nodes that send to it"
RACES = (OVERTAKEN, UNKNOWN_SENDERS)
"""The reasons for a failed proof that point to a known race, and not only to a missing proof."""
UNPROMISED = 'a row may come after its end, unless an input says otherwise by `assume("ends", ...)`'

RowPattern = Mapping[int, str]
"""A pattern of rows: maps the index of a column to a text that names its required value.  That
value is a constant, or a column of the part that ends."""
Path = tuple[tuple[Place, RowPattern], ...]


@proves(Fact.IN_TIME)
def handed(entry: Place) -> Premises:
    """Conclude that a seal refuses no row of an entry, and waits for all nodes that send to it.

    Premises: a part ends only when each source of its rows has ended, by `assume("ends", ...)` or
    by another seal.  No rule delays a row.  The nodes to wait for are constants, and list all
    senders.
    Reason: all rows of the part are then derived by the tick in which it ends.
    """
    guard, name = _seal_of(entry)
    if name in GIVEN:
        ends = entry.role.places[embedded_name(guard, ENDS)]
        require(not entry.rules or not (ends.facts or ends.timed), OVERTAKEN)
        if entry.rules:
            for rule in ends.rules:
                yield from _PartitionEnd(guard, ends, rule).no_later_rows_promises(entry)
    elif name in AWAITED:
        senders = entry.role.places[embedded_name(guard, ITEM)].senders
        listed = (_lists_all_nodes(entry, sent.role) for sent in senders)
        require(entry.constant and all(listed), UNKNOWN_SENDERS)
    elif name == TOLD:
        require(not entry.passing, "the nodes to tell of an end must stay")


def _seal_of(entry: Place) -> tuple[ir.Guard, str]:
    """Return the seal that the collection `entry` belongs to, and its name inside that seal."""
    for _, _, guard in entry.role.seals:
        if is_shipped_seal(guard):
            for name in (*GIVEN, ENDS, *AWAITED, TOLD):
                if embedded_name(guard, name) == entry.name:
                    return guard, name
    raise AssertionError(f"{entry} is no entry of a seal")


def _lists_all_nodes(place: Place, role: NormalRole, depth: int = 3) -> bool:
    """Return whether the constant `place` lists all nodes of `role`."""
    if place.kind == "roster":
        return place.collection.role == role.name
    nodes = role.normal.nodes.get(role.name)
    if nodes and all((node,) in place.facts for node in nodes):
        return True
    copies = (
        rule
        for rule in place.rules
        if len(rule.body) == 1 and are_distinct_variables(rule.args) and depth
    )
    return any(
        atom.args == rule.args
        and _lists_all_nodes(place.role.places[atom.collection], role, depth - 1)
        for rule in copies
        for atom in filter(is_positive, rule.body)
    )


class _PartitionEnd:
    """The first tick in which a rule ends a part.

    After that tick, the sources that the rule waits for get no more rows.
    """

    def __init__(self, guard: ir.Guard, ends: Place, rule: ir.Rule) -> None:
        self.role = ends.role
        self.guard = guard
        self.ends = ends
        self.rule = rule
        self.promises: set[Promise] = set()
        self.why = UNPROMISED
        self.names = {arg: repr(arg) for arg in rule.args if isinstance(arg, ir.Var)}
        self.ended = self._required_row_patterns(rule, self.names, ())
        """Patterns of the rows that must have existed, in this tick or earlier, for `rule` to
        fire."""

    def no_later_rows_promises(self, entry: Place) -> Iterator[Promise]:
        """Yield the promises which show that `entry` gets no rows of the part after this tick."""
        part = self._atom_pattern(self.ends, self.rule, self.names, head_as_atom(self.rule))
        columns = [column.name for column in entry.collection.columns]
        fixed = {columns.index(self.ends.collection.columns[i].name): part[i] for i in part}
        if self._own_rows:  # termination detection counts all parts together
            is_constant_row = all(isinstance(arg, ir.Const) for arg in self.rule.args)
            require(
                is_constant_row and len(self.ends.rules) == 1, "a cycle of messages ends as a whole"
            )
            fixed = {}
        done = all(
            self._derives_no_later_rows(entry, rule, fixed, (), last=True) for rule in entry.rules
        )
        require(done, self.why)
        yield from self.promises

    @cached_property
    def _own_rows(self) -> list[Place]:
        """The collections with the seal's own rows, if it detects termination; otherwise none.

        Such rows may make a node send further rows.
        """
        cyclic = embedded_name(self.guard, PEERS) in self.role.places
        return [self.role.places[rows] for rows, _ in self.guard.sealed if cyclic]

    # ---------------------------------------------------------- what has ended

    def _required_row_patterns(
        self, rule: ir.Rule, names: Mapping[ir.Var, str], above: tuple[Place, ...]
    ) -> list[tuple[Place, RowPattern]]:
        """Return patterns of the rows that `rule` needs to fire, in this tick or earlier."""
        found: list[tuple[Place, RowPattern]] = []
        for atom in filter(is_positive, rule.body):
            place = self.role.places[atom.collection]
            found.append((place, fixed := self._atom_pattern(place, rule, names, atom)))
            adding = [other for other in place.rules if other.op != "<-"]
            if adding and not (place.arrives or place.facts or place.timed or place in above):
                each = [
                    self._required_row_patterns(
                        addition, self._head_bindings(place, addition, fixed), (*above, place)
                    )
                    for addition in adding
                ]
                found += (row for row in each[0] if all(row in other for other in each))
        return found

    def _atom_pattern(
        self, place: Place, rule: ir.Rule, names: Mapping[ir.Var, str], atom: ir.Atom
    ) -> RowPattern:
        """Return the pattern of `atom`: its plain columns with a constant or one of `names`."""
        types = self.role.checker.infer_variable_types(rule)
        fixed = {}
        for i in place.plain:
            arg = atom.args[i]
            if isinstance(arg, ir.Const):
                fixed[i] = repr(arg)
            elif isinstance(arg, ir.Var) and arg in names:
                fixed |= (
                    {i: names[arg]} if is_injective_cast(types[arg.name], place.types[i]) else {}
                )
        return fixed

    def _head_bindings(self, place: Place, rule: ir.Rule, fixed: RowPattern) -> dict[ir.Var, str]:
        """Map the variables in a rule's head to the values that the pattern `fixed` gives them."""
        types = self.role.checker.infer_variable_types(rule)
        return {
            arg: fixed[i]
            for i, arg in enumerate(rule.args)
            if i in fixed and isinstance(arg, ir.Var)
            if is_injective_cast(types[arg.name], place.types[i])
        }

    # ------------------------------------------------------- what stays as it is

    def _derives_no_later_rows(
        self, head: Place, rule: ir.Rule, fixed: RowPattern, above: Path, last: bool = False
    ) -> bool:
        """Return whether a rule derives no new rows that match `fixed` in later ticks.

        If `last` is set, the rule may stop deriving a row.  An example is a rule that sends a row
        until it gets an answer.
        """
        role = self.role
        names = self._head_bindings(head, rule, fixed)
        atoms = [(atom, role.places[atom.collection]) for atom in atoms_of(rule)]
        parts = [
            (atom, place, self._atom_pattern(place, rule, names, atom)) for atom, place in atoms
        ]
        if rule.op == "<=" and any(
            not atom.negated and self._is_empty_after_end(place, names_of_part)
            for atom, place, names_of_part in parts
        ):
            return True
        if rule.op != "<=" or is_volatile(rule):
            self.why = OVERTAKEN
            return False
        totals = mentions(rule, ir.Aggregate)
        for atom, place, columns in parts:
            if last and atom.negated and place.table and not (place.loses_rows or place.cells):
                if not totals:
                    continue
            if place.passing and (atom.negated or totals or place.cells):
                return False
            if not self._is_final(place, columns, above):
                return False
        return True

    def _is_empty_after_end(self, place: Place, fixed: RowPattern, depth: int = 6) -> bool:
        """Return whether a place is empty in later ticks, because its client has ended."""
        if place.kind == "input" and not place.given:
            return any(
                self._is_ended(place, fixed, assumption)
                for assumption in self.role.written.assumptions
            )
        if not place.sudden or place.arrives or not depth:
            return False

        def is_silent(rule: ir.Rule) -> bool:
            """Return whether a rule needs a row that no longer comes."""
            names = self._head_bindings(place, rule, fixed)
            read = (
                (atom, self.role.places[atom.collection]) for atom in filter(is_positive, rule.body)
            )
            return any(
                self._is_empty_after_end(
                    read_place, self._atom_pattern(read_place, rule, names, atom), depth - 1
                )
                for atom, read_place in read
            )

        return all(map(is_silent, place.rules))

    def _is_ended(self, place: Place, fixed: RowPattern, assumed: ir.Assume) -> bool:
        """Return whether the client has ended an input, in the way that `assumed` declares.

        Each name in the assumption's key refers to the input's column of that name.  If the input
        has no such column, any column may match.
        """
        columns = [column.name for column in place.collection.columns]
        if assumed.kind != "ends":
            return False
        for end, values in self.ended:
            if end.name == assumed.collection and end is not place:
                named = {end.collection.columns[i].name: values[i] for i in values}
                if all(
                    key in named
                    and (
                        fixed.get(columns.index(key)) == named[key]
                        if key in columns
                        else named[key] in fixed.values()
                    )
                    for key in assumed.key
                ):
                    self.promises.add(assumed)
                    return True
        return False

    def _is_final(self, place: Place, fixed: RowPattern, above: Path) -> bool:
        """Return whether a place gets no new rows that match `fixed` in later ticks."""
        if place.constant or place in self._own_rows or self._is_sealed(place, fixed):
            return True
        if place.kind == "input" and not place.given:  # an input promises one row for each key
            keys = ((end, [values.get(i) for i in place.key]) for end, values in self.ended)
            own = [fixed.get(i) for i in place.key]
            return None not in own and (place, own) in keys
        if place.arrives or place.opaque:
            self.why = self.why if place.given else OVERTAKEN
            return False
        # Recursion within a tick adds no rows once its sources have ended.
        if (place, fixed) in above:
            return True
        above = (*above, (place, fixed))
        return all(self._derives_no_later_rows(place, rule, fixed, above) for rule in place.rules)

    def _is_sealed(self, place: Place, fixed: RowPattern) -> bool:
        """Return whether another seal has completed the rows that match `fixed`."""
        columns = [column.name for column in place.collection.columns]
        for rows, complete, guard in self.role.seals:
            if place in (rows, complete) and not (rows.passing or complete.passing):
                own = [
                    fixed.get(columns.index(column.name)) for column in complete.collection.columns
                ]
                if None not in own and (complete, dict(enumerate(own))) in self.ended:
                    self.promises.add(guard)
                    return True
        return False
