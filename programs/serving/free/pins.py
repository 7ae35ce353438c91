"""Keeps a pinned id until no replica can have a copy of its call. This module has no interface.

A caller may repeat an id at another replica, and both replicas may answer early. Only the first
copy in the log counts, so the id must be remembered until the other copy has arrived or is dropped.
Each bundle reports a *floor*: a log position that all later calls of its sender have seen. A batch
of pinned ids stays until the floors of all members have passed it.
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
    # The floor of `replica` has reached the `position` of an expired batch of pinned ids.
    passed_batch = scratch(replica=Address, position=int)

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

    # A replica whose floor has passed the overdue batch at this position.
    current_replica = scratch(replica=Address, position=int)
    lagging_replica = scratch(replica=Address, position=int)    # a member whose floor is behind it

    current_replica(replica, position) <= (
        Answers.overdue_batch(True, position) & replica_floor(replica, least) & (least >= position)
    )
    lagging_replica(member.replica, position) <= (
        Answers.overdue_batch(True, position) & LogPort.member(member)
        & notin(current_replica(member.replica, position))
    )
    Answers.futile_batch(True, position) <= lagging_replica(_, position)
    Bundles.bundle_wish(True) <+ lagging_replica(here, _)
