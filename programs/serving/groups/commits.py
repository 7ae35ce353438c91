"""The way of a commit through its groups.

1. It visits its groups in ascending order. Each one locks its keys, and adds the rows that the
   call reads there.
2. One group runs the call in its log. That decides it. This is the group of the call's anchor, or
   else the last group, which then needs no lock.
3. That group sends the result to the others, each with its writes. Logging them unlocks the keys.
4. The first group remembers the result, and answers. A second copy of the call has waited there for
   the lock, and so finds the answer.

A commit that a group turns away, or that fails, ends in the same way, without writes. Each step
from group to group is a debt. So no single node has a part that another one could not take over.
"""

from typing import Any

from bloomish import (
    Address, _, as_record, channel, collect, const, each, either, field, min_, notin,
    scratch, table, variables,
)
from bloomish.programs.log.functions import node_of
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.functions import too_large_to_carry
from bloomish.programs.serving.groups.closing import Closings
from bloomish.programs.serving.groups.contacts import Contacts
from bloomish.programs.serving.groups.debts import Debts
from bloomish.programs.serving.groups.keys import group_of_key
from bloomish.programs.serving.groups.locks import Locks
from bloomish.programs.serving.groups.records import COMMIT, FINISH, RUN, VISIT, Commit, Ending
from bloomish.programs.serving.records import FAILED, OK, REFUSED, RETRY, Call, Command, Result
from bloomish.programs.serving.requests import Requests

call, clock, command, commit, ending, first, id_, key, kind, last, locked, me, message = variables(
    "call clock command commit ending first id_ key kind last locked me message"
)
number, other, rank, request, result, row, rows, runs, sender, since, write, writes = variables(
    "number other rank request result row rows runs sender since write writes"
)

NONE: Any = ()
TOO_LARGE = "a call may carry 1 MiB from group to group, and this one needs more"


