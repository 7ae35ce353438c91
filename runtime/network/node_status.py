"""The status of a node, as `status()` returns it and `bloomish status --format json` prints it.

A status may come from a node of the previous release.  So a key that some node lacks is
`NotRequired`.  That also marks the keys that a node sends only if it has something to report.
"""

from collections.abc import Mapping, Sequence
from typing import NotRequired, TypedDict

# -- logs


class StallStatus(TypedDict):
    """A command that a replica cannot finish."""

    position: int
    command: str
    reason: str
    missing: Sequence[str]


class LogStatus(TypedDict):
    """A log, as one replica sees it.

    `LogState` in `node/replica/log_state.py` explains each key.
    """

    path: str
    slot: int
    behind: int
    leader: str
    leads: bool
    members: Sequence[str]
    quorum: bool
    silent: Sequence[str]
    version: str
    newest: str
    demanded: str
    votes: NotRequired[bool]
    epoch: NotRequired[int]
    proposed: NotRequired[int]
    unconfirmed: NotRequired[bool]
    stale: NotRequired[Sequence[str]]
    voted_stale: NotRequired[Sequence[tuple[str, str]]]
    stalls: NotRequired[Sequence[StallStatus]]
    repair_from: NotRequired[str]
    kept_for: NotRequired[Sequence[str]]
    kept_commands: NotRequired[int]
    own_tables: NotRequired[Sequence[str]]
    copied_tables: NotRequired[Sequence[str]]
    unheard_by: NotRequired[Sequence[str]]


class SnapshotStatus(TypedDict):
    """How much of a snapshot a replica has received, in the `unit` "bytes" or "rows"."""

    giver: str
    done: int
    total: int
    unit: str


class RepairStatus(TypedDict):
    """A file with the rows that a repair has replaced."""

    file: str
    tables: str
    seconds_ago: float


class FolderStatus(TypedDict):
    """The data folder of a node."""

    store: str
    """The path of the node's store, on its machine."""
    was_empty: bool
    """Whether the node has found no store of its own at its latest start."""
    is_deleted: bool
    """Whether the files of the store have been deleted or moved since."""
    unused_stores: Sequence[str]
    """The other nodes that have a store in the folder, unless one of them runs there."""


class UnlistedCommits(TypedDict):
    """The commits that a group has forgotten with an older disk, and that no group lists."""

    count: int
    groups: Sequence[str]
    """The other groups of these commits."""
    oldest: Sequence[str]
    """The operation and the id of the first few."""


GAP_AFTER_FORK = "gap after a fork"


class BackupBreak(TypedDict):
    """Why a continuous backup has begun anew: a "fork" of the log, or a "gap" in its entries.

    A "gap after a fork" may hide another fork, such as a return to the disks that were discarded.
    """

    kind: str
    seconds_ago: float
    """The age of the last moment that the backup has from before the break."""
    has_copy: bool
    """Whether the backup has a full copy from after the break."""


class BackupStatus(TypedDict):
    """The age of a continuous backup, and whether that is older than its follower allows."""

    age_seconds: float
    late: bool
    group: NotRequired[str]
    """The role of the group, if the backup has only one group of a partitioned service."""
    last_break: NotRequired[BackupBreak]


class VoiceStatus(TypedDict):
    """The messages that the replicas of a log send to other nodes."""

    outboxes: Mapping[str, Sequence[int]]
    """For each receiver: how many messages wait for it, and the limit."""
    missed: int
    """How many messages this node has missed for good."""


class GroupStatus(TypedDict):
    """What a member of a group knows of the replicated `node`."""

    node: str
    reign: int
    primary: str
    hosted: Status | None
    """At the primary: the status of the replicated node."""
    has_seed: bool


# -- services


class ScheduledStatus(TypedDict):
    """A timer or a task.  `due`, `running` and `failing` count its rows."""

    kind: str
    due: int
    running: int
    failing: int
    oldest_row: str | None
    oldest_seconds: float | None
    last_error: str | None


class RightsStatus(TypedDict):
    """The escrow rights of one replica to one counter."""

    counter: str
    replica: str
    keys: int
    amount: int
    largest: Sequence[tuple[str, int]]
    """The keys with the largest amounts."""


