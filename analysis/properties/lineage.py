"""Lineage: where rows and their columns come from: timers, clocks, decided logs or messages.

Several inference rules need more than the graph of collections. `t13_clock` asks whether a timer is
only a trigger. `t14_ordered` asks whether a rule applies a log slot by slot.
"""

import re
from collections.abc import Callable, Mapping, Set
from functools import cached_property

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import SOURCES, AnalysisGraph, BodyAtom, RuleNode
from bloomish.analysis.monotonicity_modes import CONST, SEQ, Mode
from bloomish.analysis.proofs.protocol_promises import ONE_SLOT
from bloomish.ir.walk import mentions, variables_of
from bloomish.lattices.builtin_lattice_types import is_chain

Columns = Mapping[int, frozenset[int]]
"""Maps each column of a collection to its origins: the columns of another collection that it always
copies."""


CLOCKS: dict[type, str] = {
    ir.Now: "now()",
    ir.Random: "random()",
    ir.TickNumber: "tick_number()",
}


TICKS = "ticks"
"""A cause for which a collection changes without any message or timer: one change leads to the
next, tick by tick.
"""
CLOCK = "clock"
"""The other such cause: a clock reading or a random number flows in."""


class Lineage:
    """Finds out where the rows of one system come from, and remembers it."""

    def __init__(self, system: AnalysisGraph) -> None:
        self.system = system
        self._pulses: dict[str, str] = {}
        self._clocks: dict[int, tuple[str, ...]] = {}
        self._traces: dict[tuple[str, str], Columns | None] = {}
        self._carriers: dict[tuple[int, str], BodyAtom | None] = {}

    # --------------------------------------------------------------- timers

    def clock_expressions(self, rule_node: RuleNode) -> tuple[str, ...]:
        """Return the clock expressions in a rule: `now()`, `random()`, `tick_number()`."""
        if rule_node.id not in self._clocks:
            rule = rule_node.rule
            parts = (rule,) if rule_node.body is rule.body else (*rule.args, *rule_node.body)
            self._clocks[rule_node.id] = tuple(
                name for kind, name in CLOCKS.items() if any(mentions(part, kind) for part in parts)
            )
        return self._clocks[rule_node.id]

    def source_timer(self, node: str) -> str:
        """Return the timer whose firings a collection copies, or "".

        The collection may join them with constants.
        """
        if node not in self._pulses:
            self._pulses[node] = ""
            self._pulses[node] = self._find_source_timer(node)
        return self._pulses[node]

    def is_trigger_only(self, body_atom: BodyAtom) -> bool:
        """Return whether an atom uses a timer only as a trigger, and ignores its firing number."""
        return bool(self.source_timer(body_atom.node)) and not self.reads_timer_count(body_atom)

    def _find_source_timer(self, node: str) -> str:
        system = self.system
        if system.nodes[node].kind == "periodic":
            return node
        if node in system.asynchronous_collections or system.nodes[node].persisted:
            return ""
        if system.nodes[node].kind != "scratch" or len(system.producers[node]) != 1:
            return ""
        (rule_node,) = system.producers[node]
        if (
            rule_node.op != "<="
            or rule_node.negatives
            or rule_node.aggregates
            or self.clock_expressions(rule_node)
        ):
            return ""
        if any(body_atom.atom.at is not None for body_atom in rule_node.positives):
            return ""
        timers = [self.source_timer(body_atom.node) for body_atom in rule_node.positives]
        pulses = [timer for timer in timers if timer]
        for body_atom, timer in zip(rule_node.positives, timers, strict=True):
            if timer:
                direct = system.nodes[body_atom.node].kind == "periodic"
                if direct and not all(isinstance(arg, ir.Wild) for arg in body_atom.atom.args):
                    return ""
            elif system.nodes[body_atom.node].kind not in ("const", "roster"):
                return ""
        return pulses[0] if len(pulses) == 1 else ""

    def reads_clock(self, rule_node: RuleNode) -> bool:
        """Return whether a rule reads a clock, chance, or the firing number of a timer."""
        return bool(self.clock_expressions(rule_node)) or any(
            map(self.reads_timer_count, rule_node.uses)
        )

    def reads_timer_count(self, body_atom: BodyAtom) -> bool:
        """Return whether an atom reads the firing number of a timer, or when it fires."""
        if body_atom.atom.at is not None:
            return bool(self.source_timer(body_atom.node))
        return self.system.nodes[body_atom.node].kind == "periodic" and not all(
            isinstance(argument, ir.Wild) for argument in body_atom.atom.args
        )

    def depends_on_tick_timing(self, rule_node: RuleNode) -> bool:
        """Return whether the result of a local rule depends on when its node ticks.

        It does if a clock reading or chance flows into the rule. It also does if two independent
        causes change the rule's inputs, because either cause may come first.  The causes may be two
        timers, or a timer and changes that follow each other tick by tick.
        """
        return self.is_clocked(rule_node) or len(self._causes_in(rule_node)) > 1

    def is_clocked(self, rule_node: RuleNode) -> bool:
        """Return whether a clock reading or chance flows into a rule, also through local state."""
        return self.reads_clock(rule_node) or CLOCK in self._causes_in(rule_node)

    def _causes_in(self, rule_node: RuleNode) -> frozenset[str]:
        return frozenset().union(
            *(self.change_causes[body_atom.node] for body_atom in rule_node.uses)
        )

    @cached_property
    def change_causes(self) -> Mapping[str, frozenset[str]]:
        """Return what makes each local collection change: timers, `TICKS` and `CLOCK`."""
        system = self.system
        found = {
            id: frozenset((id,)) if node.kind == "periodic" else frozenset[str]()
            for id, node in system.nodes.items()
        }
        queue = [
            rule_node
            for rule_node in system.units
            if rule_node.head not in system.asynchronous_collections
        ]
        while queue:
            rule_node = queue.pop()
            causes = found[rule_node.head].union(
                *(found[body_atom.node] for body_atom in rule_node.uses)
            )
            if self.reads_clock(rule_node):
                causes |= {CLOCK}
            if rule_node.temporal and not any(
                body_atom.node in self._timer_driven_collections
                for body_atom in rule_node.positives
            ):
                causes |= {TICKS}
            if causes != found[rule_node.head]:
                found[rule_node.head] = causes
                queue += (
                    reader
                    for reader in system.readers[rule_node.head]
                    if reader.head not in system.asynchronous_collections
                )
        return found

    @cached_property
    def _timer_driven_collections(self) -> frozenset[str]:
        """Return the timers, and the views that only have rows in ticks in which one fires."""
        timers = {id for id, node in self.system.nodes.items() if node.kind == "periodic"}
        return self._views_requiring_rows_of(
            timers, lambda rule_node: rule_node.op == "<=", lambda rule_node: False
        )

    def is_event_triggered(self, rule_node: RuleNode) -> bool:
        """Return whether a rule fires only in ticks in which it reads a one-tick row."""
        return any(
            body_atom.node in self._ephemeral_collections for body_atom in rule_node.positives
        )

    @cached_property
    def _ephemeral_collections(self) -> frozenset[str]:
        """Return the collections whose rows last one tick: arrivals, and views that need them."""
        nodes = self.system.nodes
        facts = self.system.facts
        given = {id for id, node in nodes.items() if node.kind in SOURCES}
        given |= {id for id in self.decided_logs if not nodes[id].persisted}
        return self._views_requiring_rows_of(
            given, lambda rule_node: rule_node.head not in facts, self.reads_one_slot
        )

    def _views_requiring_rows_of(
        self, given: Set[str], may: Callable[[RuleNode], bool], does: Callable[[RuleNode], bool]
    ) -> frozenset[str]:
        """Return `given`, and the views that have rows only when one of `given` has a row.

        `may` and `does` are tests on rules. Each rule of such a view must pass `may`. It must also
        read one of these collections, unless it passes `does`.
        """
        producers = self.system.producers
        views = {
            id
            for id, units in producers.items()
            if units and not self.system.nodes[id].persisted and all(map(may, units))
        }

        def needs_one(rule_node: RuleNode) -> bool:
            return any(
                body_atom.node in views or body_atom.node in given
                for body_atom in rule_node.positives
            ) or does(rule_node)

        while others := {id for id in views if not all(map(needs_one, producers[id]))}:
            views -= others
        return frozenset(views | given)

    # ----------------------------------------------------------------- logs

    @cached_property
    def decided_logs(self) -> frozenset[str]:
        """Collections that a guard declares to be a decided log."""
        declared = set()
        for role in self.system.roles.values():
            for guard in role.program.guards:
                for name in guard.ordered:
                    declared.add(self.system.collection_id(role.name, name))
        return frozenset(declared)

    @cached_property
    def slot_cursors(self) -> frozenset[str]:
        """Registers that advance by one slot per tick: `at(n + 1) <+- at(n) & log(n, ...)`."""
        registers = set()
        for id, node in self.system.nodes.items():
            units = [rule_node for rule_node in self.system.producers[id] if rule_node.op != "<-"]
            if (
                node.persisted
                and units
                and all(self._advances_cursor(rule_node) for rule_node in units)
            ):
                registers.add(id)
        return frozenset(registers)

    def _advances_cursor(self, rule_node: RuleNode) -> bool:
        if rule_node.op != "<+-" or rule_node.negatives or rule_node.aggregates:
            return False
        own = [body_atom for body_atom in rule_node.positives if body_atom.node == rule_node.head]
        others = [
            body_atom for body_atom in rule_node.positives if body_atom.node != rule_node.head
        ]
        if len(own) != 1 or not any(body_atom.node in self.decided_logs for body_atom in others):
            return False
        steps = [arg for arg in rule_node.rule.args if isinstance(arg, ir.Binary) and arg.op == "+"]
        slots = {arg.name for arg in own[0].atom.args if isinstance(arg, ir.Var)}
        return any(variables_of(step) & slots for step in steps) and self._reads_only_at_cursor(
            rule_node, own[0]
        )

    def _reads_only_at_cursor(self, rule_node: RuleNode, cursor: BodyAtom) -> bool:
        """Return whether the rule reads the log only at the slot of the cursor.

        The cursor's step must join this log on the same column. The log must keep its slots.
        Otherwise the cursor misses a slot that arrives early.
        """
        steps = [step for step in self.system.producers[cursor.node] if step.op != "<-"]
        logs = [
            body_atom for body_atom in rule_node.positives if body_atom.node in self.decided_logs
        ]
        return bool(logs) and all(
            self.system.nodes[log.node].persisted
            and all(
                _join_column_pairs(cursor, log) & _cursor_join_columns(step, log.node)
                for step in steps
            )
            for log in logs
        )

    def reads_one_slot(self, rule_node: RuleNode) -> bool:
        """Return whether the rule reads the log at a cursor, and so one slot per tick."""
        return any(
            body_atom.node in self.slot_cursors and self._reads_only_at_cursor(rule_node, body_atom)
            for body_atom in rule_node.positives
        )

    def delivers_one_slot_per_tick(self, node: str) -> bool:
        """Return whether a declared log passes on one slot per tick."""
        units = self.system.producers[node]
        return bool(units) and all(self._takes_a_slot(rule_node) for rule_node in units)

    def _takes_a_slot(self, rule_node: RuleNode) -> bool:
        for body_atom in rule_node.positives:
            if body_atom.node in self._counter_tables:
                slots = {arg for arg in body_atom.atom.args if isinstance(arg, ir.Var)}
                others = [other for other in rule_node.positives if other is not body_atom]
                if any(slots & set(other.atom.args) for other in others):
                    return True
        return False

    @cached_property
    def _counter_tables(self) -> frozenset[str]:
        """The tables in which some `<+-` rule adds to the stored value, as a counter does."""
        registers = set()
        for rule_node in self.system.units:
            if rule_node.op == "<+-" and self.system.nodes[rule_node.head].persisted:
                for body_atom in rule_node.positives:
                    if body_atom.node == rule_node.head and _increments_stored_value(
                        rule_node, body_atom
                    ):
                        registers.add(rule_node.head)
        return frozenset(registers)

    @cached_property
    def trusted_logs(self) -> frozenset[str]:
        """Logs of modules that promise to pass on one slot per tick.

        The promise is trusted, because such a module is model-checked on its own.
        """
        logs = set()
        for role in self.system.roles.values():
            for guard in role.program.guards:
                if guard.scope and ONE_SLOT in guard.by:
                    logs |= {self.system.collection_id(role.name, name) for name in guard.ordered}
        return frozenset(id for id in logs if not self.system.nodes[id].persisted)

    def log_mode(self, node: str, persisted: bool) -> Mode:
        """Return the mode of a declared log: `SEQ` only if it passes on one slot per tick."""
        if self.delivers_one_slot_per_tick(node) or node in self.trusted_logs:
            return SEQ
        return Mode.GROW if persisted else Mode.EVENT

    def why_log_determined(self, rule_node: RuleNode, modes: Mapping[str, Mode]) -> str:
        """Return why the result of a rule depends only on the log, or "" if it does not."""
        if self.clock_expressions(rule_node):
            return ""
        if rule_node.head in self.slot_cursors and self._advances_cursor(rule_node):
            rest = [
                body_atom
                for body_atom in rule_node.positives
                if body_atom.node not in self.decided_logs and body_atom.node != rule_node.head
            ]
            return "advances to the next slot" if self._all_const(rest, modes) else ""
        if self.reads_one_slot(rule_node):
            undecided_atoms = [
                body_atom for body_atom in rule_node.uses if body_atom.node not in self.decided_logs
            ]
            fine = all(modes[body_atom.node] in (CONST, SEQ) for body_atom in undecided_atoms)
            logs = {body_atom.node for body_atom in rule_node.negatives} & self.decided_logs
            return "reads one slot of the log per tick" if fine and not logs else ""
        used = [modes[body_atom.node] for body_atom in rule_node.uses]
        if set(used) <= {SEQ, CONST} and (SEQ in used or self.depends_on_a_log(rule_node, modes)):
            return "depends only on the log"
        return ""

    def depends_on_several_logs(self, rule_node: RuleNode) -> bool:
        """Return whether a rule depends on several logs, which replicas may apply unevenly."""
        mixed = [body_atom.node for body_atom in rule_node.uses]
        if rule_node.op in ("<+-", "<-") or self.system.nodes[rule_node.head].plain_value_columns:
            mixed.append(rule_node.head)  # the head's rows replace each other
        return len(frozenset().union(*map(self._logs_by_collection.__getitem__, mixed))) > 1

    @cached_property
    def _logs_by_collection(self) -> Mapping[str, frozenset[object]]:
        """Maps each collection to the cursors and modules through which log entries reach it.

        The modules `order_1` and `order_2` are shards of one log. No rule joins the rows of one
        shard with those of another.
        """
        system = self.system
        found = {id: frozenset[object]() for id in system.nodes}
        for name, role in system.roles.items():
            for guard in role.program.guards:
                for log_name in guard.ordered:
                    log = system.collection_id(name, log_name)
                    if not system.nodes[log].persisted:
                        found[log] = frozenset(((name, re.sub(r"_\d+$", "", guard.scope)),))
        for id in self.slot_cursors:
            logs = {
                body_atom.node for rule_node in system.producers[id] for body_atom in rule_node.uses
            } & self.decided_logs
            starts = (row for facts in system.facts.get(id, ()) for row in facts.rows)
            found[id] = frozenset(((frozenset(logs), tuple(starts)),))
        sources = {id for id, followed in found.items() if followed}
        queue = list(sources)
        while queue:
            node = queue.pop()
            for rule_node in system.readers[node]:
                if rule_node.head not in sources and not found[node] <= found[rule_node.head]:
                    found[rule_node.head] |= found[node]
                    queue.append(rule_node.head)
        return found

    def depends_on_a_log(self, rule_node: RuleNode, modes: Mapping[str, Mode]) -> bool:
        """Return whether a rule is part of a cycle that a log feeds.

        During the inference such a rule may still seem to read only constants.
        """
        system = self.system
        if not any(system.is_recursive_use(rule_node, body_atom) for body_atom in rule_node.uses):
            return False
        return any(
            modes[body_atom.node] is SEQ
            for member in system.strong_components[system.component[rule_node.head]]
            for producer in system.producers[member]
            for body_atom in producer.uses
        )

    @staticmethod
    def _all_const(uses: list[BodyAtom], modes: Mapping[str, Mode]) -> bool:
        return all(modes[body_atom.node] is CONST for body_atom in uses)

    # -------------------------------------------------------------- columns

    def copied_columns(self, node: str, target: str) -> Columns | None:
        """Return which columns of a collection are copied from which columns of another.

        None if some row of `node` may come from elsewhere. In a rule that reads a channel, or a
        table that it fills, `here` is the address column, because the row was delivered here.
        """
        memo = (node, target)
        if memo not in self._traces:
            self._traces[memo] = None  # rows must not be derived only from themselves
            self._traces[memo] = self._compute_copied_columns(node, target)
        return self._traces[memo]

    def _compute_copied_columns(self, node: str, target: str) -> Columns | None:
        if node == target:
            return {i: frozenset((i,)) for i in range(len(self.system.nodes[node].columns))}
        system = self.system
        units = [rule_node for rule_node in system.producers[node] if rule_node.op != "<-"]
        if not units or node in system.facts or node in system.external_collections:
            return None
        result: dict[int, frozenset[int]] | None = None
        for rule_node in units:
            columns = self._trace_rule(rule_node, target)
            if columns is None:
                return None
            if result is None:
                result = columns
            else:
                result = {i: result[i] & columns[i] for i in result}
        assert result is not None
        for i in self.merged_lattice_columns(node):
            result[i] &= frozenset(system.nodes[target].lattices)
        return result

    def merged_lattice_columns(self, node: str) -> frozenset[int]:
        """Return the lattice columns of a collection that may combine the values of several rows.

        A single `Max` column has the value of one row. Two `Max` columns may have their values from
        two different rows.
        """
        declared = self.system.nodes[node]
        alone = len(declared.lattices) == 1 and is_chain(
            declared.columns[declared.lattices[0]].type
        )
        return frozenset(() if alone else declared.lattices)

    def _trace_rule(self, rule_node: RuleNode, target: str) -> dict[int, frozenset[int]] | None:
        body_atom = self._atom_copying_most_columns(rule_node, target)
        return None if body_atom is None else self._carried_columns(rule_node, body_atom, target)

    def _atom_copying_most_columns(self, rule_node: RuleNode, target: str) -> BodyAtom | None:
        """Return the atom that copies the most columns of a `target` row into the head, or None.

        Two atoms may come from different rows, so their columns cannot be put together.
        """
        memo = (rule_node.id, target)
        if memo not in self._carriers:
            self._carriers[memo] = None
            self._carriers[memo] = max(
                (
                    body_atom
                    for body_atom in rule_node.positives
                    if self.copied_columns(body_atom.node, target) is not None
                ),
                key=lambda body_atom: sum(
                    map(bool, self._carried_columns(rule_node, body_atom, target).values())
                ),
                default=None,
            )
        return self._carriers[memo]

    def _carried_columns(
        self, rule_node: RuleNode, body_atom: BodyAtom, target: str
    ) -> dict[int, frozenset[int]]:
        """Return which columns of `target` an atom carries to each column of the head."""
        traced = self.copied_columns(body_atom.node, target) or {}
        carried: dict[int, frozenset[int]] = {}
        for i, argument in enumerate(rule_node.rule.args):
            columns = [
                traced.get(j, frozenset())
                for j in self._columns_holding_argument(body_atom, argument)
            ]
            if isinstance(argument, ir.Here):
                columns.append(self.address_columns(body_atom.node, target))
            carried[i] = frozenset[int]().union(*columns)
        return carried

    def address_columns(
        self, node: str, channel: str, seen: Set[str] = frozenset()
    ) -> frozenset[int]:
        """Return the columns of `channel` that say at which address a derived row is held.

        The row belongs to the collection `node`, and is derived from a message on `channel`.
        """
        if self.system.nodes[node].kind == "channel":
            traced = self.copied_columns(node, channel)
            return traced[0] if traced else frozenset()
        found: frozenset[int] | None = None
        for rule_node in self.system.producers[node]:
            if rule_node.op == "<-" or node in seen:
                continue
            body_atom = self._atom_copying_most_columns(rule_node, channel)
            columns = (
                self.address_columns(body_atom.node, channel, seen | {node})
                if body_atom
                else frozenset[int]()
            )
            found = columns if found is None else found & columns
        return found or frozenset()

    def _columns_holding_argument(self, body_atom: BodyAtom, argument: ir.HeadArg) -> list[int]:
        """Return the columns of an atom that hold the value of an argument of the head."""
        if isinstance(argument, (ir.Aggregate, ir.Wild)):
            return []
        return [j for j, other in enumerate(body_atom.atom.args) if other == argument]


def _join_column_pairs(cursor: BodyAtom, log: BodyAtom) -> set[tuple[int, int]]:
    """Return each pair of a cursor's column and a log's column that share a variable."""
    return {
        (i, j)
        for i, slot in enumerate(cursor.atom.args)
        for j, argument in enumerate(log.atom.args)
        if isinstance(slot, ir.Var) and slot == argument
    }


def _cursor_join_columns(step: RuleNode, log: str) -> set[tuple[int, int]]:
    """Return the column pairs on which the rule `step`, which advances a cursor, joins `log`."""
    cursors = [body_atom for body_atom in step.positives if body_atom.node == step.head]
    entries = [body_atom for body_atom in step.positives if body_atom.node == log]
    return {
        pair
        for cursor in cursors
        for entry in entries
        for pair in _join_column_pairs(cursor, entry)
    }


def _increments_stored_value(rule_node: RuleNode, own: BodyAtom) -> bool:
    slots = {argument.name for argument in own.atom.args if isinstance(argument, ir.Var)}
    return any(
        isinstance(argument, ir.Binary) and argument.op == "+" and variables_of(argument) & slots
        for argument in rule_node.rule.args
    )
