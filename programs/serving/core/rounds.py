"""The round that the log applies in this tick: its commands, and its time.

A *position* is the number of a round. The *log's time* is the greatest clock reading in the log,
and never goes back. The protocol uses only the log's time. The rules of the service see the *agreed
time*: the log's time minus the seconds by which operators have set it back.
"""

from bloomish import Max, Program, _, as_record, notin, protocol, scratch, table, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import SET_BACK, Command, Setback

command, entry, position, seconds, time = variables("command entry position seconds time")


class Rounds(Program):
    # --- provides

    # A command of this round. If a rule has failed on the command, `runs` is false, but its clock
    # still advances the log's time.
    round_command = scratch(command=Command, runs=bool)
    # The position after this tick's round; empty in a tick without a round.
    round_end = scratch(position=int)
    round_epoch = scratch(epoch=int)        # the epoch of this round, or else of the next one
    round_time = scratch(time=float)        # the log's time, including this round's commands
    # The log's time before this round.
    log_time = known_as("agreed", table(time=Max(float), durable=True))
    setback = scratch(seconds=float)        # how far the agreed time is behind the log's time


class RoundRules(Rounds, LogPort):
    # The base may depend only on what the log decides. Otherwise each round would have to wait for
    # a sync.
    protocol(
        by=("the log", "proofs that the place of a free call cannot matter"),
        ordered=(LogPort.member, Rounds.round_epoch),
    )

    latest_clock = scratch(time=Max(float))     # the greatest clock up to the end of this round
    # The total seconds by which operators have set the time back. Empty if they never have.
    setback_sum = known_as("setbacks", table(seconds=Max(float), durable=True))

    BASE = (Rounds.log_time, setback_sum)

    Rounds.round_command(as_record(command, Command), True) <= LogPort.delivered_command(_, command)
    Rounds.round_command(as_record(command, Command), False) <= (
        LogPort.due_command(position, command) & notin(LogPort.delivered_command(position, command))
    )
    Rounds.round_end(position + 1) <= LogPort.due_command(position, _)
    Rounds.round_epoch(entry.epoch) <= LogPort.configuration(entry)

    Rounds.log_time <= [(0.0,)]
    latest_clock(command.clock) <= Rounds.round_command(command, _)
    latest_clock(time) <= Rounds.round_end(_) & Rounds.log_time(time)
    Rounds.round_time(time) <= latest_clock(time)
    Rounds.log_time(time) <+ Rounds.round_time(time)

    setback_sum(as_record(command.body, Setback).seconds) <+ (
        Rounds.round_command(command, _) & (command.kind == SET_BACK)
    )
    Rounds.setback(seconds) <= setback_sum(seconds)
    Rounds.setback(0.0) <= notin(setback_sum(_))
