"""Escrow in the base: a replica may lower a counter without the log, up to its *rights*.

The rights to a key never add up to more than its value. The rest is *spare*. A key is a tuple that
begins with the name of the counter.

- In the log, a call may spend only the spare part. Afterwards its replica gets a share of the rest.
- If the value suffices and the spare part does not, the call is postponed, and its client retries.
  The log *recalls* the key, and grants no rights to it for a while.

Rights move only through the log, and never time out. They end with their member or their
generation.

Source: O'Neil, "The Escrow Transactional Method" (TODS 1986).
"""

from bloomish import (
    Any, Key, Program, _, as_record, const, count, each, notin, or_zero, scratch, sum_, table,
    variables,
)
from bloomish.programs.log.functions import node_of
from bloomish.programs.log.interface import Member
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.logged_calls import LoggedCalls
from bloomish.programs.serving.core.rounds import Rounds
from bloomish.programs.serving.free.admissions import Admissions
from bloomish.programs.serving.free.generations import Generations
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import RETRY, RETURN, SPEND, Grant, Spending

amount, bundle, call, clock, command, entry, grant, held, id_, key, left, member = variables(
    "amount bundle call clock command entry grant held id_ key left member"
)
name, number, result, sender, share, time, write = variables(
    "name number result sender share time write"
)

QUIET_SECONDS = 10.0
"""A recalled key gets no new grant for this many seconds. Unused rights stay with their holder for
the same time.
"""
HELD_ELSEWHERE = (
    "replicas hold the escrow rights that the call needs, and have not given them back\n"
    "  help: `bloomish status` names them; if one is down, start it or remove it"
)


class Rights(Program):
    # --- provides

    # A member may lower a key by this amount. `grant` is the log position at which the right began,
    # so an old command that returns rights cannot end a newer grant.
    valid_right = scratch(key=Any, member=Member, grant=int, amount=int)
    # A right that this round grants.
    new_right = scratch(key=Any, member=Member, grant=int, amount=int)
    # A key for which a call lacked the rights, and the log's time when that happened.
    recalled_key = known_as("recalled", table(key=Key(Any), time=float, durable=True))

    # --- accepts

    # The operations whose class is `escrow`.
    escrow_operation = known_as("escrowed", const(operation=str))
    lowered_value = scratch(id=str, key=Any, left=int)  # a logged call lowers a key to `left`


class RightRules(Admissions, Generations, LoggedCalls, Rights, Rounds, LogPort):
    # A stored right. `version` holds its generation. The right is no longer valid if that
    # generation has ended, or if its member has left.
    stored_right = known_as("rights", table(
        key=Key(Any), member=Key(Member), version=str, grant=int, amount=int, durable=True
    ))

    BASE = (stored_right, Rights.recalled_key)

    Rights.valid_right(key, member, grant, amount) <= (
        stored_right(key, member, name, grant, amount) & Generations.generation(name)
        & LogPort.member(member)
    )
    stored_right(key, member, name, grant, amount) <- (
        stored_right(key, member, name, grant, amount)
        & notin(Rights.valid_right(key, member, _, _))
    )

    # --- a call in the log

    # The sum of all rights to a key that this call lowers.
    reserved_amount = scratch(id=str, key=Any, amount=int)
    shortage = scratch(id=str, key=Any)     # the call needs more than the spare part of this key
    new_second = scratch(time=float)        # this round begins another second of the log's time

    reserved_amount(id_, key, sum_(amount)) <= (
        Rights.lowered_value(id_, key, _) & or_zero(Rights.valid_right(key, _, _, amount))
    )
    shortage(id_, key) <= (
        Rights.lowered_value(id_, key, left) & reserved_amount(id_, key, held) & (held > 0)
        & (left < held)
    )
    LoggedCalls.logged.postponement(id_, HELD_ELSEWHERE) <= shortage(id_, _)
    Rights.recalled_key(key, time) <+- (
        shortage(id_, key) & LoggedCalls.logged.result(id_, result) & (result.outcome == RETRY)
        & Rounds.round_time(time)
    )
    new_second(clock) <= Rounds.round_time(clock) & Rounds.log_time(time) & (clock // 1 > time // 1)
    Rights.recalled_key(key, time) <- (
        new_second(clock) & Rights.recalled_key(key, time) & (time + QUIET_SECONDS <= clock)
    )

    # --- a grant raises the rights of a member to its share. Further calls do not raise them beyond
    # --- that share

    member_count = scratch(count=int)       # how many members the epoch has
    # A call from this member has succeeded, and has left the amount `spare` of a key unreserved.
    spare_amount = scratch(key=Any, member=Member, spare=int)

    member_count(count()) <= LogPort.member(_)
    spare_amount(key, member, left - held) <= (
        Rights.lowered_value(id_, key, left) & reserved_amount(id_, key, held)
        & LoggedCalls.logged.success(id_) & notin(Rights.recalled_key(key, _))
        & LoggedCalls.delivered_call(sender, _, call, _, _, _) & (call.id == id_)
        & Rights.escrow_operation(call.operation) & LogPort.member(member)
        & (member.replica == node_of(sender))
    )
    Rights.new_right(key, member, grant, share) <= (
        spare_amount(key, member, left) & notin(Rights.valid_right(key, member, _, _))
        & Rounds.round_end(grant) & member_count(number) & (share == left // (2 * number))
        & (share > 0)
    )
    Rights.new_right(key, member, grant, share) <= (
        spare_amount(key, member, left) & Rights.valid_right(key, member, grant, amount)
        & member_count(number) & (share == (left + amount) // (2 * number)) & (share > amount)
    )
    stored_right(key, member, name, grant, amount) <+- (
        Rights.new_right(key, member, grant, amount) & Generations.generation(name)
    )

    # --- a bundle spends rights, and a command of their holder ends them

    spent_amount = scratch(key=Any, amount=int)     # how much of a key this round's bundle spends
    returned_grant = scratch(grant=Grant)  # a grant that a command of this round gives back

    spent_amount(as_record(write, Spending).key, sum_(as_record(write, Spending).amount)) <= (
        Admissions.admitted_write(_, write) & (as_record(write, Spending).table == SPEND)
    )
    stored_right(key, member, name, grant, held - amount) <+- (
        spent_amount(key, amount) & Admissions.admitted_bundle(_, _, bundle)
        & (member == bundle.member) & stored_right(key, member, name, grant, held)
    )
    returned_grant(as_record(entry, Grant)) <= (
        Rounds.round_command(command, True) & (command.kind == RETURN) & each(entry, command.body)
    )
    stored_right(entry.key, entry.member, name, entry.position, amount) <- (
        returned_grant(entry) & stored_right(entry.key, entry.member, name, entry.position, amount)
    )
