"""Heartbeats and timeouts: an eventually perfect failure detector, and a leader.

It knows time only as the beats of a local timer, and never reads a clock. Silence proves nothing:
a suspected node may be slow, paused or cut off. So a suspicion is only a hint. Protocols that embed
this program ask it when to retry, and who should. They stay safe even if every suspicion is wrong.

- Completeness: after the timeout, a dead node is suspected by every node that watches it.
- Accuracy: each mistake increases the timeout for that node, up to a limit. So the number of
  mistakes is finite once nobody is silent for longer than that. A node that is silent for longer is
  useless as a leader, even if it is alive.
- Leader: the first node that is not suspected. In the end, all live nodes name the same one. The
  program that embeds the detector may pass over nodes.

To embed it, say which nodes to send heartbeats to, and which nodes to watch:

    detector = use(FailureDetector)
    detector.told(peer) <= replicas(peer)
    detector.watched(peer) <= replicas(peer)

Sources: Chandra, Toueg, "Unreliable Failure Detectors for Reliable Distributed Systems" (JACM
1996), section 8, for a timeout that grows with every mistake; Chandra, Hadzilacos, Toueg, "The
Weakest Failure Detector for Solving Consensus" (JACM 1996), for the leader.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, here, min_, notin, output, periodic, protocol,
    roster, scratch, table, use, variables,
)

beats, limit, peer = variables("beats limit peer")

FIRST_PATIENCE = 4
"""The first timeout, in beats of the timer."""
LONG = 15
"""A timeout stops growing at this many beats. Otherwise an hour of bad network would slow down
later takeovers.
"""


class FailureDetector(Program):
    """Counts its own beats since the last heartbeat of each node.

    Nothing here is durable: after a restart, a node trusts everybody and learns again.
    """

    protocol(by="time: silence beyond a timeout is a hint, for progress alone")

    heartbeat = channel(to=Address, peer=Address)
    beat = periodic(0.1)
    told = scratch(peer=Address)        # nodes that get heartbeats from this one
    watched = scratch(peer=Address)     # nodes that this one watches

    silence = table(peer=Key(Address), beats=int)
    patience = table(peer=Key(Address), beats=Max(int))
    suspect = scratch(peer=Address)
    passed_over = scratch(peer=Address) # nodes that should not lead
    leader = scratch(peer=Address)

    heartbeat(peer, here) <~ beat(_) & told(peer) & (peer != here)

    silence(peer, 0) <+- heartbeat(_, peer) & watched(peer)
    silence(peer, 0) <+- watched(peer) & (peer != here) & notin(silence(peer, _))
    silence(peer, beats + 1) <+- (
        beat(_) & silence(peer, beats) & notin(suspect(peer)) & notin(heartbeat(_, peer))
    )

    # A heartbeat from a suspected node proves a mistake, so raise the timeout for that node.
    patience(peer, FIRST_PATIENCE) <= watched(peer)
    patience(peer, beats + 2) <+ (
        heartbeat(_, peer) & suspect(peer) & silence(peer, beats) & (beats < LONG)
    )

    suspect(peer) <= silence(peer, beats) & patience(peer, limit) & (beats > limit)
    leader(min_(peer)) <= watched(peer) & notin(suspect(peer)) & notin(passed_over(peer))


class Member(Program):
    """A node of a group in which every node watches all the others."""

    members = roster("member")
    detector = use(FailureDetector)
    suspected = output(peer=Address)
    leader = output(peer=Address)

    detector.told(peer) <= members(peer)
    detector.watched(peer) <= members(peer)
    suspected(peer) <= detector.suspect(peer)
    leader(peer) <= detector.leader(peer)


cluster = Cluster(member=Member * 3).as_written()
