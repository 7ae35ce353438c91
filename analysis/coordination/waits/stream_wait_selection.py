"""Chooses the waits for windows and rounds, and says in a plan what they do.

`analysis/streams` inserts them.  A program with a watermark always gets its waits, before any other
mechanism, and the order of time before the order of arrival.

Rounds and quiescence wait for the end of all input.  So they replace an order, whose results depend
on timing, only if the program says when its input ends, or if a final output needs them.

Nothing else is inserted for a rule that waits or feeds a wait.  So the prover judges these rules
as soon as the waits are inserted: see `_objections`.  That decides whether a wait is inserted.
The table then goes on with the program that has the waits.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from itertools import chain

from bloomish import ir
from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.attempt.plan_in_progress import (
    LOSSES,
    AnalysedDeployment,
    PlanAttempt,
    PlanRequest,
    RoleAndRule,
    analyse_deployment,
    role_and_rule_of,
)
from bloomish.analysis.coordination.channels.channel_rewrites import apply_one_rewrite
from bloomish.analysis.coordination.channels.reliable_delivery import points_needing_delivery
from bloomish.analysis.coordination.editing.program_editing import added_rule_names
from bloomish.analysis.coordination.order.mechanism import Order
from bloomish.analysis.coordination.plan.coordination_plan import (
    Insertion,
    InsertionRefusal,
    Proposal,
)
from bloomish.analysis.coordination.seal.seal_insertion import why_not_sealable
from bloomish.analysis.coordination.seal.seal_selection import points_needing_seals
from bloomish.analysis.coordination.waits.final_output_lookups import final_lookups
from bloomish.analysis.coordination.waits.mechanism import (
    Quiescence,
    Rounds,
    TimeOrder,
    Wait,
    Watermark,
)
from bloomish.analysis.coordination.waits.stream_wait_editing import (
    Form,
    declare_end,
    keep_earliest_rows,
    merge_in_channels,
    programs_with_waits,
)
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.streams.min_time_rewrite import with_earliest_rows
from bloomish.analysis.streams.monotone_time_functions import choice_names
from bloomish.analysis.streams.order_dependent_rules import order_dependent_rules
from bloomish.analysis.streams.quiescence_waits import may_retract, with_quiescence_waits
from bloomish.analysis.streams.round_barriers import END
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.time_order_queue import describe_ties, entry_key_columns
from bloomish.analysis.streams.wait_insertion import DeploymentWithWaits
from bloomish.analysis.streams.watermark_insertion import (
    analyse_windows,
    watermarked_columns,
)
from bloomish.analysis.streams.window_analysis import (
    CannotWait,
    TimeOrderQueue,
    WindowedRule,
)
from bloomish.analysis.verdicts.verdict_selection import FLAGGED
from bloomish.ir.text import expr_text
from bloomish.notation.cluster import CompiledCluster

ROUNDS = (
    "a rule may act on a round before all its rows have come. If the input ends, declare `done = "
    'input(yes=bool)` and `assume("ends", done)`: then each round waits for the one before'
)
LIVE = (
    "a live view shows each window while it fills, so the rows that it reads are never deleted. "
    "With `final=True`, it gets each window once, and these rows can go"
)
ARRIVAL = "rows are taken in the order of arrival, so the results are not final: runs may differ"
GIVE_A_TIME = (
    ". Give it a time column, and insert it where the watermark is. If it only asks for rows, "
    "show these in an output instead"
)
IN_A_CYCLE = (
    ". In a cycle, merge the values into a table such as `table(vertex=Key(int), best=Min(int))`, "
    "and send what that table has"
)
NO_ORDER = "Its rows cannot have the order of time"
NO_REST = "It cannot wait for quiescence"
ENDLESS = (
    "it reads all earlier rows, so these are never deleted. Give the condition a second bound, as "
    "in `time - 86400 <= since`. Or keep one row for each key, and replace it with `<+-` when a "
    "row of the stream arrives: such rules get their rows in the order of time"
)


def wants_windows(attempt: PlanAttempt) -> bool:
    return attempt.may_insert_waits and attempt.has_watermark


def _is_a_batch(attempt: PlanAttempt) -> bool:
    """Return whether a program may wait for the end of its input."""
    return attempt.may_insert_waits and not (attempt.request.option or attempt.has_watermark)


def may_have_rounds(attempt: PlanAttempt) -> bool:
    return _is_a_batch(attempt) and bool(attempt.open_points)


def with_windows(empty: PlanAttempt) -> PlanAttempt:
    """Insert the waits of a program with a watermark.  The order of time comes first."""
    start = empty.start
    request = empty.request
    is_narrow = empty.request.kept.takes_first_windows
    flow = StreamGraph(start.deployed.deployment)
    survey = analyse_windows(flow, watermarked_columns(flow))
    if not is_narrow and (earliest := with_earliest_rows(start.deployed, survey)):
        earliest = keep_earliest_rows.noted(start.deployed, earliest)
        changed = StreamGraph(earliest.deployment)
        if len(analyse_windows(changed, watermarked_columns(changed)).waiting_rules()) > len(
            survey.waiting_rules()
        ):
            start = replace(start, deployed=earliest)
            flow = changed
    stream = flow.downstream_collections(column.of for column in watermarked_columns(flow))

    def form_with(ordered: Sequence[str]) -> Form:
        return _chosen_form(
            programs_with_waits(start.deployed, "for windows", is_narrow, (*ordered,))
        )

    flagged = {(point.role, point.rule) for point in start.report.unguarded}
    may_order = not (is_narrow or request.option)
    racing = _roles_needing_order(flow, stream, flagged) if may_order else []
    lookups = final_lookups(flow) if may_order and not request.kept.has_eager_lookups else ()
    looking_up = (lookup.unit.role for lookup in lookups if lookup.event in stream)
    roles = [*dict.fromkeys((*racing, *looking_up))]
    form = form_with(roles)
    if roles != racing and _objections(form):
        # A missing row must not get a program refused.  Without the wait, the plan warns.
        form = min(form, form_with(racing), key=_count_objections)
    attempt = _attempt_with_waits(start, form, request, Watermark)
    attempt.proposals += _reclaiming_proposals(flow, form[0])
    attempt.stream = frozenset(flow.ids[name] for name in stream)
    attempt.without_time_order = form[0].unordered
    return attempt


def has_waits(attempt: PlanAttempt) -> bool:
    return not attempt.request.may_wait


def with_notes_on_waits(attempt: PlanAttempt) -> PlanAttempt:
    """Say which rules the waits leave flagged, and which rows lack the order of time."""
    for point in attempt.unguarded:
        if why := attempt.request.refused.get(at := role_and_rule_of(point)):
            attempt.refusals[at] = InsertionRefusal(point.id, point.rule, point.span, why)
    stream, unordered = attempt.stream, attempt.without_time_order
    for place, insertion in enumerate(attempt.insertions):
        if isinstance(insertion, Order) and not stream.isdisjoint(insertion.entries):
            timeless = ", ".join(entry for entry in insertion.entries if entry not in stream)
            why = f"{timeless} has no time" if timeless else unordered.get(insertion.role, "")
            warning = ARRIVAL + (f". They cannot have the order of time: {why}" if why else "")
            attempt.insertions[place] = replace(
                insertion, warning=warning + GIVE_A_TIME * bool(timeless)
            )
    _add_refusal_reasons(attempt, {role: f"{NO_ORDER}: {why}" for role, why in unordered.items()})
    return attempt


def _shrinking_final_outputs(flow: StreamGraph, rules: Iterable[RuleNode]) -> list[str]:
    """Return the final outputs behind some rules that may lose a row when more rows arrive."""
    return [
        flow.ids[name]
        for name in flow.downstream_collections(map(flow.head_collection, rules))
        if flow.declared[name].final
        if any(may_retract(flow, maker, lattices=True) for maker in flow.makers[name])
    ]


def _add_refusal_reasons(attempt: PlanAttempt, reasons: Mapping[str, str]) -> None:
    """Add a reason to each refusal of these roles."""
    roles = {point.id: point.role for point in attempt.unguarded}
    for refusal in attempt.all_refusals():
        if (role := roles[refusal.point]) in reasons:
            attempt.refusals[role, refusal.rule] = replace(
                refusal, why=f"{refusal.why}. {reasons[role]}"
            )


def _roles_needing_order(
    flow: StreamGraph, stream: Set[CollectionName], flagged: Set[tuple[str, str]]
) -> list[str]:
    """Return the roles whose rules depend on order, if a flagged rule shows that this matters."""

    def matters(rule_node: RuleNode) -> bool:
        if flow.declared[flow.head_collection(rule_node)].upsert:
            return True
        near = flow.downstream_collections([flow.head_collection(rule_node)]) | {
            *flow.body_collections(rule_node)
        }
        rules = (
            other
            for other in flow.rules
            if other.role == rule_node.role and flow.head_collection(other) in near
        )
        return any((other.role, other.rule.name) in flagged for other in rules)

    return [
        *dict.fromkeys(
            rule_node.role
            for rule_node in order_dependent_rules(flow, stream)
            if matters(rule_node)
        )
    ]


def _objections(form: Form) -> dict[Point, str]:
    """Return the flagged points of the rules that wait or feed a wait, each with the reason."""
    rules = _rules_without_order(form[0])
    points = analyse_deployment(form[0].deployed).report.unguarded if rules else ()
    return {
        point: rules[role_and_rule_of(point)] or point.why
        for point in points
        if role_and_rule_of(point) in rules
    }


def _count_objections(form: Form) -> tuple[int, int]:
    """Count those `_objections` that are known races, and all of them."""
    if not (points := _objections(form)):
        return 0, 0
    races = analyse_deployment(form[0].deployed).report.races.unguarded
    return sum(point in points for point in races), len(points)


def _chosen_form(forms: Iterator[Form]) -> Form:
    """Return the form with all keys, unless invariants in their place settle a rule that waits."""
    first = next(forms)
    return min((first, *forms), key=_count_objections) if _objections(first) else first


def _forms_with_rounds(attempt: PlanAttempt) -> Iterator[Form]:
    is_narrow = attempt.request.kept.takes_first_windows
    return programs_with_waits(attempt.start.deployed, "for rounds", is_narrow)


def _lacks_an_end(waiting: DeploymentWithWaits) -> bool:
    return any(name.name == END for name in waiting.ends)


def with_rounds(attempt: PlanAttempt) -> PlanAttempt:
    """Insert rounds if a final output needs them, or if their input ends and they spare an order.

    A seal is cheaper, so the rules that it can settle are no reason.
    """
    forms = _forms_with_rounds(attempt)
    if not (first := next(forms, None)):
        return attempt
    now = attempt.result
    flow = StreamGraph(attempt.start.deployed.deployment)
    finals = _shrinking_final_outputs(flow, (wait.stated for wait in first[0].waits))
    is_final = not {*finals}.isdisjoint(_flagged_final_outputs(now))
    if _lacks_an_end(first[0]) and not is_final:
        return attempt
    rules = _rules_without_order(first[0])
    sealed = points_needing_seals(attempt)
    cheaper = [point for point in sealed if not why_not_sealable(now.inference, now.report, point)]
    cheaper += points_needing_delivery(attempt)
    if rules.keys().isdisjoint(role_and_rule_of(p) for p in attempt.unguarded if p not in cheaper):
        return attempt
    form = _chosen_form(chain([first], forms))
    roles = {role for role, _ in rules}
    left = analyse_deployment(form[0].deployed).report.unguarded
    if not is_final and any(point.role in roles for point in left):
        return attempt
    return _attempt_with_waits(attempt.start, form, attempt.request, Rounds)


def may_advise_rounds(attempt: PlanAttempt) -> bool:
    return _is_a_batch(attempt) and bool(attempt.insertions_of(Order)) and not attempt.unguarded


def with_advice_on_rounds(attempt: PlanAttempt) -> PlanAttempt:
    """Let each order warn if rounds would replace it, had the input an end."""
    first = next(_forms_with_rounds(attempt), None)
    if first and _lacks_an_end(first[0]):
        rules = {wait.stated.rule.name for wait in first[0].waits}
        for place, insertion in enumerate(attempt.insertions):
            if isinstance(insertion, Order) and not rules.isdisjoint(insertion.rules):
                attempt.insertions[place] = replace(insertion, warning=ROUNDS)
    return attempt


def needs_quiescence(attempt: PlanAttempt) -> bool:
    """Return whether a final output is flagged, and may wait for the end of all input."""
    if not _is_a_batch(attempt) or attempt.request.kept.takes_first_windows:
        return False
    # If the input ends job by job, quiescence would come only once.
    programs = (role.program for role in attempt.start.deployed.deployment.roles)
    by_jobs = any(one.kind == "ends" and one.key for each in programs for one in each.assumptions)
    return not by_jobs and bool(_flagged_final_outputs(attempt.result))


def prefers_quiescence(attempt: PlanAttempt) -> bool:
    """Return whether a final output would depend on an order, although all inputs end."""
    return needs_quiescence(attempt) and all(
        any(assumption.kind == "ends" for assumption in role.program.assumptions)
        for role in attempt.start.deployed.deployment.roles
        if any(collection.kind == "input" for collection in role.program.collections)
    )


def _flagged_final_outputs(result: AnalysedDeployment) -> list[str]:
    nodes = result.inference.system.nodes
    found = (verdict.collection for verdict in result.report.verdicts if verdict.word == FLAGGED)
    return [id for id in found if id in nodes and nodes[id].collection.final]


def with_quiescence(attempt: PlanAttempt, is_last: bool = False) -> PlanAttempt:
    """Let the program as it is written wait for quiescence, unless the prover objects.

    No wait can stand behind a seal or an order, so those that `attempt` has are left out.  If no
    row comes after this one, a missing proof is no objection: no row is handed out too early.
    """
    try:
        start, rewrites = _prepared_for_quiescence(attempt)
        form = _chosen_form(programs_with_waits(start.deployed, "for quiescence"))
    except CannotWait as fault:
        why = str(fault)
    else:
        rest = _attempt_with_waits(start, form, attempt.request, Quiescence)
        rest.insertions += rewrites
        points = [*_objections(form)]
        if _is_no_worse(rest, points, attempt) if is_last else not points:
            return rest
        points = points or [*rest.unguarded]
        why = "; ".join(f"{point.rule}: {point.why}" for point in points) + IN_A_CYCLE
    if is_last:
        roles = attempt.start.deployed.deployment.roles
        _add_refusal_reasons(attempt, {role.name: f"{NO_REST}: {why}" for role in roles})
    return attempt


def _is_no_worse(rest: PlanAttempt, objections: Sequence[Point], attempt: PlanAttempt) -> bool:
    """Return whether quiescence may replace the insertions of an attempt.

    An attempt without a race can run.  It gives way only if the wait leaves no race to later rows.
    """
    races = [point for point in rest.result.report.races.unguarded if point.kind not in LOSSES]
    if attempt.result.report.races.unguarded:
        return {*races}.isdisjoint(objections)
    return not races and len(objections) <= len(attempt.unguarded)


def _prepared_for_quiescence(attempt: PlanAttempt) -> tuple[AnalysedDeployment, list[Insertion]]:
    """Return the program with its inputs for ends and the types of its channels, and its rewrites.

    A rewrite may change a view, so it must come before the waits copy that view.
    """
    start = attempt.start
    deployed = merge_in_channels(
        _with_end_of_stream_inputs(start.deployed, attempt.result.deployed)
    )
    rewrites: list[Insertion] = []
    while True:
        waits = analyse_deployment(with_quiescence_waits(deployed).deployed)
        if not (found := apply_one_rewrite(deployed, waits.inference.system, waits.report)):
            return replace(start, deployed=deployed), rewrites
        deployed, rewrite = found
        rewrites.append(rewrite)


def _with_end_of_stream_inputs(
    deployed: CompiledCluster, sealed: CompiledCluster
) -> CompiledCluster:
    """Declare the inputs with which clients would end the streams of a seal.

    So a client ends its input in the same way, whichever of the two mechanisms is inserted.
    """
    for role in sealed.deployment.roles:
        declared = {collection.name: collection for collection in role.program.collections}
        for assumption in role.program.assumptions:
            if assumption.kind == "ends" and not assumption.key:
                input = declared[assumption.collection]
                deployed = declare_end(deployed, role=role.name, input=input, assumption=assumption)
    return deployed


def _rules_without_order(waiting: DeploymentWithWaits) -> dict[RoleAndRule, str]:
    """Return the rules that wait, or feed a wait, as `PlanRequest.refused` has them."""
    ordered = (rule_node for queue in waiting.queues for rule_node in queue.rules)
    feeding = (*waiting.feeding, *ordered, *(wait.stated for wait in waiting.waits))
    reasons = dict.fromkeys(feeding, "") | dict(waiting.hindrances)
    return {(rule_node.role, rule_node.rule.name): why for rule_node, why in reasons.items()}


def _attempt_with_waits(
    start: AnalysedDeployment, form: Form, request: PlanRequest, mechanism: type[Wait]
) -> PlanAttempt:
    """Return an attempt that begins with the waits, and has the program's other points open."""
    waiting, keys = form
    waits = analyse_deployment(waiting.deployed) if waiting.waits or waiting.queues else start
    request = replace(request, refused=_rules_without_order(waiting), may_wait=False)
    attempt = PlanAttempt.begin(waits, request)
    attempt.insertions += (_time_order_insertion(start, waiting, queue) for queue in waiting.queues)
    if waiting.waits:
        attempt.insertions.append(_wait_insertion(start, waiting, keys, mechanism))
    return attempt


