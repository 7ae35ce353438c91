"""Three nodes that send heartbeats to each other, and suspect a node that is silent for too long.

Source: Chandra, Toueg, "Unreliable Failure Detectors for Reliable Distributed Systems" (JACM 1996).
"""

from bloomish import (
    Address, Cluster, Program, _, converged, ghost, invariant, notin, output, roster, scratch,
    table, use, variables,
)
from bloomish.programs.protocols.failure_detector import LONG, FailureDetector

beats, before, peer = variables("beats before peer")


class Member(Program):
    members = roster("member")
    detector = use(FailureDetector)
    suspected = output(peer=Address)

    detector.told(peer) <= members(peer)
    detector.watched(peer) <= members(peer)
    suspected(peer) <= detector.suspect(peer)

    # The claim: a long silence is always suspected, and no length of silence fools a node twice.
    fooled = table(peer=Address, beats=int)
    overlooked = invariant(peer=Address)
    fooled_again = invariant(peer=Address)
    ghost(fooled, overlooked, fooled_again)

    overlooked(peer) <= detector.silence(peer, beats) & (beats > LONG + 2)
    fooled(peer, beats) <+ (
        detector.heartbeat(_, peer) & suspected(peer) & detector.silence(peer, beats)
        & (beats < LONG)
    )
    fooled_again(peer) <= (
        suspected(peer) & detector.silence(peer, beats) & fooled(peer, before) & (beats <= before)
    )

    # In the end, all nodes that live trust the same nodes.
    trusted = scratch(peer=Address)
    ghost(trusted)
    converged(trusted)

    trusted(peer) <= members(peer) & notin(suspected(peer))


cluster = Cluster(member=Member * 3).as_written()
