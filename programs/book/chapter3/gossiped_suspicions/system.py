"""Each node watches one other node, and tells everybody whom it suspects.

Source: Chandra, Toueg, "Unreliable Failure Detectors for Reliable Distributed Systems" (JACM 1996),
figure 3: from weak to strong completeness.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, converged, ghost, here, index, notin, now,
    output, roster, scratch, size, table, use, variables,
)
from bloomish.programs.protocols.failure_detector import FailureDetector

last, next, peer, place, sender, time = variables("last next peer place sender time")


class Member(Program):
    members = roster("member")
    detector = use(FailureDetector)
    ring = scratch(place=int, peer=Address)
    alive = channel(to=Address, sender=Address)
    dead = channel(to=Address, peer=Address)
    known = table(peer=Address)
    suspected = output(peer=Address)

    # Each node sends heartbeats to all, but watches only the next one in the ring.
    ring(index(peer), peer) <= members(peer)
    detector.told(peer) <= members(peer)
    detector.watched(peer) <= ring(place, here) & ring((place + 1) % size(members), peer)

    # With each beat, a node says that it lives, and whom it suspects.
    alive(peer, here) <~ detector.beat(_) & members(peer)
    dead(peer, next) <~ detector.beat(_) & members(peer) & detector.suspect(next)
    known(sender) <- alive(_, sender)
    known(peer) <+ dead(_, peer)
    suspected(peer) <= known(peer)

    # The claim: in the end, all nodes that live trust the same nodes.
    trusted = scratch(peer=Address)
    ghost(trusted)
    converged(trusted)

    trusted(peer) <= members(peer) & notin(suspected(peer))

    # The claim: no live node stays suspected, and a node that is silent for long gets suspected.
    heard = table(peer=Key(Address), time=Max(float))
    pre = scratch(peer=Address, lives=bool)
    post = scratch(peer=Address, lives=bool)
    ghost(heard, pre, post)

    heard(peer, now()) <= alive(_, peer)
    pre(here, True) <= members(here)
    pre(peer, False) <= heard(peer, last) & heard(here, time) & (time - last > 4)
    post(peer, True) <= trusted(peer)
    post(peer, False) <= suspected(peer)


cluster = Cluster(member=Member * 4).as_written()
