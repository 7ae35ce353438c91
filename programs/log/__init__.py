"""The replicated log: it puts commands into one order for all replicas.

- `interface.py`: what a runtime may know of the log. Nothing else here is read by its name.
- `port.py`: what the rules of a program may know of the log.
- `functions.py`: the Python functions that the rules call.
- `paxos.py`: decides the slots, and applies them.
- `membership.py`: which nodes are the replicas.
- `links.py`: which replicas can lead while some links are cut.
- `witnesses.py`: whether the disk of a replica is an older copy.
- `snapshots.py`: brings the state of one replica to another.
- `repairs.py`: replaces the state of a replica whose rows are wrong.
- `stalls.py`: handles a command that some replicas cannot finish.
- `versions.py`: which program the replicas run.
- `rounds.py`: which commands share a tick.
- `packing.py`: how commands, votes and snapshots fit into messages.
- `ordering.py`: senders, their sessions, and the delivery of each command once.
- `outboxes.py`: senders that lose no command in a crash, and senders that keep their order.
- `turns.py`: the order of a single node, which needs no message.
- `voice.py`: output deduplication: what all replicas send to another role counts once.
- `gate.py`: the same, if that role has a log, too.
- `sieve.py`: the same, for rows that only some replicas send.
- `backlog.py`: limits the messages of `sieve.py` that wait while their receiver is down.
- `whole.py`: keeps the rows of a FIFO message together, on their way through a log or a queue.
- `contract.py`: the promise of `ordering.py` without faults, for exploration.
- `restoring.py`: the tables with which a restored log begins.
- `status.py`: what a log of your own tells the runtime.

Replicas exchange these messages:

- `prepare`: ignore smaller ballots, and tell me your votes from this slot on. `promise` has them,
  after `vote_page` if they do not fit into one message. `overtaken` names a greater ballot instead.
- `unheard_by`: I do not hear you. `still_leading`: answer with `overtaken` if you know better.
- `accept`, `voted`, `decide`: vote for this batch; my vote is on disk; a majority has voted.
- `confirm`, `confirmed`: have you promised anybody else? No. A read needs a majority of these.
- `progress`, `fetch`, `entry`: this is my next slot; send me the batches from it on; here is one.
- `offer`, `more`, `piece`: a snapshot is ready; send me the next block; a row of that block.
  `needs` asks the others to keep the log from a slot on, and `state_demand` asks for a snapshot.
- `mark_claim`, `mark_recall`: my disk has come this far; this is what I know of your disk.
  `stale_alarm` says that a replica has voted with an older copy.
- `stall_report`, `round_passed`: are you past this round? Yes, without these commands.
  `renunciation` and `waiver` are the promises of `stalls.py`, and the operator sends
  `give_up_wish`.
- `wished`: add or remove this replica, if this is still the epoch.

A replica may answer before it has synced the decided batch, or the state that follows from it. If
it loses these in a crash, it applies the commands again. The leader also sends `accept` before its
own sync. So a write waits for one sync, unless it has called a Python function.

Two replicas may believe that they lead. The one with the smaller ballot gets no votes, so it
decides nothing. A leader *fails* if it makes no progress for two seconds, or hears no majority for
that long. All other replicas are then preferred. A replica raises its ballot only while it hears
a majority, so one that was cut off deposes nobody.

A snapshot of large tables is expensive. So replicas with large tables wait before they delete the
batches that a suspected replica lacks. They wait one second per 50,000 rows. The wait ends early
after two minutes, or once they have written 256 MB. So a restart seldom needs a snapshot.

A round that has called a Python function is synced before it is answered. Otherwise a replica could
answer, forget the round in a crash, and then promise never to finish that command: see `stalls.py`.

A few collections have another name on disk and in messages than in the rules, because stores and
stored rules use it. `named` gives that name.

After a change of these rules, run `bloomish prove bloomish.programs.log`: `proof/__init__.py` says
how to read a failure. To test one condition, write a script for one node, as in
`tests/programs/test_multipaxos_scripts.py`.
"""
