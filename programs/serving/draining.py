"""When a replica may answer free calls early.

The proof that a call is free holds for one version, and for a state that obeys the invariants.

- Before the version changes, or the replica leaves, the replica *drains*: it stops answering early,
  and waits until the log has all its calls. Then it tells the others, and that holds for the epoch.
  So it answers early again only in a later epoch, even after a restart. If the change is called
  off, it asks the leader for such an epoch.
- A new version may have invariants that old rows violate. So a replica audits its state once in
  each epoch. While it finds a violation, all its calls use the log.
"""

from bloomish import (
    Address, _, as_record, channel, each, here, input, notin, now, output, scratch, table,
    variables,
)
from bloomish.programs.log.interface import Member, Reached
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.pending import Bundles

configuration, epoch, leader, name, number, other, replica, request, until = variables(
    "configuration epoch leader name number other replica request until"
)
member, reached = variables("member reached")

LEAVING_SECONDS = 120.0
"""For how long a replica expects to be removed."""
AUDIT_BEATS = 50
"""After how many beats a replica audits a state again that had violations."""


class Draining(Bundles):
    """A replica answers early while `early_allowed` holds."""

    leave = input(request=str)                      # an operator is about to remove this replica
    may_leave = output(request=str)
    drained_in = channel(to=Address, replica=Address, epoch=int)
    reopen = channel(to=Address, epoch=int)

    leaving = table(request=str, until=float, durable=True)
    closed = table(epoch=int, durable=True)
    quiet = table(replica=Address, epoch=int)
    changing = scratch(yes=bool)
    drained = scratch(epoch=int)
    too_new = scratch(epoch=int, replica=Address)   # the members of an epoch with an older version

    leaving(request, now() + LEAVING_SECONDS) <+ leave(request)
    leaving(request, until) <- (
        Base.order.log.detector.beat(_) & leaving(request, until) & (until < now())
    )
    changing(True) <= leaving(_, _)
    changing(True) <= (
        Base.order.log.newest(_, name) & Base.order.log.in_use(other) & (name != other)
    )
    closed(epoch) <+ changing(_) & Base.order.log.voting(epoch)
    closed(epoch) <- closed(epoch) & Base.order.log.voting(other) & (other > epoch)

    drained(epoch) <= (
        Base.order.log.detector.beat(_) & changing(_) & closed(epoch) & Base.order.log.voting(epoch)
        & notin(Bundles.ahead(_))
    )
    may_leave(request) <= drained(_) & leaving(request, _)
    may_leave(request) <= leave(request) & notin(Base.order.log.voting(_))
    drained_in(replica, here, epoch) <~ drained(epoch) & Base.order.log.peers(replica)
    # A new member with the next version can take no snapshot of this one. It has no calls.
    too_new(configuration.epoch, as_record(member, Member).replica) <= (
        Base.order.log.offer(_, _, reached, _)
        & (configuration == as_record(reached, Reached).configuration)
        & Base.order.log.running(_, name) & (name != configuration.version)
        & notin(Base.current(_)) & each(member, configuration.members)
    )
    closed(epoch) <+ too_new(epoch, _)
    drained_in(replica, here, epoch) <~ too_new(epoch, replica)
    quiet(replica, epoch) <+ drained_in(_, replica, epoch)
    quiet(replica, epoch) <- quiet(replica, epoch) & Base.order.log.voting(other) & (other > epoch)
    Base.order.log.lacking(replica) <= (
        Base.order.log.members(replica) & Base.order.log.quorum(epoch, _)
        & notin(quiet(replica, epoch))
    )

    reopen(leader, epoch) <~ (
        Base.order.log.detector.beat(_) & closed(epoch) & Base.order.log.voting(epoch)
        & notin(changing(_)) & Base.order.log.detector.leader(leader)
    )
    # A tick proposes one configuration. The log's own proposals come at a beat, or with a wish.
    Base.order.log.proposed(configuration.members, configuration.version) <= (
        reopen(_, epoch) & Base.current(configuration) & (configuration.epoch == epoch)
        & notin(Base.order.log.detector.beat(_)) & notin(Base.order.log.chosen(_))
    )

    # --- the audit

    legal = table(epoch=int, durable=True)
    audited = table(epoch=int)
    unaudited = scratch(epoch=int)
    auditing = scratch(epoch=int)
    early_allowed = scratch(yes=bool)

    unaudited(epoch) <= Bundles.serves(epoch) & notin(legal(epoch)) & notin(audited(epoch))
    auditing(epoch) <+ unaudited(epoch)
    audited(epoch) <+ unaudited(epoch)
    audited(epoch) <- (
        Base.order.log.detector.beat(number) & (number % AUDIT_BEATS == 0) & audited(epoch)
    )
    legal(epoch) <- legal(epoch) & Base.order.log.voting(other) & (other != epoch)
    early_allowed(True) <= (
        Bundles.serves(epoch) & legal(epoch) & notin(closed(epoch)) & notin(changing(_))
        & notin(Base.order.log.stale_disk(_))
    )
