"""Escrow: a replica lowers a counter without asking anybody, as far as its *rights* go.

The rights to a key never add up to more than its value. The rest is *spare*. A key is a tuple that
begins with the name of the counter.

- A call is answered early if the rights of its replica cover it, less what pending calls spend.
- In the log, a call may spend only the spare part. Afterwards its replica gets a share of the rest.
- If the value suffices and the spare part does not, the call is postponed, and its client retries.
  The log *recalls* the key, and grants no rights to it for a while.
- A holder *yields* its rights if they are recalled, or idle. It notes that on its disk, and spends
  no more. When the log has its pending calls, it sends a command that deletes the rights.
- After a start, a replica spends nothing until a majority has confirmed its disk. An older copy
  would have rights that are spent or given back.

Rights move only through the log, and never time out. They end with their member or their version.

Source: O'Neil, "The Escrow Transactional Method" (TODS 1986).
"""

from bloomish import (
    Any, Key, _, as_record, collect, const, count, each, either, field, here, index, notin, now,
    or_zero, scratch, sum_, table, variables,
)
from bloomish.programs.log.interface import Member
from bloomish.programs.log.functions import node_of
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.clocks import Clocks
from bloomish.programs.serving.pending import Bundles
from bloomish.programs.serving.records import RETRY, RETURN, SPEND, Command
from bloomish.programs.serving.requests import Requests

amount, bundle, call, clock, command, disk, entry, grant, held, id_, key, left = variables(
    "amount bundle call clock command disk entry grant held id_ key left"
)
me, member, name, number, other, rank, result, sender, share, time, write = variables(
    "me member name number other rank result sender share time write"
)

QUIET_SECONDS = 10.0
"""For how long a recalled key gets no grant, and unused rights stay with their holder."""
REPEAT_SECONDS = 5.0
"""After how long a holder sends its command again."""
AT_ONCE = 1000
"""How many keys one command gives back."""
HELD_ELSEWHERE = (
    "replicas hold the escrow rights that the call needs, and have not given them back\n"
    "  help: `bloomish status` names them; if one is down, start it or remove it"
)
TABLES = ("rights", "recalled")
"""This module's part of the base."""


