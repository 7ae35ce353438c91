"""Lets a query with `latest=True` see the free calls that other replicas have answered.

After its barrier, the query asks each member for the number of its last free call. It then waits
until all these calls are final.
"""

from bloomish import Address, Program, _, channel, const, here, notin, scratch, table, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.core.queries import Queries
from bloomish.programs.serving.core.sessions import Sessions
from bloomish.programs.serving.names import sent_as

call, me, member, number, replica, request, sender = variables(
    "call me member number replica request sender"
)


class Polls(Program):
    # --- accepts

    polling_query = const(query=str)        # a query that reads a table that free calls write


class PollRules(Polls, Progress, Queries, Sessions, LogPort):
    open_poll = table(request=str, replica=Address)     # a query waits for this member's reply
    member_node = scratch(replica=Address)              # a replica of the epoch
    # A replica asks a member for its last free call.
    poll = sent_as("LatestReads.poll", channel(to=Address, replica=Address, request=str))
    # The member answers with its sender, and the number of its last free call.
    poll_reply = sent_as("LatestReads.polled", channel(
        to=Address, request=str, replica=Address, sender=Address, number=int
    ))

    member_node(member.replica) <= LogPort.member(member)
    open_poll(request, replica) <+ (
        Queries.passed_query(request, call) & Polls.polling_query(call.operation)
        & member_node(replica) & (replica != here)
    )
    Sessions.blocked_request(request) <= open_poll(request, _)
    Sessions.patient_request(request) <= (
        Queries.latest_query(request, call) & Sessions.waiting_request(request, call, _, _, _)
    )

    poll(replica, here, request) <~ open_poll(request, replica)
    poll_reply(replica, request, here, me, number) <~ (
        poll(_, replica, request) & LogPort.sender(me) & Progress.last_free_call(number)
    )
    Sessions.request_need(request, sender, number) <= (
        poll_reply(_, request, replica, sender, number) & open_poll(request, replica) & (number > 0)
        & Queries.latest_query(request, _)
    )

    open_poll(request, replica) <- (
        open_poll(request, replica) & poll_reply(_, request, replica, _, _)
    )
    open_poll(request, replica) <- (
        open_poll(request, replica) & notin(Queries.latest_query(request, _))
    )
    open_poll(request, replica) <- open_poll(request, replica) & notin(member_node(replica))
