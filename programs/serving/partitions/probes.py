"""Keeps a commit out of the log until a *probe* has passed all its groups, in the commit's order.

Only a node that hears a majority passes a probe on. So a call that needs an absent group locks
nothing, and only a commit that was under way when the outage began can get stuck.

A probe travels as a forwarded call of the version `PROBE`. A node whose rules lack probes
answers that it runs another version. That counts as a success, so commits go on during an update.
"""

from bloomish import (
    Address, Key, Program, _, as_record, collect, const, count, each, formatted, here, min_, notin,
    now, scratch, table, use, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.local_runs import LocalRuns
from bloomish.programs.serving.core.replies import Replies
from bloomish.programs.serving.core.requests import Requests
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.core.sessions import Sessions
from bloomish.programs.serving.core.submissions import Submissions
from bloomish.programs.serving.functions import exceeds_a_limit
from bloomish.programs.serving.partitions.contacts import Contacts
from bloomish.programs.serving.partitions.forwarding import ABSENT, QUIET, SILENT, Forwarding
from bloomish.programs.serving.partitions.keys import Keys, group_of_key
from bloomish.programs.serving.partitions.locks import Locks
from bloomish.programs.serving.partitions.records import ABLE, PROBE, AbleGroup, Route
from bloomish.programs.serving.records import OK, RETRY, UNKNOWN, Call, Command, Result

after, call, command, groups, id_, key, me, name, node, number, other, request = variables(
    "after call command groups id_ key me name node number other request"
)
message, result, route, since, to = variables("message result route since to")

DOUBTFUL = (
    "an operator has ended a lock of this call, or has restored one of its groups, so it may have "
    "taken effect in only some of them"
)
ABLE_BEATS = 10
"""After this many beats, group 0 probes the groups again that are not known to be able."""


class Probes(Program):
    # --- provides

    # In group 0: a group whose rules can leave the decision of a commit to group 0.
    able_group = table(group=int, durable=True)

    # --- accepts

    probed = use(Keys)      # the keys of the new requests that may be commits
    # An operation without an anchor that has the key of the shared tables, and other keys.
    shared_operation = const(operation=str)


class ProbeRules(
    Answers, Catalog, Clocks, Contacts, Forwarding, LocalRuns, Locks, Probes, Replies, Requests,
    Rounds, Sessions, Submissions, LogPort,
):
    BASE = (Probes.able_group,)

    # --- at the node that has the request

    needed_group = scratch(request=str, group=int)  # another group with a key of a new request
    # The `needed_group`s of a request, and their number.
    needed_list = scratch(request=str, groups=list[int], count=int)
    # The new requests that need the same groups share a probe, which is named after one of them.
    new_probe = scratch(name=str, groups=list[int])
    # A request that waits for the probe `name`, with its call.
    open_probe = table(
        request=Key(str), call=Call, name=str, groups=list[int], count=int, since=float
    )
    answered_probe = scratch(request=str)       # its request may go on in this tick
    doubtful_probe = scratch(request=str)       # an earlier attempt of its call may be torn
    # After a beat: a request that ends with this result, unless something else blocks it.
    failed_probe = scratch(request=str, id=str, result=Result)
    exceeding_run = scratch(request=str)        # `core/trials.py` ends this request in this tick
    # A probe that this node sends to the first of its groups whose number is above `after`.
    passing_probe = scratch(node=Address, name=str, route=Route, after=int)

    Probes.probed.call(request, call.id, call.operation, call.arguments) <= (
        Requests.timely_request(request, call, _) & Locks.spread_operation(call.operation)
        & notin(Answers.stored_answer(id=call.id))
    )
    needed_group(request, other) <= (
        Probes.probed.key(request, key) & Contacts.group_count(number)
        & (other == group_of_key(key, number)) & notin(Contacts.own_group(other))
    )
    needed_list(request, collect(other), count()) <= needed_group(request, other)
    new_probe(min_(request), groups) <= needed_list(request, groups, _)
    open_probe(request, call, name, groups, number, now()) <+ (
        needed_list(request, groups, number) & Requests.timely_request(request, call, _)
        & new_probe(name, groups) & notin(open_probe(request=request))
        & notin(Replies.ending_request(request, _, _, _))
    )
    Sessions.blocked_request(request) <= needed_list(request, _, _)
    Sessions.blocked_request(request) <= (
        open_probe(request=request) & notin(answered_probe(request))
        & notin(failed_probe(request, _, _))
    )
    Sessions.wait_reason(request, ABSENT) <= (
        Sessions.withdrawn_request(request) & open_probe(request=request)
    )
    # A trial must not share a tick with a message or a beat: see `core/local_runs.py`.
    Sessions.blocked_request(request) <= (
        answered_probe(request) & open_probe(request=request, call=call)
        & Catalog.slow_operation(call.operation)
    )

    passing_probe(here, name, Route(groups, False), -1) <= new_probe(name, groups)
    passing_probe(here, name, Route(groups, True), -1) <= (
        LogPort.beat(_) & open_probe(_, _, name, groups, _, since) & (abs(now() - since) > QUIET)
    )

    doubtful_probe(request) <= (
        open_probe(request=request, call=call) & Locks.doubtful_commit(id=call.id)
    )
    answered_probe(request) <= (
        Forwarding.relayed_result(_, name, _) & open_probe(request=request, name=name)
        & notin(doubtful_probe(request))
    )
    failed_probe(request, call.id, Result(UNKNOWN, DOUBTFUL, ())) <+ (
        LogPort.beat(_) & doubtful_probe(request) & open_probe(request=request, call=call)
    )
    failed_probe(request, call.id, Result(RETRY, ABSENT, ())) <+ (
        LogPort.beat(_) & open_probe(request, call, _, _, number, since)
        & (abs(now() - since) > number * SILENT) & notin(answered_probe(request))
        & notin(doubtful_probe(request))
    )
    exceeding_run(request) <= LocalRuns.failed_run(request, message) & exceeds_a_limit(message)
    exceeding_run(request) <= LocalRuns.unexplained_run(request)
    Submissions.local_outcome(id_, result) <= (
        failed_probe(request, id_, result) & notin(exceeding_run(request))
    )
    open_probe(request, call, name, groups, number, since) <- (
        answered_probe(request) & open_probe(request, call, name, groups, number, since)
    )
    open_probe(request, call, name, groups, number, since) <- (
        Replies.ending_request(request, _, _, _)
        & open_probe(request, call, name, groups, number, since)
    )

    # --- on the way. A repeated probe goes to all nodes of the next group, and each of them passes
    # --- it on once in a beat

    relayed_probe = table(node=Address, name=str)    # a repeated probe that came in this beat
    # A `passing_probe` at a node that hears a majority.
    valid_probe = scratch(node=Address, name=str, route=Route, after=int)
    # A `valid_probe`, and the group to which it goes.
    leaving_probe = scratch(node=Address, name=str, route=Route, group=int)

    passing_probe(node, name, as_record(call.arguments, Route), me) <= (
        Forwarding.forwarded_call(_, node, name, PROBE, call) & Contacts.own_group(me)
        & notin(relayed_probe(node, name))
    )
    relayed_probe(node, name) <+ (
        passing_probe(node, name, route, after) & (route.is_repeated == True) & (after >= 0)
    )
    relayed_probe(node, name) <- LogPort.beat(_) & relayed_probe(node, name)
    valid_probe(node, name, route, after) <= (
        passing_probe(node, name, route, after) & Clocks.majority_contact(_)
        & LogPort.serving_epoch(_)
    )
    leaving_probe(node, name, route, min_(other)) <= (
        valid_probe(node, name, route, after) & each(other, route.groups) & (other > after)
    )
    Forwarding.forwarded_call(to, node, name, PROBE, Call("", "", route, False, False)) <~ (
        leaving_probe(node, name, route, other) & Contacts.contact(other, to)
    )
    Forwarding.forwarded_call(to, node, name, PROBE, Call("", "", route, False, False)) <~ (
        leaving_probe(node, name, route, other) & (route.is_repeated == True)
        & Contacts.foreign_node(other, to)
    )
    Contacts.missed_node(to) <= (
        leaving_probe(here, _, route, other) & (route.is_repeated == True)
        & Contacts.contact(other, to)
    )
    Forwarding.relayed_result(node, name, Result(OK, PROBE, AbleGroup(after))) <~ (
        valid_probe(node, name, _, after) & notin(leaving_probe(node, name, _, _))
    )
    Contacts.answered_node(node) <= (
        valid_probe(node, _, route, after) & (route.is_repeated == True) & (after >= 0)
    )

    # --- group 0 logs which groups are able. It probes them by itself, too, because the call of a
    # --- timer may come from another group

    passing_probe(here, formatted("{} {}", ABLE, other), Route(groups, True), -1) <= (
        LogPort.beat(number) & (number % ABLE_BEATS == 0) & LogPort.leader(here)
        & Contacts.own_group(0) & Probes.shared_operation(_) & Contacts.group_role(other, _)
        & (other > 0) & notin(Probes.able_group(other)) & (groups == (other,))
    )
    LogPort.new_command(Command(ABLE, name, me, 0.0, AbleGroup(other))) <= (
        Forwarding.relayed_result(_, _, result) & Contacts.own_group(0) & Probes.shared_operation(_)
        & (result.outcome == OK) & (result.reason == PROBE)
        & (other == as_record(result.rows, AbleGroup).group) & notin(Probes.able_group(other))
        & Catalog.version(name) & LogPort.sender(me)
    )
    Probes.able_group(as_record(command.body, AbleGroup).group) <+ (
        Rounds.round_command(command, _) & (command.kind == ABLE)
    )
