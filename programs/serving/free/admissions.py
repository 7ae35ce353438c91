"""Applies a bundle to the base, at every replica. From then on, its calls are final.

A bundle has a round of its own. It runs no rule of the service, so it cannot fail. A call whose id
is remembered is left out, because another replica has answered a copy of it that reached the log
first. If the bundle is of another generation (see `generations.py`), all its calls are left out,
and do not count as admitted.
"""

from bloomish import Address, Any, Program, _, as_record, each, greatest, notin, scratch, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.answers import Answers
from bloomish.programs.serving.core.progress import Progress
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.free.generations import Generations
from bloomish.programs.serving.records import BUNDLE, OK, SKIP, Bundle, Pending, Result, Skip

after, bundle, call, command, entry, last, name, number, sender, write = variables(
    "after bundle call command entry last name number sender write"
)


class Admissions(Program):
    # --- provides

    # The bundle of this round, if it is new and comes from a member.
    admitted_bundle = scratch(sender=Address, version=str, bundle=Bundle)
    admitted_call = scratch(call=Pending)       # a free call whose writes this round applies
    # A `Write` of an admitted call. Compiled rules apply these in the order of their numbers.
    admitted_write = scratch(number=int, write=Any)


class AdmissionRules(Admissions, Answers, Generations, Progress, Rounds, LogPort):
    repeated_bundle = scratch(sender=Address)   # the base has the bundle of this round already

    repeated_bundle(sender) <= (
        Rounds.round_command(command, _) & (command.kind == BUNDLE) & (sender == command.sender)
        & Progress.sender_progress(sender, last, _)
        & (as_record(command.body, Bundle).sequence <= last)
    )
    Admissions.admitted_bundle(command.sender, command.version, bundle) <= (
        Rounds.round_command(command, True) & (command.kind == BUNDLE) & notin(repeated_bundle(_))
        & (bundle == as_record(command.body, Bundle)) & LogPort.member(bundle.member)
    )
    Progress.sender_progress(sender, bundle.sequence, 0) <+ (
        Admissions.admitted_bundle(sender, _, bundle)
    )
    Progress.sender_progress(sender, 0, bundle.covered) <+ (
        Admissions.admitted_bundle(sender, name, bundle) & Generations.generation(name)
    )
    Admissions.admitted_call(call) <= (
        Admissions.admitted_bundle(_, name, bundle) & Generations.generation(name)
        & each(entry, bundle.calls) & (call == as_record(entry, Pending))
        & notin(Answers.stored_answer(id=call.id))
    )
    Admissions.admitted_write(call.number, write) <= (
        Admissions.admitted_call(call) & each(write, call.writes)
    )
    Answers.new_answer(call.id, Result(OK, "", call.rows), call.given, call.given) <= (
        Admissions.admitted_call(call)
    )

    # --- after a start, a sender skips some call numbers, and its next call reports them. Record
    # --- the skipped numbers, except those of calls that the base already has. The base has such
    # --- calls if the sender runs on an older copy of its disk

    # A range of numbers that a call of this round reports as skipped.
    told_range = scratch(sender=Address, after=int, last=int)

    told_range(sender, as_record(write, Skip).after, as_record(write, Skip).last) <= (
        Admissions.admitted_write(_, write) & (as_record(write, Skip).table == SKIP)
        & Admissions.admitted_bundle(sender, _, _)
    )
    Progress.skipped_span(sender, greatest(after, number), last) <+ (
        told_range(sender, after, last) & Progress.sender_progress(sender, _, number)
        & (number < last)
    )
    Progress.skipped_span(sender, after, last) <+ (
        told_range(sender, after, last) & notin(Progress.sender_progress(sender, _, _))
    )
