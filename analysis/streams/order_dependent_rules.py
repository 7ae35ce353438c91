"""Finds the rules of a role that depend on the order of a stream's rows, and what they need.

    prices(item, cents) <+- priced(_, item, cents, time)
    charged(id, cents) <= ordered(_, id, item, time) & prices(item, cents)

Their results are the same in all runs if one queue delivers all their rows, one by one and in a
fixed order.  For that, nothing else may change what they read: no clock, no timer of the node, no
input without a time, and no rule that works between two deliveries.
"""

from collections.abc import Iterator, Set

from bloomish import ir
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.wait_insertion import has_lattice_column
from bloomish.analysis.streams.window_analysis import CannotWait, TimeOrderQueue
from bloomish.checks.ephemeral_collections import SOURCES, is_volatile
from bloomish.ir.walk import atoms_of, mentions


def order_dependent_rules(flow: StreamGraph, stream: Set[CollectionName]) -> list[RuleNode]:
    """Return the rules that overwrite, delete or look up rows when a row of the stream arrives."""

    def depends_on_order(rule_node: RuleNode) -> bool:
        pairs = zip(atoms_of(rule_node.rule), flow.body_collections(rule_node), strict=True)
        changing = [
            (name, flow.is_event(rule_node.role, atom))
            for atom, name in pairs
            if name in flow.changing_collections
        ]
        is_prompted = any(is_event and name in stream for name, is_event in changing)
        looks_up = not all(is_event for _, is_event in changing)
        replaces = rule_node.rule.op in ("<-", "<+-") or bool(
            flow.declared[flow.head_collection(rule_node)].upsert
        )
        return is_prompted and (looks_up or replaces)

    return [*filter(depends_on_order, flow.rules)]


def find_time_order_queue(
    flow: StreamGraph, stream: Set[CollectionName], role: str
) -> TimeOrderQueue:
    """Return the queue of a role, without its times.  Raise CannotWait if no queue would do."""
    return _QueueRegion(flow, stream, role).build_queue()


