"""Insertion of a log: messages that race are delivered in one order, one per tick.

Two clients claim the same user name at the same time.  Each registry gives the name to the claim
that arrives first, but the claims may reach two registries in different orders.  So the claims go
through a log: the client submits a claim as a command, and every registry takes the commands in the
order of the log, one in each tick.

The log is inserted where the fewest rows pass (`log_placement.py`).  The collections there are the
*entries*.  Rules that read an entry read what the log delivers instead.  All readers of an entry
are changed, because the effects of one message must happen in one tick.  So each run of the result
is a run of the original program in which messages arrive one by one.

Only copies share a log: see `replicated_tables.py`.  Any other node takes its own arrivals in turn,
from a queue.

A table that is derived from delivered rows alone is equal at all replicas (Schneider, "Implementing
Fault-Tolerant Services Using the State Machine Approach", 1990).  It becomes durable like the log,
and is part of the snapshots that a replica gets when it was away.  A table that depends on its node
is in no snapshot: see `checks/snapshot_coverage.py`.
"""

from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import networkx as nx

from bloomish.analysis.check_result import Point, Report
from bloomish.analysis.coordination.attempt.plan_in_progress import LOSSES
from bloomish.analysis.coordination.editing.program_editing import (
    added_rule_names,
    role_of,
    row_label,
    unused_module_path,
)
from bloomish.analysis.coordination.facts.log_placement import (
    further_log_entries,
    group_points_by_role,
    is_protocol_owned,
    minimum_cut,
    nearest_goal_rule,
    overtaking_fifo_channels,
)
from bloomish.analysis.coordination.facts.same_tick_joins import (
    chance_join_message,
    events_joined_by_chance,
    joined_event_sources,
)
from bloomish.analysis.coordination.facts.shared_analyses import analysis_of
from bloomish.analysis.coordination.intent.channel_guarantees import Guarantee
from bloomish.analysis.coordination.intent.declared_intent import DeclaredIntent
from bloomish.analysis.coordination.intent.replicated_tables import (
    REPLICAS,
    RoleLayout,
)
from bloomish.analysis.coordination.order.agreed_time_and_random import (
    AgreedValueRules,
    rules_needing_agreed_values,
)
from bloomish.analysis.coordination.order.command_batching import command_batching_rules
from bloomish.analysis.coordination.order.command_submission import (
    FOR_SOME,
    LogEntrySource,
    RewrittenSenders,
    delivered_collection_name,
)
from bloomish.analysis.coordination.order.downstream_rules import log_determined_tables
from bloomish.analysis.coordination.order.insertion_draft import LogOptions, OrderedDeployment
from bloomish.analysis.coordination.order.log_editing import (
    QUEUE,
    agreed_value_facts,
    batch_commands,
    entry_facts,
    insert_logs,
    list_unproved_tables,
    logs_and_senders,
    snapshot_tables,
)
from bloomish.analysis.coordination.order.log_kinds import (
    QUEUES,
    LogImplementation,
    log_for,
)
from bloomish.analysis.coordination.order.mechanism import (
    Consensus,
    Order,
    Queue,
    SingleNodeLog,
)
from bloomish.analysis.coordination.order.multi_tick_commands import (
    find_endless_rule,
    rules_to_wait_for,
    with_waiting_logs,
)
from bloomish.analysis.coordination.order.refusal_reasons import (
    log_refusal,
    never_quiescent_message,
    unsettled_point_message,
)
from bloomish.analysis.coordination.order.shard_key import ShardKey, find_shard_key
from bloomish.analysis.coordination.order.sharding_analysis import sharding_obstacle
from bloomish.analysis.coordination.order.sibling_order import sibling_order, with_sibling_order
from bloomish.analysis.coordination.order.soft_state import arrivals_of_soft_reads
from bloomish.analysis.coordination.plan.coordination_plan import (
    InsertionRefusal,
    InsertionResult,
)
from bloomish.analysis.coordination.plan.mechanism_names import LOG, path_after, stored_path
from bloomish.analysis.dependency_graph_queries import SOURCES, AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.points_of_order import PointKind
from bloomish.analysis.verdicts.verdict_selection import FLAGGED
from bloomish.checks.snapshot_coverage import log_dependents
from bloomish.ir.kept_state import SERIAL, is_serial_queue
from bloomish.ir.walk import atoms_of
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.printer_layout import INSERTED

