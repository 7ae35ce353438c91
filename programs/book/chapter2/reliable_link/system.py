"""Payments that count once, over a network that loses and repeats messages.

Source: Saltzer, Reed, Clark, "End-to-End Arguments in System Design" (TOCS 1984).
"""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, count, ghost, here, input, invariant, output,
    roster, scratch, sum_, table, use, variables,
)
from bloomish.programs.book.lib.ledger import Ledger

amount, bank, n, number, payer, total = variables("amount bank n number payer total")


class Messages(Program):
    payment = channel(to=Address, payer=Address, number=int, amount=int)
    received = channel(to=Address, number=int)
    statement = channel(to=Address, booked=int)
    ghost(statement)
    ledger = use(Ledger, node="bank")


class Payer(Messages):
    banks = roster("bank")
    pay = input(number=Key(int), amount=int)
    unpaid = table(number=int, amount=int, durable=True)

    # A message derived from a table is resent again and again, here until the bank answers.
    unpaid <= pay
    Messages.payment(bank, here, number, amount) <~ unpaid(number, amount) & banks(bank)
    unpaid(number, amount) <- unpaid(number, amount) & Messages.received(_, number)

    # The claim: the bank confirms each payment, and books no more of them than were made.
    pre = table(number=int, durable=True)
    post = table(number=int, durable=True)
    made = scratch(payments=int)
    booked_twice = invariant(booked=int, made=int)
    ghost(pre, post, made, booked_twice)

    Messages.ledger.change(number, amount) <= pay(number, amount)
    pre(number) <= pay(number, _)
    post(number) <= Messages.received(_, number)
    made(count()) <= pre(_)
    booked_twice(n, total) <= Messages.statement(_, n) & made(total) & (n > total)


class Bank(Messages):
    payments = table(payer=Address, number=int, amount=int, durable=True)
    booked = scratch(payer=Address, payments=int)
    ghost(booked)
    balance = output(total=int)

    # Payer and number name a payment.  A message that comes twice is the same row.
    payments(payer, number, amount) <= Messages.payment(_, payer, number, amount)
    balance(sum_(amount)) <= payments(_, _, amount)
    Messages.received(payer, number) <~ Messages.payment(_, payer, number, _)

    # For the claim, the bank tells each payer how many of its payments it has booked.
    booked(payer, count()) <= payments(payer, _, _)
    Messages.statement(payer, n) <~ booked(payer, n)

    # The balance ends as the sum of what the payers have paid.
    pre = scratch(total=int)
    post = scratch(total=int)
    ghost(pre, post)

    pre <= Messages.ledger.total
    post <= balance


cluster = Cluster(payer=Payer * 2, bank=Bank).as_written()