class StuckCallStatus(TypedDict):
    """A cross-group commit, with the first keys that it has locked."""

    id: str
    operation: str
    keys: Sequence[str]


class StuckCommitsStatus(TypedDict):
    """The commits of a group that are `locked` for too long, `unlocked` or `torn`."""

    state: str
    count: int
    groups: Sequence[str]
    """The other groups of these commits."""
    lacking: NotRequired[list[str]]
    """The groups that lack them.  A restore may let a group list the commits of another one."""
    rewound: NotRequired[int]
    """How many of them are no commits, but lost changes of the copied tables."""
    oldest_seconds: float
    oldest: Sequence[StuckCallStatus]


class CommitsStatus(TypedDict):
    """The unfinished commits between the groups of a partitioned service."""

    locked: int
    queued: int
    owed: Mapping[str, int]
    """For each other group: how many decisions it has yet to log."""
    stuck: NotRequired[Sequence[StuckCommitsStatus]]
    """Missing while stored rules without a commit journal run."""


class CopyStatus(TypedDict):
    """A group's copy of a copied table.  `age_seconds` is None if no copy has arrived yet."""

    table: str
    age_seconds: float | None
    bound_seconds: float


class HiddenStatus(TypedDict):
    """The part of a table that a rollback has hidden."""

    table: str
    what: str
    rows: int


class ServiceStatus(TypedDict):
    """What is unfinished or stuck in a service."""

    pending: int
    """How many free calls are not in the log yet."""
    still_due: Mapping[str, tuple[int, int]]
    """For each operation: how many rows stay due, and the most calls made for one row."""
    lost: NotRequired[Sequence[str]]
    """The ids of the free calls that were answered, and that the log cannot take."""
    last_errors: NotRequired[Mapping[str, str]]
    scheduled: NotRequired[Mapping[str, ScheduledStatus]]
    failing: NotRequired[Mapping[str, str]]
    """For each operation: why its `due` rule fails."""
    rights: NotRequired[Sequence[RightsStatus]]
    commits: NotRequired[CommitsStatus | None]
    copies: NotRequired[Sequence[CopyStatus]]
    version: NotRequired[str]
    """The version of the service.  Unlike that of a log, it is the same in all groups."""
    spans_groups: NotRequired[bool]
    """Whether some call can be a cross-group commit."""
    drains: NotRequired[bool]
    """Whether the replica sends its free calls through the log, as it does before an upgrade."""
    migrating: NotRequired[bool]
    missing_migrations: NotRequired[Sequence[str]]
    hidden: NotRequired[Sequence[HiddenStatus]]
    offered_mark: NotRequired[str]
    migration_problem: NotRequired[str | None]
    excused: NotRequired[Sequence[str]]
    """The invariants that stored rows violate."""
    invariant_failure: NotRequired[str | None]
    """Why the invariants cannot be computed for the stored rows."""


# -- streams


class FrontierStatus(TypedDict):
    """How far a stream is closed, as text and as a number, and who holds it back."""

    stream: str
    time: str | None
    number: float | None
    held_by: Sequence[str]
    has_ended: NotRequired[bool]
    is_idle: NotRequired[bool]
    """Whether all partitions that have not ended are idle."""


class SourceStatus(TypedDict):
    """One partition of a source.  docs/reference/pipes.md explains the counts."""

    name: str
    source: str
    watermark: str | None
    input: str
    records: int
    time: str | None
    lag: int | None
    lag_unit: str
    silent_seconds: float | None
    state: str
    held: int
    late: int
    implausible: int
    unreadable: int
    holds_back: bool
    others_time: NotRequired[str]
    """The time that other partitions have reached, if this one has long held them back."""
    has_open_transaction: NotRequired[bool]


class DroppedStatus(TypedDict):
    """How many rows of a collection a node has dropped for one kind of reason."""

    collection: str
    kind: str
    rows: int


class UnreadableStatus(TypedDict):
    """The durable rows of one sender and channel that a node cannot read, so that they wait."""

    sender: str
    channel: str
    rows: int
    first_row: str
    reason: str


class StaleKeysStatus(TypedDict):
    """The keys of a change log whose latest changes `head` lacks.  Without a head, all rules do."""

    collection: str
    head: str
    keys: int
    first_keys: Sequence[str]
    has_unknown_keys: NotRequired[bool]
    """Whether `head` also lacks a change that names no key.  `keys` does not count that."""


