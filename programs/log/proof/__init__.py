"""The proof of the log: `bloomish prove bloomish.programs.log`.

- `replica.py`: the rules of the log, unchanged, and outputs that record what they have done.
- `history.py`: what the claims see, and what they assume.
- `ballots.py`: a ballot has one leader, and one proposal for each slot.
- `promises.py`: a leader has heard of all earlier votes of its quorum.
- `decisions.py`: one batch is chosen for each slot, whichever members its epoch has.
- `positions.py`: all replicas count the rounds of the batches alike.
- `reads.py`: a read waits for every decision that was made before it began.
- `claims.py`: what is proved.

Each row of a lemma is a violation, so a lemma is named after what never happens. The comment above
a lemma says why it never happens. `using` names the other lemmas that the proof of its inductive
step needs.
"""

from bloomish import Cluster
from bloomish.programs.log.proof.claims import LogClaims
from bloomish.programs.log.proof.replica import RecordingReplica

cluster = Cluster(replica=RecordingReplica * 3).claiming(LogClaims)
