"""Stops a group 0 that has forgotten what the other groups of its service have seen.

Group 0 has the shared tables, and the other groups copy whatever it says.  It cannot know by itself
that it has begun anew, or that its disks are older copies.  The other groups can, so each of their
nodes is a *witness*:

- The founders of group 0 never take the cluster's identity from a witness.  So a group 0 that has
  begun anew is foreign to all groups that knew its predecessor, and gets no request from them.
- A replica of group 0 gives each of its starts a random name.  Its handshakes have a `Mark`: the
  present start, and its last commit.  A witness keeps the mark, and shows it in its own handshakes.

A replica stops if a witness shows a past that it lacks.  It keeps that `Testimony`, and does not
start again until the witness gives another one.  `operate/shared_tables.py` has the ways out.
"""

import json
import time
from collections.abc import Collection, Iterable, Mapping
from secrets import token_hex
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.errors import BloomishError, Message
from bloomish.ir.service_structure import SERVING
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.log_bootstrap import LogBootstrap
from bloomish.runtime.store.store import Store

STARTS = "starts"
"""The name under which the store of a replica of group 0 keeps its starts and its witnesses."""
RESTORED_STARTS = json.dumps({"witnesses": {}})
"""The note `STARTS` of a replica that is restored beside its witnesses.  The restore has compared
their copies, so what they have seen of its predecessor says nothing against it."""
MARKS = "marks of group 0"
"""The name under which the store of a witness keeps what it has seen."""
PROGRESS = f"{SERVING}.senders"
"""The table that says up to which position of group 0 a group has the copied tables."""
KEPT_STARTS = 100
"""How many starts a replica remembers.  The mark of an earlier one proves nothing."""
SAVE_PERIOD = 60.0
"""Seconds for which a witness may keep only in memory a mark that differs only by its commit."""
RESTORE_GROUPS = (
    "stop all nodes, run `bloomish restore SOURCES --data 'DIR/{node}'`, and start them with these "
    "new data folders. SOURCES are the latest backup or store of each group that has one. A store "
    "is NODE.sqlite, in its whole data folder"
)
KEEP_RUNNING = (
    ". To keep the other groups running, stop and name only the lost groups, each with its "
    "`--group ROLE`"
)
"""What may follow `RESTORE_GROUPS`, if some group has all its disks."""


class Mark(NamedTuple):
    """How far one replica of group 0 had come."""

    series: str
    """Names the starts of one disk.  A stored disk may have no series yet."""
    number: int
    start: str
    commit: int


class Testimony(NamedTuple):
    """What a witness says to one replica of group 0."""

    identity: str | None
    mark: Mark | None
    position: int | None
    """The position of its copies in the log of group 0.  None until it has loaded them."""

    @staticmethod
    def parse(identity: str | None, mark: Any, position: int | None) -> Testimony:
        """Return the testimony in a note or a message."""
        return Testimony(identity, Mark(*mark) if mark else None, position)


def copy_position(progress: Iterable[Any], group_0: str) -> int:
    """Return the position of a group's copied tables, given its rows of `PROGRESS`."""
    return max((int(row[2]) for row in progress if row[0] == group_0), default=0)


def has_forgotten(note: str) -> bool:
    """Return whether a witness has stopped the replica whose store has this note `STARTS`."""
    return bool(note and json.loads(note)["witnesses"])


def begun_anew_error(role: str, witness: str) -> BloomishError:
    """Return why a group 0 must not serve: the `witness` has known its predecessor."""
    return BloomishError(
        f"the group {role} has run before, as {witness} knows, and has now been started with "
        "empty disks. It must not serve without the shared tables",
        fix=f"start the replicas of {role} with their own data folders. If those are lost, "
        + RESTORE_GROUPS
        + KEEP_RUNNING
        + f". But if you want a new cluster, start {witness} with an empty data folder, too, and "
        f"then start {role} again",
    )


def _older_disk_error(node: str, witness: str) -> BloomishError:
    return BloomishError(
        f"the disk of {node} is an older copy: {witness} has seen a later state of it. The copied "
        "tables of the other groups must not go back in time",
        fix=f"start {node} with its latest data folder. If that is lost, but a majority of its "
        "group runs, treat it as a lost disk: see `bloomish status`. Otherwise "
        + RESTORE_GROUPS
        + KEEP_RUNNING,
    )