NO_KEY = ShardKey((), ())
AFTER_WAIT = "it needs an order among the results of a waiting rule, which no log or queue can take"
READS_COPIES = "its rules read copies, and soft state beside them"
ONE_QUEUE = "it shares tables with rows whose order matters, and a node has one queue"


def insert_order(
    before: OrderedDeployment,
    inference: Inference,
    role: str,
    points: Sequence[Point],
    options: LogOptions,
    beside: Set[str] = frozenset(),
) -> OrderedDeployment:
    """Insert a log or a queue at a role, for points of order whose rules need one there.

    The rules `beside` get an order of their own, so they may stay flagged.  The result has only the
    insertion and the refusals of this call.
    """

    def make_inserter(points: Sequence[Point], options: LogOptions) -> _LogInserter:
        # Output deduplication may hide that another role's point comes from a join of this role.
        _, goals = group_points_by_role(inference, points).get(role, ([], []))
        return _LogInserter(before, inference, role, points, goals, options, beside)

    first = make_inserter(points, options)
    step, left = first.insert()
    if not left:
        return step
    # A log would not settle these points, so they are no reason to insert one.
    refusals = [log_refusal(point, inference, first.goals, left=why) for point, why in left.items()]
    rest = [point for point in points if point not in left]
    step = make_inserter(rest, options).insert()[0] if rest else first.result_with_refusals(())
    return replace(step, real=replace(step.real, refusals=(*refusals, *step.real.refusals)))


def _broken_join_reason(system: AnalysisGraph, role: str, entries: Sequence[str]) -> str:
    """Return why a log for these entries would keep a user's rule from ever firing, or ""."""
    for unit in system.units:
        if unit.role != role or unit.rule.origin.startswith(INSERTED):
            continue
        joined = joined_event_sources(system, unit, staged=True)
        if joined and joined <= {*entries} and (apart := events_joined_by_chance(system, unit)):
            return f"its log would silence `{unit.rule.name}`, because {chance_join_message(apart)}"
    return ""


@dataclass(frozen=True, slots=True)
class _TrialLog:
    """A log that is tried out for some entries, and the analysis of the role with that log."""

    entries: tuple[str, ...]
    layout: RoleLayout
    log: LogImplementation
    agreed: AgreedValueRules
    key: ShardKey
    paths: tuple[str, ...]
    after: Inference
    report: Report
    unguarded: tuple[Point, ...]
    has_race: bool
    """Whether any of these points is a known race, and does not only lack a proof."""
    going_on: Sequence[RuleNode]
    never_quiescent: RuleNode | None
    """A rule that may never stop changing the state, so that the log cannot wait for it."""
    waits: bool
    sketch: CompiledCluster
    sending: RewrittenSenders

    @property
    def faults(self) -> tuple[int, bool]:
        return len(self.unguarded), self.has_race


