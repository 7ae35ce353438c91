"""Which messages of a deployment must take effect together.

A transfer sends a debit to one node and a credit to another.  The bank may refuse the debit, and
then the credit must not happen either.  So the two messages are a transaction.  The author says so
with `assume("together", ...)`, or denies it with `assume("apart", ...)`.  The plan asks for such a
line if one row

- sends different messages to several nodes, and one node may refuse its message or miss a write;
- sends different messages to several nodes, whose other messages depend on what these change;
- changes its own node and another one, and only one of the two changes may happen; or
- reads tables at several nodes, and a transaction changes these tables.

A reply is no part.  Neither is one row that goes to several copies, because a log makes them agree.
Until the author answers, the plan goes on with `together`.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence, Set
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import combinations, product
from typing import NamedTuple

import networkx as nx

from bloomish import ir
from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.editing.program_editing import row_label
from bloomish.analysis.coordination.facts.effect_conditions import one_always_happens
from bloomish.analysis.coordination.facts.log_placement import is_protocol_owned
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import (
    SEVERAL,
    are_mutually_exclusive,
)
from bloomish.analysis.coordination.facts.prepare_dry_run import DryRun
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.intent.fan_out import (
    FanOut,
    TriggeredSend,
    fan_outs,
    reaches_several_nodes,
)
from bloomish.analysis.coordination.intent.votes import Votes, effects_of_arrival
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, reachable_from
from bloomish.ir.walk import walk_expressions

RoleAndCollection = tuple[str, str]
"""A role, and the name that one of its collections has in the analyser's graph."""


@dataclass(frozen=True, slots=True)
class TransactionChannels:
    """The channels that carry transactions, and the roles where they take effect."""

    channels: frozenset[str] = frozenset()
    roles: frozenset[str] = frozenset()
    home: frozenset[RoleAndCollection] = frozenset()
    """The triggers that also have an effect at the node that receives them."""


@dataclass(frozen=True, slots=True)
class Transaction:
    """The messages that one row causes at the node of `cause`, and that take effect together."""

    cause: Visit
    parts: tuple[Visit, ...]
    at_home: bool
    """Whether the row's effect on that node is a part, too."""
    is_stated: bool
    """Whether the author has written the line.  Otherwise the plan asks for it."""

    @property
    def collections(self) -> list[str]:
        """The collections that a line about this group names."""
        return [*dict.fromkeys(visit.arrival for visit in self.visits)]

    @property
    def visits(self) -> tuple[Visit, ...]:
        """The arrivals on which a node votes."""
        return (self.cause, *self.parts) if self.at_home else self.parts


class MissingLine(NamedTuple):
    """Some visits of which no line says whether they are `together` or `apart`."""

    cause: Visit
    visits: tuple[Visit, ...]
    why: str

    @property
    def collections(self) -> list[str]:
        return [*dict.fromkeys(visit.arrival for visit in self.visits)]


_Doubt = tuple[Visit, Visit, str]
"""Two visits that may belong together, and why."""


