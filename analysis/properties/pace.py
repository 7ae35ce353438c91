"""Pace: whether the effects of a command are complete before a replica applies the next one.

A log gives a replica one command per tick.  Its effects may take longer:

    opening(k) <+ cmd(_, k)
    open_(k) <+ opening(k)                          # two ticks after the command
    refused(k) <= cmd(_, k) & notin(open_(k))

A replica that applies the next command at once may refuse it.  Another one, which pauses in
between, does not.  So replicas with equal logs differ.

A rule is *in step* if it sees the same rows however many ticks lie between two commands.  To find
out, count for each collection after how many ticks a command shows in it: its *delays*.  A command
that shows at once in one table, and a tick later in another, is seen by halves.

If a rule is out of step, the log must wait until the state has settled.  A module that keeps a log
delivers nothing while its collection `busy` has a row.  Who derives `busy` answers for the rest.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from bloomish.analysis.graph import MONITORS, System, Unit
from bloomish.analysis.properties.contracts import within
from bloomish.analysis.properties.lineage import Lineage

Delays = frozenset[int]
"""After how many ticks a command shows in a collection; several, if it shows in several steps."""
NONE: Delays = frozenset()
STAGED = ("<+", "<-", "<+-")
SOURCES = ("channel", "input", "periodic")
BUSY = "busy"
"""The collection of a log's module that makes it wait."""


class Pace:
    """Finds the rules that are out of step with the logs of one system."""

    def __init__(self, system: System, lineage: Lineage) -> None:
        self.system, self.lineage = system, lineage
        self._seen: dict[str, tuple[Mapping[str, Delays], Mapping[str, Delays]]] = {}

    def is_late(self, unit: Unit) -> bool:
        """Return whether a rule may see a command by halves, because its log does not wait."""
        return unit.id in self.late

    def goes_on(self, role: str) -> list[Unit]:
        """Return the rules through which a command still changes a role in later ticks."""
        own = {log for log in self.lineage.logs if self.system.nodes[log].role == role}
        return [
            unit
            for unit in self.effects(role)
            if unit.op in STAGED
            and not (self.is_prompted(unit) and self.system.nodes[unit.head].persisted)
            and any(use.node in self._shown(log)[0] for log in own for use in unit.uses)
        ]

    @cached_property
    def late(self) -> frozenset[int]:
        """The rules that are out of step with a log that does not wait, by their ids."""
        held = (log for log in self.lineage.logs if self.system.nodes[log].role)
        logs = (log for log in held if not self._waits(log))
        return NONE.union(*(self._out_of_step(log) for log in logs))

    def _waits(self, log: str) -> bool:
        """Return whether a log waits until its user's state has settled."""
        node = self.system.nodes[log]
        scope, dot, _ = node.collection.name.rpartition(".")
        return any(
            rule.head == f"{scope}{dot}{BUSY}" for rule in self.system.program(node.role).rules
        )

    def _shown(self, log: str) -> tuple[Mapping[str, Delays], Mapping[str, Delays]]:
        """Return when a command adds rows to the collections of a role, and when it removes any."""
        if log not in self._seen:
            self._seen[log] = self._follow(log)
        return self._seen[log]

    def _follow(self, log: str) -> tuple[Mapping[str, Delays], Mapping[str, Delays]]:
        units = self.effects(self.system.nodes[log].role)
        added: dict[str, Delays] = {log: frozenset((0,))}
        removed: dict[str, Delays] = {}
        again = True
        while again:
            again = False
            for unit in units:
                delays = _Seen(self, log, unit, added, removed).shows(len(units) + 1)
                into = removed if unit.op == "<-" else added
                if unit.op != "<~" and not delays <= into.get(unit.head, NONE):
                    into[unit.head] = into.get(unit.head, NONE) | delays
                    again = True
        return added, removed

    def _out_of_step(self, log: str) -> frozenset[int]:
        """Return the rules that may see a command by halves."""
        system = self.system
        role = system.nodes[log].role
        added, removed = self._shown(log)
        # A slow write of one command may overtake, or meet, a fast write of the next.
        racing = {
            id
            for id, node in system.nodes.items()
            if node.role == role
            and node.persisted
            and (node.plain_values or any(u.op in ("<-", "<+-") for u in system.producers[id]))
            and len({max(1, tick) for tick in added.get(id, NONE) | removed.get(id, NONE)}) > 1
        }
        return frozenset(
            unit.id
            for unit in self.effects(role)
            if (unit.op == "<~" or system.nodes[unit.head].kind in ("table", "output"))
            and not system.is_live(unit.head)
            and (unit.head in racing or not _Seen(self, log, unit, added, removed).in_step)
        )

    def effects(self, role: str) -> list[Unit]:
        """Return the rules of a role through which a command may take effect.

        Handing a row to an embedded protocol is not an effect that a later command could see.  Of
        its own rules, those that fill views may show what its log delivers.
        """
        scopes = [guard.scope for guard in self.system.program(role).guards if guard.scope]
        nodes = self.system.nodes
        return [
            unit
            for unit in self.system.units
            if unit.role == role
            and nodes[unit.head].kind not in MONITORS
            and (
                (unit.op == "<=" and not nodes[unit.head].persisted)
                or not any(within(unit.rule.head, scope) for scope in scopes)
            )
            and not self._at_first(unit)
        ]

    def is_prompted(self, unit: Unit) -> bool:
        """Return whether a rule fires only in ticks in which something passes."""
        return any(use.node in self.passing for use in unit.positives)

    @cached_property
    def passing(self) -> frozenset[str]:
        """Collections whose rows last for one tick, because something that passes prompts them."""
        system = self.system
        given = {
            id
            for id, node in system.nodes.items()
            if node.kind in SOURCES or (id in self.lineage.logs and not node.persisted)
        }
        passing = given | {
            id
            for id, node in system.nodes.items()
            if system.producers[id] and not node.persisted and id not in system.facts
        }
        again = True
        while again:
            lasting = {
                id
                for id in passing - given
                for unit in system.producers[id]
                if not any(use.node in passing for use in unit.positives)
                and not self.lineage.one_slot(unit)
            }
            passing -= lasting
            again = bool(lasting)
        return frozenset(passing)

    def _at_first(self, unit: Unit) -> bool:
        """Return whether a rule fills a table once, at the start, from constants."""
        nodes = self.system.nodes
        return all(nodes[use.node].kind in ("const", "roster") for use in unit.positives) and all(
            nodes[use.node].persisted
            and not nodes[use.node].lattices
            and all(
                producer.op not in ("<-", "<+-") or self._replaces_all_rows(producer)
                for producer in self.system.producers[use.node]
            )
            for use in unit.negatives
        )

    def _replaces_all_rows(self, unit: Unit) -> bool:
        """Return whether the log triggers this deletion together with new rows for the table."""
        triggers = {use.node for use in unit.positives} & self.lineage.logs
        return any(
            producer.op == "<+" and not triggers.isdisjoint(use.node for use in producer.positives)
            for producer in self.system.producers[unit.head]
        )


