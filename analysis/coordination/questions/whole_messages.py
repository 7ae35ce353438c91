"""Whether the rows of one message take turns in a queue or a log, or take effect in one tick.

One row, or one firing, may cause several rows for one node.  Without coordination they share a
tick.  They take turns if two of them may *meet*: one tick would then lose an update, or reject both
rows.  Otherwise they stay whole, unless turns cannot show.  The plan is then made again, as if
their channels had `fifo=True`.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, combinations, product

import networkx as nx

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import row_label
from bloomish.analysis.coordination.facts.commutation import order_dependencies
from bloomish.analysis.coordination.facts.effect_properties import (
    bound_by,
    is_idempotent,
    keeps_all_columns,
    merges,
    tests_of,
)
from bloomish.analysis.coordination.facts.effects import Arrival, Effect, Effects, key_places
from bloomish.analysis.coordination.facts.message_keys import MessageKeys
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import TableAccess, Visit
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import are_mutually_exclusive
from bloomish.analysis.coordination.facts.queue_rules import obstacles_to_row_by_row
from bloomish.analysis.coordination.facts.repeated_rows import may_lose
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text, source_names
from bloomish.analysis.coordination.intent.transaction_detection import may_raise
from bloomish.analysis.coordination.plan.coordination_plan import Insertion
from bloomish.analysis.coordination.plan.ledger import Answer, Question
from bloomish.analysis.dependency_graph_queries import RuleNode
from bloomish.ir.walk import variables_of

TESTS_ALL = "tests all"


@dataclass(frozen=True)
class SplitMessage:
    """The channels on which one row causes several rows, which a queue or a log takes in turn."""

    guarantees: ChannelGuarantees
    role: str
    channels: tuple[str, ...]
    has_log: bool
    passed: tuple[str, ...] = ()
    """The channels on which the rows have come through relays."""

    @property
    def _effects(self) -> Effects:
        return self.guarantees.effects

    @property
    def _arrivals(self) -> list[Arrival]:
        return [self._effects.arrivals[self.role, id] for id in self.channels]

    @property
    def _sends(self) -> list[Effect]:
        return [send for id in self.channels for send in self._effects.producers[id]]

    @property
    def _taken(self) -> list[Effect]:
        return [effect for arrival in self._arrivals for effect in arrival.effects]

    @property
    def labels(self) -> set[str]:
        return {row_label(arrival.node.collection) for arrival in self._arrivals}

    def should_be_whole(self) -> bool:
        is_wanted = self._rules_for_all_rows(with_sums=True) or self._is_one_ordered_change()
        return bool(self._can_be_fifo() and is_wanted and not self._rows_meet())

    def questions(self) -> Iterator[Question]:
        """Ask about each rule that needs all rows at once, or else whether turns are fine."""
        names = " and ".join(self.channels)
        fix = f"to take them in one tick, declare {names} with `fifo=True`"
        rules = self._rules_for_all_rows(with_sums=False)
        for unit, verb in rules.items():
            text = f"this rule {verb} rows of {names} that are sent together, but they take turns"
            advice = (
                ". Two of them may use one key, so send one row for each key" * self._rows_meet()
            )
            if verb == TESTS_ALL:
                if self._has_apart_line():
                    continue
                own = source_names(self.guarantees.system, self.role, self.channels)
                advice += (
                    f". If each row stands for itself, write `{assume_line_text('apart', own)}`"
                )
            yield Question("one tick", text, unit.rule.span, fix + advice)
        if not rules:
            yield from self._about_turns()

    def would_differ_in_turns(self) -> bool:
        """Return whether turns may show, although one tick could take the rows."""
        repeated = self.guarantees.repeated.all
        if not self._single_sends or self._is_stated_apart() or self._rows_meet():
            return False
        obstacles = obstacles_to_row_by_row(self._effects, self._arrivals, repeated, frozenset())
        return any(obstacles) and self._order_matters()

    @property
    def _single_sends(self) -> list[Effect]:
        repeated = self.guarantees.repeated.all
        return [send for send in self._sends if send.events and send.head.id not in repeated]

    def is_kept_whole(self) -> bool:
        """Return whether a new plan tries one tick.  A stored plan needs it only if it should."""
        # A timer's retries could no longer be held back.
        repeats = any(map(self.guarantees.repeated.repeats, self._sends))
        is_possible = self._can_be_fifo() and not (repeats or self._may_raise())
        return self.should_be_whole() or (is_possible and self.would_differ_in_turns())

    def _can_be_fifo(self) -> bool:
        """Return False for a standing rule or a lattice column, whose meaning FIFO changes."""
        return all(send.events and not send.head.lattices for send in self._sends)

    def _about_turns(self) -> Iterator[Question]:
        if self.would_differ_in_turns():
            system = self.guarantees.system
            names = source_names(system, self.role, self.channels)
            yield Question.between(
                "one tick",
                f"may the rows of {' and '.join(names)} that this rule sends at once take turns?",
                self._single_sends[0].unit.rule.span,
                self.role,
                system.program(self.role),
                Answer(assume_line_text("apart", names), "other rows may come between them"),
                Answer("fifo=True", "on these channels. The rows take effect in one tick"),
            )

    # ------------------------------------------------------------------ reasons for one tick

    def _rules_for_all_rows(self, with_sums: bool) -> dict[RuleNode, str]:
        """Return the rules that mean something else for single rows, each with what it does.

        A total that is added to its own table may also be right for single rows.  It counts only
        `with_sums`.
        """
        found = {
            unit: "aggregates"
            for effect in self._taken
            if with_sums or effect.head.id not in effect.reads
            for unit in self._aggregating_rules(effect)
        }
        for delete in filter(self._replaces, self._taken):
            found.setdefault(delete.unit, f"replaces {delete.head.id} by")
        for effect in filter(self._looks_at_other_rows, self._taken):
            found.setdefault(effect.unit, TESTS_ALL)
        for onward in self._relayed():
            found |= onward._rules_for_all_rows(with_sums)
        return found

    def _relayed(self) -> Iterator[SplitMessage]:
        """Yield what the rows become at the next nodes, if a rule passes each of them on."""
        passed = (*self.passed, *self.channels)
        for send in self._taken:
            if send.is_send and send.head.id not in passed and _relays_rows(self._effects, send):
                for to in self._effects.receivers[send.head.id]:
                    yield SplitMessage(self.guarantees, to.role, (to.id,), False, passed)

    def _looks_at_other_rows(self, effect: Effect) -> bool:
        """Return whether one row of a message can block the effect of its other rows.

        An example is an order whose seats are sold only if none of them is taken.
        """
        read = {atom.collection for atom in effect.atoms if not atom.negated} & {*self.channels}
        views = self._effects.view_rules(atom.collection for atom in effect.atoms if atom.negated)
        for unit in views:
            for use in (use for use in unit.positives if use.node in read):
                others = (part for part in unit.body if part is not use.atom)
                tested = variables_of(use.atom) & {*chain(*map(variables_of, others))}
                if tested - {*chain(*map(variables_of, unit.rule.args))}:
                    return True
        return False

    def _replaces(self, delete: Effect) -> bool:
        """Return whether an effect empties a table, but for the rows that the message brings."""
        own = [
            atom for atom in delete.atoms if self._effects.below(atom.collection) & {*self.channels}
        ]
        if delete.op != "<-" or all(atom.negated for atom in own) or not _names_no_row(delete):
            return False
        adds = {one.op for one in self._taken if one.head is delete.head} - {"<-"}
        spares_new_rows = any(atom.negated and atom.collection in self.channels for atom in own)
        return bool(adds if spares_new_rows else adds - {"<="})

    def _aggregating_rules(self, effect: Effect) -> list[RuleNode]:
        effects = self._effects
        rules = (effect.unit, *effects.view_rules(atom.collection for atom in effect.atoms))
        return [
            unit
            for unit in rules
            if unit.aggregates
            if not all(_groups_by_whole_rows(effects, unit, id) for id in self.channels)
        ]

    def _is_one_ordered_change(self) -> bool:
        """Return whether one insert causes the rows, and other rows must not come between them."""
        causes = (cause for send in self._sends for cause in self._effects.causes(send))
        return (
            all(cause.node.kind == "input" for cause in causes)
            and self._order_matters()
            and not self._is_stated_apart()
            and not self._may_raise()
        )

    def _may_raise(self) -> bool:
        """Return whether a row may raise.  In one tick, it would take the others with it."""
        program = self.guarantees.system.program(self.role)
        return any(may_raise(program, effect.unit.rule) for effect in self._taken)

    def _order_matters(self) -> bool:
        pairs = product(self._arrivals, self._arrivals)
        return any(any(order_dependencies(self._effects, *pair)) for pair in pairs)

    def _is_stated_apart(self) -> bool:
        stated = self.guarantees.stated
        return self._has_apart_line() or stated.is_unordered(self.channels)

    def _has_apart_line(self) -> bool:
        return any(line.issuperset(self.channels) for line in self.guarantees.stated.apart)

    # ------------------------------------------------------------------ reasons for turns

    def _rows_meet(self) -> bool:
        siblings = _siblings(self.guarantees, self.role, self.channels)
        return any(map(self._rows_of_one_rule_meet, self._taken)) or any(
            self._siblings_meet(*pair) for pair in siblings
        )

    def _rows_of_one_rule_meet(self, effect: Effect) -> bool:
        """Return whether two rows that one rule sends may use one key, or become one row."""
        effects = self._effects
        keys = MessageKeys(effects, {*self.channels})
        totals = (one for unit in self._aggregating_rules(effect) for _, one in unit.aggregates)
        if any(total.kind.picks for total in totals):
            return True  # the rule would drop the other rows
        if effect.is_write and effect.op != "<-" and keys.may_write_a_key_twice(effect):
            return True
        if effect.unit.aggregates:
            return False
        events = (one for one in effect.atoms if effects.events_below(one.collection))
        row = {name for atom in events if not atom.negated for name in variables_of(atom)}
        written = {table for arrival in self._arrivals for table in arrival.written}
        used: list[Sequence[ir.HeadArg]] = [
            [atom.args[at] for at in key_places(effects.nodes[table]) if atom.collection == table]
            for table in effect.reads & written
            for atom in effect.atoms
            if table in effects.below(atom.collection)
        ]
        used += [effect.args] * _is_counted_send(effects, effect)
        return not all(row <= keys.determined_variables(effect, key) for key in used)

    def _siblings_meet(self, one: Visit, other: Visit) -> bool:
        """Return whether the rows of two rules may use one key, or become one row."""
        effects = self._effects
        mine, theirs = (effects.arrivals[self.role, visit.arrival] for visit in (one, other))
        for first, second in product(mine.sends, theirs.sends):
            if first.head is second.head and _is_counted_send(effects, first):
                is_copy = first.trigger and keeps_all_columns(effects, first, first.args)
                if not (first is second and is_copy) and not _differ_in_a_constant(first, second):
                    return True
        return any(
            self._touches_meet(first, second, are_of_one_channel=mine is theirs)
            for first in _changing_touches(one, mine)
            for second in _changing_touches(other, theirs)
        )

    def _touches_meet(self, one: TableAccess, other: TableAccess, are_of_one_channel: bool) -> bool:
        """Return whether one tick differs from both orders of two touches.

        A queue takes a header before the body that reads it.  A log can only give them one tick.
        """
        kinds = {one.how, other.how}
        if not one.conflicts_with(other) or are_mutually_exclusive(one.tests, other.tests):
            return False
        if "delete" in kinds and "decide" not in kinds:
            return False
        if "decide" in kinds and self.has_log and not are_of_one_channel:
            if all(touch.unit.op == "<=" for touch in (one, other) if touch.writes):
                return False
        keys = other.known_key_columns
        return not any(
            term.kind == keys[at].kind == "constant" and term != keys[at]
            for at, term in one.known_key_columns.items()
            if at in keys
        )


def messages_split_by(
    guarantees: ChannelGuarantees, insertions: Sequence[Insertion]
) -> Iterator[SplitMessage]:
    """Yield the messages that the queues and logs of a plan take apart."""
    for order in (one for one in insertions if one.has_log or one.has_queue):
        yield from split_messages(guarantees, order.role, order.entries, order.has_log)


def split_messages(
    guarantees: ChannelGuarantees, role: str, entries: Collection[str], has_log: bool
) -> Iterator[SplitMessage]:
    """Yield the messages that one queue or log takes apart."""
    effects = guarantees.effects
    sent = [id for id in entries if (role, id) in effects.arrivals and effects.producers[id]]
    together = nx.Graph()
    together.add_nodes_from(
        id for id in sent if any(_sends_several_rows(effects, one) for one in effects.producers[id])
    )
    together.add_edges_from((a.arrival, b.arrival) for a, b in _siblings(guarantees, role, sent))
    for channels in sorted(map(sorted, nx.connected_components(together))):
        if not all(effects.nodes[id].collection.fifo for id in channels):
            yield SplitMessage(guarantees, role, tuple(channels), has_log)


def piling_message_warnings(guarantees: ChannelGuarantees, whole: Collection[str]) -> Iterator[str]:
    """Yield a warning for each channel with a label in `whole` that would otherwise be lossy."""
    effects = guarantees.effects
    for id in (id for id, node in effects.nodes.items() if row_label(node.collection) in whole):
        is_repeated = all(may_lose(effects, send) for send in effects.producers[id])
        if is_repeated or id in guarantees.stated.lossy_channels:
            yield (
                f"the rows of {id} that are sent together take effect in one tick, so the channel "
                "is not lossy, and they pile up for a node that is down: to avoid that, send them "
                "as one row, with `collect`"
            )


def _siblings(
    guarantees: ChannelGuarantees, role: str, channels: Collection[str]
) -> Iterator[tuple[Visit, Visit]]:
    """Yield the pairs of different rows that one row may cause for one node."""
    visits = guarantees.message_paths.visits_at_role(role, channels)
    for one, other in combinations((one for one in visits if not one.table), 2):
        is_other = (one.arrival, one.row[1:]) != (other.arrival, other.row[1:])
        if one.causes and one.causes == other.causes and is_other:
            if not are_mutually_exclusive(one.tests, other.tests):
                yield one, other


def _relays_rows(effects: Effects, send: Effect, passed: Collection[str] = ()) -> bool:
    """Return whether a rule passes on each row of a message that has several, to one node."""
    if not send.trigger or send.unit.aggregates or send.head.id in passed:
        return False
    channel = send.trigger.collection
    is_one_receiver = not bound_by(channel, send.args[0])
    return is_one_receiver and any(
        _sends_several_rows(effects, first, (*passed, send.head.id))
        for first in effects.producers[channel]
        if first.is_send and not may_lose(effects, first)  # a retry repeats single rows
    )


def _sends_several_rows(effects: Effects, send: Effect, passed: Collection[str] = ()) -> bool:
    """Return whether a rule may send several rows to one node, for one row or one firing."""
    if _relays_rows(effects, send, passed):
        return True
    plain = (arg for arg in send.args[1:] if not isinstance(arg, ir.Aggregate) or arg.kind.ranks)
    sent = {name for arg in plain for name in variables_of(arg)}
    items = (item for one in send.body if isinstance(one, ir.Each) for item in one.items)
    return any(sent & variables_of(item) for item in items) or any(
        atom.args[place] == ir.Var(f"{atom.collection}#{place}")
        for atom in send.atoms
        if not (atom.negated or atom.collection in send.events)
        if sent & bound_by(atom.collection, atom)
        for place in key_places(effects.nodes[atom.collection])
    )


def _groups_by_whole_rows(effects: Effects, unit: RuleNode, channel: str) -> bool:
    """Return whether each group of an aggregate has one row of a channel, as in a lookup."""
    groups = {arg for arg in unit.rule.args if isinstance(arg, ir.Var)}
    uses = [use for use in unit.uses if channel in effects.events_below(use.node)]
    return all(
        isinstance(arg, ir.Const) or arg in groups
        for use in uses
        for arg in use.atom.args[use.node == channel :]
    )


def _names_no_row(delete: Effect) -> bool:
    """Return whether a delete finds a part of its key in the table, and not in the message."""
    table = delete.head.id
    naming: list[ir.Literal | ir.Expr] = [one for one in delete.body if isinstance(one, ir.Each)]
    naming += (atom for atom in delete.atoms if atom.collection != table and not atom.negated)
    naming += (
        one for one in tests_of(delete.body) if isinstance(one, ir.Binary) and one.op == "=="
    )
    named = {name for part in naming for name in variables_of(part)}
    return any(bound_by(table, arg) - named for arg in delete.key)


def _is_counted_send(effects: Effects, effect: Effect) -> bool:
    """Return whether the next node could tell two equal rows of an effect from one."""
    channel = effect.head.id
    return effect.is_send and not (merges(effects, channel) or is_idempotent(effects, channel))


def _differ_in_a_constant(one: Effect, other: Effect) -> bool:
    return any(
        isinstance(mine, ir.Const) and isinstance(theirs, ir.Const) and mine != theirs
        for mine, theirs in zip(one.args, other.args, strict=True)
    )


def _changing_touches(visit: Visit, arrival: Arrival) -> list[TableAccess]:
    """Return the writes of a row, and its reads but for those that only find rows to delete."""
    return [touch for touch in visit.touches if touch.writes or touch.table in arrival.read]
