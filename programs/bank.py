"""Two banks: a transfer debits an account at one bank, and credits an account at the other.

A teller sends the debit to one bank and the credit to the other. A bank refuses a debit unless
the balance covers it. Two things go wrong:

- Two debits arrive at the same time. The balance covers each of them, but not both.
- One bank books the credit, although the other one rejects the debit.

Sources: Gray, "Notes on Data Base Operating Systems" (1978), for a debit and a credit that must
both happen or neither; Helland, "Building on Quicksand" (CIDR 2009), for balances as sums of
operations; Bailis et al., "Coordination Avoidance in Database Systems" (VLDB 2015), section 5, for
why a balance that must not become negative needs coordination.
"""

from bloomish import (
    Address, Cluster, Key, Program, _, assume, channel, const, here, input, invariant, notin,
    output, scratch, sum_, table, variables,
)

account, amount, covers, number, source, source_bank, target, target_bank, teller = variables(
    "account amount covers number source source_bank target target_bank teller"
)


class Money(Program):
    """The messages between tellers and banks. Every node knows a transfer by its number."""

    debit = channel(to=Address, teller=Address, number=int, account=str, amount=int)
    credit = channel(to=Address, teller=Address, number=int, account=str, amount=int)
    debited = channel(to=Address, number=int)
    refused = channel(to=Address, number=int)
    credited = channel(to=Address, number=int)


class Bank(Money):
    """Keeps the opening balance of each account, its deposits and its withdrawals."""

    opened = const(account=str, amount=int)
    drawn = table(number=int, account=str, amount=int, durable=True)
    paid = table(number=int, account=str, amount=int, durable=True)
    moved = scratch(number=int, account=str, amount=int)
    balance = scratch(account=Key(str), amount=int)
    overdrawn = invariant(account=str, amount=int)

    opened <= [("alice", 100), ("bob", 100), ("carol", 100)]

    moved(0, account, amount) <= opened(account, amount)
    moved(number, account, amount) <= paid(number, account, amount)
    moved(number, account, 0 - amount) <= drawn(number, account, amount)
    balance(account, sum_(amount)) <= moved(_, account, amount)
    overdrawn(account, amount) <= balance(account, amount) & (amount < 0)

    Money.debit.refuse("no account") <= (
        Money.debit(_, _, _, account, _) & notin(balance(account, _))
    )
    Money.debit.refuse("too little") <= (
        Money.debit(_, _, _, account, amount) & balance(account, covers) & (covers < amount)
    )
    drawn(number, account, amount) <+ Money.debit(_, _, number, account, amount)
    paid(number, account, amount) <+ Money.credit(_, _, number, account, amount)

    Money.debited(teller, number) <~ Money.debit(_, teller, number, _, _)
    Money.refused(teller, number) <~ Money.debit.refused(_, teller, number, _, _, _)
    Money.credited(teller, number) <~ Money.credit(_, teller, number, _, _)


class Teller(Money):
    """Makes transfers for its client, and reports what the banks answer."""

    transfer = input(
        number=int, source_bank=Address, source=str, target_bank=Address, target=str, amount=int
    )
    short = table(number=int)
    arrived = table(number=int)
    assume("together", Money.debit, Money.credit)
    sent = output(number=int)
    uncovered = output(number=int)
    received = output(number=int)
    from_nothing = invariant(number=int)

    Money.debit(source_bank, here, number, source, amount) <~ (
        transfer(number, source_bank, source, _, _, amount)
    )
    Money.credit(target_bank, here, number, target, amount) <~ (
        transfer(number, _, _, target_bank, target, amount)
    )
    sent(number) <= Money.debited(_, number)
    uncovered(number) <= Money.refused(_, number)
    received(number) <= Money.credited(_, number)

    # Money that reached one account and never left the other.
    short(number) <= Money.refused(_, number)
    arrived(number) <= Money.credited(_, number)
    from_nothing(number) <= short(number) & arrived(number)


# No rule here coordinates. `bloomish check` flags the debit, and the plan inserts atomic
# commit for both steps.
cluster = Cluster(bank=Bank * 2, teller=Teller * 2)