class _Seen:
    """What one rule sees of the commands of a log."""

    def __init__(
        self,
        pace: Pace,
        log: str,
        unit: Unit,
        added: Mapping[str, Delays],
        removed: Mapping[str, Delays],
    ) -> None:
        passing = pace.passing
        self.unit = unit
        self.prompts = [added.get(u.node, NONE) for u in unit.positives if u.node in passing]
        if pace.lineage.one_slot(unit):
            self.prompts.append(added[log])
        absent = [added.get(u.node, NONE) for u in unit.negatives if u.node in passing]
        self.absent = [delays for delays in absent if delays]
        self.state = NONE
        for use in unit.uses:
            if use.node not in passing and use.node != log:
                self.state |= added.get(use.node, NONE)
                if not pace.system.is_own_row(unit, use):
                    self.state |= removed.get(use.node, NONE)

    def shows(self, most: int) -> Delays:
        """Return after how many ticks a command shows in what the rule derives, up to a bound."""
        if self.prompts:
            delays = NONE.union(*self.prompts)
        else:
            delays = self.state.union(*({tick + 1 for tick in ticks} for ticks in self.absent))
        later = 0 if self.unit.op == "<=" else 1
        return frozenset(min(tick + later, most) for tick in delays)

    @property
    def in_step(self) -> bool:
        """Return whether the next command, if it comes at once, changes nothing that is seen."""
        passing = [*self.prompts, *self.absent]
        if not self.prompts:
            return len(self.state) <= 1 and not self.absent
        if len(passing) > 1 and (len(set(passing)) > 1 or len(passing[0]) > 1):
            return False
        return all(tick <= seen <= tick + 1 for tick in passing[0] for seen in self.state)