class SinkStatus(TypedDict):
    """How many results of an output its sink has stored, and how many wait."""

    output: str
    stored: int
    lag: int
    silent_seconds: float | None
    upsert: NotRequired[Sequence[str]]
    delete_if: NotRequired[str]
    refused: NotRequired[int | None]
    """The number of the result that the destination refuses, so that the sink has stopped."""
    dead_letters: NotRequired[int]
    """How many of the `stored` results have become dead letters since the node's start."""
    wait_reason: NotRequired[str]
    """Why the sink runs but stores nothing, or ""."""


# -- the machine


class ClockStatus(TypedDict):
    """The node's clock, the agreed time of its log, and how far an operator has set that back."""

    time: float
    agreed: float | None
    set_back: float
    ahead_of_client: NotRequired[float]
    """`bloomish status` adds this."""


class MemoryStatus(TypedDict):
    """The bytes that the process uses, their limit, and who sets that limit."""

    used: int
    limit: int
    source: str


class LoadingStatus(TypedDict):
    """A notice of another node, which is silent while it loads a store or a snapshot."""

    what: str
    bytes: int
    seconds: float


class GuardsStatus(TypedDict):
    """What shows a lost disk or another cluster file.

    See `node/safety_checks/disk_handshake.py`.
    """

    disk: str
    replaces: Sequence[str]
    guarded: bool
    rosters: dict[str, list[str]]
    history: NotRequired[str | None]
    witnesses: Sequence[str]
    known: Mapping[str, str]
    rebuilt_peers: NotRequired[Mapping[str, Sequence[int]]]
    """The gaps that no operator has accepted: see `node/group/rebuilt_peers.py`."""


class CatchUpStatus(TypedDict):
    """What a node knows about its shared tables.  See `node/catch_up/exchange.py`."""

    after_loss: str
    """Why the node holds its inputs, if it has lost its disk."""
    differences: Mapping[str, Sequence[str]]
    """The tables that have differed for two rounds without change, each with the peers."""
    rejected: Sequence[str]
    """The tables of which the node has rejected a fetched row."""
    stranded: Sequence[str]
    """The tables whose rows an empty disk would lack for good."""
    unrestored: NotRequired[Sequence[str]]
    """The tables of a log's replica that neither the log nor a fetch brings back."""
    is_late_loss: NotRequired[bool]
    """Whether the node may have counted on before it learned that it had lost its disk."""
    own_entries: Sequence[str]
    """The tables in which a node with an empty disk may miscount its own entry."""


# -- traffic


class CallCounts(TypedDict):
    """The calls of one operation, by outcome and by the buckets of their durations."""

    outcomes: Mapping[str, int]
    durations: Sequence[int]
    last_failure: NotRequired[str]


class HistogramCounts(TypedDict):
    """How many durations fell into each bucket, and their sum."""

    counts: Sequence[int]
    seconds: float


class TrafficStatus(TypedDict):
    """The counts of `traffic()`.  They start from zero whenever the `id` changes."""

    id: str
    release: str
    calls: Mapping[str, CallCounts]
    channels: Mapping[str, int]
    latencies: Mapping[str, HistogramCounts]
    free: Sequence[str]
    escrow: Sequence[str]


