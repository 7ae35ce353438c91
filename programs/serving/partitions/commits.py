"""Takes a commit through its groups, and runs it.

1. It visits its groups in ascending order. Each one locks its keys, and adds the rows that the
   call reads there.
2. One group runs the call in its log. That decides it. This is the group of the call's anchor, or
   else the last group, which then needs no lock. `endings.py` spreads the outcome.

Without an anchor, group 0 decides a commit that locks the shared tables, so that it can end that
lock by itself. It says so with a mark among the rows. It adds its rows all the same, so the commit
is right even if the last group goes back to rules that ignore the mark.

Each step from one group to the next is a debt: see `debts.py`. So any node of a group can take over
the work of any other.
"""

from typing import Any

from bloomish import (
    Address, Program, _, as_record, collect, const, each, either, min_, notin, scratch, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.logged_calls import LoggedCalls
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.functions import too_large_to_carry
from bloomish.programs.serving.partitions.contacts import Contacts
from bloomish.programs.serving.partitions.debts import Debts
from bloomish.programs.serving.partitions.keys import group_of_key
from bloomish.programs.serving.partitions.locks import Locks
from bloomish.programs.serving.partitions.probes import Probes
from bloomish.programs.serving.partitions.records import (
    COMMIT, DISMISSED, FINISH, RUN, VISIT, Commit, Ending,
)
from bloomish.programs.serving.records import FAILED, REFUSED, RETRY, Command, Result, Write

call, command, commit, first, id_, key, kind, last, locked, me, message = variables(
    "call command commit first id_ key kind last locked me message"
)
clock, number, other, result, row, rows, runs, sender, write, writes = variables(
    "clock number other result row rows runs sender write writes"
)

NONE: Any = ()
TOO_LARGE = "a call may carry 1 MiB from group to group, and this one needs more"
UNLOCKED = "a lock of this call was ended before it could run"
FOR_GROUP_0 = ("serving.decider",)
"""The mark of a commit that group 0 decides. No table has this name."""


class Commits(Program):
    # --- provides

    # Compiled rules put the rows that this call reads in this group into `cargo`.
    gathering_call = scratch(id=str, operation=str, arguments=Any)
    deciding_group = scratch(id=str, group=int)     # the group that will run a cleared commit
    holding_commit = scratch(id=str)    # a `returning_attempt` that still holds its locks here
    unlocked_commit = scratch(id=str)   # a commit that comes back to run, and has lost its locks
    # A commit that locks its keys here, and moves on to another group.
    passing_commit = scratch(id=str, commit=Commit)
    deciding_commit = scratch(id=str, commit=Commit, runs=bool)     # a commit that this round runs
    # A commit that this round decides, with its result.
    commit_outcome = scratch(id=str, commit=Commit, result=Result)
    # The writes of a successful commit in a group.
    group_writes = scratch(id=str, group=int, writes=Any)

    # --- accepts

    # An attempt that has locked its keys here before, and comes back to run or to end.
    returning_attempt = scratch(id=str, sender=Address, clock=float)
    # A table that is split by its first column.
    split_table = const(table=str)
    # The key of a commit's write to a table that is not split by its first column.
    write_key = scratch(id=str, write=Any, key=Any)
    cargo = scratch(id=str, row=Any)  # a row that the commit reads, prefixed with its table's name


class CommitRules(Commits, Contacts, Debts, Locks, LoggedCalls, Probes, Rounds, LogPort):
    # A commit that gets its keys in this group, unless it was called outside its first group and
    # must go there first.
    present_commit = scratch(id=str, commit=Commit, runs=bool)
    marked_commit = scratch(id=str)     # a present commit that has the mark of group 0, or gets it
    returning_commit = scratch(id=str, commit=Commit, runs=bool)    # it comes back here to run
    next_group = scratch(id=str, group=int)  # the next higher group that has a key of the commit
    # A commit in `present_commit` that does not run in this round, and so locks its keys.
    locking_commit = scratch(id=str, commit=Commit)

    Debts.new_debt(first, VISIT, Commit(call, command.sender, command.clock, NONE, NONE)) <= (
        Locks.cleared_commit(id_) & Locks.stray_call(id_, first)
        & Locks.starting_call(id_, command, call)
    )
    present_commit(id_, Commit(call, command.sender, command.clock, NONE, NONE), True) <= (
        Locks.cleared_commit(id_) & notin(Locks.stray_call(id_, _))
        & Locks.starting_call(id_, command, call)
    )
    present_commit(id_, commit, runs) <= (
        Locks.cleared_commit(id_) & Locks.visiting_commit(id_, _, commit, runs)
    )
    marked_commit(id_) <= (
        Contacts.own_group(0) & present_commit(id_, commit, _)
        & Probes.shared_operation(commit.call.operation) & Locks.group_span(id_, _, last)
        & Probes.able_group(last)
    )
    marked_commit(id_) <= (
        present_commit(id_, commit, _) & Probes.shared_operation(commit.call.operation)
        & each(row, commit.rows) & (row == FOR_GROUP_0)
    )
    Commits.deciding_group(id_, 0) <= marked_commit(id_)
    Commits.deciding_group(id_, other) <= (
        Locks.cleared_commit(id_) & Locks.claimed.anchor(id_, key)
        & Locks.placed_key(id_, key, other)
    )
    Commits.deciding_group(id_, last) <= (
        Locks.group_span(id_, _, last) & notin(Locks.claimed.anchor(id_, _))
        & notin(marked_commit(id_))
    )
    next_group(id_, min_(other)) <= (
        Locks.cleared_commit(id_) & Locks.placed_key(id_, _, other) & Contacts.own_group(me)
        & (other > me)
    )
    Commits.deciding_commit(id_, commit, runs) <= (
        present_commit(id_, commit, runs) & notin(next_group(id_, _))
        & Commits.deciding_group(id_, me) & Contacts.own_group(me)
    )
    returning_commit(commit.call.id, commit, runs) <= (
        Rounds.round_command(command, runs) & (command.kind == RUN)
        & (commit == as_record(command.body, Commit))
    )
    Commits.deciding_commit(id_, commit, runs) <= (
        returning_commit(id_, commit, runs) & Commits.holding_commit(id_)
    )
    locking_commit(id_, commit) <= (
        present_commit(id_, commit, _) & notin(Commits.deciding_commit(id_, _, _))
    )

    Commits.returning_attempt(id_, commit.sender, commit.clock) <= returning_commit(id_, commit, _)
    Commits.holding_commit(id_) <= (
        Commits.returning_attempt(id_, sender, clock)
        & Locks.lock_holder(id_, sender, clock, _, _, _)
    )
    # An imported lock may have no holder.
    Commits.holding_commit(id_) <= (
        Commits.returning_attempt(id_, _, _) & notin(Locks.lock_holder(id=id_))
        & Locks.key_lock(_, id_)
    )

    # These commands touch no rows unless their keys are locked, and then no other command of their
    # round can touch them. Their id therefore serves as their key. Reading the body as an
    # `Ending` also works for a `Commit`, because both begin with the call.
    LogPort.command_keys(command, (call.id,)) <= (
        LogPort.entering_command(_, command) & (kind == as_record(command, Command).kind)
        & either(kind == RUN, kind == FINISH)
        & (call == as_record(as_record(command, Command).body, Ending).call)
    )

    # --- 1. lock, and pass on

    cargo_list = scratch(id=str, rows=Any)          # all rows that a locking commit takes along
    overloaded_commit = scratch(id=str)             # a commit whose rows do not fit into a command
    locked_group = scratch(id=str, group=int)       # a group that holds locks for a commit
    locked_list = scratch(id=str, locked=list[int])     # those groups, as a list

    Commits.gathering_call(id_, commit.call.operation, commit.call.arguments) <= (
        locking_commit(id_, commit) & Commits.deciding_group(id_, other)
        & notin(Contacts.own_group(other))
    )
    Commits.gathering_call(id_, commit.call.operation, commit.call.arguments) <= (
        locking_commit(id_, commit) & marked_commit(id_)
    )
    Commits.cargo(id_, FOR_GROUP_0) <= marked_commit(id_)
    Commits.cargo(id_, row) <= locking_commit(id_, commit) & each(row, commit.rows)
    cargo_list(id_, collect(row)) <= locking_commit(id_, _) & Commits.cargo(id_, row)
    cargo_list(id_, ()) <= locking_commit(id_, _) & notin(Commits.cargo(id_, _))
    overloaded_commit(id_) <= cargo_list(id_, rows) & too_large_to_carry(rows)
    locked_group(id_, other) <= locking_commit(id_, commit) & each(other, commit.locked)
    locked_group(id_, me) <= locking_commit(id_, _) & Contacts.own_group(me)
    locked_list(id_, collect(other)) <= locked_group(id_, other)
    Commits.passing_commit(id_, Commit(commit.call, commit.sender, commit.clock, locked, rows)) <= (
        locking_commit(id_, commit) & locked_list(id_, locked) & cargo_list(id_, rows)
        & notin(overloaded_commit(id_))
    )
    Locks.key_lock(key, id_) <+ Commits.passing_commit(id_, _) & Locks.own_key(id_, key)
    Debts.new_debt(other, VISIT, commit) <= (
        Commits.passing_commit(id_, commit) & next_group(id_, other)
    )
    Debts.new_debt(other, RUN, commit) <= (
        Commits.passing_commit(id_, commit) & notin(next_group(id_, _))
        & Commits.deciding_group(id_, other)
    )

    # --- 2. run. The rules of a commit read `cargo`, and only report their writes

    # A write of a successful commit, with the group that gets it.
    placed_write = scratch(id=str, group=int, write=Any)
    placed_list = scratch(id=str, group=int, writes=Any)    # all writes of a commit for one group
    oversized_commit = scratch(id=str)  # a commit whose result or writes do not fit into a command

    Commits.gathering_call(id_, commit.call.operation, commit.call.arguments) <= (
        Commits.deciding_commit(id_, commit, True)
    )
    Commits.cargo(id_, row) <= Commits.deciding_commit(id_, commit, True) & each(row, commit.rows)
    LoggedCalls.logged.call(id_, commit.call.operation + COMMIT, commit.call.arguments) <= (
        Commits.deciding_commit(id_, commit, True)
    )
    placed_write(id_, group_of_key(as_record(write, Write).first, number), write) <= (
        LoggedCalls.logged.write(id_, write) & LoggedCalls.logged.success(id_)
        & Commits.split_table(as_record(write, Write).table) & Contacts.group_count(number)
    )
    placed_write(id_, group_of_key(key, number), write) <= (
        Commits.write_key(id_, write, key) & LoggedCalls.logged.success(id_)
        & Contacts.group_count(number)
    )
    placed_write(id_, 0, write) <= (
        LoggedCalls.logged.write(id_, write) & LoggedCalls.logged.success(id_)
        & notin(Commits.split_table(as_record(write, Write).table))
        & notin(Commits.write_key(id_, write, _))
    )
    placed_list(id_, other, collect(write)) <= placed_write(id_, other, write)
    oversized_commit(id_) <= (
        placed_list(id_, other, writes) & notin(Contacts.own_group(other))
        & too_large_to_carry(writes)
    )
    oversized_commit(id_) <= (
        Commits.deciding_commit(id_, _, True) & LoggedCalls.logged.result(id_, result)
        & (result.rows != ()) & too_large_to_carry(result)
    )
    Commits.group_writes(id_, other, writes) <= (
        placed_list(id_, other, writes) & notin(oversized_commit(id_))
    )

    # --- the outcome. A commit that fails, or that a group turns away, has no writes

    Commits.commit_outcome(id_, commit, result) <= (
        Commits.deciding_commit(id_, commit, True) & LoggedCalls.logged.result(id_, result)
        & notin(oversized_commit(id_))
    )
    Commits.commit_outcome(id_, commit, Result(FAILED, TOO_LARGE, ())) <= (
        Commits.deciding_commit(id_, commit, _) & oversized_commit(id_)
    )
    Commits.commit_outcome(id_, commit, Result(FAILED, TOO_LARGE, ())) <= (
        locking_commit(id_, commit) & overloaded_commit(id_)
    )
    Commits.commit_outcome(id_, commit, Result(FAILED, "a rule has failed", ())) <= (
        Commits.deciding_commit(id_, commit, False)
    )
    Commits.unlocked_commit(id_) <= returning_commit(id_, _, _) & notin(Commits.holding_commit(id_))
    Commits.commit_outcome(id_, commit, Result(RETRY, UNLOCKED, ())) <= (
        returning_commit(id_, commit, _) & Commits.unlocked_commit(id_)
    )
    Commits.commit_outcome(id_, commit, min_(Result(RETRY, message, ()))) <= (
        Locks.rejected_call(id_, message) & Locks.visiting_commit(id_, _, commit, _)
        & notin(Locks.rejected_call(id_, DISMISSED))
    )
    Commits.commit_outcome(id_, commit, Result(REFUSED, DISMISSED, ())) <= (
        Locks.rejected_call(id_, DISMISSED) & Locks.visiting_commit(id_, _, commit, _)
    )