@dataclass(frozen=True, slots=True)
class _LogInserter:
    """The insertion of a log at one role, before the rules `goals`.

    A trial uses the simplified log "contract", which promises the same as Multi-Paxos with a tenth
    of the rules.  The planner judges the result once more, with the real log.
    """

    before: OrderedDeployment
    inference: Inference
    role: str
    points: Sequence[Point]
    goals: Sequence[RuleNode]
    options: LogOptions
    beside: Set[str]

    def insert(self) -> tuple[OrderedDeployment, dict[Point, str]]:
        """Return the insertion, and the points that it leaves flagged, each with the reason."""
        system = self.inference.system
        role = self.role
        points = self.points
        goals = self.goals
        cut = minimum_cut(self.inference, role, goals)
        if cut.uncut or not cut.entries:
            refusals = (log_refusal(point, self.inference, goals, cut.uncut) for point in points)
            return self.result_with_refusals(refusals), {}
        reasons = {entry: self._why_ordered(entry) for entry in cut.entries}
        queued = self.options.queued.get(role, ())
        reasons |= self._queued_entries(cut.entries, queued)
        if role not in self.options.logs and self.options.wants_log(role, cut.entries):
            reasons = dict.fromkeys(arrivals_of_soft_reads(system, role), READS_COPIES) | reasons
        if any(map(self._is_result_of_a_wait, reasons)):
            refusals = (InsertionRefusal(one.id, one.rule, one.span, AFTER_WAIT) for one in points)
            return self.result_with_refusals(refusals), {}
        trial, reasons = self._close_over_entries(self._stored_entries() | reasons, agrees=False)
        if trial.unguarded and rules_needing_agreed_values(self.inference, role, trial.entries):
            # Time stamps change the commands that a log stores.  So only a log that needs them gets
            # them.
            stamped, more = self._close_over_entries(reasons, agrees=True)
            if stamped.faults < trial.faults:
                trial = stamped
                reasons = more
        trial, reasons = self._with_one_queue(cut.entries, trial, reasons)
        if why := (
            _broken_join_reason(system, role, trial.entries)
            or self._why_not_fifo(trial)
            or self._new_race_reason(trial)
        ):
            refusals = (InsertionRefusal(point.id, point.rule, point.span, why) for point in points)
            return self.result_with_refusals(refusals), {}
        step = self._insert_final_log(trial, reasons)
        return OrderedDeployment(step, trial.sketch), self._unsettled_points(trial)

    def result_with_refusals(self, refusals: Iterable[InsertionRefusal]) -> OrderedDeployment:
        return OrderedDeployment(
            InsertionResult(self.before.real.deployed, (), tuple(refusals)), self.before.sketch
        )

    def _close_over_entries(
        self, reasons: dict[str, str], agrees: bool
    ) -> tuple[_TrialLog, dict[str, str]]:
        """Add entries until no rule reads both ordered and unordered rows.

        Return the last trial, and the reason for each of its entries.
        """
        system = self.inference.system
        role = self.role
        while True:
            reasons = reasons | overtaking_fifo_channels(system, role, reasons)
            trial = self._try_log(tuple(reasons), agrees)
            uncut = further_log_entries(trial.after, [role], trial.unguarded)
            more = {
                node: why
                for (_, node), why in uncut.items()
                if node not in reasons and node in system.nodes
                if not self._is_result_of_a_wait(node)
            }
            if not more:
                break
            reasons |= more
        must_settle = self.options.is_serial and trial.going_on
        if (trial.unguarded or must_settle) and not trial.never_quiescent:
            patient = self._try_log(trial.entries, agrees, wait=True)
            helps = patient.faults < trial.faults
            # The log waits between commands, unless a proof shows that it need not.
            trial = patient if helps or trial.going_on else trial
        return trial, reasons

    def _with_one_queue(
        self, cut: Sequence[str], trial: _TrialLog, reasons: dict[str, str]
    ) -> tuple[_TrialLog, dict[str, str]]:
        """Let a queue take all arrivals that share tables with its entries, if no proof is lost.

        A gateway stores each request in a table, and the reply deletes it.  Only the request may be
        flagged.  A second queue for the reply would not help, because two queues have no common
        order.
        """
        if trial.log is not QUEUES or not self.options.queued_with:
            return trial, reasons
        wanted = self.options.queued_with(self.role, trial.entries, trial.after, trial.report)
        queued = self._queued_entries(cut, [*wanted, *self.options.queued.get(self.role, ())])
        if queued.keys() <= reasons.keys() or any(map(self._is_result_of_a_wait, queued)):
            return trial, reasons
        entries = self._stored_entries() | {entry: reasons[entry] for entry in cut} | queued
        wider, more = self._close_over_entries(entries, agrees=bool(trial.agreed))
        return (wider, more) if wider.faults <= trial.faults else (trial, reasons)

    def _is_result_of_a_wait(self, entry: str) -> bool:
        """Return whether an entry is an input only in the batch form: see `batch_equivalent.py`."""
        name = self.inference.system.nodes[entry].collection.name
        program = role_of(self.before.sketch, self.role).program
        return all(collection.name != name for collection in program.collections)

    def _why_ordered(self, entry: str) -> str:
        """Return why an entry of the minimum cut needs an order."""
        system = self.inference.system
        goal = nearest_goal_rule(system, entry, self.goals)
        flagged = {(point.role, point.rule): point.kind for point in self.points}
        if (goal.role, goal.rule.name) not in flagged:
            for sender in system.producers[entry]:
                if flagged.get((sender.role, sender.rule.name)) == PointKind.CLOCK.value:
                    return f"what {sender.rule.name} sends depends on a clock or on chance"
        return f"{goal.rule.name} depends on its order"

    def _queued_entries(self, entries: Sequence[str], wanted: Sequence[str]) -> dict[str, str]:
        """Return those `wanted` arrivals that the order can take too, if it is a queue."""
        system = self.inference.system
        role = self.role
        meant = self.options.channel_guarantees.original_channels(system, entries)
        if not wanted or self.options.wants_log(role, meant):
            return {}
        return {
            entry: ONE_QUEUE
            for entry in wanted
            if entry in system.nodes and entry not in (*entries, *self.options.logs.get(role, ()))
            if any(unit.role == role for unit in system.readers[entry])
            if not is_protocol_owned(system, role, entry)
        }

    def _stored_entries(self) -> dict[str, str]:
        """Return the arrivals that the node's store has in its log or queue, with that reason."""
        system = self.inference.system
        commands = self.options.channel_guarantees.stored_plan.commands
        declared = (
            collection
            for collection in system.program(self.role).collections
            if collection.kind in SOURCES
        )
        ids = (
            system.collection_id(self.role, collection.name)
            for collection in declared
            if row_label(collection) in commands
        )
        # A store may have a log and a queue, and lists the commands of both.
        read = (
            id
            for id in ids
            if id not in self.options.logs.get(self.role, ())
            if any(
                unit.role == self.role and unit.rule.name not in self.beside
                for unit in system.readers[id]
            )
        )
        return dict.fromkeys(read, "the stored data has it in this order")

    def _ordering_key_columns(self, entries: Sequence[str]) -> ShardKey:
        """Return the columns within which the order of these entries matters.

        For a single log, only the user's rules count: output deduplication numbers the rows of all
        keys.
        """
        system = self.inference.system
        original = self.options.channel_guarantees.system
        written = self.goals[0].head
        if self.options.shards == 1 and written in original.nodes:
            meant = self.options.channel_guarantees.original_channels(system, entries)
            entries = [entry for entry in meant if entry in original.nodes]
            system = original
        return find_shard_key(
            system, self.role, entries, written, _common_scope_columns(self.points)
        )

    def _try_log(self, entries: tuple[str, ...], agrees: bool, wait: bool = False) -> _TrialLog:
        """Insert a trial log for these entries, and analyse the result."""
        system = self.inference.system
        role = self.role
        options = self.options
        agreed = (
            rules_needing_agreed_values(self.inference, role, entries)
            if agrees
            else AgreedValueRules()
        )
        key = self._ordering_key_columns(entries)
        meant = options.channel_guarantees.original_channels(system, entries)
        layout = options.copies(role).role_layout(role, meant)
        is_log = options.wants_log(role, meant)
        log = log_for(system.sizes[role], options.kind) if is_log else QUEUES
        may_split = key.names and not agreed and not any(map(self._is_fifo, entries))
        paths = self._log_paths(log, entries, options.shards if may_split else 1)
        facts = self._log_facts(log, "contract", entries, agreed, key, paths)
        deployed, sending = logs_and_senders(self.before.sketch, **facts)
        analysis = analysis_of(deployed.deployment)
        after = analysis.inference
        names = (
            delivered_collection_name(paths[0], system.nodes[entry].collection.name)
            for entry in entries
        )
        rules = rules_to_wait_for(
            after, role, (after.system.collection_id(role, name) for name in names)
        )
        if wait:
            deployed = with_waiting_logs(deployed, after, rules, role, paths)
            analysis = analysis_of(deployed.deployment)
            after = analysis.inference
        report = analysis.report
        if any(
            point.kind == PointKind.FORGOTTEN.value
            for point in self._unguarded_points_of_role(report)
        ):
            kept = _with_snapshotted_tables(deployed, after, role, paths, key)
            report = analysis_of(kept.deployment).report
        unguarded = self._unguarded_points_of_role(report)
        has_race = bool(self._unguarded_points_of_role(report.races))
        restless = find_endless_rule(after, rules)
        return _TrialLog(
            entries,
            layout,
            log,
            agreed,
            key,
            paths,
            after,
            report,
            unguarded,
            has_race,
            rules,
            restless,
            wait,
            deployed,
            sending,
        )

    def _log_paths(
        self, log: LogImplementation, entries: Sequence[str], shards: int
    ) -> tuple[str, ...]:
        """Return the path at which each log is embedded."""
        kept = self.options.channel_guarantees.stored_plan
        before = self.before.real.deployed
        reserved = {*kept.logs.values(), *kept.queues.values()}
        if not log.outbox:
            wanted = self._queue_path(entries)
            return (kept.queues.get(self.role) or unused_module_path(before, wanted, reserved),)
        wanted = stored_path(kept, LOG, [self.role]) or LOG
        base = kept.logs.get(self.role) or unused_module_path(before, wanted, reserved)
        if shards == 1:
            return (base,)
        while (
            unused_module_path(before, f"{base}_1") != f"{base}_1"
        ):  # another role has these paths
            base += "_"
        return tuple(f"{base}_{shard_number}" for shard_number in range(1, shards + 1))

    def _queue_path(self, entries: Sequence[str]) -> str:
        """Return the path of a queue for these entries, unless that path is taken."""
        guarantees, system = self.options.channel_guarantees, self.inference.system
        word = SERIAL if self.options.is_serial else "turn"
        if guarantees.stored_plan.wants_numbers:
            return word
        subjects = (f"{self.role} {row_label(system.nodes[id].collection)}" for id in entries)
        return stored_path(guarantees.stored_plan, word, subjects) or path_after(
            word, guarantees.original_channels(system, entries), guarantees.system.nodes
        )

    def _why_not_fifo(self, trial: _TrialLog) -> str:
        """Return why FIFO channels cannot replace a shared log, as the user asked, or ""."""
        if not self.options.only_queues or trial.layout.kind not in REPLICAS:
            return ""
        if not trial.layout.sender:
            return (
                f"FIFO channels keep replicas equal only if one node sends them all their rows, "
                f"and no timer prompts them; here {trial.layout.why}. Leave out `--with fifo`"
            )
        if timed := rules_needing_agreed_values(self.inference, self.role, trial.entries).rules:
            return (
                f"{timed[0]} asks for now() or random(), which differ between the replicas: ask "
                f"at {trial.layout.sender}, and send the answer with the row"
            )
        return ""

    def _new_race_reason(self, trial: _TrialLog) -> str:
        """Return why the order would give a race to a rule that is settled, or "".

        The trial has all entries that could help, so no further order would remove that race.
        """
        races = [point for point in trial.report.races.unguarded if point.kind not in LOSSES]
        for point in races:
            if (point.role, point.rule) in self.options.waiting:
                return (
                    f"its order would hold back the rows for which `{point.rule}` waits: send the "
                    "rows that need an order on a channel of their own"
                )
        for point in races:
            is_own = point.role == self.role and point.rule not in self.beside
            if is_own and (point.role, point.rule) in self.options.calm:
                return f"its order would give `{point.rule}` a race: {point.why}"
        return ""

    def _unguarded_points_of_role(self, report: Report) -> tuple[Point, ...]:
        points = (point for point in report.unguarded if point.role == self.role)
        points = (point for point in points if point.kind != PointKind.SENT_ONCE.value)
        return tuple(point for point in points if point.rule not in self.beside)

    def _unsettled_points(self, trial: _TrialLog) -> dict[Point, str]:
        """Return the points that the order leaves, unless it removes their role's known races."""
        left = {point.rule: unsettled_point_message(point) for point in trial.unguarded}
        if not (trial.has_race or trial.never_quiescent):
            left = {
                rule: why
                for rule, why in left.items()
                if (self.role, rule) not in self.options.racing
            }
        if trial.never_quiescent:
            late = any(point.kind == PointKind.LATE_EFFECT.value for point in trial.unguarded)
            rules = [point.rule for point in self.points] if late else [*left]
            left = dict.fromkeys(rules, never_quiescent_message(trial.never_quiescent.rule.name))
        return {
            point: left[point.rule]
            for point in self.points
            if point.role == self.role and point.rule in left
        }

    def _log_facts(
        self,
        log: LogImplementation,
        kind: str,
        nodes: Sequence[str],
        agreed: AgreedValueRules,
        key: ShardKey,
        paths: tuple[str, ...],
    ) -> dict[str, Any]:
        """Return the facts with which `insert_logs` inserts a queue, or a log of this `kind`."""
        entries = [self._make_entry(node, key if len(paths) > 1 else NO_KEY, log) for node in nodes]
        names = {entry.node: entry.collection.name for entry in entries}
        return {
            "role": self.role,
            "kind": kind if log.outbox else QUEUE,
            "paths": paths,
            "entries": tuple(map(entry_facts, entries)),
            "agreed": agreed_value_facts(agreed, names),
            "shared_timers": tuple(names[node] for node in self._shared_timers(nodes, log)),
            "unkeyed": ()
            if log.outbox
            else _queue_channels(self.inference.system, self.role, nodes),
        }

    def _shared_timers(self, entries: Sequence[str], log: LogImplementation) -> tuple[str, ...]:
        """Return the timers among some entries, if several replicas share their log."""
        system = self.inference.system
        if not log.outbox or system.sizes[self.role] == 1:
            return ()
        return tuple(entry for entry in entries if system.nodes[entry].kind == "periodic")

    def _make_entry(self, node: str, key: ShardKey, log: LogImplementation) -> LogEntrySource:
        """Return the `LogEntrySource` of a collection, with the guarantees that the log must keep.

        A log needs no durable outbox for a channel that only an earlier insertion made durable.
        """
        system = self.inference.system
        role = self.role
        found = next(
            collection
            for collection in system.program(role).collections
            if system.collection_id(role, collection.name) == node
        )
        is_channel = found.kind == "channel"
        if is_channel and log.outbox:
            guarantee = self._entry_guarantee(node)
            found = replace(found, durable=guarantee is not None, fifo=guarantee == "fifo")
        copies = self.options.copies(role)
        is_spread = node not in copies.logged(role) and copies.ways.is_spread(role, node)
        return LogEntrySource(
            node,
            found,
            is_channel and node in system.external_collections,
            key.column_indices(node),
            is_spread,
        )

    def _entry_guarantee(self, entry: str) -> Guarantee | None:
        """Return what the author has declared for an entry of a log, or what its rows need."""
        guarantees = self.options.channel_guarantees
        declared = (
            guarantees.system.nodes.get(entry) or self.inference.system.nodes[entry]
        ).collection
        needed = guarantees.log_entry_guarantee(self.role, entry, self.options.logs)
        return "fifo" if declared.fifo else needed or ("once" if declared.durable else None)

    def _insert_final_log(self, trial: _TrialLog, reasons: Mapping[str, str]) -> InsertionResult:
        """Insert the real log, with the entries and options that a trial has found."""
        role = self.role
        options = self.options
        after = trial.after
        paths = trial.paths
        log = trial.log
        before = self.before.real.deployed
        facts = self._log_facts(log, options.kind, trial.entries, trial.agreed, trial.key, paths)
        deployed = insert_logs(before, **facts)
        if trial.waits:
            deployed = with_waiting_logs(deployed, after, trial.going_on, role, paths)
        together: tuple[str, ...] = ()
        # Commands with agreed values cannot share a tick, because each has its own time stamp.
        # Nor can commands whose messages the receiver would take as one.
        is_alone = trial.agreed or options.channel_guarantees.sends_atomic_messages(role)
        if options.kind != "contract" and not is_alone:
            together, rules = command_batching_rules(after, role, paths)
            deployed = batch_commands(deployed, role=role, rules=tuple(rules))
        if not (options.is_serial and is_serial_queue(paths[0])):
            deployed = _with_snapshotted_tables(deployed, after, role, paths, trial.key)
        inserted = tuple(dict.fromkeys(added_rule_names(before, deployed)))
        # A rule with an aggregate submits a list of nodes, even if that is the whole roster.
        meant = partial(options.channel_guarantees.original_channels, self.inference.system)
        visits = options.channel_guarantees.message_paths.visits_at_role(role, meant(trial.entries))
        to_all = {one.arrival for one in visits} - {
            one.arrival
            for one in visits
            if one.at.kind != "every" or any(cause.at == one.at for cause in one.causes)
        }
        entries = [entry for entry in trial.entries if not to_all.issuperset(meant([entry]))]
        apart = _replica_specific_entries(after, role, paths[0], trial.sending, entries)
        order = replace(self._describe(trial, reasons, together), inserted=inserted, apart=apart)
        if isinstance(order, Queue) and order.siblings:
            nodes = options.channel_guarantees.system.nodes
            labels = tuple(row_label(nodes[entry].collection) for entry in order.siblings)
            deployed = with_sibling_order(deployed, role=role, path=paths[0], labels=labels)
        return InsertionResult(deployed, (order,))

    def _describe(
        self, trial: _TrialLog, reasons: Mapping[str, str], together: Sequence[str]
    ) -> Order:
        """Return a trial's log or queue as the plan shows it, with only the user's collections."""
        options = self.options
        layout = trial.layout
        system = options.channel_guarantees.system
        meant = partial(options.channel_guarantees.original_channels, self.inference.system)
        reasons = {meant_id: reasons[id] for id in trial.entries for meant_id in meant([id])}
        entries = tuple(entry for entry in reasons if entry in system.nodes)
        labels = {row_label(system.nodes[entry].collection) for entry in entries}
        is_unsharded = options.shards > 1 and len(trial.paths) == 1
        common: dict[str, Any] = {
            "role": self.role,
            "points": tuple(point.id for point in self.points),
            "rules": tuple(dict.fromkeys(point.rule for point in self.points)),
            "entries": entries,
            "reasons": tuple(reasons[entry] for entry in entries),
            "gate": trial.key.names,
            "layout": layout.kind,
            "why_layout": layout.why,
            "together": tuple(
                entry for entry in together if entry.removesuffix(FOR_SOME) in labels
            ),
            "why_whole": self._why_unsharded(trial) if is_unsharded else "",
            "agreed": trial.agreed.rules,
            "waits": trial.waits,
        }
        if not trial.log.outbox:
            follows = bool(layout.sender) and layout.kind != "shards"
            guarantees = options.channel_guarantees
            single = [entry for entry in entries if entry in trial.entries]
            siblings = sibling_order(guarantees.message_paths, self.role, single)
            why = tuple((point.rule, point.why) for point in self.points if options.is_serial)
            return Queue(**common, follows_one_sender=follows, siblings=siblings, unflagged=why)
        submitted = [
            entry
            for entry in entries
            if any(unit.role not in options.logs for unit in system.producers[entry])
        ]
        # Unless a deduplicated channel carries them, a replica submits its rows like a client.
        overtaking = [
            entry
            for entry in entries
            if entry in submitted
            or (
                entry in trial.entries
                and any(unit.role != self.role for unit in system.producers[entry])
            )
        ]
        nodes = self.inference.system.sizes[self.role]
        mechanism = Consensus if nodes > 1 else SingleNodeLog
        return mechanism(
            **common,
            protocol=trial.log.what,
            nodes=nodes,
            shards=len(trial.paths),
            only_sender="" if trial.agreed else layout.sender,
            unordered=tuple(entry for entry in overtaking if not self._is_fifo(entry)),
            unkept=tuple(entry for entry in overtaking if not self._entry_guarantee(entry)),
            timers=self._shared_timers(trial.entries, trial.log),
        )

    def _is_fifo(self, entry: str) -> bool:
        return self._entry_guarantee(entry) == "fifo"

    def _why_unsharded(self, trial: _TrialLog) -> str:
        """Return the rule that keeps the log from being sharded, and the reason, as text."""
        if not trial.log.outbox:
            return "each of its nodes has a queue of its own, and shares no log"
        if trial.agreed:
            return f"{trial.agreed.rules[0]} needs an agreed time or draw, which one log must give"
        system = self.inference.system
        if fifo := next(filter(self._is_fifo, trial.entries), None):
            return f"{fifo} is a FIFO channel, and several logs would not keep its order"
        names = {
            system.collection_id(self.role, collection.name): collection.name
            for collection in system.program(self.role).collections
        }
        gateless = min(self.points, key=lambda point: len(point.gate))
        return sharding_obstacle(
            system.program(self.role), [names[entry] for entry in trial.entries]
        ) or (f"{gateless.rule} needs one order for rows that differ in every key: {gateless.why}")


