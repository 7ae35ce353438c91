"""The state that all connections of a node share: limits, counters and the node's callbacks.

A node has one `ConnectionContext`, which `transport.py` passes to all connections.
"""

import logging
from collections.abc import Callable, Mapping, Sequence, Sized
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

from bloomish.ir.errors import Message
from bloomish.runtime.network.cluster_identity import Origin
from bloomish.runtime.network.network_counters import Counters, ThrottledLog
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.tls import Credentials

Span = tuple[int, int]
"""Where some bytes begin in a buffer, and where they end."""
NOT_PRIMARY = "is not the primary of"
"""With these words, a member of a group refuses a connection to the replicated node."""


@dataclass(frozen=True)
class ConnectionLimits:
    """Limits on queues and waiting times.  Sizes are in bytes, times in seconds."""

    queue_limit: int = 64 << 20
    """Inserts of clients wait while the queue to a connected peer is longer than this."""
    stall: float = 1.0
    """Inserts wait no longer than this for a peer that shows no sign of life."""
    handshake: float = 10.0
    """Maximum time from a connection's start to its HELLO or WELCOME message."""
    keepalive: float = 10.0
    """Time between pings.  A connection that stays silent for about three pings is closed."""
    backoff_first: float = 0.05
    """Wait before the first attempt to reconnect.  It doubles with each further attempt."""
    backoff_last: float = 0.5
    """Longest wait between two attempts to reconnect."""
    client_backlog: int = 32 << 20
    """A client is disconnected if more bytes than this wait for it.  Initial contents do not
    count."""
    clients: int = 10_000
    """A node refuses more clients than this.  Clients also get at most half of its file
    descriptors."""
    resend_first: float = 0.1
    """Wait before a standing send is repeated.  It doubles with each further repetition."""
    resend_last: float = 5.0
    """Longest wait between two repetitions."""
    compare: float = 30.0
    """Time between two comparisons of the shared tables with a peer."""


class Welcome(NamedTuple):
    """What a node learns when it has connected to a peer."""

    absorbed: frozenset[str]
    """The `repeated` channels that the peer absorbs."""
    fetched: Mapping[str, str] | None
    """The peer's `fetched` channels, or None if its release fetches nothing."""
    has_missed: bool
    """Whether the peer may have lost frames since its last WELCOME."""


class Primary(NamedTuple):
    """The member of a group that runs its node in some primary term.  Later terms count higher."""

    term: int
    member: str


class ClientConnection(Protocol):
    """The connection of a client, as the code that answers its requests sees it."""

    open: bool
    is_local: bool
    """Whether the client runs in the process of the node."""
    initial_bytes: int
    """Size of the contents sent at the client's request.  They do not count as its backlog."""
    reads_batches: bool
    """Whether the client understands ANSWERS messages."""
    timeout: float
    """For how many seconds its inputs may wait for a node that catches up."""
    holds: set[str]
    """The reasons why the node now handles no requests of this client. "answers" means that the
    client has much left to read."""

    def send(self, body: bytes) -> None:
        """Send one frame."""

    def send_all(self, bodies: Sequence[bytes]) -> None:
        """Send several frames."""

    def hold(self, reason: str) -> None:
        """Handle no more requests of this client until `release` is called with this reason."""

    def release(self, reason: str) -> None:
        """Remove this reason to wait.  Handle requests again if no other reason is left."""

    def protocol_error(self, reason: str) -> None:
        """Close the connection because the client sent something invalid."""


class LoopCallbacks(Protocol):
    """The callbacks through which connections report to the loop of their node."""

    def on_rows_arrived(self, sender: str, incarnation: int, number: int, body: bytes) -> None:
        """Handle a frame of rows, or an answer to durable rows.

        Its size and sender have been checked, its content has not.
        """

    def on_read_finished(self) -> None:
        """Finish one read from the socket, after all its frames have been passed on."""

    def resend_to(self, peer: str) -> None:
        """Send again what a peer may have lost, because its last connection broke."""

    def on_peer_busy(self, peer: str) -> None:
        """Note that a peer lives, and does not read because it is in a long step."""

    def on_frames_dropped(self, peer: str, first: int, count: int) -> None:
        """Handle the loss of `count` queued frames to a peer, starting with number `first`."""


class ClientCallbacks(Protocol):
    """The callbacks through which connections report to the code that answers clients."""

    def on_connect(self, client: ClientConnection) -> dict[str, Any]:
        """Return the fields about this node that the WELCOME message sends to a client."""

    def request(self, client: ClientConnection, message: tuple[Any, ...]) -> None:
        """Answer a request of a client, now or after a tick."""

    def take_questions(self, client: ClientConnection, buffer: bytearray, span: Span) -> int:
        """Take the leading frames in `span` that hold questions.  Return their size in bytes."""

    def on_disconnect(self, client: ClientConnection) -> None:
        """Forget a client."""

    def congestion_changed(self) -> None:
        """React to a queue that has gone over its limit, or has come back below it."""


class HandshakeHandler(Protocol):
    """Decides in each handshake whether rows may flow.

    See `node/safety_checks/disk_handshake.py`.
    """

    def handshake_fields(self, peer: str) -> dict[str, Any]:
        """Return this node's part of the handshake with a peer."""

    def on_handshake(self, peer: str, greeting: Mapping[str, Any] | None) -> str:
        """Take note of a peer's handshake.  Return why no rows may flow between the two, or ""."""