class _QueueRegion:
    """Collects the rules behind a queue, and all that they read."""

    def __init__(self, flow: StreamGraph, stream: Set[CollectionName], role: str) -> None:
        self._flow = flow
        self._stream = stream
        self._role = role
        self._rules = [
            rule_node for rule_node in order_dependent_rules(flow, stream) if rule_node.role == role
        ]
        self._names: dict[CollectionName, None] = {}

    def build_queue(self) -> TimeOrderQueue:
        flow = self._flow
        for rule_node in self._rules:
            self._check_tick_independence(rule_node)
            written = (
                [flow.head_collection(rule_node)]
                if self._depends_on_write_order(flow.head_collection(rule_node))
                else []
            )
            for name in (*flow.body_collections(rule_node), *written):
                if name in flow.changing_collections and name not in self._names:
                    self._names[name] = None
                    self._rules += [
                        other for other in self._rules_tied_to(name) if other not in self._rules
                    ]
            if flow.collection_kind(
                flow.head_collection(rule_node)
            ) == "scratch" and flow.reads_event(rule_node):
                self._rules += [
                    reader
                    for reader in flow.readers[flow.head_collection(rule_node)]
                    if reader not in self._rules
                ]
        entries = [name for name in self._names if flow.collection_kind(name) in SOURCES]
        timers = [name for name in entries if self._is_self_send_channel(name)]
        entries.sort(key=lambda name: (name not in timers, self._reads_a_table(name), name.name))
        rules = (
            rule_node
            for rule_node in self._rules
            if flow.reads_event(rule_node)
            or flow.collection_kind(flow.head_collection(rule_node)) != "scratch"
        )
        return TimeOrderQueue(self._role, tuple(entries), frozenset(timers), frozenset(rules))

    def _rules_tied_to(self, name: CollectionName) -> Iterator[RuleNode]:
        """Yield the rules that come behind the queue together with a collection."""
        flow = self._flow
        if flow.collection_kind(name) in SOURCES:
            if name not in self._stream or has_lattice_column(flow.declared[name].columns):
                raise CannotWait(f"{name.name} has no time with a watermark")
            yield from (reader for reader in flow.readers[name] if reader.role == self._role)
            yield from flow.makers[name] if self._is_self_send_channel(name) else ()
        elif flow.collection_kind(name) == "output":
            raise CannotWait(f"a rule reads the output {name.name}; derive both from one scratch")
        else:
            yield from flow.makers[name]
        if self._depends_on_write_order(
            name
        ):  # what is stored or sent of each state is the same, too
            views = flow.downstream_collections(
                [name],
                lambda rule_node: (
                    flow.collection_kind(flow.head_collection(rule_node)) == "scratch"
                ),
            )
            readers = (reader for view in sorted(views) for reader in flow.readers[view])
            for reader in readers:
                if flow.reads_event(reader):
                    continue
                if flow.collection_kind(flow.head_collection(reader)) in (
                    "table",
                    "channel",
                ) and self._is_pure_join(reader):
                    yield reader

    def _depends_on_write_order(self, name: CollectionName) -> bool:
        """Return whether the order of the writes to a table decides which rows it has."""
        flow = self._flow
        columns = flow.declared[name].columns
        has_key = any(column.key for column in columns) and not has_lattice_column(columns)
        loses = any(maker.rule.op in ("<-", "<+-") for maker in flow.makers[name])
        return flow.collection_kind(name) == "table" and (loses or has_key)

    def _is_self_send_channel(self, name: CollectionName) -> bool:
        """Return whether a channel only carries rows that a node sends to itself, for each row."""
        flow = self._flow
        rules = (*flow.makers[name], *flow.readers[name])
        sends = [
            maker.rule.args[0] == ir.Here() and flow.reads_event(maker)
            for maker in flow.makers[name]
        ]
        is_local = all(rule_node.role == self._role for rule_node in rules)
        return not name.role and is_local and bool(sends) and all(sends)

    def _reads_a_table(self, entry: CollectionName) -> bool:
        """Return whether the rules for an entry read a table."""
        flow = self._flow
        events = flow.downstream_collections(
            [entry],
            lambda rule_node: flow.collection_kind(flow.head_collection(rule_node)) == "scratch",
        )
        rules = (
            reader for name in events for reader in flow.readers[name] if reader.role == self._role
        )
        pairs = (
            (atom, name)
            for rule_node in rules
            for atom, name in zip(
                atoms_of(rule_node.rule), flow.body_collections(rule_node), strict=True
            )
            if name
            != flow.head_collection(rule_node)  # a rule may look at the row that it replaces
        )
        return any(
            name in flow.changing_collections and not flow.is_event(self._role, atom)
            for atom, name in pairs
        )

    def _is_pure_join(self, last: RuleNode) -> bool:
        """Return whether a rule and its views neither negate nor aggregate what changes."""
        flow = self._flow
        rules = [last]
        for rule_node in rules:
            for atom, name in zip(
                atoms_of(rule_node.rule), flow.body_collections(rule_node), strict=True
            ):
                if name in flow.changing_collections:
                    is_merged = has_lattice_column(flow.declared[name].columns)
                    if atom.negated or is_merged or mentions(rule_node.rule, ir.Aggregate):
                        return False
                    makers = flow.makers[name] if flow.collection_kind(name) == "scratch" else ()
                    rules += [maker for maker in makers if maker not in rules]
        return last.rule.op in ("<=", "<~")

    def _check_tick_independence(self, rule_node: RuleNode) -> None:
        """Raise CannotWait if the ticks between two deliveries could change what a rule does."""
        flow = self._flow
        rule = rule_node.rule
        head = self._flow.head_collection(rule_node)
        if is_volatile(rule):
            raise CannotWait(f"{rule.name} asks for the clock or for chance")
        if flow.collection_kind(head) not in ("table", "channel") and rule.op != "<=":
            raise CannotWait(f"{rule.name} delays its rows by a tick; write `<=`")
        if flow.reads_event(rule_node):
            return
        if any(flow.is_event(rule_node.role, atom) for atom in atoms_of(rule)):
            raise CannotWait(f"{rule.name} acts in each tick without a row")
        if (
            flow.collection_kind(head) == "scratch"
            or self._is_pure_join(rule_node)
            or self._sets_a_default(rule_node)
        ):
            return
        raise CannotWait(
            f"{rule.name} changes {rule.head} between two rows; let a row or a timer trigger it"
        )

    def _sets_a_default(self, rule_node: RuleNode) -> bool:
        """Return whether a rule only adds constant rows in the first tick, for missing keys."""
        flow = self._flow
        head = self._flow.head_collection(rule_node)
        pairs = zip(atoms_of(rule_node.rule), flow.body_collections(rule_node), strict=True)
        others = [
            name
            for atom, name in pairs
            if name in flow.changing_collections and not (atom.negated and name == head)
        ]
        is_deleted = any(maker.rule.op == "<-" for maker in flow.makers[head])
        return rule_node.rule.op == "<+" and not others and not is_deleted