class Group0Guard:
    """Compares the past of one replica of group 0 with what the witnesses say.

    With `may_begin_anew`, the operator has accepted that the shared tables are lost.  The methods
    raise StoreError if they cannot write down what they have learnt.
    """

    def __init__(
        self,
        context: ConnectionContext,
        store: Store | None,
        service: ir.Service,
        founding: LogBootstrap,
        may_begin_anew: bool,
    ) -> None:
        assert service.partition is not None
        self._context = context
        self._store = store
        self._founding = founding
        self._has_copies = bool(service.copied)
        self._may_begin_anew = may_begin_anew
        self._role, *self._other_roles = service.partition.roles
        if not may_begin_anew:
            founding.ignore_identity_of(self._other_roles)
        self._note = store.notes().get(STARTS, "") if store else ""
        kept = json.loads(self._note or "{}")
        self._witnesses = {
            peer: Testimony.parse(*fields)
            for peer, fields in kept.get("witnesses", {}).items()
            if peer in context.directory.nodes
        }
        """The witnesses that have shown a past which this replica lacks."""
        self._is_empty = not founding.begun
        self._awaited: list[str] | None = None if self._is_empty else kept.get("awaited", [])
        """The groups that have yet to begin with this one.  None until a new member is told."""
        self._series: str = kept.get("series") or token_hex(4)
        self._first_position: int | None = None
        """The position of the rows with which the series began, if no other replica has more."""
        if self._has_copies and [*map(role_name, context.directory.nodes)].count(self._role) == 1:
            self._first_position = kept.get("position")
            if store is not None and not kept and not self._is_empty:
                progress = store.lazy_rows().get(PROGRESS, ())
                self._first_position = copy_position(progress, self._role)
        self._starts: list[Mark] = [Mark(*start) for start in kept.get("starts", ())]
        """The mark with which each start began, oldest first."""
        number = self._starts[-1].number + 1 if self._starts else 0
        self._start = Mark(self._series, number, token_hex(4), self._last_commit)
        self._fitting = set[str]()
        """The witnesses whose testimony fits.  Only they may replace the mark that they keep."""

    @property
    def _last_commit(self) -> int:
        return self._store.last_commit if self._store and self._has_copies else 0

    def _notice_founding(self) -> None:
        if self._is_empty and self._founding.founds_log:
            self._is_empty = False
            self._awaited = self._other_roles

    def _save(self) -> None:
        note = json.dumps(
            {
                "witnesses": self._witnesses,
                "awaited": self._awaited,
                "series": self._series,
                "position": self._first_position,
                "starts": self._starts,
            }
        )
        if self._store is not None and note != self._note:
            self._store.set_note(STARTS, note)
            self._note = note

    def record_start(self) -> None:
        """Write down this start, which may now serve."""
        self._notice_founding()
        if self._start not in self._starts:
            self._starts = [*self._starts, self._start][-KEPT_STARTS:]
        self._save()

    def _lacks(self, mark: Mark) -> bool:
        """Return whether this disk has never come as far as a mark of its series."""
        if not self._has_copies or (self._starts and mark.number < self._starts[0].number):
            return False
        starts = {start.number: start for start in self._starts}
        if mark.number not in starts or starts[mark.number].start != mark.start:
            return True
        following = starts.get(mark.number + 1)
        return mark.commit > (following.commit if following else self._last_commit)

    def _judge(self, peer: str, said: Testimony) -> BloomishError | None:
        identity = self._context.identity
        if None in (identity, said.identity):
            return None
        is_awaited = role_name(peer) in (self._awaited or ())
        if said.identity != identity:  # unless it is awaited, the witness has the wrong disk
            return begun_anew_error(self._role, peer) if is_awaited else None
        if said.mark is None:
            return None
        if said.mark.series == self._series:
            is_older = self._lacks(said.mark)
        elif is_awaited and not self._may_begin_anew:  # another role has kept the identity
            return begun_anew_error(self._role, peer)
        else:
            first = self._first_position
            is_older = first is not None and (said.position or 0) > first
        return _older_disk_error(self._context.address, peer) if is_older else None

    def refusal(self) -> BloomishError | None:
        """Return why this replica must not serve, or None."""
        self._notice_founding()
        errors = (self._judge(peer, said) for peer, said in sorted(self._witnesses.items()))
        return next(filter(None, errors), None)

    def nodes_to_greet(self, is_starting: bool) -> list[str]:
        """Return the witnesses that this replica must ask, because they may not greet it."""
        self._notice_founding()
        roles = self._other_roles if is_starting and self._has_copies else self._awaited or ()
        return [node for node in self._context.directory.nodes if role_name(node) in roles]

    def handshake_fields(self, peer: str) -> dict[str, Any]:
        """Return this replica's part of the handshake with a peer."""
        if role_name(peer) == self._role:
            return {"awaited": self._awaited}
        if peer not in self._fitting:
            return {}
        return {"mark": [*self._start._replace(commit=self._last_commit)]}

    def on_handshake(self, peer: str, fields: Mapping[str, Any], begun: Collection[str]) -> None:
        """Take note of a handshake.  `begun` has the groups that the peer knows to have begun."""
        identity = self._context.identity
        if identity is None:
            return
        self._notice_founding()
        said = Testimony.parse(
            fields.get("identity", identity), fields.get("mark"), fields.get("position")
        )
        is_witness = role_name(peer) in self._other_roles
        is_complete = said.mark is None or said.position is not None
        self._fitting.discard(peer)
        if is_complete:
            self._witnesses.pop(peer, None)
        if is_witness and self._judge(peer, said):
            self._witnesses[peer] = said
        elif said.identity == identity and not self.refusal():
            awaited = fields.get("awaited") if self._awaited is None else self._awaited
            self._awaited = awaited and [role for role in awaited if role not in begun]
            if is_witness and is_complete:
                self.record_start()
                self._fitting.add(peer)
        self._save()


