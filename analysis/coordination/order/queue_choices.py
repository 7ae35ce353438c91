"""Which arrivals get a queue, beside those that logs, commits and waits have taken."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations

import networkx as nx

from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.editing.program_editing import row_label
from bloomish.analysis.coordination.facts.commutation import order_dependencies
from bloomish.analysis.coordination.facts.effects import Arrival
from bloomish.analysis.coordination.facts.log_placement import overtaking_fifo_channels
from bloomish.analysis.coordination.facts.queue_rules import (
    Obstacle,
    is_confluent,
    is_total_of_inputs,
    obstacles_to_row_by_row,
)
from bloomish.analysis.coordination.facts.same_tick_joins import (
    events_joined_by_chance,
    joined_event_sources,
)
from bloomish.analysis.coordination.order.mechanism import Order, Queue
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.ledger import Exemption, LedgerEntry, Question

ROW_BY_ROW = "a tick equals its rows one at a time"
CONFLUENT = "no schedule changes what its rows lead to"
EXCEPTIONS: dict[Exemption, str] = {
    "beside": "its rows do not wait for the other rows that use their tables",
    "one tick": "the rows that arrive in one tick act together",
    "protocol": "a `protocol` answers for its rows",
}


class QueueChoices:
    """Decides for each group of arrivals that share tables.

    `planned` has the entries of the orders that are about to be inserted, by their roles.
    """

    def __init__(
        self, attempt: PlanAttempt, planned: Mapping[str, Sequence[str]] | None = None
    ) -> None:
        self._attempt = attempt
        self._planned = planned or {}
        self._effects = attempt.channel_guarantees.effects
        self._bundled = {id for order in attempt.insertions_of(Order) for id in order.bundled}
        for role, entries in self._planned.items():
            sent = [entry for entry in entries if self._effects.system.producers.get(entry)]
            torn = attempt.channel_guarantees.multi_row_fifo_entries(role, sent)
            self._bundled.update(torn, overtaking_fifo_channels(self._effects.system, role, torn))
        self._verdicts = {one.collection: one.word for one in attempt.result.report.verdicts}
        parts = attempt.transactions.transaction_channels.channels
        commits = (one for one in attempt.insertions if one.carried_as == ledger.COMMIT)
        self._parts = parts.union(*(commit.entries for commit in commits))
        self._entries: dict[Arrival, LedgerEntry] = {}
        self.obstacles: dict[Arrival, Obstacle] = {}
        """The arrivals that need a queue, each with the reason."""
        self.questions: list[Question] = []
        for role in self._effects.system.roles:
            arrivals = [one for one in self._effects.arrivals.values() if one.role == role]
            for group in self._groups(arrivals):
                self._decide(group)
            self._keep_the_order_of_senders(arrivals)

    def wanted(self) -> dict[str, list[str]]:
        """Return the arrivals that the queue of each role must take."""
        wanted: dict[str, list[str]] = {}
        for arrival in self.obstacles:
            wanted.setdefault(arrival.role, []).append(arrival.id)
        return wanted

    def entries(self) -> Iterator[LedgerEntry]:
        """Yield the ledger's entries.  An arrival that lacks its queue has none."""
        for arrival in self._effects.arrivals.values():
            if self._is_queued(arrival):
                why = self.obstacles[arrival].why if arrival in self.obstacles else ""
                yield LedgerEntry(
                    "arrival", arrival.id, ledger.QUEUE, reason=why, role=arrival.role
                )
            elif arrival not in self.obstacles:
                yield self._entries[arrival]

    def _groups(self, arrivals: Sequence[Arrival]) -> Iterator[list[Arrival]]:
        """Yield the arrivals that share a table, a rule or a channel on which they send."""
        graph = nx.Graph()
        for arrival in arrivals:
            graph.add_node(arrival.id)
            for effect in (*arrival.effects, *arrival.followers):
                shared = [*effect.reads, *effect.events, *[effect.head.id] * effect.is_write]
                shared += [f"sent {effect.head.id}"] * effect.is_send
                graph.add_edges_from((arrival.id, other) for other in shared)
        for component in nx.connected_components(graph):
            yield [arrival for arrival in arrivals if arrival.id in component]

    def _is_queued(self, arrival: Arrival) -> bool:
        queues = self._attempt.insertions_of(Queue)
        return arrival.id in self._planned.get(arrival.role, ()) or any(
            one.role == arrival.role and arrival.id in one.entries for one in queues
        )

    def _taken_by(self, arrival: Arrival) -> str:
        """Return the log, the commit or the wait that has taken an arrival, or ""."""
        rules = {unit.rule.name for one in arrival.effects for unit in (one.unit, one.first)}
        for insertion in self._attempt.insertions:
            mechanism = insertion.carried_as
            is_awaited = mechanism == ledger.WAIT and not rules.isdisjoint(insertion.rules)
            is_taken = is_awaited or arrival.id in insertion.entries
            if mechanism and is_taken and arrival.role in insertion.taking_roles:
                return mechanism
        return ""

    def _decide(self, whole: Sequence[Arrival]) -> None:
        effects = self._effects
        role = whole[0].role
        taken = {arrival: by for arrival in whole if (by := self._taken_by(arrival))}
        for arrival, mechanism in taken.items():
            self._entries[arrival] = LedgerEntry("arrival", arrival.id, mechanism, role=role)
        if not (group := [arrival for arrival in whole if arrival not in taken]):
            return
        proved = LedgerEntry("arrival", "", ledger.NO_QUEUE, "proved", role=role)
        obstacles = [*self._obstacles(group)]
        is_beside = any(
            any(order_dependencies(effects, one, other)) for one in group for other in taken
        )
        has_totals = any(is_total_of_inputs(effects, e) for one in group for e in one.effects)
        exception: Exemption = ""
        if any(map(self._is_of_a_protocol, whole)):
            exception = "protocol"
        elif any(map(self._is_queued, group)) or any(map(self._is_in_stored_queue, group)):
            awaits_commit = bool(self._planned) and self._shares_a_transaction(group)
            self._queue(group, obstacles, bool(taken) or awaits_commit)
        elif not (obstacles or is_beside or has_totals):
            proved = replace(proved, reason=ROW_BY_ROW, rule="row by row")
        elif is_confluent(effects.system, (one.id for one in group), self._verdicts):
            proved = replace(proved, reason=CONFLUENT, rule="confluent")
        elif is_beside or (obstacles and (taken or self._shares_a_transaction(group))):
            exception = "beside"
        elif not obstacles or self._is_awaited(group) or self._needs_one_tick(group):
            exception = "one tick"
        else:
            self._queue(group, obstacles, False)
        for arrival in group:
            if exception or not proved.rule:
                exception = exception or "beside"
                reason = EXCEPTIONS[exception]
                proved = replace(proved, basis="exception", reason=reason, exception=exception)
            self._entries[arrival] = replace(proved, subject=arrival.id)

    def _obstacles(self, group: Sequence[Arrival]) -> Iterator[Obstacle]:
        guarantees = self._attempt.channel_guarantees
        yield from obstacles_to_row_by_row(
            self._effects, group, guarantees.repeated.all, self._parts
        )
        for arrival in group:
            for send in arrival.sends:
                is_bundled = send.head.collection.fifo and arrival.node.kind != "periodic"
                if is_bundled and send.head.id in self._bundled:
                    why = f"two rows of {arrival.id} must not become one command of their receiver"
                    yield Obstacle(arrival, send, why)

    def _queue(
        self, group: Sequence[Arrival], obstacles: Sequence[Obstacle], is_shared: bool
    ) -> None:
        """Ask for a queue, unless that would part rows that belong into one tick or one log."""
        has_queue = any(map(self._is_queued, group))
        if has_queue and (is_shared or self._needs_one_tick(group)):
            return
        reasons = {obstacle.arrival: obstacle for obstacle in reversed(obstacles)}
        for arrival in group:
            if arrival.effects:
                why = "it shares tables with rows that take turns"
                self.obstacles[arrival] = reasons.get(arrival) or Obstacle(
                    arrival, arrival.effects[0], why
                )

    def _is_in_stored_queue(self, arrival: Arrival) -> bool:
        kept = self._attempt.request.kept
        is_stored = arrival.role in kept.queues and arrival.role not in kept.logs
        return is_stored and row_label(arrival.node.collection) in kept.commands

    def _is_of_a_protocol(self, arrival: Arrival) -> bool:
        effects = self._effects
        readers = (one for one in effects.system.readers[arrival.id] if one.role == arrival.role)
        return not effects.of_protocols.isdisjoint(readers) or any(
            map(effects.is_handed_out, arrival.effects)
        )

    def _shares_a_transaction(self, group: Sequence[Arrival]) -> bool:
        """Return whether a commit is yet to take some of these arrivals."""
        home = self._attempt.transactions.transaction_channels.home
        is_planned = bool(self._attempt.unguarded or self._planned)
        return is_planned and any(
            one.id in self._parts or (one.role, one.id) in home for one in group
        )

    def _is_awaited(self, group: Sequence[Arrival]) -> bool:
        """Return whether rows lead to a wait or a final output, which take them as one batch."""
        system = self._effects.system
        reached = system.downstream_collections(arrival.id for arrival in group)
        waits = (one for one in self._attempt.insertions if one.carried_as == ledger.WAIT)
        awaited = {entry for wait in waits for entry in wait.entries}
        refused = self._attempt.request.refused
        return any(
            id in awaited
            or system.nodes[id].collection.final
            or any((unit.role, unit.rule.name) in refused for unit in system.readers[id])
            for id in reached
        )

    def _needs_one_tick(self, group: Sequence[Arrival]) -> bool:
        """Return whether a rule joins two messages.  Ask, unless they come together."""
        effects = self._effects
        system = effects.system
        ids = {arrival.id for arrival in group}
        joins = [
            (unit, joined, sources)
            for unit in system.units
            if unit.role == group[0].role
            if (sources := joined_event_sources(system, unit, staged=True)) & ids
            if (joined := events_joined_by_chance(system, unit))
        ]
        for unit, joined, sources in joins:
            causes = ({send.events for send in effects.producers[id]} for id in sources)
            are_inputs = all(system.nodes[id].kind == "input" for id in sources)
            if not (are_inputs or set.intersection(*causes)):
                text = f"{' and '.join(joined)} meet only if they arrive in one tick"
                fix = "store the rows in tables, and join the tables"
                self.questions.append(Question("one tick", text, unit.rule.span, fix))
        return bool(joins)

    def _keep_the_order_of_senders(self, arrivals: Sequence[Arrival]) -> None:
        """Queue each channel whose rows could overtake the queued rows of their own sender."""
        effects = self._effects

        def ends(arrival: Arrival) -> set[str]:
            onward = (to.role for send in arrival.sends for to in effects.receivers[send.head.id])
            return {*onward, *effects.displays(arrival)}

        def senders(arrival: Arrival) -> set[str]:
            is_plain = arrival.id in self._attempt.channel_guarantees.repeated.plain
            return set() if is_plain else {one.unit.role for one in effects.producers[arrival.id]}

        graph = nx.Graph()
        for group in self._groups(arrivals):
            nx.add_path(graph, group)
        graph.add_edges_from(
            (one, other)
            for one, other in combinations(arrivals, 2)
            if senders(one) & senders(other) and ends(one) & ends(other)
        )
        for queued in [one for one in arrivals if one in self.obstacles]:
            linked = nx.node_connected_component(graph, queued)
            for arrival in (one for one in arrivals if one in linked and one.effects):
                if self._entries[arrival].basis == "proved":
                    why = f"its rows must not overtake those of {queued.id}"
                    self.obstacles.setdefault(arrival, Obstacle(arrival, arrival.effects[0], why))
