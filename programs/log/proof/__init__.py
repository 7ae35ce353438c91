"""The proof of the log: `bloomish prove bloomish.programs.log`.

- `embedding.py`: a program around the unchanged log, which records what it gives and gets.
- `replica.py`: outputs that record what happens inside the log.
- `history.py`: what the claims see, and what they assume.
- `ballots.py`: a ballot has one leader, and one proposal for each slot.
- `promises.py`: a leader has heard of all earlier votes of its quorum.
- `decisions.py`: one batch is chosen for each slot, whichever members its epoch has.
- `positions.py`: all replicas count the rounds of the batches alike.
- `reads.py`: a read waits for every decision that was made before it began.
- `members.py`: each member was added, so a new disk has no vote in an old epoch.
- `commands.py`: each command in a batch was submitted.
- `delivery.py`: what the program around the log gets follows the log's cursor.
- `sessions.py`: the sessions above the log deliver each command once.
- `claims.py`: what is proved, and what is left open.

Each row of a lemma is a violation, so a lemma is named after what never happens. The comment above
a lemma says why it never happens. `using` names the other lemmas that the proof of its inductive
step needs.
"""

from bloomish import Cluster
from bloomish.programs.log.proof.claims import LEFT_OPEN, LogClaims
from bloomish.programs.log.proof.replica import RecordingReplica
from bloomish.programs.log.proof.sessions import RecordingSessions

cluster = Cluster(replica=RecordingReplica * 3, deliverer=RecordingSessions * 3).claiming(
    LogClaims, left_open=LEFT_OPEN
)
