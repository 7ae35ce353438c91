"""The base: the state of a service that is a function of its log.

Beside the tables of the service, it has the agreed time, the remembered answers, and what each
sender has got into the log. No rule here may read anything else, or replicas would differ.

A *position* is the number of the next turn of the log. An id is *pinned* if a replica may still
have a pending copy of its call. A pinned id is remembered until all members have seen it.

The *log's time* is the greatest clock in the log, and never goes back. The protocol uses only that.
The rules of the service see the *agreed time*: the log's time, less what operators have set back.
"""

from bloomish import (
    Address, Any, Key, Max, Program, _, as_record, const, each, either, field, input,
    notin, protocol, scratch, table, use, variables,
)
from bloomish.programs.log.interface import Configuration, Member
from bloomish.programs.log.ordering import ReplicatedPeer
from bloomish.programs.serving.evaluation import Evaluation
from bloomish.programs.serving.functions import too_large_to_answer
from bloomish.programs.serving.records import (
    BUNDLE, CALL, DECLINED, FAILED, OK, REFUSED, RETRY, SET_BACK, Bundle, Call, Command, Ordered,
    Pending, Result,
)

body, bundle, call, command, entry, given, id_, kind, member, name, number = variables(
    "body bundle call command entry given id_ kind member name number"
)
clock, first, last, least, lifetime, message, pinned, position, rank, result = variables(
    "clock first last least lifetime message pinned position rank result"
)
configuration, replica, rows, runs, same, seconds, sender, slot, step, time, write = variables(
    "configuration replica rows runs same seconds sender slot step time write"
)

MADE_UP_SECONDS = 120.0
"""How long a key that the client has made up is remembered. A client retries for a minute."""
FORGOTTEN_AT_ONCE = 16
"""A turn adds one batch of ids of each kind, and forgets at most this many."""
TOO_LARGE = "the answer has more than 16 MiB\n  help: let a call return fewer rows, as `first` does"
TABLES = (
    "agreed", "answers", "batches", "spans", "horizon", "senders", "floors", "task_results",
    "setbacks",
)
"""The tables that snapshots carry, beside those of the service."""


