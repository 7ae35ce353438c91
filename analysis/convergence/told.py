"""What every node of a role is certain to hear of.

A user removes what his replica shows. Which rows these are depends on what had arrived by then, so
schedules end differently. If the removed rows are then told to all replicas, the replicas agree.

Rows are told in two ways. A *told table* is sent whole to all nodes of its role, and merged there.
A *told channel* delivers each row to all nodes of a role, and no row is lost on the way.

Source: Shapiro et al., "Conflict-Free Replicated Data Types" (SSS 2011), on state-based and
operation-based types.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.convergence.rest import CLOCKS, Rest, mentioned
from bloomish.analysis.graph import Unit, Use
from bloomish.analysis.modes import Mode
from bloomish.analysis.monotonicity.polarity import Kept
from bloomish.analysis.properties.dependencies import Level
from bloomish.analysis.properties.unfolding import Terms, Unfolding
from bloomish.analysis.rules.case import Case, Known
from bloomish.analysis.rules.refinements import r5_retry
from bloomish.ir.walk import mentions, variables_of

INSERTS = ("<=", "<+")


@dataclass(frozen=True, slots=True)
class Told:
    """The collections whose rows reach every node of the role that reads them."""

    tables: frozenset[str] = frozenset()
    channels: frozenset[str] = frozenset()
    broadcasts: frozenset[str] = frozenset()
    """Channels whose rows go to all nodes alike. Told are those on which no row can get lost."""

    @property
    def all(self) -> frozenset[str]:
        return self.tables | self.channels


def find_told(known: Known, modes: Mapping[str, Mode], replicas: Mapping[str, int]) -> Told:
    """Return the told tables and channels of the roles that several nodes run."""
    search = _Search(known, modes, replicas)
    channels = frozenset(id for id in search.channels if search.is_told_channel(id))
    tables = frozenset(
        id
        for id, node in known.system.nodes.items()
        if node.kind == "table" and search.is_told_table(id)
    )
    broadcasts = frozenset(id for id in search.channels if search.is_broadcast(id))
    return Told(tables, channels, broadcasts)


class _Search:
    def __init__(
        self, known: Known, modes: Mapping[str, Mode], replicas: Mapping[str, int]
    ) -> None:
        self.known, self.system, self.modes = known, known.system, modes
        self.replicas = replicas
        self.unfolding = Unfolding(known.system)
        self.rest = Rest(known.system)
        system = known.system
        self.channels = [
            id for id, node in system.nodes.items() if node.kind == "channel" and system.readers[id]
        ]
        self.sends = {id: system.producers[id] for id in self.channels}
        self._unfolded: dict[str, list[Unit]] = {}
        self._staying: dict[str, bool] = {}

    # ---------------------------------------------------------------- roles

    def is_roster(self, node: str, role: str) -> bool:
        """Return whether a collection lists the nodes of a role that several nodes run.

        A program that belongs to no cluster is replicated if it has a roster.
        """
        roster = self.system.nodes[node]
        if roster.kind != "roster":
            return False
        if not self.system.closed:
            return True
        return roster.collection.role == role and self.replicas.get(role, 1) > 1

    def survives(self, node: str) -> bool:
        """Return whether a table outlives a crash, or its role keeps nothing that does."""
        declared = self.system.nodes[node]
        return declared.collection.durable or not any(
            other.kind == "table" and other.collection.durable and other.role == declared.role
            for other in self.system.nodes.values()
        )

    # ------------------------------------------------------------- channels

    def is_told_channel(self, channel: str) -> bool:
        """Return whether each row on a channel is certain to reach all nodes of its readers."""
        return self.is_broadcast(channel) and all(map(self._arrives, self._sent(channel)))

    def is_broadcast(self, channel: str) -> bool:
        """Return whether all rows on a channel are sent to all nodes of its readers alike."""
        roles = {unit.role for unit in self.system.readers[channel]}
        sent = self._sent(channel)
        return len(roles) == 1 and bool(sent) and all(self._goes_to_all(u, *roles) for u in sent)

    def _sent(self, channel: str) -> list[Unit]:
        """Return the rules that send on a channel, without views."""
        if channel not in self._unfolded:
            self._unfolded[channel] = [
                one for unit in self.sends[channel] for one in self.unfolding.alternatives(unit)
            ]
        return self._unfolded[channel]

    def _goes_to_all(self, unit: Unit, role: str) -> bool:
        """Return whether a rule sends the same rows to all nodes of a role."""
        to = unit.rule.args[0]
        if not isinstance(to, ir.Var) or mentioned(unit, ir.Random):
            return False
        rosters = [
            use.index
            for use in unit.positives
            if use.atom.args == (to,) and self.is_roster(use.node, role)
        ]
        others = [
            part
            for index, part in enumerate(unit.body)
            if index not in rosters and index not in self._retries(unit)
        ]
        return bool(rosters) and not any(
            to.name in variables_of(part) for part in (*unit.rule.args[1:], *others)
        )

    def _arrives(self, unit: Unit) -> bool:
        """Return whether no row that a rule sends can get lost."""
        if self.rest.is_endless(unit):
            return False
        if self.system.nodes[unit.head].collection.durable:
            return True
        retries = self._retries(unit)
        if retries and not all(map(self.survives, self._memories(unit.head))):
            return False  # nobody repeats what a receiver forgets
        return self._stands(unit, retries)

    def _memories(self, channel: str) -> Iterator[str]:
        """Yield the tables in which the readers of a channel store its rows."""
        queue = [channel]
        for node in queue:
            for unit in self.system.readers[node]:
                if self.system.nodes[unit.head].persisted:
                    yield unit.head
                elif self.system.nodes[unit.head].kind == "scratch" and unit.head not in queue:
                    queue.append(unit.head)

    def _retries(self, unit: Unit) -> frozenset[int]:
        """Return the places of `notin(acked(...))`, which only ends the repetition of a row."""
        case = Case(self.known, unit, self.modes)
        r5_retry(case)
        return frozenset(
            use.index for use in unit.negatives if ("negation", use.index) in case.excuses
        )

    def _stands(self, unit: Unit, retries: frozenset[int]) -> bool:
        """Return whether a rule sends a row again and again, once it has sent it."""
        if unit.aggregates or any(
            use.index not in retries and not self._is_fixed(use.node) for use in unit.negatives
        ):
            return False
        typing = self.known.typing(unit, self.modes)
        if typing is not None and (
            typing.reveals
            or typing.opaque
            or any(cell.kept is Kept.PLAIN for cell in typing.cells())
        ):
            return False  # a value that rises replaces the one that somebody missed
        return all(self.stays(use.node) or self.is_timer(use) for use in unit.positives)

    def is_timer(self, use: Use) -> bool:
        """Return whether an atom only says that a timer fires."""
        return bool(self.known.lineage.pulse(use.node)) and all(
            isinstance(argument, ir.Wild) for argument in use.atom.args
        )

    def _is_fixed(self, node: str) -> bool:
        return self.system.nodes[node].kind in ("const", "roster")

    def stays(self, node: str) -> bool:
        """Return whether a row of a collection is never removed, not even by a crash."""
        if node not in self._staying:
            self._staying[node] = True  # a cycle keeps what its other rules keep
            self._staying[node] = self._stays(node)
        return self._staying[node]

    def _stays(self, node: str) -> bool:
        if self._is_fixed(node):
            return True
        units = self.system.producers[node]
        if self.system.nodes[node].persisted:
            return all(unit.op in INSERTS for unit in units) and self.survives(node)
        return (
            self.system.nodes[node].kind == "scratch"
            and bool(units)
            and all(
                unit.op == "<=" and not mentioned(unit, *CLOCKS) and self._stands(unit, frozenset())
                for unit in units
            )
        )

    # --------------------------------------------------------------- tables

    def is_told_table(self, table: str) -> bool:
        """Return whether a table is sent whole to all nodes of its role, and merged there."""
        system = self.system
        units = system.producers[table]
        if any(unit.op not in INSERTS for unit in units) or table in self.rest.endless:
            return False
        merging = {
            unit.id for unit in units if any(self._merges(one) for one in self._merged(unit, table))
        }
        if not merging:
            return False
        return self._is_one_value_per_key(table, [unit for unit in units if unit.id not in merging])

    def _merged(self, unit: Unit, table: str) -> Iterator[tuple[Unit, Unit, str]]:
        """Yield pairs of a sending and a storing rule that may copy a table to other nodes."""
        for storing in self.unfolding.alternatives(unit, {table}):
            arriving = [use for use in storing.positives if use.node in self.sends]
            if len(storing.positives) != 1 or len(arriving) != 1:
                continue
            for sending in self.sends[arriving[0].node]:
                if sending.role != unit.role:
                    continue
                for one in self.unfolding.alternatives(sending, {table}):
                    yield one, storing, table

    def _merges(self, pair: tuple[Unit, Unit, str]) -> bool:
        sending, storing, table = pair
        whole = [use for use in sending.positives if use.node == table]
        return (
            len(whole) == 1
            and self._restores(sending, whole[0], storing)
            and self._reaches_all(sending, whole[0])
        )

    def _restores(self, sending: Unit, whole: Use, storing: Unit) -> bool:
        """Return whether storing a sent row gives the row of the table that was sent."""
        columns = whole.atom.args
        names = [argument for argument in columns if isinstance(argument, ir.Var)]
        if len(set(names)) != len(names) or not all(
            isinstance(argument, (ir.Var, ir.Const)) for argument in columns
        ):
            return False
        args, body = self.unfolding.renamed(storing)
        arriving = next(part for part in body if isinstance(part, ir.Atom) and not part.negated)
        terms = Terms()
        for sent, got in zip(sending.rule.args[1:], arriving.args[1:], strict=True):
            if isinstance(sent, ir.Aggregate) or terms.unify(got, sent) is not True:
                return False
        stored = tuple(terms.of(arg) for arg in args if not isinstance(arg, ir.Aggregate))
        if stored != tuple(terms.of(argument) for argument in columns):
            return False
        if any(terms.of(name) != name for name in names):
            return False  # only some rows match
        return all(
            part is arriving or _asks_for(part, whole.atom.collection, args) for part in body
        ) and self._has_constants(whole)

    def _has_constants(self, whole: Use) -> bool:
        """Return whether all rows of a table have the constants that an atom asks for."""
        return all(
            unit.rule.args[i] == argument
            for unit in self.system.producers[whole.node]
            for i, argument in enumerate(whole.atom.args)
            if isinstance(argument, ir.Const)
        )

    def _reaches_all(self, unit: Unit, whole: Use) -> bool:
        """Return whether a rule sends each row of a table to every node, sooner or later."""
        to = unit.rule.args[0]
        if not isinstance(to, ir.Var) or unit.aggregates:
            return False
        own = {argument for argument in whole.atom.args if isinstance(argument, ir.Var)}
        retries = self._retries(unit)
        if to in own or (retries and not self.survives(whole.node)):
            return False
        timed = any(self.is_timer(use) for use in unit.positives)
        reached = False
        for index, part in enumerate(unit.body):
            if index == whole.index or index in retries:
                continue
            if isinstance(part, ir.Condition):
                if not (_is_not_here(part, to) or (timed and _is_lucky(part))):
                    return False
                continue
            use = next((use for use in unit.positives if use.index == index), None)
            if use is None:
                return False
            if to in use.atom.args:
                if not self._ranges_over_nodes(use, to, unit.role):
                    return False
                reached = True
            elif not self._always_has_a_row(use, own):
                return False
        return reached

    def _ranges_over_nodes(self, use: Use, to: ir.Var, role: str) -> bool:
        """Return whether an atom gives `to` every node of a role again and again."""
        if self.is_roster(use.node, role):
            return True
        column = use.atom.args.index(to)
        if any(isinstance(arg, ir.Const) or arg == to for arg in _without(use.atom.args, column)):
            return False
        if self.system.nodes[use.node].kind == "channel":
            return self._asked_by_all(use.node, column, role)
        return self._picked_by_chance(use.node, column, role)

    def _asked_by_all(self, channel: str, column: int, role: str) -> bool:
        """Return whether every node keeps sending its own address to every other node."""
        return any(
            sending.role == role
            and sending.rule.args[column] == ir.Here()
            and isinstance(sending.rule.args[0], ir.Var)
            and any(
                self._ranges_over_nodes(use, sending.rule.args[0], role)
                for use in sending.positives
                if sending.rule.args[0] in use.atom.args
                and self.system.nodes[use.node].kind != "channel"
            )
            and all(
                sending.rule.args[0] in use.atom.args or self._always_has_a_row(use, set())
                for use in sending.positives
            )
            and not sending.negatives
            and all(_is_not_here(c, sending.rule.args[0]) for c in sending.conditions)
            for unit in self.sends[channel]
            for sending in self.unfolding.alternatives(unit)
        )

    def _picked_by_chance(self, node: str, column: int, role: str) -> bool:
        """Return whether a view picks a node of the role by `random()` whenever a timer fires."""
        units = self.system.producers[node]
        if self.system.nodes[node].persisted or len(units) != 1 or node in self.system.facts:
            return False
        (unit,) = units
        picked = unit.rule.args[column]
        if unit.op != "<=" or unit.negatives or not isinstance(picked, ir.Aggregate):
            return False
        if picked.name not in ("argmin", "argmax") or not mentions(picked, ir.Random):
            return False
        to = picked.value
        return (
            isinstance(to, ir.Var)
            and picked.by == ir.Random()
            and any(self.is_timer(use) for use in unit.positives)
            and all(
                (use.atom.args == (to,) and self.is_roster(use.node, role)) or self.is_timer(use)
                for use in unit.positives
            )
            and all(_is_not_here(condition, to) for condition in unit.conditions)
            and not any(isinstance(part, ir.Each) for part in unit.body)
        )

    def _always_has_a_row(self, use: Use, own: set[ir.Var]) -> bool:
        """Return whether an atom restricts nothing: a timer, or constants that are never empty."""
        if self.is_timer(use):
            return True
        if own & set(use.atom.args) or not all(
            isinstance(argument, (ir.Var, ir.Wild)) for argument in use.atom.args
        ):
            return False
        return self.system.nodes[use.node].kind == "roster" or (
            self.system.nodes[use.node].kind == "const" and use.node in self.system.facts
        )

    def _is_one_value_per_key(self, table: str, units: list[Unit]) -> bool:
        """Return whether a key of the table has the same row on all nodes.

        Either the key determines the row, or it names the node that makes the row.
        """
        node = self.system.nodes[table]
        if not node.plain_values:
            return True
        if table in self.system.facts:
            return False
        keys = frozenset(node.keys)
        if any(all(unit.rule.args[i] == ir.Here() for unit in units) for i in node.keys):
            return True
        return len(units) == 1 and frozenset(node.plain_values) <= (
            self.known.dependencies.head_determined(units[0], keys, Level.RUN)
        )


def _without(args: tuple[ir.Expr, ...], place: int) -> tuple[ir.Expr, ...]:
    return (*args[:place], *args[place + 1 :])


def _asks_for(part: ir.Literal, table: str, args: tuple[ir.HeadArg, ...]) -> bool:
    """Return whether a literal only keeps out rows that the table has already."""
    return (
        isinstance(part, ir.Atom) and part.negated and (part.collection, part.args) == (table, args)
    )


def _is_not_here(part: ir.Condition, to: ir.HeadArg) -> bool:
    """Return whether a condition only leaves out the node itself: `to != here`."""
    test = part.test
    return (
        isinstance(test, ir.Binary)
        and test.op == "!="
        and {test.left, test.right} == {to, ir.Here()}
    )


def _is_lucky(part: ir.Condition) -> bool:
    """Return whether a condition such as `random() < 0.3` holds again and again."""
    test = part.test
    return (
        isinstance(test, ir.Binary)
        and test.op in ("<", "<=")
        and test.left == ir.Random()
        and isinstance(test.right, ir.Const)
        and isinstance(test.right.value, float)
        and test.right.value > 0
    )
