"""Which messages of a deployment must take effect together.

A transfer sends a debit to one node and a credit to another.  The bank may refuse the debit, and
then the credit must not happen either.  So the two messages are a transaction.  The author says so
with `assume("together", ...)`.  Without a line, the guess is that messages form a transaction if

- one row sends different parts to several nodes, and one of these may refuse its part
  (`message_effects.py`); or
- the node that receives the row may refuse its local effect, but sends the messages even then.

A reply is no part.  Neither is one row that goes to several copies, because a log makes them agree.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from itertools import combinations

import networkx as nx

from bloomish import ir
from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.commit.fan_out import (
    FanOut,
    TriggeredSend,
    fan_outs,
    reaches_several_nodes,
)
from bloomish.analysis.coordination.commit.prepare_dry_run import DryRun
from bloomish.analysis.coordination.editing.program_editing import row_label
from bloomish.analysis.coordination.facts.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import (
    SEVERAL,
    are_mutually_exclusive,
)
from bloomish.analysis.coordination.order.log_placement import is_protocol_owned
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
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
class TransactionCandidate:
    """The messages that one row causes at the node of `cause`, and that may be a transaction."""

    cause: Visit
    parts: tuple[Visit, ...]
    at_home: bool
    """Whether the row's effect on that node is a part, too."""
    is_transaction: bool
    guessed: str = ""
    """Why the answer is what it is, if the author has not given one."""
    records: tuple[str, ...] = ()
    """The channels of the parts that a whole role only records."""

    @property
    def is_stated(self) -> bool:
        return not self.guessed

    @property
    def collections(self) -> list[str]:
        """The collections that a line about this group names."""
        own = [self.cause.arrival] if self.at_home else []
        return [*dict.fromkeys((*own, *(part.arrival for part in self.parts)))]


