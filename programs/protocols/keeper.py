"""The disk of a replicated node. Each member of its group runs these rules, for any program.

One member, the *primary*, runs the node itself. Its commits are commands of the group's log. So the
next primary starts the node from the same rows, as a restart would. A *reign* lasts from a member's
claim to the next claim. The log takes a commit only from the present reign, and only in order. So
a deposed primary changes nothing, and it learns of that before it says anything.

A member claims only if a majority reports that the primary is silent, as with Raft's pre-vote. So
a member that is cut off deposes nobody. A member that hears the primary again *retracts* its
reports, through the log. Reports and claims name the number of retractions so far. So the next
retraction voids them, however late they arrive.

A *cell* holds one row of the node as bytes, under a hash of the row's key. A long row has several
pieces. Other cells hold the changes of a recent commit. `runtime/node/group` makes the cells, the
claims and the commits.

Sources: Oki, Liskov, "Viewstamped Replication" (PODC 1988); Bolosky and others, "Paxos Replicated
State Machines as the Basis of a High-Performance Data Store" (NSDI 2011).
"""

from typing import NamedTuple

from bloomish import (
    Address, Any, Key, Program, _, as_record, channel, count, each, here, input, notin, protocol,
    scratch, table, use, variables,
)
from bloomish.programs.log.ordering import ReplicatedPeer

beats, cell, cells, command, content, holder, key, life, number, parts, peer = variables(
    "beats cell cells command content holder key life number parts peer"
)
is_last, least, patience, piece, reign, retractions, row = variables(
    "is_last least patience piece reign retractions row"
)

CLAIM, COMMIT, RETRACTION = "backed claim", "commit", "retraction"
"""The kinds of commands. A stored "claim" has no majority behind it, and is ignored."""
GONE = -1
"""The piece number of a cell that says that its row is deleted."""
LONG = 30
"""After this many beats without a sign, the primary is replaced although its process is up."""
SHORT = 2
"""After this many beats without a sign, a member reports the silence. That is sooner than any
member suspects the primary, so a failover does not wait for the reports.
"""


class Claim(NamedTuple):
    """A member wants to begin a reign. It may need `patience` beats to start the node."""

    kind: str
    reign: int
    holder: Address
    life: str
    patience: int
    retractions: int


class Retraction(NamedTuple):
    """A member hears the primary again, after it has reported its silence."""

    kind: str
    reign: int
    member: Address


class Commit(NamedTuple):
    """A part of a commit. All parts take effect together with the one that `is_last`."""

    kind: str
    reign: int
    number: int
    cells: Any
    is_last: bool


class Cell(NamedTuple):
    """A piece of a row."""

    key: bytes
    piece: int
    content: bytes


class SavedHead(NamedTuple):
    """The row of `head` in a snapshot."""

    table: str
    reign: int
    holder: Address
    life: str
    number: int


class SavedCount(NamedTuple):
    """The row of `retracted` in a snapshot."""

    table: str
    retractions: int


class SavedCell(NamedTuple):
    """A row of `stored` or `staged` in a snapshot."""

    table: str
    key: bytes
    piece: int
    content: bytes


as_claim, as_commit = as_record(command, Claim), as_record(command, Commit)
as_retraction, as_cell = as_record(command, Retraction), as_record(cell, Cell)
saved_count = as_record(row, SavedCount)
saved_head, saved_cell = as_record(row, SavedHead), as_record(row, SavedCell)