def _replica_specific_entries(
    after: Inference, role: str, path: str, sending: RewrittenSenders, entries: Sequence[str]
) -> tuple[str, ...]:
    """Return the entries whose rows change the tables of some replicas and not of the others."""
    system = after.system
    if system.roles[role].size == 1:
        return ()
    tables = [
        id
        for id, node in system.nodes.items()
        if node.role == role and node.persisted and not is_protocol_owned(system, role, id)
    ]
    forwarded = {trigger.collection.name for _, trigger, _ in sending.forwarded}
    apart = []
    for entry in entries:
        name = system.nodes[entry].collection.name
        if FOR_SOME not in sending.forms.get(name, ()) or name in forwarded:
            continue
        ordered = system.collection_id(role, delivered_collection_name(path, name))
        if any(nx.has_path(system.digraph, ordered, table) for table in tables):
            apart.append(entry)
    return tuple(apart)


def _common_scope_columns(points: Sequence[Point]) -> tuple[str, ...]:
    """Return the columns that are in the `gate` of every point.

    The log can be sharded by these columns.
    """
    gates = [point.gate for point in points]
    return tuple(column for column in gates[0] if all(column in gate for gate in gates))


def _queue_channels(system: AnalysisGraph, role: str, entries: Sequence[str]) -> tuple[str, ...]:
    """Return the channels with a key that lead only into the queues of a role."""
    channels = [system.nodes[entry] for entry in entries if system.nodes[entry].kind == "channel"]
    return tuple(
        row_label(node.collection)
        for node in channels
        if any(column.key for column in node.collection.columns)
        if not node.lattices and all(unit.role == role for unit in system.readers[node.id])
    )


