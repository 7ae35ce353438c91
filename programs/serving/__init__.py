"""The protocol that replicates a service. `docs/explanation/serving.md` says what users see of it.

All calls end in one log. An ordered call is answered after the log has run it. A free call is
answered at once, and its writes join the log later. The compiler takes the modules that a service
needs, and adds the rules that run its operations.

| folder or file | what it has |
|---|---|
| `core/` | the modules of every service: requests, ordered calls, queries |
| `free/` | free calls, and escrow |
| `scheduled/` | timers and tasks |
| `partitions/` | groups of replicas, and commits across them |
| `assembly.py` | which modules make up which feature |
| `records.py`, `functions.py` | the calls, commands and tokens; the Python functions of the rules |
| `names.py` | how a collection keeps the name that disks and other nodes know |

A module is a file with two classes. The first class is its *interface*, and has no rules. Other
modules may read the collections that it *provides*, and may also derive those that it *accepts*.
The second class has the rules and the private collections. It inherits the interfaces that it uses,
and never the rules of another module. `programs/log/port.py` is the interface of the log.

The *base* is the state that depends only on the log. Each module lists its tables of the base in
`BASE`, and snapshots carry these tables. A rule for the base reads only the base and the commands
of a round. A *beat* is a timer event, which every replica gets ten times a second.

The modules use these words, too:

- *position*: the number of the next round of the log.
- *sender*: a replica together with its disk; with a new disk, the replica counts as a new sender.
- *pending*: a free call that a replica has answered, numbered and stored, but that has not reached
  the base yet.
- *view*: the base with the pending writes applied in order.
- *bundle*: one command with the oldest pending calls of a sender, up to 1 MiB.
- *token*: a record of the calls that a client's session has seen. It holds the cluster's identity,
  a position, and for some senders the number of a pending call.

A bundle only applies writes, and runs no rule of the service, so it cannot fail.

The docstrings of `core/`, `free/` and `partitions/` each follow one call. Their transcripts come
from `tests/programs/serving/test_transcripts.py`. A line is one tick of one replica, with the
collections that got rows. A `-` before a name means that this collection has lost rows. A row that
`<+` writes shows in the next tick. Replica "a" leads, and the client calls "c".

Why it is built this way:

- The id of a free call is kept until no copy of the call can arrive. A caller may repeat a call
  with the same idempotency key at a second replica, and both replicas answer early. Only the first
  copy to reach the log takes effect. To drop the second copy, the log must still know the id when
  that copy arrives, however long its replica has been away. Such an id is *pinned*. While a replica
  is dead, the others keep the pinned ids in memory, until you remove the dead one.
- A refusal of a free operation is not remembered. Another replica may already have answered a copy
  of that call with success. If the log remembered the refusal, it would later drop that successful
  copy as a repetition.
- A command that is too old does nothing. Before a replica submits a call, it checks that the
  service does not remember the call's id. The command records the position of the log at that
  check. Another copy of the call may have run after that position. If the service has meanwhile
  forgotten any id from that period, it cannot tell whether the command is a repetition. The client
  is then told to retry.
- A replica that catches up by snapshot may miss the result of its own command. Unless the snapshot
  has the answer, the replica tells the client that the outcome is unknown. The client retries, and
  knows that the earlier attempt may have taken effect.
- A call has a budget of distinct rows. The general limit on the size of a tick would not do. That
  limit counts all the work of a replica, so a call could fail at one replica and succeed at
  another.
- Replicas do not gossip. They exchange pending calls only through the log. With three replicas,
  gossip would gain nothing: any two that can talk are a majority, and can use the log. And gossip
  has a price: version vectors in all tokens, causal delivery, and calls that vanish from several
  replicas when one replica is removed. To spread state without a majority, write a `Program` with
  lattices.

Escrow, partitions and upgrades work like this:

For each key of an escrow counter, the base records each member's share, its rights. The rights
never add up to more than the key's value. Suppose that the value is 60, and that the members hold
rights to 25. Then a call in the log may spend the other 35. If the call needs more, the log
*recalls* the key: the members give their rights back, and the client retries.

Rights never time out, because a replica that is cut off may still be spending them. During a
recall, the replica does not queue the waiting call. The client retries the call instead. So if
the client gives up, it can be certain that the call has had no effect.

Each group of a partitioned service is a service of its own. A cross-group commit locks its keys
group by group, in ascending order, so there is no deadlock. No single node coordinates a commit.
Each group stores, in its base, the messages that it must still deliver to other groups. Whichever
replica leads the group sends them, until they have arrived.

A commit may have been answered while another group still lacks its writes. That is why even a
query of one key goes through the log, and waits if that key is locked.

The proofs assume that all invariants hold, and old rows may violate a new one. So after a switch
of versions, each replica checks its base against all invariants. As long as a violation remains,
the replica answers no call early.

A migration may fail, and a switch to a version with a migration cannot be rolled back. So the
replicas test the migration before they switch. The old version first stops running calls, so that
the tables no longer change. It then tries the migration on these tables.

Source: Burckhardt, Leijen, Protzenko, Faehndrich, "Global Sequence Protocol" (ECOOP 2015).
"""
