"""Which points of order get a queue or a log, and their insertion at all roles.

- Two messages compete, and more may always come: an order decides which is first.
- A rule passes on only the first of several messages.  It needs an order even if all replicas agree
  without one, because two messages of one tick would both be the first.
- Each of several stated copies sends a row that must count once.  A log deduplicates that row.
- A rule needs two messages in one tick.  Nothing is inserted: the author must say how long one
  waits for the other.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from bloomish.analysis.check_result import Point, Report
from bloomish.analysis.coordination.attempt.plan_in_progress import (
    PlanAttempt,
    RoleAndRule,
    role_and_rule_of,
    unflagged_point,
)
from bloomish.analysis.coordination.channels.reliable_delivery import with_deliveries
from bloomish.analysis.coordination.editing.program_editing import row_label
from bloomish.analysis.coordination.facts.log_placement import group_points_by_role, minimum_cut
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.facts.message_paths.path_tracing import Logs
from bloomish.analysis.coordination.facts.queue_rules import Obstacle
from bloomish.analysis.coordination.intent.channel_guarantees import logged_arrivals_by_role
from bloomish.analysis.coordination.order.agreed_time_and_random import rules_needing_agreed_values
from bloomish.analysis.coordination.order.insertion_draft import (
    LogOptions,
    OrderDraft,
    OrderedDeployment,
)
from bloomish.analysis.coordination.order.insertion_draft_editing import (
    add_log,
    add_order,
    add_send_deduplication,
    rules_sharing_tables_with,
)
from bloomish.analysis.coordination.order.mechanism import Consensus, Queue
from bloomish.analysis.coordination.order.queue_choices import QueueChoices
from bloomish.analysis.coordination.order.soft_state import points_of_unlogged_copies
from bloomish.analysis.coordination.plan.coordination_plan import InsertionResult
from bloomish.analysis.coordination.seal.mechanism import Seal
from bloomish.analysis.coordination.seal.seal_selection import why_no_order
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import NONDET
from bloomish.analysis.points_of_order import PointKind
from bloomish.ir.graph_searches import reachable_from


def points_needing_order(attempt: PlanAttempt) -> list[Point]:
    """Return the points that get a queue or a log.  `ChannelGuarantees` says which."""
    if attempt.request.option:
        is_forced = Consensus.is_forced(attempt) or Queue.is_forced(attempt)
        return attempt.open_points if is_forced else []
    flagged = {*map(role_and_rule_of, attempt.open_points)}
    copies = points_of_unlogged_copies(attempt)
    unflagged = (
        *attempt.interfering_points,
        *attempt.deduplication_points,
        *(point for point in copies if role_and_rule_of(point) not in flagged),
    )
    points = [
        *attempt.open_points,
        *(point for point in unflagged if role_and_rule_of(point) not in attempt.given_up),
    ]
    awaiting = _rules_awaiting_a_commit(attempt)
    return [
        point
        for point in points
        if not (attempt.transactions.is_needed_by(point) or role_and_rule_of(point) in awaiting)
    ]


def _rules_awaiting_a_commit(attempt: PlanAttempt) -> set[RoleAndRule]:
    """Return the rules that share tables with a part whose commit is yet to be inserted.

    An order for them would take the part, too, and a refusal could then no longer abort it.  The
    commit takes their rows instead.  Only a store that has such an order keeps it.
    """
    transactions, kept = attempt.transactions, attempt.request.kept
    claim = transactions.transaction_channels
    parts = claim.channels | {arrival for _, arrival in claim.home}
    labels = {row_label(transactions.system.nodes[part].collection) for part in parts}
    if kept.has_two_queues or labels & kept.commands:
        return set()
    needed = {
        role_and_rule_of(one) for one in attempt.open_points if transactions.is_needed_by(one)
    }
    return {
        (role, rule)
        for role in claim.roles
        for group in rules_sharing_tables_with(attempt.result.inference, role, parts)
        if any((role, one) in needed for one in group)
        for rule in group
    }


def with_orders(attempt: PlanAttempt) -> PlanAttempt:
    """Refuse the points that no order can settle, and insert the orders for the others."""
    if not attempt.request.option:
        for point in points_needing_order(attempt):
            if why := why_no_order(attempt, point):
                attempt.refuse_point(point, why)
    if not (points := points_needing_order(attempt)):
        return attempt
    later = _clocks_settled_at_sender(attempt, points)
    points = [point for point in points if point not in later]
    attempt.take(_orders_for(attempt, points), points)
    return attempt


def _orders_for(attempt: PlanAttempt, points: Sequence[Point]) -> InsertionResult:
    """Insert the logs, and then the queues.  Replicas count as one node behind their log."""
    draft = _new_draft(attempt, points)
    options = draft.options
    groups = group_points_by_role(draft.inference, points)
    # Several logs have no common order, and so cannot number their messages.
    if not options.is_forced and options.shards == 1:
        for send in [*options.channel_guarantees.replicated_sends(draft.planned_logs, draft.parts)]:
            add_send_deduplication(draft, send)
    if not attempt.request.kept.has_two_queues:  # either of them may hold commands
        draft.options = replace(draft.options, queued_with=partial(_queued_with, attempt, draft))
    for role in draft.planned_logs:
        _add_log_of(draft, role, groups.pop(role)[0])
    for role, (own, _) in groups.items():
        add_order(draft, role, own)
    return draft.result()


def with_serial_queues(attempt: PlanAttempt, obstacles: Sequence[Obstacle]) -> PlanAttempt:
    """Give a queue to each role whose rows are not proved safe to share a tick.

    Such a queue must cost no proof.  Without it, the audit names the arrivals that lack it.
    Copies need one order, and so they get a log instead.
    """
    for role in dict.fromkeys(obstacle.arrival.role for obstacle in obstacles):
        own = [obstacle for obstacle in obstacles if obstacle.arrival.role == role]
        readers = attempt.result.inference.system.readers
        reasons = {
            unit: obstacle.why
            for obstacle in own
            for unit in readers.get(obstacle.arrival.id, ())
            if unit.role == role
        }
        points = [unflagged_point(f"Q{unit.id}", unit, why) for unit, why in reasons.items()]
        if not points:
            continue
        arrivals = [obstacle.arrival.id for obstacle in own]
        queued = attempt.copy()
        if _reach_unlogged_copies(attempt, role, arrivals):
            queued.take(_orders_for(attempt, points), points)
        else:
            add_order(draft := _new_draft(attempt, points, {role: arrivals}), role, points)
            queued.take(draft.result(), points)
        queued = with_deliveries(queued)  # the queue's own tables are durable
        if len(queued.unguarded) <= len(attempt.unguarded):
            attempt = queued
    return attempt


def _reach_unlogged_copies(attempt: PlanAttempt, role: str, arrivals: Sequence[str]) -> bool:
    """Return whether arrivals use inferred copies whose only point another role has hidden."""
    logs = logged_arrivals_by_role(attempt.insertions)
    if attempt.request.option or role in logs:
        return False
    tables = attempt.channel_guarantees.replication_analysis(logs, role).touched_tables
    return any(table.needs_log and not table.stated for table in tables(role, arrivals))


def _clocks_settled_at_sender(attempt: PlanAttempt, points: Sequence[Point]) -> list[Point]:
    """Return the points that send a time, if their role orders the rule's arrivals anyway.

    That order agrees on the time.  So a receiver that has no point of its own needs no queue.
    """
    inference = attempt.result.inference
    stored = attempt.request.kept
    clocks = [point for point in points if point.kind == PointKind.CLOCK.value]
    others = group_points_by_role(inference, [point for point in points if point not in clocks])
    ordered = {*others, *stored.logs, *stored.queues}

    def is_settled(point: Point) -> bool:
        receivers = group_points_by_role(inference, [point])
        if point.role not in others or not ordered.isdisjoint(receivers):
            return False
        entries = minimum_cut(inference, point.role, others[point.role][1]).entries
        return point.rule in rules_needing_agreed_values(inference, point.role, entries).rules

    return [*filter(is_settled, clocks)]


def _queued_with(
    attempt: PlanAttempt,
    draft: OrderDraft,
    role: str,
    entries: Sequence[str],
    after: Inference,
    report: Report,
) -> list[str]:
    """Return the arrivals that a role's queue must take if it takes these entries.

    `after` and `report` judge the role with that queue.  Its verdicts may be weaker than before.
    """
    meant = attempt.channel_guarantees.original_channels(draft.inference.system, entries)
    insertions = [*attempt.insertions, *draft.result().insertions]
    drafted = replace(attempt, insertions=insertions, result=replace(attempt.result, report=report))
    wanted = QueueChoices(drafted, {**draft.cuts, role: meant}).wanted().get(role, [])
    return [*dict.fromkeys((*wanted, *_hidden_arrivals(attempt, role, after)))]


def _hidden_arrivals(attempt: PlanAttempt, role: str, inference: Inference) -> list[str]:
    """Return the arrivals whose order matters, although no point of the role can show that yet.

    Their rows depend on a point of another role, which hides the points behind it.  Once that role
    has its order, they would need a second queue, and two queues have no common order.
    """
    ways = attempt.channel_guarantees.message_paths
    parts = attempt.transactions.transaction_channels.channels
    visits = [visit for visit in ways.visits if visit.role == role and visit.arrival not in parts]
    hidden = (visit for visit in visits if inference.modes.get(visit.arrival) is NONDET)
    touched = {touch.table for visit in hidden for touch in visit.touches}
    tables = touched & {one.table for visit in visits for one in ways.conflicting_accesses(visit)}
    return [
        visit.arrival for visit in visits if any(touch.table in tables for touch in visit.touches)
    ]


def _new_draft(
    attempt: PlanAttempt, points: Sequence[Point], serial: Mapping[str, list[str]] | None = None
) -> OrderDraft:
    """Return an empty draft for some points.  With `serial`, it is for these queues alone."""
    now = attempt.result
    guarantees = attempt.channel_guarantees
    options = LogOptions(
        guarantees,
        logged_arrivals_by_role(attempt.insertions),
        kind=attempt.request.log,
        shards=attempt.request.shards,
        racing={*map(role_and_rule_of, now.report.races.unguarded)},
        waiting=_settled_by_waiting(attempt),
        calm=_rules_without_a_point(attempt),
        only_logs=Consensus.is_forced(attempt),
        only_queues=Queue.is_forced(attempt),
        queued=serial or QueueChoices(attempt).wanted(),
    )
    if serial:
        options = replace(options, only_logs=False, only_queues=False, is_serial=True)
    roles = group_points_by_role(now.inference, points)
    entries = {
        role: minimum_cut(now.inference, role, goals).entries for role, (_, goals) in roles.items()
    }
    return OrderDraft(
        options=options,
        parts=attempt.transactions.transaction_channels.channels,
        done=OrderedDeployment(InsertionResult(now.deployed), now.deployed),
        unordered=now.deployed,
        inference=now.inference,
        cuts=entries,
        planned_logs=_planned_logs(options, entries),
    )


def _settled_by_waiting(attempt: PlanAttempt) -> set[RoleAndRule]:
    sealed = ((seal.role, rule) for seal in attempt.insertions_of(Seal) for rule in seal.rules)
    return {*sealed, *attempt.request.refused}.difference(map(role_and_rule_of, attempt.unguarded))


def _rules_without_a_point(attempt: PlanAttempt) -> set[RoleAndRule]:
    now = attempt.result
    units = (one.unit for one in now.inference.conclusions)
    hidden = (one.unit for one in now.inference.conclusions if one.mode is NONDET)
    own = {(unit.role, unit.rule.name) for unit in units if not unit.rule.origin}
    own -= {(unit.role, unit.rule.name) for unit in hidden}
    return own.difference(map(role_and_rule_of, (*now.report.points, *now.agreed)))


def _planned_logs(options: LogOptions, entries: Mapping[str, Sequence[str]]) -> Logs:
    """Return the roles that need a log for their entries, with what goes through it.

    The role nearest to the inputs is decided first, because its log may spare a later role one.
    """
    guarantees = options.channel_guarantees
    logs: dict[str, Collection[str]] = {}
    while wanting := [
        role for role in entries if role not in logs and options.wants_log(role, entries[role])
    ]:
        role = min(wanting, key=lambda name: guarantees.message_depth(name, entries[name]))
        copies = options.copies(role)
        soft = (copies.ways.touches[table] for table in copies.soft_tables(role))
        beside = {visit.arrival for touches in soft for visit, touch in touches if touch.writes}
        logs[role] = copies.logged(role).union({*entries[role]} - beside)
        options = replace(options, logs={**options.logs, **logs})
    return logs


def _add_log_of(draft: OrderDraft, role: str, points: Sequence[Point]) -> None:
    """Give one role its log.  The rules that use tables which vary get an order of their own."""
    beside = set() if draft.options.is_forced else _rules_outside_log(draft.options, role)

    def is_beside(point: Point) -> bool:
        _, goals = group_points_by_role(draft.inference, [point]).get(role, ((), ()))
        return bool(goals) and all(goal.rule.name in beside for goal in goals)

    logged = [point for point in points if not is_beside(point)]
    add_log(draft, role, logged or points, beside)
    if logged and (others := [point for point in points if point not in logged]):
        add_order(draft, role, others, {point.rule for point in logged})


def _rules_outside_log(options: LogOptions, role: str) -> set[str]:
    """Return the rules that stay out of a role's log, because they use tables that vary."""
    copies = options.copies(role)
    logged = copies.logged(role)
    says = copies.stated.declared_kind
    visits = [visit for visit in copies.ways.visits if visit.role == role]
    behind = {rule for visit in visits if visit.arrival in logged for rule in visit.rules}
    soft = copies.soft_tables(role)
    varying = [
        visit
        for visit in visits
        if any(says(touch.table) == "varies" or touch.table in soft for touch in visit.touches)
    ]

    def sharing_a_table(visit: Visit) -> Iterator[Visit]:
        return (other for touch in visit.touches for other, _ in copies.ways.touches[touch.table])

    # A whole feature stays outside if it shares no table with the log.  A stored log may have it.
    if role not in options.channel_guarantees.stored_plan.logs:
        for feature in [reachable_from([visit], sharing_a_table) for visit in varying]:
            varying += feature if logged.isdisjoint(visit.arrival for visit in feature) else ()
    return {rule for visit in varying for rule in visit.rules} - behind