class TransactionAnalysis:
    """The messages of a deployment that must take effect together."""

    def __init__(self, guarantees: ChannelGuarantees) -> None:
        self.channel_guarantees = guarantees
        self.system = guarantees.system

    @cached_property
    def transaction_candidates(self) -> list[TransactionCandidate]:
        """All groups of messages for which the question arises."""
        found: list[TransactionCandidate] = []
        if not self.system.closed:
            return found
        for cause in self.channel_guarantees.message_paths.visits:
            sent = [
                effect
                for effect in cause.effects
                if not is_protocol_owned(self.system, effect.role, effect.arrival)
            ]
            sent = [visit for visit in sent if not self._is_passive_recorder(visit, sent)]
            for table in dict.fromkeys(visit.table for visit in sent):
                found += self._candidates_caused_by(
                    cause, [visit for visit in sent if visit.table == table]
                )
        return found

    @cached_property
    def transaction_channels(self) -> TransactionChannels:
        """All transactions."""
        groups = [group for group in self.transaction_candidates if group.is_transaction]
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

    def _candidates_caused_by(
        self, cause: Visit, sent: Sequence[Visit]
    ) -> Iterator[TransactionCandidate]:
        """Yield the stated transactions among the messages of one row, and a guess for the rest."""
        stated = self.channel_guarantees.stated
        for line in stated.together:
            parts = tuple(visit for visit in sent if visit.arrival in line)
            at_home = (
                cause.arrival in line
                and any(cause.writes())
                and not self._is_transaction_part(cause)
            )
            if parts and (at_home or _are_several(parts)):
                yield TransactionCandidate(cause, parts, at_home, True)
        named = {name for line in stated.together for name in line}
        rest = [visit for visit in sent if visit.arrival not in named and not visit.is_reply]
        may_be_at_home = True
        while group := self._guess_candidate(cause, rest, may_be_at_home):
            separated = self._collections_stated_apart(group)
            if not separated:
                yield group
                return
            if group.at_home and separated == {part.arrival for part in group.parts}:
                if len(separated) > 1:
                    why = f"the messages are stated to be apart, and {group.guessed}"
                    yield replace(group, is_transaction=False, guessed=why)
            may_be_at_home &= not (group.at_home and cause.arrival in separated)
            rest = [visit for visit in rest if visit.arrival not in separated]

    def _collections_stated_apart(self, group: TransactionCandidate) -> set[str]:
        """Return the collections that must leave a guessed group, because of a line with "apart".

        Such a line separates only what it names.  If it leaves some of the group out, the named
        collection that matters most may still belong together with these.
        """
        for line in self.channel_guarantees.stated.apart:
            named = [name for name in group.collections if name in line]
            has_all_parts = all(part.arrival in line for part in group.parts)
            if named and (len(line) == 1 or len(named) == len(group.collections)):
                return set(named)
            if len(named) > 1 and has_all_parts:
                return set(named)
            if len(named) > 1:
                return set(named) - {max(named, key=partial(self._refusability_and_effect, group))}
        return set()

    def _refusability_and_effect(
        self, group: TransactionCandidate, collection: str
    ) -> tuple[bool, bool]:
        """Return whether a collection of a group may be refused, and whether it changes state."""
        parts = [part for part in group.parts if part.arrival == collection]
        return any(map(self.may_refuse, parts)), any(map(self._changes_state, parts))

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
        named = {name for line in self.channel_guarantees.stated.together for name in line}
        siblings = (effect for cause in visit.causes for effect in cause.effects)
        return _are_several([sibling for sibling in siblings if sibling.arrival in named])

    def _guess_candidate(
        self, cause: Visit, sent: Sequence[Visit], may_be_at_home: bool
    ) -> TransactionCandidate | None:
        """Return the guess for the messages of one row, or None if the question does not arise."""
        refusing = [visit for visit in sent if self.may_refuse(visit)]
        weighty = [visit for visit in sent if visit in refusing or self._changes_state(visit)]
        if weighty and may_be_at_home and self._is_refused_locally(cause, weighty):
            why = f"{cause.role} may refuse {cause.arrival}, but sends {weighty[0].arrival} anyway"
            return TransactionCandidate(cause, tuple(weighty), True, True, why)
        # A row that a whole role only records, as an auditor does, asks for no transaction.
        addressed = [visit for visit in sent if visit in weighty or not visit.is_for_all]
        if refusing and self.has_different_effects_per_node(addressed):
            why = f"one row reaches several nodes, and {refusing[0].role} may refuse its message"
            records = dict.fromkeys(visit.arrival for visit in sent if visit not in addressed)
            return TransactionCandidate(cause, tuple(sent), False, True, why, tuple(records))
        if refusing and self.has_different_effects_per_node(sent):
            return TransactionCandidate(
                cause, tuple(sent), False, False, "the other nodes only record the row"
            )
        if self.has_different_effects_per_node(weighty):
            return TransactionCandidate(
                cause, tuple(sent), False, False, "no node can refuse its message"
            )
        return None

    def has_different_effects_per_node(self, visits: Sequence[Visit]) -> bool:
        """Return whether one row has different effects at different nodes, unlike at copies."""
        for visit in visits:
            of_the_row = {
                subterm for term in visit.row[1:] for subterm in term.find_subterms(*SEVERAL)
            }
            for several in visit.at.find_subterms("each", "some"):
                is_listed = several.kind == "each" and several.contains_kind("column", "stored")
                if is_listed or (several in of_the_row and several != visit.at):
                    return True
        return any(not self._are_copies(*pair) for pair in _visit_pairs_at_two_nodes(visits))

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
        program = self.system.program(visit.role)
        names = (collection.name for collection in program.collections)
        name = next(
            channel_name
            for channel_name in names
            if self.system.collection_id(visit.role, channel_name) == visit.arrival
        )
        return MessageEffects(program, frozenset({name})), name

    def may_refuse(self, visit: Visit) -> bool:
        effects, name = self.effects(visit)
        return any(effects.is_guarded(rule) for rule in effects.vote_rules_of(name))

    def has_refuse_rule(self, visit: Visit) -> bool:
        effects, name = self.effects(visit)
        return bool(effects.refuse_rules_of(name))

    def _changes_state(self, visit: Visit) -> bool:
        """Return whether a message changes state that other messages depend on."""
        program = self.system.program(visit.role)
        _, name = self.effects(visit)
        channels = (
            collection.name for collection in program.collections if collection.kind == "channel"
        )
        effects = MessageEffects(program, frozenset(channels))
        rules = effects.effect_rules_of(name)
        return any(
            rule.op in ("<+-", "<-") or rule.head in effects.guard_dependencies for rule in rules
        )

    def _is_refused_locally(self, cause: Visit, sent: Sequence[Visit]) -> bool:
        """Return whether a node may refuse a row's local effect, but sends its messages anyway."""
        if self.system.nodes[cause.arrival].kind == "periodic" or cause.at.kind == "every":
            return False
        effects, _ = self.effects(cause)
        is_broadcast = any(visit.at.kind == "every" for visit in sent)
        rules = (visit.sender.rule for visit in sent if visit.sender)
        is_checked = any(visit.table for visit in sent) or any(map(effects.is_guarded, rules))
        if is_broadcast or is_checked:
            return False
        return self.may_refuse(cause) and all(map(self._changes_state, sent))

    def why_not_together(self, system: AnalysisGraph) -> str:
        """Return why the rules of `system` cannot send a transaction in one piece, or ""."""
        for group in self.transaction_candidates:
            if not group.is_transaction:
                continue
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
        for group in self.transaction_candidates:
            if group.is_transaction and group.cause.role == fan_out.role:
                nx.add_path(linked, [part.arrival for part in group.parts])
        for table in self.channel_guarantees.replication_analysis({}).tables.values():
            if table.has_copies:
                writers = (visit for visit, touch in ways.touches[table.id] if touch.writes)
                nx.add_path(linked, [visit.arrival for visit in writers])
        bound = set(linked).union(*self.channel_guarantees.stated.together)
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

    def part_may_lack_effect(self, group: TransactionCandidate) -> bool:
        """Return whether a part of a group may lack its effect, although it has arrived."""
        visits = [*group.parts, group.cause] if group.at_home else group.parts
        for visit in visits:
            effects, name = self.effects(visit)
            rules = effects.vote_rules_of(name)
            if rules and not any(map(effects.holds_for_every_message, rules)):
                return True
            if any(may_raise(effects.program, rule) for rule in effects.vote_deciding_rules):
                return True
        return False

    def part_may_raise(self, group: TransactionCandidate) -> bool:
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
