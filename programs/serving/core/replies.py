"""Gives each request its one reply: a result, and a token for all that the result depends on."""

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

    # A request ends in this tick. `position` and `needs` are those of its token.
    ending_request = scratch(request=str, result=Result, position=int, needs=Any)

    # --- accepts

    reply = output(request=str, result=Result, token=Token)     # what a client gets
    local_result = scratch(request=str, result=Result)      # it may depend on pending calls
    logged_result = scratch(request=str, result=Result)     # it comes from this round of the log
    newest_free_call = scratch(number=int)      # the last one that is answered in this very tick
    internal_request = scratch(request=str)     # the protocol has made it, so no client waits


class ReplyRules(Progress, Replies, Rounds, LogPort):
    own_needs = scratch(needs=Any)      # the last call of this sender, if the base lacks it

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
