"""Escrow at one replica: it spends its rights on early calls, and gives them back.

- A call is answered early if its replica has enough rights left after its pending calls.
- A holder *yields* its rights if they are recalled, or idle. It notes that on its disk, and spends
  no more. When the log has its pending calls, it sends a command that deletes the rights.
- After a start, a replica spends nothing until a majority has confirmed its disk. An older copy
  would have rights that are spent or given back.
"""

from bloomish import (
    Any, Key, Program, _, as_record, collect, either, index, notin, now, scratch, sum_, table,
    variables,
)
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.catalog import Catalog
from bloomish.programs.serving.core.clocks import Clocks
from bloomish.programs.serving.core.local_runs import LocalRuns
from bloomish.programs.serving.free.pending import PendingCalls
from bloomish.programs.serving.free.rights import QUIET_SECONDS, Rights
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import RETURN, SPEND, Command, Grant, Spending

amount, clock, grant, grants, held, id_, key, me, member, name, number, other = variables(
    "amount clock grant grants held id_ key me member name number other"
)
rank, time, write = variables("rank time write")

REPEAT_SECONDS = 5.0
"""After this many seconds, a holder repeats the command that gives its rights back."""
AT_ONCE = 1000
"""The most keys whose rights one command gives back."""


class Escrow(Program):
    # --- accepts

    # An early call lowers a key by this amount.
    wanted_amount = scratch(id=str, key=Any, amount=int)


class EscrowRules(Catalog, Clocks, Escrow, LocalRuns, PendingCalls, Rights, LogPort):
    own_right = scratch(key=Any, grant=int, amount=int)     # a valid right of this replica
    owed_amount = scratch(key=Any, amount=int)  # how much of a key the pending calls spend
    # A grant that this replica has stopped spending, in order to give it back.
    yielded_grant = known_as("yielded", table(key=Any, grant=int, durable=True))

    own_right(key, grant, amount) <= (
        LogPort.own_member(member) & Rights.valid_right(key, member, grant, amount)
    )
    owed_amount(as_record(write, Spending).key, sum_(as_record(write, Spending).amount)) <= (
        PendingCalls.pending_write(_, write) & (as_record(write, Spending).table == SPEND)
    )

    # --- an early call. If the calls of a tick need more than the rights allow, the calls with the
    # --- smallest ids are served first

    # An amount that an early call wants, unless the call is refused or fails.
    demand = scratch(id=str, key=Any, amount=int)
    usable_amount = scratch(key=Any, amount=int)  # the rights that this tick's calls may spend
    # A demand that, taken alone, does not exceed `usable_amount`.
    modest_demand = scratch(id=str, key=Any, amount=int)
    total_demand = scratch(key=Any, amount=int)             # the sum of the modest demands
    # The sum of the modest demands up to this id, if they do not all fit.
    running_total = scratch(id=str, key=Any, amount=int)
    covered_demand = scratch(id=str, key=Any)               # this call gets what it demands

    demand(id_, key, amount) <= (
        Escrow.wanted_amount(id_, key, amount) & notin(LocalRuns.local.refusal(id_, _, _))
        & notin(LocalRuns.local.failure(id_, _))
    )
    usable_amount(key, held - amount) <= (
        demand(_, key, _) & own_right(key, grant, held) & notin(yielded_grant(key, grant))
        & owed_amount(key, amount)
    )
    usable_amount(key, held) <= (
        demand(_, key, _) & own_right(key, grant, held) & notin(yielded_grant(key, grant))
        & notin(owed_amount(key, _))
    )
    modest_demand(id_, key, amount) <= (
        demand(id_, key, amount) & usable_amount(key, held) & (amount <= held)
        & notin(LogPort.abstention(_))
    )
    total_demand(key, sum_(amount)) <= modest_demand(_, key, amount)
    running_total(id_, key, sum_(amount)) <= (
        total_demand(key, number) & usable_amount(key, held) & (number > held)
        & modest_demand(id_, key, _) & modest_demand(other, key, amount) & (other <= id_)
    )
    covered_demand(id_, key) <= (
        modest_demand(id_, key, _) & total_demand(key, number) & usable_amount(key, held)
        & (number <= held)
    )
    covered_demand(id_, key) <= (
        running_total(id_, key, number) & usable_amount(key, held) & (number <= held)
    )
    LocalRuns.local.postponement(id_, "") <= demand(id_, key, _) & notin(covered_demand(id_, key))
    LocalRuns.local.write(id_, Spending(SPEND, key, amount)) <= demand(id_, key, amount)

    # --- yield rights that are idle or recalled. A replica that is cut off keeps its idle rights,
    # --- because it could not give them back anyway

    recent_use = table(key=Key(Any), time=float)    # a call has asked for the key at this time
    review_time = scratch(time=float)  # once a second, while this replica hears from a majority

    recent_use(key, now()) <+- modest_demand(_, key, _)
    recent_use(key, now()) <+- Rights.new_right(key, member, _, _) & LogPort.own_member(member)
    review_time(now()) <= LogPort.beat(number) & (number % 10 == 0) & Clocks.majority_contact(_)
    recent_use(key, time) <- (
        review_time(clock) & recent_use(key, time)
        & either(clock >= time + QUIET_SECONDS, clock < time)
    )
    yielded_grant(key, grant) <+ (
        review_time(_) & own_right(key, grant, _) & notin(recent_use(key, _))
    )
    yielded_grant(key, grant) <+ own_right(key, grant, _) & Rights.recalled_key(key, _)
    yielded_grant(key, grant) <- yielded_grant(key, grant) & notin(own_right(key, grant, _))

    # --- give back

    # A yielded grant from which no pending call spends.
    returnable_grant = scratch(rank=int, key=Any, grant=int)
    return_list = scratch(grants=Any)                           # this tick sends these `Grant`s
    # When the command that returns this grant was sent.
    sent_return = table(key=Key(Any), grant=Key(int), time=float)

    returnable_grant(index((key, grant)), key, grant) <= (
        yielded_grant(key, grant) & own_right(key, grant, _) & notin(owed_amount(key, _))
        & notin(sent_return(key, grant, _)) & LogPort.serving_epoch(_) & Clocks.majority_contact(_)
    )
    return_list(collect(Grant(key, member, grant))) <= (
        returnable_grant(rank, key, grant) & (rank < AT_ONCE) & LogPort.own_member(member)
    )
    LogPort.new_command(Command(RETURN, name, me, 0.0, grants)) <= (
        return_list(grants) & Catalog.version(name) & LogPort.sender(me)
    )
    sent_return(key, grant, now()) <+ returnable_grant(rank, key, grant) & (rank < AT_ONCE)
    sent_return(key, grant, time) <- (
        review_time(clock) & sent_return(key, grant, time)
        & either(clock >= time + REPEAT_SECONDS, clock < time)
    )
