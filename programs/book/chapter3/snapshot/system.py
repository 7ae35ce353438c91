"""Banks that count all money, although some of it is always on its way.

Source: Chandy, Lamport, "Distributed Snapshots: Determining Global States of Distributed Systems"
(TOCS 1985).
"""

from bloomish import (
    Address, Cluster, Key, Program, SetUnion, _, channel, count, field, ghost, here, input,
    invariant, not_, notin, output, protocol, roster, scratch, size, sum_, table, use, variables,
)
from bloomish.programs.book.lib.fifo import Fifo

amount, bank, banks, item, message, number, sender, to = variables(
    "amount bank banks item message number sender to"
)

OWN = -1
"""The `number` of a bank's own balance in a snapshot.  A payment has the number of its message."""


class Audit(Program):
    banks = roster("bank")
    share = channel(to=Address, bank=Address, amount=int)


class Bank(Audit):
    protocol(by="each marker comes after the payments before it")
    auditors = roster("auditor")
    links = use(Fifo)
    pay = input(to=Address, amount=int)
    start = input(number=int)
    money = table(one=Key(int), amount=int, durable=True)
    paid = scratch(to=Address, amount=int)
    change = scratch(bank=Address, number=int, amount=int)
    changed = scratch(amount=int)

    money <= [(1, 100)]
    paid(to, amount) <= pay(to, amount) & Audit.banks(to) & (to != here)
    links.send(to, ("pay", amount)) <= paid(to, amount)
    change(to, OWN, -amount) <= paid(to, amount)
    change(sender, number, field(message, 1, int)) <= (
        links.deliver(sender, number, message) & (field(message, 0, str) == "pay")
    )
    changed(sum_(amount)) <= change(_, _, amount)
    money(1, amount + item) <+- money(1, amount) & changed(item)

    # When the count begins, a bank saves its balance, and sends a marker over each link.
    marker = scratch(sender=Address)
    begins = scratch(bank=Address)
    saved = table(bank=Address, number=int, amount=int, durable=True)
    marker(sender) <= links.deliver(sender, _, message) & (field(message, 0, str) == "marker")
    begins(here) <= start(_) & notin(saved(here, OWN, _))
    begins(here) <= marker(_) & notin(saved(here, OWN, _))
    links.send(to, ("marker",)) <= begins(_) & Audit.banks(to) & (to != here)
    saved(here, OWN, amount) <+ begins(_) & money(1, amount)

    # During the count, a payment that arrives before its sender's marker was in transit: save it.
    counting = scratch(bank=Address)
    closed = table(banks=SetUnion(Address), durable=True)
    total = scratch(amount=int)
    closed <= [(set(),)]
    closed({sender}) <+ marker(sender)
    counting(here) <= begins(_)
    counting(here) <= saved(here, OWN, _)
    saved(sender, number, amount) <+ (
        counting(_) & change(sender, number, amount) & (number != OWN)
        & closed(banks) & not_(banks.contains(sender))
    )
    total(sum_(amount)) <= saved(_, _, amount)
    Audit.share(to, here, amount) <~ (
        total(amount) & closed(banks) & (size(banks) == size(Audit.banks) - 1) & auditors(to)
    )


class Auditor(Audit):
    protocol(by="one share of each bank")
    shares = table(bank=Key(Address), amount=int)
    sums = scratch(banks=int, amount=int)
    all_money = output(amount=int)

    shares(bank, amount) <= Audit.share(_, bank, amount)
    sums(count(), sum_(amount)) <= shares(_, amount)
    all_money(amount) <= sums(number, amount) & (number == size(Audit.banks))

    # The claim: the count finds all money, and no more.
    miscounted = invariant(amount=int)
    ghost(miscounted)

    miscounted(amount) <= all_money(amount) & (amount != 100 * size(Audit.banks))


cluster = Cluster(bank=Bank * 3, auditor=Auditor).as_written()