@dataclass
class ConnectionContext:
    """What all connections of a node share."""

    address: str
    directory: Directory
    incarnation: int = 1
    """A number that differs for each process of a node."""
    limits: ConnectionLimits = field(default_factory=ConnectionLimits)
    credentials: Credentials | None = None
    counters: Counters = field(default_factory=Counters)
    log_rows: bool = False
    """Whether the node's log may show rows.  Rows can hold secrets, and many people read logs."""
    identity: str | None = None
    """If the node is a replica: the identity with which its cluster was founded.  See `Origin`."""
    adopted: str = ""
    """The identity that the cluster adopted later, because it was founded with the identity ""."""
    generation: int = 0
    """In a partitioned service: see `node/safety_checks/group_generations.py`."""
    kept_plan: str = ""
    """How a new cluster would differ, if the node keeps a plan for the sake of its store."""
    errors: Sequence[str] = ()
    """What `check` finds wrong in the rules, with which only a store's past lets the node run."""
    choices: dict[str, Any] | None = None
    """For a coordinated program: see `node/safety_checks/plan_handshake.py`."""
    plan_conflicts: dict[str, Message] = field(default_factory=dict)
    """For each peer whose older plan shuts this node out: the reason."""
    has_messages_in_memory: bool = False
    """Whether peers may number their messages without a disk.  Then only the connections can keep
    the rows of a peer's earlier process from following those of its next one."""
    dispensable: frozenset[str] = frozenset()
    """The peers for which neither `decided()` nor a source waits while they are down."""
    departed: set[str] = field(default_factory=set)
    """Nodes that have left the log.  Nobody keeps trying to reach them."""
    absorbed: frozenset[str] = frozenset()
    """The channels on which this node needs no repetitions: see `node/step/absorbing_peers.py`."""
    repeated: frozenset[str] = frozenset()
    """The channels on which this node has standing sends."""
    fetched: dict[str, str] = field(default_factory=dict)
    """The channels whose rows this node fetches if it misses them, each with its table's label."""
    kept: frozenset[str] = frozenset()
    """The durable channels that only fill tables which this node's peers can fetch from it."""
    on_welcome: Callable[[str, Welcome], None] = lambda peer, welcome: None
    """Called before frames flow on a new connection to a peer."""
    greeter: HandshakeHandler | None = None
    primary: Primary | None = None
    """If this node is replicated: who runs it here."""
    primaries: dict[str, Primary] = field(default_factory=dict)
    """The latest primary that this node has heard of, for each replicated peer."""
    gate: Callable[[Callable[[], None]], None] | None = None
    """If this node is replicated: takes a function that writes to a client, and calls it when the
    group has confirmed the primary term."""
    hosted: Callable[[], object] | None = None
    """At a storage node: returns the `Inbound` of the hosted node, or why there is none."""
    loop: LoopCallbacks = field(init=False)
    clients: ClientCallbacks = field(init=False)
    """The node sets `loop` and `clients` when it is created."""

    def __post_init__(self) -> None:
        self.log = logging.getLogger(f"bloomish.node.{self.address}")
        self.warn = ThrottledLog(self.log)

    @property
    def origin(self) -> Origin:
        """Which cluster this node belongs to."""
        return Origin(self.identity, self.adopted)

    def handshake_fields(self, peer: str) -> dict[str, Any] | None:
        """Return what this node tells a peer about disks and rosters."""
        return self.greeter.handshake_fields(peer) if self.greeter else None

    def on_handshake(self, peer: str, greeting: Mapping[str, Any] | None) -> str:
        """Take note of a peer's greeting.  Return why no rows may flow between the two, or ""."""
        return self.greeter.on_handshake(peer, greeting) if self.greeter else ""


class PeerQueue(Protocol):
    """The rows that a node sends to one peer."""

    last_number: int
    """Number of the newest frame."""
    kept: frozenset[str]
    """The peer's `ConnectionContext.kept`."""

    @property
    def queue(self) -> Sized:
        """Frames that wait because the peer cannot take them now."""

    @property
    def queued_bytes(self) -> int:
        """Size of these frames."""

    @property
    def unreachable(self) -> bool:
        """Whether the peer shows no sign of life."""

    @property
    def outstanding(self) -> int:
        """Number of the newest frame if some frame is not acknowledged, else 0."""

    def send(self, body: bytes) -> None:
        """Send a frame now, or when the peer can take it."""

    def is_responsive(self) -> bool:
        """Return whether the peer seems to work."""

    def rewrite_queue(self, rewrite: Callable[[bytes], bytes]) -> None:
        """Replace each frame that waits.  The frames keep their numbers."""


class NodeTransport(Protocol):
    """The transport that carries the rows of a node to its peers."""

    context: ConnectionContext

    @property
    def outbound(self) -> Mapping[str, PeerQueue]:
        """The queue of outgoing rows for each peer."""

    @property
    def congested(self) -> bool:
        """Whether the queue to some responsive peer is over its limit."""

    @property
    def round_trip(self) -> float:
        """How many seconds the slowest peer takes to answer."""

    def outbound_to(self, peer: str) -> PeerQueue:
        """Return the queue to a peer."""

    def disconnect_senders(self) -> None:
        """Break the connections that peers have opened, so that each peer gets a new WELCOME."""

    def peer_positions(self) -> dict[str, list[int]]:
        """Return the incarnation of each peer, and the number of its last frame."""

    async def close(self, timeout: float) -> None:
        """Close all connections after at most `timeout` seconds."""
