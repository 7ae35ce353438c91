"""Gives each request exactly one reply: a result, and a token naming the state that it saw."""

from bloomish import Any, Program, _, notin, output, scratch, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.records import Need, Result, Token

cluster, me, needs, number, position, request, result = variables(
    "cluster me needs number position request result"
)


class Replies(Program):
    # --- provides

    # A request ends in this tick. `position` and `needs` go into the token of its reply.
    ending_request = scratch(request=str, result=Result, position=int, needs=Any)

    # --- accepts

    reply = output(request=str, result=Result, token=Token)     # what a client gets
    # A result that this replica has computed alone, perhaps from pending calls.
    local_result = scratch(request=str, result=Result)
    logged_result = scratch(request=str, result=Result)     # a result of the log's current round
    # The number of the last free call that this tick answers.
    newest_free_call = scratch(number=int)
    # A request that the protocol has made itself; it needs no reply.
    internal_request = scratch(request=str)


class ReplyRules(Progress, Replies, Rounds, LogPort):
    # The `needs` of a reply's token: this replica's last free call, if that call is still pending.
    own_needs = scratch(needs=Any)

    own_needs((Need(me, number),)) <= Replies.newest_free_call(number) & LogPort.sender(me)
    own_needs((Need(me, number),)) <= (
        Replies.local_result(_, _) & notin(Replies.newest_free_call(_)) & Progress.own_backlog(_)
        & Progress.last_free_call(number) & LogPort.sender(me)
    )
    own_needs(()) <= (
        Replies.local_result(_, _) & notin(Replies.newest_free_call(_))
        & notin(Progress.own_backlog(_))
    )
    Replies.ending_request(request, result, position, needs) <= (
        Replies.local_result(request, result) & own_needs(needs) & LogPort.position(position)
    )
    Replies.ending_request(request, result, position, ()) <= (
        Replies.logged_result(request, result) & Rounds.round_end(position)
    )
    Replies.reply(request, result, Token(cluster, position, needs)) <= (
        Replies.ending_request(request, result, position, needs)
        & notin(Replies.internal_request(request)) & LogPort.identity(cluster)
    )