class Base(Program):
    """Runs the calls of the log, admits its bundles, and forgets old ids."""

    order = use(ReplicatedPeer, replica="replica")
    order.blame = input(rank=int, message=str)      # why the log skips a command
    logged = use(Evaluation)

    version = const(version=str)                    # of the rules and their classes
    operations = const(name=Key(str), kind=str, free=bool)
    lifetimes = const(given=Key(bool), seconds=float)
    steps = const(step=int)

    agreed = table(time=Max(float), durable=True)       # the log's time
    setbacks = table(seconds=Max(float), durable=True)  # their sum, if there was any
    answers = table(id=Key(str), result=Result, given=bool, pinned=bool, batch=int, durable=True)
    batches = table(
        given=Key(bool), pinned=Key(bool), number=Key(int), time=float, position=int, durable=True
    )
    spans = table(given=Key(bool), pinned=Key(bool), first=Max(int), next=Max(int), durable=True)
    task_results = table(id=str, durable=True)          # the id in `answers` is that of a task
    horizon = table(position=Max(int), durable=True)    # of the last forgotten id
    senders = table(sender=Key(Address), sequence=Max(int), admitted=Max(int), durable=True)
    floors = table(replica=Key(Address), position=Max(int), durable=True)

    current = scratch(configuration=Configuration)
    members = scratch(member=Member)
    protocol(by=("the log", "proofs that the place of a free call cannot matter"), ordered=members)

    lifetimes <= [(False, MADE_UP_SECONDS)]
    steps <= list(range(FORGOTTEN_AT_ONCE))
    agreed <= [(0.0,)]
    horizon <= [(0,)]
    spans <= [(one, two, 0, 0) for one in (False, True) for two in (False, True)]

    current(as_record(configuration, Configuration)) <= order.log.roll(configuration)
    members(as_record(member, Member)) <= (
        current(configuration) & each(member, configuration.members)
    )

    # --- a turn: skipped commands move the time, too

    commands = scratch(command=Command, runs=bool)
    after = scratch(position=int)                   # the position after this turn
    turn_clock = scratch(time=Max(float))
    turn_time = scratch(time=float)                 # the log's time in this turn
    set_back = scratch(seconds=float)

    commands(as_record(command, Command), True) <= order.deliver(_, command)
    commands(as_record(command, Command), False) <= (
        order.due(slot, command) & notin(order.deliver(slot, command))
    )
    after(slot + 1) <= order.due(slot, _)
    turn_clock(command.clock) <= commands(command, _)
    turn_clock(time) <= after(_) & agreed(time)
    turn_time(time) <= turn_clock(time)
    agreed(time) <+ turn_time(time)
    setbacks(field(command.body, 0, float)) <+ commands(command, _) & (command.kind == SET_BACK)
    set_back(seconds) <= setbacks(seconds)
    set_back(0.0) <= notin(setbacks(_))
    logged.clock(time - seconds) <= turn_time(time) & set_back(seconds)

    # --- calls. Compiled rules find the keys of those that are `entering` the log

    entering = scratch(command=Any, id=str, operation=str, arguments=Any)
    delivered = scratch(sender=Address, clock=float, call=Call, looked=int, current=bool, runs=bool)
    running = scratch(call=Call)
    stale = scratch(id=str)
    explained = scratch(id=str, message=str)
    decided = scratch(id=str, result=Result)
    recorded = scratch(id=str, result=Result, given=bool, pinned=bool)

    entering(command, call.id, call.operation, call.arguments) <= (
        order.entering(_, command) & (as_record(command, Command).kind == CALL)
        & version(as_record(command, Command).version)
        & (call == as_record(as_record(command, Command).body, Ordered).call)
    )

    delivered(command.sender, command.clock, body.call, body.looked, same, runs) <= (
        commands(command, runs) & (command.kind == CALL) & version(name)
        & (same == (command.version == name)) & (body == as_record(command.body, Ordered))
    )
    stale(call.id) <= delivered(_, _, call, _, False, _)
    stale(call.id) <= delivered(_, _, call, position, _, _) & horizon(least) & (position < least)
    running(call) <= (
        delivered(_, _, call, _, _, True) & notin(stale(call.id))
        & notin(answers(call.id, _, _, _, _))
    )
    logged.call(call.id, call.operation, call.arguments) <= running(call)
    logged.failure(id_, TOO_LARGE) <= logged.answered(id_, rows) & too_large_to_answer(rows)

    recorded(call.id, result, call.given, False) <= (
        running(call) & logged.result(call.id, result)
        & either(result.outcome == OK, result.outcome == REFUSED)
        & operations(call.operation, kind, False) & either(kind == "operation", kind == "task")
    )
    recorded(call.id, result, call.given, either(call.given == True, call.retry == True)) <= (
        running(call) & logged.result(call.id, result) & (result.outcome == OK)
        & operations(call.operation, _, True)
    )

    # --- what the sender of a call tells its client; nothing in the base depends on this

    decided(id_, result) <= recorded(id_, result, _, _)
    decided(id_, result) <= (
        logged.result(id_, result) & notin(recorded(id_, _, _, _)) & (result.outcome != REFUSED)
    )
    decided(id_, Result(DECLINED, result.reason, result.rows)) <= (
        logged.result(id_, result) & notin(recorded(id_, _, _, _)) & (result.outcome == REFUSED)
    )
    decided(id_, Result(RETRY, "the call has waited for too long", ())) <= stale(id_)
    explained(as_record(as_record(command, Command).body, Ordered).call.id, message) <= (
        order.blame(rank, message) & order.candidate(rank, _, command)
        & (as_record(command, Command).kind == CALL)
    )
    decided(id_, Result(FAILED, message, ())) <= explained(id_, message)
    decided(call.id, Result(FAILED, "a rule has failed", ())) <= (
        delivered(_, _, call, _, _, False) & notin(explained(call.id, _))
    )

    # --- a bundle has a turn of its own, and runs no rule of the service

    repeated = scratch(sender=Address)
    admitting = scratch(sender=Address, version=str, bundle=Bundle)
    admitted = scratch(call=Pending)
    bundled = scratch(number=int, write=Any)        # compiled rules apply these in order

    repeated(sender) <= (
        commands(command, _) & (command.kind == BUNDLE) & (sender == command.sender)
        & senders(sender, last, _) & (as_record(command.body, Bundle).sequence <= last)
    )
    admitting(command.sender, command.version, bundle) <= (
        commands(command, True) & (command.kind == BUNDLE) & notin(repeated(_))
        & (bundle == as_record(command.body, Bundle)) & members(bundle.member)
    )
    senders(sender, bundle.sequence, bundle.covered) <+ admitting(sender, _, bundle)
    floors(bundle.member.replica, bundle.floor) <+ admitting(_, _, bundle)
    admitted(call) <= (
        admitting(_, name, bundle) & version(name) & each(entry, bundle.calls)
        & (call == as_record(entry, Pending)) & notin(answers(call.id, _, _, _, _))
    )
    bundled(call.number, write) <= admitted(call) & each(write, call.writes)
    recorded(call.id, Result(OK, "", call.rows), call.given, call.given) <= admitted(call)

    # --- the ids of a turn form a batch. The oldest batches are forgotten when they have expired

    growing = scratch(given=bool, pinned=bool, number=int)
    expired = scratch(given=bool, pinned=bool, number=int, position=int)
    begun = scratch(given=bool, pinned=bool, first=int)
    seen = scratch(replica=Address, position=int)
    unseen = scratch(position=int)
    forgotten = scratch(given=bool, pinned=bool, number=int, position=int)

    growing(given, pinned, number) <= (
        recorded(_, _, given, pinned) & spans(given, pinned, _, number)
    )
    answers(id_, result, given, pinned, number) <+ (
        recorded(id_, result, given, pinned) & growing(given, pinned, number)
    )
    task_results(call.id) <+ (
        running(call) & operations(call.operation, "task", _) & recorded(call.id, _, _, _)
    )
    batches(given, pinned, number, time, position) <+ (
        growing(given, pinned, number) & turn_time(time) & after(position)
    )
    spans(given, pinned, 0, number + 1) <+ growing(given, pinned, number)

    begun(given, pinned, first) <= (
        turn_time(clock) & spans(given, pinned, first, _) & batches(given, pinned, first, time, _)
        & lifetimes(given, lifetime) & (time + lifetime <= clock)
    )
    expired(given, pinned, number, position) <= (
        begun(given, pinned, first) & steps(step) & (number == first + step) & turn_time(clock)
        & batches(given, pinned, first + step, time, position) & lifetimes(given, lifetime)
        & (time + lifetime <= clock)
    )
    seen(replica, position) <= (
        expired(_, True, _, position) & floors(replica, least) & (least >= position)
    )
    unseen(position) <= (
        expired(_, True, _, position) & members(member) & notin(seen(member.replica, position))
    )
    forgotten(given, False, number, position) <= expired(given, False, number, position)
    forgotten(given, True, number, position) <= (
        expired(given, True, number, position) & notin(unseen(position))
    )
    answers(id_, result, given, pinned, number) <- (
        forgotten(given, pinned, number, _) & answers(id_, result, given, pinned, number)
    )
    task_results(id_) <- (
        forgotten(True, pinned, number, _) & answers(id_, _, True, pinned, number)
        & task_results(id_)
    )
    batches(given, pinned, number, time, position) <- (
        forgotten(given, pinned, number, _) & batches(given, pinned, number, time, position)
    )
    spans(given, pinned, number + 1, 0) <+ forgotten(given, pinned, number, _)
    horizon(position) <+ forgotten(_, _, _, position)