class Rights(Base):
    """The rights in the base. Compiled rules derive `spending` from the calls of the log."""

    escrowed = const(operation=str)                 # the operations of the class escrow
    spending = scratch(id=str, key=Any, left=int)   # a call lowers the value of a key to `left`

    # A grant is named by the position that began it, so an old command cannot end a new one.
    rights = table(
        key=Key(Any), member=Key(Member), version=str, grant=int, amount=int, durable=True
    )
    recalled = table(key=Key(Any), time=float, durable=True)
    holding = scratch(key=Any, member=Member, grant=int, amount=int)

    holding(key, member, grant, amount) <= (
        rights(key, member, name, grant, amount) & Base.version(name) & Base.members(member)
    )
    rights(key, member, name, grant, amount) <- (
        rights(key, member, name, grant, amount) & notin(holding(key, member, _, _))
    )

    # --- a call in the log

    reserved = scratch(id=str, key=Any, amount=int)
    short = scratch(id=str, key=Any)
    new_second = scratch(time=float)

    reserved(id_, key, sum_(amount)) <= spending(id_, key, _) & or_zero(holding(key, _, _, amount))
    short(id_, key) <= (
        spending(id_, key, left) & reserved(id_, key, held) & (held > 0) & (left < held)
    )
    Base.logged.postponed(id_, HELD_ELSEWHERE) <= short(id_, _)
    recalled(key, time) <+- (
        short(id_, key) & Base.logged.result(id_, result) & (result.outcome == RETRY)
        & Base.turn_time(time)
    )
    new_second(clock) <= Base.turn_time(clock) & Base.agreed(time) & (clock // 1 > time // 1)
    recalled(key, time) <- (
        new_second(clock) & recalled(key, time) & (time + QUIET_SECONDS <= clock)
    )

    # --- a grant raises the rights of a member to its share. More calls do not add to that

    member_count = scratch(count=int)
    earned = scratch(key=Any, member=Member, spare=int)
    granted = scratch(key=Any, member=Member, grant=int, amount=int)

    member_count(count()) <= Base.members(_)
    earned(key, member, left - held) <= (
        spending(id_, key, left) & reserved(id_, key, held) & Base.logged.succeeded(id_)
        & notin(recalled(key, _)) & Base.delivered(sender, _, call, _, _, _) & (call.id == id_)
        & escrowed(call.operation) & Base.members(member) & (member.replica == node_of(sender))
    )
    granted(key, member, grant, share) <= (
        earned(key, member, left) & notin(holding(key, member, _, _)) & Base.after(grant)
        & member_count(number) & (share == left // (2 * number)) & (share > 0)
    )
    granted(key, member, grant, share) <= (
        earned(key, member, left) & holding(key, member, grant, amount)
        & member_count(number) & (share == (left + amount) // (2 * number)) & (share > amount)
    )
    rights(key, member, name, grant, amount) <+- (
        granted(key, member, grant, amount) & Base.version(name)
    )

    # --- a bundle spends rights, and a command of their holder ends them

    paid = scratch(key=Any, amount=int)

    paid(field(write, 1, Any), sum_(field(write, 2, int))) <= (
        Base.bundled(_, write) & (field(write, 0, str) == SPEND)
    )
    rights(key, member, name, grant, held - amount) <+- (
        paid(key, amount) & Base.admitting(_, _, bundle) & (member == bundle.member)
        & rights(key, member, name, grant, held)
    )
    rights(key, member, name, grant, amount) <- (
        Base.commands(command, True) & (command.kind == RETURN) & each(entry, command.body)
        & (key == field(entry, 0, Any)) & (member == as_record(field(entry, 1, Any), Member))
        & (grant == field(entry, 2, int)) & rights(key, member, name, grant, amount)
    )


class Escrow(Rights, Requests):
    """The rights of this replica. Compiled rules derive `lowering` from the calls on the view."""

    lowering = scratch(id=str, key=Any, amount=int)

    yielded = table(key=Any, grant=int, durable=True)
    used = table(key=Key(Any), time=float)
    this_member = scratch(member=Member)
    mine = scratch(key=Any, grant=int, amount=int)
    owed = scratch(key=Any, amount=int)             # by pending calls

    this_member(Member(here, disk)) <= Base.order.log.disk(disk)
    mine(key, grant, amount) <= this_member(member) & Rights.holding(key, member, grant, amount)
    owed(field(write, 1, Any), sum_(field(write, 2, int))) <= (
        Bundles.unlogged(_, write) & (field(write, 0, str) == SPEND)
    )

    # --- an early call. If the calls of a tick need more than there is, the least ids go first

    demand = scratch(id=str, key=Any, amount=int)
    usable = scratch(key=Any, amount=int)
    modest = scratch(id=str, key=Any, amount=int)
    together = scratch(key=Any, amount=int)
    running_total = scratch(id=str, key=Any, amount=int)
    covered = scratch(id=str, key=Any)

    demand(id_, key, amount) <= (
        lowering(id_, key, amount) & notin(Requests.local.refusal(id_, _, _))
        & notin(Requests.local.failure(id_, _))
    )
    usable(key, held - amount) <= (
        demand(_, key, _) & mine(key, grant, held) & notin(yielded(key, grant)) & owed(key, amount)
    )
    usable(key, held) <= (
        demand(_, key, _) & mine(key, grant, held) & notin(yielded(key, grant))
        & notin(owed(key, _))
    )
    modest(id_, key, amount) <= (
        demand(id_, key, amount) & usable(key, held) & (amount <= held)
        & notin(Base.order.log.abstains(_))
    )
    together(key, sum_(amount)) <= modest(_, key, amount)
    running_total(id_, key, sum_(amount)) <= (
        together(key, number) & usable(key, held) & (number > held)
        & modest(id_, key, _) & modest(other, key, amount) & (other <= id_)
    )
    covered(id_, key) <= (
        modest(id_, key, _) & together(key, number) & usable(key, held) & (number <= held)
    )
    covered(id_, key) <= running_total(id_, key, number) & usable(key, held) & (number <= held)
    Requests.local.postponed(id_, "") <= demand(id_, key, _) & notin(covered(id_, key))
    Requests.local.write(id_, (SPEND, key, amount)) <= demand(id_, key, amount)

    # --- giving back. A replica that is cut off keeps its rights, because nobody could take them

    looking_back = scratch(time=float)
    returning = table(key=Key(Any), grant=Key(int), time=float)
    returnable = scratch(rank=int, key=Any, grant=int)
    returned_now = scratch(rights=Any)

    used(key, now()) <+- modest(_, key, _)
    used(key, now()) <+- Rights.granted(key, member, _, _) & this_member(member)
    looking_back(now()) <= (
        Base.order.log.detector.beat(number) & (number % 10 == 0) & Clocks.hears_majority(_)
    )
    used(key, time) <- (
        looking_back(clock) & used(key, time) & either(clock >= time + QUIET_SECONDS, clock < time)
    )
    yielded(key, grant) <+ looking_back(_) & mine(key, grant, _) & notin(used(key, _))
    yielded(key, grant) <+ mine(key, grant, _) & Rights.recalled(key, _)
    yielded(key, grant) <- yielded(key, grant) & notin(mine(key, grant, _))

    returnable(index((key, grant)), key, grant) <= (
        yielded(key, grant) & mine(key, grant, _) & notin(owed(key, _))
        & notin(returning(key, grant, _)) & Bundles.serves(_) & Clocks.hears_majority(_)
    )
    returned_now(collect((key, member, grant))) <= (
        returnable(rank, key, grant) & (rank < AT_ONCE) & this_member(member)
    )
    Base.order.submit(Command(RETURN, name, me, 0.0, entry)) <= (
        returned_now(entry) & Base.version(name) & Base.order.sender(me)
    )
    returning(key, grant, now()) <+ returnable(rank, key, grant) & (rank < AT_ONCE)
    returning(key, grant, time) <- (
        looking_back(clock) & returning(key, grant, time)
        & either(clock >= time + REPEAT_SECONDS, clock < time)
    )
