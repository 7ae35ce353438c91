"""Queries with `latest=True`: they see all calls that were answered before they began.

Such a query first sends a command that does nothing, a *barrier*, through the log. If free
operations write what it reads, it then asks each member for the number of its last free call. It
waits until the base has all of these.
"""

from bloomish import (
    Address, _, channel, const, here, notin, now, scratch, table, variables,
)
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.pending import Bundles
from bloomish.programs.serving.records import BARRIER, OK, Call, Token
from bloomish.programs.serving.requests import Requests

call, me, number, replica, request, result, sender, token = variables(
    "call me number replica request result sender token"
)


class LatestReads(Requests):
    """Compiled rules derive `queried` from the inputs of queries."""

    queried = scratch(request=str, call=Call, token=Token, latest=bool)
    reads_free_writes = const(query=str)
    poll = channel(to=Address, replica=Address, request=str)
    polled = channel(to=Address, request=str, replica=Address, sender=Address, number=int)

    reading = table(request=str, call=Call)
    unpolled = table(request=str, replica=Address)
    passed = scratch(request=str, call=Call)

    Requests.asked(request, call, token) <= queried(request, call, token, False)
    Requests.asked(request, Call(request, BARRIER, (), False, False), token) <= (
        queried(request, _, token, True)
    )
    reading(request, call) <= queried(request, call, _, True)
    Requests.patient(request) <= reading(request, call) & Requests.held(request, call, _, _, _)

    passed(request, call) <= (
        Requests.settled(request, result) & (result.outcome == OK) & reading(request, call)
    )
    Requests.internal(request) <= passed(request, _)
    Requests.held(request, call, "", 0, now()) <+ passed(request, call)
    reading(request, call) <- Requests.reply(request, _, _) & reading(request, call)

    unpolled(request, replica) <+ (
        passed(request, call) & reads_free_writes(call.operation) & Base.order.log.members(replica)
        & (replica != here)
    )
    Requests.behind(request) <= unpolled(request, _)
    poll(replica, here, request) <~ unpolled(request, replica)
    polled(replica, request, here, me, number) <~ (
        poll(_, replica, request) & Base.order.sender(me) & Bundles.last_number(number)
    )
    Requests.needed(request, sender, number) <+ (
        polled(_, request, replica, sender, number) & unpolled(request, replica) & (number > 0)
        & notin(Requests.dropped(request, _))
    )
    unpolled(request, replica) <- unpolled(request, replica) & polled(_, request, replica, _, _)
    unpolled(request, replica) <- unpolled(request, replica) & notin(reading(request, _))
    unpolled(request, replica) <- (
        unpolled(request, replica) & notin(Base.order.log.members(replica))
    )
