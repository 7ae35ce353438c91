"""The exchange by which a node fetches what it lacks of its shared tables.  It does no I/O.

A node has a *round* with each peer of its role: at its start, when the peer says that it may have
missed rows, and now and then.  It asks for the digest of each table.  If one differs, it finds the
difference as `hash_ranges.py` says, and asks for the rows, piece by piece.  It fetches from one
peer at a time, so a new node gets each row only once.  If the peer lacks rows, too, the node tells
it to have a round of its own.

All messages are `[COMPARE, name, verb, content]`.  An answer repeats the name of its question:

    "digests"  nil                       answered with {label of a table: digest}
    "ranges"   [label, [description]]    answered with the ranges that still differ
    "rows"     nil                       answered with the next piece, or nil at the end
    "answer"   the answer
    "missed"   nil                       the receiver may lack rows of the sender

A message may be lost, repeated or late.  A round whose answer does not come begins again.

After its start, a node holds its inputs until it has had a round with each peer that answers.
Otherwise it might raise its own entry of a counter from an old value, and the increment would be
lost.  A node that knows that it has lost its disk waits for all peers: any may have that entry.
If such a table cannot be merged, only the rules can bring the entry back.  The node then repeats
the round until it has all that the peer has of that entry.  Unless it knows of a lost disk, it
gives up after a while, because the peer may be the one that lags.

The driver calls `receive` for each message, and `advance` when `next_step` says so.  It sends the
frames after a commit.  If there is a `piece`, it calls `merge_piece`, and takes a tick at once.
"""

from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import count
from math import inf
from typing import Any, NamedTuple

import msgpack

from bloomish.checks.absorbed_channels import FETCHED
from bloomish.runtime.evaluate.evaluator import Evaluator, RejectedRow
from bloomish.runtime.network.framing import (
    MalformedMessage,
    MessageKind,
    frame_of_rows,
    pack,
    unpack_message,
    without_channels,
)
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.catch_up.hash_ranges import WHOLE, Difference, Digest, Scan, Steps
from bloomish.runtime.node.catch_up.merge_rules import ComparedTable, Sharing

RANGES = 500
"""How many ranges one question describes at most."""
LONGEST_PATIENCE = 64
"""The wait for an answer doubles while a peer is too slow, up to this many times the first."""

Frames = list[tuple[str, bytes]]


class Timing(NamedTuple):
    """The waits of the exchange, in seconds."""

    period: float
    """Between two rounds with a peer."""
    patience: float
    """For an answer."""


class Piece(NamedTuple):
    """Fetched rows that wait for their tick."""

    table: ComparedTable
    peer: str
    frame: bytes


@dataclass(slots=True)
class _Peer:
    """What a node knows about another node of its role."""

    due: float = inf
    """When to ask for its digests next."""
    is_able: bool = True
    """Whether its release has the exchange."""
    is_new: bool = True
    """Whether no round has ended since this node has started."""
    awaited_until: float = 0.0
    """Until when the inputs wait for the first round."""
    slowness: int = 1
    question: tuple[Any, ...] | None = None
    """Its last question, until this node begins to answer."""
    answering: Steps[None] | None = None
    giving: _Gift | None = None


@dataclass(slots=True)
class _Gift:
    """What a peer is fetching from this node."""

    table: str
    difference: Difference
    last: tuple[str, int]
    """The name of the last question.  Only the one that follows it gets an answer."""
    asked_at: float
    pieces: Iterator[list[bytes] | None] | None = None


class _Mismatch(NamedTuple):
    """Two digests of one table that differ."""

    digests: tuple[Digest, Digest]
    since: float
    is_lasting: bool


