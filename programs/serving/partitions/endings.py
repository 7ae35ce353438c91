"""Ends a commit that is decided.

The deciding group sends each group of the commit an *ending*: the result, with the writes in that
group. When a group logs the ending, it unlocks the keys. The first group remembers the result, and
answers the client. If the call was sent twice, its second copy has waited in that group for the
lock, and now finds the stored result.

An ending counts only if its attempt still holds its locks here. See `releases.py` for the others.
"""

from bloomish import (
    Address, Any, Program, _, as_record, channel, each, either, min_, notin, scratch, table,
    variables,
)
from bloomish.programs.log.functions import node_of
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.logged_calls import LoggedCalls
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.core.submissions import Submissions
from bloomish.programs.serving.names import sent_as
from bloomish.programs.serving.partitions.commits import Commits
from bloomish.programs.serving.partitions.contacts import Contacts
from bloomish.programs.serving.partitions.debts import Debts
from bloomish.programs.serving.partitions.locks import Locks
from bloomish.programs.serving.partitions.records import FINISH, RELEASE, Ending
from bloomish.programs.serving.records import FAILED, OK, REFUSED, Call, Command, Result

call, command, commit, ending, first, id_, key, kind, me, message, other, result = variables(
    "call command commit ending first id_ key kind me message other result"
)
sender, write, writes = variables("sender write writes")


class Endings(Program):
    # --- provides

    # A `Write` of a commit that ends here in this round. Compiled rules apply it. `number` is 1.
    commit_write = scratch(number=int, write=Any)
    own_ending = scratch(id=str, ending=Ending)     # an ending that this round applies
    late_ending = scratch(id=str, ending=Ending)    # an ending whose attempt has no lock here


class EndingRules(
    Answers, Catalog, Commits, Contacts, Debts, Endings, Locks, LoggedCalls, Rounds, Submissions,
    LogPort,
):
    # --- in the deciding group. If this group has turned the commit away, it gets no ending: its
    # --- locks may belong to another copy of the call

    # A group that has locks or writes of a decided commit.
    concerned_group = scratch(id=str, group=int)
    answering_group = scratch(id=str, group=int)    # the lowest concerned group
    group_share = scratch(id=str, group=int, writes=Any)    # the writes in a group, perhaps none
    new_ending = scratch(group=int, ending=Ending)  # an ending that this round makes for a group

    concerned_group(id_, other) <= (
        Commits.commit_outcome(id_, commit, _) & each(other, commit.locked)
    )
    concerned_group(id_, me) <= (
        Commits.commit_outcome(id_, _, _) & Contacts.own_group(me)
        & notin(Locks.rejected_call(id_, _))
    )
    answering_group(id_, min_(other)) <= concerned_group(id_, other)
    group_share <= Commits.group_writes
    group_share(id_, other, ()) <= (
        concerned_group(id_, other) & notin(Commits.group_writes(id_, other, _))
    )
    new_ending(other, Ending(call, commit.sender, commit.clock, first, result, writes)) <= (
        Commits.commit_outcome(id_, commit, result) & answering_group(id_, first)
        & group_share(id_, other, writes)
        & (call == Call(id_, commit.call.operation, (), commit.call.given, False))
    )
    Debts.new_debt(other, FINISH, ending) <= (
        new_ending(other, ending) & notin(Contacts.own_group(other))
    )

    # --- in each group. Every group remembers the result of a task, because the group in which the
    # --- task's row is due must know that it has run

    logged_ending = scratch(id=str, ending=Ending)  # an ending in a command of this round

    logged_ending(ending.call.id, ending) <= (
        Rounds.round_command(command, _) & (command.kind == FINISH)
        & (ending == as_record(command.body, Ending))
    )
    logged_ending(ending.call.id, ending) <= (
        Rounds.round_command(command, _) & (command.kind == RELEASE)
        & (ending == as_record(command.body, Ending))
    )
    Commits.returning_attempt(id_, ending.sender, ending.clock) <= logged_ending(id_, ending)
    Endings.own_ending(id_, ending) <= logged_ending(id_, ending) & Commits.holding_commit(id_)
    Endings.late_ending(id_, ending) <= (
        logged_ending(id_, ending) & notin(Commits.holding_commit(id_))
    )
    Endings.own_ending(ending.call.id, ending) <= (
        new_ending(me, ending) & Contacts.own_group(me)
        & notin(Commits.unlocked_commit(ending.call.id))
    )
    Endings.commit_write(1, write) <= Endings.own_ending(_, ending) & each(write, ending.writes)
    Locks.key_lock(key, id_) <- Endings.own_ending(id_, _) & Locks.key_lock(key, id_)
    Answers.new_answer(id_, ending.result, ending.call.given, False) <= (
        Endings.own_ending(id_, ending) & Catalog.operation(ending.call.operation, kind, _)
        & Contacts.own_group(me)
        & either(kind == "task", (kind == "operation") & (ending.first == me))
        & either(ending.result.outcome == OK, ending.result.outcome == REFUSED)
        & notin(Answers.stored_answer(id=id_))
    )
    Answers.task_result(id_) <+ (
        Endings.own_ending(id_, ending) & Catalog.operation(ending.call.operation, "task", _)
        & Answers.new_answer(id=id_)
    )

    # --- at the sender. A request waits while its call is queued, or is on its way through other
    # --- groups

    # A call that is blocked, or that locks its keys here and moves on.
    staying_call = scratch(id=str)

    staying_call(id_) <= Locks.blocked_call(id_)
    staying_call(id_) <= Commits.passing_commit(id_, _)
    Submissions.unfinished_call(id_) <= (
        staying_call(id_) & Locks.starting_call(id_, _, call)
        & notin(Catalog.operation(call.operation, "timer", _))
    )
    Submissions.returned_call(id_) <= (
        Endings.own_ending(id_, ending) & LogPort.sender(ending.sender)
        & Submissions.submitted_call(id_, ending.clock)
    )

    # --- the message of a failure may differ between replicas, so it travels outside the logs

    # A commit on which a rule fails here.
    failed_commit = scratch(id=str, sender=Address, message=str)
    # A replica of the deciding group tells the sender why the commit has failed.
    cause_notice = sent_as("Commits.cause", channel(to=Address, id=str, message=str))
    known_cause = table(id=str, message=str)  # a failure message that has arrived before its ending
    # The exact message of a commit's failure. The client gets it in place of a general message.
    failure_message = scratch(id=str, message=str)

    failed_commit(id_, commit.sender, message) <= (
        LogPort.skip_reason(command, message) & Commits.deciding_commit(id_, commit, False)
        & (as_record(command, Command).body == commit)
    )
    cause_notice(node_of(sender), id_, message) <~ failed_commit(id_, sender, message)
    known_cause(id_, message) <= cause_notice(_, id_, message) & Submissions.submitted_call(id_, _)
    known_cause(id_, message) <- (
        known_cause(id_, message) & notin(Submissions.submitted_call(id_, _))
    )
    failure_message(id_, message) <= failed_commit(id_, _, message)
    failure_message(id_, message) <= (
        Endings.own_ending(id_, ending) & (ending.result.outcome == FAILED)
        & known_cause(id_, message)
    )
    LoggedCalls.call_result(id_, Result(FAILED, message, ())) <= failure_message(id_, message)
    LoggedCalls.call_result(id_, ending.result) <= (
        Endings.own_ending(id_, ending) & notin(failure_message(id_, _))
    )
