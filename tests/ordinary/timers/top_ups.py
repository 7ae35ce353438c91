"""Kiosks top up travel cards, and repeat each top-up after a timeout until the office answers.

Expected (model-labelled): a queue at the office, and one at each kiosk. The retries share a FIFO
channel with the first attempts, but do not pile up on it.
"""

from bloomish import assume
from bloomish import (
    Address, Cluster, Key, Program, _, channel, here, input, notin, now, output, periodic, roster,
    scratch, table, variables,
)

amount, at, card, id, kiosk, office, old = variables("amount at card id kiosk office old")


class Wire(Program):
    top_up = channel(to=Address, kiosk=Address, id=int, card=str, amount=int)
    done = channel(to=Address, id=int)


class Office(Wire):
    credit = table(card=Key(str), amount=int, durable=True)
    seen = table(kiosk=Address, id=int, durable=True)

    credit <= [("blue", 0)]
    seen(kiosk, id) <+ Wire.top_up(_, kiosk, id, _, _)
    credit(card, old + amount) <+- (
        Wire.top_up(_, kiosk, id, card, amount) & notin(seen(kiosk, id)) & credit(card, old)
    )
    Wire.done(kiosk, id) <~ Wire.top_up(_, kiosk, id, _, _)


class Kiosk(Wire):
    offices = roster("office")
    pay = input(id=Key(int), card=str, amount=int)
    check = periodic(0.5)
    pending = table(id=Key(int), card=str, amount=int, at=float)
    outgoing = scratch(id=int, card=str, amount=int)
    receipt = output(id=int)

    outgoing <= pay
    outgoing(id, card, amount) <= check(_) & pending(id, card, amount, at) & (now() - at > 0.8)
    Wire.top_up(office, here, id, card, amount) <~ outgoing(id, card, amount) & offices(office)
    pending(id, card, amount, now()) <+ pay(id, card, amount)
    pending(id, card, amount, now()) <+- (
        check(_) & pending(id, card, amount, at) & (now() - at > 0.8)
    )
    receipt(id) <= Wire.done(_, id) & pending(id, _, _, _)
    pending(id) <- Wire.done(_, id)
    assume("idempotent", Wire.top_up)


cluster = Cluster(office=Office, kiosk=Kiosk * 2)
ORDERS = {"office": "queue", "kiosk": "queue"}


def play(run):
    run.insert("kiosk-0", "pay", (1, "blue", 5), (2, "blue", 5))
    run.insert("kiosk-1", "pay", (1, "blue", 20))
    run.go(3)
    run.quiet()
    assert run.rows("office-0", "credit") == [("blue", 30)]
    assert sorted(run.outputs("kiosk-0", "receipt")) == [(1,), (2,)]
    assert run.rows("kiosk-0", "pending") == run.rows("kiosk-1", "pending") == []
