"""Gets a command from the log of one group into the log of another one, exactly once.

Such a command is a *debt*. It is part of the base, so it outlives any minority of its group. All
replicas give it the same number. For the other log, the whole group is then one sender, whose
repeated commands it drops. The group forgets the debt when its own log says that it is paid.

Debts need no order: a commit makes its next one only when the last one is logged.
"""

from bloomish import (
    Address, Any, Key, Max, _, as_record, channel, collect, each, field, here, index, min_, notin,
    scratch, table, variables,
)
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.groups.contacts import Contacts
from bloomish.programs.serving.groups.records import PAID
from bloomish.programs.serving.records import Command

body, command, entry, first, kind, leader, low, mark, me, name, node, number, other = variables(
    "body command entry first kind leader low mark me name node number other"
)
pairs, rank, session, time = variables("pairs rank session time")

LEADER_BEATS, FOLLOWER_BEATS = 3, 15
"""After how many beats a replica repeats a debt. A follower helps a leader whose links are cut."""
WINDOW = 1000
"""How many debts to one group are repeated at once."""


class Debts(Contacts):
    """In a turn, derive `owing`. The command then comes out of the log of that group."""

    owing = scratch(group=int, kind=str, body=Any)

    # --- in the base. All debts below `low` were paid when this one was incurred

    debts = table(group=Key(int), number=Key(int), low=int, command=Command, durable=True)
    debt_numbers = table(group=Key(int), next=Max(int), durable=True)
    ranked_debts = scratch(rank=int, group=int, kind=str, body=Any)
    unpaid = scratch(group=int, number=int)
    oldest_debt = scratch(group=int, number=int)
    incurred = scratch(group=int, number=int, low=int, command=Command)

    ranked_debts(index((kind, body), per=other), other, kind, body) <= owing(other, kind, body)
    unpaid(other, number) <= debts(other, number, _, _)
    unpaid(other, number) <= debt_numbers(other, number)
    oldest_debt(other, min_(number)) <= unpaid(other, number)
    incurred(other, number + rank, low, Command(kind, name, session, time, body)) <= (
        ranked_debts(rank, other, kind, body) & debt_numbers(other, number)
        & oldest_debt(other, low) & Base.version(name) & Contacts.group(me)
        & Contacts.groups(me, session) & Base.turn_time(time)
    )
    debts <+ incurred
    debt_numbers(other, number + 1) <+ incurred(other, number, _, _)
    debts(other, number, low, body) <- (
        Base.commands(command, _) & (command.kind == PAID) & each(entry, command.body)
        & (other == field(entry, 0, int)) & (number == field(entry, 1, int))
        & debts(other, number, low, body)
    )

    # --- the leader sends a debt to one node. If no receipt comes, it goes to all

    debt = channel(to=Address, node=Address, number=int, low=int, command=Command)
    receipt = channel(to=Address, group=int, number=int)

    receipts = table(group=int, number=int)
    marks = table(group=Key(int), number=int)       # `debt_numbers` at the last repetition
    repeating = scratch(yes=bool)
    resending = scratch(group=int, number=int, low=int, command=Command)

    debt(node, here, number, low, command) <~ (
        incurred(other, number, low, command) & Base.order.log.detector.leader(here)
        & Contacts.contact(other, node)
    )
    repeating(True) <= (
        Base.order.log.detector.beat(number) & (number % LEADER_BEATS == 0)
        & Base.order.log.detector.leader(here)
    )
    repeating(True) <= Base.order.log.detector.beat(number) & (number % FOLLOWER_BEATS == 0)
    marks(other, number) <+- repeating(_) & debt_numbers(other, number)
    resending(other, number, low, command) <= (
        repeating(_) & marks(other, mark) & oldest_debt(other, first) & (first < mark)
        & debts(other, number, low, command) & (number < mark) & (number < first + WINDOW)
        & notin(receipts(other, number))
    )
    debt(node, here, number, low, command) <~ (
        resending(other, number, low, command) & Contacts.nodes(other, node)
    )
    Contacts.missed(node) <= resending(other, _, _, _) & Contacts.contact(other, node)

    # --- the receipts of a beat share one command

    unreported = table(group=int, number=int)
    reporting = scratch(pairs=Any)

    receipts(other, number) <+ receipt(_, other, number) & debts(other, number, _, _)
    receipts(other, number) <- receipts(other, number) & notin(debts(other, number, _, _))
    unreported(other, number) <+ (
        receipt(_, other, number) & debts(other, number, _, _) & notin(receipts(other, number))
    )
    unreported(other, number) <- Base.order.log.detector.beat(_) & unreported(other, number)
    reporting(collect((other, number))) <= (
        Base.order.log.detector.beat(_) & unreported(other, number)
    )
    Base.order.submit(Command(PAID, name, me, 0.0, pairs)) <= (
        reporting(pairs) & Base.version(name) & Base.order.sender(me)
    )
    Base.order.touched(command, (PAID,)) <= (
        Base.order.entering(_, command) & (as_record(command, Command).kind == PAID)
    )

    # --- the other side. The replica that got a debt gives the receipt when it has applied it

    passed_debt = channel(to=Address, number=int, low=int, command=Command)

    claims = table(session=Address, number=int, node=Address)
    presented = scratch(number=int, low=int, command=Command)
    checked = scratch(session=Address, number=int)
    is_logged = scratch(session=Address, number=int)
    honoured = scratch(session=Address, number=int, node=Address)

    presented(number, low, command) <= debt(_, _, number, low, command)
    presented(number, low, command) <= passed_debt(_, number, low, command)
    claims(command.sender, number, node) <+ debt(_, node, number, _, command)
    checked(command.sender, number) <= presented(number, _, command)
    checked(session, number) <= Base.order.log.detector.beat(_) & claims(session, number, _)
    is_logged(session, number) <= checked(session, number) & Base.order.seen(session, number)
    is_logged(session, number) <= (
        checked(session, number) & Base.order.lows(session, low) & (number < low)
    )

    Base.order.own(session) <= Contacts.groups(_, session)
    Base.order.incoming(command.sender, number, low, command) <= (
        presented(number, low, command) & Base.order.log.detector.leader(here)
        & notin(is_logged(command.sender, number))
    )
    passed_debt(leader, number, low, command) <~ (
        debt(_, _, number, low, command) & Base.order.log.detector.leader(leader)
        & (leader != here) & notin(is_logged(command.sender, number))
    )

    honoured(session, number, node) <= is_logged(session, number) & claims(session, number, node)
    receipt(node, me, number) <~ honoured(_, number, node) & Contacts.group(me)
    claims <- honoured
    Contacts.answering(node) <= honoured(_, _, node)
