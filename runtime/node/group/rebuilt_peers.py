"""What a node knows about rebuilt groups: its own, and those of its peers.

`operate/group_rebuild.py` rebuilds a group from the store of one member, the *survivor*.  That
store may lack the last commits.  The rebuilt node has a disk with a new name, and its handshakes
say how far the survivor had come with each peer.

- A peer *retires* the earlier disks.  It refuses a primary that has one of them, and that primary
  stops.  Of two rebuilds from the same disk, the later one counts.
- A peer compares the survivor's numbers with its own, and reports the gaps until an operator
  accepts them.  Only durable channels have such numbers.  Messages in memory take numbers, too.  So
  where they share a link with stored ones, a gap may have only such messages.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, TypedDict

from bloomish.ir.errors import Message, pluralize
from bloomish.runtime.network.node_status import GuardsStatus
from bloomish.runtime.node.step.durable_delivery import OUTBOX, SENT, TAKEN

OWN, PEERS = "rebuild", "rebuilt_peers"
"""The keys of this module in the note of `safety_checks/disk_handshake.py`."""
JUMP = 100_000
"""If two numbers of messages differ by this much, a restart of their sender may lie in between."""

DeliveryTables = Mapping[str, Iterable[Any]]


class Progress(NamedTuple):
    """How far a node has come with the durable messages to and from one peer."""

    stream: str = ""
    sent: int = 0
    acknowledged: int = 0
    taken_stream: str = ""
    taken: int = 0


class Rebuild(TypedDict):
    """The rebuild that a node's own disk comes from."""

    number: int
    """A later rebuild has a greater number."""
    acceptances: int
    """How often an operator has accepted the gaps."""
    progress: dict[str, Progress]


class RebuiltPeer(TypedDict):
    """The latest rebuild of a peer."""

    number: int
    acceptances: int
    retired: list[str]
    gaps: tuple[int, int] | None
    """Until they are accepted: how many messages the peer has forgotten to have taken, and to have
    sent."""


def progress_with(peer: str, tables: DeliveryTables, oldest: int | None = None) -> Progress:
    """Return a node's progress.  `oldest` is its first unacknowledged message, if that is known."""
    stream, sent = next((row[1:] for row in tables.get(SENT.name, ()) if row[0] == peer), ("", 0))
    if oldest is None:
        waiting = (row[1] for row in tables.get(OUTBOX.name, ()) if row[0] == peer)
        oldest = min(waiting, default=sent + 1)
    streams = (row[1][-1] for row in tables.get(TAKEN.name, ()) if row[0] == peer)
    taken_stream, (below, beyond) = next(streams, ("", (0, ())))
    return Progress(stream, sent, min(oldest - 1, sent), taken_stream, max((below, *beyond)))


def message_gaps(own: Progress, survivor: Progress) -> tuple[int, int]:
    """Return at most how many messages a survivor has forgotten to have taken, and to have sent."""
    taken = survivor.taken if survivor.taken_stream == own.stream else 0
    sent = survivor.sent if survivor.stream == own.taken_stream else 0
    return max(own.acknowledged - taken, 0), max(own.taken - sent, 0)


def rebuild_fix(node: str, store: str) -> str:
    """Return the fix for a group that has lost most of its disks, but not this store."""
    return (
        f"stop all members of {node}, and rebuild the group from one that has its disk: run "
        f"`bloomish restore {store} --data 'DIR/{{node}}'` on its machine, and start the members "
        "with these new data folders. All other nodes keep running"
    )


def retired_disk_message(node: str) -> Message:
    """Return what is wrong with a primary whose group has been rebuilt without it."""
    return Message(
        f"the group {node} has been rebuilt, and its old primary has the rows from before that",
        "start each old member with the data folder that the latest rebuild has written. If that "
        "is lost, start it with an empty one, and follow the advice of the cluster's status",
    )