class CatchUp:
    """The rounds of one node.  `stream` is a name that no earlier start has had."""

    def __init__(self, evaluator: Evaluator, sharing: Sharing, stream: str) -> None:
        self.sharing = sharing
        self.is_reachable: Callable[[str], bool] = lambda peer: True
        self.has_lost_disk: Callable[[], bool] = lambda: False
        """Says whether the peers may have rows that this node wrote before it lost its disk."""
        self.piece: Piece | None = None
        self.unechoed = frozenset[str]()
        """The mirrors on which the next tick sends nothing, because the peers fetch such rows."""
        self.rejected = set[str]()
        """The tables of which a fetched row was rejected, until they are the same everywhere."""
        self._evaluator = evaluator
        self._stream = stream
        self._tables = {table.label: table for table in sharing.tables}
        self._merges = any(table.is_merged for table in sharing.tables)
        self._peers = {name: _Peer(is_new=False) for name in sharing.peers}
        self._timing = Timing(inf, inf)
        self._now = self._started = 0.0
        self._numbers = count(1)
        self._frames: Frames = []
        self._scans: dict[str, Scan] = {}
        self._digests: dict[str, Mapping[str, Digest]] = {}
        """The answers of the peers whose rounds have yet to end, the current round first."""
        self._round: Steps[None] | None = None
        self._awaited: tuple[str, tuple[str, int], float] | None = None
        """Whom the round waits for, the name of its question, and until when."""
        self._answer: Any = None
        self._mismatches: dict[tuple[str, str], _Mismatch] = {}

    # -- events

    def start(self, now: float, timing: Timing, hold: float | None) -> None:
        """Begin the rounds.  A peer that has not answered after `hold` seconds holds no inputs.

        With None, the node only takes part, as one that has missed nothing.
        """
        self._now, self._started, self._timing = now, now, timing
        waits = self._merges or any(table.awaited for table in self.sharing.tables)
        for peer in self._peers.values():
            if hold is None:
                peer.due = min(peer.due, now + timing.period)
            else:
                peer.due, peer.is_new, peer.awaited_until = now, waits, now + hold

    def on_welcome(self, name: str, is_able: bool, now: float) -> None:
        """Note a new connection to a peer, and whether its release has the exchange."""
        if (peer := self._peers.get(name)) is not None:
            if is_able and not peer.is_able:
                peer.due = now
            peer.is_able = is_able
            if peer.is_new and now < peer.awaited_until:
                peer.awaited_until = max(peer.awaited_until, now + self._timing.patience)

    def on_missed(self, name: str) -> None:
        """Tell a peer that it may have missed rows of this node."""
        if name in self._peers and self._peers[name].is_able and self._merges:
            self._send(name, None, "missed", None)

    def receive(self, name: str, frame: bytes, now: float) -> None:
        """Take a message of a peer.  Raise MalformedMessage."""
        if name not in self._peers:  # it may have joined after this node has read its roster
            if not self._tables or role_name(name) != role_name(self._evaluator.node):
                return
            self._peers[name] = _Peer(now + self._timing.period, is_new=False)
        peer = self._peers[name]
        match unpack_message(frame)[1:]:
            case (None, "missed", None):
                peer.due = now
            case ((str(stream), 0), "answer", dict(digests)):
                if stream == self._stream:
                    self._on_digests(name, digests, now)
            case (question, "answer", answer):
                if self._awaited is not None and self._awaited[:2] == (name, question):
                    self._awaited, self._answer = None, answer
            case ((str(), int()), "digests" | "ranges" | "rows", _) as question:
                # A question of a fetch that is under way must not be pushed out.
                if question[1] != "digests" or peer.question is None:
                    peer.question = question
            case _:
                raise MalformedMessage("not a message of a comparison")

    def _on_digests(self, name: str, digests: Mapping[str, Digest], now: float) -> None:
        peer = self._peers[name]
        if name in self._digests:  # they may be newer than those of the round
            peer.due = now
            return
        self._digests[name] = digests
        if now < peer.due:
            peer.due = now + self._timing.period
        if now < peer.awaited_until:
            peer.awaited_until = inf

    def merge_piece(self, is_alone: bool) -> None:
        """Put the piece into the next tick.  `is_alone` says that this tick has no other work."""
        assert self.piece is not None
        (table, _, frame), self.piece = self.piece, None
        if self._evaluator.receive(frame).refused:
            self.rejected.add(table.name)
        if is_alone and table.mirror:
            self.unechoed = frozenset({table.mirror})

    def on_rejected(self, rows: Iterable[RejectedRow]) -> None:
        """Note the rows that a tick has rejected."""
        for row in rows:
            if row.collection.endswith(FETCHED):
                self.rejected.add(row.collection.removesuffix(FETCHED))

    def without_echo(self, frames: Frames) -> Frames:
        """Return the frames of a tick without the rows that the peers fetch if they lack them."""
        if not self.unechoed:
            return frames
        empty = frame_of_rows(self._evaluator.node, pack({}))
        kept = (
            (to, without_channels(self.unechoed, body) if to in self._peers else body)
            for to, body in frames
        )
        return [(to, body) for to, body in kept if body != empty]

    # -- what others ask

    def waits_for(self, now: float) -> list[str]:
        """Return the peers for whose rows the inputs wait."""
        return [
            name
            for name, peer in self._peers.items()
            if peer.is_new and peer.is_able
            if self.has_lost_disk() or (now < peer.awaited_until and self.is_reachable(name))
        ]

    @property
    def is_busy(self) -> bool:
        """Whether a round is under way, which may yet bring rows."""
        return bool(self._digests)

    def differences(self) -> dict[str, list[str]]:
        """Return the tables that have differed for two rounds without change, with the peers."""
        found: dict[str, list[str]] = {}
        for (table, name), mismatch in sorted(self._mismatches.items()):
            if mismatch.is_lasting and self.is_reachable(name):
                found.setdefault(table, []).append(name)
        return found

    # -- steps

    def next_step(self) -> float:
        """Return when `advance` has work.  That may be in the past."""
        peers = self._peers.values()
        is_ready = self._digests and not (self._awaited or self.piece)
        if self._frames or is_ready or any(peer.question or peer.answering for peer in peers):
            return -inf
        times = [peer.due for name, peer in self._peers.items() if name not in self._digests]
        return min([*times, self._awaited[2] if self._awaited else inf])

    def advance(self, now: float) -> Frames:
        """Do a short step of each task.  Return what to send.  Raise MalformedMessage."""
        self._now = now
        for name, peer in self._peers.items():
            if peer.due <= now and name not in self._digests:
                self._ask_for_digests(name, peer)
            if peer.answering is None and peer.question is not None:
                peer.answering, peer.question = self._answer_question(name, *peer.question), None
            answering, peer.answering = peer.answering, None
            if answering is not None and _has_more_steps(answering):
                peer.answering = answering
        if self._digests and self.piece is None:
            self._advance_round()
        frames, self._frames = self._frames, []
        return frames

    def _send(self, name: str, question: object, verb: str, content: object) -> None:
        self._frames.append((name, pack([MessageKind.COMPARE, question, verb, content])))

    def _scan(self, table: str) -> Scan:
        scan = self._scans.get(table)
        if scan is None or scan.version != self._evaluator.version(table):
            scan = self._scans[table] = Scan(self._evaluator, table)
        return scan

    def _digest(self, table: str) -> Steps[Digest]:
        scan = self._scan(table)
        yield from scan.hashed()
        return scan.digest

    # -- the asker

    def _ask_for_digests(self, name: str, peer: _Peer) -> None:
        period, patience = self._timing
        peer.due = self._now + (min(patience, period) if peer.is_able else period)
        if peer.giving and peer.giving.asked_at + LONGEST_PATIENCE * patience < self._now:
            peer.giving = None
        if peer.is_able and self.is_reachable(name):
            self._send(name, (self._stream, 0), "digests", None)

    def _advance_round(self) -> None:
        name = next(iter(self._digests))
        peer = self._peers[name]
        if self._awaited is not None and self._now < self._awaited[2] and self.is_reachable(name):
            return
        steps, self._round = self._round or self._take_round(name, peer), None
        try:
            if self._awaited is not None:  # its answer has not come
                self._awaited = None
                peer.due = self._now
                peer.slowness = min(2 * peer.slowness, LONGEST_PATIENCE)
                if self._now < peer.awaited_until:
                    peer.awaited_until = self._now + self._timing.patience
            elif _has_more_steps(steps):
                self._round = steps
        finally:
            if self._round is None:
                del self._digests[name]

    def _take_round(self, name: str, peer: _Peer) -> Steps[None]:
        is_ahead = has_fetched = lacks_entry = False
        for label, (parts, total) in [*self._digests[name].items()]:
            if (table := self._tables.get(label)) is None:
                continue
            theirs = parts, total
            own = yield from self._digest(table.name)
            if own != theirs and parts and table.is_merged:
                has_fetched |= yield from self._fetch(name, table)
                own = yield from self._digest(table.name)
            elif own != theirs and parts and table.awaited and peer.is_new:
                lacks_entry |= yield from self._lacks_own_entry(name, table)
            is_ahead |= own != theirs and table.is_merged
            self._note_digests(table.name, name, own, theirs)
        if is_ahead and peer.is_new:
            self.on_missed(name)
        if has_fetched and peer.is_new:  # these rows were not echoed, and others may lack them
            for other in self._peers.keys() - {name}:
                if not self._peers[other].is_new:
                    self.on_missed(other)
        peer.slowness = 1
        period, patience = self._timing
        waited = self._now - self._started
        peer.is_new = lacks_entry and (self.has_lost_disk() or waited < patience)
        if peer.is_new:
            peer.awaited_until = self._started + patience
            peer.due = self._now + min(max(waited / 10, patience / 100), period)

    def _note_digests(self, table: str, name: str, own: Digest, theirs: Digest) -> None:
        before = self._mismatches.pop((table, name), None)
        if own != theirs:
            is_same = before is not None and before.digests == (own, theirs)
            since = before.since if before and is_same else self._now
            is_lasting = self._now - since >= self._timing.period / 2
            self._mismatches[table, name] = _Mismatch((own, theirs), since, is_lasting)
        elif all(other != table for other, _ in self._mismatches):
            self.rejected.discard(table)

    def _find_difference(self, name: str, table: ComparedTable) -> Steps[None]:
        """Let a peer know which rows of a table to give."""
        scan = self._scans[table.name]
        yield from scan.sorted()
        ranges = [WHOLE]
        while ranges:
            described = [scan.describe(*one) for one in ranges[:RANGES]]
            ranges[:RANGES] = yield from self._ask(name, "ranges", (table.label, described))

    def _lacks_own_entry(self, name: str, table: ComparedTable) -> Steps[bool]:
        """Return whether a peer has a part of this node's own entry that the node lacks."""
        assert table.awaited is not None
        address = pack(self._evaluator.node) if table.awaited.has_address else b""
        yield from self._find_difference(name, table)
        while rows := (yield from self._ask(name, "rows", None)):
            if any(address in row for row in rows):
                return True
        return False

    def _fetch(self, name: str, table: ComparedTable) -> Steps[bool]:
        """Merge the rows of a table that a peer has.  Return whether there were any."""
        yield from self._find_difference(name, table)
        packer = msgpack.Packer()
        start = packer.pack_array_header(table.columns + 1) + pack(self._evaluator.node)
        channel = pack({table.name + FETCHED: None})[:-1]
        has_rows = False
        while rows := (yield from self._ask(name, "rows", None)):
            packed = channel + packer.pack_array_header(len(rows)) + start + start.join(rows)
            self.piece = Piece(table, name, frame_of_rows(name, packed))
            has_rows = True
            yield
        return has_rows

    def _ask(self, name: str, verb: str, content: object) -> Generator[None, None, Any]:
        question = self._stream, next(self._numbers)
        self._send(name, question, verb, content)
        patience = self._timing.patience * self._peers[name].slowness
        self._awaited = name, question, self._now + patience
        yield
        return self._answer

    # -- the donor

    def _answer_question(
        self, name: str, question: tuple[str, int], verb: str, content: Any
    ) -> Steps[None]:
        peer = self._peers[name]
        gift = peer.giving
        answer: object
        if verb == "digests":
            answer = digests = {}
            for label, table in self._tables.items():
                digests[label] = yield from self._digest(table.name)
        elif gift is not None and question[0] == gift.last[0] and question[1] <= gift.last[1]:
            return
        elif verb == "ranges" and content[1][0][:2] == WHOLE:
            table = self._tables[content[0]]
            scan = self._scans.get(table.name) or self._scan(table.name)
            yield from scan.sorted()
            peer.giving = _Gift(table.name, Difference(scan), question, self._now)
            answer = peer.giving.difference.compare(content[1])
        elif gift is None or question != (gift.last[0], gift.last[1] + 1):
            return
        elif verb == "ranges":
            gift.last, gift.asked_at = question, self._now
            answer = gift.difference.compare(content[1])
        else:
            gift.last, gift.asked_at = question, self._now
            answer = yield from self._next_piece(gift)
            peer.giving = gift if answer else None
        self._send(name, question, "answer", answer)

    def _next_piece(self, gift: _Gift) -> Steps[list[bytes] | None]:
        gift.pieces = gift.pieces or gift.difference.pieces(self._evaluator.part_walk(gift.table))
        for piece in gift.pieces:
            if piece is not None:
                return piece
            yield
        return None


def _has_more_steps(steps: Steps[None]) -> bool:
    """Take the next step of a task.  What a peer has sent is checked only as it is used."""
    try:
        return next(steps, StopIteration) is None
    except (TypeError, ValueError, LookupError, OverflowError) as fault:
        raise MalformedMessage(f"not a message of a comparison: {fault}") from fault
