"""Sends the oldest pending calls to the log as one command, a *bundle*.

The log keeps no order among the commands of a sender, so a sender has only one bundle under way.
That bundle stays on the disk, and is sent again after a restart, until the base has its sequence
number.
"""

from bloomish import (
    Address, Any, Key, Program, _, collect, min_, notin, now, scratch, table, variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.free.generations import Generations
from bloomish.programs.serving.free.pending import PendingCalls
from bloomish.programs.serving.functions import fitting
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import BUNDLE, Bundle, Command

body, call, calls, command, covered, floor, last, me, member, name, number = variables(
    "body call calls command covered floor last me member name number"
)
offset, position, saw, sequence, size_, sizes, time, until = variables(
    "offset position saw sequence size_ sizes time until"
)


class Bundles(Program):
    # --- accepts

    bundle_wish = scratch(yes=bool)     # this replica shall send a bundle, even one without calls


class BundleRules(Bundles, Clocks, Generations, PendingCalls, Progress, LogPort):
    # The last bundle that a sender has made.
    stored_bundle = known_as("bundle", table(
        sender=Key(Address), sequence=int, command=Command, durable=True
    ))
    # A stored bundle that the base lacks.
    unlogged_bundle = scratch(sender=Address, command=Command)

    unlogged_bundle(me, command) <= (
        stored_bundle(me, sequence, command) & LogPort.sender(me) & Progress.own_progress(last, _)
        & (sequence > last) & notin(PendingCalls.expulsion(_))
    )
    LogPort.standing_command(command) <= unlogged_bundle(_, command)
    stored_bundle(me, sequence, command) <- (
        stored_bundle(me, sequence, command) & notin(unlogged_bundle(me, _))
    )

    # --- the next bundle

    bundle_time = scratch(time=float)           # this tick makes a bundle, with this clock
    # The size of each pending call in bytes; also the row (0, 0).
    call_size = scratch(number=int, size=int)
    size_list = scratch(sizes=Any)              # all rows of `call_size`, sorted
    bundle_end = scratch(covered=int)           # the calls up to this number fit into the bundle
    covered_list = scratch(calls=Any)           # the pending calls that fit, if there are any
    bundle_content = scratch(calls=Any)         # the calls that the bundle carries
    # The current log position, and the position seen by each pending call that does not fit into
    # this bundle.
    seen_position = scratch(position=int)
    bundle_floor = scratch(position=int)        # the least seen position: see `pins.py`

    Bundles.bundle_wish(True) <= Progress.own_backlog(_)
    bundle_time(now() + offset) <= (
        Bundles.bundle_wish(_) & notin(stored_bundle(_, _, _)) & LogPort.serving_epoch(_)
        & Clocks.trusted_clock(offset, until) & (now() <= until)
    )
    call_size(0, 0) <= bundle_time(_)
    call_size(number, size_) <= bundle_time(_) & PendingCalls.pending_call(number, _, _, size_, _)
    size_list(collect((number, size_))) <= call_size(number, size_)
    bundle_end(fitting(sizes, last)) <= size_list(sizes) & Progress.last_free_call(last)

    covered_list(collect(call)) <= (
        bundle_end(covered) & PendingCalls.pending_call(number, _, _, _, call) & (number <= covered)
    )
    bundle_content(calls) <= covered_list(calls)
    bundle_content(()) <= bundle_end(_) & notin(covered_list(_))

    seen_position(position) <= bundle_end(_) & LogPort.position(position)
    seen_position(saw) <= (
        bundle_end(covered) & PendingCalls.pending_call(number, _, saw, _, _) & (number > covered)
    )
    bundle_floor(min_(position)) <= seen_position(position)

    stored_bundle(me, sequence + 1, Command(BUNDLE, name, me, time, body)) <+ (
        bundle_time(time) & bundle_end(covered) & bundle_content(calls) & bundle_floor(floor)
        & LogPort.sender(me) & Progress.own_progress(sequence, _) & Generations.generation(name)
        & LogPort.own_member(member)
        & (body == Bundle(sequence + 1, member, covered, floor, calls))
    )
