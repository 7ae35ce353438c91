"""What the author means: the `assume` lines, also those that a plan infers or asks for."""

import re
from collections.abc import Iterable, Mapping, Set

from bloomish import ir
from bloomish.runtime.simulation.coordinated.judge.observations import ObservedMessage, wire_name

UnwrittenLines = Iterable[tuple[str, str]]
"""Each line that a plan follows although the author has not written it, after its role."""


class AuthorIntent:
    """The lines of each role.

    `forced` is the value of `--with`.  Such a plan infers no lines, so the judge must allow for
    each answer.
    """

    def __init__(
        self,
        programs: Mapping[str, ir.Program],
        unwritten: UnwrittenLines = (),
        forced: str = "",
        whole_wires: Set[str] = frozenset(),
    ) -> None:
        self.whole_wires = whole_wires
        """The channels of which the plan says that the rows of one message take one tick."""
        self.forced = forced
        self._programs = programs
        self._lines = {
            role: [(line.kind, set(line.collections)) for line in program.intents]
            for role, program in programs.items()
        }
        for role, line in unwritten:
            kind, *names = re.findall(r"[\w.]+", line.removeprefix("assume"))
            self._lines[role].append((kind, {self._resolve(role, name) for name in names}))
        self.transactions = {role: self._transactions_of(role) for role in programs}
        """For each role, the wire names of each of its transactions."""
        self.transactional_wires = {
            wire for groups in self.transactions.values() for group in groups for wire in group
        }
        self._dividing_places = {
            wire_name(channel): [*map([one.name for one in channel.columns].index, line.per)]
            for program in programs.values()
            for line in program.intents
            for channel in program.collections
            if line.per and channel.name in line.collections
        }
        self.lossy_wires = set[str]().union(
            *self._wires_in(programs, "lossy"), *self._wires_in(programs, "idempotent")
        )
        """The channels that may lose a row.  The judge cannot tell a retry from a first attempt."""
        self.bounded_wires = set[str]().union(*self._wires_in(programs, "bounded"))
        self.forgetful_wires = set[str]().union(*self._wires_in(programs, "forgets"))
        self.unordered = self._wires_in(programs, "unordered")
        """The wire names of each `unordered` line."""

    def _resolve(self, role: str, name: str) -> str:
        """Return the collection that a line calls `owners`, `inner.put` or `Wire.debit`."""
        collections = self._programs[role].collections
        names = {wire_name(known): known.name for known in collections}
        return name if name in names.values() else names.get(name, name.partition(".")[2])

    def _wires_in(self, roles: Iterable[str], kind: str) -> list[set[str]]:
        """Return the wire names in each line of a kind."""
        return [
            {wire_name(known) for known in self._programs[role].collections if known.name in names}
            for role in roles
            for own, names in self._lines[role]
            if own == kind
        ]

    def dividing_values(self, part: ObservedMessage) -> tuple[object, ...]:
        """Return the values of a part in the columns that its line names with `per`."""
        row = (part.receiver, *part.values)
        return tuple(row[place] for place in self._dividing_places.get(part.wire, ()))

    def tables(self, role: str, kind: str) -> set[str]:
        """Return the collections in the lines of a kind, such as "copies" or "decides"."""
        return {name for own, names in self._lines[role] if own == kind for name in names}

    def is_stated(self, role: str, table: str) -> bool:
        """Return whether the author has said that a table has copies, or that it varies."""
        lines = (line for line in self._programs[role].intents if line.kind in ("copies", "varies"))
        return any(table in line.collections for line in lines)

    def may_have_log(self, role: str) -> bool:
        """Return whether the nodes of a role may be replicas of a log."""
        return self.forced == "paxos" or bool(self.tables(role, "copies"))

    def may_vote(self, role: str) -> bool:
        """Return whether a role takes part in transactions.  Its other rows may then, too."""
        program = self._programs[role]
        atoms = (part for rule in program.rules for part in rule.body if isinstance(part, ir.Atom))
        read = {atom.collection for atom in atoms}
        wires = {wire_name(source) for source in program.collections if source.name in read}
        return self.forced == "2pc" or not wires.isdisjoint(self.transactional_wires)

    def transactions_with(self, wires: Set[str]) -> list[set[str]]:
        """Return the wire names of each `together` line that names one of these wires."""
        return [line for line in self._wires_in(self._programs, "together") if line & wires]

    def is_separated(self, group: Set[str]) -> bool:
        """Return whether an `apart` line rules out a transaction of these wires.

        Such a line separates the wires that it names from each other, or its only one from all.
        """
        return any(
            len(line & group) > 1 or line >= group or (len(line) == 1 and line <= group)
            for line in self._wires_in(self._programs, "apart")
            if line & group
        )

    def _transactions_of(self, role: str) -> list[set[str]]:
        """Return the `together` lines of a role.  Lines that share a channel become one."""
        groups: list[set[str]] = []
        for group in self._wires_in([role], "together"):
            touching = [other for other in groups if other & group]
            groups = [other for other in groups if not other & group]
            groups.append(group.union(*touching))
        return groups
