"""Two banks commit a transfer together, or not at all.

Source: Gray, "Notes on Data Base Operating Systems" (1978).
"""

from bloomish import Cluster, converged, ghost, scratch, variables
from bloomish.programs.two_phase_commit import Coordinator, Participant

(tx,) = variables("tx")


class Bank(Participant):
    """The claim: in the end, all banks have committed the same transfers."""

    committed = scratch(tx=str)
    ghost(committed)
    converged(committed)

    committed(tx) <= Participant.outcome(tx, True)


cluster = Cluster(coordinator=Coordinator, participant=Bank * 2).as_written()
