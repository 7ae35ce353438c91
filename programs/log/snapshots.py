"""Snapshots: one replica's state, sent to a replica too far behind to catch up from the log.

- A snapshot is the state of one tick, and is kept until nobody needs it. It travels in blocks of
  rows, each when the taker asks for it. So no message is large, and a broken connection costs one
  block.
- Sets in rows are marked for the transfer, so that a set in an `Any` column arrives as a set.
- These rules derive and sort all rows at once. A real node only copies its tables, and derives a
  block when it is asked for: see `runtime/node/replica/snapshot_sender.py`. Two such *copies* of
  the same state may differ in their order, so a taker never mixes them.
- While it takes a snapshot, a replica tells the others from which slot on it will need the log.
  They keep the log from there on.
- If the giver is silent for too long, the taker begins again with another one.

Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 5, for snapshots in parts.
"""

from bloomish import (
    Address, Any, Key, _, as_record, channel, collect, count, each, either, here, index, max_,
    notin, protocol, scratch, table, variables,
)
from bloomish.notation.internal import named
from bloomish.programs.log.interface import BLOCK, Member, Reached
from bloomish.programs.log.membership import Members
from bloomish.programs.log.packing import with_set_marks, without_set_marks
from bloomish.programs.log.versions import Versions

beats, block, giver, member, mine, n, number, reached = variables(
    "beats block giver member mine n number reached"
)
copy, other, replica, row, rows, slot, version = variables(
    "copy other replica row rows slot version"
)

PATIENCE = 50
"""A taker waits this many beats for a block. Other replicas wait equally long for a taker."""


