"""Stalls: what the members do about a command that some of them cannot finish.

A command may hang, or need more memory than a machine has. That does not mean that it fails
everywhere: a faster or larger replica may have finished it, and answered. So a replica *stalls*. It
applies nothing, and asks the others at each beat whether they are past that round.

- If another replica has finished the round, that result counts, and the stalled replica takes a
  snapshot from that replica.
- A replica may *renounce* a command: it promises on its disk never to finish it. When every member
  has renounced it, the command is *given up*, and the round is applied without it.
- A replica that has renounced a command applies the round only when that command is given up. So
  all replicas that finish a round leave out the same commands.
- If every member has renounced some command, but they differ in which, no member can finish the
  round. Only in that case, all members renounce the first of these commands, although it might
  succeed at some members.
- A command that may only be slow is tried again after a pause, unless the operator gives it up.
- The log cannot remove a member while it stalls. So the others *waive* a silent member that the
  operator removes: they promise not to take its state. When all the others have promised that,
  they stop waiting for the silent member.
"""

from bloomish import (
    Address, Any, Key, Max, _, channel, collect, count, each, here, input, min_, notin,
    protocol, scratch, table, variables,
)
from bloomish.programs.log.functions import step
from bloomish.programs.log.interface import Member
from bloomish.programs.log.membership import Wish
from bloomish.programs.log.repairs import Repairs

absent, batch, beats, disk, first, least, member, now, number = variables(
    "absent batch beats disk first least member now number"
)
position, rank, ranks, reason, replica, slot, wish = variables(
    "position rank ranks reason replica slot wish"
)


