"""Keeps a pinned id until no replica can have a copy of its call. This module has no interface.

A caller may repeat an id at another replica, and both may answer early. The first copy in the log
counts, so its id must outlive the other copy. Each bundle reports a *floor*: the later calls of its
sender have seen the log up to there. A batch of pinned ids stays until all floors have passed it.
"""

from bloomish import Address, Key, Max, _, here, notin, scratch, table, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.free.admissions import Admissions
from bloomish.programs.serving.free.bundles import Bundles
from bloomish.programs.serving.names import known_as

bundle, least, member, position, replica = variables("bundle least member position replica")


class PinRules(Admissions, Answers, Bundles, LogPort):
    # The greatest floor that a replica has reported.
    replica_floor = known_as("floors", table(replica=Key(Address), position=Max(int), durable=True))
    passed_batch = scratch(replica=Address, position=int)   # it has expired; this floor is past it

    BASE = (replica_floor,)

    replica_floor(bundle.member.replica, bundle.floor) <+ Admissions.admitted_bundle(_, _, bundle)
    passed_batch(replica, position) <= (
        Answers.expired_batch(_, True, _, position) & replica_floor(replica, least)
        & (least >= position)
    )
    Answers.held_batch(True, position) <= (
        Answers.expired_batch(_, True, _, position) & LogPort.member(member)
        & notin(passed_batch(member.replica, position))
    )

    # --- an idle replica must report its floor, too

    current_replica = scratch(replica=Address, position=int)    # it is past this overdue batch
    lagging_replica = scratch(replica=Address, position=int)    # a member that is not past it

    current_replica(replica, position) <= (
        Answers.overdue_batch(True, position) & replica_floor(replica, least) & (least >= position)
    )
    lagging_replica(member.replica, position) <= (
        Answers.overdue_batch(True, position) & LogPort.member(member)
        & notin(current_replica(member.replica, position))
    )
    Answers.futile_batch(True, position) <= lagging_replica(_, position)
    Bundles.bundle_wish(True) <+ lagging_replica(here, _)