class Group0Witness:
    """What a node of another group has seen of each replica of group 0."""

    def __init__(
        self,
        context: ConnectionContext,
        store: Store | None,
        service: ir.Service,
        evaluator: Evaluator,
    ) -> None:
        assert service.partition is not None
        self._context = context
        self._store = store
        self._evaluator = evaluator
        self._has_copies = bool(service.copied)
        self._group_0 = service.partition.roles[0]
        self._has_rows = False
        kept = json.loads(store.notes().get(MARKS, "{}")) if store else {}
        self._marks = {peer: Mark(*mark) for peer, mark in kept.get("marks", {}).items()}
        self._sole_founders: dict[str, str] = kept.get("founders", {})
        """For each replica that knows of only one founder of group 0: that founder's disk."""
        self._saved_at = time.monotonic()
        self.refused = Message("")
        """Why this node takes no copies from a group 0 that has not stopped by itself, or ""."""

    def record_start(self) -> None:
        """Take note that the evaluator has the stored rows from now on."""
        self._has_rows = True

    def nodes_to_greet(self, is_starting: bool) -> list[str]:
        """Return the replicas of group 0."""
        return [node for node in self._context.directory.nodes if role_name(node) == self._group_0]

    def handshake_fields(self, peer: str) -> dict[str, Any]:
        """Return this node's testimony, if the peer is in group 0."""
        if peer not in self._marks:
            return {}
        position = None if self._has_copies else 0
        if self._has_copies and self._has_rows:
            position = copy_position(self._evaluator.contents(PROGRESS), self._group_0)
        return {"mark": [*self._marks[peer]], "position": position}

    def on_handshake(self, peer: str, fields: Mapping[str, Any], founders: list[str]) -> str:
        """Take note of a handshake with group 0.  Return why no rows may flow, or "".

        `founders` are the first disks of group 0, as the peer knows them.  They show that a group 0
        of one replica has begun anew, even if that replica does not stop by itself.  Raise
        StoreError if a mark cannot be written down.
        """
        is_news = False
        if self._has_copies and len(founders) == 1:
            is_news = peer not in self._sole_founders
            if self._sole_founders.setdefault(peer, founders[0]) != founders[0]:
                self.refused = Message.of(begun_anew_error(self._group_0, self._context.address))
                return self.refused
        self.refused = Message("")
        before = self._marks.get(peer)
        if (mark := fields.get("mark") and Mark(*fields["mark"])) and mark != before:
            self._marks[peer] = mark
            is_news |= before is None or before.start != mark.start
            is_news |= time.monotonic() - self._saved_at > SAVE_PERIOD
        if is_news and self._store is not None:
            note = {"marks": self._marks, "founders": self._sole_founders}
            self._store.set_note(MARKS, json.dumps(note))
            self._saved_at = time.monotonic()
        return ""