class Stalls(Repairs):
    """A command is named by the position of its round, and by its rank: see `rounds.py`.

    A program that embeds this derives `stalled_command`, and skips the commands in `left_out`.
    """

    protocol(by=("the log", "a command is given up by all members or by none"))

    # The runtime cannot finish the command with this rank. It tries again after `beats` beats, or
    # never if `beats` is 0.
    stall = input(rank=int, reason=str, beats=int)
    give_up = input(position=int)

    stall_report = channel(to=Address, replica=Address, position=int)
    round_passed = channel(to=Address, replica=Address, position=int, given_up=Any)
    renunciation = channel(to=Address, member=Member, position=int, rank=int, reason=str)
    waiver = channel(to=Address, replica=Address, position=int, absent=Member)
    give_up_wish = channel(to=Address, position=int)

    paused = table(position=Key(int), rank=Key(int), reason=str, beats=int)
    renounced = table(position=Key(int), rank=Key(int), reason=Max(str), durable=True)
    given_up = table(position=Key(int), rank=Key(int), slot=int, durable=True)
    # A command that is renounced here, and not yet given up.
    open_promise = scratch(position=int, rank=int, reason=str)
    stalled = scratch(position=int, rank=int, reason=str)
    stalled_command = scratch(rank=int, command=Any)                # for the operator
    other_member = scratch(replica=Address)
    left_out = scratch(rank=int, reason=str)  # the given-up commands of this tick's round

    other_member(replica) <= Repairs.members(replica) & (replica != here)
    open_promise(position, rank, reason) <= (
        renounced(position, rank, reason) & Repairs.applied(position)
        & notin(given_up(position, rank, _))
    )
    stalled <= open_promise
    stalled(position, rank, reason) <= (
        paused(position, rank, reason, _) & Repairs.applied(position)
        & notin(renounced(position, rank, _))
    )
    Repairs.round_hold(True) <= stall(_, _, _)
    Repairs.round_hold(True) <= stalled(_, _, _)
    left_out(rank, reason) <= (
        given_up(position, rank, _) & Repairs.current_round(position, _)
        & renounced(position, rank, reason)
    )

    # --- the pause before the next try. It does not end while a snapshot is on its way

    paused(position, rank, reason, beats) <+- (
        stall(rank, reason, beats) & (beats > 0) & Repairs.applied(position)
    )
    paused(position, rank, reason, beats - 1) <+- (
        Repairs.detector.beat(_) & paused(position, rank, reason, beats) & (beats > 1)
        & stalled(position, rank, _) & notin(Repairs.taking(_, _, _, _))
    )
    paused(position, rank, reason, 1) <- (
        Repairs.detector.beat(_) & paused(position, rank, reason, 1)
        & notin(Repairs.taking(_, _, _, _))
    )
    paused(position, rank, reason, beats) <- (
        paused(position, rank, reason, beats) & notin(stalled(position, rank, _))
    )

    # --- ask whether another member has already finished the stalled round

    # Another replica has reported a stall in a round that this replica has finished.
    passed_round = scratch(replica=Address, position=int)
    passed_without = scratch(position=Key(int), ranks=Any)
    known_given_up = scratch(replica=Address, position=int, rank=int)

    stall_report(replica, here, position) <~ (
        Repairs.detector.beat(_) & stalled(position, _, _) & other_member(replica)
    )
    passed_round(replica, position) <= (
        stall_report(_, replica, position) & Repairs.applied(number) & (number > position)
    )
    passed_without(position, collect(rank)) <= (
        passed_round(_, position) & given_up(position, rank, _)
    )
    round_passed(replica, here, position, ranks) <~ (
        passed_round(replica, position) & passed_without(position, ranks)
    )
    round_passed(replica, here, position, ()) <~ (
        passed_round(replica, position) & notin(passed_without(position, _))
    )
    known_given_up(replica, position, rank) <= (
        round_passed(_, replica, position, ranks) & each(number, ranks)
        & open_promise(position, rank, _) & (rank == number)
    )
    Repairs.wanted_state(replica, position + 1) <= (
        round_passed(_, replica, position, _) & stalled(position, rank, _)
        & notin(known_given_up(replica, position, rank)) & other_member(replica)
        & notin(Repairs.shunned_giver(replica))
    )

    # --- a member that is behind normally gets only applied entries. Send it the stalled entry,
    # --- too, because it must also try that command

    stalled_member = table(replica=Address, position=int)

    stalled_member(replica, position) <= stall_report(_, replica, position)
    Repairs.entry(replica, slot, batch) <~ (
        Repairs.progress(_, replica, slot) & stalled(position, _, _) & Repairs.current(slot, _)
        & Repairs.log(slot, batch) & notin(stalled_member(replica, position))
    )

    # --- promises

    wished_away = table(position=int)  # a round that the operator gives up
    heard_promise = table(member=Member, position=int, rank=int, reason=str)
    own_disk = scratch(member=Member)  # this replica with its disk, if it may vote

    wished_away(position) <= give_up(position) & Repairs.applied(position)
    wished_away(position) <= give_up_wish(_, position) & Repairs.applied(position)
    give_up_wish(replica, position) <~ wished_away(position) & other_member(replica)

    renounced(position, rank, reason) <+ stall(rank, reason, 0) & Repairs.applied(position)
    renounced(position, rank, reason) <+ wished_away(position) & stalled(position, rank, reason)
    own_disk(Member(here, disk)) <= Repairs.acting(_) & Repairs.disk(disk)
    renunciation(replica, member, position, rank, reason) <~ (
        renounced(position, rank, reason) & own_disk(member) & other_member(replica)
    )
    heard_promise(member, position, rank, reason) <= (
        renunciation(_, member, position, rank, reason)
    )
    heard_promise(member, position, rank, reason) <= (
        renounced(position, rank, reason) & own_disk(member)
    )

    # --- members that the operator removes

    waived = table(position=int, absent=Member, durable=True)
    heard_waiver = table(replica=Address, position=int, absent=Member)
    may_waive = scratch(position=int)
    remaining = scratch(position=int, replica=Address)  # the members that are not waived
    waived_replica = scratch(position=int, replica=Address)
    remaining_count = scratch(position=int, count=int)
    # An absent member that some remaining member has not waived yet.
    unwaived = scratch(position=int, absent=Member)
    excused = scratch(position=int, absent=Member)

    may_waive(position) <= (
        open_promise(position, _, _) & notin(Repairs.taking(_, _, _, _)) & notin(Repairs.best(_))
    )
    waived(position, absent) <+ (
        may_waive(position) & Repairs.wishes(wish) & Repairs.configuration(now)
        & Repairs.member_disks(absent) & Repairs.detector.suspect(absent.replica)
        & (wish.replica == absent.replica) & (step(now.members, wish) != now.members)
    )
    waived(position, absent) <+ (
        may_waive(position) & heard_waiver(_, position, absent) & (absent.replica != here)
    )
    waiver(replica, here, position, absent) <~ (
        waived(position, absent) & Repairs.applied(position) & other_member(replica)
    )
    heard_waiver(replica, position, absent) <= waiver(_, replica, position, absent)
    heard_waiver(here, position, absent) <= waived(position, absent) & Repairs.applied(position)
    Repairs.shunned_giver(absent.replica) <= waived(_, absent)
    Repairs.wishes(Wish(False, absent.replica, "")) <= (
        waived(_, absent) & Repairs.member_disks(absent)
    )
    waived(position, absent) <- waived(position, absent) & notin(Repairs.member_disks(absent))

    waived_replica(position, absent.replica) <= waived(position, absent)
    remaining(position, replica) <= (
        waived(position, _) & Repairs.members(replica) & notin(waived_replica(position, replica))
    )
    remaining_count(position, count()) <= remaining(position, _)
    unwaived(position, absent) <= (
        waived(position, absent) & remaining(position, replica)
        & notin(heard_waiver(replica, position, absent))
    )
    excused(position, absent) <= (
        waived(position, absent) & notin(unwaived(position, _)) & remaining_count(position, number)
        & Repairs.quorum(_, least) & (number >= least)
    )

    # --- the end of a command

    missing_promise = scratch(rank=int, replica=Address)
    newly_given_up = scratch(position=int, rank=int)

    missing_promise(rank, member.replica) <= (
        open_promise(position, rank, _) & Repairs.member_disks(member)
        & notin(heard_promise(member, position, rank, _)) & notin(excused(position, member))
    )
    newly_given_up(position, rank) <= (
        open_promise(position, rank, _) & own_disk(_) & notin(missing_promise(rank, _))
    )
    newly_given_up(position, rank) <= known_given_up(_, position, rank)
    given_up(position, rank, slot) <+ newly_given_up(position, rank) & Repairs.current(slot, _)
    Repairs.step(True) <+ newly_given_up(_, _)

    # --- all members stall, but no single command has been renounced by all of them

    heard_open_promise = scratch(member=Member, rank=int, reason=str)
    able_member = scratch(member=Member)  # a member that may yet finish the round
    first_blamed = scratch(rank=int)

    heard_open_promise(member, rank, reason) <= (
        heard_promise(member, position, rank, reason) & open_promise(position, _, _)
        & notin(given_up(position, rank, _))
    )
    able_member(member) <= (
        open_promise(position, _, _) & Repairs.member_disks(member)
        & notin(heard_open_promise(member, _, _)) & notin(excused(position, member))
    )
    first_blamed(min_(rank)) <= heard_open_promise(_, rank, _)
    renounced(position, rank, reason) <+ (
        first_blamed(rank) & heard_open_promise(_, rank, reason) & Repairs.applied(position)
        & notin(able_member(_)) & notin(newly_given_up(_, _)) & notin(renounced(position, rank, _))
    )

    # --- delete what is finished

    renounced(position, rank, reason) <- (
        renounced(position, rank, reason) & Repairs.applied(number) & (position < number)
    )
    given_up(position, rank, slot) <- (
        given_up(position, rank, slot) & Repairs.truncated(first) & (slot < first)
    )
    heard_promise(member, position, rank, reason) <- (
        heard_promise(member, position, rank, reason) & Repairs.applied(number)
        & (position < number)
    )
    heard_waiver(replica, position, absent) <- (
        heard_waiver(replica, position, absent) & Repairs.applied(number) & (position < number)
    )
    stalled_member(replica, position) <- (
        stalled_member(replica, position) & notin(stalled(position, _, _))
    )
    wished_away(position) <- wished_away(position) & notin(Repairs.applied(position))
