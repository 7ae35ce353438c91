"""Runs calls at this replica alone: queries, early calls, trials, scans and audits.

Queries and early calls read the *view*: the base with the pending writes of this replica. No local
run changes the base, so it cannot make the log skip a command.

The rules of the service may fail a tick. The runtime then repeats the tick with some runs skipped,
to find the runs that are to blame. If that tick had an input, the runtime would reject the input
instead. So a run never shares a tick with the input that asked for it.
"""

from bloomish import Any, Key, Program, _, index, input, notin, now, scratch, use, variables
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.evaluation import Evaluation
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import Call

arguments, end, id_, message, name, offset, rank, seconds, start, time = variables(
    "arguments end id_ message name offset rank seconds start time"
)


class LocalRuns(Program):
    # --- provides

    local = use(Evaluation)
    failed_run = scratch(id=str, message=str)       # the runtime says why it has skipped this run
    unexplained_run = scratch(id=str)               # a run that was skipped without a reason

    # --- accepts

    # A call that runs locally in this tick.
    local_run = scratch(id=str, operation=str, arguments=Any)
    # A free call that runs here now, and so needs no separate trial.
    early_call = scratch(id=Key(str), call=Call)
    # The runtime skips the runs with the ranks from `start` up to `end`.
    skipped_range = known_as("skip", input(start=int, end=int))
    run_error = known_as("blame", input(rank=int, message=str))  # why the run with this rank fails


class LocalRunRules(Clocks, LocalRuns, Rounds):
    ranked_run = scratch(rank=int, id=str)  # the rank of each run, in a tick that skips some runs
    skipped_run = scratch(id=str)               # a run that is hidden from the service's rules

    LocalRuns.local.call(id_, name, arguments) <= (
        LocalRuns.local_run(id_, name, arguments) & notin(skipped_run(id_))
    )
    LocalRuns.local.clock(now() + offset - seconds) <= (
        LocalRuns.local_run(_, _, _) & Clocks.clock_correction(offset) & Rounds.setback(seconds)
    )
    LocalRuns.local.clock(time - seconds) <= (
        LocalRuns.local_run(_, _, _) & Rounds.log_time(time) & Rounds.setback(seconds)
    )

    ranked_run(index(id_), id_) <= LocalRuns.skipped_range(_, _) & LocalRuns.local_run(id_, _, _)
    skipped_run(id_) <= (
        ranked_run(rank, id_) & LocalRuns.skipped_range(start, end) & (start <= rank) & (rank < end)
    )
    LocalRuns.failed_run(id_, message) <= LocalRuns.run_error(rank, message) & ranked_run(rank, id_)
    LocalRuns.unexplained_run(id_) <= skipped_run(id_) & notin(LocalRuns.failed_run(id_, _))
