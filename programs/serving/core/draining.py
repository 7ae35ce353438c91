"""Stops answering free calls early before an upgrade, a removal, or an operator's edit.

The proof that a call is free holds for one version. So before the version changes, or the replica
leaves, the replica *drains*: it stops answering early, and waits until the log has all its calls.
Then it tells the other members. That notice holds for the whole epoch, so the replica answers early
again only in a later epoch, even after a restart. If the change is called off, the replica asks the
leader to begin a new epoch.

A service without free calls has this module, too, because members that run another version wait for
its notice.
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
"""After a `leave_request`, a replica expects to be removed within this many seconds."""


class Draining(Program):
    # --- provides

    # An epoch in which this replica serves, and has not begun to drain.
    open_epoch = scratch(epoch=int)
    # The answer to `leave_request`: the log has all free calls of this replica.
    leave_permit = known_as("may_leave", output(request=str))
    undrained_member = scratch(replica=Address)     # a member that may still answer early
    wanted_version = scratch(version=str)  # a version that this replica offers, and has not dropped

    # --- accepts

    # A version whose migration has failed since this replica started.
    dropped_version = table(version=str)
    unready_member = scratch(replica=Address)   # a member that is not ready for a new version
    expected_change = scratch(yes=bool)     # a removal, an upgrade or an edit is near
    # An operator is about to remove this replica.
    leave_request = known_as("leave", input(request=str))
    # This replica has drained, but the change was called off. So it asks the leader to end the
    # epoch.
    reopen_request = sent_as("Draining.reopen", channel(to=Address, epoch=int))


class DrainingRules(Draining, Progress, LogPort):
    # Until this time, the replica expects to be removed.
    expected_removal = known_as("leaving", table(request=str, until=float, durable=True))
    # An epoch in which this replica gives no more early answers.
    closed_epoch = known_as("closed", table(epoch=int, durable=True))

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

    # At a beat: this epoch is closed, and the log has all free calls of this replica.
    drained_epoch = scratch(epoch=int)
    # A replica has drained in an epoch.
    drain_notice = sent_as("Draining.drained_in", channel(to=Address, replica=Address, epoch=int))
    drained_member = table(replica=Address, epoch=int)  # a member whose `drain_notice` has arrived

    drained_epoch(epoch) <= (
        LogPort.beat(_) & Draining.expected_change(_) & closed_epoch(epoch)
        & LogPort.voting_epoch(epoch) & notin(Progress.own_backlog(_))
    )
    Draining.leave_permit(request) <= drained_epoch(_) & expected_removal(request, _)
    Draining.leave_permit(request) <= (
        Draining.leave_request(request) & notin(LogPort.voting_epoch(_))
    )
    # A replica that is behind when the version changes would need a snapshot. So a replica that has
    # just restarted catches up before it sends its notice.
    drain_notice(member.replica, here, epoch) <~ (
        drained_epoch(epoch) & LogPort.member(member) & notin(LogPort.start_backlog(_))
    )
    # A new member that already runs the next version has no free calls, so it counts as drained.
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