def _reclaiming_proposals(flow: StreamGraph, waiting: DeploymentWithWaits) -> Iterator[Proposal]:
    """Yield the changes after which the rows of closed windows could be deleted."""
    live = (maker for view in waiting.live_views for maker in flow.makers[view])
    yield from (Proposal("", rule_node.rule.name, LIVE) for rule_node in live)
    endless = dict.fromkeys(
        rule for wait in waiting.waits for rule in wait.reads_across_all_windows
    )
    yield from (Proposal("", rule_node.rule.name, ENDLESS) for rule_node in endless)


def _time_order_insertion(
    start: AnalysedDeployment, waiting: DeploymentWithWaits, queue: TimeOrderQueue
) -> TimeOrder:
    """Describe a queue in the order of time."""
    flow = StreamGraph(start.deployed.deployment)
    role = queue.role
    rules = [rule_node.rule.name for rule_node in flow.rules if rule_node in queue.rules]
    points = [
        point for point in start.report.unguarded if point.role == role and point.rule in rules
    ]
    entries = [flow.local_declaration(role, name) for name in queue.entries]
    times = (
        f"{entry.name}.{entry.columns[queue.times[name]].name}"
        for entry, name in zip(entries, queue.entries, strict=True)
    )
    keys = entry_key_columns(flow, queue)
    arriving = (name for name in queue.entries if not name.role and name not in queue.timers)
    pairs = sum(
        _count_producer_consumer_pairs(start.inference.system, flow, channel)
        for channel in arriving
    )
    lookups = [
        lookup.unit.rule.name for lookup in final_lookups(flow) if lookup.unit in queue.rules
    ]
    is_alone = not waiting.waits and queue == waiting.queues[-1]
    inserted = added_rule_names(start.deployed, waiting.deployed) if is_alone else ()
    return TimeOrder(
        role=role,
        points=tuple(point.id for point in points),
        rules=tuple(dict.fromkeys([point.rule for point in points] or lookups)),
        entries=tuple(flow.ids[name] for name in queue.entries),
        gate=tuple(
            dict.fromkeys(entry.columns[keys[entry.name]].name for entry in entries if keys)
        ),
        inserted=tuple(dict.fromkeys(inserted)),
        pairs=pairs,
        growing=tuple(flow.ids[name] for name in waiting.growing) if is_alone else (),
        times=tuple(times),
        ties=describe_ties(queue),
    )


