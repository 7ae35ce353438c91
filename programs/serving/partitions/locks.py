"""Decides whether a call may have its keys in this group: now, later, or not at all.

If one of a call's keys is locked, or has a waiting call, the call joins the queues of all its keys
in this group at once. The queues are in the base, and the log goes on. When a call is the first in
all its queues, and its keys are unlocked, the replica delivers its command again. That takes a
round of its own, and no message. A commit visits its groups in ascending order, so there is no
deadlock.

No call waits for a lock that `releases.py` has declared old. It leaves the queues, and is turned
away. Otherwise it would block its other keys, here and in the groups that it has passed.
"""

from bloomish import (
    Address, Any, Key, Program, _, as_record, const, count, max_, min_, notin, scratch, table, use,
    variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.logged_calls import LoggedCalls
from bloomish.programs.serving.core.queries import Queries
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.core.sessions import Sessions
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.partitions.contacts import Contacts
from bloomish.programs.serving.partitions.keys import Keys, group_of_key
from bloomish.programs.serving.partitions.records import DISMISSED, VISIT, Commit, Summary
from bloomish.programs.serving.records import (
    BARRIER, CALL, MAY_BE_TORN, RETRY, Call, Command, Ordered, Result,
)

call, clock, command, commit, first, id_, key, least, name, number, other, position = variables(
    "call clock command commit first id_ key least name number other position"
)
looked, reason, request, result, runs, sender = variables(
    "looked reason request result runs sender"
)

LONGEST_QUEUE = 1000
"""If this many calls wait for a key, its group turns away new calls for that key."""
STUCK = "a key of this call is locked by a commit that waits for another group"


class Locks(Program):
    # --- provides

    # A call that begins in this group, and claims keys.
    starting_call = scratch(id=str, command=Command, call=Call)
    # A commit that another group has sent here, and that claims keys.
    visiting_commit = scratch(id=str, command=Command, commit=Commit, runs=bool)
    # A starting call, or a visiting commit that was made for this group's version.
    claiming_call = scratch(id=str, command=Command, call=Call)
    # A call that has waited in the queues, and now claims its keys again.
    resumed_call = scratch(position=int, id=str)
    # A key of a call in `spread_operation`, with the key's group.
    placed_key = scratch(id=str, key=Any, group=int)
    own_key = scratch(id=str, key=Any)                  # a key of a claiming call in this group
    commit_call = scratch(id=str)  # a claiming call that also has keys in other groups
    group_span = scratch(id=str, first=int, last=int)   # the first and last group of a commit
    stray_call = scratch(id=str, first=int)     # a timer that was called outside its first group
    blocked_call = scratch(id=str)              # a call that must wait in the queues of its keys
    cleared_commit = scratch(id=str)  # a commit that gets its keys here, and goes on in this round

    # --- accepts

    claimed = use(Keys)         # the keys of the claiming calls
    read = use(Keys)            # the keys of the queries that have passed their barrier
    spread_operation = const(operation=str)     # an operation whose keys may be in several groups
    # A locked key, and the commit that holds the lock.
    key_lock = known_as("locks", table(key=Key(Any), id=str, durable=True))
    # The attempt that holds the locks of an id since this time, and whether this group may end
    # them by itself.
    lock_holder = table(
        id=Key(str), sender=Address, clock=float, summary=Summary, time=float, may_end=bool,
        durable=True,
    )
    old_lock = table(id=str, durable=True)      # a holder that has waited for too long
    # An attempt whose writes the group `role` lacks, although it may have succeeded. If it is
    # `torn`, it has.
    doubtful_commit = table(
        id=Key(str), sender=Key(Address), clock=Key(float), role=Address, summary=Summary,
        time=float, torn=bool, durable=True,
    )
    # Some key is locked, or some call waits. Then even a call with a single key must claim it.
    contention = scratch(yes=bool)
    # A call that this group turns away, so that its client retries. Of two reasons, the one that
    # sorts first counts.
    rejected_call = scratch(id=str, reason=str)


class LockRules(Answers, Catalog, Contacts, Locks, LoggedCalls, Queries, Rounds, Sessions, LogPort):
    # A call has waited for this key since this position.
    queue_entry = known_as("queue", table(key=Any, position=int, id=str, durable=True))
    # The command of a waiting call, and how many queues it has joined.
    parked_command = known_as("parked", table(
        position=Key(int), id=Key(str), keys=int, command=Command, durable=True
    ))

    BASE = (Locks.key_lock, queue_entry, parked_command)

    # --- the calls of this round, and their keys. Without `contention`, a call with a single key
    # --- runs without claiming it

    # A delivered call that must claim its keys before it runs.
    noticed_call = scratch(sender=Address, clock=float, call=Call, looked=int)

    Locks.contention(True) <= Locks.key_lock(_, _)
    Locks.contention(True) <= parked_command(_, _, _, _)
    noticed_call(sender, clock, call, looked) <= (
        Locks.contention(_) & LoggedCalls.delivered_call(sender, clock, call, looked, True, True)
        & (call.operation != BARRIER)
    )
    noticed_call(sender, clock, call, looked) <= (
        LoggedCalls.delivered_call(sender, clock, call, looked, True, True)
        & Locks.spread_operation(call.operation)
    )
    Locks.starting_call(call.id, command, call) <= (
        noticed_call(sender, clock, call, looked) & Catalog.version(name) & Answers.horizon(least)
        & (looked >= least) & notin(Answers.stored_answer(id=call.id))
        & (command == Command(CALL, name, sender, clock, Ordered(call, looked)))
    )
    Locks.visiting_commit(commit.call.id, command, commit, runs) <= (
        Rounds.round_command(command, runs) & (command.kind == VISIT)
        & (commit == as_record(command.body, Commit))
    )
    Locks.claiming_call <= Locks.starting_call
    Locks.claiming_call(id_, command, commit.call) <= (
        Locks.visiting_commit(id_, command, commit, _) & Catalog.version(command.version)
    )
    LoggedCalls.entering_call(command, call.id, call.operation, call.arguments) <= (
        LogPort.entering_command(_, command) & (as_record(command, Command).kind == VISIT)
        & Catalog.version(as_record(command, Command).version)
        & (call == as_record(as_record(command, Command).body, Commit).call)
    )

    Locks.claimed.call(id_, id_, call.operation, call.arguments) <= (
        Locks.claiming_call(id_, _, call)
    )
    Locks.placed_key(id_, key, group_of_key(key, number)) <= (
        Locks.claimed.call(id_, _, name, _) & Locks.spread_operation(name)
        & Locks.claimed.key(id_, key) & Contacts.group_count(number)
    )
    Locks.own_key(id_, key) <= Locks.claimed.key(id_, key) & notin(Locks.placed_key(id_, key, _))
    Locks.own_key(id_, key) <= Locks.placed_key(id_, key, other) & Contacts.own_group(other)
    Locks.commit_call(id_) <= Locks.placed_key(id_, _, other) & notin(Contacts.own_group(other))
    Locks.commit_call(id_) <= Locks.visiting_commit(id=id_)
    Locks.group_span(id_, min_(other), max_(other)) <= (
        Locks.commit_call(id_) & Locks.placed_key(id_, _, other)
    )
    Locks.stray_call(id_, first) <= (
        Locks.group_span(id_, first, _) & notin(Contacts.own_group(first))
        & Locks.starting_call(id=id_)
    )

    # --- resume a waiting call whose keys are all free. The log applies it before any new command

    queue_front = scratch(key=Any, position=int)    # the position of the first calls in a queue
    # For each waiting call: how many of its keys are unlocked and have it first in their queue.
    free_count = scratch(position=int, id=str, keys=int)
    # The command of a call that is first for all its keys, and finds them unlocked.
    next_command = scratch(position=int, id=str, command=Command)
    stuck_key = scratch(key=Any)                    # a key whose lock is old
    stuck_front = scratch(position=int)             # the first calls that wait for such a key

    queue_front(key, min_(position)) <= queue_entry(key, position, _)
    free_count(position, id_, count()) <= (
        queue_front(key, position) & queue_entry(key, position, id_) & notin(Locks.key_lock(key, _))
    )
    next_command(position, id_, command) <= (
        free_count(position, id_, number) & parked_command(position, id_, number, command)
    )
    stuck_key(key) <= Locks.old_lock(id_) & Locks.key_lock(key, id_)
    stuck_front(min_(position)) <= stuck_key(key) & queue_front(key, position)
    next_command(position, id_, command) <= (
        stuck_front(position) & stuck_key(key) & queue_entry(key, position, id_)
        & parked_command(position, id_, _, command)
    )
    LogPort.inserted_command(command) <= next_command(_, _, command)
    Locks.resumed_call(position, id_) <= Rounds.round_end(_) & next_command(position, id_, _)
    queue_entry(key, position, id_) <- (
        Locks.resumed_call(position, id_) & queue_entry(key, position, id_)
    )
    parked_command(position, id_, number, command) <- (
        Locks.resumed_call(position, id_) & parked_command(position, id_, number, command)
    )

    # --- the decision

    queue_length = scratch(key=Any, calls=int)      # how many calls wait for a key
    key_count = scratch(id=str, keys=int)           # how many queues a blocked call joins

    queue_length(key, count()) <= queue_entry(key, _, _)
    Locks.rejected_call(id_, "the groups of its keys run different versions") <= (
        Locks.visiting_commit(id=id_) & notin(Locks.claiming_call(id=id_))
    )
    Locks.rejected_call(id_, f"{LONGEST_QUEUE:,} calls wait for one of its keys") <= (
        Locks.own_key(id_, key) & queue_length(key, number) & (number >= LONGEST_QUEUE)
        & Locks.starting_call(id=id_) & notin(Locks.resumed_call(_, id_))
    )
    Locks.rejected_call(id_, STUCK) <= (
        stuck_key(key) & Locks.own_key(id_, key) & notin(Locks.stray_call(id_, _))
    )
    Locks.rejected_call(id_, MAY_BE_TORN) <= Locks.commit_call(id_) & Locks.doubtful_commit(id=id_)
    # The first group may not know of a dismissal here, if it has been restored.
    Locks.rejected_call(id_, DISMISSED) <= (
        Locks.visiting_commit(id=id_) & Answers.stored_answer(id=id_, result=result)
        & (result.reason == DISMISSED)
    )
    LoggedCalls.call_result(id_, Result(RETRY, reason, ())) <= Locks.rejected_call(id_, reason)

    Locks.blocked_call(id_) <= (
        Locks.own_key(id_, key) & Locks.key_lock(key, _) & notin(Locks.stray_call(id_, _))
        & notin(Locks.rejected_call(id_, _))
    )
    Locks.blocked_call(id_) <= (
        Locks.own_key(id_, key) & queue_front(key, _) & notin(Locks.stray_call(id_, _))
        & notin(Locks.rejected_call(id_, _)) & notin(Locks.resumed_call(_, id_))
    )
    key_count(id_, count()) <= Locks.blocked_call(id_) & Locks.own_key(id_, _)
    queue_entry(key, position, id_) <+ (
        Locks.blocked_call(id_) & Locks.own_key(id_, key) & Rounds.round_end(position)
    )
    parked_command(position, id_, number, command) <+ (
        key_count(id_, number) & Locks.claiming_call(id_, command, _) & Rounds.round_end(position)
    )

    Locks.cleared_commit(id_) <= (
        Locks.commit_call(id_) & notin(Locks.rejected_call(id_, _)) & notin(Locks.blocked_call(id_))
    )
    LoggedCalls.excluded_call(id_) <= Locks.rejected_call(id_, _)
    LoggedCalls.excluded_call(id_) <= Locks.blocked_call(id_)
    LoggedCalls.excluded_call(id_) <= Locks.commit_call(id_)

    # --- after its barrier, a query of one key waits for the lock on that key. The commit that
    # --- holds the lock may already have been answered, so the query must see its writes

    obstacle = table(request=str, key=Any, id=str)      # the query waits until this lock ends

    Locks.read.call(request, request, call.operation, call.arguments) <= (
        Queries.passed_query(request, call)
    )
    obstacle(request, key, id_) <+ Locks.read.key(request, key) & Locks.key_lock(key, id_)
    obstacle(request, key, id_) <- obstacle(request, key, id_) & notin(Locks.key_lock(key, id_))
    Sessions.blocked_request(request) <= obstacle(request, key, id_) & Locks.key_lock(key, id_)