def _with_snapshotted_tables(
    deployed: CompiledCluster, inference: Inference, role: str, paths: Sequence[str], key: ShardKey
) -> CompiledCluster:
    """Make the tables that depend on the log alone durable, and part of its snapshots."""
    modules = tuple(f"{path}." for path in paths)
    shard_places = key.places if len(paths) > 1 else ()
    # The replicas of a log must stay equal.  Only behind a queue may a table forget.
    declared = {collection.name for collection in role_of(deployed, role).program.collections}
    is_log = f"{paths[0]}.imaged" in declared
    forgetful = set() if is_log else DeclaredIntent(inference.system).forgetful
    tables = tuple(
        (name, tuple(places[id] for places in shard_places if id in places))
        for name in sorted(log_determined_tables(inference, role))
        if not name.startswith(modules)
        for id in (inference.system.collection_id(role, name),)
        if id not in forgetful
    )
    return snapshot_tables(deployed, role=role, paths=tuple(paths), tables=tables)


def with_unproved_tables(
    deployed: CompiledCluster, system: AnalysisGraph, report: Report
) -> CompiledCluster:
    """Tell each log which tables in its snapshots are not proved to be equal at all replicas."""
    doubted = {
        verdict.collection
        for verdict in report.verdicts
        if verdict.own or verdict.word in (FLAGGED, "accepted")
    }
    for role in deployed.deployment.roles:
        for path in log_dependents(role.program):
            program = role_of(deployed, role.name).program
            saved = (
                atom
                for rule in program.rules
                if rule.head == f"{path}.part"
                for atom in atoms_of(rule)
            )
            names = {atom.collection for atom in saved if atom.collection != f"{path}.imaged"}
            tables = sorted(
                name for name in names if system.collection_id(role.name, name) in doubted
            )
            if tables:
                deployed = list_unproved_tables(
                    deployed, role=role.name, path=path, tables=tuple(tables)
                )
    return deployed