class Commits(Locks):
    """For the calls in `gathering`, compiled rules put the rows of this group into `cargo`.

    The rules of a commit read `cargo`, and report their writes. Compiled rules apply `bundled`.
    """

    split = const(table=str)
    gathering = scratch(id=str, operation=str, arguments=Any)
    cargo = scratch(id=str, row=Any)

    proceeding = scratch(id=str, commit=Commit, runs=bool)
    runner = scratch(id=str, group=int)
    onward = scratch(id=str, group=int)
    executing = scratch(id=str, commit=Commit, runs=bool)
    locking = scratch(id=str, commit=Commit)

    Debts.owing(first, VISIT, Commit(call, command.sender, command.clock, NONE, NONE)) <= (
        Locks.going(id_) & Locks.astray(id_, first) & Locks.callers(id_, command, call)
    )
    proceeding(id_, Commit(call, command.sender, command.clock, NONE, NONE), True) <= (
        Locks.going(id_) & notin(Locks.astray(id_, _)) & Locks.callers(id_, command, call)
    )
    proceeding(id_, commit, runs) <= Locks.going(id_) & Locks.visitors(id_, _, commit, runs)
    runner(id_, other) <= (
        Locks.going(id_) & Locks.claimed.anchor(id_, key) & Locks.placed(id_, key, other)
    )
    runner(id_, last) <= Locks.stops(id_, _, last) & notin(Locks.claimed.anchor(id_, _))
    onward(id_, min_(other)) <= (
        Locks.going(id_) & Locks.placed(id_, _, other) & Contacts.group(me) & (other > me)
    )
    executing(id_, commit, runs) <= (
        proceeding(id_, commit, runs) & notin(onward(id_, _)) & runner(id_, me) & Contacts.group(me)
    )
    executing(commit.call.id, commit, runs) <= (
        Base.commands(command, runs) & (command.kind == RUN)
        & (commit == as_record(command.body, Commit))
    )
    locking(id_, commit) <= proceeding(id_, commit, _) & notin(executing(id_, _, _))

    # --- 1. lock, and pass on

    holders = scratch(id=str, group=int)
    locked_in = scratch(id=str, locked=list[int])
    laden = scratch(id=str, rows=Any)
    overloaded = scratch(id=str)
    passing = scratch(id=str, commit=Commit)

    gathering(id_, commit.call.operation, commit.call.arguments) <= (
        locking(id_, commit) & runner(id_, other) & notin(Contacts.group(other))
    )
    cargo(id_, row) <= locking(id_, commit) & each(row, commit.rows)
    laden(id_, collect(row)) <= locking(id_, _) & cargo(id_, row)
    laden(id_, ()) <= locking(id_, _) & notin(cargo(id_, _))
    overloaded(id_) <= laden(id_, rows) & too_large_to_carry(rows)
    holders(id_, other) <= locking(id_, commit) & each(other, commit.locked)
    holders(id_, me) <= locking(id_, _) & Contacts.group(me)
    locked_in(id_, collect(other)) <= holders(id_, other)
    passing(id_, Commit(commit.call, commit.sender, commit.clock, locked, rows)) <= (
        locking(id_, commit) & locked_in(id_, locked) & laden(id_, rows) & notin(overloaded(id_))
    )
    Closings.locks(key, id_) <+ passing(id_, _) & Locks.own_keys(id_, key)
    Debts.owing(other, VISIT, commit) <= passing(id_, commit) & onward(id_, other)
    Debts.owing(other, RUN, commit) <= (
        passing(id_, commit) & notin(onward(id_, _)) & runner(id_, other)
    )

    # --- 2. run

    aimed = scratch(id=str, group=int, write=Any)
    shipped = scratch(id=str, group=int, writes=Any)
    oversized = scratch(id=str)
    outcome = scratch(id=str, commit=Commit, result=Result)

    gathering(id_, commit.call.operation, commit.call.arguments) <= executing(id_, commit, True)
    cargo(id_, row) <= executing(id_, commit, True) & each(row, commit.rows)
    Base.logged.call(id_, commit.call.operation + COMMIT, commit.call.arguments) <= (
        executing(id_, commit, True)
    )
    aimed(id_, group_of_key(field(write, 2, Any), number), write) <= (
        Base.logged.write(id_, write) & Base.logged.succeeded(id_) & split(field(write, 0, str))
        & Contacts.group_count(number)
    )
    aimed(id_, 0, write) <= (
        Base.logged.write(id_, write) & Base.logged.succeeded(id_)
        & notin(split(field(write, 0, str)))
    )
    shipped(id_, other, collect(write)) <= aimed(id_, other, write)
    oversized(id_) <= (
        shipped(id_, other, writes) & notin(Contacts.group(other)) & too_large_to_carry(writes)
    )
    oversized(id_) <= (
        executing(id_, _, True) & Base.logged.result(id_, result) & (result.rows != ())
        & too_large_to_carry(result)
    )

    outcome(id_, commit, result) <= (
        executing(id_, commit, True) & Base.logged.result(id_, result) & notin(oversized(id_))
    )
    outcome(id_, commit, Result(FAILED, TOO_LARGE, ())) <= (
        executing(id_, commit, _) & oversized(id_)
    )
    outcome(id_, commit, Result(FAILED, TOO_LARGE, ())) <= locking(id_, commit) & overloaded(id_)
    outcome(id_, commit, Result(FAILED, "a rule has failed", ())) <= executing(id_, commit, False)
    outcome(id_, commit, min_(Result(RETRY, message, ()))) <= (
        Locks.turned(id_, message) & Locks.visitors(id_, _, commit, _)
    )

    # --- 3. unlock. A group that turns a commit away may have a lock for another copy of the call

    concerned = scratch(id=str, group=int)
    answerer = scratch(id=str, group=int)
    share = scratch(id=str, group=int, writes=Any)
    endings = scratch(group=int, ending=Ending)
    finishing = scratch(id=str, ending=Ending)

    concerned(id_, other) <= outcome(id_, commit, _) & each(other, commit.locked)
    concerned(id_, me) <= outcome(id_, _, _) & Contacts.group(me) & notin(Locks.turned(id_, _))
    answerer(id_, min_(other)) <= concerned(id_, other)
    share(id_, other, writes) <= shipped(id_, other, writes) & notin(oversized(id_))
    share(id_, other, ()) <= concerned(id_, other) & oversized(id_)
    share(id_, other, ()) <= concerned(id_, other) & notin(shipped(id_, other, _))
    endings(other, Ending(call, commit.sender, commit.clock, first, result, writes)) <= (
        outcome(id_, commit, result) & answerer(id_, first) & share(id_, other, writes)
        & (call == Call(id_, commit.call.operation, (), commit.call.given, False))
    )
    Debts.owing(other, FINISH, ending) <= endings(other, ending) & notin(Contacts.group(other))
    finishing(ending.call.id, ending) <= endings(me, ending) & Contacts.group(me)
    finishing(ending.call.id, ending) <= (
        Base.commands(command, _) & (command.kind == FINISH)
        & (ending == as_record(command.body, Ending))
    )
    Base.bundled(1, write) <= finishing(_, ending) & each(write, ending.writes)
    Closings.locks(key, id_) <- finishing(id_, _) & Closings.locks(key, id_)

    # The keys of these commands are locked, so no other command of their turn can have them.
    Base.order.touched(command, (call.id,)) <= (
        Base.order.entering(_, command) & (kind == as_record(command, Command).kind)
        & either(kind == RUN, kind == FINISH)
        & (call == field(as_record(command, Command).body, 0, Call))
    )

    # --- 4. remember. The group where the row of a task is due must know that it has run

    Base.recorded(id_, ending.result, ending.call.given, False) <= (
        finishing(id_, ending) & Base.operations(ending.call.operation, kind, _)
        & Contacts.group(me) & either(kind == "task", (kind == "operation") & (ending.first == me))
        & either(ending.result.outcome == OK, ending.result.outcome == REFUSED)
        & notin(Base.answers(id_, _, _, _, _))
    )
    Base.task_results(id_) <+ (
        finishing(id_, ending) & Base.operations(ending.call.operation, "task", _)
        & Base.recorded(id_, _, _, _)
    )

    # --- the requests of a call that is queued or under way go on waiting

    staying = scratch(id=str)
    still_waiting = scratch(id=str)

    staying(id_) <= Locks.blocked(id_)
    staying(id_) <= passing(id_, _)
    still_waiting(id_) <= (
        staying(id_) & Requests.returned(id_) & Locks.callers(id_, _, call)
        & notin(Base.operations(call.operation, "timer", _))
    )
    Requests.submitted(id_, clock) <+ still_waiting(id_) & Requests.submitted(id_, clock)
    Requests.askers(request, id_, since) <+ (
        still_waiting(id_) & Requests.waiting(request, id_, since)
    )
    Requests.internal(request) <= still_waiting(id_) & Requests.waiting(request, id_, _)
    Requests.returned(id_) <= (
        finishing(id_, ending) & Base.order.sender(ending.sender)
        & Requests.submitted(id_, ending.clock)
    )

    # --- the message of a failure may differ between replicas, so it travels outside the logs

    cause = channel(to=Address, id=str, message=str)

    causes = table(id=str, message=str)
    blamed = scratch(id=str, sender=Address, message=str)
    messages = scratch(id=str, message=str)

    blamed(id_, commit.sender, message) <= (
        Base.order.blame(rank, message) & Base.order.candidate(rank, _, command)
        & executing(id_, commit, False) & (as_record(command, Command).body == commit)
    )
    cause(node_of(sender), id_, message) <~ blamed(id_, sender, message)
    causes(id_, message) <= cause(_, id_, message) & Requests.submitted(id_, _)
    causes(id_, message) <- causes(id_, message) & notin(Requests.submitted(id_, _))
    messages(id_, message) <= blamed(id_, _, message)
    messages(id_, message) <= (
        finishing(id_, ending) & (ending.result.outcome == FAILED) & causes(id_, message)
    )
    Base.decided(id_, Result(FAILED, message, ())) <= messages(id_, message)
    Base.decided(id_, ending.result) <= finishing(id_, ending) & notin(messages(id_, _))
