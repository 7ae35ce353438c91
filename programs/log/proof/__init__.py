"""The proof of the log: `bloomish prove bloomish.programs.log`.

- `embedding.py`: the program around the log. It records what it gives and gets, and reads no table
  of the log for that.
- `replica.py`: outputs record each proposal, vote, win, decision and poll inside the log. No rule
  of the log reads them.
- `history.py`: declares the collections that the claims read, the collections that may hold
  arbitrary rows, and all assumptions.
- `ballots.py`: a ballot is won once, and has one proposal for each slot.
- `promises.py`: a leader has heard of all earlier votes of its quorum, and proposes the value of
  the latest vote.
- `decisions.py`: any two majorities share a replica, so an epoch chooses only one batch for a slot.
  The chosen membership changes put each slot into exactly one epoch.
- `positions.py`: all replicas step through the batches in the same way, so a position means the
  same command of the same batch everywhere.
- `reads.py`: before a read, a *poll* asks a majority whether it has promised a higher ballot. That
  majority shares a replica with the majority of any higher ballot. So the read waits for a slot
  above all earlier decisions.
- `members.py`: each member was added. When a disk is lost, its epochs already have their members,
  so the next disk has no vote in them.
- `commands.py`: a batch is made from the leader's queue, which has only proposed commands.
- `delivery.py`: the program gets its rounds, snapshots and reads at the position that the log has
  reached.
- `sessions.py`: a second role runs the sessions. Their tables `seen` and `lows` are a summary of
  all entries: no less, and no more.
- `claims.py`: what is proved, and what is left open.

Each row of a lemma is a violation, so a lemma is named after what never happens. The comment above
a lemma says why it never happens. `using` names the other lemmas that the proof of its inductive
step needs.

When you change the log, run the proof. For a step that fails, the report names the lemma and its
rule. It also names the rules of the log that change the collections which the lemma reads. Begin
with the lemmas under `UNKNOWN`; the other lemmas fail only because they depend on these. The log's
states are mostly too large for a whole counterexample, so the report shows a sketch: the few rows
that the step is about. `bloomish sim bloomish.programs.log.proof` tests the same lemmas on runs,
and shows a row that violates one.

If the change is right, a lemma may need another premise in its `using`, or the proof needs a new
lemma.

`tests/analysis/induction/test_log.py` says how the tests keep the proof true.
"""

from bloomish import Cluster
from bloomish.programs.log.proof.claims import LEFT_OPEN, LogClaims
from bloomish.programs.log.proof.replica import RecordingReplica
from bloomish.programs.log.proof.sessions import RecordingSessions

cluster = Cluster(replica=RecordingReplica * 3, deliverer=RecordingSessions * 3).as_written()
cluster = cluster.claiming(LogClaims, left_open=LEFT_OPEN)
