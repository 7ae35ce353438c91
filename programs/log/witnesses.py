"""Witnesses: the members find out whether a disk has gone back in time.

A replica with an older copy of its disk has forgotten votes. It cannot know that, but others can.

- Each start of a replica has a number that no other start has: its time. A *mark* is such a number,
  with the greatest promise and the last voted slot. The disk keeps the last mark of each start
  that a witness may still know.
- At each beat, a replica tells its mark to the other members, the *witnesses*. A mark leaves the
  replica only when its disk has it. So a power failure cannot erase a mark that a witness knows.
- A witness replaces its mark of a replica only by a later one of the same start, or when the
  replica has checked the old one. A replica whose disk lacks that mark is *stale* for good.
- After a start, a replica *abstains* until a majority has confirmed its disk. It waits a moment
  longer for the other members, because only one of them may know. A stale replica always abstains.
- If a replica has voted before it is found stale, replicas may differ. All members note that.

Nothing here runs without a row in `disk_start`.
"""

from typing import NamedTuple

from bloomish import (
    Address, Key, Max, _, as_record, channel, count, each, here, input, max_, min_,
    notin, scratch, table, variables,
)
from bloomish.programs.log.functions import NEVER, Ballot
from bloomish.programs.log.interface import Member
from bloomish.programs.log.membership import Epochs

ballot, beats, disk, least, mark, member, number, old, other, replica, slot, start = variables(
    "ballot beats disk least mark member number old other replica slot start"
)
now, witness = variables("now witness")

GRACE = 20
"""Once a majority has confirmed its disk, a replica waits this many beats for the other members."""


class Mark(NamedTuple):
    """How far a disk has come since one start of its replica: its promise, and its last vote."""

    start: int
    ballot: Ballot
    slot: int


BLANK, UNCHECKED = Mark(0, NEVER, 0), Mark(-1, NEVER, 0)
"""`BLANK` is a witness's mark for a disk that it does not know. `UNCHECKED` is a mark that no
witness has, and means that the replica has checked none.
"""


