"""What the channels into and out of a log need.

The prover says which rules depend on an order.  The paths of the rows say what the senders of a log
must then guarantee, and which of its messages must be deduplicated.  `subtraction/` decides
all other channels.  All answers are about the program as it was before any log or commit.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import chain, combinations
from typing import Literal as OneOf

from bloomish.analysis.coordination.editing.program_editing import row_label
from bloomish.analysis.coordination.facts.effect_properties import is_read
from bloomish.analysis.coordination.facts.effects import Effects
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.facts.message_paths.path_tracing import Logs, MessagePaths
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import (
    SEVERAL,
    are_mutually_exclusive,
)
from bloomish.analysis.coordination.facts.replica_output_analysis import (
    ReplicatedSend,
    dedup_reasons_by_channel,
    dedup_reasons_by_rule,
    depends_on_soft_state,
    has_the_same_senders,
    is_only_shown,
    may_duplicate_change_table,
    messages_among_replicas,
    messages_from_all_replicas,
    messages_from_replicas,
    misses_replicas,
    reply_channels,
    why_duplicates_harm,
)
from bloomish.analysis.coordination.intent.declared_intent import DeclaredIntent
from bloomish.analysis.coordination.intent.repeated_channels import RepeatedChannels
from bloomish.analysis.coordination.intent.replicated_tables import ReplicationAnalysis
from bloomish.analysis.coordination.plan.coordination_plan import Insertion
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode, reachable_from

Guarantee = OneOf["once", "fifo"]


def logged_arrivals_by_role(insertions: Iterable[Insertion]) -> dict[str, frozenset[str]]:
    """Return the arrivals that go through a log, by role."""
    logs: dict[str, frozenset[str]] = {}
    for insertion in insertions:
        if insertion.has_log:
            logs[insertion.role] = logs.get(insertion.role, frozenset()).union(insertion.entries)
    return logs


class ChannelGuarantees:
    """Says what a deployment needs, given the logs that it already has."""

    def __init__(
        self,
        system: AnalysisGraph,
        kept: StoredPlan | None = None,
        is_explored: bool = False,
        verdicts: Mapping[str, str] | None = None,
    ) -> None:
        self._verdicts = verdicts or {}
        self.system = system
        self.stored_plan = kept or StoredPlan()
        self._is_explored = is_explored
        self.stated = DeclaredIntent(system)
        self.carried: dict[str, tuple[str, ...]] = {}
        """For the label of each inserted channel: the user's channels whose rows it carries."""
        self._copies: dict[frozenset[tuple[str, frozenset[str]]], ReplicationAnalysis] = {}

    @cached_property
    def effects(self) -> Effects:
        return Effects(self.system)

    @cached_property
    def repeated(self) -> RepeatedChannels:
        """The channels that need not keep their rows, unless another mechanism asks for that."""
        return RepeatedChannels(self.effects, frozenset(), self.stated.lossy_channels)

    @cached_property
    def message_paths(self) -> MessagePaths:
        """The paths of the rows without any log."""
        return self.replication_analysis({}).ways

    def replication_analysis(self, logs: Logs, at: str = "") -> ReplicationAnalysis:
        """Return which tables are copies, if the roles other than `at` have these logs."""
        others = {role: frozenset(logs[role]) for role in logs if role != at}
        if (key := frozenset(others.items())) not in self._copies:
            paths = MessagePaths(self.system, others)
            for role in others:
                paths.soft_tables |= self.replication_analysis(others, role).soft_tables(role)
            self._copies[key] = ReplicationAnalysis(
                paths,
                self.stated,
                self._calm_tables,
                self._behind_a_stored_log,
            )
        return self._copies[key]

    @cached_property
    def _behind_a_stored_log(self) -> set[str]:
        nodes, stored = self.system.nodes, self.stored_plan
        commands = (id for id in nodes if row_label(nodes[id].collection) in stored.commands)
        reached = self.system.downstream_collections(commands)
        return {id for id in reached if nodes[id].role in stored.logs}

    @cached_property
    def _calm_tables(self) -> set[str]:
        """The tables that lead only to proved or accepted verdicts, and are in no stored log."""
        system = self.system

        def is_proved(table: str) -> bool:
            behind = system.downstream_collections([table]) & self._verdicts.keys()
            words = {self._verdicts[id] for id in behind}
            return bool(words) and words <= {"monotone", "eventual", "convergent", "accepted"}

        return {
            id
            for id, node in system.nodes.items()
            if node.persisted and id not in self._behind_a_stored_log and is_proved(id)
        }

    def original_channels(self, system: AnalysisGraph, entries: Iterable[str]) -> list[str]:
        """Return some entries of `system`, with the user's channels in place of inserted ones."""
        carried = (self.carried.get(row_label(system.nodes[id].collection), [id]) for id in entries)
        return [*dict.fromkeys(chain.from_iterable(carried))]

    def message_depth(self, role: str, arrivals: Collection[str]) -> int:
        """Count the messages on the shortest way of an input row to some arrivals."""
        return min(
            (
                len(visit.path_from_input)
                for visit in self.message_paths.visits_at_role(role, arrivals)
            ),
            default=0,
        )

    # ------------------------------------------------------------------ into a log

    def log_entry_guarantee(self, role: str, entry: str, logs: Logs) -> Guarantee | None:
        """Return what the senders of a log's entry must guarantee.

        The log takes each command once.  But a sender must keep its commands through a crash, and
        an order that a node has made must be kept.  Only a client may lose a command: if that is a
        read, or if its channel `forgets`.
        """
        if entry in self.repeated.stated:
            return None
        ways = self.replication_analysis(logs, role).ways
        kept = [send for send in self.effects.producers[entry] if not self.repeated.repeats(send)]
        causes = (self.effects.causes(send) for send in kept if send.unit.role != role)
        is_from_clients = all(
            arrivals and all(arrival.node.kind == "input" for arrival in arrivals)
            for arrivals in causes
        )
        is_excused = not kept or entry in self.stated.forgetful or is_read(self.effects, entry)
        guarantee: Guarantee | None = None if is_from_clients and is_excused else "once"
        for visit in ways.visits_at_role(role, [entry]):
            if visit.is_repeated:
                continue
            upstream = [cause for cause in _preceding_visits(ways, visit) if cause.role != role]
            if any(_chooses_write_order(ways, cause) for cause in upstream):
                return "once" if self.stated.is_unordered([entry]) else "fifo"
            if any(cause.causes for cause in upstream):
                guarantee = "once"
        return guarantee

    # ------------------------------------------------------------------ out of a log

    def deduplicated_channels(
        self, role: str, logs: Logs, parts: Collection[str]
    ) -> dict[str, str]:
        """Return the channels on which the output of a role must be deduplicated, with the reasons.

        `logs` has the log of that role, too.  `parts` are the channels of transactions.
        """
        copies = self.replication_analysis(logs)
        spoken = [
            visit
            for visit in self._messages_whose_copies_matter(
                copies.ways, messages_from_all_replicas(copies.ways, role)
            )
            if visit.arrival not in parts and not self._is_read_behind_a_log(copies, visit)
        ]
        return dedup_reasons_by_channel(copies.ways, spoken)

    def reply_channels(self, role: str, logs: Logs) -> set[str]:
        """Return the channels on which the replicas of a role only reply."""
        return reply_channels(messages_from_replicas(self.replication_analysis(logs).ways, role))

    def replicated_sends(self, logs: Logs, parts: Collection[str]) -> Iterator[ReplicatedSend]:
        """Yield what one of these logs sends to another, and what only some of its replicas send.

        A store that has such rows in its log keeps them as they are.
        """
        copies = self.replication_analysis(logs)
        nodes = self.system.nodes
        ways = copies.ways
        for speaker in logs:
            if self.system.sizes[speaker] <= 1:
                continue
            for is_in_unison in (True, False):
                spoken = (
                    messages_from_all_replicas(ways, speaker)
                    if is_in_unison
                    else self._sent_by_some_replicas(ways, speaker)
                )
                groups: dict[tuple[str, bool], list[Visit]] = {}
                for visit in self._messages_whose_copies_matter(ways, spoken):
                    if visit.arrival in parts:
                        continue
                    is_kept = (
                        row_label(nodes[visit.arrival].collection) in self.stored_plan.commands
                    )
                    is_to_a_log = ways.is_logged(visit)
                    is_heard = not (is_in_unison or self._is_read_behind_a_log(copies, visit))
                    roles = {other.role for other in ways.visits if other.sender is visit.sender}
                    if len(roles) == 1 and (not is_kept if is_to_a_log else is_heard):
                        groups.setdefault((visit.role, is_to_a_log), []).append(visit)
                for (listener, is_to_a_log), visits in groups.items():
                    if rules := dedup_reasons_by_rule(ways, visits):
                        is_reply = all(visit.is_reply for visit in visits)
                        differ = any(depends_on_soft_state(ways, one) for one in visits)
                        yield ReplicatedSend(
                            speaker, listener, rules, is_in_unison, is_to_a_log, is_reply, differ
                        )

    def duplicated_channels(self, role: str, logs: Logs, channels: Collection[str]) -> list[str]:
        """Return those channels on which several replicas of a role send one row for one command.

        The result is empty if the role also sends on one of the channels beside its log.
        """
        ways = self.replication_analysis(logs).ways
        causes = (
            cause for visit in ways.visits if visit.arrival in channels for cause in visit.causes
        )
        own = (cause for cause in causes if cause.role == role)
        if self.system.sizes[role] == 1 or not all(map(ways.is_logged, own)):
            return []
        spoken = (
            visit for visit in messages_from_replicas(ways, role) if visit.arrival in channels
        )
        return [
            *dict.fromkeys(
                visit.arrival for visit in spoken if not self._has_one_sender(visit, role)
            )
        ]

    def _messages_whose_copies_matter(
        self, ways: MessagePaths, spoken: Sequence[Visit]
    ) -> list[Visit]:
        """Return those of the replicas' messages whose copies may matter.

        `explore` and `ldfi` compare sets of rows, so they cannot tell how often a reply is shown.
        Output deduplication for such a reply would only multiply their states.
        """
        if not self._is_explored:
            return [*spoken]
        return [visit for visit in spoken if not (visit.is_reply and is_only_shown(ways, visit))]

    def echoes_without_a_log(self, logs: Logs) -> dict[RuleNode, str]:
        """Return the rules by which stated copies without a log each change another role's table.

        Their own tables may need no order.  But only a log can deduplicate their output.
        """
        ways = self.replication_analysis(logs).ways
        found: dict[RuleNode, str] = {}
        for visit in ways.visits:
            if not visit.sender or visit.is_signed or visit.is_repeated or visit.table:
                continue
            role = visit.sender.role
            tables = {
                access.table
                for cause in visit.causes
                if cause.at.kind == "every" or self.system.nodes[cause.arrival].kind == "periodic"
                for access in cause.touches
            }
            has_copies = any(self.stated.declared_kind(table) == "copies" for table in tables)
            if has_copies and role != visit.role and role not in logs:
                if not is_only_shown(ways, visit):
                    found[visit.sender] = (
                        f"each copy sends it, and {why_duplicates_harm(ways, visit)}"
                    )
        return found

    def _sent_by_some_replicas(self, ways: MessagePaths, role: str) -> list[Visit]:
        """Return the messages that only some replicas send, if two replicas may send one."""
        unison = messages_from_all_replicas(ways, role)
        spoken = [visit for visit in messages_from_replicas(ways, role) if visit not in unison]
        shared = {visit.role for visit in spoken if not self._has_one_sender(visit, role)}
        return [visit for visit in spoken if visit.role in shared]

    def _has_one_sender(self, visit: Visit, role: str) -> bool:
        """Return whether only one replica of a role gets the command that sends a message."""
        return all(
            misses_replicas(cause) and not self.message_paths.is_spread(role, cause.arrival)
            for cause in visit.causes
        )

    def _is_read_behind_a_log(self, copies: ReplicationAnalysis, visit: Visit) -> bool:
        roles = {unit.role for unit in self.system.readers[visit.arrival]}
        return any(
            role in self.stored_plan.logs or visit.arrival in copies.logged(role) for role in roles
        )

    def is_sent_by_all_replicas(self, channel: str, logs: Logs) -> bool:
        """Return whether each row of a channel comes from all replicas of a log."""
        ways = self.replication_analysis(logs).ways
        causes = [one for visit in ways.visits if visit.arrival == channel for one in visit.causes]
        return bool(causes) and all(_is_at_all_replicas(ways, cause) for cause in causes)

    # ------------------------------------------------------------------ rows that share a tick

    def has_same_tick_interference(self, role: str, rule: str) -> bool:
        """Return whether two rows of one tick can both pass a test that lets only the first pass.

        An example is a rule that passes a ballot on unless its voter is known.  That needs a table
        which the row both reads and writes.  A row of an input counts only if it names the key,
        because a client's operation on a CRDT may act on all that its node has seen.
        """
        for visit in self.message_paths.visits:
            if visit.role != role or rule not in visit.rules:
                continue
            is_message = self.system.nodes[visit.arrival].kind == "channel"
            written = {touch.table for touch in visit.writes()}
            for read in visit.touches:
                if read.how != "answer" or read.table not in written:
                    continue
                is_named = not any(
                    term.contains_kind("stored", *SEVERAL)
                    for term in read.known_key_columns.values()
                )
                if is_message or (read.known_key_columns and is_named):
                    return True
        return False

    def multi_row_fifo_entries(self, role: str, entries: Collection[str]) -> set[str]:
        """Return the FIFO entries on which one row causes several rows for the same node."""
        nodes = self.system.nodes
        visits = [
            visit
            for visit in self.message_paths.visits_at_role(role, entries)
            if nodes[visit.arrival].collection.fifo
        ]
        torn = set()
        for visit in visits:
            if not visit.causes or visit.table:
                continue
            spread = {*visit.at.find_subterms(*SEVERAL)}
            of_the_row = {
                subterm for term in visit.row[1:] for subterm in term.find_subterms(*SEVERAL)
            }
            # Two rows may have the same address, unless that address is the only thing that varies.
            if of_the_row - {visit.at} and not (visit.at.kind == "every" and of_the_row == spread):
                torn.add(visit.arrival)
        for first, second in combinations(visits, 2):
            if first.causes and first.causes == second.causes and not (first.table or second.table):
                is_other = (first.arrival, first.row[1:]) != (second.arrival, second.row[1:])
                if is_other and not are_mutually_exclusive(first.tests, second.tests):
                    torn |= {first.arrival, second.arrival}
        return torn

    def sends_atomic_messages(self, role: str) -> bool:
        """Return whether a receiver may take the FIFO rows of one tick of a role as one command."""
        return any(
            self.multi_row_fifo_entries(receiver, [*self._fifo_channels_of(role)])
            for receiver in self.system.roles
        )

    def _fifo_channels_of(self, role: str) -> Iterator[str]:
        sent = (unit.head for unit in self.system.units if unit.role == role and unit.op == "<~")
        return (channel for channel in sent if self.system.nodes[channel].collection.fifo)

    # ------------------------------------------------------------------ what is not guaranteed

    def replica_output_warnings(self, logs: Logs, voiced: Collection[str]) -> Iterator[str]:
        """Warn of what replicas send twice or out of order.  `voiced` channels are deduplicated."""
        ways = self.replication_analysis(logs).ways
        for role in logs:
            if self.system.sizes[role] <= 1:
                continue
            yield from self._duplicate_warnings(ways, role, voiced)
            yield from self._reordering_warnings(ways, role, voiced)

    def _duplicate_warnings(
        self, ways: MessagePaths, role: str, voiced: Collection[str]
    ) -> Iterator[str]:
        """Warn of rows that count once for each replica of a role."""
        to_others = self._messages_whose_copies_matter(ways, messages_from_replicas(ways, role))
        for visit in (*to_others, *messages_among_replicas(ways, role, self.message_paths)):
            matters = may_duplicate_change_table(ways, visit) or (
                (visit.role != role or any(map(misses_replicas, visit.causes)))
                and why_duplicates_harm(ways, visit)
            )
            if matters and visit.arrival not in voiced and not self._has_one_sender(visit, role):
                yield (
                    f"each replica of {role} sends {visit.arrival}, so {visit.role} takes each "
                    f"row up to {self.system.sizes[role]} times, and in any order: give each "
                    "row an id, and ignore the ids that are known"
                )

    def _reordering_warnings(
        self, ways: MessagePaths, role: str, voiced: Collection[str]
    ) -> Iterator[str]:
        """Warn if ordered writes to one key come from different sets of replicas.

        Deduplication keeps the order of the log only among the rows of the same replicas.
        """
        spoken = [visit for visit in messages_from_replicas(ways, role) if visit.arrival in voiced]
        by_some = [
            visit
            for visit in spoken
            if any(
                misses_replicas(cause) and _chooses_write_order(ways, cause)
                for cause in visit.causes
            )
        ]
        for visit in by_some:
            for table in dict.fromkeys(touch.table for touch in visit.touches if touch.is_blind):
                if not has_the_same_senders(self.message_paths, role, table):
                    yield (
                        f"different replicas of {role} send the rows for one key of {table}, so "
                        f"they may overtake each other: give {table} the key that chooses the "
                        f"nodes of {role}"
                    )


def _preceding_visits(ways: MessagePaths, visit: Visit) -> list[Visit]:
    """Return the visits before one, as far back as a single message links them.

    The way ends at a row that is repeated, and at a log.
    """

    def causes(effect: Visit) -> Iterable[Visit]:
        ends = effect.is_repeated or ways.is_logged(effect)
        return () if ends and effect is not visit else effect.causes

    return [
        cause
        for cause in reachable_from([visit], causes)[1:]
        if not _is_at_all_replicas(ways, cause)
    ]


def _is_at_all_replicas(ways: MessagePaths, visit: Visit) -> bool:
    """Return whether a log gives a row to all its nodes, and has several.

    Otherwise each node that gets the row sends for itself, like a node with a queue.
    """
    has_replicas = ways.is_logged(visit) and ways.system.sizes[visit.role] > 1
    return has_replicas and not misses_replicas(visit)


def _chooses_write_order(ways: MessagePaths, visit: Visit) -> bool:
    """Return whether a node overwrites or deletes rows in an order that it chooses."""
    return any(touch.how in ("replace", "delete") for touch in ways.conflicting_accesses(visit))
