"""Repairs: a replica takes the snapshot of a chosen other replica, although it is not behind.

- A replica *demands* a state that has reached some position. The giver drops an older snapshot.
- A replica whose rows are wrong is told whose state to take. It applies nothing meanwhile, so the
  giver reaches its position. It still votes. It gives no snapshot itself.
- A snapshot replaces only what follows from the log. Votes and pending commands stay.
"""

from bloomish import (
    Address, Key, Max, _, channel, here, input, min_, notin, protocol, scratch, table, variables,
)
from bloomish.programs.log.paxos import Log
from bloomish.programs.log.snapshots import PATIENCE

beats, giver, number, parts, position, reached, source, taker, times = variables(
    "beats giver number parts position reached source taker times"
)


class Repairs(Log):
    """The runtime or an operator inserts into `repair_from`."""

    protocol(by=("the log", "a repair takes the state of one member"))

    # --- a state that has reached a position

    wanted_state = scratch(giver=Address, position=int)     # a state that this replica wants
    state_demand = channel(to=Address, taker=Address, position=int)
    # A demand whose position this replica has reached.
    met_demand = scratch(taker=Address, position=int)

    state_demand(giver, here, position) <~ (
        wanted_state(giver, position) & notin(Log.taking(_, _, _, _))
    )
    met_demand(taker, position) <= (
        state_demand(_, taker, position) & Log.applied(number) & (number >= position)
        & notin(Log.busy(_)) & notin(Log.halted(_))
    )
    Log.outdated(True) <= (
        met_demand(_, position) & Log.giving(_, reached, _) & (reached.position < position)
    )
    Log.takers(taker) <= met_demand(taker, _) & notin(Log.outdated(_)) & notin(Log.damaged_state(_))

    # --- a repair ends when the snapshot is installed, or if no transfer has begun after `PATIENCE`
    # --- beats

    repair_from = input(giver=Address)
    repair = table(one=Key(int), giver=Address, beats=int)
    repairs = table(times=Max(int))  # how many repairs have installed a snapshot
    repaired = scratch(yes=bool)

    repairs <= [(0,)]
    repair(0, min_(giver), 0) <+ (
        repair_from(giver) & Log.members(giver) & (giver != here) & notin(repair(_, _, _))
    )
    Log.damaged_state(True) <= repair(_, _, _)
    Log.round_hold(True) <= repair(_, _, _)
    Log.outdated(True) <= repair(_, _, _) & Log.giving(_, _, _)
    Log.shunned_giver(giver) <= Log.offer(_, giver, _, _) & repair(_, source, _) & (giver != source)
    wanted_state(giver, number) <= Log.detector.beat(_) & repair(_, giver, _) & Log.applied(number)
    Log.installed(number, parts) <= (
        Log.finished(reached) & Log.whole(parts) & Log.applied(number)
        & (reached.position == number) & Log.taking(_, giver, _, _) & repair(_, giver, _)
    )
    repaired(True) <= Log.installed(_, _) & Log.taking(_, giver, _, _) & repair(_, giver, _)
    repairs(times + 1) <+ repaired(_) & repairs(times)

    repair(0, giver, beats + 1) <+- (
        Log.detector.beat(_) & repair(_, giver, beats) & (beats < PATIENCE)
        & notin(Log.taking(_, _, _, _))
    )
    repair(0, giver, beats) <- repaired(_) & repair(_, giver, beats)
    repair(0, giver, PATIENCE) <- (
        Log.detector.beat(_) & repair(_, giver, PATIENCE) & notin(Log.taking(_, _, _, _))
    )