class Status(TypedDict):
    """The status of one node."""

    address: str
    program: str
    evaluator: str
    incarnation: int
    uptime_seconds: NotRequired[float]
    tick: int
    counters: dict[str, int]
    """`Counters` in `network_counters.py` explains each one."""
    clients: int
    why_not_ready: str
    identity: NotRequired[str | None]
    adopted: NotRequired[bool]
    plan_conflict: NotRequired[str]
    """Why a peer that keeps an older plan exchanges no rows with this node."""
    kept_plan: NotRequired[str]
    errors: NotRequired[Sequence[str]]
    release: NotRequired[str]
    guards: NotRequired[GuardsStatus | None]
    refused_group_0: NotRequired[str]
    """Why the node takes no copies from a group 0 that still serves."""

    # Messages, by peer.
    queues: Mapping[str, Sequence[int]]
    """The frames that wait, and their bytes."""
    unreachable: Sequence[str]
    outstanding: Mapping[str, int]
    received: Mapping[str, Sequence[int]]
    """The peer's incarnation, and the number of its last frame."""
    unacknowledged: Sequence[str]
    backlogs: NotRequired[Mapping[str, Sequence[int]]]
    """The unacknowledged messages of durable channels, and their bytes."""
    catch_up: NotRequired[CatchUpStatus]
    refusals: NotRequired[Sequence[str]]
    """Why the node refuses some inserts, apart from its `memory_refusal`."""
    voice: NotRequired[VoiceStatus]

    # Work that is left, or that has failed.
    pending: bool
    idle_seconds: float
    settled: NotRequired[int]
    unanswered_inserts: NotRequired[int]
    rejected_rows: int
    rejected_log_rows: NotRequired[int]
    dropped_rows: NotRequired[Sequence[DroppedStatus]]
    unreadable_rows: NotRequired[Sequence[UnreadableStatus]]
    stale_keys: NotRequired[Sequence[StaleKeysStatus]]
    rejected_changes: NotRequired[int]
    """How many of the `rejected_rows` are changes.  `stale_keys` says whether they still matter."""
    suspended: NotRequired[Sequence[str]]
    suspension_reasons: NotRequired[Mapping[str, str]]
    service: NotRequired[ServiceStatus | None]

    # Replication.
    logs: Sequence[LogStatus]
    undecided_seconds: NotRequired[float]
    snapshot: NotRequired[SnapshotStatus | None]
    loading: NotRequired[Mapping[str, LoadingStatus]]
    checksums: NotRequired[Mapping[str, Mapping[str, str]]]
    checksum_seconds: NotRequired[float]
    differences: NotRequired[Mapping[str, Sequence[str]]]
    """For each other replica: the tables in which it differs from this one."""
    outvoted: NotRequired[bool]
    repairs: NotRequired[Sequence[RepairStatus]]
    backup: NotRequired[BackupStatus | None]
    group: NotRequired[GroupStatus | None]

    # Streams.
    frontiers: NotRequired[Sequence[FrontierStatus]]
    late_rows: NotRequired[Mapping[str, int]]
    sources: NotRequired[Sequence[SourceStatus]]
    sinks: NotRequired[Sequence[SinkStatus]]

    # The machine.
    clock: NotRequired[ClockStatus]
    certificate_days: NotRequired[float | None]
    web_certificate_days: NotRequired[Mapping[str, float]]
    memory_bytes: int
    memory_usage: NotRequired[MemoryStatus | None]
    memory_refusal: NotRequired[str]
    folder: NotRequired[FolderStatus]
    store_bytes: int
    disk_free_bytes: int | None
    erasure_bytes: NotRequired[int]
    overdue_erasure: NotRequired[str]

    # `bloomish status` adds the peers to which the node has just failed to connect, and those to
    # which it has connected.
    cut_off_from: NotRequired[Sequence[str]]
    reached: NotRequired[Sequence[str]]
    # At the leader of group 0, it adds what shows that a group has forgotten cross-group commits.
    forgotten_commits: NotRequired[str]
    # At the leader of group 0, it adds the service's groups if their comparison has timed out.
    uncompared_groups: NotRequired[Sequence[str]]
    refused_comparison: NotRequired[str]
    # At the leader of a group with a discarded history, it adds the groups of the later history.
    forked_from: NotRequired[Sequence[str]]
    # At the leader of a group that has gone on from an older disk, it adds the commits it lacks.
    unlisted_commits: NotRequired[UnlistedCommits]

    # The console adds the counts of `traffic()`, and how long the node took to answer.
    traffic: NotRequired[TrafficStatus]
    seconds: NotRequired[float]


Statuses = Mapping[str, Status | str]
"""For each node: its status, or the reason why it does not answer."""


def queued_for_peers(status: Status) -> tuple[int, int]:
    """Return how many frames or messages a node holds for its peers, and their bytes.

    The queue of a connection repeats the start of its outbox, so only the larger one counts.
    """
    queues, backlogs = status["queues"], status.get("backlogs", {})
    held = [
        (*map(max, queues.get(peer, (0, 0)), backlogs.get(peer, (0, 0))),)
        for peer in {*queues, *backlogs}
    ]
    return sum(count for count, _ in held), sum(size for _, size in held)