class TransactionAnalysis:
    """The messages of a deployment that must take effect together."""

    def __init__(self, guarantees: ChannelGuarantees) -> None:
        self.channel_guarantees = guarantees
        self.system = guarantees.system

    @cached_property
    def _messages_by_cause(self) -> list[tuple[Visit, list[Visit]]]:
        """Each arrival with the messages that it causes, once for each table that sends them."""
        found: list[tuple[Visit, list[Visit]]] = []
        for cause in self.channel_guarantees.message_paths.visits if self.system.closed else ():
            sent = [
                effect
                for effect in cause.effects
                if not is_protocol_owned(self.system, effect.role, effect.arrival)
            ]
            sent = [visit for visit in sent if not self._is_passive_recorder(visit, sent)]
            for table in dict.fromkeys(visit.table for visit in sent):
                found.append((cause, [visit for visit in sent if visit.table == table]))
        return found

    @cached_property
    def missing_lines(self) -> list[MissingLine]:
        """The lines for which the plan asks.  Those about reads depend on the others."""
        stated = self.channel_guarantees.stated
        found: list[MissingLine] = []
        named = set[str]().union(*stated.together)
        for doubts in (self._doubts_about_writes, self._doubts_about_reads):
            parts = {*named}
            for cause, sent in self._messages_by_cause:
                rest = [
                    visit
                    for visit in sent
                    if not (visit.is_reply or visit.arrival in named | stated.lossy_channels)
                ]
                if line := self._missing_line(cause, doubts(cause, rest, parts), named):
                    found.append(line)
                    named.update(line.collections)
        return found

    @cached_property
    def together_lines(self) -> list[frozenset[str]]:
        """The collections of each stated line, and of each line for which the plan asks."""
        missing = (frozenset(line.collections) for line in self.missing_lines)
        return [*dict.fromkeys((*self.channel_guarantees.stated.together, *missing))]

    @cached_property
    def groups(self) -> list[Transaction]:
        """The transactions of each row."""
        found = []
        for (cause, sent), line in product(self._messages_by_cause, self.together_lines):
            parts = tuple(visit for visit in sent if visit.arrival in line)
            at_home = (
                cause.arrival in line
                and any(cause.writes())
                and not self._is_transaction_part(cause)
            )
            if parts and (at_home or _are_several(parts)):
                is_stated = line in self.channel_guarantees.stated.together
                found.append(Transaction(cause, parts, at_home, is_stated))
        return found

    @cached_property
    def votes(self) -> Votes:
        """What decides the vote on each arrival."""
        visits = (visit for group in self.groups for visit in group.visits)
        parts = dict.fromkeys((visit.role, visit.arrival) for visit in visits)
        return Votes(self.channel_guarantees, [*parts])

    @cached_property
    def transaction_channels(self) -> TransactionChannels:
        """All transactions."""
        groups = self.groups
        parts = [part for group in groups for part in group.parts]
        kept = self.channel_guarantees.stored_plan.parts
        nodes = self.system.nodes
        parts += (
            visit
            for visit in self.channel_guarantees.message_paths.visits
            if visit.sender and row_label(nodes[visit.arrival].collection) in kept
            if not any(group.at_home and group.cause is visit for group in groups)
        )
        home = frozenset(
            (group.cause.role, group.cause.arrival) for group in groups if group.at_home
        )
        roles = {part.role for part in parts} | {role for role, _ in home}
        return TransactionChannels(
            frozenset(part.arrival for part in parts), frozenset(roles), home
        )

    def _missing_line(
        self, cause: Visit, doubts: Iterable[_Doubt], named: Set[str]
    ) -> MissingLine | None:
        """Return one line for the doubts that no line answers.  It contradicts no `apart`."""
        apart = self.channel_guarantees.stated.apart
        visits: set[Visit] = set()
        reasons = []
        for first, second, why in doubts:
            pair = {first.arrival, second.arrival}
            names = pair | {visit.arrival for visit in visits}
            is_apart = any(pair <= line or line <= names or len(line & names) > 1 for line in apart)
            if not (pair & named or is_apart):
                visits |= {first, second}
                reasons.append(why)
        in_order = tuple(visit for visit in (cause, *cause.effects) if visit in visits)
        return MissingLine(cause, in_order, reasons[0]) if reasons else None

    def _doubts_about_writes(
        self, cause: Visit, sent: Sequence[Visit], parts: Set[str]
    ) -> Iterator[_Doubt]:
        for first, second in self._pairs_at_two_nodes(sent):
            if self.may_refuse(first) or (any(second.writes()) and self._may_miss_a_write(first)):
                yield first, second, f"{first.arrival} may have no effect at {first.role}"
            elif self._changes_state(first) and self._changes_state(second):
                yield first, second, "another message may see only one of their changes"
        is_timer = self.system.nodes[cause.arrival].kind == "periodic"
        if is_timer or cause.at.kind == "every" or not any(cause.writes()):
            return
        for visit in sent:
            if visit.table or not any(visit.writes()):
                continue
            # A node that learns the outcome needs no transaction, unless it may refuse the row.
            later = reachable_from([visit], lambda one: one.effects)
            is_alone = not (visit.is_repeated or any(one.role == cause.role for one in later))
            if is_alone and self._may_miss_a_write(visit):
                yield visit, cause, f"{visit.arrival} may have no effect at {visit.role}"
            elif self._is_refused_locally(cause, visit) or (
                is_alone and self._may_miss_a_write(cause) and self._is_always_sent(cause, visit)
            ):
                yield cause, visit, f"{cause.arrival} may have no effect at {cause.role}"

    def _doubts_about_reads(
        self, cause: Visit, sent: Sequence[Visit], parts: Set[str]
    ) -> Iterator[_Doubt]:
        visits = self.channel_guarantees.message_paths.visits
        changed = {write.table for one in visits if one.arrival in parts for write in one.writes()}
        reads = [
            visit
            for visit in sent
            if not any(visit.writes()) and any(touch.table in changed for touch in visit.touches)
        ]
        several = ((visit, visit) for visit in reads if visit.at.is_multi_valued)
        for first, second in (*several, *_visit_pairs_at_two_nodes(reads)):
            yield first, second, "they may see a transaction at only one of its nodes"

    def _pairs_at_two_nodes(self, sent: Sequence[Visit]) -> Iterator[tuple[Visit, Visit]]:
        """Yield the messages that have different effects at two nodes, unlike those to copies."""
        for visit in sent:
            of_the_row = {
                subterm for term in visit.row[1:] for subterm in term.find_subterms(*SEVERAL)
            }
            for several in visit.at.find_subterms("each", "some"):
                is_listed = several.kind == "each" and several.contains_kind("column", "stored")
                if is_listed or (several in of_the_row and several != visit.at):
                    yield visit, visit
        for first, second in _visit_pairs_at_two_nodes(sent):
            if not self._are_copies(first, second):
                yield from ((first, second), (second, first))

    def _may_miss_a_write(self, visit: Visit) -> bool:
        """Return whether some row leaves a table unchanged that other rows change."""
        effects = self.channel_guarantees.effects
        arrival = effects.arrivals.get((visit.role, visit.arrival))
        writes = arrival.writes if arrival else []
        return not all(
            one_always_happens(effects, (one for one in writes if one.head is write.head))
            for write in writes
        )

    def _is_always_sent(self, cause: Visit, visit: Visit) -> bool:
        """Return whether a message leaves even if its cause writes nothing."""
        assert visit.sender
        effects, _ = self.effects(cause)
        return not (visit.tests - cause.tests or effects.is_guarded(visit.sender.rule))

    def _is_passive_recorder(self, visit: Visit, sent: Sequence[Visit]) -> bool:
        """Return whether a whole role only records a message that another role acts on."""
        others = [
            other for other in sent if other.arrival == visit.arrival and other.role != visit.role
        ]
        if not (visit.is_for_all and others):
            return False
        return not self.acts_on_message(visit) and any(map(self.acts_on_message, others))

    def acts_on_message(self, visit: Visit) -> bool:
        """Return whether a node does more with a message than to record it, or to pass it on."""
        return self.may_refuse(visit) or self._changes_state(visit)

    def _is_transaction_part(self, visit: Visit) -> bool:
        """Return whether a row is itself one of several messages of a stated transaction."""
        named = set[str]().union(*self.together_lines)
        siblings = (effect for cause in visit.causes for effect in cause.effects)
        return _are_several([sibling for sibling in siblings if sibling.arrival in named])

    def _are_copies(self, first: Visit, second: Visit) -> bool:
        if first.role != second.role:
            return False
        if first.is_for_all or second.is_for_all:
            return True
        is_same = (first.arrival, first.row[1:]) == (second.arrival, second.row[1:])
        return is_same and any(
            self.channel_guarantees.message_paths.why_written_at_two_nodes(first, access)
            for access in first.writes()
        )

    def effects(self, visit: Visit) -> tuple[MessageEffects, str]:
        """Return the effects of an arrival, with the name that its role has for it."""
        return effects_of_arrival(self.system, visit.role, visit.arrival)

    def may_refuse(self, visit: Visit) -> bool:
        """Return whether a `refuse` rule or the node's state may keep a message from a table."""
        effects, name = self.effects(visit)
        rules = effects.table_changing_rules
        return bool(effects.refuse_rules_of(name)) or any(map(effects.is_guarded, rules))

    def _changes_state(self, visit: Visit) -> bool:
        """Return whether a message changes state that other messages depend on."""
        program = self.system.program(visit.role)
        _, name = self.effects(visit)
        channels = (
            collection.name for collection in program.collections if collection.kind == "channel"
        )
        effects = MessageEffects(program, frozenset(channels))
        rules = effects.writes_after(name)
        return any(
            rule.op in ("<+-", "<-") or rule.head in effects.guard_dependencies for rule in rules
        )

    def _is_refused_locally(self, cause: Visit, visit: Visit) -> bool:
        """Return whether a node may refuse a row's local effect, but sends a message anyway."""
        assert visit.sender
        is_checked = self.effects(cause)[0].is_guarded(visit.sender.rule)
        is_sent_anyway = not (visit.at.kind == "every" or is_checked)
        return is_sent_anyway and self.may_refuse(cause) and self._changes_state(visit)

    def why_not_together(self, system: AnalysisGraph) -> str:
        """Return why the rules of `system` cannot send a transaction in one piece, or ""."""
        for group in self.groups:
            role = group.cause.role
            channels = {part.arrival for part in group.parts}
            wires = {self.system.nodes[id].collection.wire for id in channels}
            names = {part.sender.rule.name for part in group.parts if part.sender}
            triggers = {
                fan_out.trigger
                for fan_out in fan_outs(role, system.program(role), wires)
                if any(message.rule.name in names for message in fan_out.messages)
            }
            if len(triggers) > 1:
                return (
                    f"the parts of one transaction are sent from {' and '.join(sorted(triggers))}: "
                    "let all these rules begin with the same collection"
                )
        return ""

    def split_into_transactions(self, system: AnalysisGraph, fan_out: FanOut) -> list[FanOut]:
        """Return the groups of a trigger's messages that commit or abort as one.

        A message may need a vote only because it shares a table with a part.  Its refusal must not
        abort the trigger's other messages, not even those on its channel for other nodes.  But the
        writes to copies of one table stay together.
        """
        ways = self.channel_guarantees.message_paths
        linked = nx.Graph()
        for group in self.groups:
            if group.cause.role == fan_out.role:
                nx.add_path(linked, [part.arrival for part in group.parts])
        for table in self.channel_guarantees.replication_analysis({}).tables.values():
            if table.has_copies:
                writers = (visit for visit, touch in ways.touches[table.id] if touch.writes)
                nx.add_path(linked, [visit.arrival for visit in writers])
        bound = set(linked).union(*self.together_lines)
        groups: dict[str, list[TriggeredSend]] = {}
        for message in fan_out.messages:
            channel = system.collection_id(fan_out.role, message.rule.head)
            linked.add_node(channel)
            groups.setdefault(min(nx.node_connected_component(linked, channel)), []).append(message)
        found = []
        for channel, messages in groups.items():
            sent = replace(fan_out, messages=tuple(messages))
            # A standing rule keeps its tags on disk, so other tags would submit its rows again.
            is_free = channel not in bound and fan_out.for_one_tick
            found.append(replace(sent, by_receiver=is_free and reaches_several_nodes(system, sent)))
        return found

    def part_may_lack_effect(self, group: Transaction) -> bool:
        """Return whether a part of a group may lack its effect, although it has arrived."""
        for visit in group.visits:
            effects, name = self.effects(visit)
            if effects.refuse_rules_of(name) or self.votes.deciding(visit.role, visit.arrival):
                return True
            if any(may_raise(effects.program, rule) for rule in effects.vote_deciding_rules):
                return True
        return False

    def part_may_raise(self, group: Transaction) -> bool:
        """Return whether a receiver may reject its part, because any rule of that tick raises.

        The sender's own tick does not count: if that fails, no part is sent.
        """
        for part in group.parts:
            effects, name = self.effects(part)
            if DryRun(effects.program, {name}, "").may_raise():
                return True
        return False

    def is_needed_by(self, point: Point) -> bool:
        """Return whether a point of order lies in a transaction, or depends on one."""
        if self.is_transaction_send(point):
            return True
        claim = self.transaction_channels
        system = self.system
        if point.role not in claim.roles:
            return False
        heads = {unit.head for unit in system.units_of_rule(point.role, point.rule)}
        return any(
            nx.has_path(system.digraph, arriving, head)
            for arriving in (*claim.channels, *(node for _, node in claim.home))
            for head in heads
            if head in system.digraph
        )

    def is_transaction_send(self, point: Point) -> bool:
        """Return whether a point is a rule that sends a transaction's messages."""
        units = self.system.units_of_rule(point.role, point.rule)
        return any(unit.head in self.transaction_channels.channels for unit in units)

    def transaction_entries(self, system: AnalysisGraph) -> set[RoleAndCollection]:
        """Return the *entries*: the places at which the messages of transactions arrive."""
        claim = self.transaction_channels
        return {
            (unit.role, use.node)
            for channel in claim.channels
            for unit in system.readers.get(channel, ())
            for use in unit.positives
            if use.node == channel and unit.role in claim.roles
        } | claim.home

    def locally_submitted_entries(
        self, system: AnalysisGraph, entries: Collection[RoleAndCollection]
    ) -> frozenset[RoleAndCollection]:
        """Return the entries whose rows become transactions at the node that they reach.

        These are the entries in `claim.home`, and the entries whose rows a node forwards without
        looking at its state.  The effect on the node and the messages that it sends are then one
        transaction.
        """
        wires = {
            system.nodes[node].collection.wire
            for _, node in entries
            if system.nodes[node].kind == "channel"
        }
        every = [
            fan_out
            for name, role in system.roles.items()
            for fan_out in fan_outs(name, role.program, wires)
        ]
        parts_of_others = {
            system.collection_id(fan_out.role, message.rule.head)
            for fan_out in every
            if reaches_several_nodes(system, fan_out)
            for message in fan_out.messages
        }
        home: set[RoleAndCollection] = set()
        for fan_out in every:
            node = system.collection_id(fan_out.role, fan_out.trigger)
            if (
                fan_out.role,
                node,
            ) not in entries or node in parts_of_others | self.transaction_channels.channels:
                continue
            effects = MessageEffects(system.program(fan_out.role), frozenset({fan_out.trigger}))
            if system.nodes[node].kind in ("input", "channel"):
                if not any(effects.is_guarded(message.rule) for message in fan_out.messages):
                    home.add((fan_out.role, node))
        return self.transaction_channels.home | home


def may_raise(program: ir.Program, rule: ir.Rule) -> bool:
    """Return whether a rule calls a Python function, or may divide by zero."""
    functions = {function.name for function in program.functions}
    for expression in walk_expressions(rule):
        match expression:
            case ir.Call(name) if name in functions:
                return True
            case ir.Binary("/" | "//" | "%", _, divisor) if not isinstance(divisor, ir.Const):
                return True
    return False


def _are_several(visits: Sequence[Visit]) -> bool:
    """Return whether one row may cause several of these messages, for one node or for several."""
    if any(term.is_multi_valued for visit in visits for term in visit.row):
        return True
    return any(
        (first.role, first.arrival, first.row) != (second.role, second.arrival, second.row)
        and not are_mutually_exclusive(first.tests, second.tests)
        for first, second in combinations(visits, 2)
    )


def _visit_pairs_at_two_nodes(visits: Iterable[Visit]) -> Iterator[tuple[Visit, Visit]]:
    """Yield the pairs of visits that one row may make at two nodes."""
    for first, second in combinations(visits, 2):
        is_elsewhere = (first.role, first.at) != (second.role, second.at)
        if is_elsewhere and not are_mutually_exclusive(first.tests, second.tests):
            yield first, second