class Keeper(Program):
    order = use(ReplicatedPeer)

    claim = input(reign=int, life=str, patience=int)    # `life` is a name that no other claim has
    commit = input(reign=int, number=int, cells=Any, is_last=bool)
    hosting = input(reign=int)          # the node of this reign runs here; 0 if none does

    # The present reign, its claim, and the number of its last command.
    head = table(one=Key(int), reign=int, holder=Address, life=str, number=int, durable=True)
    stored = table(key=Key(bytes), piece=Key(int), content=bytes, durable=True)
    staged = table(key=Key(bytes), piece=Key(int), content=bytes, durable=True)  # of earlier parts
    retracted = table(one=Key(int), retractions=int, durable=True)
    vacancy = scratch(reign=int)        # this member should claim this reign

    head <= [(0, 0, "", "", 0)]
    retracted <= [(0, 0)]

    # --- claims

    candidacy = table(one=Key(int), reign=int, life=str, patience=int)  # the last row of `claim`
    submitted = table(one=Key(int), life=str, retractions=int)
    claiming = scratch(claim=Claim)     # this member submits a claim, at first or after a void one
    entitled = scratch(reign=int)
    delivered_claim = scratch(claim=Claim)
    claimed = scratch(claim=Claim)      # the log begins a reign

    candidacy(0, reign, life, patience) <+- claim(reign, life, patience)
    entitled(reign) <= vacancy(reign)
    # A primary that has restarted or stepped down deposes only itself.
    entitled(reign) <= candidacy(0, reign, _, _) & head(0, reign - 1, here, _, _)
    claiming(Claim(CLAIM, reign, here, life, patience, retractions)) <= (
        candidacy(0, reign, life, patience) & entitled(reign) & retracted(0, retractions)
        & notin(submitted(0, life, retractions))
    )
    order.submit(command) <= claiming(command)
    submitted(0, command.life, command.retractions) <+- claiming(command)

    delivered_claim(as_claim) <= order.deliver(_, command) & (as_claim.kind == CLAIM)
    claimed(command) <= (
        delivered_claim(command) & head(0, command.reign - 1, _, _, _)
        & retracted(0, command.retractions)
    )
    head(0, command.reign, command.holder, command.life, 0) <+- claimed(command)

    # --- commits

    taken = scratch(cells=Any, is_last=bool)                # the log takes a part of a commit
    arriving = scratch(key=bytes, piece=int, content=bytes)     # a cell of that part
    written = scratch(key=bytes, piece=int, content=bytes)      # a cell of a whole commit

    order.submit(Commit(COMMIT, reign, number, cells, is_last)) <= (
        commit(reign, number, cells, is_last)
    )
    taken(as_commit.cells, as_commit.is_last) <= (
        order.deliver(_, command) & (as_commit.kind == COMMIT)
        & head(0, reign, _, _, number) & (as_commit.reign == reign)
        & (as_commit.number == number + 1)
    )
    head(0, reign, holder, life, number + 1) <+- taken(_, _) & head(0, reign, holder, life, number)
    arriving(as_cell.key, as_cell.piece, as_cell.content) <= taken(cells, _) & each(cell, cells)

    staged(key, piece, content) <+ taken(_, False) & arriving(key, piece, content)
    written(key, piece, content) <= taken(_, True) & arriving(key, piece, content)
    written(key, piece, content) <= taken(_, True) & staged(key, piece, content)
    staged(key, piece, content) <- taken(_, True) & staged(key, piece, content)
    staged(key, piece, content) <- claimed(_) & staged(key, piece, content)
    stored(key, piece, content) <- written(key, _, _) & stored(key, piece, content)
    stored(key, piece, content) <+ written(key, piece, content) & (piece != GONE)

    # --- the log's leader claims if a majority misses the primary. This matters only for progress

    sign = channel(to=Address, reign=int)                   # the node of this reign runs
    hosted = table(one=Key(int), reign=int)
    # The beats since the last sign of a reign. The count is negative while its node starts.
    silence = table(one=Key(int), reign=int, beats=int)
    protocol(by="time: silence beyond a timeout is a hint, for progress alone")

    hosted(0, reign) <+- hosting(reign)
    # A primary that can send and not receive must be missed, too.
    sign(peer, reign) <~ (
        order.log.detector.beat(_) & hosted(0, reign) & (reign > 0) & order.log.members(peer)
        & notin(order.log.unlinked_member(peer))
    )
    silence(0, command.reign, 0 - command.patience) <+- claimed(command)
    silence(0, reign, 0) <+- sign(_, reign) & head(0, reign, _, _, _) & notin(claimed(_))
    silence(0, reign, 0) <+- (
        order.log.detector.beat(_) & head(0, reign, _, _, _) & notin(silence(0, reign, _))
        & notin(claimed(_))
    )
    silence(0, reign, beats + 1) <+- (
        order.log.detector.beat(_) & head(0, reign, _, _, _) & silence(0, reign, beats)
        & (beats <= LONG) & notin(sign(_, reign)) & notin(claimed(_))
    )

    silence_report = channel(to=Address, member=Address, reign=int, retractions=int)
    reports = table(member=Address, reign=int, retractions=int)
    reported = scratch(reign=int, members=int)
    missed_by_majority = scratch(reign=int)

    silence_report(peer, here, reign, retractions) <~ (
        order.log.detector.beat(_) & silence(0, reign, beats) & (beats > SHORT) & (reign > 0)
        & retracted(0, retractions) & order.log.acting(_) & order.log.members(peer)
    )
    reports(peer, reign, retractions) <+ (
        silence_report(_, peer, reign, retractions) & silence(0, reign, _)
        & retracted(0, retractions)
    )
    reports(peer, reign, retractions) <- reports(peer, reign, retractions) & sign(_, reign)
    reports(peer, reign, retractions) <- (
        reports(peer, reign, retractions) & notin(silence(0, reign, _))
    )
    reports(peer, reign, retractions) <- (
        reports(peer, reign, retractions) & notin(retracted(0, retractions))
    )
    reported(reign, count(peer)) <= (
        reports(peer, reign, retractions) & retracted(0, retractions) & order.log.members(peer)
    )
    missed_by_majority(reign) <= (
        reported(reign, number) & order.log.quorum(_, least) & (number >= least)
    )

    order.submit(Retraction(RETRACTION, reign, here)) <= (
        sign(_, reign) & silence(0, reign, beats) & (beats > SHORT)
    )
    retracted(0, retractions + 1) <+- (
        order.deliver(_, command) & (as_retraction.kind == RETRACTION)
        & head(0, as_retraction.reign, _, _, _) & retracted(0, retractions)
    )

    vacancy(1) <= silence(0, 0, _) & order.log.detector.leader(here)
    vacancy(reign + 1) <= (
        missed_by_majority(reign) & silence(0, reign, beats) & (beats > LONG)
        & order.log.detector.leader(here)
    )
    vacancy(reign + 1) <= (
        missed_by_majority(reign) & silence(0, reign, beats) & (beats > 0)
        & order.log.detector.leader(here) & order.log.unlinked_member(holder)
        & head(0, reign, holder, _, _)
    )

    # --- snapshots

    order.part(SavedHead("head", reign, holder, life, number)) <= (
        order.copying(_) & head(0, reign, holder, life, number)
    )
    head(0, saved_head.reign, saved_head.holder, saved_head.life, saved_head.number) <+- (
        order.installed(_, parts) & each(row, parts) & (saved_head.table == "head")
    )
    order.part(SavedCount("retracted", retractions)) <= (
        order.copying(_) & retracted(0, retractions)
    )
    retracted(0, saved_count.retractions) <+- (
        order.installed(_, parts) & each(row, parts) & (saved_count.table == "retracted")
    )
    for name, kept in (("stored", stored), ("staged", staged)):
        order.part(SavedCell(name, key, piece, content)) <= (
            order.copying(_) & kept(key, piece, content)
        )
        kept(key, piece, content) <- order.installed(_, _) & kept(key, piece, content)
        kept(saved_cell.key, saved_cell.piece, saved_cell.content) <+ (
            order.installed(_, parts) & each(row, parts) & (saved_cell.table == name)
        )
    del name, kept
