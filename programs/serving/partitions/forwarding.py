"""Brings a request to the first group of its call. Any node takes any request.

A node forwards a request once, to one node. If that node falls silent, the client is told that the
outcome is unknown. The client's next attempt goes to another node. When all nodes of the group have
fallen silent, requests are turned away until a probe gets an answer: see `probes.py`.

Every call and every query goes through a log, so a token matters only if it has needs, which
`copies.py` gives and reads. Such a token travels in messages of their own, which only nodes that
know them get.
"""

from bloomish import (
    Address, Any, Key, Program, _, channel, const, formatted, here, max_, min_, notin, now,
    scratch, table, use, variables, when,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.queries import Queries
from bloomish.programs.serving.core.replies import Replies
from bloomish.programs.serving.core.requests import Requests
from bloomish.programs.serving.core.sessions import Sessions
from bloomish.programs.serving.names import known_as, sent_as
from bloomish.programs.serving.partitions.contacts import Contacts
from bloomish.programs.serving.partitions.keys import Keys, group_of_key
from bloomish.programs.serving.partitions.records import PROBE, WITHDRAWAL, Route
from bloomish.programs.serving.records import (
    CHECKED, NO_TOKEN, PATIENCE, RECALL, RETRY, UNKNOWN, Call, Result, Token,
)

call, guest, id_, key, name, node, number, other, reason, request, result, time, token = variables(
    "call guest id_ key name node number other reason request result time token"
)
groups, to = variables("groups to")

QUIET, SILENT = 0.3, 1.5
"""After `QUIET` seconds without a sign of life, a node asks whether a forwarded request is still
under way. After `SILENT` seconds, it gives the request up.
"""
ABSENT = "a group that this call needs does not answer"
OTHER_VERSION = "the nodes run different versions"


class Forwarding(Program):
    # --- provides

    # A request that this node handles, for its own client or for another node.
    routed_request = scratch(request=str, call=Call)
    routed_token = scratch(request=str, token=Token)    # the token of such a request, with needs

    # --- accepts

    client_request = scratch(request=str, call=Call)    # a new request from a client of this node
    client_token = scratch(request=str, token=Token)    # the token of that request, if it has needs
    route = use(Keys)       # the keys of these requests, and of forwarded ones with needs
    # How a client finds a key in an operation's arguments: see `client/service/call_routing.py`.
    client_route = known_as("routes", const(operation=str, route=Any))
    # A node hands the request of its client to the first group.
    forwarded_call = sent_as("Forwarding.forward", channel(
        to=Address, node=Address, request=str, version=str, call=Call
    ))
    # The first group sends the result back.
    relayed_result = sent_as("Forwarding.relayed", channel(to=Address, request=str, result=Result))


class ForwardingRules(
    Catalog, Clocks, Contacts, Forwarding, Queries, Replies, Requests, Sessions, LogPort
):
    # `forwarded_call`, for a token with needs.
    forwarded_session_call = channel(
        to=Address, node=Address, request=str, version=str, call=Call, token=Token
    )
    # `relayed_result`, for a token with needs.
    relayed_session_result = channel(to=Address, request=str, result=Result, token=Token)
    # The node asks whether its request is still under way.
    probe = sent_as("Forwarding.probe", channel(to=Address, node=Address, request=str))
    # The request is still under way, at a node that hears a majority.
    probe_reply = sent_as("Forwarding.working", channel(to=Address, request=str))

    # --- find the group of a request. If this process has just been paused, the request is not
    # --- forwarded, and `Requests` turns it away

    first_group = scratch(request=str, group=int)  # the lowest group that has a key of the request
    drowsy_tick = scratch(yes=bool)                     # this process has just been paused
    outgoing_request = scratch(request=str, group=int)  # a request that belongs to another group

    Forwarding.route.call(request, id_, call.operation, call.arguments) <= (
        Forwarding.client_request(request, call)
        & (id_ == when(
            call.given == True, call.id.removesuffix(RECALL).removesuffix(CHECKED), call.id
        ))
    )
    first_group(request, min_(group_of_key(key, number))) <= (
        Forwarding.client_request(request, _) & Forwarding.route.key(request, key)
        & Contacts.group_count(number)
    )
    first_group(request, 0) <= (
        Forwarding.client_request(request, _) & notin(Forwarding.route.key(request, _))
    )
    drowsy_tick(True) <= Clocks.last_beat(_, time) & (now() - time > PATIENCE) & first_group(_, _)
    drowsy_tick(True) <= Requests.recent_stall(_, _) & first_group(_, _)
    outgoing_request(request, other) <= (
        first_group(request, other) & notin(Contacts.own_group(other)) & notin(drowsy_tick(_))
    )
    Forwarding.routed_request(request, call) <= (
        Forwarding.client_request(request, call) & notin(outgoing_request(request, _))
    )
    Forwarding.routed_token(request, token) <= (
        Forwarding.client_token(request, token) & notin(outgoing_request(request, _))
    )
    Requests.new_request(request, call, NO_TOKEN) <= (
        Forwarding.routed_request(request, call)
        & notin(Catalog.operation(call.operation, "query", _))
    )
    Queries.new_query(request, call, NO_TOKEN, True) <= (
        Forwarding.routed_request(request, call) & Catalog.operation(call.operation, "query", _)
    )

    # --- at the node of the client

    # A request that this tick forwards, and the node that gets it.
    destination = scratch(request=str, node=Address)
    # A forwarded request, the node that has it, and when that node last gave a sign of life.
    forwarded_request = table(request=Key(str), node=Address, heard=float)
    # A forwarded request whose node has fallen silent.
    abandoned_request = scratch(request=str, node=Address)
    arriving_result = scratch(request=str, result=Result, token=Token)  # a result in either message
    silent_node = table(node=Address)   # it has fallen silent since the last sign of its group
    absent_group = scratch(group=int)   # its contact, and so its best node, is silent

    destination(request, min_(node)) <= (
        outgoing_request(request, other) & Contacts.contact(other, node)
        & notin(forwarded_request(request, _, _)) & notin(absent_group(other))
    )
    Forwarding.forwarded_call(node, here, request, name, call) <~ (
        destination(request, node) & Forwarding.client_request(request, call)
        & Catalog.version(name) & notin(Forwarding.client_token(request, _))
    )
    forwarded_session_call(node, here, request, name, call, token) <~ (
        destination(request, node) & Forwarding.client_request(request, call)
        & Catalog.version(name) & Forwarding.client_token(request, token)
    )
    forwarded_request(request, node, now()) <+ destination(request, node)
    arriving_result(request, result, NO_TOKEN) <= Forwarding.relayed_result(_, request, result)
    arriving_result(request, result, token) <= relayed_session_result(_, request, result, token)
    Replies.reply(request, min_(result), max_(token)) <= (
        arriving_result(request, result, token) & forwarded_request(request, _, _)
    )
    forwarded_request(request, node, time) <- (
        arriving_result(request, _, _) & forwarded_request(request, node, time)
    )

    probe(node, here, request) <~ (
        LogPort.beat(_) & forwarded_request(request, node, time) & (now() - time > QUIET)
    )
    forwarded_request(request, node, now()) <+- (
        probe_reply(_, request) & forwarded_request(request, node, _)
        & notin(arriving_result(request, _, _))
    )
    abandoned_request(request, node) <= (
        LogPort.beat(_) & forwarded_request(request, node, time) & (abs(now() - time) > SILENT)
        & notin(probe_reply(_, request)) & notin(arriving_result(request, _, _))
    )
    Replies.reply(request, Result(UNKNOWN, reason, ()), NO_TOKEN) <= (
        abandoned_request(request, node) & (reason == formatted("{} does not answer", node))
    )
    forwarded_request(request, node, time) <- (
        abandoned_request(request, _) & forwarded_request(request, node, time)
    )
    Contacts.losing_node(node) <= abandoned_request(_, node)

    # Stored rules may answer a withdrawal under the name "", which no request has.
    Forwarding.forwarded_call(node, here, "", WITHDRAWAL, Call(request, "", (), False, False)) <~ (
        Sessions.withdrawal(request) & forwarded_request(request, node, _)
    )

    # --- a request that is sent to a silent node may run when that node returns. So it is not
    # --- sent, and its client knows that it has no effect

    refused_request = scratch(request=str, group=int)   # a request for an absent group
    present_group = scratch(group=int)  # a group with a silent node has given a sign of life

    silent_node(node) <+ abandoned_request(_, node)
    absent_group(other) <= silent_node(node) & Contacts.contact(other, node)
    refused_request(request, other) <= (
        outgoing_request(request, other) & absent_group(other)
        & notin(forwarded_request(request, _, _))
    )
    Replies.local_result(request, Result(RETRY, ABSENT, ())) <= refused_request(request, _)
    Forwarding.forwarded_call(to, here, name, PROBE, call) <~ (
        refused_request(_, other) & Contacts.foreign_node(other, to) & (groups == (other,))
        & (name == formatted("{} {}", PROBE, other))
        & (call == Call("", "", Route(groups, True), False, False))
    )
    present_group(other) <= (
        silent_node(node) & Contacts.foreign_node(other, node)
        & Forwarding.relayed_result(_, formatted("{} {}", PROBE, other), _)
    )
    present_group(other) <= (
        silent_node(_) & arriving_result(request, _, _) & forwarded_request(request, node, _)
        & Contacts.foreign_node(other, node)
    )
    silent_node(node) <- (
        present_group(other) & Contacts.foreign_node(other, node) & silent_node(node)
    )

    # --- in the first group. A message that the network repeats must not be a second attempt

    # A forwarded call in either message.
    guest_call = scratch(node=Address, request=str, version=str, call=Call)
    # A request that another node has forwarded arrives. `guest` is its request id at this node.
    new_guest = scratch(guest=str, node=Address, request=str, call=Call)
    # A request whose result `node` waits for.
    open_guest = table(guest=str, node=Address, request=str)
    # When each forwarded request has arrived.
    recent_guest = table(node=Address, request=str, time=float)

    guest_call(node, request, name, call) <= (
        Forwarding.forwarded_call(_, node, request, name, call) & (name != PROBE)
        & (name != WITHDRAWAL)
    )
    guest_call(node, request, name, call) <= forwarded_session_call(_, node, request, name, call, _)
    new_guest(formatted("{} {}", node, request), node, request, call) <= (
        guest_call(node, request, name, call) & Catalog.version(name)
        & notin(recent_guest(node, request, _))
    )
    Forwarding.relayed_result(node, request, Result(RETRY, OTHER_VERSION, ())) <~ (
        guest_call(node, request, name, _) & notin(Catalog.version(name))
    )
    Forwarding.routed_request(guest, call) <= new_guest(guest, _, _, call)
    Forwarding.routed_token(guest, token) <= (
        new_guest(guest, node, request, _) & forwarded_session_call(_, node, request, _, _, token)
    )
    Forwarding.route.call(guest, call.id, call.operation, call.arguments) <= (
        new_guest(guest, node, request, call) & forwarded_session_call(_, node, request, _, _, _)
    )
    open_guest(guest, node, request) <= new_guest(guest, node, request, _)
    recent_guest(node, request, now()) <+ new_guest(_, node, request, _)
    recent_guest(node, request, time) <- (
        LogPort.beat(number) & (number % 100 == 0) & recent_guest(node, request, time)
        & (now() - time > PATIENCE)
    )
    Forwarding.relayed_result(node, request, result) <~ (
        Replies.reply(guest, result, token) & open_guest(guest, node, request) & (token.needs == ())
    )
    relayed_session_result(node, request, result, token) <~ (
        Replies.reply(guest, result, token) & open_guest(guest, node, request) & (token.needs != ())
    )
    open_guest(guest, node, request) <- (
        Replies.reply(guest, _, _) & open_guest(guest, node, request)
    )
    Sessions.withdrawn_request(guest) <= (
        Forwarding.forwarded_call(_, node, _, WITHDRAWAL, call) & open_guest(guest, node, call.id)
    )
    probe_reply(node, request) <~ (
        probe(_, node, request) & open_guest(_, node, request) & Clocks.majority_contact(_)
    )
    Contacts.answered_node(node) <= new_guest(_, node, _, _)