class Witnesses(Epochs):
    """The log derives `last_promise`, `last_vote` and `deleted_votes` from its durable tables."""

    # At each start: the time, and whether the disk is empty.
    disk_start = input(start=int, empty=bool)
    mark_claim = channel(to=Address, member=Member, mark=Mark, checked=Mark)
    mark_recall = channel(to=Address, witness=Address, start=int, mark=Mark)
    stale_alarm = channel(to=Address, replica=Address, witness=Address)

    last_promise = scratch(ballot=Ballot)
    last_vote = table(slot=Max(int))
    deleted_votes = scratch(slot=int)           # the votes up to this slot may be deleted

    # --- the marks of this disk

    this_start = table(start=int)
    last_start = table(one=Key(int), start=int, durable=True)
    last_marks = table(start=Key(int), ballot=Max(Ballot), slot=Max(int), durable=True)
    ended_start = scratch(start=int, ballot=Ballot)

    this_start(start) <+ disk_start(start, _)
    last_start(0, start) <+- disk_start(start, _)
    ended_start(start, ballot) <= disk_start(_, _) & last_start(_, start) & last_promise(ballot)
    last_marks(start, ballot, slot) <+ ended_start(start, ballot) & last_vote(slot)
    last_marks(start, ballot, slot) <+ ended_start(start, ballot) & deleted_votes(slot)

    # --- a replica tells each witness its mark, and the last of that witness's marks that it has
    # --- checked

    checked_mark = table(witness=Key(Address), mark=Mark)
    told_witness = scratch(witness=Address)
    own_mark = scratch(witness=Address, member=Member, mark=Mark)

    told_witness(witness) <+ disk_start(_, _) & Epochs.members(witness)
    told_witness(witness) <= Epochs.detector.beat(_) & Epochs.members(witness)
    own_mark(witness, Member(here, disk), Mark(start, ballot, slot)) <= (
        told_witness(witness) & (witness != here) & this_start(start) & Epochs.disk(disk)
        & last_promise(ballot) & last_vote(slot)
    )
    mark_claim(witness, member, mark, old) <~ (
        own_mark(witness, member, mark) & checked_mark(witness, old)
    )
    mark_claim(witness, member, mark, UNCHECKED) <~ (
        own_mark(witness, member, mark) & notin(checked_mark(witness, _))
    )

    # --- the witness

    witnessed = table(member=Key(Member), mark=Mark, durable=True)
    member_disks = scratch(member=Member)
    compared_mark = scratch(member=Member, mark=Mark, checked=Mark, known=Mark)
    later_mark = scratch(member=Member, mark=Mark)

    member_disks(as_record(member, Member)) <= (
        Epochs.configuration(now) & each(member, now.members) & Epochs.voting(_)
    )
    compared_mark(member, mark, old, other) <= (
        mark_claim(_, member, mark, old) & witnessed(member, other)
    )
    compared_mark(member, mark, old, BLANK) <= (
        mark_claim(_, member, mark, old) & member_disks(member) & notin(witnessed(member, _))
    )
    later_mark(member, mark) <= (
        compared_mark(member, mark, _, other) & (mark.start == other.start) & (mark >= other)
    )
    later_mark(member, mark) <= compared_mark(member, mark, old, old) & (mark.start != old.start)
    witnessed(member, max_(mark)) <+- later_mark(member, mark) & notin(witnessed(member, mark))
    mark_recall(member.replica, here, mark.start, other) <~ (
        compared_mark(member, mark, _, other) & notin(later_mark(member, mark))
    )
    witnessed(member, mark) <- witnessed(member, mark) & notin(member_disks(member))

    # --- the replica checks the mark that a witness has of it

    recalled_mark = scratch(witness=Address, mark=Mark)
    fitting_mark = scratch(witness=Address, mark=Mark)
    missed_mark = scratch(witness=Address, mark=Mark)
    # A witness that knows a later state of this disk.
    stale_disk = table(witness=Address, durable=True)

    recalled_mark(witness, mark) <= mark_recall(_, witness, start, mark) & this_start(start)
    fitting_mark(witness, BLANK) <= recalled_mark(witness, BLANK)
    fitting_mark(witness, mark) <= (
        recalled_mark(witness, mark) & last_marks(mark.start, ballot, slot)
        & (mark.ballot <= ballot) & (mark.slot <= slot)
    )
    fitting_mark(witness, mark) <= (
        recalled_mark(witness, mark) & this_start(mark.start) & last_promise(ballot)
        & last_vote(slot) & (mark.ballot <= ballot) & (mark.slot <= slot)
    )
    missed_mark(witness, mark) <= recalled_mark(witness, mark) & notin(fitting_mark(witness, mark))
    checked_mark(witness, max_(mark)) <+- fitting_mark(witness, mark)
    told_witness(witness) <+ fitting_mark(witness, _)
    stale_disk(witness) <+ missed_mark(witness, _)

    # --- the replica forgets the starts that are older than the marks of all witnesses

    forgotten_starts = table(below=Max(int), durable=True)
    other_witness = scratch(witness=Address)
    unchecked_witness = scratch(witness=Address)
    oldest_known = scratch(start=int)
    forgotten_below = scratch(start=int)  # empty while the clock is set back to before that start

    other_witness(witness) <= Epochs.members(witness) & (witness != here)
    unchecked_witness(witness) <= other_witness(witness) & notin(checked_mark(witness, _))
    oldest_known(min_(mark.start)) <= (
        other_witness(witness) & checked_mark(witness, mark) & notin(unchecked_witness(_))
    )
    forgotten_starts(start) <+ oldest_known(start)
    forgotten_below(least) <= forgotten_starts(least) & this_start(start) & (least <= start)
    last_marks(start, ballot, slot) <- (
        last_marks(start, ballot, slot) & forgotten_below(least) & (start < least)
    )
    last_marks(start, ballot, slot) <- (
        last_marks(start, ballot, slot) & Epochs.voting(_) & notin(other_witness(_))
    )
    # A mark from a start that this replica has forgotten is accepted. A witness can have such an
    # old mark only if its own disk went back in time.
    fitting_mark(witness, mark) <= (
        recalled_mark(witness, mark) & forgotten_below(least) & (mark.start < least)
    )

    # --- the replica abstains until its disk is confirmed

    unconfirmed_disk = table(yes=bool)
    grace_beats = table(beats=Max(int))
    confirmer = scratch(member=Address)
    confirmers = scratch(count=int)
    unheard_member = scratch(member=Address)
    has_majority = scratch(yes=bool)
    confirmed_now = scratch(start=int)
    last_confirmed = table(one=Key(int), start=int, durable=True)

    unconfirmed_disk(True) <+ disk_start(_, False)
    Epochs.abstains(True) <= disk_start(_, False)
    Epochs.abstains(True) <= unconfirmed_disk(_)
    Epochs.abstains(True) <= stale_disk(_)

    confirmer(witness) <= unconfirmed_disk(_) & checked_mark(witness, _) & Epochs.members(witness)
    confirmer(here) <= unconfirmed_disk(_) & Epochs.voting(_)
    confirmers(count()) <= confirmer(_)
    unheard_member(witness) <= (
        unconfirmed_disk(_) & Epochs.members(witness) & notin(confirmer(witness))
    )
    has_majority(True) <= (
        confirmers(number) & Epochs.quorum(_, least) & (number >= least)
        & notin(stale_disk(_)) & notin(missed_mark(_, _))
    )
    grace_beats <= [(0,)]
    grace_beats(beats + 1) <+ Epochs.detector.beat(_) & has_majority(_) & grace_beats(beats)
    confirmed_now(start) <= has_majority(_) & this_start(start) & notin(unheard_member(_))
    confirmed_now(start) <= (
        has_majority(_) & this_start(start) & grace_beats(beats) & (beats >= GRACE)
    )
    unconfirmed_disk(True) <- confirmed_now(_)
    last_confirmed(0, start) <+- confirmed_now(start)

    # --- found stale too late: the replica was confirmed, and may have voted, after the start that
    # --- the witness knows

    voted_stale = table(replica=Address, witness=Address, durable=True)

    voted_stale(here, witness) <+ (
        missed_mark(witness, mark) & last_confirmed(_, start) & (start > mark.start)
    )
    voted_stale(here, witness) <+ missed_mark(witness, _) & notin(Epochs.abstains(_))
    stale_alarm(other, replica, witness) <~ (
        Epochs.detector.beat(_) & voted_stale(replica, witness) & Epochs.members(other)
        & (other != here)
    )
    voted_stale(replica, witness) <+ stale_alarm(_, replica, witness)