def _gap_report(peer: str, gaps: tuple[int, int]) -> Message:
    def messages(count: int) -> str:
        return f"up to {pluralize(count, 'message')}" if count < JUMP else "some messages"

    untaken, unsent = gaps
    found = []
    if untaken:
        found.append(f"it may lack {messages(untaken)} that it had acknowledged to this node")
    if unsent:
        found.append(f"it has forgotten {messages(unsent)} that this node has taken from it")
    what = ", and ".join(found) or "no durable message between the two is missing"
    return Message(
        f"its peer {peer} was rebuilt from one member: {what}. Gaps in plain channels and in "
        "atomic commits cannot be counted",
        f"compare the tables of both nodes, and insert again what {peer} lacks. Then accept the "
        f"loss: `bloomish members replace {peer} --empty`",
    )


def rebuild_reports(status: GuardsStatus) -> Iterator[tuple[Message, bool]]:
    """Yield a node's report on each rebuilt peer, and whether it is only a warning."""
    for peer, (untaken, unsent) in status.get("rebuilt_peers", {}).items():
        yield _gap_report(peer, (untaken, unsent)), not (untaken or unsent)


class RebuiltPeers:
    """The part of a node's handshakes that is about rebuilds.  `note` is what its store keeps."""

    def __init__(self, note: Mapping[str, Any], warn: Callable[[str], None]) -> None:
        self._own: Rebuild | None = note.get(OWN)
        self._peers: dict[str, RebuiltPeer] = note.get(PEERS, {})
        self._warn = warn
        self.progress_with: Callable[[str], Progress] = lambda peer: Progress()
        """Returns this node's present progress with a peer."""

    def note(self) -> dict[str, Any]:
        """Return what the store must keep."""
        return {key: kept for key, kept in ((OWN, self._own), (PEERS, self._peers)) if kept}

    def unaccepted_gaps(self) -> dict[str, tuple[int, int]]:
        """Return the gaps with each rebuilt peer that no operator has accepted."""
        return {peer: gaps for peer, known in self._peers.items() if (gaps := known["gaps"])}

    def retired_disks(self, peer: str) -> list[str]:
        """Return the disks that a peer had before its latest rebuild."""
        return self._peers[peer]["retired"] if peer in self._peers else []

    def handshake_fields(self, peer: str) -> dict[str, Any]:
        """Return this module's part of the handshake with a peer."""
        fields: dict[str, Any] = {"retired": self.retired_disks(peer)}
        if own := self._own:
            progress = [*own["progress"].get(peer, Progress())]
            fields[OWN] = [own["number"], own["acceptances"], progress]
        return fields

    @property
    def is_rebuilt(self) -> bool:
        """Whether this node's own disk comes from a rebuild."""
        return self._own is not None

    def accept_gaps(self) -> None:
        """Let the next handshakes of a rebuilt node end the reports of its peers."""
        assert self._own is not None
        self._own["acceptances"] += 1

    def on_handshake(self, peer: str, greeting: Mapping[str, Any], known: str | None) -> bool:
        """Take note of a peer's handshake.  Return whether its disk replaces the `known` one."""
        if OWN not in greeting:
            if peer in self._peers and known in greeting["replaces"]:  # a later loss is accepted
                self._peers[peer]["gaps"] = None
            return False
        number, acceptances, progress = greeting[OWN]
        disk = str(greeting["disk"])
        replaced = {*map(str, greeting["replaces"])}
        retired = self.retired_disks(peer)
        if latest := self._peers.get(peer):
            if number < latest["number"] and disk not in retired:
                retired.append(disk)
            if number == latest["number"] and acceptances > latest["acceptances"]:
                latest["gaps"] = None
            if number <= latest["number"]:
                return False
        if known not in (None, disk) and replaced.isdisjoint([known, *retired]):
            return False  # the survivor is from another cluster
        gaps = None
        if known is not None and known != disk:
            replaced.add(known)
            gaps = message_gaps(self.progress_with(peer), Progress(*progress))
            self._warn(_gap_report(peer, gaps))
        self._peers[peer] = {
            "number": int(number),
            "acceptances": int(acceptances),
            "retired": sorted({*retired, *replaced}),
            "gaps": gaps,
        }
        return gaps is not None