class Snapshots(Versions):
    """Derive `part` from the state when `copying` holds, and replace the state by `whole`.

    `reached` says how far the state goes. It is needed in the ticks of `copying`. `whole` comes in
    the tick of `finished`.
    """

    protocol(by=("the log", "one snapshot at a time"))

    # A replica that still runs its stored rules also gets these two channels, so
    # they keep their earlier names in messages.
    offer = named(
        "offer", channel(to=Address, giver=Address, reached=Reached, rows=int), "Images.offer"
    )
    needs = named("needs", channel(to=Address, replica=Address, slot=int), "Images.needs")
    more = channel(to=Address, taker=Address, reached=Reached, block=int)
    piece = channel(to=Address, reached=Reached, block=int, number=int, row=Any, copy=str)

    # --- the giver

    takers = scratch(replica=Address)   # replicas that want a snapshot from this one
    copying = named("imaged", scratch(replica=Address))
    part = scratch(row=Any)
    reaches = scratch(reached=Reached)
    ranked = scratch(number=int, row=Any)
    counted = scratch(rows=int)
    kept = table(block=Key(int), number=Key(int), row=Any)
    giving = table(one=Key(int), reached=Reached, rows=int)
    offered_to = scratch(replica=Address)
    outdated = scratch(yes=bool)        # the snapshot is no longer of use

    part(("",)) <= copying(_)            # an empty state has a snapshot too
    ranked(index(row), row) <= part(row)
    counted(count()) <= part(_)
    kept(number // BLOCK, number, row) <+ ranked(number, row)
    giving(0, reached, rows) <+ copying(_) & reaches(reached) & counted(rows)
    copying(replica) <= takers(replica) & notin(giving(_, _, _))
    offered_to(replica) <= takers(replica)
    offered_to(replica) <+ copying(replica)
    offer(replica, here, reached, rows) <~ offered_to(replica) & giving(_, reached, rows)
    piece(replica, reached, block, number, with_set_marks(row), "") <~ (
        more(_, replica, reached, block) & giving(_, reached, _) & kept(block, number, row)
    )
    kept(block, number, row) <- outdated(_) & kept(block, number, row)
    giving(n, reached, rows) <- outdated(_) & giving(n, reached, rows)

    # --- the taker

    taking = table(one=Key(int), giver=Address, reached=Reached, rows=int)
    place = table(one=Key(int), block=int)
    taken = table(block=Key(int), number=Key(int), row=Any)
    copies = table(copy=str)
    mixed = scratch(yes=bool)
    idle = table(one=Key(int), beats=int)
    shunned_giver = scratch(giver=Address)  # a replica whose snapshot this one must not take
    made_by = scratch(giver=Address, version=str)
    best = scratch(offer=(Reached, Address, int))
    filled = scratch(rows=int)
    next_block = scratch(block=int)
    finished = scratch(reached=Reached)
    whole = scratch(parts=Any)
    ended = scratch(yes=bool)

    made_by(giver, reached.configuration.version) <= offer(_, giver, reached, _)
    best(max_((reached, giver, rows))) <= (
        offer(_, giver, reached, rows) & notin(taking(_, _, _, _))
        & made_by(giver, version) & Versions.running(_, version)
        & notin(shunned_giver(giver))
    )
    Versions.switch(version) <= (
        made_by(_, version) & Versions.running(_, mine) & (version != mine)
    )
    taking(0, giver, reached, rows) <+ best((reached, giver, rows))
    place(0, 0) <+ best(_)
    idle(0, 0) <+ best(_)
    more(giver, here, reached, block) <~ taking(_, giver, reached, _) & place(_, block)
    taken(block, number, row) <= (
        piece(_, reached, block, number, row, _) & taking(_, _, reached, _) & notin(mixed(_))
    )
    copies(copy) <= piece(_, reached, _, _, _, copy) & taking(_, _, reached, _)
    mixed(True) <= copies(copy) & copies(other) & (copy < other)
    filled(count()) <= place(_, block) & taken(block, _, _)
    next_block(block + 1) <= (
        place(_, block) & filled(n) & taking(_, _, _, rows)
        & either(n == BLOCK, block * BLOCK + n == rows)
    )
    place(0, block) <+- next_block(block) & notin(ended(_))
    idle(0, 0) <+- next_block(_) & notin(ended(_))
    idle(0, beats + 1) <+- (
        Members.detector.beat(_) & idle(_, beats) & notin(next_block(_)) & notin(ended(_))
    )
    finished(reached) <= (
        taking(_, _, reached, rows) & place(_, block) & (block * BLOCK >= rows)
    )
    whole(collect(without_set_marks(row))) <= finished(_) & taken(_, _, row)
    ended(True) <= finished(_)
    ended(True) <= mixed(_)
    ended(True) <= idle(_, beats) & (beats > PATIENCE)
    taking(n, giver, reached, rows) <- ended(_) & taking(n, giver, reached, rows)
    place(n, block) <- ended(_) & place(n, block)
    copies(copy) <- ended(_) & copies(copy)
    idle(n, beats) <- ended(_) & idle(n, beats)
    taken(block, number, row) <- ended(_) & taken(block, number, row)

    # --- a replica that takes a snapshot tells the others from which slot on it will need the log

    needed = table(replica=Key(Address), slot=int, beats=int)
    latest = scratch(replica=Address, slot=int)

    needs(as_record(member, Member).replica, here, reached.slot) <~ (
        best((reached, giver, rows)) & each(member, reached.configuration.members)
    )
    needs(as_record(member, Member).replica, here, reached.slot) <~ (
        Members.detector.beat(_) & taking(_, _, reached, _)
        & each(member, reached.configuration.members)
    )
    latest(replica, max_(slot)) <= needs(_, replica, slot)
    needed(replica, slot, 0) <+- latest(replica, slot)
    needed(replica, slot, beats + 1) <+- (
        Members.detector.beat(_) & needed(replica, slot, beats) & (beats <= PATIENCE)
        & notin(needs(_, replica, _))
    )
    needed(replica, slot, beats) <- (
        Members.detector.beat(_) & needed(replica, slot, beats) & (beats > PATIENCE)
        & notin(needs(_, replica, _))
    )
