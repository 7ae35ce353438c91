"""Ends the locks of a commit that waits for an absent group.

1. A lock that has lasted for five seconds becomes *old*. Its group then turns away each call that
   needs one of its keys, and so no other key waits for it: see `locks.py`.
2. The deciding group *releases* an old lock by itself, and tells the other groups. That is safe
   with any clock, because the commit runs only if it still holds that lock. The first group may do
   the same with a query, because only that group answers.
3. Any other lock ends only by an operator's order. The commit is then *doubtful* in this group.
   If it has failed, its ending removes the doubt. If it has succeeded, it is *torn*: this group
   leaves out its writes, because their rows may have changed. An operator dismisses it.
4. The group remembers a dismissal as the answer of the call, unless it has an answer. So a
   repetition does not undo the operator's repair. A timer or a task that is still due runs again.

A release is an `Ending` without writes, in a command of its own kind. Stored rules may ignore that
kind. They would take a second `FINISH` for the ending of a later attempt.
"""

from bloomish import (
    Address, Key, Program, _, as_record, collect, each, either, here, input, notin, scratch, table,
    variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.functions import arguments_for_the_journal
from bloomish.programs.serving.partitions.commits import NONE, Commits
from bloomish.programs.serving.partitions.contacts import Contacts
from bloomish.programs.serving.partitions.debts import Debts
from bloomish.programs.serving.partitions.endings import Endings
from bloomish.programs.serving.partitions.locks import Locks
from bloomish.programs.serving.partitions.records import (
    DISMISS, DISMISSED, OLD, READING, RELEASE, CommitAttempt, Ending, Summary,
)
from bloomish.programs.serving.records import OK, REFUSED, RETRY, UNKNOWN, Call, Command, Result

attempt, call, clock, command, commit, ending, id_, may_end, me, name, number, other = variables(
    "attempt call clock command commit ending id_ may_end me name number other"
)
outcome, role, roles, sender, since, summary, time, torn = variables(
    "outcome role roles sender since summary time torn"
)

OLD_BEATS, LOOK_BEATS = 50, 5
"""A lock is old after `OLD_BEATS`. A replica looks at the locks every `LOOK_BEATS`."""
RELEASED = "a lock of this call was ended, because another group has not answered"


class Releases(Program):
    # --- provides

    cleared_summary = scratch(id=str, summary=Summary)  # describes a row of `cleared_commit`

    # --- accepts

    # An operator ends the lock of an attempt. The outcome is `RETRY` if it cannot succeed any more,
    # and else `UNKNOWN`.
    release_request = input(id=str, sender=Address, clock=float, outcome=str)
    dismissal_request = input(id=str, sender=Address, clock=float)  # an operator ends a doubt


class ReleaseRules(
    Answers, Catalog, Clocks, Commits, Contacts, Debts, Endings, Locks, Releases, Rounds, LogPort
):
    BASE = (Locks.lock_holder, Locks.old_lock, Locks.doubtful_commit)

    # --- who holds a lock

    cleared_role = scratch(id=str, role=Address)    # a group with a key of a cleared commit
    role_list = scratch(id=str, roles=list[Address])    # those groups, as a list
    reading_operation = scratch(name=str)       # a query that may have several keys
    safe_commit = scratch(id=str)       # a passing commit whose lock this group may end by itself

    cleared_role(id_, role) <= (
        Locks.cleared_commit(id_) & Locks.placed_key(id_, _, other)
        & Contacts.group_role(other, role)
    )
    role_list(id_, collect(role)) <= cleared_role(id_, role)
    Releases.cleared_summary(
        id_, Summary(call.operation, arguments_for_the_journal(call.arguments), roles)
    ) <= role_list(id_, roles) & Locks.claiming_call(id_, _, call)
    reading_operation(name) <= Catalog.operation(name, READING, _)
    safe_commit(id_) <= (
        Commits.passing_commit(id_, _) & Commits.deciding_group(id_, me) & Contacts.own_group(me)
    )
    safe_commit(id_) <= (
        reading_operation(name) & Locks.starting_call(id_, _, call) & (call.operation == name)
        & Commits.passing_commit(id_, _)
    )
    Locks.lock_holder(id_, commit.sender, commit.clock, summary, time, True) <+ (
        safe_commit(id_) & Commits.passing_commit(id_, commit)
        & Releases.cleared_summary(id_, summary) & Rounds.round_time(time)
    )
    Locks.lock_holder(id_, commit.sender, commit.clock, summary, time, False) <+ (
        Commits.passing_commit(id_, commit) & notin(safe_commit(id_))
        & Releases.cleared_summary(id_, summary) & Rounds.round_time(time)
    )
    Locks.lock_holder(id_, sender, clock, summary, time, may_end) <- (
        Endings.own_ending(id_, _) & Locks.lock_holder(id_, sender, clock, summary, time, may_end)
    )

    # --- old locks. Beats measure their age, so a wrong clock does not matter

    # An attempt that has held its lock at each look since this beat.
    seen_lock = table(id=Key(str), sender=Key(Address), clock=Key(float), beat=int)
    looking_beat = scratch(number=int)      # this replica looks at the locks in this tick

    looking_beat(number) <= LogPort.beat(number) & (number % LOOK_BEATS == 0)
    seen_lock(id_, sender, clock, number) <+ (
        looking_beat(number) & Locks.lock_holder(id_, sender, clock, _, _, _)
        & notin(seen_lock(id_, sender, clock, _))
    )
    seen_lock(id_, sender, clock, since) <- (
        looking_beat(_) & seen_lock(id_, sender, clock, since)
        & notin(Locks.lock_holder(id_, sender, clock, _, _, _))
    )
    LogPort.new_command(Command(OLD, name, me, 0.0, CommitAttempt(id_, sender, clock))) <= (
        looking_beat(number) & LogPort.leader(here) & Clocks.majority_contact(_)
        & seen_lock(id_, sender, clock, since) & (number - since >= OLD_BEATS)
        & notin(Locks.old_lock(id_)) & Catalog.version(name) & LogPort.sender(me)
    )
    Locks.old_lock(attempt.id) <+ (
        Rounds.round_command(command, _) & (command.kind == OLD)
        & (attempt == as_record(command.body, CommitAttempt))
        & Locks.lock_holder(attempt.id, attempt.sender, attempt.clock, _, _, _)
    )
    Locks.old_lock(id_) <- Endings.own_ending(id_, _) & Locks.old_lock(id_)

    # --- release. The lock is old first, so that the calls in its queues do not take it in turn

    # A release that this replica submits to the log.
    wanted_ending = scratch(id=str, sender=Address, clock=float, outcome=str)
    releasing_ending = scratch(id=str, ending=Ending)   # a release that ends locks in this round

    wanted_ending <= Releases.release_request
    wanted_ending(id_, sender, clock, RETRY) <= (
        LogPort.beat(_) & Locks.old_lock(id_) & Locks.lock_holder(id_, sender, clock, _, _, True)
        & LogPort.leader(here) & Clocks.majority_contact(_)
    )
    LogPort.new_command(Command(RELEASE, name, me, 0.0, ending)) <= (
        wanted_ending(id_, sender, clock, outcome) & either(outcome == RETRY, outcome == UNKNOWN)
        & Catalog.version(name) & LogPort.sender(me) & (call == Call(id_, "", (), False, False))
        & (ending == Ending(call, sender, clock, -1, Result(outcome, RELEASED, ()), ()))
    )
    releasing_ending(id_, ending) <= (
        Rounds.round_command(command, _) & (command.kind == RELEASE)
        & (id_ == as_record(command.body, Ending).call.id) & Endings.own_ending(id_, ending)
    )
    Debts.new_debt(other, RELEASE, ending) <= (
        releasing_ending(id_, ending) & (ending.result.outcome == RETRY)
        & Locks.lock_holder(id_, _, _, summary, _, True)
        & each(role, summary.groups) & Contacts.group_role(other, role)
        & notin(Contacts.own_group(other))
    )

    # --- doubts. A query has no writes, and so cannot tear

    torn_ending = scratch(id=str, ending=Ending)    # a success whose lock is gone

    Locks.doubtful_commit(id_, sender, clock, role, summary, time, False) <+ (
        releasing_ending(id_, ending) & (ending.result.outcome == UNKNOWN)
        & Locks.lock_holder(id_, sender, clock, summary, time, _)
        & notin(Catalog.operation(summary.operation, READING, _))
        & Contacts.own_group(me) & Contacts.group_role(me, role)
    )
    torn_ending(id_, ending) <= (
        Endings.late_ending(id_, ending) & (ending.result.outcome == OK)
        & notin(Catalog.operation(ending.call.operation, READING, _))
    )
    Locks.doubtful_commit(id_, ending.sender, ending.clock, role, summary, time, True) <+- (
        torn_ending(id_, ending)
        & Locks.doubtful_commit(id_, ending.sender, ending.clock, role, summary, time, _)
    )
    Locks.doubtful_commit(id_, ending.sender, ending.clock, role, summary, time, True) <+ (
        torn_ending(id_, ending)
        & notin(Locks.doubtful_commit(id_, ending.sender, ending.clock, _, _, _, _))
        & Contacts.own_group(me) & Contacts.group_role(me, role) & Rounds.round_time(time)
        & (summary == Summary(ending.call.operation, None, NONE))
    )
    Locks.doubtful_commit(id_, ending.sender, ending.clock, role, summary, time, False) <- (
        Endings.late_ending(id_, ending) & (ending.result.outcome != OK)
        & (ending.result.outcome != UNKNOWN)
        & Locks.doubtful_commit(id_, ending.sender, ending.clock, role, summary, time, False)
    )
    LogPort.new_command(Command(DISMISS, name, me, 0.0, CommitAttempt(id_, sender, clock))) <= (
        Releases.dismissal_request(id_, sender, clock) & Catalog.version(name) & LogPort.sender(me)
    )
    Locks.doubtful_commit(attempt.id, attempt.sender, attempt.clock, role, summary, time, torn) <- (
        Rounds.round_command(command, _) & (command.kind == DISMISS)
        & (attempt == as_record(command.body, CommitAttempt)) & Locks.doubtful_commit(
            attempt.id, attempt.sender, attempt.clock, role, summary, time, torn
        )
    )
    Answers.new_answer(attempt.id, Result(REFUSED, DISMISSED, ()), True, False) <= (
        Rounds.round_command(command, _) & (command.kind == DISMISS)
        & (attempt == as_record(command.body, CommitAttempt))
        & Locks.doubtful_commit(attempt.id, attempt.sender, attempt.clock, _, summary, _, _)
        & Catalog.operation(summary.operation, "operation", _)
        & notin(Answers.stored_answer(id=attempt.id))
    )
