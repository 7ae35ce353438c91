"""What a runtime may know of a log: its records, and the names of some collections.

Replicas also run the rules in their stores. So no name here may change, and none of
these collections may change its columns. The full name of a collection is the path under which a
program embeds the log or the sender, followed by the name here.
"""

from typing import Any, NamedTuple

from bloomish import Address


class Member(NamedTuple):
    """A replica with the name of its disk. In the first epoch, all disk names are empty."""

    replica: Address
    disk: str


class Configuration(NamedTuple):
    """The first slot of an epoch, its `Member`s, and the version of the program that they run."""

    epoch: int
    members: Any
    version: str


class Reached(NamedTuple):
    """How far a snapshot goes: the next round, its slot, and the first round of that slot."""

    position: int
    slot: int
    first_of_slot: int
    configuration: Configuration


# --- what a runtime and an operator insert

NEW_DISK = "new_disk"
"""The input that gets a unique name for an empty disk, before its first tick. The founders of a
cluster get no name.
"""
ADD, REMOVE = "add", "remove"
"""The inputs that get a row for every replica that an operator adds or removes."""
RUNS, OFFERS = "runs", "offers"
"""The inputs that get the version of the program that a node runs, and the newest version that it
has.
"""
FOUNDED = "founded_as"
"""The input that gets the identity and the salt of a new cluster, before a founder's first tick."""
SUGGESTED = "suggested_identity"
"""The input that gets an identity for a cluster that was founded without one."""
STARTED = "disk_start"
"""The input that gets the time in microseconds, and whether the disk is empty, at each start."""
STALL = "stall"
"""The input that gets the rank of a command that this replica cannot finish, the reason, and the
number of beats until the next try.
"""
GIVE_UP = "give_up"
"""The input that gets the position of a round whose stalled commands the operator gives up."""
REPAIR_FROM = "repair_from"
"""The input that gets the member whose state shall replace the state of this replica."""
INPUTS = (
    NEW_DISK, ADD, REMOVE, RUNS, OFFERS, FOUNDED, SUGGESTED, STARTED, STALL, GIVE_UP, REPAIR_FROM,
)

# --- the cluster

IDENTITY, ADOPTED = "identity", "adopted_identity"
"""The tables with the cluster's original identity, and with the identity that it adopted later.
Either may be "".
"""
SALT = "cluster_salt"
"""The table with the salt. If it is empty, the salt is the cluster's original identity."""

# --- members and versions

CONFIGURATION = "roll"
"""The table with the `Configuration`, once the replica knows one."""
FOUNDERS, MEMBERS = "replicas", "members"
"""The collections with the nodes of the first epoch, and with the nodes of the current epoch."""
DISK, VOTING = "disk", "voting"
"""`DISK` has the name of this replica's disk. `VOTING` has the epoch, if that disk has a vote."""
RUNNING, NEWEST = "running", "newest"
"""Tables with the single row `(0, version)`: the version that this replica runs, and the version
that it has offered last.
"""
SWITCH, ABLE, DEMANDED = "switch", "able", "demanded"
"""The collections with the version that a node should switch to, the versions that it can run, and
the version that the log demands.
"""

# --- older copies of a disk: see `witnesses.py`

UNCONFIRMED, STALE = "unconfirmed_disk", "stale_disk"
"""`UNCONFIRMED` has a row until a majority has confirmed the disk. `STALE` has the members that
know a later state of the disk.
"""
ABSTAINS = "abstains"
"""The collection that has a row while the disk is unconfirmed or stale."""
VOTED_STALE = "voted_stale"
"""The table of replicas that have voted with an older copy of their disk, each with the member that
knew a later state.
"""

# --- stalls and repairs: see `stalls.py` and `repairs.py`

STALLED = "stalled"
"""The collection with the position, the rank and the reason of each command that this replica
cannot finish.
"""
STALLED_COMMAND = "stalled_command"
"""The collection with the rank of each stalled command, and the command itself."""
MISSING_PROMISE = "missing_promise"
"""The collection of the commands that this replica has renounced.

Each command is given by its rank, with the members that have not renounced it.
"""
REPAIR, REPAIRS = "repair", "repairs"
"""During a repair, `REPAIR` has the replica whose state is copied, and for how many beats it has
been silent. `REPAIRS` counts the completed repairs.
"""
BEAT_SECONDS = 0.1
"""The time between two beats."""

