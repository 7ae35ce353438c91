"""Ends early answers before an upgrade, a removal, or an edit of an operator.

The proof that a call is free holds for one version. So before the version changes, or the replica
leaves, the replica *drains*: it stops answering early, and waits until the log has all its calls.
Then it tells the others, and that holds for the epoch. So it answers early again only in a later
epoch, even after a restart. If the change is called off, it asks the leader for such an epoch.

A service without free calls has this module, too. Members that run another version wait for it.
"""

from bloomish import (
    Address, Program, _, channel, here, input, notin, now, output, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.names import known_as, sent_as

epoch, leader, member, other, replica, request, until, version = variables(
    "epoch leader member other replica request until version"
)

LEAVING_SECONDS = 120.0
"""For how long a replica expects to be removed."""


class Draining(Program):
    # --- provides

    open_epoch = scratch(epoch=int)     # this replica serves in it, and has not begun to drain
    leave_permit = known_as("may_leave", output(request=str))   # the log has all its free calls
    undrained_member = scratch(replica=Address)     # it may still answer early in this epoch
    wanted_version = scratch(version=str)   # this replica offers it, and has not dropped it

    # --- accepts

    dropped_version = table(version=str)    # its migration has failed since this replica's start
    unready_member = scratch(replica=Address)   # the version must not change yet, because of it
    expected_change = scratch(yes=bool)     # a removal, an upgrade or an edit is near
    leave_request = known_as("leave", input(request=str))   # an operator is about to remove it
    # A replica asks the leader to end an epoch in which it has drained for nothing.
    reopen_request = sent_as("Draining.reopen", channel(to=Address, epoch=int))


class DrainingRules(Draining, Progress, LogPort):
    # Until this time, the replica expects to be removed.
    expected_removal = known_as("leaving", table(request=str, until=float, durable=True))
    closed_epoch = known_as("closed", table(epoch=int, durable=True))   # no early answers in it

    expected_removal(request, now() + LEAVING_SECONDS) <+ Draining.leave_request(request)
    expected_removal(request, until) <- (
        LogPort.beat(_) & expected_removal(request, until) & (until < now())
    )
    Draining.expected_change(True) <= expected_removal(_, _)
    Draining.wanted_version(version) <= (
        LogPort.next_version(version) & notin(Draining.dropped_version(version))
    )
    Draining.expected_change(True) <= Draining.wanted_version(_)
    closed_epoch(epoch) <+ Draining.expected_change(_) & LogPort.voting_epoch(epoch)
    closed_epoch(epoch) <- closed_epoch(epoch) & LogPort.voting_epoch(other) & (other > epoch)
    Draining.open_epoch(epoch) <= (
        LogPort.serving_epoch(epoch) & notin(closed_epoch(epoch))
        & notin(Draining.expected_change(_))
    )

    # --- tell the operator and the members

    drained_epoch = scratch(epoch=int)      # at a beat: it is closed, and all free calls are final
    # A replica has drained in an epoch.
    drain_notice = sent_as("Draining.drained_in", channel(to=Address, replica=Address, epoch=int))
    drained_member = table(replica=Address, epoch=int)      # its notice has arrived here

    drained_epoch(epoch) <= (
        LogPort.beat(_) & Draining.expected_change(_) & closed_epoch(epoch)
        & LogPort.voting_epoch(epoch) & notin(Progress.own_backlog(_))
    )
    Draining.leave_permit(request) <= drained_epoch(_) & expected_removal(request, _)
    Draining.leave_permit(request) <= (
        Draining.leave_request(request) & notin(LogPort.voting_epoch(_))
    )
    # A replica that is behind at a switch needs a snapshot. So the last one catches up first.
    drain_notice(member.replica, here, epoch) <~ (
        drained_epoch(epoch) & LogPort.member(member) & notin(LogPort.start_backlog(_))
    )
    # A new member with the next version has no calls.
    closed_epoch(epoch) <+ LogPort.older_member(epoch, _)
    drain_notice(replica, here, epoch) <~ LogPort.older_member(epoch, replica)

    drained_member(replica, epoch) <+ drain_notice(_, replica, epoch)
    drained_member(replica, epoch) <- (
        drained_member(replica, epoch) & LogPort.voting_epoch(other) & (other > epoch)
    )
    Draining.undrained_member(member.replica) <= (
        LogPort.member(member) & LogPort.quorum(epoch, _)
        & notin(drained_member(member.replica, epoch))
    )
    Draining.unready_member <= Draining.undrained_member
    LogPort.upgrade_blocker <= Draining.unready_member

    # --- the change is called off

    Draining.reopen_request(leader, epoch) <~ (
        LogPort.beat(_) & closed_epoch(epoch) & LogPort.voting_epoch(epoch)
        & notin(Draining.expected_change(_)) & LogPort.leader(leader)
    )
    LogPort.epoch_wish(epoch) <= Draining.reopen_request(_, epoch)