def _wait_insertion(
    start: AnalysedDeployment,
    waiting: DeploymentWithWaits,
    keys: list[CollectionName],
    mechanism: type[Wait],
) -> Wait:
    system = start.inference.system
    stated = [(wait.stated.role, wait.stated.rule.name) for wait in waiting.waits]
    points = (point.id for point in start.report.unguarded if (point.role, point.rule) in stated)
    flow = StreamGraph(start.deployed.deployment)

    def named(names: Iterable[CollectionName]) -> tuple[str, ...]:
        return tuple(flow.ids[name] for name in names)

    nodes = sum(system.sizes[role] for role in {rule_node.role for rule_node in waiting.feeding})
    insertion = mechanism(
        role=", ".join(dict.fromkeys(role for role, _ in stated)),
        points=tuple(points),
        rules=tuple(dict.fromkeys(rule for _, rule in stated)),
        entries=named(waiting.channels),
        inserted=tuple(dict.fromkeys(added_rule_names(start.deployed, waiting.deployed))),
        pairs=nodes * nodes,
        ends=tuple(f"{role}:{name}" for role, name in waiting.ends),
        reclaimed=named(waiting.reclaimed),
        growing=named(waiting.growing),
        checked_keys=named(keys),
    )
    if not isinstance(insertion, Watermark):
        return insertion
    # A watermark follows the channels, and so does not go from every node to every other.
    pairs = (_count_producer_consumer_pairs(system, flow, channel) for channel in waiting.channels)
    windows = dict.fromkeys(_window_text(flow, wait) for wait in waiting.waits)
    unread = tuple((flow.ids[name], why) for name, why in waiting.unread.items())
    return replace(insertion, pairs=sum(pairs), windows=tuple(windows), unread=unread)


def _window_text(flow: StreamGraph, wait: WindowedRule) -> str:
    """Return a rule's window.  For a mere variable, add how it follows from a table."""
    text = f"{wait.stated.rule.name} by `{expr_text(wait.window)}`"
    if not (isinstance(wait.window, ir.Var) and wait.window_paths):
        return text
    (table, place), rise = min(
        wait.window_paths, key=lambda path: (path.rise.is_endless, len(path.rise.choices))
    )
    column = ir.Var(f"{table.name}.{flow.declared[table].columns[place].name}")
    return f"{text}, from `{expr_text(rise.apply_to(column, choice_names()).value)}`"


def _count_producer_consumer_pairs(
    system: AnalysisGraph, flow: StreamGraph, channel: CollectionName
) -> int:
    """Count the pairs of a producer and a consumer of a channel."""
    sides = (flow.makers[channel], flow.readers[channel])
    producers, consumers = (
        sum(system.sizes[role] for role in {rule_node.role for rule_node in side}) for side in sides
    )
    return producers * consumers
