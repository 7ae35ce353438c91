"""Remembers the result of a call by its id, so that a repeated call takes effect once.

An id is *given* if the caller chose it. It is *pinned* if some replica may still have a pending
copy of its call. These two flags make four kinds of ids. A *batch* is all ids of one kind that were
stored in the same round. The batches of each kind are forgotten oldest first.
"""

from bloomish import Key, Max, Program, _, const, here, notin, now, scratch, table, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import TIME, Command, Result

clock, first, given, id_, me, name, number, offset, pinned, position, result = variables(
    "clock first given id_ me name number offset pinned position result"
)
seconds, step, time, until = variables("seconds step time until")

MADE_UP_SECONDS = 120.0
"""An id that the client library generated is remembered for this long. A client retries for a
minute.
"""
FORGOTTEN_AT_ONCE = 16
"""A round forgets at most this many batches of each kind, and adds at most one per kind."""


class Answers(Program):
    # --- provides

    # The result of a call that the log has, with the kind of its id and the number of its batch.
    stored_answer = known_as("answers", table(
        id=Key(str), result=Result, given=bool, pinned=bool, batch=int, durable=True
    ))
    horizon = table(position=Max(int), durable=True)    # ids stored after it are still known
    # An expired batch, which this round forgets unless it is in `held_batch`. The batch was made in
    # the round before `position`.
    expired_batch = scratch(given=bool, pinned=bool, number=int, position=int)
    # At a beat: the first batch of a kind has expired by this replica's clock, and waits for a
    # round that forgets it.
    overdue_batch = scratch(pinned=bool, position=int)

    # --- accepts

    lifetime = const(given=Key(bool), seconds=float)    # how long ids of each kind are remembered
    # An answer that this round stores.
    new_answer = scratch(id=str, result=Result, given=bool, pinned=bool)
    task_result = table(id=str, durable=True)           # the stored answers that belong to tasks
    # An expired batch that must not be forgotten yet.
    held_batch = scratch(pinned=bool, position=int)
    # An overdue batch that no round could forget yet. The leader starts no round for it.
    futile_batch = scratch(pinned=bool, position=int)
    sweep_wish = scratch(yes=bool)  # asks for a round, so that expired rows can be forgotten


class AnswerRules(Answers, Catalog, Clocks, Rounds, LogPort):
    # The log's time at which a batch was made, and the position after that round.
    batch = known_as("batches", table(
        given=Key(bool), pinned=Key(bool), number=Key(int), time=float, position=int, durable=True
    ))
    # For each kind of id: the number of its oldest batch, and the number that its next batch gets.
    batch_span = known_as("spans", table(
        given=Key(bool), pinned=Key(bool), first=Max(int), next=Max(int), durable=True
    ))
    new_batch = scratch(given=bool, pinned=bool, number=int)        # a batch that this round makes

    BASE = (Answers.stored_answer, Answers.horizon, Answers.task_result, batch, batch_span)

    Answers.lifetime <= [(False, MADE_UP_SECONDS)]
    Answers.horizon <= [(0,)]
    batch_span <= [(one, two, 0, 0) for one in (False, True) for two in (False, True)]

    new_batch(given, pinned, number) <= (
        Answers.new_answer(_, _, given, pinned) & batch_span(given, pinned, _, number)
    )
    Answers.stored_answer(id_, result, given, pinned, number) <+ (
        Answers.new_answer(id_, result, given, pinned) & new_batch(given, pinned, number)
    )
    batch(given, pinned, number, time, position) <+ (
        new_batch(given, pinned, number) & Rounds.round_time(time) & Rounds.round_end(position)
    )
    batch_span(given, pinned, 0, number + 1) <+ new_batch(given, pinned, number)

    # --- forget

    batch_offset = const(step=int)      # the offsets from the first batch that one round examines
    # A kind of id whose oldest batch has expired.
    expired_kind = scratch(given=bool, pinned=bool, first=int)
    # A batch that this round forgets.
    forgotten_batch = scratch(given=bool, pinned=bool, number=int, position=int)

    batch_offset <= list(range(FORGOTTEN_AT_ONCE))
    expired_kind(given, pinned, first) <= (
        Rounds.round_time(clock) & batch_span(given, pinned, first, _)
        & batch(given, pinned, first, time, _) & Answers.lifetime(given, seconds)
        & (time + seconds <= clock)
    )
    Answers.expired_batch(given, pinned, number, position) <= (
        expired_kind(given, pinned, first) & batch_offset(step) & (number == first + step)
        & Rounds.round_time(clock) & batch(given, pinned, first + step, time, position)
        & Answers.lifetime(given, seconds) & (time + seconds <= clock)
    )
    forgotten_batch(given, pinned, number, position) <= (
        Answers.expired_batch(given, pinned, number, position)
        & notin(Answers.held_batch(pinned, position))
    )
    Answers.stored_answer(id_, result, given, pinned, number) <- (
        forgotten_batch(given, pinned, number, _)
        & Answers.stored_answer(id_, result, given, pinned, number)
    )
    Answers.task_result(id_) <- (
        forgotten_batch(True, pinned, number, _)
        & Answers.stored_answer(id_, _, True, pinned, number) & Answers.task_result(id_)
    )
    batch(given, pinned, number, time, position) <- (
        forgotten_batch(given, pinned, number, _) & batch(given, pinned, number, time, position)
    )
    batch_span(given, pinned, number + 1, 0) <+ forgotten_batch(given, pinned, number, _)
    Answers.horizon(position) <+ forgotten_batch(_, _, _, position)

    # --- only a round can forget ids. So the leader of an idle service sends a *sweep*: a command
    # --- that does nothing but start a round

    sweep = scratch(position=int, clock=float)      # the leader sends a sweep in this tick
    # The position of the last sweep; the leader sends only one per position.
    last_sweep = table(one=Key(int), position=int)

    Answers.overdue_batch(pinned, position) <= (
        LogPort.beat(_) & batch_span(given, pinned, number, _)
        & batch(given, pinned, number, time, position) & Answers.lifetime(given, seconds)
        & Clocks.clock_correction(offset) & (time + seconds <= now() + offset)
    )
    Answers.sweep_wish(True) <= (
        Answers.overdue_batch(pinned, position) & notin(Answers.futile_batch(pinned, position))
    )
    # This round has forgotten as many batches as it may, so more may have expired. Ask for the next
    # round without waiting for a beat.
    Answers.sweep_wish(True) <+ (
        expired_kind(given, pinned, first)
        & forgotten_batch(given, pinned, first + FORGOTTEN_AT_ONCE - 1, _)
    )
    sweep(number, now() + offset) <= (
        Answers.sweep_wish(_) & LogPort.leader(here) & LogPort.serving_epoch(_)
        & Clocks.trusted_clock(offset, until) & (now() <= until) & LogPort.position(number)
        & notin(last_sweep(_, number))
    )
    LogPort.new_command(Command(TIME, name, me, clock, ())) <= (
        sweep(_, clock) & Catalog.version(name) & LogPort.sender(me)
    )
    last_sweep(0, number) <+- sweep(number, _)
