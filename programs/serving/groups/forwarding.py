"""The way of a request to the first group of its call. Any node takes any request.

A node forwards a request once, to one node. If that one falls silent, the client is told that the
outcome is unknown. Its next attempt goes to another node. Tokens are ignored, because every call
and every query passes a log.
"""

from bloomish import (
    Address, Any, Key, _, channel, const, formatted, here, min_, notin, now, scratch, table, use,
    variables,
)
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.clocks import Clocks
from bloomish.programs.serving.groups.contacts import Contacts
from bloomish.programs.serving.groups.keys import Keys, group_of_key
from bloomish.programs.serving.reads import LatestReads
from bloomish.programs.serving.records import RETRY, UNKNOWN, Call, Result, Token
from bloomish.programs.serving.requests import PATIENCE, Requests

call, guest, key, name, node, number, other, reason, request, result, time = variables(
    "call guest key name node number other reason request result time"
)

NO_TOKEN = Token("", 0, ())
QUIET, SILENT = 0.3, 1.5
"""After how many seconds without a sign a node asks about a request, and gives it up."""


class Forwarding(Contacts):
    """Compiled rules derive `requested` from the inputs."""

    requested = scratch(request=str, call=Call)
    routes = const(operation=str, route=Any)        # for clients: `runtime/service/routes.py`
    route = use(Keys)

    forward = channel(to=Address, node=Address, request=str, version=str, call=Call)
    relayed = channel(to=Address, request=str, result=Result)
    probe = channel(to=Address, node=Address, request=str)
    working = channel(to=Address, request=str)

    # --- where a request belongs. After a stall it stays here, and `Requests` turns it away

    first_group = scratch(request=str, group=int)
    drowsy = scratch(yes=bool)
    abroad = scratch(request=str, group=int)
    routed = scratch(request=str, call=Call)

    route.call(request, call.id, call.operation, call.arguments) <= requested(request, call)
    first_group(request, min_(group_of_key(key, number))) <= (
        route.key(request, key) & Contacts.group_count(number)
    )
    first_group(request, 0) <= requested(request, _) & notin(route.key(request, _))
    drowsy(True) <= Clocks.awake(_, time) & (now() - time > PATIENCE) & first_group(_, _)
    drowsy(True) <= Requests.woken(_, _) & first_group(_, _)
    abroad(request, other) <= (
        first_group(request, other) & notin(Contacts.group(other)) & notin(drowsy(_))
    )
    routed(request, call) <= requested(request, call) & notin(abroad(request, _))
    Requests.asked(request, call, NO_TOKEN) <= (
        routed(request, call) & notin(Base.operations(call.operation, "query", _))
    )
    LatestReads.queried(request, call, NO_TOKEN, True) <= (
        routed(request, call) & Base.operations(call.operation, "query", _)
    )

    # --- at the node of the client

    forwarded = table(request=Key(str), node=Address, heard=float)
    forwarding = scratch(request=str, node=Address)
    given_up = scratch(request=str, node=Address)

    forwarding(request, min_(node)) <= (
        abroad(request, other) & Contacts.contact(other, node) & notin(forwarded(request, _, _))
    )
    forward(node, here, request, name, call) <~ (
        forwarding(request, node) & requested(request, call) & Base.version(name)
    )
    forwarded(request, node, now()) <+ forwarding(request, node)
    Requests.reply(request, min_(result), NO_TOKEN) <= (
        relayed(_, request, result) & forwarded(request, _, _)
    )
    forwarded(request, node, time) <- relayed(_, request, _) & forwarded(request, node, time)

    probe(node, here, request) <~ (
        Base.order.log.detector.beat(_) & forwarded(request, node, time) & (now() - time > QUIET)
    )
    forwarded(request, node, now()) <+- (
        working(_, request) & forwarded(request, node, _) & notin(relayed(_, request, _))
    )
    given_up(request, node) <= (
        Base.order.log.detector.beat(_) & forwarded(request, node, time)
        & (abs(now() - time) > SILENT) & notin(working(_, request)) & notin(relayed(_, request, _))
    )
    Requests.reply(request, Result(UNKNOWN, reason, ()), NO_TOKEN) <= (
        given_up(request, node) & (reason == formatted("{} does not answer", node))
    )
    forwarded(request, node, time) <- given_up(request, _) & forwarded(request, node, time)
    Contacts.missed(node) <= given_up(_, node)

    # --- in the first group. A message that the network repeats must not be a second attempt

    guests = table(guest=str, node=Address, request=str)
    greeted = table(node=Address, request=str, time=float)
    welcomed = scratch(guest=str, node=Address, request=str, call=Call)

    welcomed(formatted("{} {}", node, request), node, request, call) <= (
        forward(_, node, request, name, call) & Base.version(name)
        & notin(greeted(node, request, _))
    )
    relayed(node, request, Result(RETRY, "the nodes run different versions", ())) <~ (
        forward(_, node, request, name, _) & notin(Base.version(name))
    )
    routed(guest, call) <= welcomed(guest, _, _, call)
    guests(guest, node, request) <= welcomed(guest, node, request, _)
    greeted(node, request, now()) <+ welcomed(_, node, request, _)
    greeted(node, request, time) <- (
        Base.order.log.detector.beat(number) & (number % 100 == 0) & greeted(node, request, time)
        & (now() - time > PATIENCE)
    )
    relayed(node, request, result) <~ (
        Requests.reply(guest, result, _) & guests(guest, node, request)
    )
    guests(guest, node, request) <- Requests.reply(guest, _, _) & guests(guest, node, request)
    working(node, request) <~ (
        probe(_, node, request) & guests(_, node, request) & Clocks.hears_majority(_)
    )
    Contacts.answering(node) <= welcomed(_, node, _, _)
