"""Keeps an operator's edits apart from free calls, because the proofs of free calls ignore edits.

If free calls depend on a table, an edit of that table enters the log only after all members have
drained. The edit is valid only in that epoch. It then begins a new *generation*, as an upgrade
does. Pending calls, bundles and escrow rights carry the name of their generation, and are void once
it ends. That protects against a replica that runs on an older copy of its disk, and has forgotten
that it drained: the log turns its calls away.
"""

from bloomish import (
    Address, Key, Program, _, as_record, channel, collect, const, each, joined, notin, scratch,
    table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.draining import Draining
from bloomish.programs.serving.core.edits import Edits
from bloomish.programs.serving.core.logged_calls import LoggedCalls
from bloomish.programs.serving.core.replies import Replies
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.names import sent_as
from bloomish.programs.serving.records import RETRY, WRITE, Result, TableChange

attempt, beats, edit, entry, epoch, id_, member, name, names, replica, request = variables(
    "attempt beats edit entry epoch id_ member name names replica request"
)

LINGER = 30
"""The members stay drained for this many beats, so that the next step of a load need not wait."""
NOT_DRAINED = "free calls depend on these rows, so all members must drain first; it waits for "


class Generations(Program):
    # --- provides

    generation = scratch(name=str)  # the version, plus the id of the last edit that needed a drain

    # --- accepts

    # A table that free calls read or write, perhaps through an invariant.
    early_table = const(table=str)


class GenerationRules(
    Answers, Catalog, Draining, Edits, Generations, LoggedCalls, Replies, Rounds, LogPort
):
    # The id of the last edit that has needed a drain.
    last_edit = table(one=Key(int), id=str, durable=True)

    BASE = (last_edit,)

    Generations.generation(name) <= Catalog.version(name) & notin(last_edit(_, _))
    Generations.generation(name + "/" + id_) <= Catalog.version(name) & last_edit(_, id_)

    # --- before the log. The client retries until all members have drained

    # Asks a member to drain, because an edit waits for that.
    drain_request = sent_as("Generations.drain", channel(to=Address))
    drain_wish = table(one=Key(int), beats=int)     # for how many more beats this replica drains
    blocker_list = scratch(replicas=(str, ...))     # the members that have not drained

    Edits.held_request(request) <= (
        Edits.edit_request(request, _, attempt, edit) & (edit.kind == WRITE)
        & notin(Answers.stored_answer(id=attempt.id)) & each(entry, edit.changes)
        & Generations.early_table(as_record(entry, TableChange).table)
    )
    drain_request(member.replica) <~ Edits.held_request(_) & LogPort.member(member)
    drain_wish(0, LINGER) <+- drain_request(_)
    drain_wish(0, beats - 1) <+- (
        LogPort.beat(_) & drain_wish(_, beats) & (beats > 0) & notin(drain_request(_))
    )
    drain_wish(0, 0) <- LogPort.beat(_) & drain_wish(_, 0)
    Draining.expected_change(True) <= drain_wish(_, _)

    blocker_list(collect(replica)) <= Edits.held_request(_) & Draining.undrained_member(replica)
    Edits.cleared_request(request, epoch) <= (
        Edits.held_request(request) & LogPort.voting_epoch(epoch) & notin(blocker_list(_))
    )
    Replies.local_result(request, Result(RETRY, NOT_DRAINED + joined(", ", names), ())) <= (
        Edits.held_request(request) & LogPort.voting_epoch(_) & blocker_list(names)
    )
    Replies.local_result(request, Result(RETRY, "this replica is no member", ())) <= (
        Edits.held_request(request) & notin(LogPort.voting_epoch(_))
    )

    # --- in the log

    # A running edit that needs a drain, and the epoch in which the members drained.
    draining_edit = scratch(id=str, epoch=int)

    draining_edit(id_, epoch) <= (
        Edits.delivered_edit(id_, epoch, edit) & (edit.kind == WRITE)
        & Edits.running_change(id_, name, _, _) & Generations.early_table(name)
    )
    LoggedCalls.logged.postponement(id_, "the members may answer free calls again") <= (
        draining_edit(id_, epoch) & notin(Rounds.round_epoch(epoch))
    )
    last_edit(0, id_) <+- draining_edit(id_, _) & LoggedCalls.logged.success(id_)