# --- progress

CURRENT, APPLIED = "current", "applied"
"""The tables whose first column is the next slot, and the next round, that this replica applies."""
ROUND, STEP = "current_round", "step"
"""`ROUND` has the round that this tick applies. `STEP` has a row in each tick that may apply a
round.
"""
LINE = "line"
"""The collection with the rounds of the current slot, each with its commands."""
HEARD = "heard"
"""The table with the slot that each member has last reported."""
TRUNCATING = ("bound", "silent")
"""These collections stop the log from deleting entries while a member that seems up lacks them."""
LEADER, SUSPECT = "detector.leader", "detector.suspect"
"""The collections with the replica that seems to lead, and the replicas that seem to be down."""
DEAF = "deaf_member"
"""The members that do not hear this replica."""
READY, FREE = "ready", "free"
"""At a leader that a majority has accepted, `READY` has its ballot, and `FREE` has its ballot with
its next free slot.
"""
HEARTBEATS = (
    "FailureDetector.heartbeat", "MultiPaxos.progress", "Witnesses.mark_claim",
    "Links.unheard_by", "MultiPaxos.still_leading",
)
"""Name suffixes of the channels on which nodes send all the time, even when they are idle."""
OWN_TO_A_DISK = (DISK, "promised", APPLIED)
"""Tables that a replica may never take from another disk, or from an older copy of its own."""

# --- snapshots. A runtime may transfer them itself, without the rules of `snapshots.py`

COPYING, REACHES, PART = "imaged", "reaches", "part"
"""While a snapshot is made, these collections have the replica that wants it, how far it goes, and
its rows.
"""
GIVING, KEPT_PARTS = "giving", "kept"
"""`GIVING` has the snapshot that this replica offers, with the number of its rows. `KEPT_PARTS` has
those rows.
"""
OFFER, SHUNNED = "offer", "shunned_giver"
"""`OFFER` has the arriving offers of snapshots. `SHUNNED` has the replicas whose offers are
ignored.
"""
LACKS_STATE = "lacks_state"
"""The collection that has a row while a new replica waits for its first snapshot."""
TAKING = "taking"
"""The table that has a row while this replica receives a snapshot."""
MORE, PIECE = "more", "piece"
"""The channels for the request of a block of a snapshot, and for the rows of that block."""
BLOCK = 100
"""How many rows of a snapshot travel together."""
BUSY, INSTALLED = "busy", "installed"
"""`BUSY` has a row while the effects of a command are incomplete. `INSTALLED` has a row in the tick
that installs a snapshot.
"""

# --- delivering commands: see `rounds.py`

DUE, DELIVER, SKIP = "due", "deliver", "skip"
"""`DUE` has the commands of this tick, and `DELIVER` the commands that take effect. `SKIP` gets the
ranks of the commands that must not take effect.
"""
ENTRIES = "turn"
"""The collection with the position, session, number, `low` and command of each entry of this tick's
round. Only a log with several replicas has it.
"""
KEEP = "keep"
"""The collection of standing commands.

While a rule derives such a command, its sender repeats it until the log has it.
"""
LOCAL_ORDER = "each node takes its own arrivals in turn"
"""The guarantee that `turns.py` declares in `protocol`. Two nodes need not deliver the same
commands.
"""
ENTRANCES = ("submit", KEEP, "propose", "touched", BUSY)
"""The collections through which a program hands rows to a log or a sender. The log stays safe if
some of their rows are missing.
"""

# --- senders: see `ordering.py`

SESSION, RESERVED = "disk_session", "reserved"
"""Durable tables of a sender: the session of its disk, and the numbers that it may have used."""
OUTSTANDING = "outstanding"
"""The table with a sender's commands that are not in the log yet."""
LOWEST, OLDEST = "lowest", "oldest"
"""The collections with the lowest outstanding number, and with that number's block."""
BASE, COUNTED = "base", "counted"
"""The collections with a sender's next number before this tick, and with how many numbers this tick
has used.
"""
DATED = "#t"
"""The separator between the node and the time in the name of a session. Such names sort after the
names without a time.
"""


def session_of(node: str, disk: str, now: float | None = None) -> str:
    """Return the name of the session of a node with a new disk.

    Only a session with a time can make older sessions expire.
    """
    return f"{node}#{disk}" if now is None else f"{node}{DATED}{int(now * 1000):012x}{disk}"
