"""Which nodes an `Address` in a rule of a cluster can name.

The result may have too many candidates, but never too few.  So if no candidate reads a channel, no
row of the channel arrives.
"""

from collections import defaultdict
from collections.abc import Iterator

from bloomish import ir
from bloomish.ir.variable_binding import is_positive, possible_assignments

Candidate = str | ir.Const | None
"""Any node of the role with this name, a constant address, or None for any address at all."""
Candidates = frozenset[Candidate]
UNKNOWN: Candidates = frozenset([None])
ADDRESS = ir.Plain("Address")


class AddressFlow:
    """Follows `here`, rosters and constants through the `Address` columns of all roles."""

    def __init__(self, deployment: ir.Deployment) -> None:
        self._collections = {
            (role.name, collection.name): collection
            for role in deployment.roles
            for collection in role.program.collections
        }
        self._columns: defaultdict[tuple[str, str, int], set[Candidate]] = defaultdict(set)
        self.senders: defaultdict[str, set[str]] = defaultdict(set)
        """The roles that send on each channel, by the channel's name in messages."""
        self.readers: defaultdict[str, set[str]] = defaultdict(set)
        """The roles that have a rule which reads each channel."""
        for role in deployment.roles:
            self._add_role(role)
        writes = [
            (role.name, rule, place)
            for role in deployment.roles
            for rule in role.program.rules
            if rule.op != "<-"
            for place in self._address_places(role.name, rule.head)
        ]
        while sum(self._add_write(*write) for write in writes):
            pass

    def collection(self, role: str, name: str) -> ir.Collection:
        return self._collections[role, name]

    def candidates(self, role: str, rule: ir.Rule, value: ir.HeadArg) -> Candidates:
        """Return what an expression of a rule can name."""
        match value:
            case ir.Here():
                return frozenset([role])
            case ir.Const():
                return frozenset([value])
            case ir.When(_, then, otherwise):
                return self.candidates(role, rule, then) | self.candidates(role, rule, otherwise)
            case ir.Aggregate(_, ir.Var() as picked) if value.kind.picks:
                return self.candidates(role, rule, picked)
            case ir.Var():
                # Any one binding limits the variable.
                known = [found for found in self._bindings(role, rule, value) if None not in found]
                return frozenset[Candidate]().union(*known) if known else UNKNOWN
        return UNKNOWN

    def is_own_address(self, role: str, rule: ir.Rule, value: ir.HeadArg) -> bool:
        """Return whether a value is `here`, or the receiver of a message that the rule reads."""
        return value == ir.Here() or any(
            is_positive(atom)
            and self.collection(role, atom.collection).wire
            and atom.args[0] == value
            for atom in rule.body
        )

    def _bindings(self, role: str, rule: ir.Rule, variable: ir.Var) -> Iterator[Candidates]:
        for literal in rule.body:
            if is_positive(literal):
                for place, arg in enumerate(literal.args):
                    if arg == variable:
                        yield self._in_column(role, literal.collection, place)
            elif isinstance(literal, ir.Condition):
                for name, value in possible_assignments(literal.test):
                    if name == variable.name and isinstance(value, ir.Here | ir.Const):
                        yield self.candidates(role, rule, value)

    def _in_column(self, role: str, name: str, place: int) -> Candidates:
        collection = self.collection(role, name)
        if collection.kind == "roster":
            return frozenset([collection.role])
        if collection.kind == "channel" and place == 0:
            return frozenset([role])
        is_from_outside = collection.kind == "input" or (
            collection.kind == "channel" and not self.senders[collection.wire]
        )
        if is_from_outside or collection.columns[place].type != ADDRESS:
            return UNKNOWN
        return frozenset(self._stored(role, name, place))

    def _stored(self, role: str, name: str, place: int) -> set[Candidate]:
        wire = self.collection(role, name).wire
        return self._columns[("", wire, place) if wire else (role, name, place)]

    def _address_places(self, role: str, name: str) -> list[int]:
        columns = self.collection(role, name).columns
        return [place for place, column in enumerate(columns) if column.type == ADDRESS]

    def _add_role(self, role: ir.Role) -> None:
        for rule in role.program.rules:
            if wire := self.collection(role.name, rule.head).wire:
                self.senders[wire].add(role.name)
            for atom in (literal for literal in rule.body if isinstance(literal, ir.Atom)):
                if wire := self.collection(role.name, atom.collection).wire:
                    self.readers[wire].add(role.name)
        for facts in role.program.facts:
            for place in self._address_places(role.name, facts.collection):
                stored = self._stored(role.name, facts.collection, place)
                stored.update(ir.Const(row[place]) for row in facts.rows)

    def _add_write(self, role: str, rule: ir.Rule, place: int) -> bool:
        """Add what a rule puts into a column of its head, and return whether any of it is new."""
        stored = self._stored(role, rule.head, place)
        new = self.candidates(role, rule, rule.args[place]) - stored
        stored |= new
        return bool(new)
