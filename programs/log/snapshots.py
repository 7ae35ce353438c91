"""Images: the state of a replica, for another one that is too far behind to apply the log.

- The image is made in one tick, and kept until nobody needs it. It travels in blocks of rows, each
  when the taker asks for it. So no message is large, and a broken connection costs one block.
- While it takes an image, a replica tells the others from which slot on it will need the log. They
  keep the log from there on.
- If the giver is silent for too long, the taker begins again with another one.

Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 5, for images in parts.
"""

from bloomish import (
    Address, Any, Key, _, channel, collect, count, each, either, field, here, index, max_,
    notin, protocol, scratch, table, variables,
)
from bloomish.programs.log.membership import Members, Roll
from bloomish.programs.log.versions import Versions

beats, block, giver, member, mine, n, number, reached = variables(
    "beats block giver member mine n number reached"
)
replica, row, rows, slot, version = variables("replica row rows slot version")

Reached = (int, int, int, Roll)
"""How far an image goes: its next command, slot and base, and the replicas then."""
BLOCK = 100
"""How many rows travel together."""
PATIENCE = 50
"""How many beats a taker waits for a block, and the others for a taker."""


class Images(Versions):
    """Derive `part` from the state when `imaged` holds, and replace the state by `whole`.

    `reached` says how far the state goes. It is needed in the ticks of `imaged`. `whole` comes in
    the tick of `finished`.
    """

    protocol(by=("the log", "one image at a time"))

    offer = channel(to=Address, giver=Address, reached=Reached, rows=int)
    more = channel(to=Address, taker=Address, reached=Reached, block=int)
    piece = channel(to=Address, reached=Reached, block=int, number=int, row=Any)
    needs = channel(to=Address, replica=Address, slot=int)

    # --- the giver

    takers = scratch(replica=Address)   # replicas that want an image from this one
    imaged = scratch(replica=Address)
    part = scratch(row=Any)
    reaches = scratch(reached=Reached)
    ranked = scratch(number=int, row=Any)
    counted = scratch(rows=int)
    kept = table(block=Key(int), number=Key(int), row=Any)
    giving = table(one=Key(int), reached=Reached, rows=int)
    offered_to = scratch(replica=Address)
    outdated = scratch(yes=bool)        # the image is no longer of use

    part(("",)) <= imaged(_)            # an empty state has an image too
    ranked(index(row), row) <= part(row)
    counted(count()) <= part(_)
    kept(number // BLOCK, number, row) <+ ranked(number, row)
    giving(0, reached, rows) <+ imaged(_) & reaches(reached) & counted(rows)
    imaged(replica) <= takers(replica) & notin(giving(_, _, _))
    offered_to(replica) <= takers(replica)
    offered_to(replica) <+ imaged(replica)
    offer(replica, here, reached, rows) <~ offered_to(replica) & giving(_, reached, rows)
    piece(replica, reached, block, number, row) <~ (
        more(_, replica, reached, block) & giving(_, reached, _) & kept(block, number, row)
    )
    kept(block, number, row) <- outdated(_) & kept(block, number, row)
    giving(n, reached, rows) <- outdated(_) & giving(n, reached, rows)

    # --- the taker

    taking = table(one=Key(int), giver=Address, reached=Reached, rows=int)
    place = table(one=Key(int), block=int)
    taken = table(block=Key(int), number=Key(int), row=Any)
    idle = table(one=Key(int), beats=int)
    made_by = scratch(giver=Address, version=str)
    best = scratch(offer=(Reached, Address, int))
    filled = scratch(rows=int)
    next_block = scratch(block=int)
    finished = scratch(reached=Reached)
    whole = scratch(parts=Any)
    ended = scratch(yes=bool)

    made_by(giver, field(field(reached, 3, Roll), 2, str)) <= offer(_, giver, reached, _)
    best(max_((reached, giver, rows))) <= (
        offer(_, giver, reached, rows) & notin(taking(_, _, _, _))
        & made_by(giver, version) & Versions.running(_, version)
    )
    Versions.switch(version) <= (
        made_by(_, version) & Versions.running(_, mine) & (version != mine)
    )
    taking(0, giver, reached, rows) <+ best((reached, giver, rows))
    place(0, 0) <+ best(_)
    idle(0, 0) <+ best(_)
    more(giver, here, reached, block) <~ taking(_, giver, reached, _) & place(_, block)
    taken(block, number, row) <= (
        piece(_, reached, block, number, row) & taking(_, _, reached, _)
    )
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
    whole(collect(row)) <= finished(_) & taken(_, _, row)
    ended(True) <= finished(_)
    ended(True) <= idle(_, beats) & (beats > PATIENCE)
    taking(n, giver, reached, rows) <- ended(_) & taking(n, giver, reached, rows)
    place(n, block) <- ended(_) & place(n, block)
    idle(n, beats) <- ended(_) & idle(n, beats)
    taken(block, number, row) <- ended(_) & taken(block, number, row)

    # --- which slots of the log takers will need

    needed = table(replica=Key(Address), slot=int, beats=int)
    latest = scratch(replica=Address, slot=int)

    needs(field(member, 0, Address), here, field(reached, 1, int)) <~ (
        best((reached, giver, rows)) & each(member, field(field(reached, 3, Roll), 1, Any))
    )
    needs(field(member, 0, Address), here, field(reached, 1, int)) <~ (
        Members.detector.beat(_) & taking(_, _, reached, _)
        & each(member, field(field(reached, 3, Roll), 1, Any))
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
